package Kvd::Pauses;

=head1 NAME

Kvd::Pauses - measures for how long running programs make no progress

=head1 SYNOPSIS

  my $pauses = Kvd::Pauses->start(bullmq => $queue->report, counters => $counters->report);
  my %seconds = $pauses->take;      # the longest pause of each program since the last call
  $pauses->stop;

=head1 DESCRIPTION

A process follows the reports of L<Kvd::Steady> and L<Kvd::Counters>. A pause is the time between two lines of the same
producer, worker or key, so it includes the program's own sleep between two calls. A key counts under its part after the
last colon. The numbers are for people to read, and no suite may judge them.

=cut

use strict;
use warnings;
use List::Util qw(max);
use POSIX ();
use Time::HiRes qw(sleep);
use Kvd::Test;

use constant LOOK_S => 0.02;

sub follow
{
	my ($path, %reports) = @_;
	my (%in, %text, %last);
	open my $out, '>>', $path or die "cannot write $path: $!\n";
	open $in{$_}, '<', $reports{$_} or die "cannot read $reports{$_}: $!\n" for keys %reports;
	while (sleep LOOK_S) {
		my $now = Kvd::Test::now();
		for my $name (keys %in) {
			sysread $in{$name}, $text{$name}, 1 << 20, length($text{$name} //= '');
			while ($text{$name} =~ s/\A(.*)\n//) {
				my ($word, $key) = $1 =~ /\A(ok|done) (\S*?) ?\d+\z/ or next;
				my $last = \$last{"$name $word $key"};
				syswrite $out, sprintf "%s %.2f\n", $key =~ s/.*://r || $name, $now - ($$last // $now);
				$$last = $now;
			}
		}
	}
	return;
}

sub start
{
	my ($class, %reports) = @_;
	my ($path, $parent) = (test_dir() . '/pauses', $$);
	spew($path, '');
	my $pid = fork // die "cannot fork: $!\n";
	return bless { pid => $pid, path => $path, taken => 0 }, $class if $pid != 0;
	Kvd::Test::die_with_parent($parent);
	eval { follow($path, %reports); 1 } or print STDERR $@;
	POSIX::_exit(1);
}

sub take
{
	my ($self) = @_;
	my ($text, %longest) = substr slurp($self->{path}), $self->{taken};
	$self->{taken} += length $text;
	$longest{$1} = max($2, $longest{$1} // 0) while $text =~ /^(\S+) (\S+)$/mg;
	return %longest;
}

sub stop
{
	my ($self) = @_;
	kill 'KILL', $self->{pid};
	waitpid $self->{pid}, 0;
	return;
}

1;
