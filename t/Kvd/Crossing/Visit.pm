package Kvd::Crossing::Visit;

# Sends the requests of a step to one site and records what happens. It judges nothing.
#
# A visit is { wire, outcomes, contents => after the step, changed => [ for each request: did it change keys? ] }.

use strict;
use warnings;
use Kvd::Crossing::Contents;
use Kvd::Crossing::Data;
use Kvd::Crossing::Protocols;
use Kvd::Crossing::Wire;

use constant { REQUESTS_MAX => 1000, ROUND_PAUSE_S => 0.002 };

# Connects as the step's identity, and lets happen what happens to that identity meanwhile.
sub connect_to
{
	my ($site, $way, $step, %options) = @_;
	my ($protocol, $identity) = @$step{qw(protocol identity)};
	my $port = $site->port_of($way->{node}->($site, $step->{choice}), delete $options{tls});
	$port = $site->gateway->port if $way->{gateway} && $protocol->{family} eq 'Redis';
	$identity->{prepare}->($site) if $identity->{prepare};
	$site->wait_applied if $identity->{meanwhile};
	my $wire = Kvd::Crossing::Wire->new($protocol, $port, $site->login_of($identity), %options);
	return $wire if !$identity->{meanwhile};
	# The connection has used its rights, so whatever remembers them has them.
	$wire->post(($protocol->probes)[-1])->wait_answers;
	@$wire{qw(sent answers)} = ([], []);
	$identity->{meanwhile}->($site);
	$site->wait_applied if grep { !@{ $_->{keys} } } @{ $step->{requests} };
	return $wire;
}

sub one_by_one
{
	my ($wire, $requests, $after_each) = @_;
	for my $request (@$requests) {
		last if $wire->is_over;
		$wire->post($request)->wait_answers;
		$after_each->($request) if $after_each;
	}
	return;
}

# Sends so many requests at a time. Only what ends a pipeline can leave its answer to the WAL writer. The site adds up
# the shortcuts that they have taken.
sub in_bursts
{
	my ($site, $node, $wire, $step) = @_;
	my @rest = @{ $step->{requests} };
	my $before = $site->shortcuts;
	for my $burst (@{ $step->{bursts} }) {
		$site->among_neighbours($node, sub { $wire->post(splice @rest, 0, $burst)->wait_answers }) if !$wire->is_over;
	}
	my $after = $site->shortcuts;
	$site->{taken}{$_} += $after->{$_} - $before->{$_} for keys %$after;
	return;
}

# Repeats the requests while a change is under way, so that some of them meet its decisive moment.
sub during_change
{
	my ($wire, $step, $is_under_way) = @_;
	my $requests = $step->{requests};
	return if grep { $_->{closes} || $_->{once} } @$requests;
	return if $step->{identity}{password_ends} && $step->{protocol}{logs_in_each_time};
	while (!$wire->is_over && @{ $wire->{sent} } < REQUESTS_MAX && $is_under_way->()) {
		$step->{wrapping}{alone} ? one_by_one($wire, $requests) : $wire->post(@$requests)->wait_answers;
		select undef, undef, undef, ROUND_PAUSE_S;
	}
	return;
}

# Notes for each request whether it has changed keys.
sub watch_changes
{
	my ($contents, $wire, $changed) = @_;
	my $before = Kvd::Crossing::Data::initial();
	return sub {
		return if !$_[0]{writes} && $_[0]{name} ne 'exec';
		my $after = $contents->fetch;
		$changed->[ $#{ $wire->{sent} } ] = Kvd::Crossing::Contents::differences($before, $after);
		$before = $after;
	};
}

sub result
{
	my ($wire, $contents, $changed) = @_;
	return { wire => $wire, outcomes => [ Kvd::Crossing::Protocols::outcomes($wire) ], contents => $contents->fetch,
		changed => $changed };
}

# The step as it was drawn.
sub crossed
{
	my ($site, $step) = @_;
	my ($way, $requests, @changed) = @$step{qw(way requests)};
	$site->contents->replace(Kvd::Crossing::Data::initial());
	my $wire = connect_to($site, $way, $step, tls => $step->{tls}, split => $step->{split});
	my $node = $way->{node}->($site, $step->{choice});
	my $is_under_way = $way->{start} && $way->{start}->($site);
	during_change($wire, $step, $is_under_way) if $is_under_way;
	if ($step->{bursts}) {
		in_bursts($site, $node, $wire, $step);
		$wire->finish;
	} elsif ($step->{wrapping}{alone}) {
		one_by_one($wire, $requests, $is_under_way ? undef : watch_changes($site->contents, $wire, \@changed));
		$wire->finish;
	} else {
		$site->among_neighbours($node, sub { $wire->finish(@$requests) });
	}
	$site->finish_change($is_under_way) if $is_under_way;
	return result($wire, $site->contents, \@changed);
}

# These requests in the plainest way: one by one, unless they are so many that it would take long.
sub plain
{
	my ($contents, $connect, @requests) = @_;
	my @changed;
	$contents->replace(Kvd::Crossing::Data::initial());
	my $wire = $connect->();
	one_by_one($wire, [ splice @requests ], watch_changes($contents, $wire, \@changed)) if @requests < 20;
	return result($wire->finish(@requests), $contents, \@changed);
}

1;
