package Kvd::Crossing::Contents;

# Reads and replaces all keys of a server, of kvd or of Redis.
#
# Contents are { "DATABASE KEY" => [ value, deadline in ms or -1 ] }.

use strict;
use warnings;
use Kvd::Redis;
use Kvd::Crossing::Data;

use constant CLOCKS_APART_MS => 1_000_000; # two servers get the same lifetime at different times

sub new
{
	my ($class, $port, $databases, @login) = @_;
	my $self = bless { client => Kvd::Redis->new($port), databases => [ 0 .. $databases - 1 ] }, $class;
	$self->ask([ 'AUTH', @login ]) if @login;
	return $self;
}

sub ask
{
	my ($self, @requests) = @_;
	my @answers = $self->{client}->ask(@requests);
	/\A-(.*)/ and die "the administrator's own request failed: $1\n" for @answers;
	return map { value_of($_) } @answers;
}

# One request about a key of any database: two answers.
sub about
{
	my ($place, $command, @rest) = @_;
	my ($database, $key) = split / /, $place, 2;
	return ([ 'SELECT', $database ], [ $command, $key, @rest ]);
}

sub places
{
	my ($self) = @_;
	my @answers = $self->ask(map { ([ 'SELECT', $_ ], [ 'KEYS', TAG . '*' ]) } @{ $self->{databases} });
	return map { my $database = $_; map {"$database $_"} @{ $answers[ 2 * $_ + 1 ] } } @{ $self->{databases} };
}

sub fetch
{
	my ($self) = @_;
	my @places = $self->places or return {};
	my @answers = $self->ask(map { (about($_, 'GET'), about($_, 'PEXPIRETIME')) } @places);
	return { map { ($_ => [ (splice @answers, 0, 4)[ 1, 3 ] ]) } @places };
}

# Writes only what differs, because most steps change little.
sub replace
{
	my ($self, $wanted) = @_;
	my @requests = map {
		my ($value, $deadline) = @{ $wanted->{$_} || [] };
		defined $value ? about($_, 'SET', $value, $deadline < 0 ? () : (PXAT => $deadline)) : about($_, 'DEL');
	} differences($self->fetch, $wanted);
	$self->ask(@requests) if @requests;
	return;
}

# The places at which two contents differ. $tolerance is in ms.
sub differences
{
	my ($x, $y, $tolerance) = @_;
	my %all = (%$x, %$y);
	return grep {
		!$x->{$_} || !$y->{$_} || $x->{$_}[0] ne $y->{$_}[0] || abs($x->{$_}[1] - $y->{$_}[1]) > ($tolerance // 0)
	} sort keys %all;
}

sub describe
{
	my ($contents, @places) = @_;
	return join ', ', map { "$_ = " . ($contents->{$_} ? "'$contents->{$_}[0]' until $contents->{$_}[1]" : 'absent') }
		@places;
}

1;
