#!/usr/bin/perl
#
# leaderless.t - a node without a leader names the right cause, on each way in.
#
# Why so: with -D the node forwards requests, and with -p it redirects them. A removed node must not advise what is
# meant for a lost majority, because that would make a second cluster. Redis clients are closed instead.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use IO::Socket::INET;
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, election => 1000, steady => 1)->start;

# The node needs an election timeout to miss its leader.
sub says
{
	my ($node, $cause) = @_;
	for my $way ([ '-p', $node->port ], [ '-D', $node->dir ]) {
		for my $command ([qw(get k)], [qw(put k v)]) {
			my $said;
			my $ask = sub { $said = run_command(kvd_bin('kvctl'), @$way, qw(--timeout 700ms), @$command)->{err} };
			ok(poll_until(sub { $ask->() =~ /$cause.*kvctl cluster/ }, 60, sub {$said}), "$way->[0] @$command: $cause");
		}
	}
	return;
}

# Sends lines from this address, and returns the socket.
sub send_from
{
	my ($address, $node, @lines) = @_;
	my $socket = IO::Socket::INET->new(PeerAddr => '127.0.0.1:' . $node->port, LocalAddr => $address) or die "$@\n";
	syswrite $socket, join '', map {"$_\r\n"} @lines;
	return $socket;
}

sub send_to { return send_from('127.0.0.1', @_) }

# The first word of the first answer other than OK, or "closed".
sub outcome
{
	my ($socket) = @_;
	my $got = '';
	while (IO::Select->new($socket)->can_read(scaled_timeout(60))) {
		sysread $socket, $got, 1000, length $got or return 'closed';
		return $1 if $got =~ /^(?!\+OK)(\S+)\s/m;
	}
	return 'no answer';
}

sub set_outage
{
	my ($node, $value) = @_;
	my $r = run_command(kvd_bin('kvctl'), '-D', $node->dir, qw(config set redis_outage), $value);
	is($r->{code}, 0, "redis_outage = $value") or diag $r->{err};
	return;
}

wait_for_channels($cluster->nodes);
is($cluster->kvctl(qw(auth open))->{code}, 0, 'clients from other addresses need no login');
my ($removed, $left) = $cluster->followers;
my $waiter = send_to($removed, 'BLPOP jobs 0');
my $idle = send_to($removed, 'PING');
is(outcome($idle), '+PONG', 'a client that will be idle');
change_members(sub { $cluster->kvctl(@_) }, qr/no member has the name/, 'remove', $removed->name);
says($removed, 'this node was removed');
like($removed->log, qr/WARNING: .* no member of their cluster/, 'its log says so');
unlike($removed->log, qr/A majority/, '... and nothing of a lost majority');
is(outcome($waiter), 'closed', 'it closes a Redis client that would wait for ever');
is(outcome($idle), 'closed', '... and an idle one, before its next request can fail');
SKIP: {
	skip 'further addresses need Linux', 2 if $^O ne 'linux';
	is(outcome(send_from('127.0.1.1', $removed, $_)), 'closed', "... and any that sends $_") for 'GET k', 'SET k v';
}
set_outage($removed, 'error');
is(outcome(send_to($removed, 'GET k')), '-MASTERDOWN', '... keeps the error');

$cluster->stop_node($_) for grep { $_ != $left } $cluster->nodes;
says($left, 'a majority of the nodes is down');

is(outcome(send_to($left, 'GET k')), 'closed', 'by default, it closes any Redis client');
set_outage($left, 'error');
is(outcome(send_to($left, 'SUBSCRIBE news')), '-MASTERDOWN', '... tells the client');
set_outage($left, 'auto');
is(outcome(send_to($left, 'SUBSCRIBE news')), 'closed', '... which 0.7 has stored, means close');
$cluster->stop_node($left);
done_testing;
