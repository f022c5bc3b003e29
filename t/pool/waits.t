#!/usr/bin/perl
#
# waits.t - in the pool, nobody waits for a neighbour (rule O4).
#
# Why so: one process serves them all. No time is measured: the neighbours have their answers while the slow request
# still lacks its own.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Pool;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::StopPoint;
use Kvd::Test;

plan skip_all => 'finding the pool backend needs Linux' if $^O ne 'linux';
my $delay = $ENV{KVD_TEST_SYNC_DELAY} = test_dir() . '/delay';
my $node = pool_node('main', script_timeout => '120s', client_timeout => '600s');
my ($slow, $neighbour) = map { member($node) } 1, 2;
my $large = join '', map {"slow$_."} 1 .. 200_000;
$neighbour->ask([qw(SET mine neighbour)], [ 'SET', 'large', $large ], [ 'SET', 'medium', 'm' x 30_000 ]);

# Several rounds, so that the pool has met the slow request.
sub is_served
{
	my ($what, @writes) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $before = figure($node, 'pool.requests');
	my @got = map { $neighbour->call(@$_) } ([qw(PING neighbour)], [qw(GET mine)], @writes) x 5;
	push @got, 'pooled' if figure($node, 'pool.requests') >= $before + @got;
	return is("@got", join(' ', (qw(neighbour neighbour), ('OK') x @writes) x 5, 'pooled'), $what);
}
my $WRITE = [qw(SET mine neighbour)];

wait_pooled($node, $slow, $neighbour);
post($slow, ([qw(GET medium)]) x 600, [qw(ECHO slow)]);
poll_until(sub { has_answer($slow) });
is_served('a client does not read, and its neighbour is served', $WRITE);
is(scalar(grep { $_ eq 'm' x 30_000 } $slow->lines(600)), 600, '... and it gets all answers later');
is(value_of($slow->answer), 'slow', '... and no more');

wait_pooled($node, $slow, $neighbour);
together($node, [ $slow, [qw(GET mine)], ([qw(GET large)]) x 8, [qw(INCR once)] ], [ $neighbour, [qw(GET mine)] ]);
is(value_of($neighbour->answer), 'neighbour', 'a read shares its pipeline with reads of a large value');
is_served('... and its connection is served while those are not fetched', $WRITE);
ok(join(' ', $slow->lines(10)) eq join(' ', 'neighbour', ($large) x 8, 1), '... and they come whole, and in order');

wait_pooled($node, $slow, $neighbour);
my $request = Kvd::Redis::encoded('SET', 'copy', $large);
$slow->send_bytes(substr $request, 0, 1000, '');
is_served('a client stalls inside of a large request, and its neighbour is served', $WRITE);
$slow->send_bytes($request);
ok($slow->answer eq "+OK\r\n" && $slow->call(qw(GET copy)) eq $large, '... and the request is done later');

