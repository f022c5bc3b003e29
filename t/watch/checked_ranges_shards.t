#!/usr/bin/perl
#
# checked_ranges_shards.t - checked ranges through a follower, across a failover, and when they move to another shard.
#
# Why so: the check is made by one leader, but the range was read earlier, perhaps at another node. A shard that has
# given a range away no longer sees writes into it, so it must not vouch for it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP;
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Proto qw(:all);
use Kvd::Shards;

sub seen
{
	my ($client, %range) = @_;
	my $r = $client->count(%range);
	return check_range(%range, snapshot => $r->{snapshot}, keys => $r->{count});
}

sub commit
{
	my ($client, $key, $check, %o) = @_;
	return $client->batch([ op(kind => 'put', key => $key, value => 'v'), $check ], checks => 1, %o);
}

say_why('another leader checks what the first one has shown');
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0,
	settings => { follower_requests => 'forward' })->start;
my $leader = $cluster->wait_leader;
my ($follower) = $cluster->followers;
my $c = $follower->client;
$c->put("$_/1", 'v') for qw(p q);
my %check = map { $_ => seen($c, start => "$_/", end => "${_}0") } qw(p q);
$c->put('q/2', 'v');
is(commit($c, 'result', $check{p})->{status}, 'OK', 'through a follower');
is($cluster->kvctl('cluster', 'transfer', $follower->name)->{code}, 0, 'the follower becomes the leader');
$cluster->wait_settled;
is(join(' ', map { commit($c, 'result', $check{$_})->{status} } qw(p q)), 'OK CONDITION_FAILED',
	'only the range that has changed is a conflict');
$cluster->wait_same;
$cluster->stop_node($_) for $cluster->running;

say_why('hashed keys: a range lies within one tag');
my $shards = Kvd::Shards->new(2)->start;
my ($node) = $shards->nodes;
my ($tag, $i) = ('', 0);
$tag = 't' . $i++ while Kvd::Shards::slot($tag) < 1000 || Kvd::Shards::slot($tag) >= 3000;
my $stays = $shards->key_of('a');
$stays = $shards->key_of('a') while Kvd::Shards::slot($stays) >= 1000 && Kvd::Shards::slot($stays) < 3000;
my $far = $shards->key_of('b');

sub script { return $node->kvctl({ stdin => join "\n", 'begin', @_, 'commit', '' }) }
for my $own ($tag, $far) {
	my $r = script("count {$own}:", "put {$own}:1 v", "scan {$own}:");
	like("$r->{code} $r->{out}", qr/\A0 0\n0\n\{\Q$own\E\}:1\tv\n\d+\n\z/, "kvctl, in the shard of $own");
}
for my $lines ([ "count {$tag}:", "get $far" ], [ "count {$tag}:", "put $stays v" ]) {
	my $r = script(@$lines);
	like("$r->{code} $r->{err}", qr/\A[1-9].*\{tag\}/s, "refused: @$lines");
}
for my $read ([ "count ''", qr/^2$/m ], [ "scan --keys ''", qr/^\{\Q$far\E\}:1$/m ], [ "scan {$far}:", qr/:1\tv$/m ]) {
	my @first = $read->[0] =~ /\{/ ? "count {$tag}:" : ();
	my $r = script(@first, $read->[0] =~ s/ ''//r, "put {$tag}:1 v");
	like("$r->{code} $r->{err}", qr/\A2 .*outside the transaction/, "a read outside is refused: $read->[0]");
	$r = script(@first, "$read->[0] --yes", "put {$tag}:1 v");
	like($r->{out}, $read->[1], '... and has its result with --yes');
}

sub http
{
	my $r = Kvd::Http->new($node->port)->ask(POST => '/v1/txn', body => encode_json({ then => [@_] }),
		fields => ['Content-Type: application/json']);
	return $r->{code} == 200 || $r->{code} == 307 ? $r->{code} : decode_json($r->{body})->{error};
}
is(http({ count => { prefix => "{$tag}:" } }, { del => "{$tag}:2" }), 200, 'HTTP');
is(http({ count => { prefix => "{$far}:" } }), 307, '... sends the client to the other shard');
is(http({ count => { prefix => 'a' } }), 'CROSS_SHARD', '... refuses a range of several slots');
is(http({ count => { prefix => "{$tag}:" } }, { del => $stays }), 'CROSS_SHARD', '... and a key of another slot');

say_why('a move is a conflict');
Kvd::Shards::without_movers($node);
$c = $node->client(forwarded => 1);
my $check = seen($c, start => "{$tag}:", end => "{$tag};");
my @stamp = (stamp => [ $c->session_open->{session}, 1, 1 ]);
my $first = commit($c, "{$tag}x", $check, @stamp);
is(commit($c, $stays, $check)->{status}, 'OK', 'the range is unchanged');
my %move = (other => 2, slots => [ 1000, 3000 ], move => 1, attempt => 5);
poll_until(sub { # a freeze may end by itself
	Kvd::Shards::step($c, 'OUT', %move);
	my $freeze = Kvd::Shards::step($c, 'FREEZE', %move)->{freeze};
	Kvd::Shards::step($c, 'GONE', %move, position => $freeze)->{state} eq 'GONE';
}, 30, 'the range to leave');
is(commit($c, $stays, $check)->{status}, 'CONDITION_FAILED', 'now it is another shard\'s');
is(commit($c, "{$tag}x", $check)->{status}, 'WRONG_SHARD', 'a write that has moved with it is sent on');
is(commit($c, "{$tag}x", $check, @stamp)->{version}, $first->{version}, 'a repeat still gets its first answer');

Kvd::Shards::stop($shards->nodes);
done_testing;
