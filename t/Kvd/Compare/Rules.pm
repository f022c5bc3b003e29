package Kvd::Compare::Rules;

=head1 NAME

Kvd::Compare::Rules - when an answer of kvd agrees with that of redis-server

=head1 DESCRIPTION

Equal bytes agree. Different errors never do. Otherwise the rule of the command decides, if its generator names one:

  unordered     the same elements in any order
  pairs         the same pairs in any order
  scan          the same cursor, and the same elements in any order
  scan_pairs    the same with pairs
  drawn         as many elements, all from the answer before; distinct unless the count is negative
  drawn_pairs   the same, but the answer before has pairs, and so has this one after WITHVALUES or WITHSCORES
  near          numbers of time that differ by a minute at most

A rule may also be a function. It gets { words, redis, kvd, before }: the request, both answers as bytes, and Redis'
answer to the request before. C<named(NAME)> gives the function of a rule above.

=cut

use strict;
use warnings;
use Kvd::Compare::Changes;
use Kvd::Redis;

use constant NEAR_MS => 60_000;

our %OF; # by the name of a command; Kvd::Compare::Steps fills it

# The strings and numbers in an answer, each as its bytes, and the headers of its aggregates as one text.
sub take_apart
{
	my ($bytes) = @_;
	my ($shape, @leaves) = ('');
	while ($bytes =~ /\G((.)(.*?)\r\n)/gcs) {
		my ($line, $type, $n) = ($1, $2, $3);
		if ($type =~ /[*~%]/) {
			$shape .= $line;
		} elsif ($type eq '$' && $n >= 0) {
			push @leaves, $line . substr $bytes, pos $bytes, $n + 2;
			pos($bytes) += $n + 2;
		} else {
			push @leaves, $line;
		}
	}
	return ($shape, @leaves);
}

sub in_groups
{
	my ($width, @leaves) = @_;
	return map { join '', @leaves[ $_ * $width .. $_ * $width + $width - 1 ] } 0 .. @leaves / $width - 1;
}

# The first $fixed leaves keep their places.
sub in_any_order
{
	my ($case, $width, $fixed) = @_;
	my ($redis, $kvd) = map {
		my ($shape, @leaves) = take_apart($_);
		join '', $shape, splice(@leaves, 0, $fixed), sort(in_groups($width, @leaves));
	} @$case{qw(redis kvd)};
	return $redis eq $kvd;
}

sub is_drawn
{
	my ($case, $width_before) = @_;
	my (undef, undef, $count, $with) = @{ $case->{words} };
	my ($redis_shape, @redis) = take_apart($case->{redis});
	my ($shape, @leaves) = take_apart($case->{kvd});
	my (undef, @before) = take_apart($case->{before});
	my @all = $with ? in_groups(2, @before) : @before[ grep { $_ % $width_before == 0 } 0 .. $#before ];
	my %left = map { ($_ => 1) } @all;
	return 0 if $shape ne $redis_shape || @leaves != @redis;
	return !grep { ($count // 0) < 0 ? !$left{$_} : !delete $left{$_} } in_groups($with ? 2 : 1, @leaves);
}

sub is_near
{
	my ($case) = @_;
	my ($redis, $kvd) = map { /\A:(\d+)/ ? $1 : undef } @$case{qw(redis kvd)};
	return $redis && $kvd && abs($redis - $kvd) <= ($case->{words}[0] =~ /\AP/ ? NEAR_MS : NEAR_MS / 1000);
}

my %NAMED = (
	unordered => sub { in_any_order($_[0], 1, 0) },
	pairs => sub { in_any_order($_[0], 2, 0) },
	scan => sub { in_any_order($_[0], 1, 1) },
	scan_pairs => sub { in_any_order($_[0], 2, 1) },
	drawn => sub { is_drawn($_[0], 1) },
	drawn_pairs => sub { is_drawn($_[0], 2) },
	near => \&is_near,
);

sub named { my ($name) = @_; return $NAMED{$name} // die "there is no rule named $name\n" }

sub agree
{
	my $case = { %{ $_[0] } };
	$_ = Kvd::Compare::Changes::as_of_old($case->{words}, $_) for @$case{qw(redis kvd before)};
	return 1 if $case->{redis} eq $case->{kvd};
	my $rule = $OF{ $case->{words}[0] };
	return 0 if !$rule || grep {/\A-/} @$case{qw(redis kvd)};
	return (ref $rule ? $rule : named($rule))->($case);
}

1;
