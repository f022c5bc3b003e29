package Kvd::Crossing::Contents;

# Reads and replaces all keys of a server, of kvd or of Redis.
#
# Contents are { "DATABASE KEY" => [ value, deadline in ms or -1 ] }. The value of a collection is a list: its type, and
# then its elements as Redis lists them. If fields of a hash have TTLs, a third item names them.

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

sub pairs_of { my (@list) = @_; return map { [ @list[ 2 * $_, 2 * $_ + 1 ] ] } 0 .. @list / 2 - 1 }

# For each type: the request that reads a collection, the elements in its answer, and the requests that add them.
my %TYPES = (
	hash => { read => ['HGETALL'], add => sub { [ 'HSET', @_ ] } },
	json => { read => ['JSON.GET'], add => sub { [ 'JSON.SET', '$', @_ ] } },
	list => { read => [ 'LRANGE', 0, -1 ], add => sub { [ 'RPUSH', @_ ] } },
	set => { read => ['SMEMBERS'], add => sub { [ 'SADD', @_ ] } },
	stream => { read => [qw(XRANGE - +)], elements => sub { map {@$_} @_ },
		add => sub { map { [ 'XADD', $_->[0], @{ $_->[1] } ] } pairs_of(@_) } },
	zset => { read => [qw(ZRANGE 0 -1 WITHSCORES)], add => sub { [ 'ZADD', reverse @_ ] } },
);

sub timed_fields
{
	my ($self, $place, %hash) = @_;
	my @fields = sort keys %hash;
	return if $self->{lacks_field_ttls} || !@fields;
	my $ttls = ($self->ask(about($place, 'HTTL', 'FIELDS', scalar @fields, @fields)))[1];
	my @timed = @fields[ grep { $ttls->[$_] >= 0 } 0 .. $#fields ];
	return @timed ? " with TTLs of @timed" : ();
}

sub fetch
{
	my ($self) = @_;
	my @places = $self->places or return {};
	my @answers = $self->ask(map { (about($_, 'MGET'), (about($_, 'PEXPIRETIME'))[1]) } @places);
	my %contents = map { my (undef, $value, $until) = splice @answers, 0, 3; ($_ => [ @$value, $until ]) } @places;
	for my $place (grep { !defined $contents{$_}[0] } @places) {
		my $type = ($self->ask(about($place, 'TYPE')))[1] =~ s/\AReJSON-RL\z/json/r;
		my $how = $TYPES{$type} or next;
		my @elements = map { ref ? @$_ : $_ } ($self->ask(about($place, @{ $how->{read} })))[1];
		$contents{$place}[0] = [ $type, $how->{elements} ? $how->{elements}->(@elements) : @elements ];
		push @{ $contents{$place} }, $self->timed_fields($place, @elements) if $type eq 'hash';
	}
	return \%contents;
}

# A value as a text that is equal for equal values.
sub text_of
{
	my ($value) = @_;
	return $value // 'gone' if !ref $value;
	my ($type, @elements) = map { ref ? "(@$_)" : $_ } @$value;
	@elements = map {"@$_"} pairs_of(@elements) if $type eq 'hash';
	return "$type: " . join ', ', $type =~ /\A(?:hash|set)\z/ ? sort @elements : @elements;
}

sub requests_to_write
{
	my ($place, $value, $deadline) = @_;
	return about($place, 'DEL') if !defined $value;
	return about($place, 'SET', $value, $deadline < 0 ? () : (PXAT => $deadline)) if !ref $value;
	my ($type, @elements) = @$value;
	my $key = $place =~ s/\A\d+ //r;
	my @group = ([ qw(XGROUP CREATE), $key, qw(one 0) ], [ qw(XREADGROUP GROUP one one COUNT 1 STREAMS), $key, '>' ]);
	return (about($place, 'DEL'), map({ about($place, @$_) } $TYPES{$type}{add}->(@elements)),
		$type eq 'stream' ? @group : ());
}

# Writes only the collections that differ, because most steps change little. A stream may differ in more than its
# elements, and a string in its lease and its count of writes.
sub replace
{
	my ($self, $wanted) = @_;
	my %places = map { ($_ => 1) } differences($self->fetch, $wanted),
		grep { !ref $wanted->{$_}[0] || $wanted->{$_}[0][0] eq 'stream' } keys %$wanted;
	my @requests = map { requests_to_write($_, @{ $wanted->{$_} || [] }) } sort keys %places;
	$self->ask(@requests) if @requests;
	return;
}

# The places at which two contents differ. $tolerance is in ms.
sub differences
{
	my ($x, $y, $tolerance) = @_;
	my %all = (%$x, %$y);
	return grep {
		!$x->{$_} || !$y->{$_} || text_of($x->{$_}[0]) ne text_of($y->{$_}[0])
			|| abs($x->{$_}[1] - $y->{$_}[1]) > ($tolerance // 0) || ($x->{$_}[2] // '') ne ($y->{$_}[2] // '')
	} sort keys %all;
}

sub describe
{
	my ($contents, @places) = @_;
	return join ', ', map {
		my $entry = $contents->{$_};
		"$_ = " . ($entry ? "'" . text_of($entry->[0]) . "' until $entry->[1]" . ($entry->[2] // '') : 'absent')
	} @places;
}

1;
