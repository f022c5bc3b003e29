#!/usr/bin/perl
#
# export_follow_proofs.t - kvctl export --follow continues, or deletes, only after it has proved that it may.
#
# Why so: Redis' count of writes does not survive a restart, and an old copy of kvd has the same id. The reads here are
# those that Redis counts as writes. KVD_TEST_REDIS names another target than Redis 7.0.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Proxy;
use Kvd::Rdb;
use Kvd::Redis;
use Kvd::Test;
use Kvd::WayBack;

my @DURABLE = ('--save', '', qw(--appendonly yes));
my $redis = Kvd::WayBack::redis_or_skip()->start(@DURABLE);
my $node = Kvd::Test->new;
$node->init;
$node->append_conf(port => keep_port());
$node->start;
wait_for_channels($node);

sub in_kvd { return must(Kvd::Redis->new($node->port), map { ref ? $_ : [split] } @_) }
sub in_redis { return (must($redis->client, map { ref ? $_ : [split] } @_))[-1] }
sub way { return Kvd::WayBack->new($node, $redis, nudge => sub { in_kvd('SET nudge 1') }, @_) }
sub fresh { in_redis('FLUSHALL'); return way(@_)->start->wait_round }
sub restart_redis { $redis->stop; $redis->start(@DURABLE); return }
sub as_user { in_redis("ACL SETUSER u reset on >pw @_"); return (url => "redis://u:pw\@127.0.0.1:$redis->{port}") }

say_why('A restart of Redis.');
fill_samples(Kvd::Redis->new($node->port), 200);
in_kvd('SET bal 100', 'RPUSH list a b', 'SET brief 1 PX 300', 'SELECT 3', 'SET three 3');
my ($least) = slurp("$FindBin::Bin/../../doc/reference/import.md") =~ /Redis' user needs `(.*?)`/;
my $way = fresh(as_user($least));
unlike($way->said, qr/cannot notice/, "the manual's user notices the writes of others");
is(length in_redis('XRANGE stream:odd - +')->[0][1][-1], 16378, 'a string whose size each server encodes its own way');
in_redis('PFCOUNT visitors');
$way->end('KILL');
poll_until(sub { !(in_kvd('EXISTS brief'))[0] });
in_kvd('SET bal 101', 'DEL list', 'SET new 1');
$node->restart; # that ends snapshots, but not the history
restart_redis();
as_user($least);
like($way->start->wait_round->said, qr/^comparing Redis/m, 'kvctl compares all types');
is(in_redis('GET bal'), 101, '... and continues');
$way->end('KILL');
in_kvd('FLUSHALL', 'SET bal 100', 'RPUSH list a b', 'XADD stream 1-1 a b');
for ([ 'bal', 'its value differs', 'SET bal 500' ], [ 'list', 'its value differs', 'LMOVE list list LEFT RIGHT' ],
	[ 'stream', 'its value differs', 'XGROUP CREATE stream g 0' ], [ 'bal', 'its TTL differs', 'EXPIRE bal 1000' ],
	[ 'list', 'Redis lacks it', 'DEL list' ], [ 'theirs', 'only Redis has it', 'SELECT 5', 'SET theirs 1' ])
{
	my ($key, $how, @writes) = @$_;
	in_redis('DEL kvd:export');
	way()->start('--replace')->wait_round->end('KILL');
	in_redis(@writes);
	restart_redis();
	my $before = contents($redis->{port}, times => 0);
	in_kvd('INCR bal');
	like(way()->start->verdict, qr/\A4 .*somebody else has written.*key "$key": $how/s, "$writes[-1] is found");
	is_deeply(contents($redis->{port}, times => 0), $before, '... and Redis stays as it was');
}
$way = fresh();
$node->stop;
$way->wait_said(qr/tries again/);
kill 'STOP', $way->{pid};
in_redis('SET bal 500');
restart_redis();
$node->start;
in_kvd('SET bal 102');
kill 'CONT', $way->{pid};
like($way->verdict . in_redis('GET bal'), qr/\A4 .*key "bal".*500\z/s, 'a kvctl that runs finds it, too');

