#!/usr/bin/perl
#
# saved_settings.t - kvd --join --init-only saves every setting of its command line. A start saves only those
# that the node needs in its cluster: the others are for this run.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;

sub saved
{
	my ($node) = @_;
	my $settings = run_command(kvd_bin('kvd'), '-D', $node->dir, '--config')->{out};
	return join ' ', grep { $settings =~ /^$_\s.*kvd\.auto\.conf/m } qw(node_name follower_requests);
}

my @settings = qw(-c node_name=n2 -c follower_requests=forward);
my $joining = Kvd::Test->new('joining');
my $r = run_command(kvd_bin('kvd'), '-D', $joining->dir, '--join', '--init-only', @settings);
is($r->{code}, 0, 'the directory is made') or diag $r->{err};
is(saved($joining), 'node_name follower_requests', '--init-only saves all settings');

my $first = Kvd::Test->new('first');
$first->start(args => [ '--cluster-init', @settings, '-p', keep_port(), '-c', 'peer_port=' . keep_port() ])->stop;
is(saved($first), 'node_name', 'a start saves those of the cluster');

done_testing();
