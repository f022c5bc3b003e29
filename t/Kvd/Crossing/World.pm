package Kvd::Crossing::World;

# All servers of the crossing test. It runs a step on them, and keeps them usable whatever the step has found.

use strict;
use warnings;
use Kvd::Redis;
use Kvd::Crossing::Answers;
use Kvd::Crossing::Atomic;
use Kvd::Crossing::Contents;
use Kvd::Crossing::Data;
use Kvd::Crossing::Identities;
use Kvd::Crossing::Memory;
use Kvd::Crossing::Protocols;
use Kvd::Crossing::Setup;

use constant ATTEMPTS => 2;

# The nodes answer as this kind of Redis does (Kvd::Redis), and are compared with it if it is installed.
sub start
{
	my ($class, $kind) = @_;
	my $self = bless { sites => Kvd::Crossing::Setup::start_sites(answering_as($kind)) }, $class;
	for my $site ($self->sites) {
		Kvd::Crossing::Identities::add_users($site);
		$site->wait_applied;
		Kvd::Crossing::Redis::load_library($site->leader->port,
			@{ $site->login_of({ user => $site->ADMIN }) }{qw(user password)});
	}
	$self->{protocols} = [ Kvd::Crossing::Protocols::all($self->{sites}{single}) ];
	if (my $port = start_redis($kind)) {
		$self->{redis} = { port => $port, contents => Kvd::Crossing::Contents->new($port, DATABASES) };
		$self->{redis}{contents}{lacks_field_ttls} = $kind eq 'redis7';
		Kvd::Crossing::Redis::load_library($port);
	}
	return $self;
}

sub sites { my ($self) = @_; return @{ $self->{sites} }{ sort keys %{ $self->{sites} } } }

sub attempt
{
	my ($self, $step) = @_;
	my @findings;
	eval { @findings = "Kvd::Crossing::$step->{check}"->can('run')->($self, $step); 1 }
		or @findings = { rule => 'the servers can be used', got => $@, wanted => 'no failure' };
	return @findings;
}

# Returns the findings of a step.
sub run
{
	my ($self, $step) = @_;
	my $site = $self->{sites}{ $step->{way}{site} };
	my @findings;
	Kvd::Crossing::Data::prepare_step($step);
	for (1 .. ATTEMPTS) {
		@findings = $self->attempt($step);
		my $had_election = @findings && eval { $site->had_election };
		$_->recover for @findings ? $self->sites : ();
		my @crashes = map { $_->crashes } $self->sites;
		return { rule => 'no process crashes', got => join("\n", @crashes), wanted => 'no restart' } if @crashes;
		# A busy machine may cause an election or a long wait, but not each time.
		last if !$had_election && !grep { $_->{needs_repeat} } @findings;
	}
	return @findings;
}

1;
