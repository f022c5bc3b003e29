#!/usr/bin/perl
#
# size_limits.t - caches evict and quotas refuse, on one node (rules Z1 to Z3).
#
# Why so: the sizes that the server tells are compared with a scan, because evictions and refusals go by them.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Backup;
use Kvd::Compare;
use Kvd::Http;
use Kvd::Limits;
use Kvd::Paths;
use Kvd::Rdb qw(must);
use Kvd::Redis;
use Kvd::Shards;

use constant { KB => 1024, MB => 1 << 20 };

my $node = Kvd::Paths::start($Kvd::Paths::POOLED,
	Kvd::Test->new('main')->init(notify_keyspace_events => 'keyspace,generic,evicted'));
my $r = Kvd::Redis->new($node->port);

sub told { my $l = limit_of($r, @_); return "$l->{size} $l->{keys}" }
sub http { return Kvd::Http->new($node->port)->ask(@_) }
sub policy { return ($_[0]->call(qw(INFO memory)) =~ /^maxmemory_policy:(\S+)/m)[0] }

say_why('kvctl sets, lists and removes limits.');
fill_prefix($r, 'job:', 1, 100, 100);
is($node->kvctl(qw(limit set job: --quota 1MB))->{code}, 0, 'a quota is set');
is($node->kvctl(qw(limit set --database 3 --cache 2GB))->{code}, 0, 'a database becomes a cache');
limit_of($r, 'job:');
is($node->kvctl(qw(limit --format tsv))->{out},
	"job:\t0\tquota\tyes\t1048576\t10592\t100\t0\t0\t0\t0\n\t3\tcache\tyes\t2147483648\t0\t0\t0\t0\t0\t0\n",
	'the list has what was there before');
is(join(' ', map { $node->kvctl('limit', @$_)->{code} } [qw(remove --database 3)], [qw(remove --database 3)]), '0 1',
	'a limit is removed once');
for (
	[ [ 'set', '', qw(--cache 1MB) ], qr/takes a prefix/ ], [ [qw(set a)], qr/either --cache/ ],
	[ [qw(set a --cache 1kB)], qr/at least 65536/ ], [ [qw(set a --cache much)], qr/no size/ ],
	[ [ 'set', 'a' x 129, qw(--cache 1MB) ], qr/at most 128 bytes/ ],
	[ [qw(set a --quota 1MB --database 16)], qr/from 0 to 15/ ])
{
	like($node->kvctl('limit', @{ $_->[0] })->{err}, $_->[1], "it is refused: $_->[1]");
}
set_limit($r, "many$_", quota => MB) for 2 .. 64;
like(($r->ask([ qw(KVD LIMIT 0 more CACHE), MB ]))[0], qr/\A-ERR there are 64 size limits/, 'the table is bounded');
must($r, map { [ qw(KVD UNLIMIT 0), "many$_" ] } 2 .. 64);

say_why('A read writes nothing.');
set_limit($r, 'r:', cache => MB);
must($r, [qw(SET r:1 v)]);
my ($before_reads) = $node->client->put('r:marker', 'v')->{version};
must($r, map { [ 'GET', 'r:' . $_ % 2 ] } 1 .. 5000);
my $read = limit_of($r, 'r:');
is("$read->{hits} $read->{misses}", '2500 2500', 'hits and misses are counted');
cmp_ok($node->client->put('r:marker', 'v')->{version} - $before_reads, '<', 1000, 'the log has no record for them');
must($r, [qw(KVD UNLIMIT 0 r:)]);

say_why('The size follows every kind of change.');
fill_prefix($r, 'job:', 50, 150, 30);
must($r, [qw(DEL job:1 job:2 job:none)], [qw(APPEND job:3 more)], [qw(INCRBY job:n 1000)], [qw(SET job:4 x NX)],
	[qw(RENAME job:5 elsewhere)], [qw(EXPIRE job:6 100000)], [qw(EXPIRE job:7 100)], [qw(PERSIST job:7)]);
