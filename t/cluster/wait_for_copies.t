#!/usr/bin/perl
#
# wait_for_copies.t - WAIT answers when the copies exist, counts as blocked, and ends with its timeout.
#
# Why so: a WAIT that looks at the published view takes 100 ms, however idle the machine is. So the suite compares it
# with SETs in turn, which a busy machine slows down as much.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Time::HiRes qw(time);
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Test;

sub client { return Kvd::Redis->new($_[0]->port) }
sub blocked { return (client($_[0])->call(qw(INFO clients)) =~ /blocked_clients:(\d+)/)[0] }
sub median { my @sorted = sort { $a <=> $b } @_; return $sorted[ @sorted / 2 ] }

sub seconds_of
{
	my ($c, $second, $wanted) = @_;
	my $began = time;
	$c->call(qw(SET k v));
	my $answer = $c->call(split / /, $second);
	$answer = $answer->[-1] if ref $answer;
	return $answer eq $wanted ? time - $began : die "$second: $answer\n";
}

# A busy machine may delay any answer, but not each of twenty. Each client still has its connection to the leader.
sub is_ever_in_time
{
	my (@clients) = @_;
	for my $c (@clients) {
		my $began = time;
		return 1 if $c->call(qw(WAIT 2 400)) eq '1' && time - $began < 0.6;
	}
	return 0;
}

sub begin_wait
{
	my ($node) = @_;
	my $c = client($node);
	my $id = $c->call(qw(CLIENT ID));
	$c->call(qw(SET k v));
	$c->send_bytes(Kvd::Redis::encoded(qw(WAIT 2 300000)));
	eval { poll_until(sub { blocked($node) == 1 }, 30) };
	return ($c, $id);
}

for my $pool (2, 0) {
	my $cluster = Kvd::Cluster->new(proxy => 0, letter => $pool ? 'p' : 'b',
		settings => { pool_backends => $pool, follower_requests => 'forward' });
	my $leader = $cluster->start->wait_leader;
	my ($follower, $standby) = $cluster->followers;
	ok(poll_until(sub { $leader->kvctl(qw(cluster demote), $standby->name)->{code} == 0 }, 60, 'the demotion'),
		"a standby, with pool_backends = $pool");
	for my $node ($leader, $follower) {
		my $c = client($node);
		for my $wait ('WAIT 2 60000', 'WAITAOF 0 2 60000') {
			my @times = map { [ seconds_of($c, 'SET k w', 'OK'), seconds_of($c, $wait, 2) ] } 1 .. 21;
			my ($plain, $waiting) = map { my $i = $_; median(map { $_->[$i] } @times) } 0, 1;
			note sprintf '%s at %s: %.1f ms, and two SETs %.1f ms', $wait, $node->name, 1000 * $waiting, 1000 * $plain;
			cmp_ok($waiting, '<', 0.05 + 10 * $plain, "$wait does not wait for the view");
		}
	}

	$cluster->stop($standby);
	for my $node ($leader, $pool ? $follower : ()) {
		my ($c, $id) = begin_wait($node);
		like(client($node)->call(qw(CLIENT LIST ID), $id), qr/ flags=b /, 'a client in WAIT is blocked');
		is(client($node)->call(qw(CLIENT UNBLOCK), $id), 1, 'CLIENT UNBLOCK finds it');
		is(value_of($c->answer), 1, '... and it gets the number so far');
		($c, $id) = begin_wait($node);
		client($node)->call(qw(CLIENT UNBLOCK), $id, 'ERROR');
		like($c->answer, qr/\A-UNBLOCKED/, '... or an error');
		is(blocked($node), 0, 'nobody is blocked afterwards');
	}

	# The second WAIT has no end if it waits for the leader, because the standby and one voter can elect none.
	my $c = client($follower);
	is($c->call(qw(SET k v)) . $c->call(qw(WAIT 2 100)), 'OK1', 'WAIT ends without the standby');
	cmp_ok(seconds_of($c, 'WAIT 2 600', 1), '>=', 0.6, '... and not before its timeout');
	my @writers = map { client($follower) } 1 .. 20;
	$_->call(qw(SET k v)) for @writers;
	$cluster->stop($leader);
	ok(is_ever_in_time(@writers), 'a silent leader adds no time');
	is($c->call(qw(WAIT 2 100)), 1, 'WAIT has the certain number while the leader is silent');
	$cluster->kill9($leader);
	is($c->call(qw(WAIT 2 100)), 1, '... or gone');
	is($c->call('PING'), 'PONG', 'the connection goes on');
	$cluster->kill9($_) for $follower, $standby;
}
done_testing;
