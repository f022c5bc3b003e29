#!/usr/bin/perl
#
# moves.t - a watch follows its keys from shard to shard.
#
# Why so: test_changes_moves plays the other shard itself. Here real movers must give the target exactly the version at
# which the source hands a piece on, also after versions were raised. Hashed keys add slots to all that a watch does.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Proto qw(:all);
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Watch;

$ENV{KVD_TEST_NO_PERIODIC_LOOK} = 1; # it would hide a lost wake-up
my $shards = Kvd::Shards->new(2)->start;
my ($a_node, $b_node) = $shards->nodes;
my $tag = '{' . $shards->key_of('a') . '}';
my $slot = Kvd::Shards::slot($tag);

sub once { my ($node, %o) = @_; return Kvd::Watch->once($node->client, deadline => 1, %o) }
sub put { my ($node, @args) = @_; poll_until(sub { $node->client->put(@args)->{code} == 0 }, 30, 'a put'); return }

sub move_to
{
	my ($name) = @_;
	my $r = $a_node->kvctl('shard', 'move', $name, "$slot-$slot");
	is($r->{code}, 0, "the slot moves to $name") or diag $r->{err};
	Kvd::Shards::wait_moves($a_node);
	return;
}

poll_until(sub { !once($_, prefix => '', follows => 1)->{error} }, 30, 'history to begin') for $shards->nodes;

# --- a client that knows no pieces -------------------------------------------------------------------------
is(once($b_node, prefix => $tag)->failure->{status}, 'WRONG_SHARD', "another shard's keys are refused");
is(once($a_node, prefix => 'key')->failure->{status}, 'CROSS_SHARD', '... and so are those of several');

put($a_node, "${tag}0", 'x' x 20_000); # the source's versions are ahead, so the target has to raise its own
my $w = Kvd::Watch->start($a_node->client, prefix => $tag, previous => 1);
my $start = $w->{cursor};
put($a_node, "${tag}1", 'at a', ttl => 3_600_000);
move_to('b');
put($b_node, "${tag}1", 'at b');
is($w->failure->{status}, 'WRONG_SHARD', 'a move ends the watch');
is($w->text, "put ${tag}1=at a", '... after all changes of the source');
is(scalar @{ $w->{changes} }, 0, '... and the dropped keys are no events');
my $left = $w->{cursor};
is(once($b_node, prefix => $tag, cursor => $left - 1)->failure->{status}, 'WRONG_SHARD',
	'an earlier cursor is sent back');
is(once($b_node, prefix => $tag, cursor => $left, previous => 1)->text, "put ${tag}1=at b was at a",
	'the last cursor goes on at the target, without the copies');

# --- pieces ------------------------------------------------------------------------------------------------
move_to('a');
put($a_node, "${tag}1", 'at a again');
my ($version, @route) = ($start);
for my $node ($a_node, $b_node, $a_node) {
	my $stream = Kvd::Watch->start($node->client, prefix => $tag, follows => 1, pieces => [ [ '', $version ] ]);
	$stream->read_until(sub { !$stream->{page}{more} });
	my ($piece) = @{ $stream->{page}{pieces} };
	$version = $piece->{version};
	push @route, Kvd::Watch::text_of(@{ $stream->{changes} }) . " ($piece->{state} $piece->{shard})";
}
is_deeply(\@route, [ "put ${tag}1=at a (handed_on 2)", "put ${tag}1=at b (handed_on 1)",
	"put ${tag}1=at a again (here 0)" ],
	'an old cursor follows the keys there and back');
my ($piece) = @{ once($b_node, prefix => $tag, follows => 1, cursor => $start)->{page}{pieces} };
is("$piece->{state} $piece->{shard} $piece->{version}", "earlier 1 $start", 'a later owner names the source');

# --- a range in all slots ----------------------------------------------------------------------------------
my @keys = sort map { $shards->key_of('b') } 1 .. 20;
put($b_node, $_, 1) for @keys, map {"{$_}other"} @keys;
$w = Kvd::Watch->start($b_node->client, prefix => 'key', follows => 1, initial => 1, page => 300);
is_deeply([ sort map { $_->{key} } @{ $w->change->{events} } ], \@keys, 'a shard sends its initial keys of all slots');
is_deeply([ map { $_->{state} } grep { $_->{version} == 0 } @{ $w->{page}{pieces} } ], ['elsewhere'],
	"... and gives no version to the other shard's pieces");
put($b_node, $keys[0], 2, ttl => 20);
is($w->text(2), "put $keys[0]=2; expire $keys[0]", 'events come without their slots');
# So many keys are flushed by range deletions.
$b_node->client->batch([ map { op(kind => 'put', key => "{$keys[0]}$_", value => '') } 1 .. 1001 ]);
is(Kvd::Redis->new($b_node->port)->call('FLUSHALL'), 'OK', 'the shard deletes all its keys');
is_deeply([ sort map {"$_->{kind} $_->{key}"} @{ $w->change->{events} } ], [ map {"delete $_"} @keys[ 1 .. $#keys ] ],
	'... which is reported key by key, because the range has keys of other shards, too');

$_->stop for $shards->nodes;
done_testing;
