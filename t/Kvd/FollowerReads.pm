package Kvd::FollowerReads;

=head1 NAME

Kvd::FollowerReads - tells by a follower's counters in which way it has served reads

=head1 SYNOPSIS

  my ($ways, @answers) = ways($follower, sub { $c->ask([qw(GET k)]) });    # 'confirmed 1'
  my $value = by_way($follower, 'confirmed 1', sub { $c->call(qw(GET k)) });

=head1 DESCRIPTION

On a busy machine a follower may forward any read, because the leader's answer or its own apply is late. So C<by_way>
repeats its code while that is the reason. It dies at once of any other way than the wanted one.

=cut

use strict;
use warnings;
use Exporter 'import';
use Kvd::Test;

our @EXPORT = qw(ways by_way);

sub ways
{
	my ($node, $code) = @_;
	my $client = $node->client;
	my $before = $client->stats('follower_reads.');
	my @results = $code->();
	my $after = $client->stats('follower_reads.');
	return (join(', ', sort map { s/.*\.//r . ' ' . ($after->{$_} - $before->{$_}) }
		grep { $after->{$_} != $before->{$_} } keys %$after), @results);
}

sub by_way
{
	my ($node, $wanted, $code) = @_;
	my ($ways, @results);
	my $fits = sub { ref $wanted ? $ways =~ $wanted : $ways eq $wanted };
	poll_until(sub { ($ways, @results) = ways($node, $code); $fits->() || $ways !~ /behind|unconfirmed/ }, 60,
		sub {"$wanted, not $ways"});
	die "the reads took the ways '$ways', not '$wanted', at line " . (caller)[2] . "\n" if !$fits->();
	return wantarray ? @results : $results[-1];
}

1;
