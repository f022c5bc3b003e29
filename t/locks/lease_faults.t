#!/usr/bin/perl
#
# lease_faults.t - leases while leaders stall and change.
#
# Why so: a leader that wakes up after a pause finds that all its leases are over by its clock, although its successor
# has renewed them. And a new leader that starts each TTL anew lets a lease live for ever while elections go on.
#
use strict;
use warnings;
use Test::More;
use Time::HiRes qw(time);
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Leases;
use Kvd::Test;

use constant TTL => 3;

my $cluster = Kvd::Cluster->new(nodes => 3, election => 500)->start;

# The first answer that a leader gives; the code dies, or returns undef, to be called again.
sub at_leader
{
	my ($code) = @_;
	return poll_until(sub { my $r = eval { $code->(Kvd::Leases->new($cluster->wait_leader)) }; defined $r && [$r] },
		$cluster->patience, sub { "an answer of a leader: $@" })->[0];
}

sub decided { my ($status) = @_; return $status =~ /^(OK|LEASE_GONE)$/ ? $status : undef }

# --- a leader that stalls -----------------------------------------------------------------------------------
my $sent = time;
my $id = at_leader(sub { $_[0]->brief('held', TTL . 's') });
my $old = $cluster->wait_leader;
my $slow;    # this machine has not let the test renew in time

sub renew_for
{
	my ($seconds) = @_;
	my ($until, $status) = (time + $seconds);
	poll_until(sub {
		my $now = time;
		return 0 if $now < $sent + 0.2;
		$status = at_leader(sub { decided($_[0]->renew($id)) });
		$slow ||= $status ne 'OK' && time - $sent > 0.85 * TTL;
		$sent = $now;
		return $status ne 'OK' || $now > $until;
	}, 2 * $cluster->patience, 'renewals');
	return $status;
}

poll_until(sub { $old->children->{reaper} }, 60, 'the reaper');
$cluster->stop($old);
my $status = renew_for(TTL + 1);
$cluster->cont($old);
$status = renew_for(1) if $status eq 'OK';
my $there = at_leader(sub { $_[0]->has('held') });
SKIP: {
	skip 'a renewal was late', 2 if $slow || time - $sent > 0.85 * TTL;
	is($status, 'OK', 'a leader that wakes up ends no lease that its successor has renewed');
	ok($there, '... and deletes no key');
}
ok(poll_until(sub { !at_leader(sub { $_[0]->has('held') }) }, 60, 'the key to go'), 'it ends without renewals');

# --- elections ----------------------------------------------------------------------------------------------
my $long = at_leader(sub { $_[0]->grant('1h') });
at_leader(sub { decided($_[0]->put('stays', 'v', $long)) });
for my $round (1 .. 2) {
	my $left = at_leader(sub { $_[0]->left($long) });
	at_leader(sub { $_[0]->ask(PUT => 'kv/time', body => 'logged')->{status} eq 'OK' || undef });
	my $leader = $cluster->wait_leader;
	$cluster->kill9($leader);
	cmp_ok(at_leader(sub { $_[0]->left($long) }), '<=', $left, "election $round does not start the TTL anew");
	$cluster->start_node($leader);
}
is_deeply(at_leader(sub { $_[0]->keys($long) }), ['stays'], 'the lease has its key');
$cluster->wait_same;

done_testing();
