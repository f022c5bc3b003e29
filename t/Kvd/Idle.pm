package Kvd::Idle;

=head1 NAME

Kvd::Idle - waits until a node has nothing left to do

=head1 SYNOPSIS

  wait_idle($node);                                       # everything
  wait_idle($node, clients => 2, only => 'backends');     # two connections stay open

=head1 DESCRIPTION

C<wait_idle> waits for these in turn, or for the one that C<only> names:

  reaper      at most C<leases> (0) leases are left
  sweeper     it has seen all of the log, and no dead part is left. Without C<only>, a node is asked for this if it
              leads and has had large collections since its start
  history     it has begun, and is within a fifth of history_max_size. Its age is not looked at
  compaction  no memtable waits for a flush, and no compaction runs or is due
  backends    at most C<clients> (0) backends have a client

It returns the node's last statistics. C<as> is a hash of options for its own connection, such as a user. For
C<backends> alone it opens none and returns nothing, so that works on a node that is full or wants a login.

=cut

use strict;
use warnings;
use Exporter 'import';
use Kvd::Test;

our @EXPORT = qw(wait_idle);

use constant { PATIENCE_S => 120, ROLE_LEADER => 2 };

# The write makes another pass begin, and the sweeper is idle only after a pass that has seen all of the log.
sub sweeper
{
	my ($c, $o) = @_;
	my $before = $c->stats;
	my $has_parts = $before->{'collection.parts_written'} || $before->{'collection.sweeps'};
	return sub {1} if !$o->{only} && !($has_parts && $before->{'replication.role'} == ROLE_LEADER);
	$c->session_close($c->session_open->{session});
	return sub { $_[0]{'collection.sweeps'} > $before->{'collection.sweeps'} && $_[0]{'collection.sweep_age_ms'} == 0 };
}

sub history
{
	my ($c) = @_;
	my ($row) = grep { $_->[0] eq 'history_max_size' } @{ $c->config('list')->{rows} };
	my ($number, $unit) = $row->[1] =~ /\A(\d+)([KMGT]?)B?\z/i or die "history_max_size is $row->[1]\n";
	my $most = $number * 1024**($unit ? 1 + index 'KMGT', uc $unit : 0);
	return sub { $_[0]{'history.floor'} && $_[0]{'history.bytes'} < 1.2 * $most };
}

sub reaper { my (undef, $o) = @_; return sub { $_[0]{'leases.open'} <= ($o->{leases} // 0) } }

sub compaction
{
	return sub { !grep {$_} @{ $_[0] }{qw(memtable.frozen compaction.pending_bytes compaction.running_total)} };
}

# Each function returns a test of the statistics. Earlier jobs make work for later ones.
my @JOBS = ([ reaper => \&reaper ], [ sweeper => \&sweeper ], [ history => \&history ], [ compaction => \&compaction ]);

sub wait_jobs
{
	my ($node, $o, @jobs) = @_;
	my $c = $node->client(%{ $o->{as} || {} });
	my $stats;
	for my $job (@jobs) {
		my $is_idle = $job->[1]->($c, $o);
		poll_until(sub { $is_idle->($stats = $c->stats) }, PATIENCE_S, "$job->[0] to be idle on " . $node->name);
	}
	$c->close;
	return $stats;
}

sub wait_idle
{
	my ($node, %o) = @_;
	my @jobs = grep { !$o{only} || $o{only} eq $_->[0] } @JOBS;
	my $backends = !$o{only} || $o{only} eq 'backends';
	die "wait_idle knows no job $o{only}\n" if !@jobs && !$backends;
	my $stats = @jobs ? wait_jobs($node, \%o, @jobs) : undef;
	my $clients = $o{clients} // 0;
	poll_until(sub { @{ $node->children->{backend} || [] } <= $clients }, PATIENCE_S,
		"all but $clients backends of " . $node->name . ' to leave') if $backends;
	return $stats;
}

1;
