#!/usr/bin/perl
#
# limits.t - max_connections counts clients and max_backends processes (rule 6); 10,000 clients need no setting.
#
# Why so: no hook moves the connections here. The node has to find by itself that processes are getting scarce.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use POSIX ();
use Kvd::Pool;
use Kvd::Redis;
use Kvd::Test;

plan skip_all => 'finding the pool backend needs Linux' if $^O ne 'linux';

use constant MANY => 10_000;

# Perl cannot raise its own soft limit.
my $files = POSIX::sysconf(POSIX::_SC_OPEN_MAX);
if ($files < MANY + 500 && !$ENV{KVD_FILES_RAISED}++) {
	exec 'sh', '-c', 'ulimit -Sn "$(ulimit -Hn)"; exec "$@"', 'sh', $^X, $0;
}

sub backends { my ($node) = @_; return scalar @{ $node->children->{backend} // [] } }

# Connects clients that each write a key, until one is refused. Returns the refusal and those that were served.
sub fill
{
	my ($node, $between) = @_;
	my @clients;
	while (@clients < 100) {
		my $client = Kvd::Redis->new($node->port);
		my $answer = $client->call('SET', 'k' . @clients, 'c' . @clients);
		return ($answer, @clients) if $answer ne 'OK';
		push @clients, $client;
		$between->() if $between;
	}
	return ('no refusal', @clients);
}

my $node = Kvd::Test->new('few')->init(max_connections => 30, max_backends => 8)->start;
my ($refusal, @clients) = fill($node, sub { poll_until(sub { backends($node) < 4 }, 60, 'idle clients to move') });
is(scalar @clients, 30, 'max_connections clients are served by fewer processes');
is($refusal, 'ERR max number of clients reached', "the next one is refused in Redis' words");
like($node->log, qr/all 30 connections are in use \(max_connections\)/, '... and the log names the setting');
is($clients[0]->call(qw(EXISTS k30)), 0, '... and nothing of its request is done');
is($node->kvctl('stats')->{code}, 0, 'kvctl gets a reserved connection');

is(join('', map { $_->call(qw(WATCH x)) } @clients[ 0 .. 7 ]), 'OK' x 8, 'max_backends clients get a process');
post($clients[8], [qw(GET k8)], [qw(WATCH x)], [qw(SET refused 1)]);
like(join(' ', $clients[8]->lines(2)), qr/\Ac8 ERR .*all 8 are in use \(max_backends\)/, 'the next one is refused');
ok(is_closed($clients[8]), '... and closed');
is($clients[9]->call(qw(EXISTS refused)), 0, '... and nothing of its request is done');
like(Kvd::Redis->new($node->port)->call(qw(SET refused 1)), qr/max_backends/, 'so is a new client');
is(join(' ', map { $clients[$_]->call('GET', "k$_") } 9 .. 29), join(' ', map {"c$_"} 9 .. 29), 'the pool goes on');
$clients[0]->call('UNWATCH');
is($clients[9]->call(qw(WATCH x)), 'OK', 'a process that is given up serves another');
is($node->stop, 0, 'the node stops');

$node = Kvd::Test->new('released')->init(max_connections => 12)->start;
@clients = map { Kvd::Redis->new($node->port) } 1 .. 12;
is(join('', map { $_->call(qw(WATCH x)) } @clients), 'OK' x 12, 'with max_connections alone, each may have a process');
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
is(figure($node, 'pool.arrived'), 1, 'no connection of the binary protocol moves to the pool');
cmp_ok(backends($node), '>=', 70, '... and each has a process');
is($node->stop, 0, 'the node stops');

{
	$node = Kvd::Test->new('files')->init(pool_backends => 1);
	$node->start(under => [ 'sh', '-c', 'ulimit -n 400 && exec "$@"', 'sh' ]);
}
@clients = map { Kvd::Redis->new($node->port) } 1 .. 30;
$_->call('PING') for @clients;
ok(poll_until(sub { $node->log =~ /WARNING: .*only 400 open files.*Raise the hard limit to \d+ \(ulimit -Hn/ }),
	'a low limit on open files gives a warning that says what to raise');
is(scalar(grep { $_->is_quiet } @clients), 30, '... and the clients that do not fit are served all the same');
is($node->stop, 0, 'the node stops');
@clients = ();

SKIP: {
	skip 'the hard limit on open files is too low (ulimit -Hn)', 5 if $files < MANY + 500;
	$node = Kvd::Test->new('many')->init->start;
	my $refused = 0;
	for my $i (0 .. MANY - 1) {
		push @clients, Kvd::Redis->new($node->port);
		post($clients[$i], [ 'ECHO', "c$i" ]) if $i % 2;
	}
	$refused += value_of($clients[$_]->answer) ne "c$_" for grep { $_ % 2 } 0 .. $#clients;
	is($refused, 0, MANY . ' clients connect without any setting, and half of them speak');
	ok(poll_until(sub { backends($node) < 100 && figure($node, 'pool.connections') > MANY - 100 }, 120, 'the pool'),
		'few processes keep them all');
	my $wrong = 0;
	for (my $from = 0; $from < MANY; $from += 500) {
		my @some = $from .. $from + 499;
		post($clients[$_], [ 'SET', "k$_", "c$_" ], [ 'GET', "k$_" ]) for @some;
		$wrong += join(' ', $clients[$_]->lines(2)) ne "OK c$_" for @some;
	}
	is($wrong, 0, 'each of them writes and reads its own value');
	ok(poll_until(sub { $clients[0]->call(qw(INFO clients)) =~ /connected_clients:${\ MANY}\r/ }), 'INFO counts them');
	is($node->stop, 0, 'the node stops');
}
done_testing;
