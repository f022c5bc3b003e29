#!/usr/bin/perl
#
# lost_answers.t - a blocking pop that a follower forwards gets its element, although the leader's answer is lost.
#
# Why so: the element has left its list, so it is lost if the client is not told. A proxy holds the answer back until
# the pop is committed. Then the connection breaks, or the leader is killed. The next element must stay in the list.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Socket::INET;
use Kvd::Cluster;
use Kvd::Proxy;
use Kvd::Redis;
use Kvd::Test;

# Nodes forward to the advertised addresses. They cannot go around the proxy, since 127.0.0.2 takes no clients.
plan skip_all => 'there is no address 127.0.0.2' if !IO::Socket::INET->new(LocalAddr => '127.0.0.2', Listen => 1);
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, steady => 1, election => 3000);
my $links = Kvd::Proxy->start(map { ($_->name => "127.0.0.1:$_->{client_port}") } $cluster->nodes);
$_->{settings} = { advertise_address => '127.0.0.1:' . $links->port($_->name) } for $cluster->nodes;
$_->{host} = '127.0.0.2' for $cluster->nodes;
my ($leader, $follower) = ($cluster->start->wait_leader, $cluster->followers);
wait_for_channels($cluster->nodes);
my $link = $leader->name;
my ($direct, $worker) = map { Kvd::Redis->new($_->port) } $leader, $follower;

sub said { my ($c, $line) = @_; return Kvd::Redis::as_line($c->ask([ split / /, $line ])) }

# The worker sends a command over a link that is open already, and that holds one direction back.
sub send_held
{
	my ($direction, $line) = @_;
	$worker->call('DBSIZE');
	$links->set($link, hold => $direction);
	$worker->send_bytes(Kvd::Redis::encoded(split / /, $line));
	return;
}

sub wait_until { my ($line, $wanted) = @_; return poll_until(sub { said($direct, $line) =~ $wanted }, 60, $line) }

sub answer_after_cut
{
	$links->cut($link);
	$links->heal;
	return substr +($worker->lines(1))[0], 0, 200;
}

said($direct, $_) for 'RPUSH list a b c d e', 'ZADD zset 1 a 2 b', 'XGROUP CREATE stream g 0 MKSTREAM',
	map {"XADD stream $_ f v"} 1, 2;
for (
	[ 'BLPOP list 0', 'list a', 'LLEN list', 4 ],
	[ 'BRPOPLPUSH list taken 0', 'e', 'LLEN list', 3 ],
	[ 'BZPOPMIN zset 0', 'zset a 1', 'ZCARD zset', 1 ],
	[ 'XREADGROUP GROUP g c COUNT 1 BLOCK 0 STREAMS stream >', 'stream 1-0 f v', 'XPENDING stream g', '1 1-0 1-0 c 1' ])
{
	my ($pop, $answer, $look, $left) = @$_;
	send_held('back', $pop);
	wait_until($look, qr/\A$left\z/);
	is(answer_after_cut(), $answer, "the connection breaks: $pop");
	is(said($direct, $look), $left, '... is done once');
}

$direct->call(qw(RPUSH large), 'x' x 1_100_000, 'next');
send_held('back', 'BLPOP large 0');
wait_until('LLEN large', qr/\A1\z/);
like(answer_after_cut(), qr/\Alarge xxx/, 'a large answer is found, too');
is(said($direct, 'LLEN large'), 1, '... and the pop is not repeated');

send_held('there', 'BRPOP large 0');
poll_until(sub { Kvd::Redis->new($follower->port)->call(qw(INFO commandstats)) =~ /^cmdstat_brpop:/m }, 60, 'BRPOP');
is(answer_after_cut(), 'large next', 'a pop that has not arrived is sent again');

# A follower waits 10 seconds for a leader. The link heals before that, whether it has noticed the end or not.
said($direct, 'RPUSH jobs a');
for my $case ([ 'BLPOP jobs 0', 'LLEN jobs', 1 ],
	[ 'XREADGROUP GROUP g c BLOCK 0 STREAMS stream >', 'XPENDING stream g', '1 1-0 1-0 c 1' ])
{
	my ($pop, $look, $left) = @$case;
	my $leaves = Kvd::Redis->new($follower->port);
	my $id = $leaves->call(qw(CLIENT ID));
	my $has_ended = sub { $worker->call(qw(CLIENT LIST ID), $id) eq '' };
	$links->set($link, state => 'reset');
	$leaves->send_bytes(Kvd::Redis::encoded(split / /, $pop));
	shutdown $leaves->socket, 1;
	my $heals_at = Kvd::Test::now() + 7;
	poll_until(sub { $has_ended->() || Kvd::Test::now() > $heals_at }, 60, 'the time to heal');
	$links->heal;
	poll_until($has_ended, 60, 'the end of the connection');
	is(said($direct, $look), $left, "a client that has closed while no leader could be reached takes nothing: $pop");
}

my $ticket = sub { 'f' x 32 . sprintf '%016x', $_[0] };
is(said($direct, 'KVD RECALL ' . $ticket->(2) . ' BLPOP list 0'), 'NOTDONE', 'a try is recalled before it arrives');
like(said($direct, 'KVD TRY FIRST' . $ticket->($_) . ' BLPOP list 0'), qr/no longer waits/, '... and refused') for 1, 2;
like(said($direct, 'KVD RECALL ' . $ticket->(1) . ' BLPOP list 0'), qr/not stored/, 'an older answer is not known');

send_held('back', 'BLPOP list 0');
wait_until('LLEN list', qr/\A2\z/);
$cluster->kill9($leader);
$links->cut($link);
is(($worker->lines(1))[0], 'list b', 'the leader is killed: the next one has the answer');
is(said($worker, 'LRANGE list 0 -1'), 'c d', '... and the other elements');
$cluster->stop_node($_) for $cluster->running;
done_testing;
