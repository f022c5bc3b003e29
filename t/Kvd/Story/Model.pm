package Kvd::Story::Model;

=head1 NAME

Kvd::Story::Model - what clients have written in a story, and whether restored keys fit it

=head1 DESCRIPTION

Keys come in groups with one C<{tag}>. Each write is a transaction that sets or deletes every key of one group, so a
group has a list of states, each with the times at which its write began and was answered.

C<write(GROUP, CODE)> makes up a transaction and has CODE send its operations; CODE returns C<done>, C<refused> or
C<unknown>. C<faults(KEYS, FROM, UNTIL)> returns a sentence for each group that clients could not have seen like that at
any time between FROM and UNTIL.

=cut

use strict;
use warnings;
use Time::HiRes qw(time);

use constant { GROUPS => 6, KEYS => 8, PADDING => 500, CLOCK_STEP => 0.003, NEVER => 9**9 * 1000 };

sub new
{
	my ($class) = @_;
	my %states = map { $_ => [ { keys => {}, began => 0, done => 0, serial => 0 } ] } groups();
	return bless { states => \%states, serial => 0 }, $class;
}

sub groups { return map {"k{t$_}"} 1 .. GROUPS }

sub write
{
	my ($self, $group, $send) = @_;
	my $serial = ++$self->{serial};
	my (%keys, @operations);
	for my $key (map {"$group$_"} 1 .. KEYS) {
		$keys{$key} = "$serial-" . 'x' x PADDING if rand() < 0.8;
		push @operations, [ $key, $keys{$key} ];
	}
	my $began = time;
	my $outcome = $send->(@operations);
	return if $outcome eq 'refused';
	push @{ $self->{states}{$group} },
		{ keys => \%keys, began => $began, done => $outcome eq 'done' ? time : NEVER, serial => $serial };
	return;
}

sub text_of
{
	my ($keys) = @_;
	return join ' ', map { "$_=" . $keys->{$_} =~ s/-x{@{[PADDING]}}\z//r } sort keys %$keys;
}

sub faults
{
	my ($self, $found, $from, $until) = @_;
	my %left = %$found;
	my @faults;
	for my $group (groups()) {
		my $text = text_of({ map { $_ => delete $left{$_} } grep { index($_, $group) == 0 } keys %left });
		my @states = @{ $self->{states}{$group} };
		my ($first) = grep { $states[$_]{done} < $from - CLOCK_STEP } reverse 0 .. $#states;
		my @possible = grep { $_->{began} <= $until + CLOCK_STEP } @states[ ($first // 0) .. $#states ];
		next if grep { text_of($_->{keys}) eq $text } @possible;
		my ($other) = grep { text_of($_->{keys}) eq $text } @states;
		push @faults, "$group is "
			. ($other ? "as after write $other->{serial}" : "as no client ever saw it ($text)")
			. ', and should be as after write ' . join ' or ', map { $_->{serial} } @possible;
	}
	return (@faults, map {"nobody wrote $_"} sort keys %left);
}

1;
