package Kvd::Compare::Steps;

=head1 NAME

Kvd::Compare::Steps - finds the generators of L<Kvd::Compare>, and draws the steps of a round from them

=head1 DESCRIPTION

A generator is a package in F<t/Kvd/Compare/Types>. It draws arguments with L<Kvd::Compare::Draw>. C<KVD_TYPES=Hash,Set>
chooses some generators. A generator has:

=over

=item @COMMANDS

Functions that each return a step: the words of one request, or several requests as array references. The requests of a
step stay together. Both servers must be equal after each step, and no step may block.

=item %RULES

By the name of a command, how answers are compared that may differ: L<Kvd::Compare::Rules>.

=item @EXACT

A step of one request sometimes loses its last word or gets another one. That never happens to these commands.

=item @NEEDS

The generators that C<KVD_TYPES> chooses together with this one.

=item is_for_peer()

If not every server has its commands: whether the present one has.

=item $TYPE, fill(KEY, N), contents(KEY)

If it has keys of its own: their name for C<key>, a step that adds about N elements, and a step that reads them all.

=back

=cut

use strict;
use warnings;
use File::Basename;
use Kvd::Compare::Changes;
use Kvd::Compare::Draw;
use Kvd::Compare::Rules;

use constant STEPS => 250; # in a round

my $FOLDER = dirname(__FILE__) . '/Types';

sub load
{
	my ($name) = @_;
	my $package = "Kvd::Compare::Types::$name";
	require "Kvd/Compare/Types/$name.pm";
	no strict 'refs';
	no warnings 'once';
	%Kvd::Compare::Rules::OF = (%Kvd::Compare::Rules::OF, %{"${package}::RULES"});
	return { type => ${"${package}::TYPE"}, (map { (lc($_) => \@{"${package}::$_"}) } qw(COMMANDS EXACT NEEDS)),
		map { ($_ => $package->can($_)) } qw(fill contents is_for_peer) };
}

sub generators
{
	my @names = $ENV{KVD_TYPES} ? split /,/, $ENV{KVD_TYPES} : map { basename($_, '.pm') } glob "$FOLDER/*.pm";
	my %loaded;
	while (my $name = shift @names) {
		push @names, @{ ($loaded{$name} = load($name))->{needs} } if !$loaded{$name};
	}
	return @loaded{ sort keys %loaded };
}

my @GENERATORS = generators();
my @WITH_KEYS = grep { $_->{type} } @GENERATORS;
my %IS_EXACT = map { ($_ => 1) } map { @{ $_->{exact} } } @GENERATORS;
@Kvd::Compare::Draw::TYPES = ('string', map { $_->{type} } @WITH_KEYS);

sub requests_of { my (@step) = @_; return ref $step[0] ? \@step : [ \@step ] }

