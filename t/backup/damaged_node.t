#!/usr/bin/perl
#
# damaged_node.t - a backup of a cluster succeeds although a follower has a damaged table.
#
# Why so: the other follower is stopped, so the damaged one is the only follower that kvctl could choose.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Shards;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, steady => 1, election => 2000)->start;
my $leader = $cluster->wait_leader;
my ($bad, $other) = $cluster->followers;
$leader->kvctl(qw(put k v));
$cluster->wait_settled;
is($bad->kvctl('checkpoint')->{code}, 0, 'a follower has a table');
my $compactor = Kvd::Shards::hold($bad, 'compactor'); # so the table stays
my ($table) = reverse sort glob $bad->dir . '/tables/*.kvt';
open my $file, '+<:raw', $table or die "$table: $!\n";
sysseek $file, 10, 0;
sysread $file, my $byte, 1;
sysseek $file, 10, 0;
syswrite $file, chr(ord($byte) ^ 1);
close $file;

my $r = $bad->kvctl('backup', test_dir() . '/named', '--node', $bad->name);
like("$r->{code} $r->{err}", qr/\A4 .*on the node \S+:${\ $bad->port}\b.*cluster repair/, 'it cannot be copied');
like($leader->kvctl(qw(cluster repair), $bad->name)->{err}, qr/only copies .* checkpoint --compact.* cluster replace$/m,
	'no read has met the damage, so a repair is refused, and names the other ways');
$r = $bad->kvctl('backup', test_dir() . '/asked');
like("$r->{code} $r->{err}", qr/\A0 .*warning: .*damaged/, 'unless it is named, kvctl goes on with the leader');
is($bad->kvctl('backup', test_dir() . '/asked', '--verify')->{code}, 0, '... and that backup is whole');

$bad->kvctl(qw(scan --local));
$other->stop;
$cluster->wait_for(sub {
	my $rows = $cluster->members or return;
	return $rows->{ $bad->name }{trouble} =~ /damaged/ && $rows->{ $other->name }{state} eq 'down';
}, 60, 'the leader to know of both');
$r = $leader->kvctl('backup', test_dir() . '/known');
is("$r->{code} $r->{err}", '0 ', 'a follower that is known to be damaged is not chosen');
kill 'CONT', $compactor;
done_testing();