SKIP: {
	skip 'kvd is built without Lua', 8 if !has_lua();
	my $admin = member($node);
	wait_pooled($node, $slow, $neighbour);
	post($slow, [ 'EVAL', "redis.call('set', KEYS[1], 1) while true do end", 1, 'never' ]);
	is_served('a script does not end, and its neighbour is served', $WRITE);
	poll_until(sub { $admin->call(qw(SCRIPT KILL)) eq 'OK' }, 60, 'SCRIPT KILL to find the script');
	like($slow->answer . $slow->call(qw(EXISTS never)), qr/killed.*\n0\z/s, '... and it can be killed');

	wait_pooled($node, $slow, $neighbour);
	my $left = figure($node, 'pool.left.budget');
	together($node, [ $neighbour, [qw(INCR runs)] ],
		[ $slow, [ 'EVAL', "redis.call('incr', KEYS[1]) for i = 1, 1e7 do end return 'slow'", 1, 'runs' ] ]);
	$neighbour->answer;
	is(join(' ', $slow->lines(1), $slow->call(qw(GET runs))), 'slow 2', 'a slow script takes effect once');
	cmp_ok(figure($node, 'pool.left.budget'), '>', $left, '... in a backend of its own');

	say_why('a script has the turn for z:* after a conflict, and keeps it until it is killed');
	my $owner = Kvd::Redis->new($node->port);
	my $pusher = member($node);
	wait_pooled($node, $slow, $neighbour);
	my $runs = sub { figure($node, 'transaction.run') + figure($node, 'transaction.repeated') };
	my $before = $runs->();
	post($owner, [ 'EVAL', <<'LUA', 0 ]);
local function now() local t = redis.call('time') return t[1] + t[2] / 1e6 end
local stop = now() + (#redis.call('keys', 'z:*') == 0 and 2 or 100)
repeat until now() >= stop
redis.call('set', 'out', 1)
LUA
	poll_until(sub { $runs->() == $before + 1 }, 60, 'the first run');
	select undef, undef, undef, 0.3; # no counter tells that it has read
	$slow->call(qw(SET z:conflict 1));
	poll_until(sub { $runs->() == $before + 2 }, 60, 'the second run');
	together($node, [ $slow, [qw(SET z:set slow)] ], [ $pusher, [qw(RPUSH z:list pusher)] ], [ $neighbour, $WRITE ]);
	is($neighbour->answer, "+OK\r\n", 'a write shares its pipeline with writes that meet the turn');
	is_served('... and its connection is served', $WRITE);
	ok(!has_answer($slow) && !has_answer($pusher), '... while those wait');
	$admin->call(qw(SCRIPT KILL));
	is(join(' ', map { $_->lines(1) } $slow, $pusher), 'OK 1', '... until the turn ends');
}

wait_pooled($node, $slow, $neighbour);
spew($delay, 3000);
together($node, [ $slow, [qw(SET synced slow)], [qw(GET synced)] ]);
is_served('a sync is slow, and reads and PING of a neighbour are answered');
is($neighbour->call(qw(GET synced)), undef, '... without the write');
ok(!has_answer($slow), '... which still waits');
unlink $delay;
is(join(' ', $slow->lines(2)), 'OK slow', '... and which its own next read sees');

say_why('a new quota is not measured while the reaper is held');
my $operator = Kvd::Redis->new($node->port);
$operator->ask([qw(KVD LIMIT 0 first: QUOTA 1000000)], [qw(KVD LIMITS)]);
my $reaper = Kvd::Shards::hold($node, 'reaper');
$operator->call(qw(KVD LIMIT 0 q: QUOTA 1000000));
wait_pooled($node, $slow, $neighbour);
together($node, [ $slow, [qw(SET q:new slow)] ], [ $neighbour, $WRITE ]);
is($neighbour->answer, "+OK\r\n", 'a write comes with one that waits for its quota');
is_served('... and its connection is served', $WRITE);
ok(!has_answer($slow), '... while that one waits');
kill 'CONT', $reaper;
is($slow->answer, "+OK\r\n", '... until the quota is measured');

say_why('a SET in a cache is answered before its sync, and six clients read that key');
$operator->ask([qw(KVD LIMIT 0 c: CACHE 10000000 NOSYNC)], [qw(KVD LIMITS)]);
my @early = map { member($node) } 1 .. 6;
# The reaper would sync the log by itself when it next measures the cache.
my @syncers = map { Kvd::Shards::hold($node, $_) } qw(reaper walwriter);
is($slow->call(qw(SET c:k early)), 'OK', 'the SET is answered');
post($_, [qw(GET c:k)]) for @early;
is_served('... and so are reads of other keys');
is(scalar(grep { has_answer($_) } @early), 0, '... while its readers wait');
kill 'CONT', @syncers;
is(join(' ', map { $_->lines(1) } @early), join(' ', ('early') x 6), '... and then see it');
is(figure($node, 'pool.sleeps'), 0, 'no request has slept');
is($node->stop, 0, 'the node stops');

my $cluster = Kvd::Cluster->new(proxy => 0, steady => 1, election => 1500,
	settings => { pool_backends => 1 })->start;
my ($follower, $third) = $cluster->followers;
my @readers = map { member($follower, [ 'SELECT', $_ ], [ 'SET', 'k', "reader$_" ]) } 0 .. 5;
my @writers = map { member($follower, [ 'SELECT', $_ ]) } 0 .. 2;
my $pinger = member($follower);
my $leader = $cluster->leader;

say_why('a follower is in the middle of a change of users, and the pool looks at its members while a write waits');
add_user($leader, qw(app a=r));
poll_until(sub { $follower->kvctl(qw(user list))->{out} =~ /app/ }, 60, 'the user');
wait_pooled($follower, @writers, $pinger);
my $pool = pool_pid($follower);
my $point = Kvd::StopPoint->new(users => $follower->children->{replay}[0]);
$leader->kvctl(qw(user grant app a=rw));
$point->wait_held;
post($writers[0], [qw(SET during 1)]);
select undef, undef, undef, 0.7; # no counter tells that a tick has come
$point->release;
is(join(' ', $writers[0]->lines(1), pool_pid($follower)), "OK $pool", 'the pool backend lives, and answers');
wait_pooled($follower, @readers, @writers, $pinger);

say_why('a leader asks the others before a read, and they are paused');
my ($asker, $bystander) = map { member($leader) } 1, 2;
$cluster->stop($_) for $follower, $third;
post($asker, [qw(GET k)]);
is(scalar(grep { $bystander->is_quiet } 1 .. 3) . ' ' . (0 + has_answer($asker)), '3 0', 'only the read waits');
$cluster->cont($_) for $follower, $third;
is(value_of($asker->answer) . figure($leader, 'pool.sleeps'), 'reader00', '... and it has not slept');

say_why('at a follower, reads and writes of several databases wait for an election that cannot end yet');
$cluster->stop($third);
$cluster->kill9($leader);
together($follower, (map { [ $_, [qw(GET k)] ] } @readers),
	map { [ $writers[$_], [ 'INCRBY', 'n', 10 + $_ ] ] } 0 .. 2);
is(scalar(grep { $pinger->is_quiet } 1 .. 20), 20, 'PING is answered');
is(Kvd::Http->new($follower->port)->ask(GET => '/v1/kv/k?freshness=local')->{body}, 'reader0', 'so is a local read');
is(scalar(grep { has_answer($_) } @readers, @writers), 0, '... while the others wait');
$cluster->cont($third);
is(join(' ', map { $_->lines(1) } @readers), join(' ', map {"reader$_"} 0 .. 5), 'each reader gets its value');
is(join(' ', map { $_->lines(1) } @writers), '10 11 12', 'each write is done once');
$cluster->stop_node($_) for $cluster->running;
done_testing;
