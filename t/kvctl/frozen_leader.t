#!/usr/bin/perl
#
# frozen_leader.t - a shell that a follower has sent to its leader notices nothing when that leader freezes.
#
# Why so: a machine that loses power closes no connection. Each shell meets the silence with another kind of request.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Terminal;
use Kvd::Test;

plan skip_all => 'no pseudo terminal' if !has_terminal();
my $cluster = Kvd::Cluster->new(proxy => 0)->start;
my $leader = $cluster->wait_leader;
my ($port, $other_port) = map { $_->port } $cluster->followers;

my %answer = ('incr n' => 1, 'get a' => 1, 'ttl a' => 'no TTL', 'redis rpush q x' => 1, 'hset h f v' => 1);
my %shell = map { $_ => open_shell('-p', $port) } keys %answer;
my $of_two = open_shell('-u', "kv://127.0.0.1:$port,127.0.0.1:$other_port/");
$_->('put a 1') for $of_two, values %shell;

$cluster->stop($leader);
$cluster->wait_leader(not => [$leader]);
like($shell{$_}->($_), qr/\A$answer{$_}\n/, "$_ gets its answer") for sort keys %answer;
like($of_two->('llen q'), qr/\A1\n/, 'so does a shell with two hosts');
like($of_two->('config get port'), qr/\A$port\n/, '... and its named node stays the same');
$cluster->cont($leader);
$_->() for $of_two, values %shell;
done_testing;
