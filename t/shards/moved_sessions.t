#!/usr/bin/perl
#
# moved_sessions.t - what a client has begun is ended by the shard where it began, though the keys have moved.
#
# Why so: the client sends a copy of a write when no answer came. It may be late, the key may have gone, and may even be
# back. The shard that has the session knows what became of the write, or sees to it that it is never done. And only the
# shard that gave the first page of a scan can give the next one of the same moment.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Http;
use Kvd::Proto qw(:all);
use Kvd::Shards;

my $shards = Kvd::Shards->new(2)->start;
my ($node, $there) = $shards->nodes;
Kvd::Shards::without_movers($node);
my ($c, $mover) = map { $node->client(forwarded => 1) } 1 .. 2;

my ($tag, $i) = ('', 0);
$tag = 't' . $i++ while Kvd::Shards::slot($tag) < 1000 || Kvd::Shards::slot($tag) >= 3000;
my ($key, $late, $stays) = ("{$tag}a", "{$tag}b", $shards->key_of('a'));
$stays = $shards->key_of('a') while Kvd::Shards::slot($stays) >= 1000 && Kvd::Shards::slot($stays) < 3000;
my %range = (start => "{$tag}", end => "{$tag}~");

my %move = (other => 2, slots => [ 1000, 3000 ]);
sub step { my ($kind, %o) = @_; return Kvd::Shards::step($mover, $kind, %move, %o) }
sub leave
{
	my %by = (move => $_[0], attempt => 5);
	my $is;
	do { # a freeze may end by itself
		step('OUT', %by);
		$is = step('GONE', %by, position => step('FREEZE', %by)->{freeze});
	} while $is->{state} ne 'GONE';
}
sub come_back
{
	my ($move) = @_;
	step('COMING', move => $move);
	is(step('OWN', move => $move)->{state}, 'OWNED', 'the keys are back');
}
sub shown { my ($r) = @_; return "$r->{status} " . ($r->{version} || '') }

my $s = $c->session_open->{session};
is($s >> 51, 1, 'the id of a session begins with that of its shard');
is($there->client->session_open->{session} >> 51, 2, '... of another shard with another one');
my $c_there = $there->client(forwarded => 1);
is($c_there->put($shards->key_of('b'), 'x', stamp => [ $s, 1, 1 ])->{status}, 'SESSION_EXPIRED',
	'other shards do not know it');

# --- what was done before the keys went -------------------------------------------------------------------
my $put = shown($c->put($key, 'once', stamp => [ $s, 1, 1 ]));
my $incr = $c->incr("{$tag}n", 5, stamp => [ $s, 2, 1 ]);
$c->put("{$tag}x$_", '') for 1 .. 3;
my %some = (%range, start => "{$tag}x");
my $deleted = $c->delete_range(%some, stamp => [ $s, 3, 1 ]);
my $two = [ map { op(kind => 'put', key => $_, value => 'both') } $key, $stays ];
my $batch = shown($c->batch($two, stamp => [ $s, 4, 1 ]));
my $page = $c->scan(%range, limit => 1);
my $http = Kvd::Http->new($node->port);
my ($next) = $http->ask('GET', "/v1/scan?limit=1&prefix={$tag}")->{body} =~ /"next":"([^"]+)"/;
leave(1);
step('DROP', move => 1);
is(shown($c->put($key, 'once', stamp => [ $s, 1, 1 ])), $put, 'a copy is answered as the first one');
is($c->incr("{$tag}n", 5, stamp => [ $s, 2, 1 ])->{value}, 5, '... of an increment');
is($c->delete_range(%some, stamp => [ $s, 3, 1 ])->{deleted}, 3, '... of a step of DELETE_RANGE');
is(shown($c->batch($two, stamp => [ $s, 4, 1 ])), $batch, '... of a batch of which one key has gone');

# --- the next page ---------------------------------------------------------------------------------------
is($c->scan(%range)->{status}, 'WRONG_SHARD', 'a new scan goes to the other shard');
my %rest = Kvd::Client::behind($page, %range);
is($c->scan(%rest)->{entries}[0]{value}, 5, '... one that has begun goes on here, at the same moment');
is($c->count(%rest)->{count}, 1, '... and a count');
like($http->ask('GET', "/v1/scan?cursor=$next")->{body}, qr/"key":"\{$tag}n".*"end":true/s, '... by HTTP, too');
is($c->scan(%rest, read => 'local')->{entries}[0]{key}, "{$tag}n", '... and as a local read');

# --- what was not ----------------------------------------------------------------------------------------
my $r = $c->put($late, 'late', stamp => [ $s, 5, 1 ]);
is("$r->{status} $r->{detail}", 'WRONG_SHARD 1', 'a new write is refused, with the number of the move');
is($c->delete_range(%range, stamp => [ $s, 6, 1 ])->{status}, 'WRONG_SHARD', '... and a step of DELETE_RANGE');
is($c->batch($two, stamp => [ $s, 7, 1 ])->{status}, 'CROSS_SHARD', '... and a batch');
is($c->put($stays, 'x', stamp => [ $s, 8, 1 ])->{status}, 'OK', 'what stays is written');
come_back(2);
is($c->put($late, 'late', stamp => [ $s, 5, 1 ])->{status}, 'WRONG_SHARD', 'a copy that comes late stays refused');
is($c->get($late)->{status}, 'NOT_FOUND', '... and is not done');
is($c->delete_range(%range, stamp => [ $s, 6, 1 ])->{status}, 'WRONG_SHARD', '... nor is the step');
is($c->batch($two, stamp => [ $s, 7, 1 ])->{status}, 'WRONG_SHARD', '... nor the batch');
is($c->get($stays)->{value}, 'x', '... no part of it');
is($c->put($late, 'new', stamp => [ $s, 9, 1 ])->{status}, 'OK', 'a new stamp does');

# --- one that waits while the keys leave ------------------------------------------------------------------
my $id = 0;
do {
	$c->answer($id, $CMD{PUT}) if $id;
	step('OUT', move => 3, attempt => 5);
	my $frozen = step('FREEZE', move => 3, attempt => 5)->{freeze};
	$id = $c->request($CMD{PUT}, put_payload($late, 'waits', stamp => [ $s, ++$i + 10, $i ]));
	$r = step('GONE', move => 3, attempt => 5, position => $frozen);
} while $r->{state} ne 'GONE';
is($c->answer($id, $CMD{PUT})->{status}, 'WRONG_SHARD', 'a write that waited is refused');
come_back(4);
is($c->put($late, 'waits', stamp => [ $s, $i + 10, $i ])->{status}, 'WRONG_SHARD', '... for good');
is($c->stats->{'session.open'}, 1, 'only sessions are counted as such');

Kvd::Shards::stop($shards->nodes);
done_testing;
