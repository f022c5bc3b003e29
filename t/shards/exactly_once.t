#!/usr/bin/perl
#
# exactly_once.t - as t/cluster/exactly_once.t, but the clients are connected to a node of another shard.
#
# Why so: that node has no copy of the log in which the writes are, and takes no part in the elections.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Failovers::Proof;

prove_exactly_once(sharded => 1);
done_testing;
