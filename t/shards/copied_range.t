#!/usr/bin/perl
#
# copied_range.t - a range moves to another shard step by step, while it is written to.
#
# Why so: at the end the new shard has to have exactly what the old one had. What is deleted, has expired or was
# overwritten after it was copied must not come back, also if the old shard's tables have forgotten it meanwhile, or the
# new shard has crashed.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Proto qw(:all);
use Kvd::Shards;

use constant { FROM => 1000, TO => 3000, MOVE => 4, SHARD_COPY => 2, COPY => 4, NOBODY => 99 };

my $shards = Kvd::Shards->new(2, snapshot_retention => 0, history_retention => 0, blob_threshold => '64kB')->start;
my ($old, $new) = $shards->nodes;
my $c = $old->client(forwarded => 1);
my $source = $old->client(forwarded => 1);
my $target = $new->client(forwarded => 1);
my $cuts = join '', map { "\2" . pack 'n', $_ } FROM, TO;

sub at_source { return Kvd::Shards::step($source, shift, other => 2, move => MOVE, slots => [ FROM, TO ], @_) }
sub at_target { return Kvd::Shards::step($target, shift, other => NOBODY, move => MOVE, slots => [ FROM, TO ], @_) }

# --- what is written: %want is what there has to be at the end ----------------------------------------
my (%want, @keys, $tag);
for my $i (0 .. 6000) {
	my $slot = Kvd::Shards::slot("k$i");
	push @keys, "k$i" if $slot >= FROM && $slot < TO;
}
$tag = "{$keys[0]}"; # keys of one slot: a range of them can be deleted at once

sub put
{
	my ($key, $value, %o) = @_;
	my $r = $c->put($key, $value, %o);
	die "PUT $key: $r->{status}\n" if $r->{status} ne 'OK';
	$want{$key} = $value;
	return;
}

sub drop
{
	$c->delete($_)->{status} eq 'OK' or die "DELETE $_\n" for @_;
	delete @want{@_};
	return;
}

# Brief keys expire before anybody looks again.
sub expire
{
	put($_, 'brief', ttl => 1) for @_;
	for my $key (@_) {
		poll_until(sub { $c->get($key)->{status} eq 'NOT_FOUND' }, 10, "$key to expire");
	}
	delete @want{@_};
	return;
}

# --- copying -------------------------------------------------------
my ($attempt, $since, $ranges, $begun, $copied, $last) = (0, 0, 0, 0, 0, '');

# The new shard's own mover takes up whatever comes. It does not find the shard that this is said to come from, and
# leaves the rest to us, as its attempt.
sub taken_up
{
	my ($before) = @_;
	poll_until(sub { ($attempt = at_target('KEEP')->{attempt}) > $before }, 20, 'the mover to take the range up');
	my $r = at_source('OUT', attempt => $attempt);
	is("$r->{state} $r->{attempt}", "OWNED $attempt", 'the range may be copied');
	return $r;
}

use constant LAZY_ZSETS => 2; # a flag in the field of the wait

# One page, as src/include/shard/copy.h has it. False: the pass has ended.
sub page
{
	my ($least) = @_;
	my $r = $source->call($NODE_CMD{SHARD_READ}, pack('Q<5V2', MOVE, $attempt, $copied ? $since : 0, $ranges,
			$least > $ranges ? $least : $ranges, 20_000, 5000 | LAZY_ZSETS) . $cuts . $last);
	die "SHARD_READ: $r->{status} $r->{text}\n" if $r->{status} ne 'OK';
	my ($at, $more, $len, $version);
	($at, $ranges, $version, $more, undef, $len) = unpack 'Q<3V3', $r->{payload};
	$begun ||= $at;
	$last = substr $r->{payload}, 40, $len if $len;
	($since, $begun, $copied, $last) = ($begun, 0, 1, '') if !$more;
	my $progress = pack('Q<3C', $since, $ranges, $begun, $copied) . $last;
	my $done = $target->call($NODE_CMD{SHARD_STEP}, pack('Cx3V', SHARD_COPY, 0)
			. pack('CCvQ<5', COPY, 0, 1, MOVE, $attempt, 0, $version, 0) . $cuts
			. pack('V/a', $progress) . $r->{payload});
	die "COPY: $done->{status} $done->{text}\n" if $done->{status} ne 'OK';
	return $more;
}

