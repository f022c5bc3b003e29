package Kvd::Crossing::Findings;

# Collects findings by kind, and reports the first one of each kind in full. A kind is a rule, a protocol, a command,
# a way and an identity.

use strict;
use warnings;
use Test::More ();
use Kvd::Redis;

use constant { SHOWN_BYTES => 300, SHOWN_REQUESTS => 16 };

sub new { my ($class, $seed) = @_; return bless { seed => $seed, steps => {} }, $class }

sub brief
{
	my ($bytes, $most) = (@_, SHOWN_BYTES);
	return shown(substr $bytes, 0, $most) . (length $bytes > $most ? ' ...' : '');
}

# One line for each request with its answer. Of a run of one request, only the first is shown.
sub conversation
{
	my ($wire) = @_;
	my @runs;
	for my $i (0 .. $#{ $wire->{sent} }) {
		my ($text, $answer) = ($wire->{sent}[$i]{text}, $wire->{answers}[$i]);
		push @runs, [ $text, $answer ? $answer->{raw} : '?', 0 ] if !@runs || $runs[-1][0] ne $text;
		$runs[-1][2]++;
	}
	splice @runs, SHOWN_REQUESTS if @runs > SHOWN_REQUESTS;
	return map { '    ' . ($_->[2] > 1 ? "$_->[2] times " : '') . brief($_->[0], 100) . '  ->  ' . brief($_->[1], 100) }
		@runs;
}

sub kind_of
{
	my ($step, $finding) = @_;
	return join ', ', "$finding->{rule}: $step->{protocol}{family}",
		$finding->{request} ? $finding->{request}{name} : (), ($finding->{way} // $step->{way})->{name},
		$step->{identity}{name};
}

sub add
{
	my ($self, $step, $finding) = @_;
	my $kind = kind_of($step, $finding);
	return if push(@{ $self->{steps}{$kind} }, $step->{number}) > 1;
	Test::More::diag(join "\n", "BROKEN: $kind",
		"  repeat with KVD_SEED=$self->{seed} KVD_STEP=$step->{number}",
		"  protocol: $step->{protocol}{name}" . ($step->{tls} ? ' over TLS' : '') . "; way: $step->{way}{name}",
		"  identity: $step->{identity}{name}; wrapping: $step->{wrapping}{name}" . ($step->{split} ? ', split' : ''),
		$finding->{request} ? '  request: ' . brief($finding->{request}{text}) : (),
		'  got:     ' . brief($finding->{got}), '  wanted:  ' . brief($finding->{wanted}),
		'  the step:', conversation($finding->{wire} // { sent => $step->{requests} }));
	return;
}

# One line for each kind, with its first steps.
sub summary
{
	my ($self) = @_;
	return map { my @steps = @{ $self->{steps}{$_} }; "$_ (" . @steps . " times, first in step $steps[0])" }
		sort keys %{ $self->{steps} };
}

1;
