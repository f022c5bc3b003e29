#!/usr/bin/perl
#
# follower_reads.t - a follower answers reads from its own store, with the answers that its leader would give.
#
# Why so: a forwarded read has the right value, too. So each case also asserts the way, by the follower's counters.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use List::Util ();
use lib "$FindBin::Bin/..";
use Kvd::FollowerReads;
use Kvd::Http;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

Kvd::Production->or_skip;
$ENV{KVD_TEST_PATHS} = 'strict';
my $cluster = Kvd::Production->new(settings => { pool_backends => 7, stuck_timeout => '600s' })->start;
my ($leader, $follower) = ($cluster->leader, $cluster->followers);
my ($writer, $c) = map { Kvd::Redis->new($_->port) } $leader, $follower;
my $large = join '', 1 .. 70_000;
sub read_by { my ($way, @all) = @_; return by_way($follower, $way, sub { map { value_of($_) } $c->ask(@all) }) }

$_->call(qw(SELECT 1)) for $writer, $c;
$writer->ask([qw(SET k v EX 1000)], [ 'SET', 'large', $large ], [ 'HSET', 'h', 1 .. 2000 ], [qw(RPUSH l a b)],
	[qw(ZADD z 1 a)], [qw(SADD s a)], [qw(XADD x 1-1 a b)], [qw(PFADD p a b)], [qw(HEXPIRE h 1000 FIELDS 1 1)]);
my @reads = map { [split] } 'GET k', 'GET large', 'GET absent', 'GET h', 'MGET k absent', 'HGETALL h', 'SSCAN s 0',
	'LRANGE l 0 -1', 'ZRANGE z 0 -1', 'SMEMBERS s', 'XRANGE x - +', 'XINFO STREAM x', 'PFCOUNT p', 'TYPE z', 'DUMP l',
	'PEXPIRETIME k', 'HPEXPIRETIME h FIELDS 1 1', 'GETRANGE large 5 9';
is_deeply([ by_way($follower, 'confirmed 1', sub { $c->ask($_) }) ], [ $writer->ask($_) ], "@$_") for @reads;
is_deeply([ by_way($follower, 'confirmed ' . @reads, sub { $c->ask(@reads) }) ], [ $writer->ask(@reads) ],
	'... and all of them in one pipeline');
is(join('', read_by('confirmed 100', ([qw(GET k)]) x 100)), 'v' x 100, 'consecutive GETs');
is(scalar(() = read_by('confirmed 30', ([qw(GET large)], [qw(GET k)], [qw(GET k)]) x 10)), 30,
	'reads after large answers count once');
my $ttl = read_by('confirmed 1', [qw(TTL k)]);
ok($ttl <= 1000 && $ttl >= $writer->call(qw(TTL k)), "a TTL is counted by the leader's clock");
$_->call(qw(SELECT 0)) for $writer, $c;

my $stale = 0;
by_way($follower, qr/\bconfirmed \d\d/, sub {
	$stale += $writer->call(qw(INCR n)) != $c->call(qw(GET n)) for 1 .. 100;
});
is($stale, 0, 'a read sees the write before it');

say_why('What the follower forwards.');
is(join(' ', read_by('pipeline 2', [qw(EXISTS n)], [qw(SET n 1)], [qw(GET n)])), '1 OK 1', 'a batch with a write');
is(read_by('command 1', [split]), 1, $_) for 'TOUCH n', 'DBSIZE';
$c->call(qw(WATCH n));
is(read_by('command 1', [qw(GET n)]), 1, 'a read after WATCH');
$c->call('UNWATCH');
my $replay = Kvd::Shards::hold($follower, 'replay');
$writer->call(qw(SET n 2));
is(read_by('behind 1', [qw(GET n)]), 2, 'a read while the follower applies nothing') for 1, 2;
kill 'CONT', $replay;
my $reaper = Kvd::Shards::hold($leader, 'reaper');
for my $before ([], [ [qw(GET n)], [qw(GET n)] ], [ [qw(GET large)] ]) {
	my ($ways, @answers);
	poll_until(sub { # any record advances the log time, and then the follower knows by itself
		$writer->ask([ 'SET', 'large', $large ], [qw(SET short v PX 20)]);
		Time::HiRes::sleep(0.04);
		($ways, @answers) = ways($follower, sub { $c->ask(@$before, [qw(GET short)], [qw(GET n)]) });
		return $ways =~ /expiry/ || defined value_of($answers[-2]);
	}, 60, sub {"an expiry, not $ways"});
	is("@answers[-2, -1]", "\$-1\r\n \$1\r\n2\r\n", 'a key that has just expired, after ' . @$before . ' reads');
}
kill 'CONT', $reaper;

