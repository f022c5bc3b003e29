#!/usr/bin/perl
#
# removed_reads.t - a node that was removed, and still runs, serves no stale read and closes its clients.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Test;

local $SIG{PIPE} = 'IGNORE';
my $cluster = Kvd::Cluster->new(election => 1500, steady => 1,
	settings => { stale_reads => 'all', follower_requests => 'forward' })->start;
my $leader = $cluster->wait_leader;
my @removed = my ($follower, $standby) = $cluster->followers;

sub get { my ($node) = @_; return eval { Kvd::Redis->new($node->port)->call(qw(GET k)) // 'nothing' } // 'closed' }
sub must { my @words = @_; return poll_until(sub { $leader->kvctl(@words)->{code} == 0 }, 60, "@words") }

must(qw(cluster demote), $standby->name);
must(qw(put k old));
poll_until(sub { get($standby) . get($follower) eq 'oldold' }, 60, 'the key to arrive');
my @idle = map { Kvd::Redis->new($_->port) } @removed;
$_->call('PING') for @idle;

# A node that gets the record of its removal knows it anyway.
$cluster->isolate($standby);
must(qw(cluster remove), $standby->name);
must(qw(cluster remove), $follower->name);
$cluster->heal;
must(qw(put k new));
for my $node (@removed) {
	poll_until(sub { $node->log =~ /no member of their cluster/ }, 60, 'the node to learn of its removal');
	unlike(get($node), qr/\Aold\z/, $node->name . ' serves no stale read');
	my $c = shift @idle;
	ok(IO::Select->new($c->socket)->can_read(60) && !eval { $c->call('PING') }, '... and closes an idle client');
}
$cluster->kill9($leader);
unlike(get($standby), qr/\Aold\z/, 'that stays so when the others are gone');
$cluster->kill9($_) for @removed;
done_testing;
