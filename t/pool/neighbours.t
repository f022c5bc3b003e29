#!/usr/bin/perl
#
# neighbours.t - in the pool, what one request waits for, computes or is refused does not reach the others.
#
# Why so: these requests look as short as any other until they run.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Socket qw(SOL_SOCKET SO_LINGER);
use Kvd::Cluster;
use Kvd::Pool;
use Kvd::Redis;
use Kvd::Test;

plan skip_all => 'finding the pool backend needs Linux' if $^O ne 'linux';
my $delay = $ENV{KVD_TEST_SYNC_DELAY} = test_dir() . '/delay';
my $node = pool_node('main', max_connections => 100, max_backends => 6);
my ($other, @members) = map { member($node) } 0 .. 5;
$other->ask([qw(SET live other)], [ 'SET', 'large', 'x' x 600_000 ]);

# The request has left the pool backend before it has done anything.
sub is_put_back
{
	my ($request, $answer, $what) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	wait_pooled($node, $members[0]);
	my @before = map { figure($node, $_) } qw(pool.left.budget pool.requests);
	my $got = ($members[0]->ask($request))[0];
	return is(join(' ', length $got, map { figure($node, $_) - shift @before } qw(pool.left.budget pool.requests)),
		"$answer 1 0", $what);
}
is_put_back([ MGET => ('large') x 3 ], 4 + 3 * 600_011, 'an answer of more than a megabyte is made in a backend');
$other->ask([ 'SET', 'text', 'x' x 2000 ]);
is_put_back([qw(LCS text text LEN)], length ":2000\r\n", '... and so is the comparison of two long strings');

SKIP: {
	skip 'kvd is built without Lua', 3 if !has_lua();
	is_put_back([ EVAL => "return string.find(string.rep('a', 300), '.-.-.-a')", 0 ], length ":1\r\n",
		'so is a Lua pattern that could take long');
	my $weak = "local w = setmetatable({}, { __mode = 'v' }) collectgarbage() collectgarbage('stop') "
		. 'for i = 1, 300 do w[i] = { i } end collectgarbage(\'restart\') '
		. "collectgarbage('setstepmul', 1e6) return { map = w }";
	wait_pooled($node, @members);
	together($node, [ $members[0], [ EVAL => $weak, 0 ], [qw(ECHO after)] ], [ $other, [qw(RPUSH list a)] ]);
	$members[0]->answer;
	is($members[0]->answer, "\$5\r\nafter\r\n", 'the answer of a weak table has as many members as it says');
	is($other->answer, ":1\r\n", '... and its neighbour gets its own');
}

say_why('keys have expired, and the log does not know yet');
wait_pooled($node, $other, @members);
$other->ask(map { [ 'SET', "short$_", 1, PX => 1000 + 50 * $_ ] } 0 .. 4);
my $expired = Kvd::Test::now() + 1.3;
spew($delay, 4000);
poll_until(sub { Kvd::Test::now() > $expired });
for my $i (0 .. 4) {
	post($members[$i], [qw(GET live)], [ 'GET', "short$i" ], [qw(GET live)]);
	is(value_of($members[$i]->answer), 'other', 'a read before that of an expired key is answered');
}
is(Kvd::Redis::as_line(($other->ask(['MULTI'], [qw(GET live)], ['EXEC']))[2]), 'other', 'so is a MULTI that reads');
is(scalar(grep { has_answer($_) } @members), 0, '... while those wait for the log');
unlink $delay;
is(join(' ', map { $_->lines(2) } @members), join(' ', ('null other') x 5), '... which then tells that they are gone');

say_why('a write waits for the sync of another one, and its client gives it up');
wait_pooled($node, @members);
my $inserted = figure($node, 'log.inserted');
spew($delay, 2000);
post($members[0], [qw(SET first 1)]);
poll_until(sub { figure($node, 'log.inserted') > $inserted }, 60, 'the record');
post($members[1], [qw(SET late 1)]);
$other->is_quiet for 1, 2;
setsockopt $members[1]{socket}, SOL_SOCKET, SO_LINGER, pack 'ii', 1, 0 or die "SO_LINGER: $!\n";
close $members[1]{socket};
unlink $delay;
$members[0]->answer;
is($other->call(qw(INCR late)), 1, 'it is not done');

say_why('all backends are in use');
my $reader = narrow_member($node);
my $binary = $node->client;
my @blocked = map { Kvd::Redis->new($node->port) } 1 .. 5;
post($_, [qw(BLPOP nothing 0)]) for @blocked;
poll_until(sub { $binary->stats('process.backends')->{'process.backends'} == 6 }, 60, 'six backends');
post($reader, [qw(GETDEL large)]);
my $refusal = Kvd::Test::now() + 1.5;
poll_until(sub { Kvd::Test::now() > $refusal });
is(length $reader->answer, 600_011, 'a large answer of a write comes whole');
is($reader->call(qw(EXISTS large)), 0, '... and its connection goes on in the pool');
undef @blocked;
undef $binary;

say_why('the disk is nearly full');
$node->kvctl(qw(config set disk_reserve 1000TB))->{code} == 0 or die "disk_reserve cannot be set\n";
poll_until(sub { $other->call(qw(SET probe 1)) =~ /\AOOM/ }, 60, 'writes to be refused');
wait_pooled($node, $other, $members[0]);
together($node, [ $members[0], [qw(SET more 1)] ], [ $other, [qw(DEL live)] ]);
like($members[0]->answer . $other->answer, qr/\A-OOM [^\n]*\n:1\r\n\z/,
	"a DEL is done although a neighbour's SET is not");
is($node->stop, 0, 'the node stops');

say_why('one client of a follower uses all databases');
$ENV{KVD_TEST_PATHS} = 'pooled';
my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0, settings => { pool_backends => 1 })->start;
my ($leader, $follower) = ($cluster->leader, $cluster->followers);
my $at_leader = $leader->client;
my $backends = sub { $at_leader->stats('process.backends')->{'process.backends'} };
my $before = $backends->();
my $client = member($follower);
for my $database (0 .. 15) {
	$client->call('SELECT', $database);
	wait_pooled($follower, $client);
	$client->call(qw(SET k 1));
}
cmp_ok($backends->(), '<=', $before + 3, 'it holds few backends at the leader');
ok(poll_until(sub { $backends->() <= $before }, 60, 'the links to end'), '... and none once it is idle');
$cluster->stop_node($_) for $cluster->running;
done_testing;
