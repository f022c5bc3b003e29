#!/usr/bin/perl
#
# import_failover.t - load and import apply each write once, although the leader dies before its answer arrives.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Proxy;
use Kvd::Rdb;
use Kvd::Redis;
use Kvd::Shards;

use constant ELEMENTS => 50_000;

delete $ENV{REDISCLI_AUTH};
my $cluster = Kvd::Cluster->new(nodes => 3, election => 1000, steady => 1, proxy => 0)->start;
my $proxy = Kvd::Proxy->start(map { ($_->port => '127.0.0.1:' . $_->port) } $cluster->nodes);
my $dir = test_dir();
my ($leader, $kvd);

sub find_leader
{
	$leader = $cluster->wait_leader;
	$kvd = Kvd::Redis->new($leader->port);
	return;
}

sub start_kvctl
{
	my $hosts = join ',', map {"127.0.0.1:$_"} $proxy->port($leader->port), map { $_->port } $cluster->followers;
	return start_command({ out => "$dir/said", err => "$dir/said" }, kvd_bin('kvctl'), '-u', "kv://$hosts", @_);
}

sub fail_over
{
	$proxy->set($leader->port, state => 'reset');
	$cluster->kill9($leader);
	$cluster->start_node($leader);
	$proxy->heal;
	return find_leader();
}

# Redis runs each of these commands. kvctl loses the answer as soon as the question shows that kvd has run it, too.
sub lose_answers
{
	my ($redis, $links, $link, $said) = @_;
	my $library = [ qw(FUNCTION LOAD), "#!lua name=lib\nredis.register_function('f', function() return 1 end)" ];
	my @in_one = ([qw(SELECT 1)], [qw(SET one v)]);
	my $stored = sub { poll_until(sub { $redis->call(qw(WAIT 1 1000)) }, 60, sub { slurp($said) }) };
	for (
		[ [ [qw(SET zero v)], @in_one ], ['FLUSHDB'], 1, [qw(EXISTS one)], 0 ],
		[ [ [qw(SELECT 0)] ], [ qw(APPEND zero), 'v' x 2e6 ], 0, [qw(STRLEN zero)], 2e6 + 1 ],
		[ \@in_one, [ qw(RPUSH long), 1 .. 70_000 ], 1, [qw(LLEN long)], 70_000 ],
		[ \@in_one, [qw(SWAPDB 1 2)], 2, [qw(LLEN long)], 70_000 ],
		has_lua() ? [ [$library], [qw(FUNCTION DELETE lib)], 0, [qw(FUNCTION LIST)], 0 ] : (),
		[ [ [qw(SELECT 0)] ], ['FLUSHALL'], 0, [qw(EXISTS zero)], 0 ])
	{
		my ($before, $command, $database, $question, $expected) = @$_;
		my $ask = sub { my $v = (must($kvd, [ SELECT => $database ], $question))[1]; ref $v ? @$v + 0 : $v };
		must($redis, @$before);
		$stored->();
		$links->set($link, delay => 200);
		must($redis, $command);
		poll_until(sub { $ask->() == $expected }, 60, sub { "$command->[0]: " . slurp($said) });
		$links->cut($link);
		$links->heal;
		$stored->();
		is($ask->(), $expected, "$command->[0] is applied once");
	}
	is((must($kvd, [qw(SELECT 2)], ['DBSIZE'], [qw(SELECT 0)]))[1], 0, '... to all databases');
	return;
}

sub follow
{
	my ($port, $source, $said) = @_;
	my $pid = start_command({ out => $said, err => $said }, kvd_bin('kvctl'), '-p', $port, 'import',
		"redis://127.0.0.1:$source", '--follow');
	poll_until(sub { -e $said && slurp($said) =~ /lag 0$/m }, 60, 'the snapshot');
	return $pid;
}

