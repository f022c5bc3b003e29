#!/usr/bin/perl
#
# moves_unnoticed.t - a range moves to and fro while clients that know no shards ask any node, also followers.
#
# Why so: each node learns of a move at its own time, and passes requests on by what it knows. Whatever that is, a
# client must get its answer, not the address of a shard. Nothing goes wrong here but that: for faults see links.t.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Passed;
use Kvd::Shards;

use constant MOVES => 8;

seed();
my ($links, %cluster) = Kvd::Shards::clusters(a => 3, b => 3);
my @all = map { $_->nodes } @cluster{qw(a b)};
my $both = Kvd::Shards->of(@all);
sub ctl { return run_command(kvd_bin('kvctl'), '-u', $both->uri('timeout=60s'), 'shard', @_) }

my $slot = Kvd::Shards::slot('bar');
my $slots = join '-', $slot - 1000, $slot + 1000;
sub owner { return ctl('--format', 'tsv')->{out} =~ /^b\t.*\b$slots\b/m ? 'b' : 'a' }

my $passed = Kvd::Passed->start('p', 8, @all);
for my $n (1 .. MOVES) {
	my $to = $n % 2 ? 'b' : 'a';
	is(ctl('move', $to, $slots)->{code}, 0, "to $to");
	poll_until(sub {
		my $r = ctl('moves', '--format', 'tsv');
		return $r->{code} == 0 && $r->{out} eq '' && owner() eq $to;
	}, 60, 'the move to end');
}
my $errors = $passed->finish;
note explain $errors;
# Clients of the binary protocol find the leader by themselves.
is_deeply([ grep {/MOVED|SHARD|CLUSTERDOWN|TRYAGAIN/} sort keys %$errors ], [], 'no client is told of shards');
$passed->check_history('their history is linearizable', '--moves');
for my $c (@cluster{qw(a b)}) {
	is($c->stop_node($_, 'fast'), 0, $_->name . ' stops') for $c->nodes;
}
done_testing;
