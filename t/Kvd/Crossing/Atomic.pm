package Kvd::Crossing::Atomic;

# Runs a step whose requests change many keys at once, while another client reads all of them again and again.
#
# The keys are alike before and after, so the observer must never see two that differ. Meanwhile a user is changed all
# the time, because the server then judges writes again that it has already accepted.

use strict;
use warnings;
use Kvd::Proto qw(:all);
use Kvd::Redis;
use Kvd::Crossing::Identities;
use Kvd::Crossing::Rules;
use Kvd::Crossing::Visit;
use Kvd::Crossing::Ways;
use Kvd::Crossing::Wire;

use constant { ROUNDS => 6, USER_CHANGE => 3, USER_CHANGES => 8 };

sub change_user
{
	my ($admin) = @_;
	return map {
		$admin->request($CMD{USER},
			pack 'Cx3V(v/a*)*', USER_CHANGE, 0, Kvd::Crossing::Identities::GUEST, 'connections=' . (1000 + $_))
	} 1 .. USER_CHANGES;
}

# The different values in the answer to MGET, if there are several.
sub mixture
{
	my ($answer) = @_;
	my ($first) = $answer =~ /\A\*\d+\r\n(\$-1\r\n|\$\d+\r\n.*?\r\n)/s or return undef; # it was turned away
	my ($count) = $answer =~ /\A\*(\d+)/;
	return undef if $answer eq "*$count\r\n" . $first x $count;
	my %times;
	$times{ $_ // 'absent' }++ for @{ value_of($answer) };
	return join ', ', map {"$times{$_} times $_"} sort keys %times;
}

# Returns what the observer has seen of a part of the change, or undef.
sub observe_round
{
	my ($site, $step, $wire, $observer) = @_;
	my $admin = $site->admin($site->leader($site->{names}[0]));
	my $seen;
	$wire->post(@{ $step->{requests} });
	$wire->advance(1) while @{ $wire->{out} } && !$wire->is_over;
	my @changes = change_user($admin);
	do {
		$observer->post($observer->{read})->wait_answers;
		$seen //= mixture($observer->{answers}[-1]{raw} // '');
		1 while $wire->is_waiting && $wire->advance(0);
	} while $wire->is_waiting && !$observer->is_over && @{ $observer->{sent} } % 1000;
	$admin->answer($_, $CMD{USER}) for @changes;
	$wire->wait_answers;
	return $seen;
}

# Runs the rounds on one site. Returns the findings, and for each round the last answer to the step's requests.
sub rounds
{
	my ($world, $step, $way, $rounds) = @_;
	my ($site, $keys) = ($world->{sites}{ $way->{site} }, $step->{keys});
	my ($redis) = grep { $_->{name} eq 'RESP2' } @{ $world->{protocols} };
	my $wire = Kvd::Crossing::Visit::connect_to($site, $way, $step, tls => $step->{tls});
	my $observer = Kvd::Crossing::Wire->new($redis, $site->leader->port, $site->login_of($step->{identity}),
		read => $redis->request('MGET', @$keys));
	my @starts = map { $redis->request(@$_) } [ 'MSET', map { ($_, 'old') } @$keys ], [ 'DEL', @$keys ];
	my $is_under_way = $way->{start} && $way->{start}->($site);
	my ($mixture, @answers);
	for my $round (0 .. $rounds - 1) {
		$observer->post($starts[ $round % 3 == 1 ])->wait_answers;
		last if $observer->is_over || $observer->{answers}[-1]{kind} ne 'ok';
		$mixture //= observe_round($site, $step, $wire, $observer);
		push @answers, $wire->{answers}[-1];
	}
	$_->finish for $wire, $observer;
	$site->finish_change($is_under_way) if $is_under_way;
	$site->contents->ask([ 'SELECT', 0 ], [ 'DEL', @$keys ]);
	my @findings = map { Kvd::Crossing::Rules::one_answer_each($step, { wire => $_, outcomes => [] }) }
		$wire, $observer;
	push @findings, { rule => 'a change of several keys is seen whole or not at all', got => $mixture,
		request => $step->{requests}[0], wanted => 'the same for all keys' } if defined $mixture;
	return (\@findings, @answers);
}

sub run
{
	my ($world, $step) = @_;
	my ($findings, @answers) = rounds($world, $step, $step->{way}, ROUNDS);
	my ($plain_findings, @plain) = rounds($world, $step, $Kvd::Crossing::Ways::PLAINEST, 2);
	push @$findings, map { +{ %$_, way => $Kvd::Crossing::Ways::PLAINEST } } @$plain_findings;
	return @$findings if @$findings;
	for my $round (grep { $answers[$_]{kind} eq 'ok' } 0 .. $#answers) {
		my $wanted = $plain[ $round % 3 == 1 ];
		return { rule => 'the answers are those of a single node', request => $step->{requests}[-1],
			got => $answers[$round]{raw}, wanted => $wanted->{raw} } if $answers[$round]{text} ne $wanted->{text};
	}
	return;
}

1;
