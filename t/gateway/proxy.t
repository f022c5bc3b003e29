#!/usr/bin/perl
#
# proxy.t - a gateway that cannot reach a healthy leader serves through a follower, and its clients notice nothing.
#
# Why so: requests are sent into the cut, and each client counts its own key, which shows a gap or a double at once. The
# nodes reach each other all the time, so they hold no election. The keys that begin with x are in a second shard.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Gateway;
use Kvd::Production;
use Kvd::Proxy;
use Kvd::Redis;
use Kvd::Test;

use constant { LARGE => 'v' x 900_000 };

Kvd::Production->or_skip;
my %shard = (first => Kvd::Production->new(proxy => 0)->start, second => Kvd::Cluster->new(letter => 'b', proxy => 0));
my ($first, $second) = @shard{qw(first second)};
$second->{settings} = { (map { $first->admit($_->port) } $second->nodes), %{ $second->{settings} } };
$second->start;
$first->administer(qw(put a:first 1));    # A cluster without keys would be divided by slots.
$first->administer(qw(shard add s2), '127.0.0.1:' . ($second->nodes)[0]->port);
$first->administer(qw(shard move s2 m y));
poll_until(sub { my $r = $first->kvctl(qw(shard moves)); $r->{code} == 0 && $r->{out} eq '' }, 120, 'the move');

my %leader = map { $_ => $shard{$_}->wait_leader } keys %shard;
my %address = map { $_ => '127.0.0.1:' . $leader{$_}->port } keys %shard;
my %key = (first => 'a:', second => 'x:');
my $network = Kvd::Proxy->start(%address);
my $gateway = Kvd::Gateway->new('gw', $first);
{
	local $ENV{KVD_TEST_PEERS} = join ' ', map { "$address{$_}=127.0.0.1:" . $network->port($_) } keys %shard;
	$gateway->start->wait_ready;
}

my @counters = qw(a:1 a:2 x:1);
my @clients = map { $gateway->redis } @counters;
my ($redis, $subscriber, $listener, @workers) = map { $gateway->redis } 1 .. 5;
$subscriber->ask([qw(SUBSCRIBE news)]);
$listener->ask([qw(SSUBSCRIBE x:news)]);
my $done = 0;

sub answer_of { my ($client) = @_; return eval { $client->answer } // "no answer: $@" }

# The workers block before the event, and the writes follow it.
sub work_through
{
	my ($what, $event) = @_;
	$done++;
	$workers[$_]->send_bytes(Kvd::Redis::encoded(BLPOP => (qw(a:jobs x:jobs))[$_], 0)) for 0, 1;
	poll_until(sub { (() = $redis->call(qw(CLIENT LIST)) =~ /flags=b/g) == 2 }, 30, 'the workers to block');
	$event->();
	$clients[$_]->send_bytes(Kvd::Redis::encoded(INCR => $counters[$_])) for 0 .. $#clients;
	my @writes = ([qw(PUBLISH news)], [qw(SPUBLISH x:news)], [qw(RPUSH a:jobs)], [qw(RPUSH x:jobs)]);
	$clients[0]->send_bytes(Kvd::Redis::encoded(@$_, $done)) for @writes;
	my @wrong = grep { $_ ne ":$done\r\n" } map { answer_of($_) } @clients;
	push @wrong, grep { !/\A:/ } map { answer_of($clients[0]) } @writes;
	push @wrong, grep { !/\r\n$done\r\n\z/ } map { answer_of($_) } $subscriber, $listener, @workers if !@wrong;
	is_deeply(\@wrong, [], "$what: no error, gap or double") or die "the clients cannot continue:\n" . $gateway->log;
	return;
}

sub goes_directly
{
	my ($name) = @_;
	my $before = $network->counts($name)->{there};
	$redis->call(SET => "$key{$name}filler", 'f' x 20_000);
	return $network->counts($name)->{there} >= $before + 20_000;
}

sub heal
{
	$network->heal;
	for my $name (sort keys %shard) {
		poll_until(sub { goes_directly($name) }, 60, "the direct way to the $name shard");
	}
	return;
}

sub proxy_of_first
{
	my $port = ($gateway->log =~ /requests go through the follower at \S+:(\d+)/g)[-1];
	return (grep { $_->port == $port } $first->nodes)[0];
}

work_through('no cut', sub { });
my %cut = ('only answers are lost' => [ hold => 'back' ], 'requests arrive late' => [ hold => 'there' ],
	'connections are reset' => [ state => 'reset' ]);
for my $what (sort keys %cut) {
	work_through($what, sub { $network->set($_, @{ $cut{$what} }) for keys %shard });
	heal();
}
like($gateway->log, qr/requests no longer go through a follower/, 'the gateway says that it has returned');

work_through('both directions are silent', sub { $network->set($_, state => 'blocked') for keys %shard });
is($gateway->page('/readyz')->{code}, 200, 'the gateway is ready');
like($gateway->log, qr/WARNING: +the leader at \Q$address{first}\E does not answer this gateway/, '... and warns');
is($gateway->redis->call(MSET => map { ("a:large$_", LARGE) } 1 .. 4), 'OK', 'a new client writes large values');
ok(!grep({ $_ ne LARGE } @{ $redis->call(MGET => map {"a:large$_"} 1 .. 4) }), '... and they can be read');

# The proxy of the second shard is not known, so both of its followers fail, one after the other.
my ($frozen, @of_second) = (proxy_of_first(), $second->followers);
work_through('the proxy freezes', sub { $first->stop($frozen); $second->stop($of_second[0]) });
$first->cont($frozen);
$second->cont($of_second[0]);
$_->wait_settled for values %shard;
my $killed = proxy_of_first();
work_through('the next proxy is killed', sub { $first->kill9($killed); $second->kill9($of_second[1]) });

my ($next) = grep { $_ != $leader{first} } $first->running;
work_through('the lead moves to the proxy', sub { $first->administer(qw(cluster transfer), $next->name) });
$network->heal;
work_through('all is healed', sub { });
is_deeply($redis->call(MGET => @counters), [ ($done) x @counters ], 'no request has run late');

is($gateway->stop, 0, 'the gateway stops');
$_->no_crashes for values %shard;
for my $cluster (values %shard) { $cluster->stop_node($_, 'fast') for $cluster->running }
done_testing;
