#!/usr/bin/perl
#
# lost_message.t - a library's PUBLISH that is under way when the majority is lost gets a closed connection.
#
# Why so: publishers such as socket.io exit after an error. It must not matter which process runs the command, so one
# client sends INFO first, which borrows a backend.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Test;

my $cluster = Kvd::Cluster->new(nodes => 3, election => 2000)->start;
wait_for_channels($cluster->nodes);
my ($leader, @followers) = ($cluster->wait_leader, $cluster->followers);
my %client = map { ($_ => Kvd::Redis->new($leader->port)) } qw(PING INFO);
$_->call(qw(CLIENT SETINFO LIB-NAME ioredis)) for values %client;
$cluster->kill9($_) for @followers;
$client{$_}->send_bytes(Kvd::Redis::encoded($_) . Kvd::Redis::encoded(qw(PUBLISH news x))) for keys %client;
for my $first (sort keys %client) {
	my @answers = map { scalar eval { $client{$first}->answer } } 1, 2;
	is($answers[1], undef, "after $first");
}
$cluster->kill9($leader);
done_testing;
