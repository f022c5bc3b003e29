package Kvd::Stamped;

=head1 NAME

Kvd::Stamped - clients that go by doc/dev/protocol.md alone, and write down what they are told

=head1 SYNOPSIS

  my $clients = Kvd::Stamped->start($cluster, 'name', clients => 8);
  $clients->wait_for('ok');                        # each has had such an answer since
  ... stop something ...
  $clients->wait_for('unknown|fail', 1);           # one of them has
  my $r = $clients->finish;                        # { operations, unknown }
  $clients->check_history('what it shows');

=head1 DESCRIPTION

libkv has its own idea of an answer, and waits for none beyond its deadline. These count with INCR in a session, with a
short deadline, wait for the answer however late it comes, and never send a copy: so the code alone tells what became of
the write, by the last column of the document's table of status codes. Client I asks node I of the cluster, in turn. The
history is F<kvlin>'s (doc/dev/testing.md).

=cut

use strict;
use warnings;
use IO::Handle;
use POSIX ();
use Time::HiRes qw(clock_gettime CLOCK_MONOTONIC sleep);
use Test::More ();
use Kvd::Client;
use Kvd::Cluster;
use Kvd::Test;

use constant { KEYS => 3, DEADLINE_MS => 100, PAUSE_S => 0.002 };

our @ISA = ('Kvd::Cluster::Recorder');

sub start
{
	my ($class, $cluster, $name, %o) = @_;
	my $self = bless { cluster => $cluster, name => $name, path => test_dir() . "/$name", pids => [] }, $class;
	my ($document) = __FILE__ =~ m{\A(.*)/t/Kvd/[^/]+\z};
	my %in_doubt = map { $_ => 1 } slurp(($document || '.') . '/doc/dev/protocol.md') =~
		/^\| \d+ \| ([A-Z_]+) \| .* \| in doubt \|$/mg;
	die "doc/dev/protocol.md has no table of outcomes\n" if !$in_doubt{OUTCOME_UNKNOWN};
	my @nodes = $cluster->nodes;
	my $parent = $$;
	for my $i (0 .. $o{clients} - 1) {
		my $pid = fork;
		die "cannot fork: $!\n" if !defined $pid;
		if ($pid == 0) {
			Kvd::Test::die_with_parent($parent);
			my $ok = eval { client($self, $i, $nodes[ $i % @nodes ], \%in_doubt); 1 };
			print STDERR "client $i: $@" if !$ok;
			POSIX::_exit($ok ? 0 : 1);
		}
		push @{ $self->{pids} }, $pid;
	}
	return $self;
}

sub clock { return sprintf '%.0f', 1e9 * clock_gettime(CLOCK_MONOTONIC) }

# A connection and a session on it, or nothing yet.
sub connected
{
	my ($node) = @_;
	my $c = eval { Kvd::Client->new(port => $node->port, timeout => 30) } or return;
	my $a = eval { $c->session_open };
	return $a && $a->{code} == 0 ? { c => $c, session => $a->{session}, serial => 0 } : undef;
}

sub client
{
	my ($self, $i, $node, $in_doubt) = @_;
	open my $out, '>', "$self->{path}.$i" or die "$self->{path}.$i: $!\n";
	$out->autoflush(1);
	my $s;
	while (!-e "$self->{path}.end") {
		sleep PAUSE_S;
		$s ||= connected($node) or next;
		my $key = "$self->{name}-" . int rand KEYS;
		my $n = ++$s->{serial};
		print $out clock(), " $i invoke incr $key 1\n";
		my $a = eval { $s->{c}->incr($key, 1, stamp => [ $s->{session}, $n, $n ], deadline => DEADLINE_MS) };
		my $status = $a ? $a->{status} : 'CLOSED';
		my $event = $status eq 'OK' ? 'ok' : !$a || $in_doubt->{$status} ? 'unknown' : 'fail';
		print $out clock(), " $i $event incr $key ", $event eq 'ok' ? "$a->{value} $a->{version}" : $status, "\n";
		$s = undef if !$a || $status eq 'SESSION_EXPIRED';
	}
	close $out or die "$self->{path}.$i: $!\n";
	return;
}

sub written { my ($self, $i) = @_; my $file = "$self->{path}.$i"; return -e $file ? slurp($file) : '' }

# Until as many clients (all) have written an event of this kind from now on.
sub wait_for
{
	my ($self, $event, $clients) = @_;
	my @all = 0 .. $#{ $self->{pids} };
	my @mark = map { length $self->written($_) } @all;
	$self->{cluster}->wait_for(sub {
		return ($clients || @all) <= grep { substr($self->written($_), $mark[$_]) =~ /^\d+ \d+ (?:$event) /m } @all;
	}, $self->{cluster}->patience, "clients of $self->{name} that write $event");
	return;
}

# Ends them, joins what they wrote, and counts it.
sub finish
{
	my ($self) = @_;
	spew("$self->{path}.end", '');
	for my $pid (@{ $self->{pids} }) {
		my $code = Kvd::Test::wait_for($pid, 120);
		die "a client of $self->{name} does not end\n" if !defined $code;
		die "a client of $self->{name} ended with $code\n" if $code;
	}
	my $history = join '', map { $self->written($_) } 0 .. $#{ $self->{pids} };
	spew($self->{path}, $history);
	my %said = map { $_ => scalar(() = $history =~ /^\d+ \d+ $_ /mg) } qw(invoke ok fail unknown);
	Test::More::note("$self->{name}: " . join ' ', map {"$_=$said{$_}"} sort keys %said);
	return { operations => $said{invoke}, unknown => $said{unknown}, ok => $said{ok} };
}

1;