say_why('An old copy of kvd.');
for my $case (qw(running killed compacted)) {
	my ($dir, $copy) = ($node->dir, test_dir() . "/$case");
	$node->stop;
	run_command('cp', '-a', $dir, $copy);
	$node->start;
	$way = fresh();
	in_kvd("SET lost $case");
	# This must be the last write. After wait_round a nudge may still be on its way, and kvctl may rightly store it.
	$way->wait_for(sub { (in_redis('GET lost') // '') eq $case }, 'the last write');
	$case eq 'running' ? kill 'STOP', $way->{pid} : $way->end('KILL');
	$node->stop;
	rename $dir, "$copy.new" and rename $copy, $dir or die "cannot put the copy back: $!\n";
	$node->start;
	my $cursor = $way->marker->{cursor};
	in_kvd(("SET other $case") x 2000);
	if ($case eq 'compacted') {
		$node->kvctl(qw(history --compact), $way->marker->{last_revision} + 1);
	}
	$case eq 'running' ? kill 'CONT', $way->{pid} : $way->start;
	like($way->verdict, qr/\A4 .*old copy of its data/s, "a kvctl that was $case");
	is($way->marker->{cursor}, $cursor, '... changes nothing');
}

say_why('Reads that Redis counts as writes.');
in_kvd('FLUSHALL', 'RPUSH l 2 1', 'SET s a', 'GEOADD g 1 1 here');
$way = fresh();
for ('SORT l', 'GEORADIUS g 1 1 5 km', 'BITFIELD s GET u8 0') {
	in_redis($_);
	ok(eval { $way->wait_round->wait_round }, "$_ is allowed");
}
in_redis('SORT l STORE sorted');
in_kvd('SET nudge 1');
like($way->verdict, qr/\A4 .*key "sorted": only Redis has it/s, 'SORT with STORE is not');

say_why('The marker vanishes.');
my $empty = Kvd::WayBack::redis_or_skip()->start('--save', '', qw(--repl-diskless-sync-delay 0));
$way = fresh();
kill 'STOP', $way->{pid};
in_redis("REPLICAOF 127.0.0.1 $empty->{port}");
poll_until(sub { in_redis('INFO replication') =~ /master_link_status:up/ });
in_redis('REPLICAOF NO ONE');
kill 'CONT', $way->{pid};
in_kvd('SET nudge 1');
like($way->verdict, qr/\A4 /, 'Redis was a replica for a moment');
is(in_redis('DBSIZE'), 0, '... and gets no marker');
$way = Kvd::WayBack->new($node, $empty)->start->wait_said(qr/^following/m);
$empty->stop('KILL');
unlink "$empty->{dir}/dump.rdb";
$empty->start('--save', '');
in_kvd('SET nudge 1');
like($way->verdict, qr/\A4 .*no longer has the key kvd:export\. If it has restarted(?!.*the state of)/s,
	'a Redis that restarts empty has no state');

say_why('What stops a copy is found before the deletion.');
in_redis('SET precious 1', 'DEL kvd:export');
in_kvd('HSET h f v');
like(way(as_user('~* +@all -hset'))->start('--replace')->verdict, qr/\A4 .*key "h": .*NOPERM/s, 'a denied command');
if (!in_redis('COMMAND INFO hpexpire')->[0]) {
	in_kvd('HEXPIRE h 1000 FIELDS 1 f');
	like(way()->start('--replace')->verdict, qr/\A4 .*key "h": its fields have TTLs/s, 'the TTL of a field');
	in_kvd('HPERSIST h FIELDS 1 f');
}
is(in_redis('EXISTS precious'), 1, '... and Redis keeps its keys');
like(way(as_user('~kvd:export ~g ~h ~l ~nudge +@all -flushdb'))->start('--replace')->verdict, qr/\A4 (?!.*deleted)/s,
	'a refused deletion is not reported as done');
in_kvd('SET z 1');
like(way(as_user('~kvd:export ~[a-y]* +@all'))->start('--replace')->verdict, qr/\A4 .*has deleted Redis' 1 old key,/s,
	'a later failure says what was deleted');
if (has_lua()) {
	my $load = sub { [ qw(FUNCTION LOAD),
		"#!lua name=$_[0]\nredis.register_function('f', function() return '$_[1]' end)" ] };
	in_kvd($load->(qw(lib kvd)));
	for my $name (qw(lib other)) {
		in_redis('FLUSHALL', 'FUNCTION FLUSH', $load->($name, 'theirs'));
		like(way()->start->verdict . in_redis('FCALL f 0'), qr/\A4 .*its own library $name.*theirs\z/s,
			"the library $name");
		is(way()->start('--replace')->wait_round->end('INT') . in_redis('FCALL f 0'), '0kvd',
			'... goes with --replace');
	}
}

say_why('A write during the first copy.');
in_kvd('FLUSHALL', map { [ 'SET', "wide:$_", 'x' x 300_000 ] } 10 .. 29);
in_redis('FLUSHALL');
my $proxy = Kvd::Proxy->start(redis => "127.0.0.1:$redis->{port}");
$proxy->set('redis', delay => 20);
$way = way(url => 'redis://127.0.0.1:' . $proxy->port('redis'))->start;
$way->wait_for(sub { in_redis('EXISTS wide:10') }, 'the first key');
kill 'STOP', $way->{pid};
my $next = 'wide:' . (10 + in_redis('DBSIZE')); # the key before it may be on its way
in_redis("SET $next theirs");
kill 'CONT', $way->{pid};
like($way->verdict, qr/\A4 .*somebody else has written/s, 'ends kvctl');
ok(in_redis("GET $next") eq 'theirs', '... and is not overwritten');
$proxy->stop;

$way = fresh();
kill 'STOP', $redis->{pid};
kill 'INT', $way->{pid};
ok($way->wait_said(qr/the same signal again ends it/), 'Ctrl-C is answered while Redis is frozen');
kill 'CONT', $redis->{pid};
$way->end;

$way = fresh();
kill 'STOP', $redis->{pid};
my $first_term = Time::HiRes::time();
kill 'TERM', $way->{pid};
$way->wait_said(qr/ending with a last round/);
kill 'TERM', $way->{pid};
kill 'CONT', $redis->{pid};
SKIP: {
	skip 'the two signals may have been a second apart', 1 if $way->end != 0 && Time::HiRes::time() - $first_term > 0.9;
	is($way->end, 0, 'two SIGTERMs in quick succession count as one');
}

$way = fresh();
kill 'STOP', $redis->{pid};
poll_until(sub { kill 'TERM', $way->{pid}; $way->has_ended }, 60, 'the end of kvctl');
is($way->end, -15, '... but a later one ends kvctl at once');
kill 'CONT', $redis->{pid};
$node->stop;
done_testing;
