#!/usr/bin/perl
#
# live_sizes.t - a size limit counts what the user has, and not what waits for the sweeper (rule Z9).
#
# Why so: the sweeper is switched off, so that each writer outruns it. The right size is the one that remains after it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Limits;
use Kvd::Parts;
use Kvd::Rdb qw(must);
use Kvd::Redis;
use Kvd::StopPoint;

use constant { KB => 1024, MB => 1 << 20, IN_RECORD => 100, STAGED => 500 };

$ENV{KVD_TEST_TYPE_LIMITS} = '4,64,512,8,8,400';
my $no_sweeper = Kvd::StopPoint->new(sweep => 'any');
my $cluster = Kvd::Cluster->new->start;
my ($leader, $r);

sub connect_to_follower
{
	$leader = $cluster->wait_leader;
	$r = Kvd::Redis->new(($cluster->followers)[0]->port);
	return;
}

sub restart
{
	$cluster->stop_node($leader);
	$cluster->start_node($leader);
	return connect_to_follower();
}

sub size { return limit_of($r, 'c:')->{size} }
sub errors { return join '', grep {/^-/m} $r->ask(@_) }
sub multi { return (['MULTI'], @_, ['EXEC']) }

# The requests that add $n elements with so many bytes in all.
sub adding
{
	my ($type, $key, $n, $bytes) = @_;
	my @e = map { sprintf '%0*d', $bytes / $n, $_ } 1 .. $n;
	return map { [ 'XADD', $key, '*', f => $_ ] } @e if $type eq 'stream';
	return ([ 'SET', $key, 'v' ], [ 'APPEND', $key, join '', @e ]) if $type eq 'string';
	return [ $type eq 'list' ? 'RPUSH' : 'SADD', $key, @e ] if $type eq 'list' || $type eq 'set';
	return [ $type eq 'hash' ? 'HSET' : 'ZADD', $key, map { ($_, $e[ $_ - 1 ]) } 1 .. $n ];
}

sub trimming
{
	my ($type, $key, $n) = @_;
	return $type eq 'list' ? [ 'LTRIM', $key, -$n, -1 ] : [ 'XTRIM', $key, MAXLEN => $n ];
}

# The limit gets some pages, what the requests add, and so much room.
sub begin_with
{
	my ($kind, $room, @requests) = @_;
	set_limit($r, 'c:', $kind, 64 * MB);
	must($r, ['FLUSHDB'], @requests);
	fill_prefix($r, 'c:page', 1, 20, KB);
	set_limit($r, 'c:', $kind, size() + $room);
	return;
}

sub fits
{
	my ($what, @requests) = @_;
	my $evicted = limit_of($r, 'c:')->{evicted};
	return is(errors(@requests) . (settled_limit($r, 'c:')->{evicted} - $evicted), '0', $what);
}

connect_to_follower();
say_why('A collection that is replaced makes room for its successor.');
for my $case ([ cache => IN_RECORD ], [ quota => STAGED ]) {
	my ($kind, $n) = @$case;
	for my $type (@TYPES, 'string') {
		my @add = adding($type, 'c:a', $n, 64 * KB);
		my %store = (set => [qw(SUNIONSTORE c:a other)], zset => [qw(ZUNIONSTORE c:a 1 other)],
			list => [qw(SORT other BY nosort STORE c:a)]);
		my $what = "a $type in a $kind";
		begin_with($kind, 16 * KB, @add, [qw(COPY c:a other)]);
		fits("$what: RENAME", [qw(RENAME c:a c:b)], [qw(RENAME c:b c:a)]);
		fits("$what: COPY", [qw(COPY other c:a REPLACE)]);
		fits("$what: RESTORE", ([ qw(RESTORE c:a 0), $r->call(qw(DUMP other)), 'REPLACE' ]) x 2);
		fits("$what: STORE", $store{$type}) if $store{$type};
		fits("$what: DEL in MULTI", multi([qw(DEL c:a)], @add));
		like(errors([qw(COPY c:a c:b)]), qr/\A-OOM/, "$what: a second one is refused") if $kind eq 'quota';
		fits("$what: FLUSHDB in MULTI", multi(['FLUSHDB'], adding($type, 'c:b', $n, 64 * KB)));
		fits("$what: SET", [ qw(SET c:b), 'v' x (60 * KB) ]);
	}
}

say_why('Trimmed elements stop counting at once.');
for my $case ([ cache => STAGED ], [ quota => IN_RECORD ]) {
	my ($kind, $n) = @$case;
	for my $type (qw(list stream)) {
		my @add = adding($type, 'c:a', $n, 64 * KB);
		my $what = "a $type in a $kind";
		begin_with($kind, 16 * KB, @add);
		fits("$what: capped in MULTI", multi(@add, trimming($type, 'c:a', $n))) for 1, 2;
		fits("$what: capped", trimming($type, 'c:a', 5), @add) for 1, 2;
		fits("$what: renamed after a trim", trimming($type, 'c:a', $n / 2), [qw(RENAME c:a c:b)],
			[qw(COPY c:b c:a)]);
		is(contents($r, 'c:a') =~ s/:.*//r, "$type of " . $n / 2, "$what: the copy is whole");
		like(errors(multi(@add, trimming($type, 'c:a', $n))), qr/^-OOM/m, "$what: a trim frees no more than it removes")
			if $kind eq 'quota';
	}
}

say_why('A new leader carries the saved size, while its scan is still within the first list.');
sub carried
{
	my $metrics = Kvd::Http->new($leader->port)->ask(GET => '/metrics')->{body};
	return ($metrics =~ /^kvd_limit_used_bytes\{limit="0:c:"\} (\d+)/m)[0];
}
begin_with(quota => MB, adding(list => 'c:a', 300, 3 * MB), map { adding($_, "c:$_", 50, 5 * KB) } @TYPES);
must($r, trimming(stream => 'c:stream', 30));
my $before = size();
restart();
poll_until(sub { carried() }, 60, 'the saved size');
my $saved = carried();
must($r, [qw(RENAME c:hash c:moved)], [qw(DEL c:set c:stream)], [qw(SET c:zset v)], trimming(list => 'c:list', 5));
ok(poll_until(sub { carried() < $saved - 25 * KB }, 60, 'the size to fall'), 'what is removed leaves the size');
my $after = size();
cmp_ok($after, '<', $before - 25 * KB, 'the scan agrees');

say_why('The sweeper changes no size.');
must($r, trimming(list => 'c:a', 10));
$after = size();
cmp_ok($after, '<', 200 * KB, 'a large list is trimmed');
restart();
is(size(), $after, 'a new leader finds the same size');
$no_sweeper->release;
poll_until(sub { wait_swept($leader) >= 290 }, 60, 'the sweeper');
is(size(), $after, 'it stays when the sweeper has run');
restart();
is(size(), $after, '... and a new scan agrees');

say_why('A trim that is too large for one step has the limit scanned again.');
$cluster->stop_node($_) for $cluster->nodes;
$no_sweeper = Kvd::StopPoint->new(sweep => 'any');
$ENV{KVD_TEST_BOUNDS_SHIFT} = 8;
$r = Kvd::Redis->new(Kvd::Test->new('small')->init->start->port);
begin_with(quota => KB, adding(list => 'c:a', 3000, 300 * KB));
fits('a writer reads all that it frees', [qw(RENAME c:a c:b)]);
must($r, trimming(list => 'c:b', 10));
cmp_ok(size(), '<', 25 * KB, 'the trimmed elements do not count');

done_testing;
