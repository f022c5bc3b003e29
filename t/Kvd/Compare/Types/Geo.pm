package Kvd::Compare::Types::Geo;

# The GEO commands. Kvd::Compare::Steps describes the form.

use strict;
use warnings;
use Kvd::Compare::Draw;

# Other generators do not know these keys, so their scores are always geohashes.
sub places { return mostly(one(qw(k:places k:places2)), 'k:missing', one(keys_of('string'))) }
sub result { return one(qw(k:found k:found2)) }

# Points crowd around a town, the equator, the date line and the grid's northern edge.
sub point
{
	my ($longitude, $latitude) = @{ one([ 13.4, 38.1 ], [ 13.4, 38.1 ], [ 0, 0 ], [ 179.9, -67 ], [ -70, 84.9 ]) };
	my $spread = one(0.01, 0.2, 0.2, 10, 170);
	($longitude, $latitude) = ($longitude + (rand(2) - 1) * $spread, $latitude + (rand(1) - 0.5) * $spread);
	$longitude -= 360 if $longitude > 180;
	$longitude += 360 if $longitude < -180;
	$latitude /= 2 if abs $latitude > 85.05;
	return (sprintf('%.6f', $longitude), sprintf('%.6f', $latitude));
}

sub odd_point { return @{ one([ 180, 0 ], [ -180, 85.05112878 ], [ 181, 0 ], [ 0, -86 ], [ 'x', 0 ], [ 0, 'inf' ]) } }
sub center { return rand() < 0.95 ? point() : odd_point() }
sub size { return mostly(one(0, 1, 30, 200, 1500, 9000, 30_000, 900_000), -1, 'x', 'inf') }
sub unit { return mostly(one(qw(km km KM m mi ft)), 'yd') }
sub details { return map { rand() < 0.3 ? $_ : () } qw(WITHDIST WITHCOORD WITHHASH) }
sub count { return rand() < 0.4 ? ('COUNT', mostly(1 + int rand 5, 0, 'x'), maybe('ANY')) : rarely('ANY') }
sub order { return (maybe(one(qw(ASC DESC))), count()) }
sub place { return (point(), element()) }

sub shape
{
	my @from = ([ 'FROMMEMBER', element() ], [ 'FROMLONLAT', center() ], [ 'FROMLONLAT', center() ]);
	my @by = ([ 'BYRADIUS', size(), unit() ], [ 'BYBOX', size(), size(), unit() ]);
	return map {@$_} mostly(one(@from), ['ASC']), mostly(one(@by), [qw(ASC ASC ASC)]), rarely(one(@from, @by));
}

sub around
{
	my ($suffix) = @_;
	return rand() < 0.5 ? ("GEORADIUS$suffix", places(), center(), size(), unit())
		: ("GEORADIUSBYMEMBER$suffix", places(), element(), size(), unit());
}

sub stored { my ($key, @command) = @_; return ([@command], [ 'ZRANGE', $key, 0, -1, 'WITHSCORES' ]) }

our @COMMANDS = (
	(sub { ('GEOADD', places(), rarely(one(qw(NX XX))), rarely('XX'), maybe('CH'), some(8, \&place)) }) x 3,
	sub { ('GEOADD', 'k:edges', odd_point(), element()) },
	sub { (one(qw(GEOPOS GEOHASH)), one(places(), 'k:edges'), some(4, \&element)) },
	sub { ('GEODIST', places(), element(), element(), maybe(unit())) },
	(sub { ('GEOSEARCH', places(), shape(), order(), details(), rarely('STOREDIST')) }) x 3,
	sub { (around(one('', '_RO')), details(), order(), rarely('STORE', result())) },
	sub { my $to = result(); stored($to, around(''), order(), one(qw(STORE STOREDIST)), $to) },
	sub {
		my $to = result();
		stored($to, 'GEOSEARCHSTORE', $to, places(), shape(), order(), maybe('STOREDIST'), rarely('WITHDIST'));
	},
);

1;
