#!/usr/bin/perl
#
# proxy_bounds.t - links without a login cannot use up a follower that is their proxy, or its leader (rule Y6).
#
# Why so: anybody may ask for a proxy. A real gateway has few links and reads them, so this suite sends frames by hand.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use IO::Select;
use IO::Socket::INET;
use lib "$FindBin::Bin/..";
use Kvd::GatewayLink;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Test;

use constant { LINKS => 30, LOOKUPS_MAX => 16, OTHER_FDS => 384, SPARE_FDS => 10 };

Kvd::Production->or_skip;
my $delay = $ENV{KVD_TEST_LOOKUP} = test_dir() . '/lookup';
my $cluster = Kvd::Production->new(proxy => 0,
	settings => { pool_backends => 1, login_timeout => '10min', client_timeout => '1h' });
$_->{settings}{advertise_address} = 'localhost:' . $_->port for $cluster->nodes;
my $leader = $cluster->start->wait_leader;
my ($follower) = $cluster->followers;

# A node whose pool backend is full takes no link.
sub try_link
{
	my $socket = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $follower->port) or die "no node: $@\n";
	syswrite $socket, Kvd::Redis::encoded(qw(KVD LINK));
	sysread $socket, my $welcome, 7;
	return $welcome eq "+LINK\r\n" && $socket;
}

sub open_link { return poll_until(\&try_link, 60, 'the follower to take a link') }
sub ask_for_proxy { return syswrite $_[0], pack 'V C Q< C C/a C', 7, Kvd::GatewayLink::GATEWAY, 0, 1, 'test', 1 }

# Returns true if the leader answers on the link, and false if the follower closes it.
sub is_served
{
	my ($socket) = @_;
	IO::Select->new($socket)->can_read(scaled_timeout(60)) or die "the follower does not answer\n";
	return sysread $socket, my $bytes, 65_536;
}

sub gets_proxy { my $link = open_link(); ask_for_proxy($link); return is_served($link) }

sub count_lookups
{
	my $all = Kvd::Test::processes();
	return scalar grep { ($all->{ $_->[0] } // [0])->[0] == $follower->pid } values %$all;
}

# Returns the bytes that the leader has received on the link whose answers wait, or 0 if there is no such link.
sub taken_by_leader
{
	my ($line) = grep {/kvd-gateway\/test\s+client/} split /\n/, $leader->kvctl('clients')->{out};
	return defined $line ? (split /\t/, $line)[-4] : 0;
}

subtest 'a link that reads nothing' => sub {
	my $link = Kvd::GatewayLink->new($leader->port);
	my ($questions, $taken) = (pack('V C Q<', 0, Kvd::GatewayLink::STATUS, 0) x 60_000, 0);
	$link->{socket}->blocking(0);
	poll_until(sub {
		substr $questions, 0, syswrite($link->{socket}, $questions) // 0, '';
		(my $before, $taken) = ($taken, taken_by_leader());
		return $taken > 0 && $taken == $before;
	}, 60, 'the leader to take no more');
	cmp_ok($taken, '<', 600_000, 'the leader takes no questions whose answers would fill its memory');
	$link->reset;
};

subtest 'a slow name service' => sub {
	my @links = map { open_link() } 1 .. LINKS;
	spew($delay, '100000');
	ask_for_proxy($_) for @links;
	my ($ended, $most) = (IO::Select->new(@links), 0);
	poll_until(sub {
		my $now = count_lookups();
		$most = $now if $now > $most;
		return (() = $ended->can_read(0)) >= LINKS - LOOKUPS_MAX;
	}, 60, 'links to end');
	cmp_ok($most, '<', LINKS, 'not each link gets a process for its look-up');
	unlink $delay;
	close $_ for @links;
	ok(poll_until(\&gets_proxy, 60, 'a proxy'), 'afterwards the follower is a proxy again');
};

subtest 'few descriptors' => sub {
	$cluster->stop_node($follower, 'fast');
	$cluster->start_node($follower,
		under => [ 'sh', '-c', 'ulimit -n "$0" && exec "$@"', OTHER_FDS + LINKS + SPARE_FDS ]);
	$cluster->wait_settled;
	my @links = map { open_link() } 1 .. LINKS;
	cmp_ok(scalar(grep { ask_for_proxy($_) && is_served($_) } @links), '<', LINKS,
		'proxies do not get the descriptors that are kept for tables and links');
	close $_ for @links;
	ok(poll_until(\&gets_proxy, 60, 'a proxy'), 'afterwards the follower is a proxy again');
};

$cluster->no_crashes;
$cluster->stop_node($_, 'fast') for $cluster->running;
done_testing;
