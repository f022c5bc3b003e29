#!/usr/bin/perl
#
# proxy_trust.t - a gateway has no more permissions through a follower than on a direct link (rule Y10).
#
# Why so: the follower's own link to the leader is local, encrypted and proved. The gateway must inherit none of that.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Gateway;
use Kvd::GatewayLink;
use Kvd::Production;
use Kvd::Proxy;
use Kvd::Redis;
use Kvd::Test;

use constant { LOCAL => Kvd::GatewayLink::LOCAL, REMOTE_WITH_TLS => "\2", POSITION => 11, IS_PROXIED => 8 };

Kvd::Production->or_skip;
my $cluster = Kvd::Production->new(proxy => 0, settings => { audit_log => 'audit.log', pool_backends => 1 })->start;
my $leader = $cluster->wait_leader;
my ($follower) = $cluster->followers;
my %restriction = (near => [qw(--from 127.0.0.1/32)], far => [qw(--from 127.0.1.0/24)], secure => ['--tls-only']);
for my $user (sort keys %restriction) {
	$cluster->add_user($user, '=rw');
	$cluster->administer(qw(user set), $user, @{ $restriction{$user} });
}

my $address = '127.0.0.1:' . $leader->port;
my $network = Kvd::Proxy->start(leader => $address);
$network->set('leader', state => 'reset');
my $gateway = Kvd::Gateway->new('gw', $cluster);
{
	local $ENV{KVD_TEST_PEERS} = "$address=127.0.0.1:" . $network->port('leader');
	$gateway->start->wait_ready;
}

sub answer_to { my (@words) = @_; return ($gateway->redis(undef)->ask(\@words))[0] }
sub new_link { return Kvd::GatewayLink->new($follower->port, proxy => 1, @_) }
sub is_leader_waiting { return $leader->kvctl('clients')->{out} =~ /kvd-gateway\/test\s+client/ }
sub flags_of { my ($link) = @_; return unpack 'x49 C', $link->status }

subtest 'a gateway on another machine' => sub {
	like(answer_to(qw(GET k)), qr/\A-NOAUTH/, 'its clients need a login');
	is(answer_to(AUTH => far => $cluster->password('far')), "+OK\r\n", "they have the gateway's address");
	like(answer_to(AUTH => near => $cluster->password('near')), qr/\A-WRONGPASS/, "... and not the follower's");
	like(slurp($leader->dir . '/audit.log'), qr/"address":"127\.0\.1\.\d+".*near|near.*"address":"127\.0\.1\./,
		'... also in the audit log');
};

subtest "a link in plain text from the follower's machine" => sub {
	ok(!(flags_of(new_link(proxy => 0)) & IS_PROXIED), 'a follower is a proxy only on request');
	my $link = new_link();
	ok(flags_of($link) & IS_PROXIED, '... and then the leader answers');
	like($link->ask(LOCAL, [qw(GET k)])->{answers}, qr/\A-NOAUTH/, 'a frame needs a login');
	like($link->ask(REMOTE_WITH_TLS, [ qw(KVD LOGIN secure), $cluster->password('secure') ])->{answers},
		qr/\A-WRONGPASS/, "the follower's encryption does not count");
	is($link->ask(LOCAL, [ ECHO => 'x' x 100_000 ])->{end}, 'closes', 'a large frame is refused without a login');
	$link->send_frame(POSITION, 1, pack 'Q< Q<', 1, 1);
	is($link->next_frame, undef, 'a frame of nodes ends the link');

	my $answer = eval { new_link(early => pack 'V C Q<', 0, Kvd::GatewayLink::STATUS, 0)->next_frame };
	is($answer->{kind}, Kvd::GatewayLink::STATUS, "an early frame waits until the link is a gateway's");
};

subtest 'only a node may name an address' => sub {
	my $origin = pack 'C C a16 C/a C C/a', 2, 4, "\x7f\0\1\1", '127.0.1.1:1', 1, 'test';
	my $link = Kvd::GatewayLink->new($leader->port, greeting => [ Kvd::GatewayLink::PROXY, $origin ]);
	like($link->refusal, qr/does not trust/, 'anybody else is refused');
};

subtest 'a request that was given up while the proxy stood still' => sub {
	my $link = new_link();
	my $app = $link->log_in(app => $cluster->password('app'));
	$link->ask($app, [qw(SET k old)]);
	$cluster->stop($follower);
	$link->send_request($app, [qw(SET k late)]);
	$link->reset;
	$cluster->cont($follower);
	$link = new_link();
	is($link->ask($app, [qw(GET k)])->{answers}, "\$3\r\nold\r\n", 'it does not run');
};

subtest 'a gateway that reads nothing' => sub {
	my $link = new_link();
	my $app = $link->log_in(app => $cluster->password('app'));
	$link->ask($app, [ SET => large => 'v' x 900_000 ]);
	$link->send_request($app, [qw(GET large)], id => 100 + $_) for 1 .. 30;
	poll_until(\&is_leader_waiting, 60, 'the leader to wait');
	my $bytes = 0;
	$bytes += length $link->next_answer->{answers} while $bytes < 30 * 900_000;
	pass('its answers wait at the leader, and come when it reads');
};

subtest 'where local clients need no login' => sub {
	$cluster->administer(qw(auth local));
	like(new_link()->ask(LOCAL, [qw(EXISTS k)])->{answers}, qr/\A:1/, "a gateway on the leader's machine needs none");
	like(answer_to(qw(GET k)), qr/\A-NOAUTH/, 'a remote one does not become local');
};

$gateway->stop;
$cluster->no_crashes;
$cluster->stop_node($_, 'fast') for $cluster->running;

subtest 'a cluster without a secret' => sub {
	my $open = Kvd::Cluster->new(letter => 'b', proxy => 0)->start;
	my $link = Kvd::GatewayLink->new(($open->followers)[0]->port, proxy => 1);
	is($link->ask(LOCAL, [qw(INCR n)])->{answers}, ":1\r\n", 'a follower is a proxy');
	my $origin = pack 'C C a16 C/a C C/a', 0, 4, "\x0a\1\2\3", '10.1.2.3:4', 1, 'test';
	$link = Kvd::GatewayLink->new($open->leader->port, greeting => [ Kvd::GatewayLink::PROXY, $origin ]);
	unlike($open->kvctl('clients')->{out}, qr/10\.1\.2\.3/, 'anybody may be one, so the address is not believed');
	$open->no_crashes;
	$open->stop_node($_, 'fast') for $open->running;
};
done_testing;
