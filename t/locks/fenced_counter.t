#!/usr/bin/perl
#
# fenced_counter.t - a counter under a lock loses no increment while holders and leaders are paused and killed.
#
# Why so: the counter is read and written in two requests, so only the lock and its token keep it right. Jepsen showed
# with such a counter that etcd's locks alone do not exclude. Two holders that both write leave the same number twice.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Locks;
use Kvd::Proto qw(:all);
use Kvd::Test;

use constant { TTL => 2000, ROUNDS => $ENV{KVD_SOAK} ? 20 : 1 };

my $cluster = Kvd::Cluster->new(nodes => 3, election => 500, proxy => 0,
	settings => { follower_requests => 'forward' })->start;
$cluster->wait_leader;

sub program { return Kvd::Locks->start($cluster->uri("timeout=$_[0]")) }
sub counter { return $cluster->by_leader(sub { $_[0]->incr('{c}count', 0) })->{value} }

# A holder stands still between its read and its write.
my $paused = program('50s');
poll_until(sub { $paused->ask('grant ' . TTL) eq 'OK' && $paused->ask('keep') eq 'OK'
	&& $paused->ask('lock c -1') eq 'OK' }, 60, 'the lock');
kill 'STOP', $paused->pid;
my @programs = map { program('2s')->send('count c ' . TTL) } 1 .. 3;

sub done { return grep { $_->[0] eq 'OK' } map { $_->writes } @programs }

sub await_progress
{
	my $wanted = 10 + done();
	$cluster->wait_for(sub { done() >= $wanted }, $cluster->patience, "increments $_[0]");
	return 1;
}

ok(await_progress('at all'), 'others get the lock of a paused holder');
kill 'CONT', $paused->pid;
is($paused->ask('fenced {c}count 1'), 'CONDITION_FAILED', 'its late write is refused');
is($paused->ask('left'), 'LEASE_GONE', '... and it knows that its lease is lost');

for (1 .. ROUNDS) {
	kill 'STOP', $programs[0]->pid;
	ok(await_progress('with a paused program'), 'the counter goes on while a program is paused');
	kill 'CONT', $programs[0]->pid;

	my $leader = $cluster->wait_leader;
	$cluster->kill9($leader);
	ok(await_progress('after a kill'), '... after the leader is killed');
	$cluster->start_node($leader);

	$leader = $cluster->wait_leader;
	$cluster->stop($leader);
	ok(await_progress('with a paused leader'), '... while the leader is paused');
	$cluster->cont($leader);
	ok(await_progress('after the pause'), '... and when it is back');
}
kill 'USR1', map { $_->pid } @programs;
is($_->answer, 'OK', 'a program ends') for @programs;

my @done = sort { $a->[1] <=> $b->[1] } done();
my $in_doubt = grep { $_->[0] eq 'OUTCOME_UNKNOWN' } map { $_->writes } @programs;
my @wrong = grep { $done[$_][1] == $done[ $_ - 1 ][1] || $done[$_][2] <= $done[ $_ - 1 ][2] } 1 .. $#done;
is_deeply([ map {"@{ $done[$_] }"} @wrong ], [], 'no number was written twice, and the tokens rise with the numbers');
my $count = counter();
ok($count >= @done && $count <= @done + $in_doubt, "the counter has all increments ($count of " . @done
	. ", $in_doubt in doubt)");

# Waiters keep their order through a failover. They reach the leader through followers.
my @line = map { program('5s') } 1 .. 3;
for my $i (0 .. $#line) {
	poll_until(sub { $line[$i]->ask('grant 600000') eq 'OK' }, 60, 'a lease');
	$line[$i]->send("lock order -1 w$i");
	await_line(($cluster->followers)[0]->client, 'order', $i + 1);
}
my @tokens = map { $_->{token} } @{ line($cluster->wait_leader->client, 'order') };
$cluster->kill9($cluster->wait_leader);
$cluster->wait_leader;
for my $i (0 .. $#line) {
	is(($line[$i]->answer)[1], $tokens[$i], "after a failover, waiter $i gets the lock with the token of its place");
	poll_until(sub { $line[$i]->ask('revoke') =~ /\A(?:OK|LEASE_GONE)\z/ }, 60, 'the revocation');
}
is($_->finish, 0, 'a program exits') for $paused, @programs, @line;

done_testing();
