#!/usr/bin/perl
#
# limits.t - WATCH with large changes, slow watchers, old cursors and bad requests.
#
# Why so: other stores have lost events when a slow watcher met a compaction, dropped the deletion at the compacted
# revision, left out previous values, or kept gigabytes for a watcher that did not read.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Proto qw(:all);
use Kvd::Watch;

$ENV{KVD_TEST_NO_PERIODIC_LOOK} = 1; # it would hide a lost wake-up
my $node = Kvd::Test->new('main')->init->start;
my $c = $node->client;

sub watch { return Kvd::Watch->start($node->client, @_) }
sub once { return Kvd::Watch->once($c, @_) }

# kvctl computes checksums faster than the client of the tests.
sub put_large
{
	my ($key, $value) = @_;
	my $r = $node->kvctl({ stdin => $value }, 'put', '-x', $key);
	die "put $key: $r->{err}" if $r->{code} != 0;
	return;
}

# --- fragments ---------------------------------------------------------------------------------------------
my @keys = map { sprintf 'f/%04d', $_ } 1 .. 1000;
my $version = $c->batch([ map { op(kind => 'put', key => $_, value => 'v') } @keys ])->{version};
$c->drop_range('f/', 'f0');
for my $case ([ 'a batch', 'put', cursor => $version ], [ 'the initial keys',
	'put', cursor => $version + 1, initial => 1 ],
	[ 'an expanded range deletion', 'delete', cursor => $version + 1, expand => 1 ]) {
	my ($name, $kind, %o) = @$case;
	my $w = once(prefix => 'f/', page => 4096, %o);
	is_deeply([ map {"$_->{kind} $_->{key}"} @{ $w->change->{events} } ], [ map {"$kind $_"} @keys ],
		"$name: one change");
	cmp_ok($w->{pages}, '>', 10, '... in many fragments');
}

my $key = 'k' x 65536;
my $w = watch(key => $key, previous => 1);
put_large($key, $_ x 16_777_216) for 'a', 'b';
$w->change;
my ($event) = @{ $w->change->{events} };
ok($event->{value} eq 'b' x 16_777_216 && $event->{previous}{value} eq 'a' x 16_777_216,
	'the largest value comes with its previous one, although no frame holds both');

$w = watch(ranges => [ map {"r/$_"} 1 .. 65536 ]);
$c->put("r/$_", 1) for 0, 65536;
is($w->text, 'put r/65536=1', 'a watch has 65,536 ranges');

# --- compaction --------------------------------------------------------------------------------------------
my $put = $c->put('c', 'old')->{version};
my $deleted = $c->delete('c')->{version};
my $idle = watch(key => 'idle', progress => 600_000);
is($c->compact($deleted)->{status}, 'OK', 'history is compacted up to a deletion');
$c->checkpoint;
is(once(key => 'c', cursor => $deleted, previous => 1)->text, 'delete c was old', '... which is still an event');
my $error = once(key => 'c', cursor => $put)->failure;
is($error->{status}, 'SNAPSHOT_GONE', 'an older cursor is too old');
is(once(key => 'c', cursor => $error->{detail})->text, 'delete c', '... and the error names the lowest that works');

# --- a watcher that does not read --------------------------------------------------------------------------
use constant { VALUES => 40, MB => 1 << 20 };
my $slow = watch(prefix => 's/');
my $quick = watch(prefix => 's/', keys_only => 1);
my $pid = $node->backend_of($slow->{client});
put_large("s/$_", 'v' x MB) for 1 .. VALUES;
is($quick->text(VALUES), join('; ', map {"put s/$_="} 1 .. VALUES),
	'a stalled watcher holds up no writer and no other watcher');
SKIP: {
	my ($kb) = (eval { slurp("/proc/$pid/status") } // '') =~ /^RssAnon:\s+(\d+)/m;
	skip 'no figure of private memory, or a sanitizer keeps what is freed', 1
		if !$kb || kvd_bin('kvd') =~ /address|thread/;
	cmp_ok($kb * 1024, '<', VALUES / 2 * MB, '... and keeps no backlog in memory');
}
is($c->compact(0)->{status}, 'OK', '... nor history');
is($c->checkpoint(compact => 1)->{status}, 'OK', '... nor a pin');
is($slow->failure->{status}, 'SNAPSHOT_GONE', 'it is told so in its stream');
is_deeply([ map { $_->{events}[0]{key} } @{ $slow->{changes} } ], [ map {"s/$_"} 1 .. @{ $slow->{changes} } ],
	'... after changes without a gap');
is($c->stats('watch.')->{'watch.too_old'}, 2, '... which is counted');
$c->put('idle', 1);
is($idle->text, 'put idle=1', 'a watcher that had nothing to read goes on, although its last cursor is too old');

# --- bad requests ------------------------------------------------------------------------------------------
my $good = Kvd::Watch::payload(key => 'k');
for my $case (
	[ 'no payload', BAD_REQUEST => payload => '' ],
	[ 'a byte too few', BAD_REQUEST => payload => substr $good, 0, -1 ],
	[ 'a byte too many', BAD_REQUEST => payload => "$good." ],
	[ 'an unknown flag', BAD_REQUEST => payload => "\0\1" . substr $good, 2 ],
	[ 'too many ranges', BATCH_TOO_LARGE => payload => substr($good, 0, 24) . pack 'VV', 65537, 0 ],
	[ 'no range', BAD_REQUEST => ranges => [] ],
	[ 'an empty key', BAD_REQUEST => key => '' ],
	[ 'a long key', KEY_TOO_LARGE => key => "$key." ],
	[ 'swapped bounds', BAD_REQUEST => ranges => [ [ 'b', 'a' ] ] ],
	[ "initial keys and a range's own cursor", BAD_REQUEST => ranges => [ [ 'a', 'b', 9 ] ], initial => 1 ],
	[ 'pieces without their flag', BAD_REQUEST => key => 'k', pieces => [ [ '', 0 ] ] ],
	[ 'pieces out of order', BAD_REQUEST => key => 'k', follows => 1, pieces => [ [ '', 0 ], [ 'b', 0 ], [ 'a', 0 ] ] ])
{
	my ($name, $status, %o) = @$case;
	is(once(%o)->failure->{status}, $status, "$name: $status");
}

$node->stop;
done_testing;
