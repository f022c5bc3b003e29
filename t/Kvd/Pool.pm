package Kvd::Pool;

=head1 NAME

Kvd::Pool - Redis connections in a pool backend, whose requests arrive together

=head1 SYNOPSIS

  my $node = pool_node('main');
  my ($first, $second) = map { member($node, [ 'SELECT', $_ ]) } 0, 1;
  together($node, [ $first, [qw(INCR k)] ], [ $second, [qw(GET k)], ['PING'] ]);
  is($first->answer, ":1\r\n");

=head1 DESCRIPTION

C<pool_node> starts a node with one pool backend. C<member>
connects, sends the given requests, and waits until the pool answers the connection. C<wait_pooled> only waits.
Other Redis clients must be silent meanwhile.

C<together> sends requests while the pool backends are stopped, so that each finds its own all at once. C<post> just
sends. Neither reads an answer; C<has_answer> tells whether one has come. C<figure> is a number of STATS.

=cut

use strict;
use warnings;
use Exporter 'import';
use IO::Socket::INET;
use Socket qw(IPPROTO_TCP TCP_MAXSEG SOL_SOCKET SO_RCVBUF inet_aton pack_sockaddr_in);
use Kvd::Redis;
use Kvd::Test;

our @EXPORT = qw(pool_node member narrow_client narrow_member wait_pooled pool_pid together post has_answer is_closed
	figure add_user);

$SIG{PIPE} = 'IGNORE';

sub pool_node
{
	my ($name, %settings) = @_;
	return Kvd::Test->new($name)->init(pool_backends => 1, %settings)->start;
}

sub figure { my ($node, $name) = @_; return $node->client->stats($name)->{$name} // die "STATS lacks $name\n" }

sub wait_pooled
{
	my ($node, @clients) = @_;
	poll_until(sub {
		my $before = figure($node, 'pool.requests');
		$_->is_quiet or die "a connection has an answer that it has not asked for\n" for @clients;
		return figure($node, 'pool.requests') == $before + @clients;
	}, 60, 'connections to move to the pool');
	return;
}

sub member
{
	my ($node, @requests) = @_;
	my $client = Kvd::Redis->new($node->port);
	my @refusals = grep {/\A-/} $client->ask(['PING'], @requests);
	die "a connection is refused: @refusals" if @refusals;
	wait_pooled($node, $client);
	return $client;
}

# A client whose connection takes less than 200 kB that it does not read.
sub narrow_client
{
	my ($node) = @_;
	my $client = Kvd::Redis->new($node->port);
	my $socket = $client->{socket} = IO::Socket::INET->new(Proto => 'tcp') or die "no socket: $!\n";
	setsockopt $socket, IPPROTO_TCP, TCP_MAXSEG, 600 and setsockopt $socket, SOL_SOCKET, SO_RCVBUF, 4096
		and connect $socket, pack_sockaddr_in($node->port, inet_aton('127.0.0.1')) or die "cannot connect: $!\n";
	return $client;
}

sub narrow_member
{
	my ($node) = @_;
	my $client = narrow_client($node);
	$client->call('PING');
	wait_pooled($node, $client);
	return $client;
}

sub pool_pid { my ($node) = @_; return poll_until(sub { ($node->children->{pool} // [])->[0] }, 60, 'a pool backend') }

sub post
{
	my ($client, @requests) = @_;
	return $client->send_bytes(join '', map { Kvd::Redis::encoded(@$_) } @requests);
}

sub together
{
	my ($node, @posts) = @_;
	my @pids = @{ poll_until(sub { $node->children->{pool} }, 60, 'a pool backend') };
	kill 'STOP', @pids;
	poll_until(sub { !grep { slurp("/proc/$_/stat") !~ /\) T / } @pids }, 60, 'the pool backends to stop');
	ref eq 'CODE' ? $_->() : post(@$_) for @posts;
	kill 'CONT', @pids;
	return;
}

sub has_answer
{
	my ($client) = @_;
	vec(my $readable = '', fileno $client->socket, 1) = 1;
	return $client->{in} ne '' || select($readable, undef, undef, 0) > 0;
}

# Does the connection end before any further answer?
sub is_closed { my ($client) = @_; return !eval { $client->answer } && $@ eq "the connection has ended\n" }

# Returns the request that logs in.
sub add_user
{
	my ($node, $name, @options) = @_;
	my $added = $node->kvctl('user', 'add', $name, @options);
	die "kvctl user add $name: $added->{err}" if $added->{code} != 0;
	return [ 'AUTH', $name, $added->{out} =~ s/\n\z//r ];
}

1;
