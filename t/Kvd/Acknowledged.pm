package Kvd::Acknowledged;

=head1 NAME

Kvd::Acknowledged - kvctl journal in the background: is each acknowledged write still there?

=head1 SYNOPSIS

  my $journal = $cluster->journal('kills', writers => 4, rate => 2000, uri => 'timeout=60s');
  $journal->wait_progress;
  my $report = $journal->finish;    # { operations, ok, failed, unknown, slowest_ms }
  $journal->verify;

=head1 DESCRIPTION

Each writer is one C<kvctl journal --keep>, and begins with another host. The keys begin with the name and a dash.
C<rate> is that of all writers together. C<finish> ends them, and tests that no call has outlasted its timeout.
C<verify> tests that neither their own checks nor a later one have found a loss. C<start> takes anything with C<uri>,
C<wait_for> and C<patience> of a L<Kvd::Cluster>.

=cut

use strict;
use warnings;
use JSON::PP qw(decode_json);
use List::Util qw(max sum);
use Test::More;
use Kvd::Test;

use constant { GRACE_S => 5, PATIENCE_S => 120 };

sub start
{
	my ($class, $cluster, $name, %o) = @_;
	my ($timeout_s) = ($o{uri} // '') =~ /timeout=(\d+)s/;
	my $self = bless { cluster => $cluster, name => $name, timeout_s => $timeout_s // 5 }, $class;
	my ($scheme, $hosts, $rest) = $cluster->uri($o{uri}) =~ m{\A(\w+://)([^/]+)(.*)};
	my @hosts = split /,/, $hosts;
	for my $path (map { test_dir() . "/$name.$_" } 1 .. $o{writers}) {
		$self->{pid}{$path} = start_command({ out => "$path.report", err => "$path.err" }, kvd_bin('kvctl'), '-u',
			$scheme . join(',', @hosts) . $rest, qw(--format json journal --keep --prefix), "$name-", '--rate',
			int($o{rate} / $o{writers}), $path);
		push @hosts, shift @hosts;
	}
	# A writer needs a server at its start, so the faults have to wait for all of them.
	$cluster->wait_for(sub { keys_in($_) > 0 }, $cluster->patience, "the first write of $_") for $self->paths;
	return $self;
}

sub paths { my ($self) = @_; my @paths = sort keys %{ $self->{pid} }; return @paths }

sub keys_in
{
	my ($path, $from) = @_;
	my @keys = -e $path ? slurp($path, $from) =~ /^(\S+)\t\d+\n/mg : ();
	return @keys;
}

# The value of each is the key itself.
sub acknowledged_keys { my ($self) = @_; return map { keys_in($_) } $self->paths }

# A place to wait from.
sub mark { my ($self) = @_; return { map { ($_ => -s $_) } $self->paths } }

# Waits for a write that was sent after the mark. The first one of a writer may have been under way.
sub wait_progress
{
	my ($self, %o) = @_;
	my $mark = $o{mark} // $self->mark;
	$self->{cluster}->wait_for(sub { grep { keys_in($_, $mark->{$_}) > 1 } $self->paths },
		$o{seconds} || $self->{cluster}->patience, "acknowledged writes of journal $self->{name}");
	return;
}

sub end_writer
{
	my ($self, $path) = @_;
	my $code = Kvd::Test::wait_for($self->{pid}{$path}, PATIENCE_S) // 'nothing';
	my $said = slurp("$path.report") . slurp("$path.err");
	die "journal $path ended with $code: $said\n" if $code !~ /\A[01]\z/;
	$self->{losses} .= $said if $code != 0;
	return decode_json((split /\n/, slurp("$path.report"))[-1]);
}

sub finish
{
	my ($self) = @_;
	kill 'TERM', values %{ $self->{pid} };
	my @results = map { $self->end_writer($_) } $self->paths;
	my %report = map { my $name = $_; ($name => sum map { $_->{$name} } @results) } qw(acknowledged failed unknown);
	$report{operations} = sum values %report;
	$report{ok} = delete $report{acknowledged};
	$report{slowest_ms} = max map { $_->{slowest_ms} } @results;
	note("$self->{name}: " . join ' ', map {"$_=$report{$_}"} sort keys %report);
	cmp_ok($report{slowest_ms} / 1000, '<=', $self->{timeout_s} + scaled_timeout(GRACE_S),
		"$self->{name}: each call has ended by its deadline");
	return \%report;
}

sub verify
{
	my ($self) = @_;
	my $losses = $self->{losses} // '';
	for my $path ($self->paths) {
		my $r = run_command({ timeout => PATIENCE_S }, kvd_bin('kvctl'), '-u', $self->{cluster}->uri('timeout=60s'),
			qw(journal --check), $path);
		$losses .= "exit code $r->{code}: $r->{out}$r->{err}" if $r->{code} != 0;
	}
	return is($losses, '', "$self->{name}: no acknowledged write is missing of " . (() = $self->acknowledged_keys));
}

1;
