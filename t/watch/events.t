#!/usr/bin/perl
#
# events.t - WATCH on one node: which events come, in which changes, and from which cursors.
#
# Why so: test_changes_random shows that the feed adds up. This suite shows the same through the protocol, with a client
# that is written from the document, and with the waiting that the unit test lacks.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Locks;
use Kvd::Proto qw(:all);
use Kvd::Watch;

$ENV{KVD_TEST_NO_PERIODIC_LOOK} = 1; # it would hide a lost wake-up
my $node = Kvd::Test->new('main')->init(watch_memory => '1kB')->start;
my $c = $node->client;

sub watch { return Kvd::Watch->start($node->client, @_) }
sub once { return Kvd::Watch->once($c, @_) }
sub puts { my (%o) = @{ shift() }; return map { op(kind => 'put', key => $_, value => 'v', %o) } @_ }

# --- writes ------------------------------------------------------------------------------------------------
my $first = $c->put('a/0', 'before')->{version};
my $w = watch(prefix => 'a/', previous => 1);
my $start = $w->{cursor};
cmp_ok($start, '>', $first, 'cursor 0 is now');
my $version = $c->put('a/1', 'x')->{version};
my $change = $w->change;
is("$change->{revision} $change->{events}[0]{version}", "$version $version", 'a put has its version as its revision');
cmp_ok(abs($change->{time} / 1000 - time), '<', 600, '... and a log time');
$c->put('b', 'not watched');
$c->put('a/1', 'failed', if => 'absent');
$c->delete('a/none');
$c->incr('a/n', 5) for 1, 2;
$c->batch([ op(kind => 'touch', key => 'a/1', ttl => 3_600_000) ]);
$c->delete('a/0');
is($w->text(4), 'put a/n=5; put a/n=10 was 5; put a/1=x was x; delete a/0 was before',
	'only what took effect on watched keys is an event');

my $session = $c->session_open->{session};
my @batch = ([ puts([], 'b', 'a/2', 'a/3'), op(kind => 'delete', key => 'a/2') ], stamp => [ $session, 1, 1 ]);
$version = $c->batch(@batch)->{version};
$c->batch(@batch);
my $last = $c->put('a/4', 'end')->{version};
$change = $w->change;
is(Kvd::Watch::text_of($change), 'put a/2=v, put a/3=v, delete a/2 was v', 'a batch is one change');
is($change->{revision}, $version, '... whose revision is the answer to BATCH');
is($w->text, 'put a/4=end', '... and a repeated one is none');
is($w->stop->{payload}, 'next', 'the next request ends the stream, and is answered after its last page');

# --- cursors -----------------------------------------------------------------------------------------------
is(once(prefix => 'a/', cursor => $version)->text, 'put a/2=v, put a/3=v, delete a/2',
	'a revision as a cursor includes it');
is(once(prefix => 'a/', cursor => $version + $_)->text, 'put a/4=end', "a cursor $_ inside a write counts as its end")
	for 1, 2;
is(once(key => 'a/0', cursor => 1, keys_only => 1)->text(2), 'put a/0=; delete a/0', 'cursor 1 is the beginning');
is(once(ranges => [ [ 'a/3', undef, $last ], 'a/1', 'a/1', [ 'a/1', 'a/2' ] ], cursor => $start)->text(3),
	'put a/1=x; put a/1=x; put a/4=end', 'ranges may overlap, and have cursors of their own');
$w = once(prefix => 'a/', deadline => 20);
ok(!@{ $w->{changes} } && $w->{cursor} > $last, 'without a change, the deadline brings an empty page');
$w = Kvd::Watch->new($node->client, key => 'poll', cursor => $last);
$c->put('poll', 1);
is($w->text . " $w->{ended}", 'put poll=1 1', '... and a change ends the wait');
like(once(prefix => '', cursor => 1 << 50)->failure->{text}, qr/from the future/, 'the leader refuses a future cursor');

