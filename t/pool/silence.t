#!/usr/bin/perl
#
# silence.t - the time for slow work is granted only to a node that shows signs of life (rule O9).
#
# Why so: each request goes through a node with links, and through one with relays. An answer counts as early if it
# comes before that to a request whose own deadline is 28 s, so no clock of the test decides.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Pool;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

use constant { SCRIPT => 'return redis.call("INCR", KEYS[1])', UNKNOWN => qr/\A-ERR outcome unknown/ };

my %settings = (pool_backends => 1, redis_outage => 'error', redis_clients => 'plain', follower_requests => 'forward');

sub restart_without_pool
{
	my ($cluster, $node) = @_;
	$cluster->stop_node($node);
	$node->{settings}{pool_backends} = 0;
	$cluster->start_node($node);
	$cluster->wait_settled;
	return;
}

# A case is [ name, the last answer, requests ]. Returns one for each way, whose connection has used these keys.
sub prepare
{
	my ($ways, $keys, @cases) = @_;
	my @prepared;
	for my $way (sort keys %$ways) {
		for my $case (@cases) {
			my ($name, $answer, @requests) = @$case;
			my $client = Kvd::Redis->new($ways->{$way}->port);
			$client->call('EXISTS', $_) for @$keys;
			push @prepared, { name => "$way: $name", answer => $answer, requests => \@requests, client => $client };
		}
	}
	return @prepared;
}

sub send_all { post($_->{client}, @{ $_->{requests} }) for @_; return }

sub check_all
{
	for my $case (@_) {
		like((map { $case->{client}->answer } @{ $case->{requests} })[-1], $case->{answer}, $case->{name});
	}
	return;
}

sub http_put
{
	my ($node, $key, $deadline) = @_;
	my $http = Kvd::Http->new($node->port);
	$http->send_request(PUT => "/v1/kv/$key?forward=$deadline", body => '1');
	return $http;
}

subtest 'other shards' => sub {
	my ($proxy, %shard) =
		Kvd::Shards::clusters({ election => 1500, settings => \%settings }, a => 2, b => 3, c => 1, d => 1, e => 1);
	my %ways = (link => $shard{a}->node('a1'), relay => $shard{a}->node('a2'));
	delete $ways{relay}{detours}; # a proxy would accept connections for a port that is closed
	restart_without_pool($shard{a}, $ways{relay});
	my (undef, $replaced, $frozen, $busy, $stopping) =
		map { my $n = $_; (grep { int(Kvd::Shards::slot($_) / 3277) == $n } map {"k$_"} 1 .. 99)[0] } 0 .. 4;
	# A new map may list the nodes in another order. Then a write may never leave for the frozen one, and succeed.
	my @early = prepare(\%ways, [ $replaced, $frozen ],
		[ 'a script for a replaced leader', qr/\A(?::|-ERR outcome unknown)/, [ 'EVAL', SCRIPT, 1, $replaced ] ],
		[ 'a read follows to its successor', qr/\A\*0/, [ 'HGETALL', "{$replaced}h" ] ],
		[ 'a script for a frozen single node', UNKNOWN, [ 'EVAL', SCRIPT, 1, $frozen ] ],
		[ 'MULTI', UNKNOWN, ['MULTI'], [ 'INCR', $frozen ], ['EXEC'] ],
		[ 'a slow read', qr/\A-CLUSTERDOWN/, [ 'HGETALL', $frozen ] ],
		[ 'a command for all shards', qr/\A-CLUSTERDOWN/, [qw(KEYS *)] ]);
	my @patient =
		prepare(\%ways, [$busy], [ 'a busy node keeps its time', qr/\A:[12]\r/, [ 'EVAL', SCRIPT, 1, $busy ] ]);
	push @patient, prepare({ relay => $ways{relay} }, [$stopping],
		[ 'so does one that has closed its port to stop', qr/^:1\r/m, ['MULTI'], [ 'INCR', $stopping ], ['EXEC'] ]);
	my @unsent = prepare(\%ways, [], [ 'no connection opens', qr/\A-CLUSTERDOWN/, [ 'EVAL', SCRIPT, 1, $frozen ] ]);
	my @http = map { http_put($_, $replaced, '30s') } values %ways;
	$_->answer for @http;
	my $pauser = Kvd::Redis->new($shard{d}->node('d1')->port);
	$pauser->call(qw(CLIENT PAUSE 600000 WRITE));
	$shard{e}->slow_disk('e1', 17_000);
	send_all(@patient);

	my $leader = $shard{b}->wait_leader;
	$shard{b}->stop($leader);
	$shard{c}->stop('c1');
	send_all(@early);
	$_->send_request(PUT => "/v1/kv/$replaced?forward=30s", body => '1') for @http;
	my $marker = http_put($ways{link}, $frozen, '28s');
	like($_->answer->{code}, qr/\A(?:500|20\d)\z/, 'HTTP does not wait for a leader that is replaced') for @http;
	$shard{e}->slow_disk('e1', 0);
	$shard{e}->node('e1')->signal('TERM');
	send_all(@unsent);
	check_all(@early, @unsent);
	ok(!IO::Select->new($marker->socket)->can_read(0), 'all of these were answered early');
	$pauser->call(qw(CLIENT UNPAUSE));
	check_all(@patient);
	$shard{b}->cont($leader);
	$shard{c}->cont('c1');
	for my $cluster (values %shard) { $cluster->no_crashes; $cluster->kill9($_) for $cluster->running }
};

