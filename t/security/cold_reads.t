#!/usr/bin/perl
#
# cold_reads.t - in the production set-up disk reads overlap, too, but only for the keys that the user may read.

use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/..";
use Test::More;
use Kvd::Disk;
use Kvd::Production;
use Kvd::Redis;

$ENV{KVD_TEST_NO_SAMPLES} = 1; # This suite counts reads.

Kvd::Production->or_skip;
my $cluster = Kvd::Production->new(proxy => 0, settings => { hash_check_interval => 0, follower_reads => 'forward' });
$_->{disk} = Kvd::Disk->new for $cluster->nodes;
my $leader = $cluster->start->add_user(qw(reader own:=r))->wait_leader;
my $redis = Kvd::Redis->new(($cluster->followers)[0]->port);

for my $prefix (qw(own:a own:b own:c other:)) {
	$redis->call('MSET', map { ("$prefix$_", 'v' x 900) } 1000 .. 1999);
}
$leader->client->checkpoint;
is($redis->call('AUTH', 'reader', $cluster->password('reader')), 'OK', 'a user of some keys, at a follower');

sub keys_of { my ($prefix) = @_; return map {"$prefix${_}0"} 100 .. 199 }
sub cost_of { my (@request) = @_; return $leader->{disk}->forget->cost(sub { $redis->ask(\@request) }) }

for my $case ([qw(MGET own:a)], [qw(EXISTS own:b)]) {
	my $cost = cost_of($case->[0], keys_of($case->[1]));
	ok($cost->{reads} >= 100 && $cost->{waits} <= 20, "$case->[0]: $cost->{reads} reads in $cost->{waits} waits");
}
cmp_ok(cost_of('EXISTS', 'own:c1200', 'own:c1500', keys_of('other:'))->{reads}, '<', 20, 'other keys are not read');
$cluster->stop_node($_) for $cluster->running;

done_testing;
