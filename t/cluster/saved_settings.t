#!/usr/bin/perl
#
# saved_settings.t - kvd --join --init-only saves every setting of its command line.
#
use strict;
use warnings;
use Test::More;
use File::Temp qw(tempdir);

my $kvd = ($ENV{KVD_BIN} // 'build/bin') . '/kvd';
my $dir = tempdir(CLEANUP => 1) . '/n2';
my $said = qx{"$kvd" -D "$dir" --join --init-only -c node_name=n2 -c follower_requests=forward 2>&1};
is($?, 0, 'the directory is made') or diag $said;
my $settings = qx{"$kvd" -D "$dir" --config};
like($settings, qr/^$_\s.*kvd\.auto\.conf/m, "$_ is saved") for qw(node_name follower_requests);

done_testing();
