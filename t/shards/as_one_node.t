#!/usr/bin/perl
#
# as_one_node.t - shards treat clients that close early, make mistakes or ask for too much as one node does.
#
# Why so: the shards meet inside of a user's prefix, and the first one has a follower. All nodes are forced onto the
# rare ways.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Paths;
use Kvd::Pool;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

use constant ROUNDS => 50;

$ENV{KVD_TEST_PATHS} = Kvd::Paths::words($Kvd::Paths::FORCED);
my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret);
my %settings = (command_memory => '4MB', peer_secret_file => $secret);
my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0, steady => 1, election => 3000, settings => \%settings)->start;
my $other = Kvd::Test->new('other')->init(port => keep_port(), %settings)->start;
my $leader = $cluster->leader;
my $admin = Kvd::Redis->new($leader->port);
wait_for_channels($cluster->nodes);
$admin->ask(map { ([ 'SET', "a$_", 'v' x 1_000_000 ], [ 'SET', "z$_", 'v' x 1_000_000 ]) } 1 .. 3);
$admin->call(qw(SET m:z v));
my $as_team = add_user($leader, qw(team m:=rw));
for my $words ([ qw(add s2), '127.0.0.1:' . $other->port ], [ qw(move s2 m:n), '' ]) {
	my $r = $cluster->kvctl('shard', @$words);
	is($r->{code}, 0, "shard $words->[0]") or diag $r->{err};
}
Kvd::Shards::wait_moves($leader);
$admin->ask(map { ([ 'SET', "along$_" . 'k' x 50_000, 1 ], [ 'SET', "zlong$_" . 'k' x 50_000, 1 ]) } 1 .. 50);

for my $node ($leader, $cluster->followers, $other) {
	say_why($node->name);
	for my $last ([], [ ['QUIT'] ]) {
		$admin->call(qw(MSET a 0));
		$admin->call(qw(MSET z 0));
		my $c = Kvd::Redis->new($node->port);
		my $id = $c->call(qw(CLIENT ID));
		post($c, ([qw(INCR a)], [qw(INCR z)]) x ROUNDS, @$last);
		close $c->socket;
		$c = Kvd::Redis->new($node->port);
		poll_until(sub { $c->call(qw(CLIENT LIST ID), $id) eq '' }, 60, 'the connection to end');
		is_deeply($c->call(qw(MGET a z)), [ ROUNDS, ROUNDS ], 'a client that sends and closes loses no write');
	}

	my $c = Kvd::Redis->new($node->port);
	is(join('', $c->ask(['MULTI'], [ 'INCR', $_ ], [ 'WATCH', $_ ], ['EXEC'])),
		"+OK\r\n+QUEUED\r\n-ERR WATCH inside MULTI is not allowed\r\n*1\r\n:" . (ROUNDS + 1) . "\r\n",
		'WATCH inside MULTI is refused, and the transaction commits') for qw(a z);

	like($c->call(@$_), qr/\AERR .*command_memory/, "$_->[0] over both shards keeps to command_memory")
		for [qw(MGET a1 a2 a3 z1 z2 z3)], [qw(KEYS *long*)];
	is(scalar @{ $c->call(qw(MGET a1 a2 a3 z1 z2 absent)) }, 6, '... and the last value does not count');

	is(join('', grep { !/\A-WRONGTYPE/ } $c->ask(([qw(BLPOP absent zero zilch z 2)]) x 100)), '',
		'BLPOP over both shards finds a wrong type, also after a cold key or a refusal');

	like(($c->ask($as_team, ['MULTI'], [ 'RENAME', @$_ ], ['EXEC']))[-1], qr/\A-NOPERM/,
		"a forbidden RENAME @$_ in MULTI") for [qw(z:1 m:z)], [qw(a:1 m:z)], [qw(z:1 m:a)], [qw(m:z a:1)];
}
done_testing;
