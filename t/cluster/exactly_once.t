#!/usr/bin/perl
#
# exactly_once.t - each write that a follower forwards takes effect once and gets its true answer, while leaders fail.
#
# Why so: each client has its own keys and numbers its writes, so it knows each answer in advance. An error, a gap and
# a double all show as a wrong answer. KVD_FAILOVERS=200 is the long run; Kvd::Failovers::Proof has more variables.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Failovers::Proof;

prove_exactly_once(sharded => 0);
done_testing;
