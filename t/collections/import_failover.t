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

find_leader();
my @once = (['MULTI'], [ qw(KVD ONCE), '1' x 48 ], [qw(INCR once)]);
like(($kvd->ask(@once, [qw(LPOP once)], ['EXEC']))[-1], qr/nothing was done/, 'no receipt hides an error');
is_deeply([ map { (must($kvd, @once, ['EXEC']))[-1] } 1, 2 ], [ [ 'OK', 1 ], undef ], 'a ticket works once');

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
	my $pid = start_command({ out => "$dir/shards", err => "$dir/shards" }, kvd_bin('kvctl'), '-p',
		$front->port('entry'), 'import', "redis://127.0.0.1:$port", '--follow');
	my $increment = sub { must($redis, ['MULTI'], (map { [ RPUSH => $_, 'v' ] } @keys), ['EXEC']) };
	my $stored = sub { poll_until(sub { $redis->call(qw(WAIT 1 1000)) }, 60, sub { slurp("$dir/shards") }) };
	poll_until(sub { -e "$dir/shards" && slurp("$dir/shards") =~ /lag 0$/m }, 60, 'the snapshot');
	$increment->();
	$stored->();
	$front->set('entry', hold => 'back');
	must($redis, [ RPUSH => $far_key, 'v' ]);
	$kvd = Kvd::Redis->new($far->port);
	poll_until(sub { $kvd->call('LLEN', $far_key) eq '2' }, 60, 'the second command');
	$shard{b}->kill9($far);
	$front->set('entry', state => 'reset');
	$front->heal;
	$stored->();
	my $slot = Kvd::Shards::slot($far_key);
	is($entry->kvctl(qw(shard move a), "$slot-$slot")->{code}, 0, 'a key moves');
	Kvd::Shards::wait_moves($entry);
	$increment->();
	kill 'TERM', $pid;
	is(Kvd::Test::wait_for($pid, 90), 0, '--follow outlasts the failover of a shard') or diag slurp("$dir/shards");
	$kvd = Kvd::Redis->new($entry->port);
	is_deeply([ map { $kvd->call('LLEN', $_) } @keys ], [ map { $_ eq $far_key ? 3 : 2 } @keys ],
		'... and applies each command once');
}
done_testing;
