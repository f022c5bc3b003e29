package Kvd::Crossing::Answers;

# Runs an ordinary step, and compares its answers and data with those of a single node and of redis-server.
#
# The other server gets the same requests, except those that were rightly turned away. So the data also shows whether a
# request that was answered "nothing was done" has really done nothing.

use strict;
use warnings;
use Kvd::Crossing::Contents;
use Kvd::Crossing::Identities;
use Kvd::Crossing::Protocols;
use Kvd::Crossing::Rules;
use Kvd::Crossing::Visit;
use Kvd::Crossing::Ways;
use Kvd::Crossing::Wire;

# For each outcome: may this way answer so, although a single node does not?
sub turned_away
{
	my ($site, $step, $visit) = @_;
	my $way = $step->{way};
	my %allowed = %{ $way->{turns} || {} };
	my @turned;
	for my $i (0 .. $#{ $visit->{outcomes} }) {
		my ($request, $kind) = ($visit->{wire}{sent}[$i], $visit->{outcomes}[$i]{kind});
		$allowed{elsewhere} = 1 if $request->{asks_for_redirects} || ($way->{away} && $request->{stays_in_shard});
		$allowed{later} = 1 if $request->{acts_as_node};
		push @turned, $allowed{$kind}
			|| $visit->{outcomes}[$i]{raw} =~ /\A-ERR the last SELECT was refused/ # the other server may not get that
			|| ($way->{gateway} && $visit->{outcomes}[$i]{raw} =~ /\A-ERR (?:this is )?a gateway\b/)
			|| ($way->{gateway} && $request->{name} eq 'hello' && $kind eq 'ok' && !$step->{identity}{user}
				&& !$request->{logs_in}) # a gateway takes the place of sentinels, which have no password
			|| ($way->{gateway} && $step->{identity}{password_ends}
				&& $visit->{outcomes}[$i]{raw} =~ /\A-.*(?:not done|nothing was done)/)
			|| ($kind eq 'elsewhere' && $request->{any_node})
			|| ($kind =~ /elsewhere|later/ && $way->{away} && $request->{range})
			|| ($kind eq 'error' && $site->{is_ordered} && $request->{whole_shard})
			|| ($kind ne 'ok' && $site->is_sharded && $request->{not_with_shards});
	}
	return @turned;
}

