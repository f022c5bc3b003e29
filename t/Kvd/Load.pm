package Kvd::Load;

=head1 NAME

Kvd::Load - many Redis connections that repeat requests, in one process

=head1 SYNOPSIS

  my @loops = map { loop_of($_, [qw(INCR k)]) } @clients;
  my @errors = run_loops(sub { $_[0]{rounds} < 100 }, @loops);

=head1 DESCRIPTION

A I<loop> sends its requests in one piece, and reads their answers. That is a round, and C<rounds> counts them.
C<run_loops> calls its function with the loop after each round, and the loop ends when the function returns false.
C<run_loops> returns the errors among the answers once all loops have ended.

=cut

use strict;
use warnings;
use Exporter 'import';
use IO::Select;
use Kvd::Patience;
use Kvd::Redis;

our @EXPORT = qw(loop_of run_loops);

sub loop_of
{
	my ($client, @requests) = @_;
	return { client => $client, answers => scalar @requests, rounds => 0,
		bytes => join '', map { Kvd::Redis::encoded(@$_) } @requests };
}

sub run_loops
{
	my ($continues, @loops) = @_;
	my $running = IO::Select->new(map { [ $_->{client}->socket, $_ ] } @loops);
	my @errors;
	$_->{client}->send_bytes($_->{bytes}) for @loops;
	while ($running->count) {
		my @ready = $running->can_read(scaled_timeout(Kvd::Redis::PATIENCE_S))
			or die "no connection of the load gets an answer\n";
		for my $loop (map { $_->[1] } @ready) {
			my $client = $loop->{client};
			push @errors, grep {/\A-/} map { $client->answer } 1 .. $loop->{answers};
			$loop->{rounds}++;
			$continues->($loop) ? $client->send_bytes($loop->{bytes}) : $running->remove($client->socket);
		}
	}
	return @errors;
}

1;
