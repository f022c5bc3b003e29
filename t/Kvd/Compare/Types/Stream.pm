package Kvd::Compare::Types::Stream;

# Random commands on streams and their groups, for Kvd::Compare.
#
# Nothing may depend on the clock: ids are given, and an idle time is either none or many days. A trim with "~" removes
# all or nothing, because its step depends on how Redis has packed the entries.

use strict;
use warnings;
use Kvd::Compare::Draw;

use constant { DAYS => 1_000_000_000, HIGHEST => '18446744073709551615' };

our $TYPE = 'stream';
our @EXACT = qw(XREAD XREADGROUP XCLAIM XAUTOCLAIM XPENDING);

my $newest = 1; # the ms of the ids that are added now

sub stream { return key('stream') }
sub group { return mostly(one(qw(g g g2)), 'none', '') }
sub consumer { return one(qw(ann bob bob2), '') }
sub bad_id { return one('x', '', '-', '+', '1-', '-1', '1-2-3', '1-*', '$', '>', '(1', ' 1', '+1-01', HIGHEST . '0') }
sub ms { return rand() < 0.8 && $newest > 8 ? $newest - int rand 8 : int rand($newest + 2) }
sub good_id { return ms() . one('', '-0', '-1', '-2') }
sub id { return mostly(good_id(), bad_id(), 0, HIGHEST . '-' . HIGHEST) }
sub ids { return some(6, sub { rand() < 0.98 ? good_id() : id() }) }
sub bound { return one($_[0], $_[0], id(), '(' . id()) }
sub count { return ('COUNT', mostly(1 + int rand 5, 0, -1, 'x', 1000)) }
sub idle { return mostly(one(0, 0, 0, DAYS), -5, 'x') }
sub pairs { return some(2, sub { (element(), element()) }) }

sub new_id
{
	$newest++ if rand() < 0.4;
	return rand() < 0.97 ? one("$newest-*", "$newest-*", "$newest-*", $newest, "$newest-2")
		: one(0, '0-*', '1-1-*', '-*', bad_id());
}

sub trim
{
	return @{ mostly(
		one([ 'MAXLEN', maybe('='), mostly(3 + int rand 30, 0, -1, 'x') ], [ 'MINID', maybe('='), id() ]),
		[ qw(MAXLEN ~ 0), maybe('LIMIT', one(0, -1, 9999)) ], [qw(MAXLEN ~ 9999)], [qw(MAXLEN 5 LIMIT 1)],
		[qw(LIMIT 1)], [qw(LIMIT 0)], [qw(MAXLEN 1 MINID 1)]) };
}

sub add { return ('XADD', stream(), rarely('NOMKSTREAM'), rand() < 0.15 ? trim() : (), new_id(), pairs()) }

sub streams
{
	my ($after) = @_;
	my @keys = some(2, \&stream);
	return (mostly('STREAMS', 'x'), @keys, (map { $after->() } @keys), rarely(0));
}

# Redis 7.0 refuses the id "+", which Newer.pm draws.
sub after { return one(id(), 0, '$') =~ s/\A\+\z/0/r }
sub xread { return ('XREAD', maybe(count()), @_, rarely(one(qw(NOACK GROUP))), streams(\&after)) }

sub xreadgroup
{
	return ('XREADGROUP', mostly('GROUP', 'COUNT'), group(), consumer(), maybe(count()), @_, rarely('NOACK'),
		streams(sub { one('>', '>', '>', 0, id()) }));
}

sub claim_option
{
	return @{ one(['FORCE'], ['FORCE'], ['JUSTID'], [ 'IDLE', mostly(2 * DAYS, -1, 'x') ], [ 'RETRYCOUNT', small() ],
		[ 'TIME', mostly(1000, -1, 'x', '9223372036854775807') ], [ 'LASTID', id() ], [ rarely('RETRYCOUNT') ]) };
}

sub entries_read { return rand() < 0.2 ? ('ENTRIESREAD', small()) : () }

sub fill
{
	my ($key, $n) = @_;
	$newest = 1 + int($n / 3);
	return ((map { [ 'XADD', $key, (1 + int($_ / 3)) . '-*', pairs() ] } 1 .. $n),
		maybe([ qw(XGROUP CREATE), $key, qw(g 0 MKSTREAM) ], [ qw(XREADGROUP GROUP g ann STREAMS), $key, '>' ]));
}

sub contents { my ($key) = @_; return (qw(XINFO STREAM), $key, qw(FULL COUNT 0)) }

our @COMMANDS = (
	(\&add) x 10,
	sub { ('XLEN', stream()) },
	sub { ('XTRIM', stream(), trim()) },
	sub { ('XDEL', stream(), ids()) },
	sub { ('XRANGE', stream(), bound('-'), bound('+'), maybe(count())) },
	sub { ('XREVRANGE', stream(), bound('+'), bound('-'), maybe(count())) },
	sub { ('XSETID', stream(), good_id(), maybe('ENTRIESADDED', small()), maybe('MAXDELETEDID', id())) },
	sub { xread(rarely('BLOCK', one(-1, 'x', 1))) },
	(sub { xreadgroup() }) x 5,
	sub { (['MULTI'], [ one(\&xread, \&xreadgroup)->(qw(BLOCK 0)) ], ['EXEC']) },
	(sub { (qw(XGROUP CREATE), stream(), group(), one(0, '$', id()), maybe('MKSTREAM'), entries_read()) }) x 3,
	sub { (qw(XGROUP SETID), stream(), group(), one(0, '$', id()), entries_read()) },
	sub { ('XGROUP', one(qw(CREATECONSUMER DELCONSUMER)), stream(), group(), consumer()) },
	sub { rand() < 0.3 ? (qw(XGROUP DESTROY), stream(), group()) : (qw(XINFO CONSUMERS), stream(), group()) },
	sub { ('XACK', stream(), group(), ids()) },
	sub { ('XPENDING', stream(), group(), rarely('x')) },
	sub { ('XPENDING', stream(), group(), maybe('IDLE', idle()), bound('-'), bound('+'), small(), maybe(consumer())) },
	(sub { ('XCLAIM', stream(), group(), consumer(), idle(), ids(), maybe(some(3, \&claim_option))) }) x 2,
	sub { ('XAUTOCLAIM', stream(), group(), consumer(), idle(), bound(0),
		maybe(count()), maybe(mostly('JUSTID', 'x'))) },
	(sub { (qw(XINFO GROUPS), stream()) }) x 2,
	sub { (qw(XINFO STREAM), stream(), maybe('FULL', maybe(count()))) },
);

# Times count in units of some days, and the sizes of Redis' radix tree not at all.
sub without_times
{
	my ($answer) = @_;
	$answer =~ s/(radix-tree-\w+\r\n:)\d+/$1/g;
	$answer =~ s{(?<=idle\r\n:|time\r\n:|tive\r\n:)(\d+)|(?<=\n:)(\d+)(?=\r\n:)}{int(($1 // $2) / DAYS + 0.5)}ge;
	return $answer;
}

sub same_but_for_times { my ($c) = @_; return without_times($c->{redis}) eq without_times($c->{kvd}) }

our %RULES = (XINFO => \&same_but_for_times, XPENDING => \&same_but_for_times);

1;
