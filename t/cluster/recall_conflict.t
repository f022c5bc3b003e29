#!/usr/bin/perl
#
# recall_conflict.t - a recall does not take a transaction whose conditions have failed for done (rule N1).
#
# Why so: with no-ahead, the record of a transaction enters the log with its note, and its conditions decide only there.
# The link breaks before the transaction has run again, so that record is all that the recall finds.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::StopPoint;
use Kvd::Test;

$ENV{KVD_TEST_PATHS} = join ' ', $ENV{KVD_TEST_PATHS} // (), 'no-ahead';

my $cluster = Kvd::Cluster->new(all_links => 1)->start;
my ($leader, $follower) = ($cluster->wait_leader, $cluster->followers);
wait_for_channels($cluster->nodes);
my $c = Kvd::Redis->new($follower->port);
$c->call(qw(SET source old));

my $first = Kvd::StopPoint->new(insert => 'any');
$c->send_bytes(Kvd::Redis::encoded(qw(COPY source target)));
$first->wait_held;
$leader->client->put(source => 'new');
my ($second, $recall) = map { Kvd::StopPoint->new($_ => 'any') } qw(transaction recall);
$first->release;
$second->wait_held;
$cluster->proxy->cut($follower->name . '>>' . $leader->name);
$recall->wait_held;
kill 'KILL', $second->pid;
$_->release for $second, $recall;
is($c->answer, ":1\r\n", 'the command is answered');
is($c->call(qw(GET target)), 'new', '... and has run again, because its first record had no effect');

$cluster->stop_node($_) for $cluster->nodes;
done_testing;
