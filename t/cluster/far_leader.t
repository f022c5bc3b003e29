#!/usr/bin/perl
#
# far_leader.t - a backend reaches a leader whose answers take a third of a second.
#
# Why so: its own connection needs several round trips for TLS, the login and the clock. Together they take longer than
# the silence after which a node is given up. A busy leader looks the same.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Production;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

Kvd::Production->or_skip;
my $cluster = Kvd::Production->new(steady => 1, settings => { pool_backends => 0 });
my $links = Kvd::Shards::links($cluster->nodes);
my ($follower) = $cluster->start->followers;
my $redis = poll_until(sub { eval { Kvd::Redis->new($follower->port) } }, 60, sub {"a login: $@"});
$links->set([ $links->links ], delay => 170);
$links->cut($_) for $links->links;
# On a busy machine, a single answer may be too late.
ok(eval { poll_until(sub { $redis->call(qw(SET far away)) eq 'OK' }, 40, 'the write') }, 'a follower forwards a write');
$links->heal;
$_->stop for $cluster->nodes;
done_testing;
