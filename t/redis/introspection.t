#!/usr/bin/perl
#
# introspection.t - what tools for Redis ask about the server and its clients has Redis' form and the right value.
#
# Why so: each check runs against Redis, one server, and a follower that has to ask another shard for some keys.
#
use strict;
use warnings;
use POSIX ();
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

sub field { my ($c, $name) = @_; return ($c->call('INFO') =~ /^$name:(.*)\r$/m)[0] }

sub sending
{
	my ($port, @requests) = @_;
	my $c = Kvd::Redis->new($port);
	$c->call(@$_) for @requests[ 0 .. $#requests - 1 ];
	$c->send_bytes(Kvd::Redis::encoded(@{ $requests[-1] }));
	return $c;
}

sub check_clients
{
	my ($port) = @_;
	my ($c, $other) = map { Kvd::Redis->new($port) } 1, 2;
	my ($id, $fd) = $other->call(qw(CLIENT INFO)) =~ /\Aid=(\d+) .* fd=(\d+) /;
	cmp_ok($fd, '>', 2, 'CLIENT INFO has the descriptor');
	like($c->call(qw(CLIENT LIST)), qr/^id=$id .* fd=$fd /m, '... and CLIENT LIST the same');
	is(field($c, 'os'), join(' ', (POSIX::uname())[ 0, 2, 4 ]), 'INFO names the system');
	is_deeply([ sort @{ $c->call(qw(COMMAND LIST FILTERBY PATTERN), $_) } ], [qw(getrange setrange)],
		"COMMAND LIST finds $_") for qw(?ETRANGE [GS]etRange);
	return;
}

sub check_blocking_keys
{
	my ($port) = @_;
	my $c = Kvd::Redis->new($port);
	my @many = map {"many$_"} 1 .. 40;
	my @waiters = map { sending($port, @$_) } [ [qw(BLPOP a z 0)] ], [ [qw(BRPOP z a b 0)] ],
		[ [qw(XREAD BLOCK 0 STREAMS stream $)] ], [ [qw(SELECT 1)], [qw(BLPOP a 0)] ], ([ [ 'BLPOP', @many, 0 ] ]) x 2;
	poll_until(sub { field($c, 'blocked_clients') == @waiters }, 60, 'the clients to block');
	is(field($c, 'total_blocking_keys'), 45, 'INFO counts each key once for which clients wait');
	$c->call(qw(RPUSH b element));
	$waiters[1]->answer;
	is(field($c, 'total_blocking_keys'), 44, '... but not after the wait');
	@waiters = ();
	ok(poll_until(sub { field($c, 'total_blocking_keys') == 0 }, 60, 'no keys'), '... or when they have left');
	return;
}

sub running { return $_[0]->call(qw(FUNCTION STATS))->[1] }

# stranger: a client that may not see the function.
sub check_function
{
	my ($port, $stranger) = @_;
	return if !has_lua();
	my $c = Kvd::Redis->new($port);
	$c->call(qw(FUNCTION LOAD REPLACE),
		"#!lua name=library\nredis.register_function('spin', function() while true do end end)");
	is(running($c), undef, 'FUNCTION STATS names no function while none runs');
	my $caller = sending($port, [ qw(FCALL spin 1 key), '', 'last' ]);
	my %running = @{ poll_until(sub { running($c) }, 60, 'the function') };
	cmp_ok(delete $running{duration_ms}, '>=', 100, '... and for how long one has run');
	is_deeply(\%running, { name => 'spin', command => [ qw(FCALL spin 1 key), '', 'last' ] }, '... with its request');
	is(running($stranger), undef, '... but not to another user') if $stranger;
	is($c->call(qw(FUNCTION KILL)), 'OK', 'it is killed');
	$caller->answer;
	is(running($c), undef, '... and no longer named');
	return;
}

subtest Redis => sub {
	my $port = start_redis('redis7', qw(--busy-reply-threshold 100)) or plan skip_all => 'Redis 7.0 is not installed';
	$_->($port) for \&check_clients, \&check_function;
};

subtest 'Redis 7.4' => sub {
	check_blocking_keys(start_redis('redis74') // plan skip_all => 'Redis 7.4 is not installed');
};

subtest 'one server' => sub {
	my $node = Kvd::Test->new('main')->init(script_timeout => '60s')->start;
	wait_for_channels($node);
	$_->($node->port) for \&check_clients, \&check_blocking_keys;
	my ($password) = $node->kvctl(qw(user add other other:=rw --script))->{out} =~ /(\S+)/;
	my $stranger = Kvd::Redis->new($node->port);
	is($stranger->call('AUTH', 'other', $password), 'OK', 'another user logs in');
	check_function($node->port, $stranger);
	is($node->stop, 0, 'stop');
};

subtest 'a follower, with shards' => sub {
	my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0, settings => { script_timeout => '60s' })->start;
	my ($follower) = $cluster->followers;
	wait_for_channels($follower);
	Kvd::Redis->new($follower->port)->call(qw(SET ordered 1));    # an empty cluster would hash its keys
	my $second = Kvd::Test->new('second')->init(port => keep_port())->start;
	for ([ qw(add s2), '127.0.0.1:' . $second->port ], [qw(move s2 --prefix z)]) {
		my $r = $cluster->kvctl('shard', @$_);
		is($r->{code}, 0, "shard $_->[0]") or diag $r->{err};
	}
	Kvd::Shards::wait_moves($cluster->leader);
	Kvd::Shards::wait_same_map($cluster->leader, $follower);
	$_->($follower->port) for \&check_clients, \&check_blocking_keys, \&check_function;
	$second->stop;
	$cluster->stop_node($_) for $cluster->running;
};
done_testing;
