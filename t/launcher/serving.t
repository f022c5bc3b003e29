#!/usr/bin/perl
#
# serving.t - who reaches kvd-redis-server, and how it starts and stops, compared with redis-server.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Redis;
use Kvd::Test;
use Kvd::Tls;

my $real = Kvd::Redis::redis_program('redis7') // plan skip_all => 'redis-server 7.0 is not installed';

sub process_id { my ($s) = @_; return ($s->ask('INFO server') =~ /process_id:(\d+)/)[0] }

sub listeners
{
	my ($pid) = @_;
	my %own = map { (readlink($_) // '') =~ /socket:\[(\d+)/ ? ($1 => 1) : () } glob "/proc/$pid/fd/*";
	return map { $_->[1] } grep { $_->[3] eq '0A' && $own{ $_->[9] } } map { [split] }
		map { split /\n/, slurp($_) } glob '/proc/net/tcp*';
}

sub passwords
{
	my ($s) = @_;
	$s->start(qw(--requirepass first-secret));
	is($s->ask('PING', 'GET k', 'ROLE', 'SHUTDOWN'), "-NOAUTH Authentication required.\r\n" x 4,
		'nothing without the password');
	is($s->ask('AUTH first-secret', 'FLUSHALL', 'SET k v'), "+OK\r\n" x 3, 'everything with it');
	is($s->ask('AUTH first-secret', [ 'EVAL', 'return 7', 0 ]), "+OK\r\n:7\r\n", '... also scripts') if has_lua();
	unlike($s->log . run_command(qw(ps -ww -o args -p), $s->{pid}, '--ppid', $s->{pid})->{out}, qr/first-secret/,
		'it is not shown');
	like($s->restart(qw(--requirepass x))->ask('AUTH first-secret', 'AUTH x', 'GET k'), qr/\A-WRONGPASS.*\+OK.*v/s,
		'a short one replaces it');
	like($s->restart('--requirepass', '')->ask('GET k', 'AUTH x'), qr/\A\$1\r\nv\r\n-ERR AUTH/, 'an empty one is none');
	my $idle = $s->client;
	$idle->call('PING');
	return is($s->stop, 0, 'SIGTERM waits for no client');
}

sub protocols
{
	my ($s) = @_;
	$s->start(qw(--unixsocket r.sock --unixsocketperm 770));
	is($s->inside(qw(redis-cli -s r.sock set k hidden))->{out}, "OK\n", 'the socket');
	is((stat "$s->{dir}/r.sock")[2] & 0777, 0770, '... and its mode');
	unlike($s->inside(qw(curl -s), @$_, "http://127.0.0.1:$s->{port}/v1/kv/k")->{out}, qr/hidden/, "no HTTP @$_")
		for [], [qw(--unix-socket r.sock)];
	isnt($s->inside(kvd_bin('kvctl'), @$_, qw(--timeout 300ms get k))->{code}, 0, "no binary protocol at @$_")
		for [ '-p', $s->{port} ], [qw(-h ./r.sock)];
	is(scalar(listeners(process_id($s))), 1, 'no other port') if $^O eq 'linux';
	is($s->kvctl(qw(get k))->{out}, 'hidden', 'kvctl has its own socket') if $s->{program} eq $LAUNCHER;

	my $beside = Kvd::Launcher->new($s->{program}, dir => $s->{dir})->start('--save', '');
	is($beside->ask('DBSIZE'), ":0\r\n", 'a second server in the same folder');
	ok(Kvd::Launcher->new($s->{program}, %$s{qw(dir port)})->refusal, '... but not on the same port');
	$beside->stop;
	is($s->inside(qw(redis-cli -s r.sock shutdown))->{out}, '', 'SHUTDOWN');
	is($s->exit_code, 0, '... stops the server');
	$s->start(qw(--port 0 --unixsocket r.sock));
	is($s->inside(qw(redis-cli -s r.sock get k))->{out}, "hidden\n", 'only a socket');
	return $s->stop;
}

sub daemon
{
	my ($s) = @_;
	is(run_command($s->command(qw(--daemonize yes --pidfile pid --logfile log)))->{code}, 0, 'daemonize');
	poll_until(sub { slurp("$s->{dir}/log") =~ /Ready to accept connections/ });
	is($s->ask('PING'), "+PONG\r\n", '... serves');
	kill 'TERM', slurp("$s->{dir}/pid") =~ /\A([1-9]\d+)$/;
	return ok(poll_until(sub { !-e "$s->{dir}/pid" }), '... and removes its pid file');
}

sub keys_after_filling
{
	my ($s, $database) = @_;
	my $c = $s->client;
	$c->ask([ 'SELECT', $database ], ['FLUSHDB']);
	$c->call('SET', "k$_", 'x' x 50_000) for 1 .. 120;
	return $c->call('DBSIZE');
}

sub eviction
{
	my ($s) = @_;
	$s->start(qw(--maxmemory 2mb --maxmemory-policy allkeys-lru));
	cmp_ok(keys_after_filling($s, $_), '<', 100, "database $_ evicts") for 0, 15;
	is(keys_after_filling($s->restart, 15), 120, 'not after maxmemory is removed');
	$s->restart(qw(--maxmemory 2mb --maxmemory-policy volatile-lru));
	like($s->ask('SELECT 15', 'SET k1 v', 'DBSIZE'), qr/:120\r/, 'a volatile policy keeps keys without a TTL');
	like($s->log, qr/evicts nothing/, '... and the log says so') if $s->{program} eq $LAUNCHER;
	return $s->stop;
}

my $ca = defined tls_missing() ? undef : Kvd::Tls->new('ca');
$ca->issue('n1') if $ca;

sub encryption
{
	my ($s) = @_;
	my ($port, $trusted, $cert, $key) = (keep_port(), map { test_dir() . "/$_" } qw(ca.pem n1.pem n1.key));
	my @args = (qw(--requirepass x --tls-port), $port, '--tls-cert-file', $cert, '--tls-key-file', $key);
	my @tls = (qw(--tls --cacert), $trusted);
	my $serves = sub { run_command(qw(redis-cli -p), $port, @_, 'ping')->{out} =~ /PONG/ };
	ok($s->refusal(@args, '--tls-ca-cert-file', $key) && !-e "$s->{dir}/kvd-data", 'a wrong file writes nothing');
	$s->start(@args, '--tls-ca-cert-file', $trusted);
	ok($serves->(@tls, '--cert', $cert, '--key', $key, qw(-a x)), 'TLS with a certificate and the password');
	ok(!$serves->(@tls, '--cert', $cert, '--key', $key), '... not without the password');
	ok(!$serves->(@tls, qw(-a x)), '... nor without the certificate');
	is($s->ask('AUTH x'), "+OK\r\n", 'the plain port is open, too');
	$s->restart(@args, qw(--port 0 --tls-auth-clients no));
	ok($serves->(@tls, qw(-a x)), 'tls-auth-clients no');
	ok(!$serves->(qw(-a x)), '... accepts no plain client');
	return $s->stop;
}

for my $program ($real, $LAUNCHER) {
	note $program;
	$_->(Kvd::Launcher->new($program)) for \&passwords, \&protocols, \&daemon, \&eviction, $ca ? \&encryption : ();
}

my $s = Kvd::Launcher->new($LAUNCHER, bind => [])->start;
like(join(' ', listeners(process_id($s))), qr/\A0100007F:\w+(?: 0{25}10{6}:\w+)?\z/, 'protected mode')
	if $^O eq 'linux';
like($s->ask('CONFIG SET protected-mode no'), qr/\A-ERR.*restart/, '... which CONFIG SET does not pretend to end');
$s->ask('SET k v');
$s->stop('KILL');
is($s->start->ask('EXISTS k'), ":1\r\n", 'a start right after a kill');
$s->stop;

$s = Kvd::Launcher->new($LAUNCHER)->start(qw(--requirepass x));
is($s->kvctl(@$_)->{code}, 0, "kvctl @$_") for [qw(user passwd default)], [qw(auth open)];
like($s->restart(qw(--requirepass x))->ask('GET k', 'AUTH x'), qr/\A-NOAUTH.*-WRONGPASS/s,
	'the next start asks for logins again, and keeps the password');
$s->restart(qw(--requirepass y));
{
	local $ENV{KVD_DISK_RESERVE} = '1000TB';
	$s->restart(qw(--requirepass y --maxmemory 1gb --maxmemory-policy allkeys-lfu));
	is($s->ask('AUTH y', 'DBSIZE'), "+OK\r\n:0\r\n", 'a start on a full disk');
}
$s->stop;

SKIP: {
	skip 'the filter is written for Linux on x86-64', 1 if run_command(qw(uname -sm))->{out} ne "Linux x86_64\n";
	# As in Debian's unit for Redis, sched_setscheduler (144) kills the process. 157 is prctl.
	my $filtered = q{
		my $rules = pack '(SCCL)*', 0x20, 0, 0, 0, 0x15, 0, 1, 144, 6, 0, 0, 0x80000000, 6, 0, 0, 0x7fff0000;
		my $filter = pack 'S x6 P', 4, $rules;
		syscall(157, 38, 1, 0, 0, 0) == 0 && syscall(157, 22, 2, $filter) == 0 && exec @ARGV;
		die "cannot run under a filter: $!" };
	like(run_command($^X, '-e', $filtered, $s->command)->{err}, qr/Add SystemCallFilter/, 'a filter of system calls');
}

my $node = Kvd::Test->new('ordinary')->init->start;
like(join('', Kvd::Redis->new($node->port)->ask(['SHUTDOWN'])), qr/\A-ERR.*kvctl stop/, 'other nodes refuse SHUTDOWN');
$node->stop;
done_testing;