sub draw_requests
{
	my ($generator) = @_;
	my $requests = requests_of(one(@{ $generator->{commands} })->());
	my $words = $requests->[0];
	return $requests if @$requests > 1 || $IS_EXACT{ $words->[0] } || rand() > 0.03;
	return [ [ @$words > 1 && rand() < 0.5 ? @$words[ 0 .. $#$words - 1 ] : (@$words, 'k:extra') ] ];
}

# Puts the lists of requests into pipelines and transactions: { requests, pipeline, multi, end } ...
sub grouped
{
	my ($chances, @all) = @_;
	my ($pipeline, $multi, $end, @steps) = (0, 0);
	my $pipeline_ends = one(@$chances);
	for my $requests (@all) {
		my $has_multi = grep { $_->[0] eq 'MULTI' } @$requests;
		$end = undef if rand() < 0.2 || $has_multi;
		$pipeline++ if !$end && rand() < $pipeline_ends;
		($multi, $end) = ($multi + 1, mostly('EXEC', 'DISCARD'))
			if !$end && rand() < 0.04 && !$has_multi;
		push @steps, { requests => $requests, pipeline => $pipeline, multi => $end ? $multi : 0, end => $end };
	}
	return @steps;
}

# A step for each key of each type, by this method of its generator.
sub for_all_keys
{
	my ($method, $argument) = @_;
	return map {
		my $make = $_->{$method};
		map { requests_of($make->($_, $argument ? $argument->() : ())) } keys_of($_->{type})
	} @WITH_KEYS;
}

# Requests that the shortcuts for strings and deadlines take, and that the generators seldom put together.
sub draw_for_shortcuts
{
	my ($key, $string) = (any_key(), key('string'));
	my $expire = sub { [ 'PEXPIREAT', $key, 4_000_000_000_000 + int rand 3 ] };
	return one([ $expire->() ], [ $expire->(), one($expire->(), [ 'INCR', $key ]) ],
		[ [ 'SETNX', $string, 1 ], [ 'INCR', $string ] ], [ map { [ 'GET', $_ ] } $string, $key, $string ]);
}

# Half of the steps come from one generator, so that its keys go through many changes. A round for shortcuts has
# shorter pipelines, because some shortcuts are only for the end of one.
sub draw_round
{
	my ($for_shortcuts) = @_;
	my @chances = $for_shortcuts ? (0.3, 0.6, 0.9) : (0.02, 0.1, 0.5); # that a pipeline ends after a step
	my @generators = grep { !$_->{is_for_peer} || $_->{is_for_peer}->() } @GENERATORS;
	my $favourite = one(@generators);
	$Kvd::Compare::Draw::POOL = one(4, 12, 12, 40, 300);
	my @fill = grep { rand() < 0.7 } for_all_keys('fill', sub { one(1, 3, 10, $Kvd::Compare::Draw::POOL) });
	my @middle = map { draw_requests(rand() < 0.5 ? $favourite : one(@generators)) } 1 .. STEPS;
	@middle = map { [ Kvd::Compare::Changes::adapt(@$_) ] } @middle;
	@middle = map { rand() < 0.1 ? draw_for_shortcuts() : $_ } @middle if $for_shortcuts;
	return (grouped(\@chances, [ [ 'SET', 'k:string', 'text' ] ], @fill, @middle),
		map { { requests => $_, pipeline => -1, multi => 0 } } for_all_keys('contents'));
}

sub draw_spanning
{
	my (@far) = @_;
	my $far_key = sub { one(@far) . int rand 3 };
	my @keys = some(5, sub { one($far_key->(), any_key()) });
	my $list = $far_key->();
	return one([ [ 'SET', $far_key->(), element() ] ], [ [ 'RPUSH', $list, element() ] ], [ [ 'MGET', @keys ] ],
		[ [ one(qw(EXISTS TOUCH DEL UNLINK)), @keys ] ], [ ['DBSIZE'], [qw(SCAN 0 COUNT 1000)] ],
		[ [ 'RPUSH', $list, element() ], [ one(qw(BLPOP BRPOP)), @keys, $list, 60 ] ]);
}

# Adds steps whose keys are in several shards, outside of transactions.
sub with_spanning
{
	my ($far, @steps) = @_;
	return map { ($_, $far && !$_->{multi} && rand() < 0.3 ? { %$_, requests => draw_spanning(@$far) } : ()) } @steps;
}

# The requests of these steps, as one list for each pipeline.
sub pipelines
{
	my (@steps) = @_;
	my @pipelines;
	for my $i (0 .. $#steps) {
		my ($step, $before, $after) = ($steps[$i], $i > 0 ? $steps[ $i - 1 ] : undef, $steps[ $i + 1 ]);
		push @pipelines, [] if !$before || $before->{pipeline} != $step->{pipeline};
		push @{ $pipelines[-1] }, ['MULTI'] if $step->{multi} && (!$before || $before->{multi} != $step->{multi});
		push @{ $pipelines[-1] }, @{ $step->{requests} };
		push @{ $pipelines[-1] }, [ $step->{end} ] if $step->{multi} && (!$after || $after->{multi} != $step->{multi});
	}
	return @pipelines;
}

1;
