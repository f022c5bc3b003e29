#!/usr/bin/perl
#
# arriving.t - a range that is copied to a shard is seen by nobody there before the shard has it.
#
# Why so: all of it lies in the new shard's tables by then. Whoever lists or counts keys there must not meet it, or it
# is there twice for whoever asks both shards. And a shard has clients of its own: its disk is for them first.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Proto qw(:all);
use Kvd::Http;
use Kvd::Redis;
use Kvd::Shards;

use constant KEYS => 300;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';

my ($links, %cluster) = Kvd::Shards::clusters({ election => 1000 }, a => 1, b => 3);
my ($old) = $cluster{a}->nodes;
my $new = $cluster{b}->wait_leader;
my @asked = Kvd::Cluster->between([ $cluster{b}->nodes ], [$old]); # by the new shard

my ($first, $last) = (1000, 3000);
my @moving = grep { my $s = Kvd::Shards::slot($_); $s >= $first && $s <= $last } map {"m$_"} 0 .. 20 * KEYS;
splice @moving, KEYS;
my ($here, @own) = grep { Kvd::Shards::slot($_) > 8191 } map {"o$_"} 0 .. 60;

sub ctl
{
	my ($node, @command) = @_;
	my $r = $node->kvctl(@command);
	is($r->{code}, 0, join ' ', 'kvctl', grep { !ref && length() < 30 } @command) or diag $r->{err};
	return $r->{out};
}
ctl($old, { stdin => join '', map {"put $_ value\n"} @moving, @own });

# --- all of it is copied, and the old shard still has it -----------------------------------------------
$links->set(\@asked, gate => "ask $NODE_CMD{SHARD_STEP} 8");
ctl($old, 'shard', 'move', 'b', "$first-$last");
poll_until(sub { $links->at_gate }, 60, 'all to be copied');
# The new shard expects the range now, and keeps requests for it. When the range does not come, it has to forward them.
my @plain = map { $new->client } 1, 2;
my @kept = ($plain[0]->request($CMD{PUT}, put_payload($moving[2], 'value')),
	$plain[1]->request($CMD{GET}, get_payload($moving[2])));
sub moves { my $x = $new->kvctl('shard', 'moves', '--format', 'tsv'); return $x->{code} == 0 ? $x->{out} : $x->{err} }
like(moves(), qr/^1\tmoving\ta\tb\t$first-$last\t\d+\t[1-9]\d*\t/m, 'kvctl shard moves says how far it is');

my $slot = Kvd::Shards::slot($moving[0]);
my $c = $new->client(forwarded => 1);
is($c->get($moving[0])->{status}, 'WRONG_SHARD', 'GET');
is($c->mget([ @moving[ 0, 1 ] ])->{status}, 'WRONG_SHARD', 'MGET');
# It may have it in a moment, so that a write waits; but the link is cut, and the old shard takes writes again.
is($c->put($moving[0], 'x', deadline => 20_000)->{status}, 'WRONG_SHARD', 'PUT');
for my $command (qw(SCAN COUNT)) {
	my $range = pack 'Q<V5v2', 0, 0, 0, 20, 0, 0, $slot, $slot;
	is($c->call($CMD{$command}, read_prefix() . $range)->{status}, 'WRONG_SHARD', "$command of a slot that comes");
}

my $r = Kvd::Redis->new($new->port);
$r->call('KVD', 'PASSED');
is($r->call('DBSIZE'), scalar @own, 'DBSIZE');
is_deeply([ sort @{ $r->call('KEYS', '*') } ], [ sort @own ], 'KEYS');
my ($cursor, @seen) = (0);
do {
	(my $page, $cursor) = reverse @{ $r->call('SCAN', $cursor, 'COUNT', 7) };
	push @seen, @$page;
} while ($cursor ne '0');
is_deeply([ sort @seen ], [ sort @own ], 'SCAN of Redis');
my %own = map { $_ => 1 } @own;
is(scalar(grep { !$own{ $r->call('RANDOMKEY') } } 1 .. 50), 0, 'RANDOMKEY');
is(Kvd::Http->new($new->port)->ask(GET => "/v1/kv/$moving[0]")->{code}, 307, 'HTTP');
is(ctl($new, 'count'), KEYS + @own . "\n", 'who asks both shards counts each key once');
is(scalar(() = ctl($new, 'scan', '--format', 'tsv') =~ /\n/g), KEYS + @own, '... and meets it once');

# Whoever carries on needs nothing of it once more.
$new->kill9('mover');
$links->heal;
is($plain[0]->answer($kept[0], $CMD{PUT})->{status}, 'OK', 'a write that came during a failed switch is done');
is($plain[1]->answer($kept[1], $CMD{GET})->{status}, 'OK', '... and so is a read');
Kvd::Shards::wait_moves($new);
my $logged = poll_until(sub { (map { $_->log =~ /(has the range now.*)/ } $cluster{b}->nodes)[0] }, 60, 'the log line');
like($logged, qr/; 0 kB came/, 'what was copied stays');
is($r->call('DBSIZE'), KEYS + @own, 'then they are there');
is(ctl($new, 'count'), KEYS + @own . "\n", '... and nowhere else');

# --- a disk that is nearly full --------------------------------------------------------------------------
my ($free) = `df -Pk @{[ $old->dir ]}` =~ /^\S+\s+\d+\s+\d+\s+(\d+)/m;
my $reserve = int $free * 0.8;
ctl($old, 'config', 'set', 'disk_reserve', "${reserve}kB");
poll_until(sub { $old->client->stats->{'space.needed'} >= 1024 * $reserve }, 60, 'that to be in force');
ctl($new, 'shard', 'move', 'a', "$first-$last");
poll_until(sub { moves() =~ /disk .* nearly full/ }, 60, 'the move to wait for room');
pass('a shard copies nothing that its disk has no room for');
is($old->client(forwarded => 1)->put('bar', 'x')->{status}, 'OK', '... its clients write');
is($new->client(forwarded => 1)->get($moving[0])->{value}, 'value', '... and the range stays where it was');
ctl($old, 'config', 'set', 'disk_reserve', '1MB');
Kvd::Shards::wait_moves($new);
is($old->client(forwarded => 1)->get($moving[0])->{value}, 'value', 'with room it comes');

# --- what the new shard has not stored ---------------------------------------------------------------------
# The last writes are on their way when it loses its majority. If it asked for the range now, nobody would have them.
$links->set(\@asked, gate => "ask $NODE_CMD{SHARD_STEP} 8");
ctl($old, 'shard', 'move', 'b', "$first-$last");
poll_until(sub { $links->at_gate }, 60, 'all to be copied');
is($old->client(forwarded => 1)->put($_, 'last')->{status}, 'OK', "put $_") for @moving[ 0, 1 ];
$new = $cluster{b}->wait_leader;
my ($before, @others) = ($new->log_size, $cluster{b}->followers);
$cluster{b}->stop($_) for @others;
$links->set(\@asked, hold => '-', gate => "ask $NODE_CMD{SHARD_STEP} 10");
poll_until(sub { $new->log($before) =~ /no longer leads/ }, 60, 'the leader to notice');
is_deeply([ $links->at_gate ], [], 'a shard that cannot store the last writes does not ask for the range');
$links->heal;
$cluster{b}->cont($_) for @others;
Kvd::Shards::wait_moves($new);
is($cluster{b}->wait_leader->client(forwarded => 1)->get($moving[0])->{value}, 'last', 'it comes whole');

is($_->stop, 0, $_->name . ' stops') for $old, $cluster{b}->nodes;
done_testing;