say_why('HTTP uses the same confirmation.');
my $http = Kvd::Http->new($follower->port);
is(by_way($follower, 'confirmed 1', sub { $http->ask(GET => "/v1/kv/$_->[0]?forward")->{body} }), $_->[1],
	"GET $_->[0]") for [ n => 2 ], [ large => $large ];
is(by_way($follower, '', sub { $http->ask(GET => '/v1/kv/n')->{code} }), 307, 'a redirection stays one');

say_why('A large string in chunks is not cold.');
$writer->call(qw(SETRANGE chunked 600000 x));
my $chunked = "\0" x 600_000 . 'x';
is(read_by('confirmed 1', [qw(BITCOUNT chunked)]), 4, 'BITCOUNT');
ok(join('', read_by(qr/^confirmed \d$/, map { [ 'GET', $_ ] } qw(n chunked n))) eq "2${chunked}2",
	'GET in a pipeline');
ok(by_way($follower, 'confirmed 1', sub { $http->ask(GET => '/v1/kv/chunked?forward')->{body} }) eq $chunked, 'HTTP');

say_why('The reads count at the leader.');
poll_until(sub { $writer->call(qw(OBJECT IDLETIME n)) >= 2 }, 60, 'an idle key');
read_by('confirmed 1', [qw(GET n)]);
ok(poll_until(sub { read_by('confirmed 1', [qw(GET n)]); $writer->call(qw(OBJECT IDLETIME n)) < 2 }, 60, 'a report'),
	'they end the idle time');
my $boss = do { local $Kvd::Access::USER = Kvd::Access::ADMINISTRATOR; Kvd::Redis->new($leader->port) };
$writer->call(qw(SET popular v));
poll_until(sub { # forwarded reads count at the leader anyway, so this key has to exceed them
	$c->ask([qw(GET popular)]) for 1 .. 50;
	my $forwarded = List::Util::sum(values %{ $follower->client->stats('follower_reads.forwarded.') });
	return $c->call(qw(OBJECT FREQ popular)) > 100 + $forwarded;
}, 60, 'a report of hot keys');
like(($boss->ask([qw(KVD HOTKEYS)]))[0], qr/popular/, 'they count for OBJECT FREQ and as hot keys');
sub cache { return +{ @{ $boss->call(qw(KVD LIMITS))->[0] } } }
$boss->call(qw(KVD LIMIT 0 cache: CACHE 1000000));
my @hot = map {"cache:hot$_"} 1 .. 100;
$writer->ask(map { [ 'SET', $_, 'v' x 1000 ] } @hot);
my $lookups = 0;
for my $round (1 .. 30) {
	by_way($follower, 'confirmed 1', sub { $lookups++; $c->call('MGET', @hot, 'cache:absent') });
	$c->call(qw(TOUCH absent)); # the report travels before it
	$writer->ask(map { [ 'SET', "cache:$round.$_", 'v' x 1000 ] } 1 .. 100);
}
poll_until(sub { cache()->{misses} >= $lookups && cache()->{evicted} > 1000 }, 60, 'evictions and all reports');
is("@{ cache() }{qw(hits misses)}", 100 * $lookups . " $lookups", 'a cache keeps the keys that only a follower reads');

say_why('A SET without the sync is answered before it is committed.');
$boss->call(qw(KVD LIMIT 0 early: CACHE 10000000 NOSYNC));
$cluster->slow_disk($_, 200) for $cluster->nodes;
my ($ways, $written, @values);
poll_until(sub {
	$writer->call(qw(SET early:k), ++$written);
	($ways, @values) = ways($follower, sub { map { $c->call('GET', $_) } 'n', 'early:k' });
	return $ways eq 'confirmed 1, no_sync 1' || $values[1] != $written;
}, 60, sub {"a read before the sync, not $ways"});
is("@values", "2 $written", 'only its key is read at the leader');
$cluster->slow_disk($_, 0) for $cluster->nodes;

$follower->kvctl(qw(config set follower_reads forward));
poll_until(sub { (ways($follower, sub { $c->call(qw(GET n)) }))[0] eq 'setting 1' }, 60, 'the setting');
is(read_by('setting 1', [qw(GET n)]), 2, 'follower_reads = forward turns it off');
$cluster->no_crashes;
done_testing;
