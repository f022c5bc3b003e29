package Kvd::Compare::Types::Zset;

# The commands on sorted sets. Kvd::Compare::Steps describes the form.

use strict;
use warnings;
use Kvd::Compare::Draw;
use Kvd::Compare::Rules;

our $TYPE = 'zset';
our @NEEDS = qw(Set);
our @EXACT = qw(ZRANK ZREVRANK); # Redis 7.0 takes no option

# Ranges of members are only defined where all scores are equal, so they have a key of their own.
use constant LEVEL => 'k:level';

sub zset { return key($TYPE) }
sub odd_score { return mostly(one(qw(0.1 0.7 -2.5 1e17 1700000000.123 inf -inf)), fraction()) }
sub score { return rand() < 0.7 ? int(rand 9) - 2 : odd_score() }
sub pair { return (score(), element()) }

sub fill { my ($key, $n) = @_; return ('ZADD', $key, map { (int rand 9, element()) } 1 .. $n) }
sub contents { my ($key) = @_; return ('ZRANGE', $key, 0, -1, 'WITHSCORES') }

sub score_bound { return mostly(one('', '', '(') . one(score(), score(), '-inf', '+inf'), '(', '', ' 1', '[1', "1\0x") }
sub member_bound { return mostly(one('-', '+', map { one('(', '[') . element() } 1 .. 5), '', 'a', '+a', "-\0") }
sub limit { return rand() < 0.4 ? ('LIMIT', mostly(int rand 4, small()), small()) : () }
sub with_scores { return maybe(one(qw(WITHSCORES withscores))) }

sub add
{
	my @options = rand() < 0.5 ? () : some(2, sub { one(qw(NX XX GT LT CH CH INCR gt)) });
	return ('ZADD', zset(), @options, some((grep {/INCR/} @options) ? mostly(1, 2) : 5, \&pair));
}

# The options of ZRANGE and ZRANGESTORE, after the key.
sub by_rank { return (small(), small(), maybe('REV'), rarely(limit())) }
sub by_score { return (score_bound(), score_bound(), 'BYSCORE', maybe('REV'), limit(), rarely(one(qw(REV BYLEX)))) }

sub by_member
{
	my @ends = (member_bound(), member_bound());
	return ([ 'ZADD', LEVEL, some(12, sub { (0, element()) }) ],
		one([ one(qw(ZRANGEBYLEX ZREVRANGEBYLEX)), LEVEL, @ends, limit(), rarely('WITHSCORES') ],
			[ 'ZRANGE', LEVEL, @ends, 'BYLEX', maybe('REV'), limit() ],
			[ 'ZRANGESTORE', zset(), LEVEL, @ends, 'BYLEX', maybe('REV'), limit() ],
			[ one(qw(ZLEXCOUNT ZLEXCOUNT ZREMRANGEBYLEX)), LEVEL, @ends ]));
}

sub sources
{
	my ($weighted) = @_;
	my @keys = some(3, sub { key(one($TYPE, $TYPE, 'set')) });
	return (mostly(scalar @keys, 0, -1, 99, 'x'), @keys,
		rand() < $weighted ? ('WEIGHTS', map { mostly(one(1, 2, 0.1, 3, 0, -1), fraction()) } @keys) : (),
		rand() < $weighted ? ('AGGREGATE', mostly(one(qw(SUM MIN max)), 'x')) : ());
}

sub random_members
{
	my $key = zset();
	my $count = mostly(int(rand 40) - 12, qw(x 1000 9223372036854775807 -9223372036854775808));
	return ([ contents($key) ],
		[ 'ZRANDMEMBER', $key, rand() < 0.2 ? () : ($count, maybe(mostly('WITHSCORES', 'x')), rarely('y')) ]);
}

our @COMMANDS = (
	(\&add) x 6,
	sub { ('ZINCRBY', zset(), pair()) },
	sub { ('ZREM', zset(), some(4, \&element)) },
	sub { ('ZCARD', zset()) },
	(sub { (one(qw(ZSCORE ZRANK ZREVRANK)), zset(), element()) }) x 2,
	sub { ('ZMSCORE', zset(), some(4, \&element)) },
	sub { (one(qw(ZPOPMIN ZPOPMAX)), zset(), maybe(mostly(int rand 4, small()))) },
	(sub { ('ZRANGE', zset(), one(\&by_rank, \&by_score)->(), with_scores()) }) x 2,
	sub { ('ZRANGESTORE', zset(), zset(), one(\&by_rank, \&by_score)->(), rarely('WITHSCORES')) },
	sub { ('ZREVRANGE', zset(), small(), small(), with_scores(), rarely(one(qw(REV BYSCORE)))) },
	sub { (one(qw(ZRANGEBYSCORE ZREVRANGEBYSCORE)), zset(), score_bound(), score_bound(), with_scores(), limit()) },
	sub { (one(qw(ZCOUNT ZCOUNT ZREMRANGEBYSCORE)), zset(), score_bound(), score_bound()) },
	sub { ('ZREMRANGEBYRANK', zset(), small(), small()) },
	(\&by_member) x 3,
	sub { (one(qw(ZUNION ZINTER)), sources(0.5), with_scores()) },
	sub { (one(qw(ZUNIONSTORE ZINTERSTORE)), zset(), sources(0.5), rarely('WITHSCORES')) },
	sub { one([ 'ZDIFF', sources(0.03), with_scores() ], [ 'ZDIFFSTORE', zset(), sources(0.03) ]) },
	sub { ('ZINTERCARD', sources(0.03), maybe('LIMIT', mostly(int rand 4, small()))) },
	sub { ('ZSCAN', zset(), scan_options()) },
	\&random_members,
);

# kvd stores the score -0 as 0. Redis does so only while a sorted set is small, and only then its ZSCAN gives all digits
# of a large integer.
sub with_equal_scores
{
	my ($rule) = @_;
	return sub {
		my %case = %{ $_[0] };
		for (grep {defined} @case{qw(redis kvd before)}) {
			s/\$2\r\n-0\r\n/\$1\r\n0\r\n/g;
			s/,-0\r\n/,0\r\n/g;
			s/\$\d\d\r\n(-?\d{18,19})\r\n/my $n = sprintf '%.17g', $1; '$' . length($n) . "\r\n$n\r\n"/ge if $rule;
		}
		return $rule ? Kvd::Compare::Rules::named($rule)->(\%case) : $case{redis} eq $case{kvd};
	};
}

sub same_page { return with_equal_scores($_[0]{words}[-1] eq 'NOSCORES' ? 'scan' : 'scan_pairs')->($_[0]) }

our %RULES = (ZSCAN => \&same_page, ZRANDMEMBER => with_equal_scores('drawn_pairs'),
	map { ($_ => with_equal_scores()) } qw(ZADD ZINCRBY ZSCORE ZMSCORE ZPOPMIN ZPOPMAX ZMPOP BZPOPMIN BZPOPMAX
		BZMPOP ZRANGE ZREVRANGE ZRANGEBYSCORE ZREVRANGEBYSCORE ZUNION ZINTER ZDIFF ZRANK ZREVRANK));

1;
