#!/usr/bin/perl
#
# spread.t - several pool backends share connections, links and borrowed backends evenly.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(uniq);
use Kvd::Cluster;
use Kvd::Load;
use Kvd::Pool qw(figure post);
use Kvd::Redis;
use Kvd::Test;

plan skip_all => 'finding the pool backend of a connection needs Linux' if $^O ne 'linux';

sub clients_at
{
	my ($node, $n) = @_;
	return map { my $client = Kvd::Redis->new($node->port); $client->call('PING'); $client } 1 .. $n;
}

subtest 'pairs of connections' => sub {
	my $node = Kvd::Test->new('pairs')->init(pool_backends => 8)->start;
	my @pairs = map { [ clients_at($node, 2) ] } 1 .. 28;
	cmp_ok(scalar uniq(map { $node->backend_of($_->[0]) } @pairs), '>', 4,
		'the first ones go to more than half of the pool backends');
	$node->stop;
};

# The script takes its time by the clock, so a backend becomes free as often on a slow machine.
my $SLOW = <<'LUA';
local function now() local t = redis.call('time') return t[1] + t[2] / 1e6 end
local stop = now() + 0.03
repeat until now() >= stop
LUA
for my $case ([ 16, 2000 ], [ 4, 600 ]) {
	my ($backends, $calls) = @$case;
	subtest "$backends backends to borrow" => sub {
		plan skip_all => 'kvd is built without Lua' if !has_lua();
		my $node = Kvd::Test->new("borrow$backends")->init(pool_backends => 7, max_backends => $backends)->start;
		my @clients = clients_at($node, 56);
		say_why('the clients of one pool backend begin when the others have borrowed all backends');
		my $late = $node->backend_of($clients[0]);
		my @loops = map { loop_of($_, $node->backend_of($_) == $late ? [qw(BLPOP none 0.5)] : ['PING']) } @clients;
		my @errors = run_loops(sub {
			$_[0]{bytes} = Kvd::Redis::encoded(EVAL => $SLOW, 0);
			return --$calls > 0 && grep { $_->{rounds} < 3 } @loops;
		}, @loops);
		is(scalar @errors, 0, 'no request is refused') or diag $errors[0];
		cmp_ok($calls, '>', 0, 'each client is served while the others continue');
		$node->stop;
	};
}

subtest 'links' => sub {
	my $cluster = Kvd::Cluster->new(proxy => 0, election => 20_000, settings => { pool_backends => 7 })->start;
	my $leader = $cluster->wait_leader;
	my @stay = clients_at($leader, 70);
	my $emptied = $leader->backend_of($stay[0]);
	@stay = grep { $leader->backend_of($_) != $emptied } @stay;
	poll_until(sub { figure($leader, 'pool.connections') == @stay }, 60, 'the clients of one pool backend to leave');
	my $followers = 0;
	for my $follower ($cluster->followers) {
		push @stay, my @clients = clients_at($follower, 14);
		post($_, [qw(SET k v)]) for @clients;
		is(join('', map { $_->lines(1) } @clients), 'OK' x @clients, 'all pool backends of a follower forward at once');
		is(figure($leader, 'pool.links_most'), ++$followers, '... and each one at the leader gets one link');
	}
	$cluster->stop_node($_) for $cluster->followers;
	ok(poll_until(sub { figure($leader, 'pool.links_most') == 0 }, 60), 'closed links do not count');
};
done_testing;