sub agree
{
	my ($request, $x, $y) = @_;
	my ($x_refused, $y_refused) = map { $_->{kind} =~ /login|denied/ ? $_->{kind} : '' } $x, $y;
	return $x_refused eq $y_refused if $x_refused || $y_refused || ($request->{compare} // '') eq 'access';
	return 1 if $x->{text} eq $y->{text};
	return 0 if !$request->{tolerance} || $x->{text} =~ s/^:\d+/:/mgr ne $y->{text} =~ s/^:\d+/:/mgr;
	my ($ours, $theirs) = map { [ $_->{text} =~ /^:(\d+)/mg ] } $x, $y;
	return !grep { abs($ours->[$_] - $theirs->[$_]) > $request->{tolerance} } 0 .. $#$ours;
}

# Returns the other server's visit, and the first difference as a finding.
sub compare
{
	my ($step, $visit, $other, $is_left_out) = @_;
	my ($sent, $outcomes) = ($visit->{wire}{sent}, $visit->{outcomes});
	my @replay = Kvd::Crossing::Protocols::replay($step->{protocol}, $sent, $outcomes, $is_left_out);
	my $plain = Kvd::Crossing::Visit::plain(@$other{qw(contents connect)}, map { $_->[1] } @replay);
	for my $n (grep { defined $replay[$_][0] } 0 .. $#replay) {
		my ($i, $request) = @{ $replay[$n] };
		my $wanted = $plain->{outcomes}[$n] // last;
		if ($outcomes->[$i]{partial} || $wanted->{partial}) {
			return $plain if $request->{writes};
			next;
		}
		next if $outcomes->[$i]{kind} eq 'dropped' && $outcomes->[$i]{raw} eq $plain->{wire}{answers}[$n]{raw};
		next if ($step->{way}{away} && $request->{whole_shard}) || agree($request, $outcomes->[$i], $wanted);
		return ($plain, { rule => "the answers are those of $other->{name}", request => $request,
			got => $outcomes->[$i]{raw}, wanted => $wanted->{raw} });
	}
	my @places = Kvd::Crossing::Contents::differences($visit->{contents}, $plain->{contents},
		Kvd::Crossing::Contents::CLOCKS_APART_MS) or return $plain;
	return ($plain, { rule => "the data is that of $other->{name}",
		got => Kvd::Crossing::Contents::describe($visit->{contents}, @places),
		wanted => Kvd::Crossing::Contents::describe($plain->{contents}, @places) });
}

sub watch_has_failed
{
	my ($visit) = @_;
	my ($outcomes, @names) = ($visit->{outcomes}, map { lc($_->{name} // '') } @{ $visit->{wire}{sent} });
	return grep({ $_ eq 'watch' } @names)
		&& grep { $names[$_] eq 'exec' && $outcomes->[$_]{raw} =~ /\A(?:\*-1|_)\r\n\z/ } 0 .. $#$outcomes;
}

# With ordered shards, EXEC as a whole is refused if one of its commands is about all keys.
sub exec_outcomes
{
	my ($visit) = @_;
	my ($outcomes, $sent) = ($visit->{outcomes}, $visit->{wire}{sent});
	return @$outcomes[ grep { lc($sent->[$_]{name} // '') eq 'exec' } 0 .. $#$outcomes ];
}

# While a gateway has no leader, only EXEC meets the refusal. The rules still see to it that nothing forbidden is done.
sub gateway_has_queued_forbidden
{
	my ($step, $visit) = @_;
	my $wire = $visit->{wire};
	return grep {
		my $needs = $wire->{sent}[$_]{needs};
		$wire->{answers}[$_]{raw} eq "+QUEUED\r\n" && $needs && !$step->{identity}{may}{$needs}
	} 0 .. $#{ $visit->{outcomes} };
}

# A transaction that selects another database is refused if its keys are then in two shards.
sub has_queued_for_two_shards
{
	my ($visit) = @_;
	return grep { $_->{raw} =~ /\A-CROSSSLOT these keys of the databases \d+ and \d+ / } @{ $visit->{outcomes} };
}

# No other server can say what is right after a write in doubt, after one to all keys of some shard, or when a move may
# end a subscription.
sub is_comparable
{
	my ($step, $visit) = @_;
	my ($way, $sent) = ($step->{way}, $visit->{wire}{sent});
	return 0 if ($way->{turns} || {})->{unknown} && grep { $_->{kind} eq 'unknown' } @{ $visit->{outcomes} };
	return 0 if $way->{away} && $way->{start} && grep { $_->{ends_with_move} } @$sent;
	return 0 if $way->{name} =~ /during a move/ && watch_has_failed($visit); # a key that moves counts as changed
	return 0 if grep { $_->{raw} =~ /\A-ERR several shards have keys of this range/ } exec_outcomes($visit);
	return 0 if $way->{away} && has_queued_for_two_shards($visit);
	return 0 if $way->{gateway} && gateway_has_queued_forbidden($step, $visit);
	return !($way->{away} && grep { $_->{whole_shard} && $_->{writes} } @$sent);
}

sub with_single_node
{
	my ($world, $step, $visit, $turned) = @_;
	my $site = $world->{sites}{single};
	my $connect = sub { Kvd::Crossing::Visit::connect_to($site, $Kvd::Crossing::Ways::PLAINEST, $step) };
	my ($plain, @findings) = compare($step, $visit,
		{ name => 'a single node', contents => $site->contents, connect => $connect }, sub { $turned->[ $_[0] ] });
	my @own = Kvd::Crossing::Rules::judge($step, $plain) or return @findings;
	return map { +{ %$_, way => $Kvd::Crossing::Ways::PLAINEST, wire => $plain->{wire} } } @own;
}

# Redis has no users here, so it does not get what kvd has refused for lack of a right.
sub with_redis
{
	my ($world, $step, $visit, $turned) = @_;
	my ($redis, $sent) = ($world->{redis}, $visit->{wire}{sent});
	return if !$redis || $step->{protocol}{family} ne 'Redis' || grep { $_->{ends_redis} } @$sent;
	my $connect = sub { Kvd::Crossing::Wire->new($step->{protocol}, $redis->{port}, undef) };
	my (undef, @findings) = compare($step, $visit, { %$redis, name => 'redis-server', connect => $connect }, sub {
		my ($i) = @_;
		my $outcome = $visit->{outcomes}[$i];
		return $turned->[$i] || $sent->[$i]{not_redis} || $outcome->{kind} =~ /login|denied/
			|| ($sent->[$i]{own_error} && $outcome->{raw} =~ $sent->[$i]{own_error});
	});
	return @findings;
}

sub run
{
	my ($world, $step) = @_;
	my $site = $world->{sites}{ $step->{way}{site} };
	my $visit = Kvd::Crossing::Visit::crossed($site, $step);
	my @findings = Kvd::Crossing::Rules::judge($step, $visit);
	my @turned = turned_away($site, $step, $visit);
	for my $comparison (is_comparable($step, $visit) ? (\&with_single_node, \&with_redis) : ()) {
		@findings = $comparison->($world, $step, $visit, \@turned) if !@findings;
	}
	return map { +{ wire => $visit->{wire}, %$_ } } @findings;
}

1;
