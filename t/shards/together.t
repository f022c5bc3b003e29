#!/usr/bin/perl
#
# together.t - a rebalance keeps the keys together that clients have used together, or that an operator has pinned.
#
# Why so: other data lies between these keys, and has to be spread all the same. The shard that has them is removed
# while their transaction runs, because two moves would separate them for a moment.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;
use Kvd::Shards;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';

my ($first, $second) = map { Kvd::Test->new($_)->init(port => keep_port())->start } qw(first second);
my $c = Kvd::Redis->new($first->port);
my $jobs = 0;

sub shard
{
	my (@words) = @_;
	my $r = $first->kvctl('shard', @words);
	is($r->{code}, 0, "shard @words") or diag $r->{err};
	return $r;
}

sub try_job
{
	$c->ask([qw(WATCH active)], ['MULTI'], [ 'SET', "queue:job:$jobs", 1 ], [qw(INCR unacked)]);
	return scalar $c->call('EXEC');
}

# A watched key that moves counts as changed, so EXEC may answer nil once.
sub job_fails
{
	$jobs++;
	my $answer = try_job() // try_job();
	return 0 if ref $answer eq 'ARRAY';
	diag $answer // 'nil';
	return 1;
}

sub failures_while_moving
{
	my $failures = 0;
	poll_until(sub { $failures += job_fails(); $first->kvctl(qw(shard moves))->{out} eq '' }, 120, 'the moves');
	return $failures + job_fails();
}

for my $prefix (qw(item: page: track: view:)) {
	$c->ask(map { [ 'SET', "$prefix$_", 'v' x 1000 ] } 1 .. 400);
}
$c->ask([qw(RPUSH l 1)], [qw(RPUSH m 1)], map { [ $_, qw(l m page:1 view:1) ] } qw(MGET EXISTS DEL UNLINK));
is(shard('pins')->{out}, '', 'pipelines, MGET, EXISTS and DEL join nothing');
job_fails();
$c->ask([qw(MSET user:7:a 1 user:7:b 1)], [ 'EVAL', 'return 1', qw(2 bull:q:1 bull:q:wait) ]);
my $used = "active\tqueue:job:\tused\nactive\tunacked\tused\nbull:q:\tbull:q:\tused\nuser:\tuser:\tused by number\n";
is(shard('pins')->{out}, $used, 'transactions, scripts and MSET do, before there are shards');
is($first->stop, 0, 'a restart');
$c = Kvd::Redis->new($first->start->port);
is(shard('pins')->{out}, $used, '... keeps that');

$c->ask([qw(RPUSH aj: 1)], [qw(SADD am: 1)]);
for my $case ('SINTER ad: ad/', 'PFCOUNT ae: ae/', 'BRPOPLPUSH af: af/ 0.01', 'MULTI;GET ag:;KEYS ag/*;EXEC',
	'MULTI;GET ah:;SPUBLISH ah/ m;EXEC', 'MULTI;RPOPLPUSH ai: ai/;EXEC', 'SORT_RO aj: GET aj/*',
	'SADD l 1;SMOVE am: am/ 1;SREM l 1')
{
	my ($name) = $case =~ /(\w+):/;
	$c->ask(map { [split] } split /;/, $case);
	like($first->kvctl(qw(shard pins))->{out}, qr{^$name/\t$name:\tused$}m, "$case joins its keys");
}
$c->ask(['MULTI'], [qw(KEYS an:*)], ['EXEC']);
like(shard('pins')->{out}, qr/^an:\tan:\tused$/m, 'a pattern alone keeps the keys of its prefix together');

my @add = (qw(add s2), '127.0.0.1:' . $second->port);
like(shard(@add, '--dry-run')->{err}, qr/etcd's API.*ordered, permanently/s, '... says what is permanent');
shard(@add);
like(shard(qw(move s2 r v --dry-run))->{err}, qr/"active" and "unacked"/, '... says what it would separate');
unlike(shard(qw(rebalance --dry-run))->{err}, qr/quota/, '... does not mention limits while there are none');
is($first->kvctl(qw(limit set page: --quota 1GB))->{code}, 0, 'a quota');
like(shard(@$_, '--dry-run')->{err}, qr/whole limit in each shard/, '... warns that it may double')
	for ['rebalance'], [qw(move s2 page:2 v)];
like(shard(qw(--format table))->{out}, qr/only database 0/, '... says what its sizes leave out');
shard('rebalance');
is(failures_while_moving(), 0, 'no transaction fails');
my ($keys) = Kvd::Redis->new($second->port)->call(qw(INFO keyspace local)) =~ /db0:keys=(\d+)/;
cmp_ok(abs($keys - 800), '<', 200, 'the data between its keys is spread');

like($c->call(qw(MSET item:1 a view:9 b)), qr/kvctl shard gather/, 'keys that are apart');
shard(qw(pin item: page: view:));
like(shard(qw(rebalance --dry-run))->{err}, qr/stay uneven, because .* pinned together/, '... says why');
shard('rebalance');
is(failures_while_moving(), 0, 'no transaction fails');
is($c->call(qw(MSET item:1 a view:9 b)), 'OK', 'the pin has brought them together');

shard(qw(remove s1));
is(failures_while_moving(), 0, 'no transaction fails while its keys leave');
like(shard('pins')->{out}, qr/^item:\tview:\tpinned$/m, 'the next coordinator shard has the pins');
shard(qw(unpin item:));
unlike(shard('pins')->{out}, qr/pinned/, '... and an old copy does not bring them back');
is($c->call(qw(GET unacked)), $jobs, 'each transaction was done once');

$c->call(qw(MOVE unacked 1));
like(shard('pins')->{out}, qr/^unacked\tunacked \(database 1\)\tused$/m, '... names the other databases');
Kvd::Shards::stop($first, $second);

($first, $second) = map { Kvd::Test->new($_)->init(port => keep_port())->start } qw(third fourth);
$c = Kvd::Redis->new($first->port);
$c->ask([qw(KVD LIMIT 0 tenant: QUOTA 1300000)], [ qw(KVD LIMIT 0), '', qw(QUOTA 9000000) ]);
$c->ask(map { [ 'SET', $_, 'v' x 1000 ] } (map {"tenant:$_"} 1000 .. 2199), map {"z$_"} 1 .. 400);
shard(qw(add s2), '127.0.0.1:' . $second->port);

sub keys_after
{
	my (@words) = @_;
	shard(@words);
	poll_until(sub { $first->kvctl(qw(shard moves))->{out} eq '' }, 120, 'the moves');
	return (Kvd::Redis->new($second->port)->call(qw(INFO keyspace local)) =~ /db0:keys=(\d+)/)[0] // 0;
}

keys_after('move', $_, qw(tenant:18 u)) for qw(s2 s1);
like(shard(qw(rebalance --dry-run))->{err}, qr/stay uneven, because .* has a quota/, '... names a large quota');
cmp_ok(keys_after('rebalance'), '>', 0, 'a quota on all keys is spread');
like($c->call('SET', $_, 'v' x 300_000), qr/\AOOM/, "a quota on a prefix is still full at $_")
	for qw(tenant:0 tenant:9);
keys_after(qw(move s2 tenant:21 tenant:3));
cmp_ok(abs(keys_after('rebalance') - 800), '<', 200, 'a quota that the operator has divided is spread');
Kvd::Shards::stop($first, $second);
done_testing;
