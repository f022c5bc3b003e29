#!/usr/bin/perl
#
# reads_of_lost_writes.t - a forwarded script that only reads outlasts a leader that is cut off with unfinished writes.
#
# Why so: a script sees writes that are not committed yet, and its answer waits for them. The gateway still reaches the
# old leader, which never learns what became of them.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Gateway;
use Kvd::Redis;
use Kvd::Test;

plan skip_all => 'this build has no Lua' if !has_lua();

my $cluster = Kvd::Cluster->new(election => 2000, steady => 1)->start;
my $leader = $cluster->wait_leader;
my $gateway = Kvd::Gateway->new('gw', $cluster)->start->wait_ready;
my %client = ('a gateway' => $gateway->redis, 'a follower' => Kvd::Redis->new(($cluster->followers)[0]->port));
my @script = (EVAL_RO => 'return redis.call("GET", KEYS[1])', 1, 'k');
my $writer = Kvd::Redis->new($leader->port);
$writer->call(qw(SET k old));
is($client{$_}->call(@script), 'old', "the script runs at $_") for sort keys %client;

$cluster->wait_settled;
$cluster->isolate($leader);
my $logged = $leader->client->stats->{'log.bytes'};
$writer->send_bytes(Kvd::Redis::encoded(SET => k => 'lost' x 1000));
poll_until(sub { $leader->client->stats->{'log.bytes'} > $logged + 4000 }, 30, 'the write to be in the log');
$_->send_bytes(Kvd::Redis::encoded(@script)) for values %client;
is($client{$_}->answer, "\$3\r\nold\r\n", "at $_ it gets the value of the next leader") for sort keys %client;

$cluster->heal;
is($gateway->stop, 0, 'the gateway stops');
$cluster->no_crashes;
$cluster->stop_node($_, 'fast') for $cluster->running;
done_testing;