find_leader();
my @once = (['MULTI'], [ qw(KVD ONCE), '1' x 48 ], [qw(INCR once)]);
like(($kvd->ask(@once, [qw(LPOP once)], ['EXEC']))[-1], qr/nothing was done/, 'no receipt hides an error');
is_deeply([ map { (must($kvd, @once, ['EXEC']))[-1] } 1, 2 ], [ [ 'OK', 1 ], undef ], 'a ticket works once');
is_deeply([ must($kvd, map { [ qw(KVD SETTLE), $_ x 48 ] } 1, 2, 2) ], [ [1], [0], [0] ], 'SETTLE tells which has run');
is((must($kvd, ['MULTI'], [ qw(KVD ONCE), '2' x 48 ], [qw(INCR once)], ['EXEC']))[-1], undef, '... and ends the other');

spew("$dir/load.json", '{"key":"load","type":"list","elements":[' . join(',', map {qq("$_")} 1 .. ELEMENTS) . ']}');
spew("$dir/import.rdb", rdb_file('REDIS0010', "\1", rdb_string('import'), pack('CN', 0x80, ELEMENTS),
	map { rdb_string($_) } 1 .. ELEMENTS));
for ([qw(load json)], [qw(import rdb)]) {
	my ($name, $ending) = @$_;
	$proxy->set($leader->port, delay => 100);
	my $pid = start_kvctl($name, "$dir/$name.$ending");
	poll_until(sub { $kvd->call('LINDEX', $name, 3000) }, 60, 'the second piece');
	fail_over();
	is(Kvd::Test::wait_for($pid, 90), 0, "$name continues inside a large list") or diag slurp("$dir/said");
	ok("@{ $kvd->call('LRANGE', $name, 0, -1) }" eq join(' ', 1 .. ELEMENTS), '... which has each element once');
}

SKIP: {
	my ($port) = start_source() or skip 'redis-server is not installed', 2;
	my $redis = Kvd::Redis->new($port);
	my $pid = start_kvctl('import', "redis://127.0.0.1:$port", '--follow');
	poll_until(sub { slurp("$dir/said") =~ /lag 0$/m }, 60, 'the snapshot');
	must($redis, [qw(INCR n)]);
	poll_until(sub { $redis->call(qw(WAIT 1 1000)) }, 60, 'the first command');
	$proxy->set($leader->port, hold => 'back');
	must($redis, [qw(INCR n)]);
	poll_until(sub { $kvd->call(qw(GET n)) eq '2' }, 60, 'the second command');
	fail_over();
	must($redis, [qw(INCR n)]);
	kill 'TERM', $pid;
	is(Kvd::Test::wait_for($pid, 90), 0, 'import --follow continues') or diag slurp("$dir/said");
	is($kvd->call(qw(GET n)), 3, '... and applies each command once');
}

spew("$dir/unrelated.aof", commands('INCR cart:n', 'INCR stock:n'));
is($leader->kvctl('import', "$dir/unrelated.aof")->{code}, 0, 'unrelated commands share a transaction');
must($kvd, ['MULTI'], [qw(INCR left:n)], [qw(INCR right:n)], ['EXEC']);
my $pins;
poll_until(sub { ($pins = $leader->kvctl(qw(shard pins))->{out}) =~ /left:/ }, 60, 'the joined keys');
unlike($pins, qr/cart:/, '... which does not tie their keys to one shard');
$cluster->kill9($_) for $cluster->running;