subtest 'the own shard' => sub {
	Kvd::Production->or_skip;
	my $cluster = Kvd::Production->new(nodes => 4, proxy => 0, settings => { %settings, pool_backends => 3 })->start;
	my ($leader, $linked, $relayed, $other) = ($cluster->leader, $cluster->followers);
	restart_without_pool($cluster, $relayed);

	my $reader = Kvd::Redis->new($linked->port);
	$reader->call(qw(SET k v));
	my @pool = @{ $leader->children->{pool} };
	kill 'STOP', @pool;
	is($reader->call(qw(GET k)), 'v', 'a read leaves a silent link for a new one to the same leader');
	is($reader->call(qw(SET k w)), 'OK', '... which later writes take, too');
	kill 'CONT', @pool;

	my $from = length $linked->log;
	$cluster->stop($leader);
	post($reader, [qw(INCR n)]);
	ok(eval { poll_until(sub { substr($linked->log, $from) =~ /link to \S+ is silent/ }, 20, 'the log line') },
		'the log tells of a silent link');
	$cluster->cont($leader);
	is($reader->answer, ":1\r\n", 'a write on it still gets its answer');

	my @cases = prepare({ link => $linked, relay => $relayed }, ['k'],
		[ 'a slow read without a majority', qr/\A-MASTERDOWN/, [qw(HGETALL h)] ],
		[ 'a command with its own timeout', qr/\A-MASTERDOWN/, [qw(WAIT 3 50000)] ],
		[ 'a script', UNKNOWN, [ 'EVAL', SCRIPT, 1, 'n' ] ],
		[ 'MULTI', UNKNOWN, ['MULTI'], [qw(INCR n)], ['EXEC'] ]);
	push @cases, prepare({ link => $linked }, ['k'],
		[ 'a pipeline of several frames', qr/\A-MASTERDOWN/, ([qw(SELECT 0)], [qw(GET k)]) x 4 ]);
	$cluster->stop($_) for $other, $leader;
	send_all(@cases);
	my $marker = http_put($linked, 'k', '28s');
	check_all(@cases);
	ok(!IO::Select->new($marker->socket)->can_read(0), 'all of these were answered early');
	$cluster->cont($_) for $other, $leader;
	$cluster->no_crashes;
};

done_testing;
