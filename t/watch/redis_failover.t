#!/usr/bin/perl
#
# redis_failover.t - messages reach the subscribers of all nodes, once and in order, also across a failover.
#
# Why so: a subscriber reads its own node's log, while the leader counts it. So after an election no message may be
# missing, and the counts have to come back. redis-py and ioredis listen through a follower meanwhile. socket.io's
# adapter waits for as many answers as PUBSUB NUMSUB has counted, so it needs the counts of all nodes.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;

$ENV{KVD_TEST_NO_PERIODIC_LOOK} = 1;

# Subscribers are closed after three election timeouts without a leader, so elections must be over well before.
my $cluster = Kvd::Cluster->new(nodes => 3, steady => 1, election => 2500,
	settings => { redis_outage => 'error' })->start;
my $leader = $cluster->wait_leader;
my @followers = $cluster->followers;
my $dir = test_dir();
wait_for_channels($cluster->nodes);

sub on
{
	my ($node, @requests) = @_;
	my $c = Kvd::Redis->new($node->port);
	$c->call(split / /) for @requests;
	return $c;
}

sub count_becomes
{
	my ($node, $channel, $wanted, $name) = @_;
	my $c = on($node);
	my $is_right = sub { my $answer = $c->call(qw(PUBSUB NUMSUB), $channel); ref $answer && $answer->[1] == $wanted };
	ok(eval { poll_until($is_right, 60, $name) }, $name);
	return;
}

sub printed
{
	my ($name, $pattern) = @_;
	my $text = sub { -e "$dir/$name.out" ? slurp("$dir/$name.out") : '' };
	eval { poll_until(sub { $text->() =~ $pattern }, 60, $name) } or diag slurp("$dir/$name.err");
	return $text->();
}

sub start { my ($name, @command) = @_; start_command({ out => "$dir/$name.out", err => "$dir/$name.err" }, @command) }

# --- all nodes -------------------------------------------------------------------------------------

my $publisher = on($followers[0]);
my %subscriber = map { ($_->port => on($_, 'SUBSCRIBE news')) } $cluster->nodes;
is(on($_)->call(qw(PUBLISH news), $_->port), 3, 'PUBLISH counts the subscribers of all nodes') for $cluster->nodes;
is_deeply([ $_->lines(3) ], [ map { 'message news ' . $_->port } $cluster->nodes ], '... and each gets all messages')
	for values %subscriber;

my @wrong;
my $brief = on($followers[1]);
for my $i (1 .. 30) {
	$publisher->call(qw(PUBLISH brief early));
	$brief->call(qw(SUBSCRIBE brief));
	push @wrong, "not counted: $i" if $publisher->call(qw(PUBLISH brief), $i) != 1;
	$brief->send_bytes(Kvd::Redis::encoded('UNSUBSCRIBE'));
	my $came = join ', ', map { Kvd::Redis::as_line($_) } $brief->pending;
	push @wrong, $came if $came ne "message brief $i, unsubscribe brief 0";
}
is("@wrong", '', 'on a follower, a subscription gets exactly what is published while it lasts');

my $leaving = on($followers[1], 'SUBSCRIBE news');
count_becomes($leader, 'news', 4, 'another subscriber is counted');
undef $leaving;
count_becomes($leader, 'news', 3, '... until it leaves');

# --- socket.io -------------------------------------------------------------------------------------

my $socket_io = "$FindBin::Bin/../programs/apps/socket_io.js";
SKIP: {
	my @node = node_with(qw(socket.io socket.io-client @socket.io/redis-adapter ioredis))
		or skip 'socket.io is not installed', 1;
	my $r = run_command({ timeout => 120 }, @node, $socket_io,
		map { 'redis://127.0.0.1:' . $_->port } $cluster->nodes);
	is($r->{out}, "hello,hello,hello 3 2\n" x 3, 'socket.io works with a server at each node') or diag $r->{err};
}

# --- a failover ------------------------------------------------------------------------------------

# Neither library connects again, so a lost connection shows.
my $python = <<'END';
import redis, sys
p = redis.Redis(host='127.0.0.1', port=int(sys.argv[1])).pubsub()
p.subscribe('news')
for m in p.listen():
    print(m['data'].decode() if m['type'] == 'message' else 'ready', flush=True)
    if m['data'] == b'end': break
END
my $ioredis = <<'END';
const c = new (require('ioredis'))({ host: '127.0.0.1', port: +process.argv[1], retryStrategy: null });
c.on('message', (channel, text) => { console.log(text); if (text === 'end') c.disconnect(); });
c.subscribe('news').then(() => console.log('ready'));
END
my %library;
my $with = python_with('redis');
my @node = node_with('ioredis');
$library{'redis-py'} = [ $with, '-c', $python, $followers[0]->port ] if $with;
$library{ioredis} = [ @node, '-e', $ioredis, $followers[1]->port ] if @node;
SKIP: { skip "$_ is not installed", 1 for grep { !$library{$_} } qw(redis-py ioredis) }
start($_, @{ $library{$_} }) for keys %library;
printed($_, qr/ready/) for keys %library;

my @trackers = map { on($_, 'HELLO 3', 'CLIENT TRACKING ON', 'GET cached') } @followers;
my $cut_off = delete $subscriber{ $leader->port };
my $cut_off_tracker = on($leader, 'HELLO 3', 'CLIENT TRACKING ON', 'GET cached');
$publisher->ask(map { [ qw(PUBLISH news), $_ ] } 1 .. 100);
$cluster->isolate($leader);
my $next = $cluster->wait_leader(of => \@followers);
count_becomes($next, 'news', 2 + keys %library, 'the next leader counts the subscribers again');
$publisher->ask(map({ [ qw(PUBLISH news), $_ ] } 101 .. 200, 'end'), [qw(SET cached 1)]);
is_deeply([ $_->lines(201) ], [ map {"message news $_"} 1 .. 200, 'end' ], 'a subscriber misses nothing')
	for values %subscriber;
is(printed($_, qr/end/), join('', map {"$_\n"} 'ready', 1 .. 200, 'end'), "$_ misses nothing") for sort keys %library;
is_deeply([ $_->lines(1) ], ['invalidate cached'], 'tracking goes on') for @trackers;

like(($cut_off->lines(101))[-1], qr/\AMASTERDOWN/, 'the node that is cut off tells its subscriber');
like(eval { $cut_off->answer } // $@, qr/connection has ended/, '... and closes it');
like(on($leader)->call(qw(SUBSCRIBE news)), qr/\AMASTERDOWN/, '... takes no new one');
is_deeply([ $cut_off_tracker->lines(1) ], ['invalidate null'], '... and invalidates everything');

$cluster->heal;
$cluster->wait_settled;
is($cut_off_tracker->call(qw(GET cached)), 1, 'its client reads again when it is back');
$publisher->call(qw(SET cached 2));
is_deeply([ $cut_off_tracker->lines(1) ], ['invalidate cached'], '... and is tracked');
$cluster->stop_node($_) for $cluster->running;
done_testing;
