#!/usr/bin/perl
#
# queue_faults.t - a job queue on three nodes loses no job and hands out none twice, while backends and leaders die.
#
# Why so: pushes and pops run ahead of the commit, and waiters forward their tries. Producers push numbers, and workers
# move them from the queue to a second list, with and without blocking. A move whose answer was lost is still found
# there, so the check is exact: each acknowledged number is in the two lists once, and was told to at most one worker.
# A consumer group on a stream gets the same numbers, and its pending entries are that second list.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Handle;
use POSIX ();
use Time::HiRes qw(sleep);
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;

use constant { PRODUCERS => 4, WORKERS => 8, PROGRESS => 60, PAUSE_S => 0.01, ROUNDS => $ENV{KVD_SOAK} ? 30 : 2 };

seed();
$SIG{PIPE} = 'IGNORE';
$ENV{KVD_TEST_TYPE_LIMITS} = '2,64,64,4,8';
my $cluster = Kvd::Cluster->new(nodes => 3, election => 500, proxy => 0)->start;
$cluster->wait_leader;
wait_for_channels($cluster->nodes);
my @ports = map { $_->port } $cluster->nodes;
my $journal = test_dir() . '/journal';
my $made = 0; # jobs of this producer

# Returns lines for the journal, as the next one does. Both die when the connection is of no more use.
sub produce
{
	my ($c, $no) = @_;
	my @jobs = map { $no + PRODUCERS * ++$made } 0 .. rand 3;
	my @answers = $c->ask(map { ([ 'LPUSH', 'queue', $_ ], [ qw(XADD stream * job), $_ ]) } @jobs);
	sleep PAUSE_S;
	return map {
		my ($job, $answer) = ($jobs[ $_ / 2 ], $answers[$_]);
		($answer =~ /outcome unknown/ ? 'unknown' : $answer =~ /\A-/ ? 'refused' : 'pushed') . ' ' . $_ % 2 . " $job\n";
	} 0 .. $#answers;
}

sub work
{
	my ($c, $no) = @_;
	my $job = $no % 2 ? $c->call(qw(XREADGROUP GROUP g), $no, qw(COUNT 1 BLOCK 200 STREAMS stream >))
		: $c->call(rand() < 0.8 ? qw(BRPOPLPUSH queue taken 0.2) : qw(RPOPLPUSH queue taken));
	$job = $job->[0][1][0][1][1] if ref $job;
	die "$job\n" if defined $job && $job =~ /\D/;
	return defined $job ? 'popped ' . $no % 2 . " $job\n" : ();
}

sub client_loop
{
	my ($step, $no) = @_;
	my $c;
	open my $out, '>>', $journal or die "cannot write $journal: $!\n";
	$out->autoflush(1);
	until (-e "$journal.end") {
		next if eval { $c ||= Kvd::Redis->new($ports[ rand @ports ]); print $out join '', $step->($c, $no); 1 };
		undef $c;
		sleep PAUSE_S;
	}
	return;
}

sub start_client
{
	my ($step, $no) = @_;
	my ($parent, $seed) = ($$, int rand 2**31);
	my $pid = fork // die "cannot fork: $!\n";
	return $pid if $pid != 0;
	Kvd::Test::die_with_parent($parent);
	srand $seed;
	return POSIX::_exit(eval { client_loop($step, $no); 1 } ? 0 : 1);
}

sub progress
{
	my $from = -s $journal || 0;
	for my $kind (0, 1) {
		poll_until(sub { (() = slurp($journal, $from) =~ /^popped $kind/mg) >= PROGRESS }, 120, 'jobs to be popped');
	}
	return;
}

sub read_all
{
	my (@words) = @_;
	my $read = sub { my $all = eval { Kvd::Redis->new($ports[0])->call(@words) }; ref $all && $all };
	return poll_until($read, 120, "@words");
}

# kind: 0 for the list, 1 for the stream. taken, waiting: the jobs that were handed out, and the others.
sub check
{
	my ($name, $kind, $taken, $waiting) = @_;
	my (%told, %stored, %is_taken);
	$told{$1}{$2}++ while $journal =~ /^(\w+) $kind (\d+)$/mg;
	$stored{$_}++ for @$taken, @$waiting;
	$is_taken{$_} = 1 for @$taken;
	my $none = sub { my $what = shift; is("@_[ grep { $_ < 10 } 0 .. $#_ ]", '', "$name: $what") };
	$none->('no acknowledged job is lost', grep { !$stored{$_} } keys %{ $told{pushed} });
	$none->('no refused job is there', grep { $stored{$_} } keys %{ $told{refused} });
	$none->('no job is there twice', grep { $stored{$_} > 1 } keys %stored);
	$none->('no job was handed out twice', grep { $told{popped}{$_} > 1 } keys %{ $told{popped} });
	$none->('each job that was handed out has left the queue', grep { !$is_taken{$_} } keys %{ $told{popped} });
	note "$name: " . keys(%stored) . ' jobs';
	return;
}

spew($journal, '');
is(Kvd::Redis->new($ports[0])->call(qw(XGROUP CREATE stream g 0 MKSTREAM)), 'OK', 'the group is made');
my @pids = ((map { start_client(\&produce, $_) } 1 .. PRODUCERS), map { start_client(\&work, $_) } 1 .. WORKERS);
for (1 .. ROUNDS) {
	for my $node ($cluster->nodes) {
		my @backends = @{ $node->children->{backend} || [] };
		kill 'KILL', grep { rand() < 0.3 } @backends;
		progress();
	}
	my $leader = $cluster->wait_leader;
	$cluster->kill9($leader);
	progress();
	$cluster->start_node($leader);
}
progress();
spew("$journal.end", '');
is_deeply([ map { waitpid $_, 0; $? } @pids ], [ (0) x @pids ], 'the clients end');

$journal = slurp($journal);
check('list', 0, read_all(qw(LRANGE taken 0 -1)), read_all(qw(LRANGE queue 0 -1)));
my %pending = map { ($_->[0] => $_->[3]) } @{ read_all(qw(XPENDING stream g - + 99999999)) };
my %group = @{ read_all(qw(XINFO GROUPS stream))->[0] };
my %job = map { ($_->[0] => $_->[1][1]) } @{ read_all(qw(XRANGE stream - +)) };
check('stream', 1, [ @job{ keys %pending } ],
	[ map { $_->[1][1] } @{ read_all(qw(XRANGE stream), "($group{'last-delivered-id'}", '+') } ]);
$cluster->wait_settled;
is($cluster->kvctl(qw(cluster check))->{code}, 0, 'the replicas are equal');

done_testing;
