#!/usr/bin/perl
#
# unix_socket.t - all protocols, kvctl and libkv on a Unix socket; its file through starts, crashes and mistakes.
#
# Why so: a path has about 100 bytes, so the suite works in its directory and uses relative ones.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Socket::UNIX;
use Kvd::Test;

my $dir = $ENV{HOME} = test_dir();
my $group = $> == 0 ? 4242 : 0 + $(;
my $node = Kvd::Test->new('node')->init(unix_socket => '../kvd.sock', unix_socket_group => $group);
like($node->start(fails => 1)->{out}, qr/port = 0 does not switch TCP off/, 'port = 0 beside a socket is refused');
$node->append_conf(listen_addresses => '127.0.0.1')->start;

sub here { return run_command('sh', '-c', 'cd "$0" && exec "$@"', $dir, @_) }
sub kvctl { return here(kvd_bin('kvctl'), @_) }

sub connection
{
	opendir my $before, '.' or die "cannot open the directory: $!\n";
	my $socket = chdir($dir) && IO::Socket::UNIX->new(Peer => 'kvd.sock');
	return chdir($before) ? $socket : die "cannot return: $!\n";
}

sub answer_to { my $socket = connection(); print {$socket} @_; local $/; return scalar <$socket> }

is(sprintf('%o %d', (stat "$dir/kvd.sock")[ 2, 5 ]), "140660 $group", 'the socket has its mode and group');
is(kvctl(qw(-h ./kvd.sock put k value))->{code}, 0, 'kvctl -h');
is(kvctl(qw(-u kv://.%2Fkvd.sock/ get k))->{out}, 'value', '... a URI');
is(here(qw(env KVD_HOST=./kvd.sock), kvd_bin('kvctl'), qw(get k))->{out}, 'value', '... KVD_HOST');
for my $command ([qw(backup backups)], ['cluster'], ['clients'], [qw(dump all.tsv)], [qw(lock name -- true)]) {
	my $r = kvctl(qw(-h ./kvd.sock), @$command);
	is($r->{code}, 0, "... $command->[0]") or diag $r->{err};
}
like(kvctl(qw(-h ./none.sock ping))->{err}, qr{socket \./none\.sock: No such file}, '... and a wrong path is named');
like(answer_to("GET k\r\nCLIENT INFO\r\nCONFIG GET unixsocket\r\nQUIT\r\n"), qr/value.* addr=\S+sock:0 .*kvd\.sock\r/s,
	'the Redis protocol');
like(answer_to("GET /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"), qr/\nvalue\z/, 'HTTP');
my $etcd = here(qw(env ETCDCTL_API=3 etcdctl --endpoints unix://kvd.sock --command-timeout 60s get k));
is($etcd->{out}, "k\nvalue\n", "etcd's API") if $etcd->{code} != 127;
print { connection() } "INCR n\r\n" x 100;
ok(poll_until(sub { $node->kvctl(qw(get n))->{out} eq 100 }, 60), 'a client may close without reading');

$node->kvctl(qw(user add boss --admin));
for my $case ([ local => qr/value/ ], [ required => qr/NOAUTH/ ]) {
	$node->kvctl('auth', $case->[0]);
	like(answer_to("GET k\r\nQUIT\r\n"), $case->[1], "auth $case->[0] applies as to 127.0.0.1");
}

spew("$dir/file", 'kept');
for my $case ([ '../kvd.sock', 'another program uses' ], [ '../file', 'is not a socket' ], [ '../no/x', 'No such' ],
	[ 'x', 'not an octal mode', 'mode=0688' ], [ 'x', 'there is no group', 'group=no-such-group' ]) {
	my ($path, $why, @more) = @$case;
	like(here(kvd_bin('kvd'), qw(-D other -p 0 -c listen_addresses=127.0.0.1 -c memory=256MB -c), "unix_socket=$path",
		map { ('-c', "unix_socket_$_") } @more)->{err}, qr/unix_socket.*$why/, "a start is refused: $why");
}
ok(slurp("$dir/file") eq 'kept' && connection(), '... and removes nothing');
$node->kill9('postmaster');
ok(-S "$dir/kvd.sock" && $node->start && connection(), 'a start replaces the socket of a crashed server');
$node->stop;
ok(!-e "$dir/kvd.sock", 'a stop removes it');
my $busy = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 1);
is($node->start(fails => 1, args => [ '-p', $busy->sockport ])->{code}, 1, 'a start fails at its port');
ok(!-e "$dir/kvd.sock", '... and leaves no socket');

say_why('a server with only the socket');
$node->append_conf(listen_addresses => '');
like($node->start(fails => 1, args => [ '-c', $_ ])->{out}, qr/names no address/, "it cannot have $_")
	for 'unix_socket=', map { "${_}_port=" . keep_port() } qw(peer redis);
$node->start;
SKIP: {
	skip 'this needs Linux', 1 if $^O ne 'linux';
	my %tcp = map { ('socket:[' . (split)[9] . ']' => 1) } map { split /\n/, slurp($_) } glob '/proc/net/tcp*';
	is(scalar(grep { $tcp{ readlink() // '' } } glob '/proc/' . $node->pid . '/fd/*'), 0, 'it has no TCP socket');
}
my $plain = Kvd::Test->new('plain')->init(port => keep_port())->start;
my $empty = Kvd::Test->new('empty')->init(listen_addresses => '', unix_socket => 'own')->start;
like(kvctl(qw(-D empty shard add b), '127.0.0.1:' . $plain->port)->{err}, qr/listen_addresses/, 'it becomes no shard');
$empty->stop;
kvctl(qw(-D node auth open));
for my $command ('status', 'put k again', 'cluster', 'cluster check', 'shard', 'clients', 'stats', 'slow',
	'hotkeys', 'redis ROLE', 'config list', 'lock name -- true', 'dump only.tsv', 'load only.tsv', 'export only.rdb',
	'import only.rdb', 'backup only', 'restore only --prefix k --missing', 'backup only --drill drilled', 'reload') {
	my $r = kvctl(qw(-D node), $command =~ /\A(?:status|reload)/ ? () : qw(--timeout 60s), split ' ', $command);
	is($r->{code}, 0, "kvctl -D DIR $command") or diag $r->{err};
}
unlike(join('', @{ kvctl(qw(-D node doctor)) }{qw(out err)}), qr/unchecked|:0\b|cannot/, '... doctor');
for my $source ('kvd.sock', 'unix://kvd.sock?db=0') {
	$plain->kvctl(qw(del k));
	my $r = kvctl('-p', $plain->port, 'import', $source, '--scan');
	is($plain->kvctl(qw(get k))->{out}, 'again', "import $source") or diag $r->{err};
}
like(kvctl('-p', $plain->port, qw(export kvd.sock))->{err}, qr/the target is a kvd/, 'export reaches a socket');
$node->stop;
like(kvctl($_, qw(-D node))->{out}, qr/ready: .*socket \S+kvd\.sock/, "kvctl $_") for qw(start restart);
is(kvctl(qw(stop -D node))->{code}, 0, 'kvctl stop');
done_testing;
