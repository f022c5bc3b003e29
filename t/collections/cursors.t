#!/usr/bin/perl
#
# cursors.t - a scan gives each element that was there all the time, although the collection was made anew meanwhile.
#
# Why so: a cursor counts slots, and an equal collection may have its elements in other slots. Here it has them in the
# reverse order, so a scan that goes on at its slot gets one half twice, and misses the other.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Test;

use constant SIZE => 400;

$ENV{KVD_TEST_TYPE_LIMITS} = '4,64,512,8,8,2000';
my $node = Kvd::Test->new('main')->init->start;
my $r = Kvd::Redis->new($node->port);
my %ADD = (SSCAN => 'SADD', HSCAN => 'HSET', ZSCAN => 'ZADD');
my %ELEMENT = (SSCAN => sub {"m$_[0]"}, HSCAN => sub { ("m$_[0]", 1) }, ZSCAN => sub { (1, "m$_[0]") });

sub adding { my ($scan, $key, @numbers) = @_; return [ $ADD{$scan}, $key, map { $ELEMENT{$scan}->($_) } @numbers ] }

# Returns how many members the scan has seen, and in how many pages. $between is given the number of each page.
sub scan
{
	my ($scan, $count, $between) = @_;
	my ($cursor, $pages, %seen) = (0, 0);
	do {
		($cursor, my $page) = @{ $r->call($scan, 'live', $cursor, 'COUNT', $count) };
		die "the cursor $cursor does not fit into an int\n" if $cursor >= 2**31;
		$seen{$_} = 1 for grep {/\Am/} @$page;
		$between->(++$pages);
	} until $cursor == 0 || $pages == 100;
	return (scalar keys %seen, $pages);
}

# Each gives "live" the elements of "fresh".
my %ways = (
	RENAME => sub { [qw(RENAME fresh live)] },
	COPY => sub { [qw(COPY fresh live REPLACE)] },
	RESTORE => sub { [ qw(RESTORE live 0), $r->call(qw(DUMP fresh)), 'REPLACE' ] },
	MULTI => sub { (['MULTI'], [qw(DEL live)], adding($_[0], 'live', reverse 1 .. SIZE), ['EXEC']) },
	SWAPDB => sub { ([qw(COPY fresh live DB 1 REPLACE)], [qw(SWAPDB 0 1)]) },
	STORE => sub { $_[0] eq 'SSCAN' ? [qw(SUNIONSTORE live fresh)] : [qw(ZUNIONSTORE live 1 fresh)] },
);
for my $scan (sort keys %ADD) {
	for my $way (grep { $scan ne 'HSCAN' || $_ ne 'STORE' } sort keys %ways) {
		$r->ask(['FLUSHALL'], adding($scan, 'live', 1 .. SIZE), adding($scan, 'fresh', reverse 1 .. SIZE));
		my ($seen) = scan($scan, SIZE / 2, sub {
			my ($error) = grep {/\A-/} $_[0] == 1 ? $r->ask($ways{$way}->($scan)) : ();
			die "$way: $error" if $error;
		});
		is($seen, SIZE, "$scan misses nothing after $way");
	}
}

$r->ask(['FLUSHALL'], adding('SSCAN', 'live', 1 .. SIZE));
my ($seen, $pages) = scan('SSCAN', 10, sub {
	$r->ask(adding('SSCAN', 'fresh', $_[0] % 2 ? reverse 1 .. SIZE : 1 .. SIZE), [qw(RENAME fresh live)]);
});
is("$seen in $pages", SIZE . ' in 3', 'a scan ends although the set is replaced after each page');

my $staged = $node->client->stats->{'collection.staged'};
($seen) = scan('SSCAN', SIZE / 2, sub { $r->call('SADD', 'live', 1 .. 3000) if $_[0] == 1 });
is($node->client->stats->{'collection.staged'}, $staged, 'a large write copies nothing');
is($seen, SIZE, '... and the scan misses nothing');
is(scalar @{ $r->call(qw(SSCAN live 7 COUNT 500))->[1] }, 3400, 'a cursor that kvd has not made begins anew');

$node->stop;
{
	local $ENV{KVD_TEST_PATHS} = 'alike-cursors';
	$r = Kvd::Redis->new($node->start->port);
}
$r->ask(['FLUSHALL'], adding('SSCAN', 'live', 1 .. SIZE), adding('SSCAN', 'fresh', reverse 1 .. SIZE));
is_deeply([ scan('SSCAN', SIZE / 2, sub { }) ], [ SIZE, 2 ], 'with equal check bits, a scan continues in its own set');
($seen) = scan('SSCAN', SIZE / 2, sub {
	return if $_[0] > 1;
	$r->ask([qw(RENAME fresh live)], [ qw(SSCAN live 0 COUNT), SIZE / 2 ]);
});
is($seen, SIZE, '... and notices another one, although a scan of that has the same cursor');

done_testing();
