#!/usr/bin/perl
#
# download.t - redis-cli --rdb gets a dump if its user may copy all data, and holds up nobody. Replicas get none.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Rdb;
use Kvd::Redis;
use Kvd::Test;
use Kvd::Tls;

my $real = Kvd::Redis::redis_program('redis7') // plan skip_all => 'redis-server 7.0 is not installed';
my @ASK = ([qw(REPLCONF rdb-only 1)], ['SYNC']);
my ($dir, $tls_port) = (test_dir(), keep_port());
my $ca = defined tls_missing() ? undef : Kvd::Tls->new('ca');
$ca->issue('n1') if $ca;
my @tls = ('--tls-port', $tls_port, '--tls-cert-file', "$dir/n1.pem", '--tls-key-file', "$dir/n1.key");
$ENV{KVD_AUDIT_LOG} = "$dir/audit";

my $s = Kvd::Launcher->new($LAUNCHER)->start('--save', '', qw(--rdbcompression no --requirepass x),
	qw(--user app on >y ~app:* &app:* +@all -@admin), $ca ? (@tls, qw(--tls-auth-clients no)) : ());
like($s->ask(@ASK), qr/\A(?:-NOAUTH.*\n){2}\z/, 'no dump without a login');
like(eval { $s->shell('$CLI --user app --pass y --rdb copy.rdb') } // $@, qr/NOPERM .*backup/,
	'... nor for a user with some keys');
like($s->ask('AUTH x', 'SYNC'), qr/\n-ERR kvd feeds no replicas/, '... nor for SYNC alone');
like($s->ask('AUTH x', $ASK[0], 'MULTI', 'SYNC', 'EXEC'), qr/EXECABORT/, '... nor in MULTI');
like($s->kvctl(qw(redis sync))->{err}, qr/no replicas/, '... nor in a call');
my $replica = Kvd::Launcher->new($real)->start(qw(--masterauth x --replicaof 127.0.0.1), $s->{port});
ok(poll_until(sub { $replica->log =~ /aborted replication.*no replicas/ }, 60, sub { $replica->log }),
	'a replica is refused');
$replica->stop('KILL');
sub copies { return scalar(() = slurp("$dir/audit") =~ /"default".*"copy all data","object":"SYNC","result":"OK"/g) }
is(copies(), 0, 'nobody has got a copy');

must($s->client, [qw(AUTH x)], map { [ 'SET', $_, 'x' x 1e6 ] } 1 .. 24);
my @deaf = map { $s->client } 1 .. 2;
for my $c (@deaf) {
	$c->ask([qw(AUTH x)], $ASK[0]);
	$c->send_bytes("SYNC\r\n");
}
ok(poll_until(sub { copies() == 2 }, 120), 'each copy has an audit line');
ok(!-e "$s->{dir}/dump.rdb", '... and leaves the dump alone');
is($s->ask('AUTH x', 'SET k v', 'SAVE'), "+OK\r\n" x 3, 'clients that do not read hold up no SAVE');
for my $how ('', $ca ? "-p $tls_port --tls --cacert $dir/ca.pem" : ()) {
	$s->shell("\$CLI $how -a x --rdb $replica->{dir}/dump.rdb");
	is($replica->start->ask('DBSIZE'), ":25\r\n", '... nor another download' . ($how && ', with TLS'));
	$replica->stop('KILL');
}
is($s->stop, 0, '... nor a stop');

{
	local $ENV{KVD_CLIENT_TIMEOUT} = '200ms';
	my $deaf = $s->start('--save', '', qw(--rdbcompression no))->client;
	$deaf->ask($ASK[0]);
	my $began = time;
	$deaf->send_bytes("SYNC\r\n");
	ok(poll_until(sub { $s->log =~ /stalled for 20 times client_timeout while it fetched a dump/ }, 60),
		'the log tells of a download that is cut off');
	cmp_ok(time - $began, '>=', 3, '... long after client_timeout');
	$s->stop;
}

{
	local $ENV{KVD_MAX_BACKENDS} = 7;
	my $deaf = $s->start('--save', '', qw(--rdbcompression no))->client;
	$deaf->ask($ASK[0]);
	$deaf->send_bytes("SYNC\r\n");
	$deaf->line;
	like($s->ask(@ASK), qr/1 clients are fetching/, 'downloads get a quarter of the backends');
	my ($postmaster) = slurp("$s->{dir}/kvd-data/postmaster.pid") =~ /(\d+)/;
	my @senders = grep { grep { (readlink($_) // '') =~ /unfinished\.rdb/ } glob "/proc/$_/fd/*" }
		map {@$_} values %{ Kvd::Test::children({ pid => $postmaster }) };
	is(kill('KILL', @senders), 1, 'the backend of one is killed');
	poll_until(sub { !-e "/proc/$senders[0]" });
	ok(eval { poll_until(sub { eval { $s->shell('$CLI --rdb copy.rdb') } }, 20) }, '... and its place is free again');
	$s->stop;
}

$s = Kvd::Launcher->with_own_kvctl('sleep 1.2; exit 1')->start('--save', '');
ok(!eval { $s->shell('$CLI --rdb copy.rdb') } && $@ =~ /cannot write the dump/, 'a failed dump fails redis-cli');
$s->stop;

$s = Kvd::Launcher->with_own_kvctl('sleep 5.2')->start;
$s->shell('$CLI set k last; $CLI shutdown')->exit_code;
like(slurp("$s->{dir}/dump.rdb"), qr/last/, 'SHUTDOWN waits for a dump of any length');
done_testing;
