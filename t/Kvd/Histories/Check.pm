package Kvd::Histories::Check;

=head1 NAME

Kvd::Histories::Check - the rules that a history of L<Kvd::Histories::Clients> must obey

=head1 SYNOPSIS

  my $history = read_history(@files);        # { kind => [ records ] }
  is_deeply([ findings($history, $_) ], [], $_) for rules();
  ok(findings(spoiled($history, $_), $_), "$_: a spoiled history is refused") for rules();

=head1 DESCRIPTION

A record is one line: its kind, then C<name=value> for each field. Times are seconds of the monotonic clock.

Each rule has a function that returns what contradicts it, and one that spoils a good history as a faulty server would.

=cut

use strict;
use warnings;
use Exporter 'import';
use List::Util qw(max min);
use Storable qw(dclone);
use Kvd::Histories::Cycles;
use Kvd::Test;

our @EXPORT = qw(read_history rules findings spoiled);

# A TTL lasts at least this share of its time, because log time may run a tenth fast (doc/locks.md).
use constant SURE_SHARE => 0.85;
# A waiter that gets nil so many seconds after a push was kept waiting in vain.
use constant WAITED_IN_VAIN_S => 12;
# A request has 30 s, a script 5 s more, and a node that forwards it one more (doc/consistency.md).
use constant DEADLINE_S => 36;
# A node waits 10 s for a leader. A request that has ended well before that has not run out of time.
use constant IN_TIME_S => 8;
use constant CACHE_BYTES => 65536;

sub read_history
{
	my %history;
	for my $line (map { slurp($_) =~ /^(.+)\n/mg } @_) {
		my ($kind, @fields) = split / /, $line;
		push @{ $history{$kind} }, { map { split /=/, $_, 2 } @fields };
	}
	return \%history;
}

