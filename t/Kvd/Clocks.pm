package Kvd::Clocks;

=head1 NAME

Kvd::Clocks - the clocks of nodes and tools: they jump, run fast, or are wrong

=head1 SYNOPSIS

  my $clocks = Kvd::Clocks->new;
  my $cluster = Kvd::Cluster->new(clocks => $clocks)->start;
  my $node = Kvd::Test->new('alone')->init->start(under => [ $clocks->under('alone') ]);
  run_command($clocks->under, kvd_bin('kvctl'), ...);

  $clocks->wrong('n2', -3600);    # the wall clock of n2 is an hour behind from now on
  $clocks->wrong('n2', 0);        # it is corrected
  $clocks->jump(86400);           # a day passes at once
  $clocks->speed(10);             # ten seconds pass in each second

=head1 DESCRIPTION

The programs load F<src/test/preload/shared_clocks.c>, so this works with released ones, too. It needs Linux. It does
not reach programs in Go, and the suite itself keeps the real time. Durations are seconds, and may have fractions.

C<under(MACHINE)> is the start of a command that has the clocks of that machine. Any name makes a machine, and a
cluster uses the names of its nodes. Without a name the wall clock is right.
C<everywhere> gives those right clocks to every program that the suite starts from then on.

C<wrong(MACHINE, SECONDS)> sets the error of one wall clock. C<jump> and C<speed> change the wall clock and the
monotonic clock of all machines, and so their timeouts. A program sees a jump as it sees a pause of its virtual machine.

C<now> is the right wall time, and C<passed> the time that has passed since C<new>.

=cut

use strict;
use warnings;
use Time::HiRes qw(clock_gettime CLOCK_MONOTONIC);
use Kvd::Preload;
use Kvd::Test;

use constant { MACHINES => 64, NS => 1_000_000_000 };

my $made = 0;

sub real_ns { return int(clock_gettime(CLOCK_MONOTONIC) * NS) }

sub new
{
	my ($class) = @_;
	my $path = test_dir() . '/clocks.' . ++$made;
	my $self = bless { path => $path, changes => 0, began => real_ns(), since => real_ns(), ahead => 0, speed => 1,
		error => [ (0) x MACHINES ], row => { '' => 0 } }, $class;
	open $self->{file}, '+>:raw', $path or die "cannot make $path: $!\n";
	$self->change(sub { });
	CORE::state @preload = preload('shared_clocks');
	$self->{under} = [ @preload, "SHARED_CLOCKS=$path" ];
	return $self;
}

sub write_at
{
	my ($self, $offset, @numbers) = @_;
	sysseek $self->{file}, $offset, 0 and syswrite $self->{file}, pack 'q*', @numbers
		or die "cannot write $self->{path}: $!\n";
	return;
}

sub ahead_at
{
	my ($self, $ns) = @_;
	return $self->{ahead} + ($ns - $self->{since}) * ($self->{speed} - 1);
}

# The file is the library's struct Clocks. Programs wait while its first field is set.
sub change
{
	my ($self, $code) = @_;
	$self->write_at(0, 1);
	my $ns = real_ns();
	@$self{qw(ahead since)} = ($self->ahead_at($ns), $ns);
	$code->();
	$self->write_at(8, ++$self->{changes}, @$self{qw(since ahead speed)}, @{ $self->{error} });
	$self->write_at(0, 0);
	return $self;
}

sub row
{
	my ($self, $machine) = @_;
	$machine = ref $machine ? $machine->name : $machine // '';
	my $rows = keys %{ $self->{row} };
	my $row = $self->{row}{$machine} //= $rows;
	die "there are too many machines\n" if $row >= MACHINES;
	return $row;
}

sub under
{
	my ($self, $machine) = @_;
	return (@{ $self->{under} }, 'SHARED_CLOCKS_MACHINE=' . $self->row($machine));
}

sub everywhere
{
	my ($self) = @_;
	/\A(\w+)=(.*)/s and $ENV{$1} = $2 for $self->under;
	$ENV{LD_PRELOAD} = run_command($self->under, qw(printenv LD_PRELOAD))->{out} =~ s/\n\z//r;
	return $self;
}

sub wrong
{
	my ($self, $machine, $seconds) = @_;
	my $row = $self->row($machine);
	return $self->change(sub { $self->{error}[$row] = int($seconds * NS) });
}

sub jump
{
	my ($self, $seconds) = @_;
	die "a monotonic clock cannot jump back\n" if $seconds < 0;
	return $self->change(sub { $self->{ahead} += int($seconds * NS) });
}

sub speed
{
	my ($self, $times) = @_;
	die "the speed must be a whole number from 1 on\n" if $times !~ /\A[1-9]\d*\z/;
	return $self->change(sub { $self->{speed} = $times });
}

sub now { my ($self) = @_; return Time::HiRes::time() + $self->ahead_at(real_ns()) / NS }
sub passed { my ($self) = @_; return (real_ns() - $self->{began} + $self->ahead_at(real_ns())) / NS }

1;
