#!/usr/bin/perl
#
# spread_databases.t - plans, caches, imports and backup sets where one of the databases 1 to 15 is divided.
#
# Why so: the unspread keys a:N and z:N lie on both sides of the divided ones, and are large enough to tempt a plan.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(min sum);
use Kvd::Backup;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

use constant { KEYS => 300, DATABASE => 7 };

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my @nodes = map { Kvd::Test->new("s$_")->init(port => keep_port())->start } 1, 2;
my @IN = ('--database', DATABASE);

sub on
{
	my ($port) = @_;
	my $c = Kvd::Redis->new($port);
	$c->call('SELECT', DATABASE);
	return $c;
}

sub run
{
	my $r = $nodes[1]->kvctl(@_);
	is($r->{code}, 0, "@_") or diag $r->{err};
	Kvd::Shards::wait_moves($_) for @nodes;
	return $r->{out};
}

sub counts { return map { on($_->port)->call(qw(INFO keyspace local)) =~ /db7:keys=(\d+)/ ? $1 : 0 } @nodes }

sub requests
{
	my ($prefix) = @_;
	return map { [ 'SET', "$prefix$_", pack 'N*', map { rand 2**32 } 1 .. 300 ] } 1 .. KEYS;
}

seed();
on($nodes[0]->port)->ask(map { requests($_) } qw(a: m: z:));
is($nodes[0]->kvctl(qw(shard add s2), '127.0.0.1:' . $nodes[1]->port)->{code}, 0, 'shard add');
my $c = on($nodes[1]->port);

run(qw(shard move s2 n o), @IN);
is(run(qw(shard rebalance --dry-run)), '', 'no plan separates the unspread keys around a range that was moved');
run(qw(shard gather --rest), @IN);

run(qw(shard spread m:), @IN);
run(qw(shard rebalance));
cmp_ok(min((counts())[0] - 2 * KEYS, (counts())[1]), '>', KEYS / 5, 'only the prefix is divided');
is($c->call(qw(MSET a:1 v z:1 v)), 'OK', '... and the others stay together');
like($c->call(qw(MSET m:1 v m:5 v m:99 v)), qr/\ACROSSSLOT .*gather 'm:' --database 7/, 'a refusal names the cure');

run('backup', test_dir() . '/set');
my %port = map { $_ => keep_port() } qw(s1 s2);
my @set = map {
	my $node = Kvd::Backup->new("set/$_")->restore->{node};
	$node->append_conf(port => $port{$_}, shard_addresses => "s1=127.0.0.1:$port{s1} s2=127.0.0.1:$port{s2}");
	$node->start;
} qw(s1 s2);
poll_until(sub { $_->kvctl('count')->{code} == 0 }, 60, 'the restored shards') for @set;
is(on($port{s2})->call('EXISTS', map { ("a:$_", "m:$_") } 1 .. KEYS), 2 * KEYS, 'a restored set has all keys');
Kvd::Shards::stop(@set);

$c->call('DEL', map {"m:$_"} 1 .. KEYS / 2);
run(qw(shard gather m:), @IN);
is_deeply([ counts() ], [ 2.5 * KEYS, 0 ], 'the keys are gathered, and deleted ones do not return');
run(qw(shard move s2 --prefix z:), @IN);
is_deeply([ counts() ], [ 1.5 * KEYS, KEYS ], 'a prefix moves whole');

run(qw(limit set), '', qw(--cache 1MB --yes), @IN);
$c->ask(map { requests($_) } map { ("a:$_:", "z:$_:") } 1 .. 4);
ok(poll_until(sub { !grep { $_ > 3 * KEYS } counts() }, 60), 'each shard evicts from its part of a cache');
run(qw(limit remove), '', '--yes', @IN);

SKIP: {
	my $redis = start_redis() // skip 'redis-server is not installed', 1;
	my $source = on($redis);
	$source->call(qw(CONFIG SET repl-diskless-sync-delay 0));
	$source->call(qw(MSET a:first v z:first v));
	$c->call('FLUSHDB');
	my $log = test_dir() . '/import.log';
	my $import = start_command({ out => $log, err => $log }, kvd_bin('kvctl'), qw(-h 127.0.0.1 -p), $nodes[0]->port,
		'import', "redis://127.0.0.1:$redis", '--follow');
	poll_until(sub { $c->call(qw(EXISTS a:first z:first)) == 2 }, 60, sub { slurp($log) });
	$source->ask(['FLUSHDB'], [qw(MSET a:1 v z:1 v)], map { [ 'INCR', $_ ] } (qw(a:n z:n)) x 2);
	poll_until(sub { sum(map { $_ // 0 } @{ $c->call(qw(MGET a:n z:n)) }) == 4 }, 60, sub { slurp($log) });
	is_deeply([ sort @{ $c->call(qw(KEYS *)) } ], [qw(a:1 a:n z:1 z:n)], 'an import follows FLUSHDB and MSET');
	kill 'TERM', $import;
	waitpid $import, 0;
}

my $keys = sum counts();
run(qw(shard remove s1));
is_deeply([ counts() ], [ 0, $keys ], 'the first shard can be emptied');
Kvd::Shards::stop(@nodes);
done_testing;
