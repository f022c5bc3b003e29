#!/usr/bin/perl
#
# admission.t - who gets a connection when there are many, in every protocol.
#
# Why so: the limits are there against connections that never log in, and to let an administrator in when a pool leaks.
# They must not hit a pool that starts all at once. login_timeout is ten minutes here, so it cannot be what makes room.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use IO::Socket::INET;
use Time::HiRes ();
use Kvd::Clocks;
use Kvd::Idle;
use Kvd::Test;
use Kvd::Http;
use Kvd::Redis;
use Kvd::Tls;

$SIG{PIPE} = 'IGNORE';
$ENV{HOME} = test_dir(); # no ~/.kvpass

sub kvctl_of { my $node = shift; return run_command(kvd_bin('kvctl'), '-D', $node->dir, '--timeout', '30s', @_) }
sub silent { return map { IO::Socket::INET->new('127.0.0.1:' . $_[0]->port) or die "cannot connect: $@\n" } 1 .. $_[1] }
sub says { my ($c, @words) = @_; return (eval { ($c->ask(\@words))[0] } // 'closed') =~ s/\r\n\z//r }
sub still_open { return scalar grep { !IO::Select->new($_)->can_read(0) } @_ }

# --- connections that have not logged in: 16 of 64, and 8 from one address ----------------------------------------
my $node = Kvd::Test->new('main')->init(max_connections => 64, login_timeout => '10min', audit_log => 'audit.log');
$node->start;
kvctl_of($node, qw(user add boss --admin));
chomp(my $password = kvctl_of($node, qw(user add app app:=rw))->{out});
is(kvctl_of($node, qw(auth required))->{code}, 0, 'everybody has to log in');
my @login = ('AUTH', 'app', $password);

my @held = silent($node, 70);
is(says(Kvd::Redis->new($node->port), @login), '+OK', 'a user gets in behind 70 silent connections');
is(kvctl_of($node, 'ping')->{code}, 0, '... and so does kvctl -D');
# They are closed only while a client waits for a seat. On a busy machine one such wait does not reach all of them.
poll_until(sub {
	return 1 if still_open(@held) <= 8;
	my @more = silent($node, 70);
	says(Kvd::Redis->new($node->port), @login);
	return 0;
}, 60, 'the silent connections to be closed');
is(still_open(@held), 8, 'eight of them stay');
like($node->log, qr/a client was refused .*at most 16 may wait, 8 from one address/, 'the log says why');
@held = ();
wait_idle($node, only => 'backends');

my $began = time;
my @answers = map { push @held, Kvd::Redis->new($node->port); says($held[-1], qw(GET app:1)) } 1 .. 64;
is(scalar(grep {/\A-NOAUTH /} @answers), 64, 'all connections talk, and never log in');
is(says(Kvd::Redis->new($node->port), @login), '+OK', '... a user still gets in');
my ($gone) = IO::Select->new(map { $_->socket } @held)->can_read(scaled_timeout(60));
like(scalar readline $gone, qr/\A-ERR max number of clients reached: .*at most 16 may wait, 8 from one address/,
	'... and the one that made room is told the limit');
@held = ();
wait_idle($node, only => 'backends');

my @lines = slurp($node->dir . '/audit.log') =~ /^.*"action":"refused".*"result":"LOGIN_NEEDED".*$/mg;
ok(@lines > 0, 'the audit log has the requests without a login');
cmp_ok(scalar @lines, '<=', time - $began + 2, '... in at most one line a second');

my @pool = map { Kvd::Redis->new($node->port) } 1 .. 50;
$_->send_bytes("@login\r\nSET app:1 x\r\n") for @pool;
is(scalar(grep { eval { $_->answer . $_->answer eq "+OK\r\n" x 2 } } @pool), 50,
	'a pool of 50 that starts at once is served');
@pool = ();
wait_idle($node, only => 'backends');

# Each of these answers is delayed, and only eight passwords are checked at a time.
my $guesses = 0;
@pool = map { Kvd::Redis->new($node->port) } 1 .. 9;
$_->send_bytes('AUTH app wrong' . ++$guesses . "\r\n") for @pool;
is(scalar(grep { $_->answer =~ /\A-WRONGPASS / } @pool), 9, 'a ninth password waits for its turn, and is not refused');
@pool = ();

# Eight guessers leave before their answers, each of which is due after two seconds by now.
sub failures { return scalar(() = slurp($node->dir . '/audit.log') =~ /LOGIN_FAILED/g) }
my ($failures, $guessed) = (failures(), Time::HiRes::time());
@pool = map { Kvd::Redis->new($node->port) } 1 .. 8;
$_->send_bytes('AUTH app wrong' . ++$guesses . "\r\n") for @pool;
poll_until(sub { failures() == $failures + 8 }, 60, 'eight failures');
setsockopt $_->socket, SOL_SOCKET, SO_LINGER, pack 'ii', 1, 0 for @pool;
@pool = ();
is(says(Kvd::Redis->new($node->port), @login), '+OK', 'a login after eight guessers that have left');
cmp_ok(Time::HiRes::time() - $guessed, '>', 1.9, '... has waited for their turns');

my $redis = Kvd::Redis->new($node->port);
says($redis, @login);
is(kvctl_of($node, qw(config set login_timeout 1s))->{code}, 0, 'a short login_timeout');
poll_until(sub { # the backend takes the setting a little later
	says($redis, @login) eq '+OK' && says($redis, 'RESET') eq '+RESET' or die "no login\n";
	return IO::Select->new($redis->socket)->can_read(5);
}, 30, 'a client that has logged out to be closed');
is(says($redis, @login), 'closed', '... counts again after RESET');
$node->stop;

SKIP: {
	skip 'the clocks need Linux', 2 if $^O ne 'linux';
	my $clocks = Kvd::Clocks->new;
	$node->start(under => [ $clocks->under ], args => [qw(-c login_timeout=10min)]);
	# The first eight are no burst yet. Several pool backends admit clients in order only if each waits for an answer.
	@pool = map { my $c = Kvd::Redis->new($node->port); says($c, 'PING'); $c } 1 .. 30;
	@answers = map { $clocks->jump(400); says($pool[$_], 'PING'); says($pool[$_], @login) } 10 .. 26;
	is("@answers", join(' ', ('+OK') x 17), 'a burst that makes progress gets more than login_timeout');
	$clocks->jump(450);
	ok(poll_until(sub { says($pool[-1], 'PING') eq 'closed' }, 60), '... but at most twelve times as much');
	$node->stop;
}

# --- reserved connections ---------------------------------------------------------------------------------------------
my $ca = defined tls_missing() ? undef : Kvd::Tls->new('ca');
$ca->issue('n1') if $ca;
$node = Kvd::Test->new('full')->init(max_connections => 8, reserved_connections => 2, login_timeout => '10min');
$node->append_conf(tls_settings('n1')) if $ca;
$node->start;
@pool = map { Kvd::Redis->new($node->port) } 1 .. 8;
is(scalar(grep { says($_, 'PING') eq '+PONG' } @pool), 8, 'eight Redis clients use all connections');
is_deeply([ map { push @pool, Kvd::Redis->new($node->port); says($pool[-1], 'PING') } 1 .. 4 ],
	[ ('-ERR max number of clients reached') x 4 ], 'further ones get no reserved connection');
like($node->log, qr/a client was refused .*all 8 connections are in use \(max_connections\)/, '... which the log says');
@held = silent($node, 4);
is(kvctl_of($node, 'stats')->{code}, 0, 'silent connections do not keep an administrator out');
push @held, map { Kvd::Http->new($node->port)->send_bytes('GET /') } 1 .. 2;
is(Kvd::Http->new($node->port)->ask(GET => '/readyz')->{code}, 200, '... nor do unfinished requests keep a probe out');

sub by_tls
{
	my ($request) = @_;
	my $r = run_command({ stdin => $request }, qw(openssl s_client -quiet -connect), '127.0.0.1:' . $node->port);
	return $r->{out} . $r->{err};
}
SKIP: {
	skip tls_missing(), 4 if !$ca;
	my $livez = "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n";
	push @held, silent($node, 2);
	syswrite $_, "\x16\x03\x01\x02\x00\x01" for @held[ -2, -1 ];
	like(by_tls($livez), qr{^HTTP/1.1 200 }m, '/livez answers by HTTPS, also behind unfinished handshakes');
	like(by_tls("PING\r\n"), qr/^-ERR max number of clients reached/m, 'a Redis client is refused inside TLS');
	my @admins = map { $node->client(admin => 1) } 1 .. 2;
	like(by_tls($livez), qr/alert internal error/, 'when administrators have the reserved ones, TLS gets an alert');
	my $r = run_command(kvd_bin('kvctl'), '-u', 'kvs://localhost:' . $node->port . '/?sslrootcert=' . $ca->pem, 'ping');
	like($r->{err}, qr/all 8 connections \(max_connections\) and 2 reserved/, '... and libkv the reason');
}
$node->stop;
done_testing();
