#!/usr/bin/perl
#
# links.t - the clients of a follower share one link, and none of them waits for another (rules O1, O2 and O4).
#
# Why so: it is the production set-up, so each client has its own address, and the link has TLS and the secret.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Pool;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Test;

Kvd::Production->or_skip;
my $cluster = Kvd::Production->new(proxy => 0, settings => { pool_backends => 1 })->start;
$cluster->add_user(qw(team t:=rw));
my ($leader, $follower, $other) = ($cluster->leader, $cluster->followers);

sub client_of
{
	my ($node, $user) = @_;
	local $Kvd::Access::USER = $user // 'app';
	return Kvd::Redis->new($node->port);
}

sub count { my ($node, $name) = @_; return $cluster->stats($node)->{$name} }

my @clients = map { client_of($follower, $_ % 2 ? 'team' : 'app') } 0 .. 19;
together($follower,
	map { [ $clients[$_], [ 'SELECT', $_ % 16 ], [ 'SET', "t:$_", $_ ], [qw(SET k 1)], [ 'GET', "t:$_" ] ] }
		0 .. $#clients);
is(join(',', map { join ' ', map {s/ .*//r} $_->lines(4) } @clients),
	join(',', map { $_ % 2 ? "OK OK NOPERM $_" : "OK OK OK $_" } 0 .. $#clients),
	'each forwarded request has the permissions and the database of its own client');
is(count($leader, 'pool.links'), 1, '... and all of them share one link');

say_why('a write waits at the leader');
my ($waiter, $reader, $boss) = (client_of($follower), client_of($follower), client_of($leader, 'boss'));
$boss->call(qw(CLIENT PAUSE 600000 WRITE));
post($waiter, [qw(INCR n)]);
is(join(' ', map { $reader->call(qw(GET k)) } 1 .. 3), '1 1 1', 'later requests on the link are answered');
ok(!has_answer($waiter), '... before it');
$boss->call(qw(CLIENT UNPAUSE));
is($waiter->answer, ":1\r\n", '... and it is done once');

say_why('a client does not read its large answers');
my $value = 'v' x 200_000;
$reader->call('SET', 'large', $value);
post($waiter, ([qw(GET large)]) x 300, [qw(SET after 1)]);
poll_until(sub { has_answer($waiter) }, 60, 'the first answer');
is(join('', map { $reader->call(qw(EXISTS after)) } 1 .. 200), '0' x 200, 'its pipeline waits, and the link does not');
is(scalar(grep { $waiter->answer eq "\$200000\r\n$value\r\n" } 1 .. 300), 300, 'it gets all answers in the end');
is($waiter->answer, "+OK\r\n", '... and its last request is done');

say_why('a request that needs a borrowed backend reaches a former leader');
my $flusher = client_of($follower, 'boss');
$flusher->call(qw(SELECT 9));
$boss->call(qw(CLIENT PAUSE 600000 WRITE));
post($flusher, ['FLUSHDB'], ['DBSIZE']);
$reader->call(qw(GET k)) for 1 .. 2;
$cluster->administer(qw(cluster transfer), $other->name);
$boss->call(qw(CLIENT UNPAUSE));
is(join(' ', $flusher->lines(2)), 'OK 0', 'it follows to the new leader');
$cluster->administer(qw(cluster transfer), $leader->name);

say_why('planned work: requests are finished, or the connection is closed between two');
for my $case (
	[ 'a transfer', $follower, sub { $cluster->administer(qw(cluster transfer), $other->name) } ],
	[ 'a stop of the leader', $follower, sub { $cluster->stop_node($other); $cluster->start_node($other) } ],
	[ 'a stop of its own node', $other, sub { $cluster->stop_node($other) } ],
) {
	my ($what, $node, $work) = @$case;
	my $stop = test_dir() . "/$what";
	$cluster->wait_settled;
	my @writers = map { start_writer($node, $what, $stop) } 1 .. 3;
	poll_until(sub { ($reader->call('GET', $what) // 0) > 100 }, 60, 'the writers');
	$work->();
	spew($stop, '');
	my ($done, @errors) = 0;
	/\A\d+\n/ ? $done += $_ : push @errors, $_ for map {<$_>} @writers;
	is("@errors", '', "no client gets an error during $what");
	is($reader->call('GET', $what), $done, '... and exactly the answered increments are done');
}
is(count($follower, 'pool.sleeps'), 0, 'no request has slept');
$cluster->stop_node($_) for $cluster->running;
done_testing;

# Returns a pipe on which it prints its errors, and at last how many increments were answered.
sub start_writer
{
	my ($node, $key, $stop) = @_;
	my $c = client_of($node);
	my $pid = open(my $said, '-|') // die "cannot fork: $!\n";
	return $said if $pid;
	my ($done, $until) = (0, time + 120);
	eval {
		while (!-e $stop && time < $until) {
			post($c, [ 'INCR', $key ], ['MULTI'], [ 'INCR', $key ], ['EXEC'], [ 'GET', $key ]);
			for (1 .. 5) {
				my $answer = $c->answer;
				die $answer if $answer =~ /^-/m;
				$done += $answer =~ /^:/m;
			}
			select undef, undef, undef, 0.002;
		}
	};
	syswrite STDOUT, ($@ =~ /^-/m ? $@ : '') . "$done\n";
	return POSIX::_exit(0);
}
