#!/usr/bin/perl
#
# late_arrivals.t - after a node was cut off, it runs no request whose client has closed meanwhile (rule G8).
#
# Why so: the client's kernel delivers such a request and the close when the network returns. Here the clients send both
# at that moment instead. A proxy passes a close on by closing only its sending side, so that counts, too.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use Time::HiRes qw(sleep clock_gettime CLOCK_MONOTONIC);
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Test;

use constant MSG_MORE => 0x8000;
plan skip_all => 'only Linux can send a request and the close in one segment' if $^O ne 'linux';

# Sends a last request in one segment with the end of the input, so that a busy machine cannot part them.
sub send_last
{
	my ($c, $line) = @_;
	send($c->socket, Kvd::Redis::encoded(split ' ', $line), MSG_MORE) // die "cannot send: $!";
	shutdown $c->socket, 1;
	return $c;
}

sub wait_until_ended
{
	my ($observer, @clients) = @_;
	my $ids = join '|', map { $_->{id} } @clients;
	return poll_until(sub { $observer->call(qw(CLIENT LIST)) !~ /^id=(?:$ids) /m }, 60, 'the connections to end');
}

sub connections
{
	my ($node, $n) = @_;
	my @all = map { Kvd::Redis->new($node->port) } 1 .. $n;
	$_->{id} = $_->call(qw(CLIENT ID)) for @all;
	return @all;
}

for ([ follower => 1 ], [ leader => 1 ], [ follower => 0 ]) {
	my ($role, $pool) = @$_;
	my $cluster = Kvd::Cluster->new(name => "$role$pool", all_links => 1, election => 2000, steady => 1,
		settings => { pool_backends => $pool })->start;
	$cluster->wait_settled;
	my $node = $role eq 'leader' ? $cluster->wait_leader : ($cluster->followers)[0];
	my ($leaves, $library, $typed, $stays, $waits, $before) = connections($node, 6);
	$typed->send_bytes("PING\r\n" x 3);
	$typed->answer for 1 .. 3;

	sleep 1;    # A connection that was heard within a second is not checked.
	close send_last($before, 'SET before sent')->socket;
	ok(eval { poll_until(sub { $stays->call(qw(EXISTS before)) }, 60, 'the write') },
		"$role, $pool pool backends: without a cut, a client may send and close");

	my $name = $node->name;
	$cluster->proxy->set([ grep {/\A$name>|>$name\z/} $cluster->proxy->links ], state => 'blocked');
	my $other = Kvd::Redis->new($cluster->wait_leader(not => [$node])->port);
	$other->call(qw(MSET left new library new waited new));
	sleep 5;    # A silence of two election timeouts counts as an isolation.
	$waits->send_bytes(Kvd::Redis::encoded(qw(SET waited old)));
	for (1 .. 10) {    # A busy program sends further requests while the first one waits.
		sleep 0.3;
		$waits->send_bytes(Kvd::Redis::encoded('PING'));
	}
	close $waits->socket;
	$cluster->heal;
	close send_last($leaves, 'SET left old')->socket;
	send_last($library, 'SET library old');
	send_last($typed, 'ECHO read');
	my $began = clock_gettime(CLOCK_MONOTONIC);
	is($stays->call(qw(ECHO here)), 'here', '... after a cut, a client that is still there is served');
	cmp_ok(clock_gettime(CLOCK_MONOTONIC) - $began, '>=', 0.2, '... once a close has had the time to follow');
	is(eval { $typed->answer }, "\$4\r\nread\r\n",
		'... and so is one that types its requests, and closes its sending side');

	$cluster->wait_settled;
	wait_until_ended($stays, $leaves, $library, $waits);
	is($stays->call(qw(GET left)), 'new', '... but one that has left overwrites no newer value');
	is($stays->call(qw(GET library)), 'new', '... nor does a library behind a proxy');
	is($stays->call(qw(GET waited)), 'new', '... nor one that left while its write waited for a leader');

	say_why('the kernel accepts connections for a node that stands still');
	$cluster->stop($node);
	my ($new, $http, $unanswered, $inline) = map { Kvd::Redis->new($node->port) } 1 .. 4;
	my $ports = join '|', map { $_->socket->sockport } $new, $http;
	send_last($new, 'SET redis old');
	$unanswered->send_bytes(Kvd::Redis::encoded(qw(CLIENT REPLY OFF)));
	send_last($unanswered, 'SET unanswered sent');
	$inline->send_bytes("SET inline sent\r\n");
	$http->send_bytes("PUT /v1/kv/http?forward HTTP/1.1\r\nHost: localhost\r\nContent-Length: 3\r\n\r\nold");
	close $_->socket for $new, $unanswered, $inline, $http;
	$other = Kvd::Redis->new($cluster->wait_leader(of => [ grep { $_ != $node } $cluster->nodes ])->port);
	$other->call(qw(MSET redis new http new));
	sleep 5;
	$cluster->cont($node);
	ok(eval { poll_until(sub { $other->call(qw(EXISTS unanswered inline)) == 2 }, 60, 'the writes') },
		'... after a standstill, new clients that expect no answers are served');
	poll_until(sub { $stays->call(qw(CLIENT LIST)) !~ / addr=\S+:(?:$ports) / }, 60, 'the connections to end');
	is("@{ $stays->call(qw(MGET redis http)) }", 'new new', '... but those that have left overwrite no newer value');
	$cluster->no_crashes;
	$cluster->stop_node($_, 'fast') for $cluster->nodes;
}

done_testing;
