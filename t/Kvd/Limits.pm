package Kvd::Limits;
#
# Size limits for tests: setting and listing them, filling their prefixes, and what a prefix really holds.
#
use strict;
use warnings;
use Exporter 'import';
use Kvd::Test;
use Kvd::Rdb qw(must);
use Kvd::Redis;

our @EXPORT = qw(set_limit limit_of fill_prefix live_size settled_limit);

# $r is a Kvd::Redis. kind: cache or quota.
sub set_limit
{
	my ($r, $prefix, $kind, $bytes, $database) = @_;
	must($r, [ qw(KVD LIMIT), $database // 0, $prefix, $kind, $bytes ]);
	return;
}

# Its row of KVD LIMITS, once all shards have measured it.
sub limit_of
{
	my ($r, $prefix, $database) = @_;
	my $row;
	poll_until(sub {
		($row) = grep { $_->{prefix} eq $prefix && $_->{db} == ($database // 0) }
			map { +{@$_} } @{ (must($r, [qw(KVD LIMITS)]))[0] };
		return $row && defined $row->{size};
	}, 60, "the size of the limit for \"$prefix\"");
	return $row;
}

# The same when the cache has nothing left to evict.
sub settled_limit
{
	my ($r, $prefix) = @_;
	my $row;
	poll_until(sub { $row = limit_of($r, $prefix); $row->{size} <= $row->{limit} }, 60, "evictions from \"$prefix\"");
	return $row;
}

# Sets the keys PREFIXfirst to PREFIXlast to so many bytes, in pipelines.
sub fill_prefix
{
	my ($r, $prefix, $first, $last, $bytes, @options) = @_;
	for (my $at = $first; $at <= $last; $at += 500) {
		my $end = $at + 499 < $last ? $at + 499 : $last;
		must($r, map { [ 'SET', "$prefix$_", 'v' x $bytes, @options ] } $at .. $end);
	}
	return;
}

# "BYTES KEYS" of the strings with a prefix, in one snapshot of each of these nodes. It reads no key for the cache.
sub live_size
{
	my ($prefix, @nodes) = @_;
	my ($bytes, $keys) = (0, 0);
	for my $node (@nodes) {
		my $scan = $node->kvctl(qw(scan --format tsv), $prefix);
		$scan->{code} == 0 or die "scan: $scan->{err}";
		$keys += () = $scan->{out} =~ /\n/g;
		$bytes += length $scan->{out} =~ s/[\t\n]//gr;
	}
	return "$bytes $keys";
}

1;
