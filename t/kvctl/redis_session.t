#!/usr/bin/perl
#
# redis_session.t - MULTI, blocking commands, subscriptions and MONITOR in kvctl's shell.
#
# Why so: they use a second connection, which has to have the login, the encryption and the database of the first. So
# the server demands a login, and the shell uses TLS if kvd has it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Socket::INET;
use Kvd::Terminal;
use Kvd::Test;
use Kvd::Tls;

plan skip_all => 'no pseudo terminal' if !has_terminal();
my $has_tls = !defined tls_missing();
my $dir = test_dir();
Kvd::Tls->new('ca')->issue('n1') if $has_tls;
# To a client, this second address of loopback looks like another machine.
my $far = IO::Socket::INET->new(LocalAddr => '127.0.0.2', Listen => 1) && '127.0.0.2';
my $node = Kvd::Test->new('main')->init(listen_addresses => join(',', '127.0.0.1', $far || ()),
	$has_tls ? (tls => 'on', tls_cert_file => "$dir/n1.pem", tls_key_file => "$dir/n1.key") : ())->start;

sub said
{
	my $r = run_command(kvd_bin('kvctl'), '-D', $node->dir, qw(--timeout 50s), @_);
	return "$r->{code} $r->{out}$r->{err}";
}
my ($password) = said(qw(user add ada --admin)) =~ /\A0 (\S+)/;
said(qw(auth required));
my $address = "ada:$password\@127.0.0.1:" . $node->port;
my $shell = open_shell('-u', $has_tls ? "kvs://$address/?sslrootcert=$dir/ca.pem" : "kv://$address/");
sub typed { return join('', map { $shell->($_) } @_) =~ s/ +/ /gr }
sub stored { return said('get', $_[0], qw(--database 2)) }

sub await_blocked
{
	my ($n) = @_;
	return poll_until(sub { said(qw(redis info clients)) =~ /^blocked_clients:$n/m }, 60, "$n blocked clients");
}

sub cut_connections
{
	said(qw(redis client kill user ada));
	return poll_until(sub { said(qw(redis client list)) !~ /user=ada/ }, 60, 'the end of the connections');
}

say_why('MULTI');
like(typed('\db 2', 'multi', 'set a 1', 'incr a', 'expire a 600'), qr/(?:QUEUED\n\S+ multi> ){3}\z/,
	'commands are queued, also those whose names kvctl has');
like(stored('a'), qr/\A1 /, '... and nothing is stored yet');
like(typed('exec'), qr/OK\n ?2\n ?1\n.*\[2\]> \z/s, 'exec shows the answers');
is(stored('a'), '0 2', '... in the database of the shell');
for my $step ('put b 1', 'incr', 'incr a --ttl 1h', 'set b c"', '\db 1', '\c 1', '\i missing', 'commit', 'reset',
	'select 1') {
	like(typed('multi', 'incr a', $step), qr/ failed multi> \z/, "$step fails the transaction");
	like(typed('incr a', 'exec'), qr/incr: the transaction has failed.*exec: .*nothing was done/s, '... to its end');
}
like(typed($_, 'incr a', 'discard'), qr/the transaction has failed/, "the steps after $_ do not run alone")
	for 'MULTI;', 'multi now', 'mutli';
typed('multi', 'incr a');
cut_connections();
like(typed('incr a', 'incr a', 'exec'), qr/exec: .*nothing was done/, 'a lost connection fails the transaction');
is(stored('a'), '0 2', 'none of these has changed the key');
like(typed('multi', 'lpush a x', 'set b 1', 'exec'), qr/command 1 has failed, but/, 'an error within exec is told');
like(typed('exec'), qr/\Aexec: no transaction is open/, 'exec alone');

say_why('WATCH');
like(typed('redis watch a'), qr/ watching> \z/, 'the prompt shows it');
said(qw(incr a --database 2));
like(typed('get a', 'multi', 'set a 0', 'exec'), qr/a watched key has changed/, 'exec fails after a change');
typed('redis watch a');
cut_connections();
like(typed('multi', 'set a 0', 'exec'), qr/no key is watched any more/, 'a lost watch fails the transaction');
is(stored('a'), '0 3', 'neither has changed the key');
like(typed('redis watch a', 'unwatch', '\db 2'), qr/\A[^:]*:\d+\[2\] watching> OK\n\S+> \S+> \z/, 'unwatch ends it');

say_why('commands that wait');
$shell->('blpop jobs 0', qr/\n/);
await_blocked(1);
said(qw(redis --database 2 rpush jobs first));
like($shell->(\'', qr/> \z/), qr/jobs +\| first/, 'a pop waits for an element');
for my $command ('brpop jobs 0', 'xread block 0 streams log $') {
	$shell->($command, qr/\n/);
	await_blocked(1);
	like($shell->(\'INT'), qr/^\w+: cancelled\n/m, "Ctrl-C ends $command");
	await_blocked(0);
}
like(typed('blpop jobs 0.01'), qr/\Ablpop: the answer is nil\n/, 'its own timeout ends it, too');
for my $command ('subscribe news other', 'psubscribe n*') {
	$shell->($command, qr/listening.*message/s);
	poll_until(sub { said(qw(redis publish news), "hello\e") eq "0 1\n" }, 60, 'the subscriber');
	like($shell->(\'', qr/hello.*\n/), qr/news +\| hello\\x1b/, "$command shows a message");
	like($shell->(\'INT'), qr/\[2\]> \z/, '... until Ctrl-C');
	poll_until(sub { said(qw(redis publish news), 'x') eq "0 0\n" }, 60, 'the end of the subscription');
}
$shell->('monitor', qr/listening/);
said(qw(redis llen seen));
like($shell->(\'', qr/"seen"/), qr/"llen" "seen"/i, 'monitor shows a command');
like($shell->(\'INT'), qr/> \z/, '... until Ctrl-C');

say_why('messages name what was typed');
like(typed('hget h x'), qr/\Ahget: the answer is nil/, 'a nil');
like(typed('begin', 'hset h a 1', 'rollback'), qr/> hset: .*between multi and exec/, 'a Redis command after begin');
like(typed('redis --database 5 multi', 'discard'), qr/\[5\] multi> OK/, "the prompt shows the transaction's database");
like(typed('multi', '\timeout 7s', 'discard'), qr/time limit is 7s\n\S+ multi> OK/, '\timeout');
$shell->();

$shell = open_shell('-D', $node->dir);
like(typed('multi', 'incr n', 'exec'), qr/QUEUED.*\n ?1\n/s, 'the key of a data directory logs in, too');
$shell->();

if ($far) {
	$shell = open_shell('-u', "kv://ada:$password\@$far:" . $node->port . '/');
	like(typed('multi', 'n'), qr/sends your password.*nothing was done.*failed multi> \z/s, 'plain text needs a yes');
	like(typed('discard', 'multi', 'y', 'discard', 'multi'), qr/y\/N\] OK\n.* multi> OK\n\S+> OK\n/s, '... once');
	$shell->();
}
is($node->stop, 0, 'the node stops');
done_testing;
