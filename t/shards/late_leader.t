#!/usr/bin/perl
#
# late_leader.t - a node that has not applied its log becomes leader, and is asked about other shards' matters.
#
# Why so: its table of ranges is older than its log. A range that the log gives away must not be written there: nobody
# would copy that. And a follower cannot tell whether a version is still to come or is another shard's.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Shards;

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0);
my $port = keep_port();
my $list = 'a=' . join(',', map {"127.0.0.1:$_->{client_port}"} $cluster->nodes) . " b=127.0.0.1:$port";
my $other = Kvd::Test->new('b')->init(port => $port, shards => $list, shard => 'b')->start;
$_->{settings} = { shards => $list, shard => 'a' } for $cluster->nodes;
$cluster->start;
my $leader = $cluster->wait_leader;
Kvd::Shards::wait_founded($leader, $cluster->nodes);
poll_until(sub { !grep { !$_->client->stats('shard.')->{'shard.confirmed'} } $cluster->nodes }, 60, 'the confirmation');
$other->stop;
my ($next) = $cluster->followers;

my ($key, $i) = ('', 0);
$key = 'key' . $i++ while Kvd::Shards::slot($key) < 1000 || Kvd::Shards::slot($key) >= 3000;
my $written = $leader->client(forwarded => 1)->put($key, 'old')->{version};

# --- a version of another shard --------------------------------------------------------------------------
my $local = $next->client(forwarded => 1);
is($local->get($key, read => 'local', at_least => $written)->{value}, 'old', 'a follower waits for a version');
my $r = $local->get($key, read => 'local', at_least => 1e15);
is("$r->{status} $r->{text}", 'NOT_LEADER 127.0.0.1:' . $leader->port, 'it has its leader say whose another one is');
$r = $leader->client(forwarded => 1)->get($key, read => 'local', at_least => 1e15);
is($r->{value}, 'old', '... who knows that it is none of this shard');

# --- a range that has gone, which the next leader does not know yet ----------------------------------------
my $replay = Kvd::Shards::hold($next, 'replay');
my %move = (move => 1, attempt => 5, other => 2, slots => [ 1000, 3000 ]);
my $mover = $leader->client(forwarded => 1);
my $state = '';
while ($state ne 'GONE') { # a freeze may end by itself
	Kvd::Shards::step($mover, 'OUT', %move);
	my $frozen = Kvd::Shards::step($mover, 'FREEZE', %move);
	$state = Kvd::Shards::step($mover, 'GONE', %move, position => $frozen->{freeze})->{state};
}
$cluster->kvctl('cluster', 'transfer', $next->name);
$cluster->wait_for(sub { $next->client->stats->{'replication.role'} == 2 }, 60, 'the other node to lead');
cmp_ok($next->client->stats->{'log.applied'}, '<', $next->client->stats->{'log.commit'}, 'it leads, and applies late');
is($next->client(forwarded => 1)->put($key, 'lost')->{status},
	'WRONG_SHARD', 'a write applies the log first, and is refused, since the range has gone');
kill 'CONT', $replay;

$cluster->no_crashes;
is($cluster->stop_node($_, 'fast'), 0, $_->name . ' stops') for $cluster->nodes;
done_testing;
