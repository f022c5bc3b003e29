#!/usr/bin/perl
#
# handed_back.t - a write that reaches the wrong shard first still gets its true answer (rule N4).
#
# Why so: the client's node has an old map, or cannot know the keys of a script. The right shard does the write,
# and then all links of the client's node break before the answer arrives.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Http;
use Kvd::Proto qw(%NODE_CMD);
use Kvd::Redis;
use Kvd::Shards;
use Kvd::StopPoint;
use Kvd::Test;

use constant FREEZE => 8; # a step of a move

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my @nodes = my ($new, $old, $front) =
	map { Kvd::Test->new($_->[0])->init(port => $_->[1]) } my @ports = map { [ $_, keep_port() ] } qw(new old front);
$nodes[$_]{client_port} = $ports[$_][1] for 0 .. $#nodes;
my $links = Kvd::Shards::links(@nodes);
$_->start for @nodes;
wait_for_channels(@nodes);

sub run
{
	my $r = $new->kvctl(@_);
	die "@_: $r->{err}" if $r->{code} != 0;
	return Kvd::Shards::wait_moves($new);
}

run(qw(put first key)); # so the shards keep keys in order
run(qw(shard add), $_->name, '127.0.0.1:' . $_->port) for $old, $front;
run(qw(shard move old --prefix), $_) for qw(moved: stays:);
Kvd::Shards::wait_same_map(@nodes);
my $mapper = Kvd::Shards::hold($front, 'mapper');
run(qw(shard move s1 --prefix moved:));
my ($redis, $at_new, $at_old) = map { Kvd::Redis->new($_->port) } $front, $new, $old;

# Returns the last answer. The requests create `key` at `owner`.
sub with_lost_answer
{
	my ($owner, $key, @requests) = @_;
	my $send = sub { $redis->send_bytes(join '', map { Kvd::Redis::encoded(@$_) } @requests) };
	lose_answer($owner, $send, sub { Kvd::Redis->new($owner->port)->call(EXISTS => $key) });
	return (map { $redis->answer } @requests)[-1];
}

sub lose_answer
{
	my ($owner, $send, $is_done) = @_;
	my @own = qw(front>old front>new);
	my $point = Kvd::StopPoint->new(transaction => 'any');
	$send->();
	$point->wait_held;
	$point->advance until grep { $_ == $point->pid } map {@$_} values %{ $owner->children };
	$links->set(\@own, hold => 'back');
	$point->release;
	poll_until($is_done, 60, 'the effect');
	$links->cut($_) for @own;
	return $links->set(\@own, hold => '-');
}

is(with_lost_answer($new, 'moved:1', [qw(APPEND moved:1 1)]), ":1\r\n", 'a write of a key that has moved');
is(with_lost_answer($new, 'moved:2', ['MULTI'], [qw(APPEND moved:2 1)], ['EXEC']), "*1\r\n:1\r\n", 'a whole MULTI');
$redis->ask($_) for ['MULTI'], [qw(APPEND moved:3 1)];
is(with_lost_answer($new, 'moved:3', ['EXEC']), "*1\r\n:1\r\n", 'a MULTI in steps');
$at_new->call(qw(RPUSH moved:jobs a b));
is(with_lost_answer($new, 'moved:to', [qw(BLMOVE moved:jobs moved:to LEFT LEFT 9)]), "\$1\r\na\r\n", 'a pop');
is($at_new->call(qw(LLEN moved:jobs)), 1, '... takes one element');
is_deeply($at_new->call(MGET => map {"moved:$_"} 1 .. 3), [ 1, 1, 1 ], 'each write was done once');

$at_old->call(qw(SET stays:k v));
lose_answer($new, sub { $redis->send_bytes(Kvd::Redis::encoded(qw(DEL moved:1 stays:k))) },
	sub { !$at_new->call(qw(EXISTS moved:1)) });
is($redis->answer, ":2\r\n", 'a DEL whose keys the move has separated');
my $http = Kvd::Http->new($front->port);
my @call = (POST => '/v1/call', body => '["INCR","moved:call"]', fields => ['Content-Type: application/json']);
lose_answer($new, sub { $http->send_request(@call) }, sub { $at_new->call(qw(EXISTS moved:call)) });
is($http->answer->{body}, qq({"result":1}\n), 'a call through HTTP');

my @pipeline = map { [split] } ('INCR stays:n', 'INCR moved:n', 'GET moved:n', 'INCR moved:n') x 2;
is(join(' ', map { value_of($_) } $redis->ask(@pipeline)), '1 1 1 2 2 3 3 4', 'a pipeline keeps its order');

SKIP: {
	skip 'kvd was built without Lua', 3 if !has_lua();
	my @script = (EVAL => "return redis.call('INCR', ARGV[1])", 0, 'stays:script');
	$at_new->call(SCRIPT => LOAD => $script[1]);
	is(with_lost_answer($old, 'stays:script', ['MULTI'], \@script, ['EXEC']), "*1\r\n:1\r\n",
		'a MULTI whose script names no key');
	is($at_old->call(qw(GET stays:script)), 1, '... runs once');
	$script[-1] = 'stays:alone';
	is(with_lost_answer($old, $script[-1], \@script), ":1\r\n", 'such a script by itself');
}
kill 'CONT', $mapper;

$at_old->call(qw(MSET stays:1 v stays:2 v));
$links->set('new>old', gate => "ask $NODE_CMD{SHARD_STEP} " . FREEZE);
$new->kvctl(qw(shard move s1 --prefix stays: --no-wait));
poll_until(sub { $links->at_gate }, 60, 'the range to be copied');
$redis->call(SET => 'stays:large', 'v' x 900_000); # this opens the link for large requests
$links->set('front>old', hold => 'back');
$redis->send_bytes(Kvd::Redis::encoded(DEL => map {"stays:$_"} 1 .. 70_000));
poll_until(sub { !$at_old->call(qw(EXISTS stays:2)) }, 60, 'the deletion');
$links->cut('front>old');
$links->heal;
is($redis->answer, ":2\r\n", 'a large DEL in a range that is being copied');

$_->stop for @nodes;
done_testing;
