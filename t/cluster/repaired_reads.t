#!/usr/bin/perl
#
# repaired_reads.t - a node whose tables a repair has replaced refuses local reads until it has caught up (rule C7).
#
# Why so: the leader's tables lack the newest keys, which the node had before. It is cut off from the other members
# while its postmaster is stopped, so it gets the tables, but not the log after them.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::H2;
use Kvd::Http;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

my $cluster = Kvd::Cluster->new(nodes => 3, steady => 1)->start;
wait_for_etcd_api($cluster->nodes);
my ($leader, $bad) = ($cluster->leader, $cluster->followers);
sub page { return Kvd::Http->new($bad->port)->ask(GET => $_[0]) }

Kvd::Redis->new($leader->port)->call('MSET', map { ("a$_", 'v') } 0 .. 3000);
$cluster->wait_settled;
$_->kvctl('checkpoint')->{code} == 0 or die "no checkpoint\n" for $leader, $bad;
$leader->client->put('new', 'v');
$cluster->wait_settled;
is(page('/v1/kv/new?freshness=local')->{body}, 'v', 'the node has the key');

my $compactor = Kvd::Shards::hold($bad, 'compactor'); # so the table stays
my ($table) = reverse sort glob $bad->dir . '/tables/*.kvt';
open my $file, '+<:raw', $table or die "$table: $!\n";
sysseek $file, (-s $table) / 2, 0;
syswrite $file, 'damage';
close $file;
like($bad->client->count(start => 'a', end => 'b', read => 'local')->{text}, qr/damaged block/,
	'... and a damaged table');

$bad->signal('STOP');
$cluster->wait_for(sub { $leader->kvctl(qw(cluster repair), $bad->name)->{code} == 0 }, 60, 'the repair to begin');
$cluster->wait_for(sub { $bad->log =~ /fetching the leader's tables/ }, 60, 'the node to hear of it');
$cluster->isolate($bad);
$bad->signal('CONT');
$cluster->wait_for(sub { $bad->log =~ /fetching the leader's tables.*restart/s }, 60, 'tables to be fetched');
kill 'CONT', $compactor;
$cluster->wait_for(sub { $bad->log =~ /installed the tables/ }, 60, 'tables to be installed');
$bad->wait_ready;

my $refusal = qr/this node is being repaired/;
like(page('/v1/kv/new?freshness=local')->{body}, $refusal, 'HTTP refuses a local read');
like(page('/v1/scan?prefix=new&freshness=local')->{body}, $refusal, '... and a scan');
like($bad->client->get('new', read => 'local')->{text}, $refusal, 'so does the binary protocol');
is(Kvd::H2->new($bad->port)->call(RANGE, range_request('new', 7 => \1))->{status}, 14, "... and etcd's API");
is(page('/v1/status')->{code}, 200, 'the node still tells its status');
like(Kvd::Redis->new($bad->port)->call('INFO'), qr/^role:/m, '... and INFO');

$cluster->heal;
$cluster->wait_for(sub { page('/v1/kv/new?freshness=local')->{code} != 503 }, 60, 'the node to catch up');
is(page('/v1/kv/new?freshness=local')->{body}, 'v', 'then it has the key again');
$cluster->no_crashes;
done_testing();