sub copy_pass
{
	my ($least) = @_;
	my $pages = 1;
	$pages++ while page($least);
	return $pages;
}

put($_, "old $_") for @keys;
put("$tag$_", 'tagged') for 'a' .. 'j';
put($keys[$_], chr(ord('a') + $_) x 300_000) for 1 .. 3;
put($keys[4], 'kept for long', ttl => 3_600_000);
my $r = taken_up(at_target('COMING')->{position});
$since = $ranges = $r->{keep};
at_target('WIPE', attempt => $attempt, version => 0);
at_target($_, attempt => $attempt, version => $r->{version} + 2**31) for 'NEWBASE', 'BASE';

for my $bad ('', pack('Q<5V2', (0) x 7), pack('Q<5V2', (0) x 7) . "\x41" . 'x' x 70) {
	is($source->call($NODE_CMD{SHARD_READ}, $bad)->{status}, 'BAD_REQUEST', 'no range: ' . length $bad);
}
ok(page(0), 'the first page is not all');
drop(@keys[ 10 .. 30 ]);
put($_, "new $_") for @keys[ 40 .. 60 ];
$new->kill9('walwriter');
$new->wait_restart(1);
$target = $new->client(forwarded => 1);
taken_up($attempt);
cmp_ok(copy_pass(0), '>', 3, '... but the first of several');
is($target->get($keys[5])->{status}, 'WRONG_SHARD', 'nobody sees the copy');

# Everything that is not needed any more goes from the old shard's tables.
sub forget { $source->checkpoint(compact => 1)->{status} eq 'OK' or die "CHECKPOINT\n" for 1 .. 2; return }
drop(@keys[ 70 .. 90 ]);
expire(@keys[ 100 .. 110 ]);
is($c->drop_range("${tag}c", "${tag}h")->{status}, 'OK', 'a range of keys is deleted');
delete @want{ map {"$tag$_"} 'c' .. 'g' };
put("${tag}d", 'again');
forget();
copy_pass(0);
at_source('KEEP', attempt => $attempt, position => $since);
put($keys[2], 'z' x 200_000);
drop($keys[3], $keys[120]);
forget();

# --- the switch -------------------------------------------------------
$r = at_source('FREEZE', attempt => $attempt);
is($r->{state}, 'LEAVING', 'writes wait');
copy_pass($r->{fence});
$r = at_source('GONE', attempt => $attempt, position => $r->{freeze});
is($r->{state}, 'GONE', 'the range is given away');
$r = at_target('OWN', attempt => $attempt, version => $r->{version}, time => $r->{time});
is($r->{state}, 'OWNED', '... and taken');
at_source('DROP');

# All of these slots, in one page: flags 4 and 16.
my $all = $target->call($CMD{SCAN}, read_prefix() . pack('Q<V5v2', 0, 0, 4_000_000, 20, 0, 0, FROM, TO - 1));
is($all->{status}, 'OK', 'the new shard serves it');
my $found = parse_scan($all->{payload});
my %got = map { $_->{key} => $_->{value} } @{ $found->{entries} };
is($found->{more}, 0, '... whole');
is(scalar keys %got, scalar @{ $found->{entries} }, '... each key once');
is(scalar keys %got, scalar keys %want, 'as many keys as there were');
is_deeply([ grep { !defined $got{$_} || $got{$_} ne $want{$_} } sort keys %want ], [], '... each with its last value');
cmp_ok($target->get($keys[4])->{ttl}, '>', 3_000_000, 'deadlines stay');
is($c->get($keys[5])->{status}, 'WRONG_SHARD', 'the old shard has none of them');
my $dropped = $source->stats->{'log.applied'};
poll_until(sub { $source->stats->{'snapshot.floor'} >= $dropped }, 60, 'the snapshots with the range to end');
forget();
my $stats = $source->stats;
my $bytes = 0;
$bytes += $_ for @$stats{ 'values.bytes', map {"level.$_.bytes"} 0 .. 6 };
cmp_ok($bytes, '<', 100_000, '... and no space for them');

is($_->stop, 0, 'stop') for $old, $new;
my $ops = run_command(kvd_bin('kv_waldump'), '--ops', '--format', 'tsv', $new->dir)->{out};
like($ops, qr/\tshard\tsystem\tshard\tcopy\t.*\n.*\tput\tuser\t.*\+$/m, 'kv_waldump shows pages with their step');
done_testing;
