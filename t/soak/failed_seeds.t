#!/usr/bin/perl
#
# failed_seeds.t - each seed that has once failed still passes. The list is t/seeds.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Seeds;
use Kvd::Test;

delete $ENV{KVD_SOAK};
for my $row (Kvd::Seeds::rows()) {
	ok(-f $row->{path}, "$row->{suite} exists");
	next if $row->{usual};
	my @variables = ("KVD_SEED=$row->{seed}", @{ $row->{variables} });
	my $r = run_command({ timeout => 900 }, 'env', @variables, $^X, "-I$FindBin::Bin/..", $row->{path});
	is($r->{code}, 0, "... and passes with @variables") or diag $r->{err};
}
done_testing;
