#!/usr/bin/perl
#
# limits.t - max_connections counts clients and max_backends processes (rule O6).
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Pool;
use Kvd::Redis;
use Kvd::Test;

plan skip_all => 'finding the pool backend needs Linux' if $^O ne 'linux';

sub wait_borrowed
{
	my ($node, $n) = @_;
	return poll_until(sub { @{ $node->children->{borrowed} // [] } == $n }, 60, "$n borrowed backends");
}

sub backends { my ($node) = @_; return scalar @{ $node->children->{backend} // [] } }

# Connects clients that each write a key, until one is refused. Returns the refusal and those that were served.
sub fill
{
	my ($node) = @_;
	my @clients;
	while (@clients < 100) {
		my $client = Kvd::Redis->new($node->port);
		my $answer = $client->call('SET', 'k' . @clients, 'c' . @clients);
		return ($answer, @clients) if $answer ne 'OK';
		push @clients, $client;
	}
	return ('no refusal', @clients);
}

my $node = Kvd::Test->new('few')->init(max_connections => 30, max_backends => 8, pool_backends => 1)->start;
my ($refusal, @clients) = fill($node);
is(scalar @clients, 30, 'max_connections clients are served by fewer processes');
is($refusal, 'ERR max number of clients reached', "the next one is refused in Redis' words");
like($node->log, qr/all 30 connections are in use \(max_connections\)/, '... and the log names the setting');
is($clients[0]->call(qw(EXISTS k30)), 0, '... and nothing of its request is done');
is($node->kvctl('stats')->{code}, 0, 'kvctl gets a reserved connection');

like($clients[0]->call(qw(INFO clients)), qr/^maxclients:30\r/m, 'a client can still borrow a backend');

splice @clients, 10;
poll_until(sub { $clients[0]->call(qw(INFO clients)) =~ /^connected_clients:10\r/m }, 60, 'the others to leave');
wait_borrowed($node, 0);
my @binary = map { $node->client } 1 .. 8;
post($clients[8], [qw(GET k8)], ['FLUSHALL']);
like(join(' ', $clients[8]->lines(2)), qr/\Ac8 ERR .*all 8 are in use.*\(max_backends\)/,
	'with max_backends in use, a request that needs a process is refused');
is(join(' ', map { $clients[$_]->call('GET', "k$_") } 0 .. 9), join(' ', map {"c$_"} 0 .. 9),
	'... has done nothing, and closes no connection');
is(Kvd::Redis->new($node->port)->call(qw(GET k1)), 'c1', 'a new client of the pool is served');
like(eval { $node->client } // $@, qr/max_backends/, 'one that needs a process is refused');
is($node->kvctl('stats')->{code}, 0, 'kvctl gets a reserved connection');
pop @binary;
ok(poll_until(sub { $clients[8]->call('FLUSHALL') eq 'OK' }), 'a process that is given up serves another');
is($node->stop, 0, 'the node stops');

$node = Kvd::Test->new('released')->init(max_connections => 12)->start;
@clients = map { $node->client } 1 .. 12;
is(scalar(grep { $_->put('k', 1)->{status} eq 'OK' } @clients), 12,
	'with max_connections alone, each may have a process');
is($node->stop, 0, 'the node stops');

$node = pool_node('off', pool_backends => 0, max_connections => 30, max_backends => 8);
($refusal, @clients) = fill($node);
like(@clients . " $refusal", qr/\A8 .*max_backends/, 'with pool_backends = 0, each client needs a process');
is($node->children->{pool}, undef, '... and there is no pool backend');
is($node->stop, 0, 'the node stops');

$node = pool_node('binary');
my $member = member($node);
@clients = map { $node->client } 1 .. 70;
$_->put('k', 'v') for @clients, @clients;
is(figure($node, 'pool.arrived'), 1, 'no connection of the binary protocol stays in the pool');
cmp_ok(backends($node), '>=', 70, '... and each has a process');
is($node->stop, 0, 'the node stops');

$node = Kvd::Test->new('files')->init(pool_backends => 1);
$node->start(under => [ 'sh', '-c', 'ulimit -n 400 && exec "$@"', 'sh' ]);
@clients = map { Kvd::Redis->new($node->port) } 1 .. 30;
$_->call('PING') for @clients;
ok(poll_until(sub { $node->log =~ /WARNING: .*only 400 open files.*Raise the hard limit to \d+ \(ulimit -Hn/ }),
	'a low limit on open files gives a warning that says what to raise');
is(scalar(grep { $_->is_quiet } @clients), 30, '... and the clients that do not fit are served all the same');
is($node->stop, 0, 'the node stops');
done_testing;
