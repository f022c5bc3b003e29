package Kvd::Paths;

=head1 NAME

Kvd::Paths - starts nodes that take certain shortcuts, and asserts that they have taken them

=head1 SYNOPSIS

  for my $path (@Kvd::Paths::SHORT) {
      my $node = Kvd::Paths::start($path, Kvd::Test->new($path->{id})->init);
      ...
      Kvd::Paths::was_taken($path, Kvd::Paths::counters($node->client));
  }

=head1 DESCRIPTION

A path has the C<words> for KVD_TEST_PATHS, the shortcuts that it C<lacks>, and two shares of a suite's effort:
C<weight> for Redis and HTTP, and C<own_weight> for the protocols whose connections have their own backends.
C<share(PATH, N)> is its part of N rounds of Redis or HTTP. If it C<pools>, a suite gives its clients
L<Kvd::Neighbours>. C<$REFERENCE> has no shortcut, and C<$FORCED> takes the rare ways now and then, by the suite's seed.
C<words(PATH)> includes that seed. doc/dev/testing.md explains the words.
C<$FORCED> and C<$BUSY> store even tiny strings
in chunks.

C<was_taken> is one test. The counters of the shortcuts that the path lacks must be 0. All other counters of the server
must have risen, so a new shortcut fails until the suites reach it. Further arguments name the shortcuts that the
requests of a suite cannot take.

=cut

use strict;
use warnings;
use List::Util qw(sum);
use POSIX qw(ceil);
use Test::More ();
use Kvd::Test ();

our $REFERENCE = { id => 'reference', name => 'node without shortcuts', words => 'none', lacks => qr/./ };
our $BUSY = { id => 'busy', name => 'busy node', words => 'busy no-pool', lacks => qr/\Apool\z/, weight => 1,
	own_weight => 3 };
our $POOLED = { id => 'pooled', name => 'node that pools', words => 'no-delegate', pools => 1,
	lacks => qr/\A(?:delegate|predict)\z/, weight => 7, own_weight => 1 };
our $FORCED = { %$POOLED, id => 'forced', name => 'node that is forced onto rare ways', weight => 8, own_weight => 0,
	words => 'no-delegate strict cold budget yield wake refuse' };

our @SHORT = (
	$BUSY,
	{ id => 'behind', name => 'busy node that does not run ahead', words => 'busy no-ahead no-pool',
		lacks => qr/\A(?:ahead|predict|pool)\z/, weight => 1, own_weight => 1 },
	{ id => 'quiet', name => 'quiet node', words => 'no-delegate no-pool',
		lacks => qr/\A(?:delegate|predict|pool)\z/, weight => 1, own_weight => 1 },
	$POOLED,
	$FORCED,
);

sub share { my ($path, $n) = @_; return ceil($n * $path->{weight} / sum map { $_->{weight} } @SHORT) }
sub words { my ($path) = @_; return $path->{words} . ($path == $FORCED ? ' seed=' . Kvd::Test::seed() : '') }

# For KVD_TEST_TYPE_LIMITS: a string of two bytes is divided into chunks of this size. Other limits stay as they are.
sub tiny_strings
{
	my ($chunk_bytes) = @_;
	my @packed = ($ENV{KVD_TEST_TYPE_LIMITS} ? 0 : 1024, 32_768);
	my @limits = (128, 1000, 512, 8, 256, 60_000, 1, $chunk_bytes // 3, @packed);
	my @given = split /,/, $ENV{KVD_TEST_TYPE_LIMITS} // '';
	return join ',', @given, @limits[ @given .. $#limits ];
}

sub start
{
	my ($path, $node, @options) = @_;
	local $ENV{KVD_TEST_PATHS} = words($path);
	local $ENV{KVD_TEST_TYPE_LIMITS} = tiny_strings() if $path == $FORCED || $path == $BUSY;
	return $node->start(@options);
}

# { shortcut => how often it was taken }, from a client of the binary protocol.
sub counters
{
	my $stats = { map { %{ $_[0]->stats($_) } } 'path.', 'forced.' };
	delete @$stats{qw(path.prefetch path.cold_retry)}; # they need cold data: t/130_cold_reads.t
	delete $stats->{'path.element_scan'}; # it needs long lists: t/collections/long_ranges.t
	delete $stats->{'path.conflict_queue'}; # it needs a hot key: t/pool/hot_keys.t
	delete $stats->{'path.shard_batch'}; # it needs shards: t/shards/split.t
	delete @$stats{qw(path.chunks path.value_pages)}; # they need large strings: t/redis/large_strings.t
	delete $stats->{'path.far_limit'}; # it needs a size limit: t/redis/limit_costs.t
	return { map { (s/\Apath\.//r => $stats->{$_}) } keys %$stats };
}

sub was_taken
{
	my ($path, $counters, @out_of_reach) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my %is_exempt = map { ($_ => 1) } @out_of_reach;
	my @names = sort keys %$counters or die "STATS has no counters of shortcuts\n";
	my @wrong = grep { $_ =~ $path->{lacks} ? $counters->{$_} != 0 : $counters->{$_} == 0 && !$is_exempt{$_} } @names;
	Test::More::note("$path->{name}: " . join ', ', map {"$_ $counters->{$_}"} @names);
	return Test::More::is(join(', ', map {"$_ $counters->{$_}"} @wrong), '',
		"the $path->{name} has taken its shortcuts, and no others");
}

1;
