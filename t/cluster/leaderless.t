#!/usr/bin/perl
#
# leaderless.t - a node without a leader names the right cause, on each way in.
#
# Why so: with -D the node forwards requests, and with -p it redirects them. A removed node must not advise what is
# meant for a lost majority, because that would make a second cluster.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, election => 1000, steady => 1)->start;

# The node needs an election timeout to miss its leader.
sub says
{
	my ($node, $cause) = @_;
	for my $way ([ '-p', $node->port ], [ '-D', $node->dir ]) {
		for my $command ([qw(get k)], [qw(put k v)]) {
			my $said;
			my $ask = sub { $said = run_command(kvd_bin('kvctl'), @$way, qw(--timeout 700ms), @$command)->{err} };
			ok(poll_until(sub { $ask->() =~ /$cause.*kvctl cluster/ }, 60, sub {$said}), "$way->[0] @$command: $cause");
		}
	}
	return;
}

my ($removed, $left) = $cluster->followers;
change_members(sub { $cluster->kvctl(@_) }, qr/no member has the name/, 'remove', $removed->name);
says($removed, 'this node was removed');
like($removed->log, qr/WARNING: .* no member of their cluster/, 'its log says so');
unlike($removed->log, qr/A lost majority/, '... and nothing of a lost majority');

$cluster->stop_node($_) for grep { $_ != $left } $cluster->nodes;
says($left, 'a majority of the nodes is down');
$cluster->stop_node($left);
done_testing;