sub all { my ($h, $kind) = @_; return @{ $h->{$kind} || [] } }
sub shown { my ($r) = @_; return join ' ', map {"$_=$r->{$_}"} sort keys %$r }
sub by { my ($field, @records) = @_; return sort { $a->{$field} <=> $b->{$field} } @records }
sub pairs { my (@list) = @_; return map { [ @list[ $_ - 1, $_ ] ] } 1 .. $#list }

sub grouped
{
	my ($field, @records) = @_;
	my %groups;
	push @{ $groups{ $_->{$field} } }, $_ for @records;
	return @groups{ sort keys %groups };
}

# --- rules ------------------------------------------------------------------------------------------

sub appends { return check_appends(all($_[0], 'txn')) }

sub reads_after_events
{
	return map { 'a read misses what its client was told: ' . shown($_) } grep { $_->{read} < $_->{told} }
		all($_[0], 'reread');
}

# No request gets a lower number than one that was answered before it began.
sub rising
{
	my @ended = by(end => all($_[0], 'rising'));
	my ($highest, @findings) = ({ value => 0 });
	for my $r (by(start => @ended)) {
		while (@ended && $ended[0]{end} < $r->{start}) {
			my $earlier = shift @ended;
			$highest = $earlier if $earlier->{value} > $highest->{value};
		}
		push @findings, 'a stale read: ' . shown($r) . ', after ' . shown($highest) if $r->{value} < $highest->{value};
	}
	return @findings;
}

# The counter rises by one with each write, so the events of a watcher count from 1 to its last value.
sub events
{
	my ($h) = @_;
	my ($last) = map { $_->{value} } all($h, 'counter');
	return (map { 'a watch cannot resume: ' . shown($_) } all($h, 'lost_watch')), map {
		my @values = map { $_->{value} } @$_;
		my ($wrong) = grep { ($values[$_] // 0) != $_ + 1 } 0 .. max($last, scalar @values) - 1;
		defined $wrong ? "event @{[ $wrong + 1 ]} of $_->[0]{client} is " . ($values[$wrong] // 'missing') : ()
	} grouped(client => all($h, 'event'));
}

# The transaction reads 100 or nothing, increments the number, and asks for its TTL.
sub one_moment
{
	return map { 'a key expires inside a transaction: ' . shown($_) } grep {
		$_->{read} eq '100' ? $_->{sum} != 101 || $_->{ttl} < 0 : $_->{sum} != 1 || $_->{ttl} != -1
	} all($_[0], 'expiring');
}

sub ttls
{
	return map { sprintf '%s is taken again %.3f s into a TTL of %.3f s', $_->[0]{key}, $_->[1]{end} - $_->[0]{start},
			$_->[0]{ttl} }
		grep { $_->[1]{end} < $_->[0]{start} + SURE_SHARE * $_->[0]{ttl} }
		map { pairs(by(start => @$_)) } grouped(key => all($_[0], 'taken'));
}

sub expired_fields
{
	return map {
		my $gone = min(map { $_->{end} } grep { !$_->{there} } @$_);
		map { 'a field is back: ' . shown($_) } grep { $_->{there} && defined $gone && $_->{start} > $gone } @$_;
	} grouped(name => all($_[0], 'field'));
}

sub cache
{
	my ($h) = @_;
	return (map {"the cache keeps $_->{bytes} bytes"} grep { $_->{bytes} > CACHE_BYTES } all($h, 'cache')),
		map { 'the cache has a wrong or deleted value: ' . shown($_) }
		grep { $_->{got} ne 'nil' && ($_->{got} != $_->{key} || $_->{was_deleted}) } all($h, 'cached');
}

sub confirmed_writes
{
	return map { 'a confirmed write is lost: ' . shown($_) } grep { $_->{read} < $_->{written} }
		all($_[0], 'confirmed');
}

sub own_writes
{
	return map { 'a local read misses its own write: ' . shown($_) }
		grep { $_->{read} < $_->{written} && ($_->{later} == $_->{written} || $_->{way} !~ /none|local/) }
		all($_[0], 'own_write');
}

sub quota
{
	return map { ($_->{taken} ? 'the quota has lost a key: ' : 'a refused key is there: ') . shown($_) }
		grep { $_->{taken} != $_->{there} } all($_[0], 'quota');
}

sub refused_but_there
{
	my ($refused) = grep { !$_->{taken} } all($_[0], 'quota');
	die "the quota has refused nothing\n" if !$refused;
	$refused->{there} = 1;
	return;
}

# Workers move jobs to a second list, so the two lists have each job even if an answer was lost.
sub queue
{
	my ($h) = @_;
	my ($lists) = all($h, 'queue');
	my (%stored, %told, %last);
	my %outcome = map { $_->{job} => $_->{outcome} } all($h, 'push');
	my @jobs = split /,/, $lists->{jobs};
	$stored{$_}++ for @jobs;
	$told{ $_->{job} }++ for all($h, 'pop');
	return (map {"job $_ is lost"} grep { $outcome{$_} eq 'ok' && !$stored{$_} } sort keys %outcome),
		(map {"job $_ is stored $stored{$_} times"} grep { $stored{$_} > 1 } sort keys %stored),
		(map {"job $_ was refused or never pushed"} grep { ($outcome{$_} // 'refused') eq 'refused' } @jobs),
		(map {"job $_ was handed out $told{$_} times"} grep { $told{$_} > 1 || !$stored{$_} } sort keys %told),
		map {"job $_->[1] has overtaken job $_->[0]"} grep { $_->[0] > $_->[1] }
		pairs(grep { ($outcome{$_} // '') eq 'ok' } @jobs);
}

sub races
{
	my %winners;
	$winners{ $_->{what} }++ for all($_[0], 'won');
	return map {"$_ has $winners{$_} winners"} grep { $winners{$_} > 1 } sort keys %winners;
}

sub waiters
{
	return map { 'a waiter gets nil although its job is there: ' . shown($_) }
		grep { $_->{got} eq 'nil' && $_->{end} - $_->{pushed} > WAITED_IN_VAIN_S } all($_[0], 'wait');
}

# A holder is sure of its lock until it releases it, or until its lease may have ended.
sub locks
{
	my @tenures = grep { $_->{got} < $_->{sure} } all($_[0], 'tenure');
	my @fenced = by(number => grep { $_->{number} } all($_[0], 'tenure'));
	return (map { 'two holders at once: ' . join ', and ', map { shown($_) } @$_ }
			grep { $_->[1]{got} < $_->[0]{sure} } pairs(by(got => @tenures))),
		map { 'a token does not rise: ' . join ', then ', map { shown($_) } @$_ }
		grep { $_->[1]{token} <= $_->[0]{token} } pairs(by(got => @tenures)), pairs(@fenced);
}

sub inspections
{
	return map { 'a wrong description: ' . shown($_) }
		grep { "@$_{qw(refcount idletime freq users)}" !~ /\A1 \d+ \d+ app,boss,guest\z/ } all($_[0], 'inspected');
}

sub old_values
{
	return map { 'a wrong value: ' . shown($_) } grep { $_->{got} ne $_->{stored} } all($_[0], 'old_value');
}

sub permissions
{
	return map { 'a revoked permission is used: ' . shown($_) } grep { $_->{allowed} && !$_->{granted} }
		all($_[0], 'permission');
}

sub deadlines
{
	return map { 'an answer comes after its deadline: ' . shown($_) } grep { $_->{took} > DEADLINE_S }
		all($_[0], 'answer');
}

# A record `survived` is a time in which a leader failed, and the node at this port stayed a healthy follower.
sub known_outcomes
{
	my ($h) = @_;
	my @early = grep { $_->{end} - $_->{start} < IN_TIME_S } all($h, 'unknown');
	return map {
		my $span = $_;
		map { "$span->{fault}, and an outcome is unknown: " . shown($_) }
			grep { $_->{port} == $span->{port} && $_->{start} > $span->{start} && $_->{end} < $span->{end} } @early;
	} all($h, 'survived');
}

# --- spoiling ---------------------------------------------------------------------------------------

# The last read of a list ends before its last acknowledged element. One of unknown outcome may rightly be missing.
sub stale_read
{
	my ($h) = @_;
	my %acknowledged = map { $_ => 1 } map { $_->{ops} =~ /append:([^;]+)/g }
		grep { $_->{outcome} eq 'ok' } all($h, 'txn');
	for my $txn (grep { $_->{final} } all($h, 'txn')) {
		my ($kind, $key, $list) = split /:/, $txn->{ops}, 3;
		my @elements = split /,/, $list;
		my ($last) = grep { $acknowledged{"$key:$elements[$_]"} } reverse 0 .. $#elements;
		next if !defined $last;
		$txn->{ops} = "$kind:$key:" . join ',', @elements[ 0 .. $last - 1 ];
		return;
	}
	die "no append was acknowledged\n";
}

sub early_expiry
{
	my ($h) = @_;
	my $first = $h->{taken}[0];
	push @{ $h->{taken} }, { %$first, map { $_ => $first->{start} + $first->{ttl} / 2 } qw(start end) };
	return;
}

sub returned_field
{
	my ($h) = @_;
	my ($gone) = grep { !$_->{there} } all($h, 'field');
	die "no field has expired\n" if !$gone;
	push @{ $h->{field} }, { %$gone, there => 1, map { $_ => $gone->{end} + 1 } qw(start end) };
	return;
}

sub second_holder
{
	my ($h) = @_;
	my ($first) = grep { $_->{got} < $_->{sure} } all($h, 'tenure');
	push @{ $h->{tenure} }, { %$first, got => ($first->{got} + $first->{sure}) / 2, token => $first->{token} + 1 };
	return;
}

sub revoked_but_allowed
{
	my ($allowed) = grep { $_->{allowed} } all($_[0], 'permission');
	die "the guest was never allowed anything\n" if !$allowed;
	$allowed->{granted} = 0;
	return;
}

# A history may have no survivor: each node may have led, or keys have moved during each fault.
sub unknown_at_survivor
{
	my ($h) = @_;
	my $span = $h->{survived}[0] //= { fault => 'a leader fails', port => 1, start => 0, end => 1 };
	my $middle = ($span->{start} + $span->{end}) / 2;
	push @{ $h->{unknown} }, { port => $span->{port}, start => $middle, end => $middle };
	return;
}

my @RULES = (
	[ 'transactions are strictly serializable', \&appends, \&stale_read ],
	[ 'a read sees what an event has told', \&reads_after_events, sub { $_[0]{reread}[0]{read} = 0 } ],
	[ 'no node serves a stale read', \&rising, sub { $_[0]{rising}[-1]{value} = 0 } ],
	[ 'watchers get each event once and in order', \&events, sub { splice @{ $_[0]{event} }, 1, 1 } ],
	[ 'a transaction sees one moment', \&one_moment, sub { @{ $_[0]{expiring}[0] }{qw(read sum)} = (100, 1) } ],
	[ 'no TTL ends early', \&ttls, \&early_expiry ],
	[ 'an expired key or field never comes back', \&expired_fields, \&returned_field ],
	[ 'a cache keeps its limit and its deletions', \&cache,
		sub { @{ $_[0]{cached}[0] }{qw(got was_deleted)} = (1, 1) } ],
	[ 'what WAIT has confirmed stays', \&confirmed_writes,
		sub { @{ $_[0]{confirmed}[0] }{qw(written read)} = (2, 1) } ],
	[ 'a local read sees the writes of its connection', \&own_writes,
		sub { @{ $_[0]{own_write}[0] }{qw(written read later)} = (2, 1, 2) } ],
	[ 'a quota keeps what it has taken, and nothing that it has refused', \&quota, \&refused_but_there ],
	[ 'OBJECT and ACL know the keys and users', \&inspections, sub { $_[0]{inspected}[0]{refcount} = 'nil' } ],
	[ 'each job is handed out once and in order', \&queue, sub { push @{ $_[0]{pop} }, $_[0]{pop}[0] } ],
	[ 'a conditional write has one winner', \&races, sub { push @{ $_[0]{won} }, $_[0]{won}[0] } ],
	[ 'no waiter is kept waiting in vain', \&waiters, sub { @{ $_[0]{wait}[0] }{qw(got pushed)} = ('nil', -60) } ],
	[ 'a lock has one holder, and tokens rise', \&locks, \&second_holder ],
	[ 'damage is never served', \&old_values, sub { $_[0]{old_value}[0]{got} = 'other' } ],
	[ 'a revoked permission is never used', \&permissions, \&revoked_but_allowed ],
	[ 'a healthy follower knows each outcome after a failover', \&known_outcomes, \&unknown_at_survivor ],
	[ 'each answer comes by its deadline', \&deadlines, sub { $_[0]{answer}[0]{took} = DEADLINE_S + 1 } ],
);
my %RULE = map { $_->[0] => $_ } @RULES;

sub rules { return map { $_->[0] } @RULES }
sub findings { my ($history, $rule) = @_; my @all = $RULE{$rule}[1]->($history); return @all }

sub spoiled
{
	my ($history, $rule) = @_;
	my $copy = dclone($history);
	$RULE{$rule}[2]->($copy);
	return $copy;
}

1;