$w = watch(key => 'quiet', progress => 20);
$version = $c->put('b', 'elsewhere')->{version};
is($w->text_until($version), '', 'the cursor of a quiet watch passes the writes of other keys');

# --- initial keys, range deletions -------------------------------------------------------------------------
is(once(prefix => 'a/', initial => 1)->text, 'put a/1=x, put a/3=v, put a/4=end, put a/n=10', 'the initial keys');
$w = watch(prefix => 'a/', initial => 1, cursor => $start);
is($w->text(2), 'put a/0=before; put a/1=x', '... are those of the cursor');
is_deeply(once(prefix => 'none/', initial => 1)->change->{events}, [], '... and come also if there are none');

my @watches = map { watch(@$_) } [ ranges => [ [ 'a/2', 'a/4' ], 'a/n', 'a/none', [ 'a/x', undef ] ] ],
	[ prefix => 'a/', expand => 1, previous => 1 ];
$c->drop_range('a/3', undef);
is($watches[0]->text, 'range a/3..a/4, range a/x.., delete a/n', 'a range deletion is cut to what is watched');
is($watches[1]->text, 'delete a/3 was v, delete a/4 was end, delete a/n was 10', '... or expanded');

# --- expiry ------------------------------------------------------------------------------------------------
$c->put('e/old', 'o', ttl => 3_600_000);
@watches = map { watch(prefix => 'e/', @$_) } [ previous => 1 ], [ no_expiry => 1 ];
$start = $watches[0]{cursor};
$c->batch([ puts([ ttl => 50 ], 'e/1', 'e/kept'), puts([], 'e/kept') ]);
$watches[0]->change;
$change = $watches[0]->change;
is(Kvd::Watch::text_of($change), 'expire e/1 was v', 'a key expires although nobody writes or reads');
cmp_ok($change->{time}, '>=', $change->{events}[0]{deadline}, '... not before its deadline');
$watches[1]->change;
$c->put('e/end', 1);
is($watches[1]->text, 'put e/end=1', 'a watch may do without expiry');
is(once(key => 'e/1', cursor => $start)->{changes}[1]{revision}, $change->{revision},
	'a later watch has it at the same place');

my @many = map { sprintf 'm/%03d', $_ } 1 .. 200;
$w = watch(prefix => 'm/');
$c->batch([ puts([ ttl => 30 ], reverse @many) ]);
$w->change;
is($w->text, join(', ', map {"expire $_"} @many), 'more deadlines than fit into watch_memory come in order');

# --- attributes and leases ---------------------------------------------------------------------------------
my $lease = lease($c, 'grant', ttl => 600_000)->{leases}[0]{id};
$w = watch(prefix => 'l/', previous => 1);
$version = $c->batch([ puts([ lease => $lease ], 'l/1', 'l/2') ])->{version};
is("@{ $w->change->{events}[1] }{qw(revision created counter lease)}", "$version $version 1 $lease",
	'a put has its attributes');
lease($c, 'revoke', id => $lease);
is_deeply([ map {"$_->{kind} $_->{key} $_->{reason} $_->{previous}{lease}"} @{ $w->change->{events} } ],
	[ map {"delete l/$_ 1 $lease"} 1, 2 ], 'the end of a lease is one change, which says why its keys are deleted');

# --- a restart ---------------------------------------------------------------------------------------------
$w = watch(prefix => 'e/');
$c->checkpoint;
$c->put('e/late', 1);
$w->change;
$_->{client}->close for @watches;
$c->close;
$node->stop('smart');
is($w->failure->{status}, 'SHUTTING_DOWN', 'an orderly stop does not wait for a watcher');
$c = $node->start->client;
is(watch(prefix => 'e/', cursor => $start)->text(4),
	'put e/1=v, put e/kept=v, put e/kept=v; expire e/1; put e/end=1; put e/late=1',
	'after a restart the same cursor gives the same changes');
is($c->stats('watch.')->{'watch.events'}, 6, 'the events are counted');

$node->stop;
done_testing;
