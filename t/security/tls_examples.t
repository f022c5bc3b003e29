#!/usr/bin/perl
#
# tls_examples.t - every example of doc/dev/protocol-examples.md once more, through TLS.
#
# Why so: an encrypted connection shall be like any other. TEST_TLS=1 does this for any suite (t/Kvd/Tls.pm).
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Tls;

my $missing = tls_missing();
plan skip_all => $missing if defined $missing;
$ENV{TEST_TLS} = 1;
exec $^X, "$FindBin::Bin/../005_examples.t" or die "exec: $!";
