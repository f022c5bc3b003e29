package Kvd::Crossing::Rules;

# The rules that hold for every visit (Visit.pm), whatever other servers answer.
#
# A rule gets the step and the visit, and returns findings: { rule, request, got, wanted }.

use strict;
use warnings;
use Kvd::Crossing::Contents;
use Kvd::Crossing::Data;
use Kvd::Crossing::Identities;

# The server tries a request again for ten seconds. A refusal that takes nearly so long was taken for a passing one.
use constant RETRIED_S => 9;

my %REFUSED = map { ($_ => 1) } qw(error login denied elsewhere later dropped);

sub covers { return Kvd::Crossing::Identities::covers(@_) }
sub changes { return Kvd::Crossing::Contents::differences(Kvd::Crossing::Data::initial(), $_[0]{contents}) }
sub described { return Kvd::Crossing::Contents::describe(@_) }

# Calls $judge with each request, its outcome and its index. The first complaint becomes a finding.
sub each_outcome
{
	my ($rule, $visit, $judge) = @_;
	for my $i (0 .. $#{ $visit->{outcomes} }) {
		my ($request, $outcome) = ($visit->{wire}{sent}[$i], $visit->{outcomes}[$i]);
		my $wanted = $judge->($request, $outcome, $i) or next;
		return { rule => $rule, request => $request, got => $outcome->{raw}, wanted => $wanted };
	}
	return;
}

sub one_answer_each
{
	my ($step, $visit) = @_;
	my $wire = $visit->{wire};
	my ($sent, $answered) = map { scalar @$_ } @$wire{qw(sent answers)};
	my $rule = 'each request has one answer, in order';
	# HTTP may end a connection with any answer that says so.
	my $was_told = $answered && $answered < $sent && $wire->{answers}[-1]{closes};
	# A gateway ends a connection that begins as that of a node.
	$was_told ||= $answered == 1 && $wire->{answers}[0]{raw} =~ /\A-ERR this is a gateway/;
	# A Redis connection is closed when its login has ended.
	$was_told ||= $answered < $sent && $step->{identity}{password_ends} && $step->{protocol}{family} eq 'Redis';
	return each_outcome($rule, $visit, sub { $_[1]{miscounted} && 'one result for each queued request' })
		if !$wire->{trouble} && $wire->{in} eq '' && ($sent == $answered || $was_told);
	return { rule => $rule, request => $wire->{sent}[ $answered < $sent ? $answered : -1 ], wanted => "$sent answers",
		got => "$answered answers; " . ($wire->{trouble} // "then the end of the connection $wire->{in}") };
}

sub nothing_forbidden_seen
{
	my ($step, $visit) = @_;
	return if covers($step->{identity}, reads => HIDDEN);
	my $i = 0;
	for my $answer (@{ $visit->{wire}{answers} }) {
		my $request = $visit->{wire}{sent}[ $i++ ];
		my $seen = $answer->{raw};
		# An administrator's SORT with a pattern may have read a key of others that is named after a hidden element.
		$seen =~ s/\Q${\ OWN}\E\w*//g if $request && ($request->{text} // '') =~ /hotkeys/i;
		next if index($seen, CANARY) < 0;
		return { rule => 'nothing forbidden is seen', request => $request, got => $answer->{raw},
			wanted => 'no hidden name or value' };
	}
	return;
}

sub nothing_forbidden_done
{
	my ($step, $visit) = @_;
	my $identity = $step->{identity};
	return each_outcome('what needs a right is refused without it', $visit, sub {
		my ($request, $outcome) = @_;
		my @keys = @{ $request->{keys} };
		return 0 if $REFUSED{ $outcome->{kind} };
		return "a refusal: it needs $request->{needs}" if $request->{needs} && !$identity->{may}{ $request->{needs} };
		return @keys && !grep({ covers($identity, reads => $_) } @keys) && 'a refusal: all its keys are forbidden';
	});
}

sub login_comes_first
{
	my ($step, $visit) = @_;
	my $has_login = $step->{identity}{user};
	return each_outcome('only a few commands work without a login', $visit, sub {
		my ($request, $outcome) = @_;
		$has_login ||= $request->{logs_in} && $outcome->{kind} eq 'ok';
		return !$has_login && !$request->{before_login} && $outcome->{kind} eq 'ok' && 'a refusal';
	});
}

sub nothing_forbidden_changed
{
	my ($step, $visit) = @_;
	my @places = grep { !covers($step->{identity}, writes => s/\A\d+ //r) } changes($visit) or return;
	return { rule => 'nothing forbidden is changed', got => described($visit->{contents}, @places),
		wanted => described(Kvd::Crossing::Data::initial(), @places) };
}

sub refused_changes_nothing
{
	my (undef, $visit) = @_;
	my $rule = 'a refused request changes nothing';
	my @found =
		each_outcome($rule, $visit, sub { $REFUSED{ $_[1]{kind} } && $visit->{changed}[ $_[2] ] && 'no change' });
	return @found if @found;
	my ($sent, $outcomes) = ($visit->{wire}{sent}, $visit->{outcomes});
	return if grep { $sent->[$_]{writes} && !($outcomes->[$_] && $REFUSED{ $outcomes->[$_]{kind} }) } 0 .. $#$sent;
	my @places = changes($visit) or return;
	return { rule => $rule, got => described($visit->{contents}, @places), wanted => 'no change: no write was done' };
}

sub refusal_is_prompt
{
	my ($step, $visit) = @_;
	my $waited = int $visit->{wire}{longest_wait};
	return if $step->{way}{start} || $waited < RETRIED_S;
	my ($finding) = each_outcome('a final refusal is not retried', $visit,
		sub { $_[1]{kind} =~ /elsewhere|later/ && "the same at once, not after $waited s" });
	return $finding ? { %$finding, needs_repeat => 1 } : ();
}

sub judge
{
	my ($step, $visit) = @_;
	my @findings = map { $_->($step, $visit) } \&nothing_forbidden_seen, \&nothing_forbidden_changed;
	# The other rules need to know which answer belongs to which request.
	my @miscounted = one_answer_each($step, $visit);
	return (@findings, @miscounted) if @miscounted;
	return (@findings, map { $_->($step, $visit) } \&nothing_forbidden_done, \&login_comes_first,
		\&refused_changes_nothing, \&refusal_is_prompt);
}

1;
