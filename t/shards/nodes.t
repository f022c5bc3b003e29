#!/usr/bin/perl
#
# nodes.t - a shard of three nodes beside one of a single node: who leads makes no difference to clients.
#
# Why so: the map names the nodes of a shard, not its leader. A request may come to a follower, be for another shard,
# and meet a follower there, while a leader dies. A node that joins later was told nothing about shards.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Pool;
use Kvd::Proto qw(:all);
use Kvd::Redis;
use Kvd::Shards;

my $cluster = Kvd::Cluster->new(nodes => 3, spare => 1, proxy => 0, steady => 1, election => 1000);
my $port = keep_port();
my $list = 'a=' . join(',', map {"127.0.0.1:$_->{client_port}"} $cluster->nodes) . " b=127.0.0.1:$port";
$_->{settings} = { shards => $list, shard => 'a' } for $cluster->nodes;
my $single = Kvd::Test->new('b')->init(port => $port, shards => $list, shard => 'b')->start;
$cluster->start;
my $leader = $cluster->wait_leader;
Kvd::Shards::wait_founded($leader, $cluster->followers, $single);

my ($here, $there);
for (my $i = 0; !defined $here || !defined $there; $i++) {
	my $of = Kvd::Shards::slot("k$i") < 8192 ? \$here : \$there;
	$$of = "k$i" if !defined $$of;
}

# --- every way -------------------------------------------------------------------------------------

my $n = 0;
for my $node ($cluster->nodes, $single) {
	my $c = Kvd::Redis->new($node->port);
	$n++;
	is($c->call('INCR', $_), $n, 'INCR ' . ($_ eq $here ? 'of a' : 'of b') . ' through ' . $node->name)
		for $here, $there;
}

# Addresses of shard a in the map that a node gives.
sub addresses_of_a
{
	my ($node) = @_;
	my $map = eval { $node->client->call($CMD{SHARDS}, '')->{payload} } || '';
	return $map =~ /a(127\.0\.0\.1:[\d.:,]+)/ ? split(/,/, $1) : ();
}

# Whoever leads comes first, at all nodes of all shards.
sub named_first
{
	my ($node) = @_;
	$cluster->wait_for(
		sub {
			return !grep { ((addresses_of_a($_))[0] || '') ne '127.0.0.1:' . $node->port } $single,
				$cluster->running;
		},
		60,
		'all nodes to know who leads');
	return;
}
named_first($leader);
pass('all maps name the leader first');
my $slots = Kvd::Redis->new($leader->port)->call('CLUSTER', 'SLOTS');
is($slots->[0][2][1], $leader->port, 'CLUSTER SLOTS of a shard names its own leader as master');
is(scalar @{ $slots->[0] }, 5, '... and two replicas');

# --- another leader --------------------------------------------------------------------------------

my $c = Kvd::Redis->new($single->port);
my ($last) = grep { '127.0.0.1:' . $_->port eq (addresses_of_a($single))[-1] } $cluster->nodes;
$c->call('GET', $here);
$cluster->stop($last);
kill 'KILL', @{ $leader->children->{pool} // [] };
is($c->call('GET', $here), $n, 'a link that has broken finds the leader again, although the node before it is silent');
$cluster->cont($last);
$cluster->wait_settled;
$leader = $cluster->wait_leader;

$cluster->kill9($leader);
my $next = $cluster->wait_leader(not => [$leader]);
is($c->call('INCR', $here), $n + 1, 'through b, after the leader of a was killed');
my ($row) = grep {/^a\t/} split /\n/, $single->kvctl('shard', '--format', 'tsv')->{out};
like($row, qr/\Aa\t3\t2\t127\.0\.0\.1:@{[ $next->port ]}\t/, 'kvctl shard: two of three are up, and who leads');
named_first($next);
pass('all maps name the next leader first');
$slots = $c->call('CLUSTER', 'SLOTS');
is($slots->[0][2][1], $next->port, 'CLUSTER SLOTS of another shard names the next leader as master');
$cluster->start_node($leader);

# --- a node that was told nothing ------------------------------------------------------------------

my $new = $cluster->blank('n4');
change_members(sub { $cluster->kvctl(@_) }, qr/is a member already/, 'add', 'n4@' . $cluster->peer_address('n4'));
$new->wait_ready;
$cluster->joined('n4');
for my $node ($new, $single) {
	$cluster->wait_for(sub { grep { $_ eq '127.0.0.1:' . $new->port } addresses_of_a($node) },
		60, $node->name . ' to know the new node');
}
pass('a node that joins learns of the shards from the log, and is in all maps');
is(Kvd::Redis->new($new->port)->call('GET', $there), $n, '... and passes requests on');

# --- a key moves between the queueing of a forwarded transaction and its EXEC ------------------------

my ($client, $slot, @wrong) = (Kvd::Redis->new(($cluster->followers)[0]->port), Kvd::Shards::slot($here));
$n++;
for my $to (qw(b a b a)) {
	post($client, (['MULTI'], [ 'INCR', $here ], ['EXEC'], ['TIME']) x 1000); # TIME ends a frame
	is($cluster->kvctl(qw(shard move), $to, "$slot-$slot")->{code}, 0, "a slot moves to $to");
	push @wrong, grep { $_ ne "*1\r\n:" . ++$n . "\r\n" } map { (map { $client->answer } 1 .. 4)[2] } 1 .. 1000;
	Kvd::Shards::wait_moves($cluster->wait_leader);
}
is($wrong[0], undef, '... and transactions follow it');
for my $words ("'get', '$there'", "'set', '$there', 1") {
	post($client, ['MULTI'], [ 'EVAL', "return redis.call($words)", 1, $here ], ['EXEC']);
	like((map { $client->answer } 1 .. 3)[2], qr/^-(?!MASTERDOWN|CLUSTERDOWN)/m, 'a foreign key is refused');
}

is($single->stop, 0, 'b stops');
is($cluster->stop_node($_, 'fast'), 0, $_->name . ' stops') for $cluster->nodes;
done_testing;