$node->kvctl(qw(del --prefix job:9));
is(told('job:'), live_size('job:', $node), 'writes, renames, deadlines and a range deletion');
my $strings = told('job:');
must($r, map { [ 'HSET', 'job:hash', "field$_", 'v' x 100 ] } 1 .. 2000);
my $with_hash = told('job:');
cmp_ok($with_hash =~ s/ .*//r, '>', 200_000, 'a collection counts with its parts');
kill 'KILL', Kvd::Shards::hold($node, 'reaper');
set_limit($r, 'job:', quota => MB);
is(told('job:'), $with_hash, 'a new reaper finds the same size');
must($r, [qw(PEXPIRE job:hash 300)]);
fill_prefix($r, 'job:short', 1, 50, 100, PX => 300);
ok(poll_until(sub { told('job:') eq $strings }, 60, 'the expiry'), 'expired keys and their parts stop counting');

say_why('So does that of a cache, whose keys the reaper remembers.');
set_limit($r, 'm:', cache => MB);
my ($held) = $node->kvctl(qw(lease grant 1000s))->{out} =~ /(\w+)/;
for my $step (
	[ 'new keys', sub { fill_prefix($r, 'm:', 1, 100, 100) } ],
	[ 'other values', sub { fill_prefix($r, 'm:', 50, 150, 30, EX => 1000) } ],
	[ 'deletions', sub { must($r, [qw(DEL m:1 m:60 m:none)], [qw(PERSIST m:61)], [qw(PEXPIRE m:2 1)]) } ],
	[ 'a key that had expired', sub { must($r, [qw(SET m:2 again)]) } ],
	[ 'a key that goes on a lease', sub { $node->kvctl(qw(put m:3 leased --lease), $held) } ],
	[ 'and leaves it', sub { must($r, [qw(SET m:3 free)]) } ],
	[ 'a collection that becomes a string', sub {
		must($r, map { [ 'HSET', 'm:hash', "field$_", 'v' x 100 ] } 1 .. 500);
		told('m:');
		must($r, [qw(SET m:hash v)]);
	} ])
{
	$step->[1]->();
	ok(poll_until(sub { told('m:') eq live_size('m:', $node) }, 60, 'the size'), $step->[0]);
}
must($r, [qw(KVD UNLIMIT 0 m:)]);

say_why('A quota refuses growth, and nothing else.');
set_limit($r, 'q:', quota => 64 * KB);
must($r, [ qw(RPUSH q:list), map { 'e' x 50 } 1 .. 300 ], [qw(SET q:n 9)], [qw(XADD q:s * f v)],
	[qw(XGROUP CREATE q:s g 0)]);
my @answers = $r->ask(map { ([ 'SET', "q:$_", 'v' x 1000 ], [ 'SET', "free:$_", 1 ]) } 100 .. 199);
like(join('', map { /\A\+OK/ ? 'y' : 'n' } @answers), qr/\A(?:yy){40,50}(?:ny)+\z/, 'a pipeline is cut at the limit');
like($answers[-2], qr/\A-OOM the quota for the prefix "q:" in database 0 is full: it has \d+ of 65536 bytes/,
	'the error names the quota');
my $room = 64 * KB - limit_of($r, 'q:')->{size};
ok($room >= 0 && $room < 1005, 'it is full, and not above its limit');
must($r, [ qw(APPEND q:100), 'v' x $room ]);
like(($r->ask($_))[0], qr/\A-OOM/, "$_->[0] is refused")
	for [qw(SET q:new v)], [qw(RPUSH q:list e)], [qw(APPEND q:101 v)], [qw(INCR q:new)], [qw(COPY free:100 q:new)];
is(http(PUT => '/v1/kv/q:new', body => 'v')->{code}, 507, '... and so is HTTP');
like($node->kvctl(qw(put q:new v))->{err}, qr/quota .* is full.* kvctl limit set$/, '... and kvctl');
like(http(POST => '/v3/kv/put', body => '{"key":"cTpuZXc=","value":"dg=="}')->{body}, qr/database space exceeded/,
	'... and etcd');
like(($r->ask($_))[0], qr/\A[^-]/, "$_->[0] works") for [ qw(SET q:101), 'w' x 1000 ], [qw(EXPIRE q:101 1000)],
	[qw(INCR q:n)], [qw(XREADGROUP GROUP g c STREAMS q:s >)], [qw(LPOP q:list)], [qw(LTRIM q:list 1 100)];
set_limit($r, 'q:', quota => 64 * KB);
1 while ($r->ask([ 'SET', 'q:' . ++$room . 'x', 'v' x 500 ]))[0] =~ /\A\+/;
is(join('', $r->ask([qw(DEL q:102)], [ qw(SET q:new), 'v' x 900 ])), ":1\r\n+OK\r\n", 'a deletion makes room at once');
is(limit_of($r, 'q:')->{evicted}, 0, 'a quota evicts nothing');

say_why('A cache stays at its limit, and evicts only its own keys that are not read.');
set_limit($r, 'c:', cache => MB);
set_limit($r, 'c:kept:', quota => MB);
fill_prefix($r, $_, 1, 50, 100) for qw(c:kept: c:hot: c);
my ($lease) = $node->kvctl(qw(lease grant 1000s))->{out} =~ /(\w+)/;
is($node->kvctl(qw(put c:leased v --lease), $lease)->{code}, 0, 'a key is on a lease');
must($r, [qw(SET c:cold v)], [qw(SET c:tracked v)], map { [ 'HSET', 'c:hash', "field$_", 'v' x 100 ] } 1 .. 500);
my $server = { admin => $r, listener => Kvd::Redis->new($node->port) };
$server->{listener}->call('PSUBSCRIBE', $_) for '__keyspace@0__:c:cold', '__keyspace@0__:c:hash', 'end';
my $tracker = Kvd::Redis->new($node->port);
must($tracker, [qw(HELLO 3)], [qw(CLIENT TRACKING ON BCAST PREFIX c:tracked)]);
my ($version) = $node->kvctl(qw(put c:watched v --format json))->{out} =~ /(\d+)/;
my @hot = map {"c:hot:$_"} 1 .. 50;
my $largest = 0;
for my $round (0 .. 19) {
	must($r, ([ 'MGET', @hot ]) x 2);
	fill_prefix($r, 'c:new:', 500 * $round, 500 * $round + 499, 1000);
	my ($size) = split / /, live_size('c:', $node);
	$largest = $size if $size > $largest;
}
cmp_ok($largest, '<=', 1.1 * MB, 'ten times its size was written, and it was never a tenth too large');
my $cache = settled_limit($r, 'c:');
cmp_ok($cache->{size}, '>', 0.9 * MB, 'it is not a tenth too small');
is("$cache->{hits} $cache->{misses}", '2000 0', 'the keys that were read have stayed');
is($r->call('EXISTS', 'c:leased', map { ("c:kept:$_", "c$_") } 1 .. 50), 101,
	'so have the leased key and those outside');
must($r, [qw(HGET c:hash field1)]);
must($r, [ 'SET', 'c:large', 'v' x (MB - 1000) ]);
# The value fills the cache, so it may be evicted itself at once.
ok(poll_until(sub { !$r->call(qw(EXISTS c:hash)) }, 60, 'the hash to go'),
	'a large value gets its room, and a collection goes whole');
like(($r->ask([ 'SET', 'c:larger', 'v' x (2 * MB) ]))[0], qr/\A-OOM the cache .* is smaller than this write/,
	'a value that cannot fit is refused');
is_deeply(Kvd::Compare::events_of($server), { map { ("__keyspace\@0__:c:$_" => ' evicted') } qw(cold hash) },
	'subscribers are told');
like($tracker->answer, qr/invalidate.*c:tracked/s, 'so is a client that tracks keys');
like($node->kvctl(qw(watch c:watched --count 1 --from), $version + 1)->{out}, qr/delete/, 'so is a watcher');
$cache = settled_limit($r, 'c:');
is($cache->{evicted} + $cache->{keys}, 10_000 + 50 + 6, 'each key is there, or was counted as evicted');
like($r->call(qw(INFO stats)), qr/^evicted_keys:$cache->{evicted}\r/m, 'INFO has the evictions');
like(http(GET => '/metrics')->{body}, qr/^kvd_limit_evictions_total\{limit="0:c:"\} $cache->{evicted}$/m,
	'so have the metrics');

say_why('A cache that has only leased keys refuses more.');
set_limit($r, 'l:', cache => 64 * KB);
my @codes = map { http(PUT => "/v1/kv/l:$_?lease=$lease", body => 'v' x 8000)->{code} } 1 .. 10;
is("@codes[7 .. 9] " . limit_of($r, 'l:')->{keys}, '204 507 507 8', 'and keeps them');

set_limit($r, 'lock:', cache => 64 * KB);
is(http(POST => "/v1/lock/held?lease=$lease")->{code}, 200, 'a lock is taken in a cache');
fill_prefix($r, 'lock:', 1, 500, 1000);
is(http(GET => '/v1/lock/held')->{code}, 200, 'it stays');

say_why('Large copies and fields with TTLs count, too.');
set_limit($r, 'h:', quota => 30 * MB);
must($r, [ qw(HSETEX h:fields EX 1000 FIELDS 500), map { ("f$_", 'v' x 1000) } 1 .. 500 ]);
cmp_ok(limit_of($r, 'h:')->{size}, '>', 500_000, 'fields with TTLs have a size');
must($r, [ qw(HPEXPIRE h:fields 1 FIELDS 450), map {"f$_"} 1 .. 450 ]);
ok(poll_until(sub { limit_of($r, 'h:')->{size} < 100_000 }, 60, 'the expiry'), '... until they expire');
must($r, [ 'HSET', 'large', "f$_", 'v' x MB ]) for 1 .. 18;
is($r->call(qw(COPY large h:1)), 1, 'a collection is copied in several records');
cmp_ok(limit_of($r, 'h:')->{size}, '>', 18 * MB, 'it counts');
like(($r->ask([qw(COPY large h:2)]))[0], qr/\A-OOM the quota/, 'a second copy does not fit');
must($r, [qw(DEL large h:1)], map { [ 'SADD', 'h:set', $_ * 10_000 + 1 .. $_ * 10_000 + 10_000 ] } 0 .. 8);
set_limit($r, 'h:', quota => 64 * KB);
my $staged = $node->client->stats->{'collection.staged'};
is($r->call(qw(SREM h:set), 1 .. 70_000), 70_000, 'far above the quota, very many members can be removed');
is($node->client->stats->{'collection.staged'}, $staged + 1, '... although the others are written anew');

say_why('INFO tells each user whether its keys may be evicted.');
my %policies = ('job:=rw' => 'noeviction', 'c:kept:=rw' => 'noeviction', 'c:a=r' => 'allkeys-lfu',
	'c=w' => 'allkeys-lfu');
for my $grant (sort keys %policies) {
	my ($password) = $node->kvctl(qw(user add), 'u' . ++$room, $grant)->{out} =~ /(\S+)/;
	my $user = Kvd::Redis->new($node->port);
	must($user, [ 'AUTH', "u$room", $password ]);
	is(policy($user), $policies{$grant}, $grant);
}
is(policy($r) . ' ' . $r->call(qw(CONFIG GET maxmemory-policy))->[1], 'allkeys-lfu allkeys-lfu', 'all keys');
must($r, [qw(SELECT 1)]);
is(policy($r), 'noeviction', 'another database');

say_why('Limits and their keys survive a restart.');
must($r, [qw(SELECT 0)]);
fill_prefix($r, 'c:new:', 1, 2000, 1000);
settled_limit($r, 'c:');
my $before = live_size('c:', $node);
$node->restart;
$r = Kvd::Redis->new($node->port);
like(($r->ask([ 'SET', 'q:more', 'v' x 2000 ]))[0], qr/\A-OOM/, 'the quota refuses the first write');
is(live_size('c:', $node), $before, 'the cache is warm');
my $backups = Kvd::Backup->new('backups');
is($node->kvctl('backup', $backups->dir)->{code}, 0, 'a backup is made');
my $restored = $backups->restore->{node}->start;
my $there = Kvd::Redis->new($restored->port);
is_deeply([ @{ limit_of($there, 'c:') }{qw(kind limit size)} ], [ @{ limit_of($r, 'c:') }{qw(kind limit size)} ],
	'a restored node has the cache');
like(($there->ask([ 'SET', 'q:more', 'v' x 2000 ]))[0], qr/\A-OOM/, '... and the quota');
$restored->stop;
set_limit($r, 'c:', cache => 100 * KB);
cmp_ok(settled_limit($r, 'c:')->{size}, '>', 90 * KB, 'a lower limit evicts down to it');
must($r, [qw(KVD UNLIMIT 0 c:)]);
fill_prefix($r, 'c:new:', 1, 2000, 1000);
is($r->call('EXISTS', map {"c:new:$_"} 1 .. 2000), 2000, 'without the limit all keys stay');
is($node->stop, 0, 'the node stops');

done_testing;
