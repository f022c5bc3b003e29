#!/usr/bin/perl
#
# late_reruns.t - a node that was cut off or frozen runs no write that its client has given up (rules G8 and B2).
#
# Why so: the client has gone to another node, and has written newer values there. Its close may be cut off, too, so the
# workers here stay connected. An ordinary write's "outcome unknown" shows that the node's 10 seconds have passed.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use Socket qw(SOL_SOCKET SO_LINGER);
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Test;

my $cluster =
	Kvd::Cluster->new(all_links => 1, election => 2000, steady => 1, settings => { pool_backends => 1 })->start;

sub send_line { my ($c, $line) = @_; return $c->send_bytes(Kvd::Redis::encoded(split ' ', $line)) }
sub at_leader { return Kvd::Redis->new($cluster->wait_leader(@_)->port) }

# Connections of a worker, whose node has its link to the leader open.
sub workers
{
	my ($node, $n) = @_;
	my @all = map { Kvd::Redis->new($node->port) } 1 .. $n;
	$_->ask([qw(BLPOP none 0.001)], [qw(DEL none)]) for @all;
	return @all;
}

sub cut_off
{
	my $name = $_[0]->name;
	return $cluster->proxy->set([ grep {/\A$name>|>$name\z/} $cluster->proxy->links ], state => 'blocked');
}

for my $role (qw(leader follower)) {
	$cluster->wait_settled;
	my $node = $role eq 'leader' ? $cluster->wait_leader : ($cluster->followers)[0];
	my ($single, $exec, $ordinary) = workers($node, 3);
	$exec->ask(['MULTI'], [ HSET => $role, qw(exec old) ]);
	cut_off($node);
	send_line($single, "HSET $role single old");
	send_line($exec, 'EXEC');
	send_line($ordinary, 'INCR ordinary');
	eval { $ordinary->answer };
	at_leader(not => [$node])->call(HSET => $role, qw(single new exec new));
	sleep 1;
	$cluster->heal;
	is(eval { $_->answer } // 'closed', 'closed', "$role: a worker is closed after a long wait") for $single, $exec;
	is("@{ at_leader()->call(HMGET => $role, qw(single exec)) }", 'new new', '... and overwrites no newer value');
}

$cluster->wait_settled;
my $leader = $cluster->wait_leader;
my ($resets, $pops, $closes, $half_closes, $observer) = workers($leader, 5);
my $ids = join '|', map { $_->call(qw(CLIENT ID)) } $resets, $pops, $closes;
$observer->call(qw(RPUSH jobs only));
my ($consensus) = @{ $leader->children->{consensus} };
kill 'STOP', $consensus; # so the leader cannot step down before it has logged the writes
cut_off($leader);
for ([ $resets, 'SET value old' ], [ $pops, 'BRPOP jobs 0' ], [ $closes, 'INCR again' ],
	[ $half_closes, 'INCR half' ]) {
	my $before = $cluster->stats($leader)->{'log.inserted'};
	send_line(@$_);
	poll_until(sub { $cluster->stats($leader)->{'log.inserted'} > $before }, 60, "$_->[1] to be in the log");
}
kill 'CONT', $consensus;
my $next = at_leader(not => [$leader]);
setsockopt $resets->socket, SOL_SOCKET, SO_LINGER, pack 'ii', 1, 0;
close $_->socket for $resets, $pops, $closes;
shutdown $half_closes->socket, 1;
$next->call(qw(SET value new));
$next->call(qw(INCR again));
$cluster->heal;
$cluster->wait_settled;
poll_until(sub { $observer->call(qw(CLIENT LIST)) !~ /^id=(?:$ids) /m }, 60, 'the connections to end');
is($observer->call(qw(GET value)), 'new', 'a deposed leader does not repeat the write of a connection that was reset');
is($observer->call(qw(LLEN jobs)), 1, '... nor the blocking pop of one that was closed');
is($observer->call(qw(GET again)), 1, '... nor a write that its client has sent again elsewhere after a close');
like($half_closes->answer, qr/\A-ERR outcome unknown/, 'a client that still reads gets an error');

# A library that times out closes its connection in the ordinary way, without a reset.
for my $role (qw(leader follower)) {
	$cluster->wait_settled;
	my $node = $role eq 'leader' ? $cluster->wait_leader : ($cluster->followers)[0];
	my ($leaves, $stays, $unanswered) = workers($node, 3);
	my $unanswered_id = $unanswered->call(qw(CLIENT ID));
	send_line($unanswered, $_) for 'CLIENT REPLY OFF', "SET unanswered:$role early";
	poll_until(sub { $stays->call(EXISTS => "unanswered:$role") }, 60, 'the answers to be turned off');
	my $id = $leaves->call(qw(CLIENT ID));
	$cluster->stop($node);
	send_line($leaves, "SET frozen:$role old");
	send_line($stays, "INCR patient:$role");
	send_line($unanswered, "SET unanswered:$role last");
	close $_->socket for $leaves, $unanswered;
	at_leader(of => [ grep { $_ != $node } $cluster->nodes ])->call(SET => "frozen:$role", 'new');
	sleep 4;    # A shorter pause does not count as a standstill.
	$cluster->cont($node);
	is($stays->answer, ":1\r\n", "$role: after a standstill, a client that has waited gets its answer");
	poll_until(sub { $stays->call(qw(CLIENT LIST)) !~ /^id=(?:$id|$unanswered_id) /m }, 60, 'the closed ones to end');
	is($stays->call(GET => "frozen:$role"), 'new', '... and one that has left overwrites no newer value');
	is($stays->call(GET => "unanswered:$role"), 'last', '... but one that expects no answers has given up nothing');
}

$cluster->no_crashes;
$cluster->stop_node($_) for $cluster->nodes;
done_testing;