SKIP: {
	my ($port) = start_source() or skip 'redis-server is not installed', 2;
	my $redis = Kvd::Redis->new($port);
	my ($links, %shard) = Kvd::Shards::clusters({ election => 1000 }, a => 1, b => 3);
	my ($entry, $far) = map { $shard{$_}->wait_leader } qw(a b);
	my $front = Kvd::Proxy->start(entry => '127.0.0.1:' . $entry->port);
	my @keys = map {"n$_"} 1 .. 20;
	my ($far_key) = grep { Kvd::Shards::slot($_) >= 8192 } @keys;
	my $pid = follow($front->port('entry'), $port, "$dir/shards");
	my $increment = sub { must($redis, ['MULTI'], (map { [ RPUSH => $_, 'v' ] } @keys), ['EXEC']) };
	my $stored = sub { poll_until(sub { $redis->call(qw(WAIT 1 1000)) }, 60, sub { slurp("$dir/shards") }) };
	$increment->();
	$stored->();
	$front->set('entry', hold => 'back');
	must($redis, [ RPUSH => $far_key, 'v' ]);
	$kvd = Kvd::Redis->new($far->port);
	poll_until(sub { $kvd->call('LLEN', $far_key) eq '2' }, 60, 'the second command');
	$shard{b}->kill9($far);
	$shard{b}->wait_leader;
	my $slot = Kvd::Shards::slot($far_key);
	is($entry->kvctl(qw(shard move a), "$slot-$slot")->{code}, 0, 'the key moves away from its receipt');
	Kvd::Shards::wait_moves($entry);
	$front->set('entry', state => 'reset');
	$front->heal;
	$stored->();
	$increment->();
	kill 'TERM', $pid;
	is(Kvd::Test::wait_for($pid, 90), 0, '--follow outlasts the failover of a shard') or diag slurp("$dir/shards");
	$kvd = Kvd::Redis->new($entry->port);
	is_deeply([ map { $kvd->call('LLEN', $_) } @keys ], [ map { $_ eq $far_key ? 3 : 2 } @keys ],
		'... and applies each command once');

	$pid = follow($entry->port, $port, "$dir/cache");
	must($kvd, [qw(KVD LIMIT 0 n CACHE 1MB)], [qw(KVD UNLIMIT 0 n)]);
	$shard{a}->kill9($entry);
	$shard{a}->start_node($entry);
	$increment->();
	kill 'TERM', $pid;
	isnt(Kvd::Test::wait_for($pid, 90), 0, 'a cache that came and went before a restart stops the import');
	like(slurp("$dir/cache"), qr/keys in a new cache may be incomplete/, '... with the reason');
	for my $shard (values %shard) { $shard->kill9($_) for $shard->running }
}

SKIP: {
	my ($port) = start_source() or skip 'redis-server is not installed', 2;
	my ($first, $second) = map { Kvd::Test->new($_)->init->start } qw(first second);
	my $front = Kvd::Proxy->start(first => '127.0.0.1:' . $first->port);
	$kvd = Kvd::Redis->new($first->port);
	for my $name (qw(alone grown)) {
		for ($name eq 'grown' ? ([ qw(add s2), '127.0.0.1:' . $second->port ], [qw(move s2 16000-16383)]) : ()) {
			my $run = $first->kvctl('shard', @$_);
			is($run->{code}, 0, "shard $_->[0]") or diag $run->{err};
			Kvd::Shards::wait_moves($first);
		}
		my $pid = follow($front->port('first'), $port, "$dir/$name");
		must($kvd, [ qw(KVD LIMIT 0), $name, qw(QUOTA 1MB) ], [ qw(KVD LIMIT 5), $name, qw(CACHE 1MB) ]);
		lose_answers(Kvd::Redis->new($port), $front, 'first', "$dir/$name");
		kill 'TERM', $pid;
		is(Kvd::Test::wait_for($pid, 90), 0, "$name: lost answers and other limits do not stop the import")
			or diag slurp("$dir/$name");
	}

	my $pid = follow($second->port, $port, "$dir/removed");
	poll_until(sub { $second->kvctl(qw(shard remove s1)); $second->kvctl('shard')->{out} =~ /\As2\t.*\n\z/ },
		90, 'the removal');
	must(Kvd::Redis->new($port), [qw(HSET afterwards a 1)]);
	kill 'TERM', $pid;
	Kvd::Test::wait_for($pid, 90);
	like(slurp("$dir/removed"), qr/coordinator shard was removed/, 'without the counts of caches, the import stops');
}
done_testing;
