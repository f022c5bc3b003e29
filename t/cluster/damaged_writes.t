#!/usr/bin/perl
#
# damaged_writes.t - a member that cannot apply a write, because its own table is damaged, is repaired from the others.
#
# Why so: the member must neither stop for good nor leave the write out. And its repair must wait while the cluster
# needs its vote.
#
use strict;
use warnings;
use Test::More;
use Digest::SHA qw(sha512_hex);
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Damage qw(damage_text);
use Kvd::Redis;
use Kvd::Test;

use constant { KEY => 'k1500', MARK => 'lies in the block of the key',
	STUCK => qr/applies no log .* until it is repaired/ };

my $cluster = Kvd::Cluster->new(proxy => 0, election => 1000, steady => 1)->start;
my $leader = $cluster->wait_leader;
my ($bad, $good) = $cluster->followers;

sub call { my ($node, @words) = @_; return scalar Kvd::Redis->new($node->port)->call(@words) }

$leader->kvctl({ stdin => join '', map { "k$_\t" . sha512_hex($_) . "\n" } 1000 .. 2999 }, 'load');
call($leader, 'MSET', KEY, 5, KEY . 'x', MARK);
$cluster->wait_settled;
$bad->kvctl(qw(checkpoint --compact));
$cluster->stop_node($_) for $bad, $good;
damage_text($bad, MARK);
$cluster->start_node($bad);
$cluster->wait_for(sub { $cluster->kvctl(qw(cluster transfer), $leader->name); $cluster->wait_leader == $leader }, 60,
	'the sound node to lead');

my @answers = Kvd::Redis->new($leader->port)->ask([qw(SET before 1)], [ 'INCR', KEY ], [qw(SET after 1)]);
is("@answers", "+OK\r\n :6\r\n +OK\r\n", 'the leader takes the write');
$cluster->wait_for(sub { $bad->log =~ STUCK }, 60, 'the member to meet the damage');
is($cluster->stop_node($bad), 0, 'the member stops when it is told to');
my $from = $bad->log_size;
$cluster->start_node($bad);
$cluster->wait_for(sub { $bad->log($from) =~ STUCK }, 60, 'the member to meet the damage again');
pass('... and starts again');

# A repair would begin after three election timeouts.
sleep 5;
unlike($bad->log, qr/its repair begins/, 'no repair begins while the cluster needs the member');
$cluster->wait_for(sub { call($leader, qw(SET still written)) eq 'OK' }, 60, 'a write');

$cluster->start_node($good);
$cluster->wait_for(sub { $bad->kvctl('get', KEY, '--local')->{out} =~ /\A6$/ }, 120, 'the member to be repaired');
$cluster->wait_settled;
like($cluster->comparison->{out}, qr/ 3 of 3 nodes hold the same /, 'the member is repaired without a command');
unlike($bad->log, qr/not applied|PANIC/, '... and has left out nothing');
done_testing;
