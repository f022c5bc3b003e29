#!/usr/bin/perl
#
# recall.t - what a node finds out about a forwarded write whose answer was lost, and where it cannot (rules N1 to N5).
#
# Why so: exactly_once.t makes faults at random times. Here each fault comes at a chosen step, and the edges are tried.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Pool qw(add_user);
use Kvd::Proto qw(:all);
use Kvd::Redis;
use Kvd::StopPoint;
use Kvd::Test;

use constant { TRIES => 1, RECALLS => 2, ANSWERED => 0, NOT_DONE => 1, UNKNOWN => 3 };

my $cluster = Kvd::Cluster->new(nodes => 3, all_links => 1,
	settings => { max_value_size => '16MB', stuck_timeout => '10min' })->start;
my ($leader, $follower, $other) = ($cluster->wait_leader, $cluster->followers);
wait_for_channels($cluster->nodes);
my $link = $follower->name . '>>' . $leader->name;
my ($direct, $redis) = map { Kvd::Redis->new($_->port) } $leader, $follower;

sub count { my ($what) = @_; return $follower->client->stats('forward.')->{"forward.outcomes_$what"} }
sub send_all { my (@requests) = @_; return $redis->send_bytes(join '', map { Kvd::Redis::encoded(@$_) } @requests) }
sub open_link { return $redis->call(qw(DEL nothing)) }
sub hold { my ($direction) = @_; open_link(); return $cluster->proxy->set($link, hold => $direction) }
sub break_link { $cluster->proxy->cut($link); return $cluster->proxy->set($link, hold => '-') }
sub wait_for_key { my ($key) = @_; return poll_until(sub { $direct->call(EXISTS => $key) }, 60, "the key $key") }

# The requests have to end with a write of the key "last". All their answers are lost.
sub with_lost_answers
{
	my (@requests) = @_;
	my $meanwhile = ref $requests[0] eq 'CODE' ? shift @requests : sub { };
	$direct->call(qw(DEL last));
	hold('back');
	send_all(@requests);
	wait_for_key('last');
	$meanwhile->();
	break_link();
	return map { $redis->answer } @requests;
}

sub words { my (@lines) = @_; return map { [split] } @lines }

subtest 'lost answers are found' => sub {
	my @requests = words('GET n', 'INCR n', 'SET n x NX', 'LPOP list', 'RPUSH list a b', 'RPUSH list c', 'INCR list',
		'LRANGE list 0 -1', 'EXPIRE none 9', 'PEXPIREAT n 9999999999999', 'MULTI', 'LPOP list', 'INCR n', 'EXEC',
		'GET n', 'GET n', 'DEL n list none', 'MSET last 1 also 2');
	my @wanted = $direct->ask(@requests);
	is_deeply([ with_lost_answers(sub { $direct->call(qw(SET n 70)) }, @requests) ], \@wanted,
		'a pipeline gets the answers that it had');
	is($direct->call(qw(GET n)), 70, '... and is not done again');
	is_deeply([ map { count($_) } qw(found repeated unknown) ], [ 1, 0, 0 ], '... and counts as found');

	@requests = words('GET m', 'INCR m', 'FLUSHDB', 'GET m', 'INCRBY m 5', 'SET last 1');
	is_deeply([ with_lost_answers(@requests) ], [ "\$-1\r\n", ":1\r\n", "+OK\r\n", "\$-1\r\n", ":5\r\n", "+OK\r\n" ],
		'so does one that continues in a borrowed backend');
};

# KEYS waits for the writes before it, so their answers leave before the later ones.
subtest 'a link breaks after a part of the answers' => sub {
	my $proxy = $cluster->proxy;
	my @requests = map { ([ GETDEL => "part:$_" ], $_ == 6 ? [qw(KEYS none)] : ()) } 1 .. 10;
	$direct->call(MSET => map { ("part:$_" => "$_:" . 'v' x 50_000) } 1 .. 10);
	open_link();
	my $limit = $proxy->counts($link)->{back} + 400_000;
	$proxy->set($link, back_limit => $limit);
	send_all(@requests);
	my @answers = $redis->answer;
	poll_until(sub { $proxy->counts($link)->{back} >= $limit }, 60, 'most of the answers');
	$proxy->cut($link);
	$proxy->set($link, back_limit => 0);
	push @answers, $redis->answer while @answers < @requests;
	is(join(' ', map { /^(\d+):/m ? $1 : substr $_, 0, 2 } @answers), '1 2 3 4 5 6 *0 7 8 9 10',
		'the client gets each element once');
};

subtest 'a link breaks while it opens, and again after the write' => sub {
	my $proxy = $cluster->proxy;
	open_link();
	$proxy->set($link, hold => 'both');
	$proxy->cut($link);
	my $before = $proxy->counts($link);
	my $point = Kvd::StopPoint->new(transaction => 'any');
	$proxy->set($link, hold => '-', back_limit => $before->{back} + length "+LINK\r\n");
	send_all(words('RPUSH flaps a'));
	poll_until(sub { $proxy->counts($link)->{there} > $before->{there} + length Kvd::Redis::encoded(qw(KVD LINK)) },
		60, 'the step after the greeting');
	$proxy->cut($link);
	$proxy->set($link, back_limit => 0);
	$point->wait_held;
	$proxy->set($link, hold => 'back');
	$point->release;
	wait_for_key('flaps');
	break_link();
	is($redis->answer, ":1\r\n", 'the write still has an id, so its answer is found');
	$direct->call(qw(DEL flaps));
};

subtest 'a lost request is repeated' => sub {
	my $before = count('repeated');
	my $point = Kvd::StopPoint->new(recall => 'any');
	open_link();
	my $late = Kvd::StopPoint->new(transaction => 'any');
	send_all(words('INCR first', 'RPUSH once a'));
	$late->wait_held;
	break_link();
	$point->wait_held->release;
	is($redis->answer . $redis->answer, ":1\r\n:1\r\n", 'the first write is found, and the second one is sent again');
	is(count('repeated'), $before + 1, '... which is counted');
	$late->release;

	open_link();
	$late = Kvd::StopPoint->new(insert => 'any');
	send_all([qw(INCR fenced)]);
	$late->wait_held;
	break_link();
	is($redis->answer, ":1\r\n", 'a write is repeated while its first try is about to enter the log');
	$late->release;
	poll_until(sub { $leader->client->stats('pool.')->{'pool.links_most'} == 1 }, 60, 'the old link to close');
	Kvd::Redis->new($leader->port)->call(qw(SET later 1)) for 1 .. 3;
	$direct->call(qw(SET later 1));
	is($direct->call(qw(GET fenced)), 1, '... and the fence keeps that try out');
	is($direct->call(qw(LLEN once)), 1, '... also that of a transaction');
};

subtest 'the bounds of answers' => sub {
	my @jobs = map { substr join('', map {"$_,"} 1 .. 2_300_000), 0, $_ } 1_000_000, 1_100_000, 10_000_000, 10_000_001;
	my @answers;
	$direct->call(SET => read => 'r' x 300_000);
	$direct->call(RPUSH => jobs => $_) for @jobs;
	for my $count (1, 1, 2) {
		@answers = with_lost_answers(words('MULTI', "LPOP jobs $count", 'SET last 1', 'EXEC'));
		my $popped = join '|', splice @jobs, 0, $count;
		ok(join('|', eval { @{ value_of($answers[-1])->[0] } }) eq $popped,
			length($popped) . ' popped bytes are found');
	}
	is(count('unknown'), 0, 'no outcome is unknown');
	@answers = with_lost_answers(words('GET read', 'MSET read new last 1'));
	like("@answers", qr/\A-ERR not done: .*\n \+OK/,
		'a large read before a write is refused, and not repeated after it');

	my @full = (MSET => full => 'f' x 2**24, last => 'l' x (2**18 - 99));
	my $answer;
	# A busy machine may need more than the ten seconds of a forwarded command for it.
	poll_until(sub { ($answer = $redis->call(@full)) !~ /no answer came|\AMASTERDOWN|\ATRYAGAIN/ }, 120, 'an answer');
	is($answer, 'OK', 'a follower takes a write that leaves no room for its note');
	$direct->call(qw(DEL full));
};

subtest 'a DEL that is larger than a record' => sub {
	$redis->call(qw(SET many:1), 'v' x 1_000_000); # it opens the link for large requests
	$direct->call(qw(MSET many:1 v many:70000 v));
	hold('back');
	send_all([ DEL => map {"many:$_"} 1 .. 70_000 ]);
	poll_until(sub { !$direct->call(qw(EXISTS many:70000)) }, 60, 'the deletion');
	break_link();
	is($redis->answer, ":2\r\n", 'its count is found');

	$direct->call(qw(SET many:1 v));
	my $point = Kvd::StopPoint->new(transaction => 'any');
	send_all([ DEL => map {"many:$_"} 1 .. 70_000 ]);
	$point->wait_held;
	sleep 12;
	kill 'KILL', $point->pid;
	$point->release;
	is($redis->answer, ":1\r\n", 'it is still recalled after the 10 seconds of a quick command');
};

subtest 'HTTP' => sub {
	my $http = Kvd::Http->new($follower->port);
	$http->ask(DELETE => '/v1/kv/last?forward');
	hold('back');
	$http->send_request(PUT => '/v1/kv/last?forward', body => 'v',
		fields => [ 'If-None-Match: *', 'Connection: close' ]);
	wait_for_key('last');
	break_link();
	my $r = $http->answer;
	is("$r->{code} $r->{field}{etag}", '201 "' . $leader->client->get('last')->{version} . '"',
		'a PUT has its version');

	my $steps = '[{"get":"none"},{"put":"also","value":"1"},{"put":"last","value":"2"}]';
	for my $condition ('"absent":true', '"value":"x"') {
		my @request = (POST => '/v1/txn?forward', fields => ['Content-Type: application/json'],
			body => qq({"if":[{"key":"none",$condition}],"then":$steps,"else":$steps}));
		my $shown = sub {
			my ($answer, $last) = (@_, $leader->client->get('last')->{version});
			return "$answer->{code} " . $answer->{body} =~ s/(\d{6,})/$1 - $last/ger;
		};
		$http = Kvd::Http->new($follower->port);
		my $wanted = $shown->($http->ask(@request));
		$direct->call(qw(DEL last));
		hold('back');
		$http->send_request(@request);
		wait_for_key('last');
		break_link();
		is($shown->($http->answer), $wanted, "a transaction has its branch and its versions, if $condition");
	}
};

subtest 'a failed search' => sub {
	my $client = $leader->client;
	my $end_history = sub { is($client->compact($client->put('later', 1)->{version})->{status}, 'OK', 'history ends') };
	my ($answer) = with_lost_answers($end_history, [qw(INCR last)]);
	like($answer, qr/\A-ERR outcome unknown: .*cannot search/, 'the outcome is unknown');
	is($direct->call(qw(GET last)), 1, '... and the write is not repeated');
};

# Returns the verdict, the position for the next try, and the answers.
sub call
{
	my ($client, $mode, $id, $since, $command) = @_;
	my $r = $client->call($CMD{CALL}, pack('xCx6Q<a16', $mode, $since, $id) . Kvd::Redis::encoded(split ' ', $command));
	return $r->{status} eq 'OK' ? unpack 'Cx7Q<x8a*', $r->{payload} : $r->{status};
}

subtest 'calls with ids' => sub {
	my ($ann, $bob) =
		map { $leader->client(user => $_, password => add_user($leader, $_, 'called=rw')->[2]) } qw(ann bob);
	my ($verdict, $since) = call($ann, TRIES, 'a', 0, 'INCR called');
	is($verdict, NOT_DONE, 'a try without a position only learns one');
	is_deeply([ (call($ann, TRIES, 'b', $since, 'INCR called'))[ 0, 2 ] ], [ ANSWERED, ":1\r\n" ], 'the next one runs');
	is_deeply([ (call($ann, RECALLS, 'b', $since, 'INCR called'))[ 0, 2 ] ], [ ANSWERED, ":1\r\n" ], 'it is recalled');
	is_deeply([ (call($bob, RECALLS, 'b', $since, 'INCR called'))[ 0, 2 ] ], [ NOT_DONE, '' ], 'not by another user');
	my $reader = $leader->client(user => 'eve', password => add_user($leader, 'eve', 'called=r')->[2]);
	is((call($reader, RECALLS, 'b', $since, 'INCR called'))[0], UNKNOWN, 'a user who only reads starts no recall');
	like((call($ann, RECALLS, 'c', 2**50, 'INCR called'))[2], qr/\A-ERR outcome unknown/,
		'a position beyond the log proves nothing');
	$since = (call($ann, TRIES, 'a', 0, 'INCR called'))[1];
	is((call($ann, TRIES, 'c', $since, 'INCR called'))[2], ":2\r\n", '... and raises no fence');

	is((call($ann, RECALLS, 'd', $since, 'INCR called'))[0], NOT_DONE, 'a recall overtakes its try');
	call($ann, TRIES, 'd', $since, 'INCR called');
	is($direct->call(qw(GET called)), 2, '... which the fence then refuses');
};

subtest 'others write between the sending and the record' => sub {
	my $client = $leader->client;
	$client->put($_, 'small') for qw(grows:1 grows:2);
	my $since = (call($client, TRIES, 'e', 0, 'INCR far'))[1];
	$direct->call(qw(DEL last));
	hold('back');
	my $point = Kvd::StopPoint->new(insert => 'any');
	send_all(words('EXPIRE grows:1 1000', 'EXPIRE grows:2 1000', 'INCR last'));
	$point->wait_held;
	$client->put($_, 'v' x 8_600_000) for qw(grows:1 grows:2);
	$point->release;
	# On a busy machine the follower may have given up by now.
	poll_until(sub { $direct->call(qw(EXISTS last)) || IO::Select->new($redis->socket)->can_read(0) }, 120, 'the end');
	break_link();
	isnt((map { $redis->answer } 1 .. 3)[1], ":0\r\n", 'a key that has outgrown the record of its TTL is not absent');

	call($client, TRIES, 'f', $since, 'INCR far');
	is((call($client, RECALLS, 'f', $since, 'INCR far'))[2], ":1\r\n", 'a note is found behind many megabytes of log');
	$direct->call(qw(DEL grows:1 grows:2));
};

sub send_call
{
	my $http = Kvd::Http->new($follower->port);
	$http->send_request(POST => '/v1/call', body => '["SET","a","1"]', fields => ['Content-Type: application/json']);
	return $http;
}

subtest 'a forwarded call is still one Redis command' => sub {
	my $figures = sub {
		return (@{ $follower->client->stats('command.') }{qw(command.call command.put)},
			@{ $leader->client->stats('') }{qw(command.call write.operations)});
	};
	my $seen;
	for (1 .. 20) { # the server's own writes may come between
		my @before = $figures->();
		my @codes = ($follower->kvctl(qw(redis SET a 1))->{code}, send_call()->answer->{code});
		$seen = join ' ', @codes, map { $_ - shift @before } $figures->();
		last if $seen =~ / 2\z/;
	}
	is($seen, '0 200 2 2 0 2', 'kvctl and HTTP write, and neither their tries nor their notes are counted');

	for my $write (sub { $follower->kvctl(qw(redis SET a 1)) }, sub { send_call()->answer }) {
		my $start = Kvd::Test::now();
		$direct->call(qw(CLIENT PAUSE 1000 WRITE));
		$write->();
		cmp_ok(Kvd::Test::now() - $start, '>=', 1, "it waits for the end of the leader's pause");
	}
};

subtest 'a try is bound to its term' => sub {
	my $hand_over = sub {
		my ($next) = @_;
		$cluster->wait_for(sub {
			my $now = $cluster->wait_leader;
			return $now == $next || $now->kvctl(qw(cluster transfer), $next->name) && 0;
		}, 60, 'the handover to ' . $next->name);
	};
	hold('there');
	send_all([qw(INCR bound)]);
	$hand_over->($other);
	$cluster->proxy->strand($link);
	$cluster->proxy->set($link, hold => '-');
	is($redis->answer, ":1\r\n", 'the next leader has done a write');
	$hand_over->($leader);
	$cluster->proxy->deliver($link);
	open_link();
	is($direct->call(qw(GET bound)), 1, '... and its first try does nothing when the old leader leads again');
};

$direct->call(qw(DEL once));
$cluster->wait_same;

subtest 'no leader in time' => sub {
	hold('there');
	send_all([qw(INCR never)]);
	$cluster->kill9($_) for $other, $leader;
	poll_until(sub { !$follower->client->stats('replication.')->{'replication.leader_known'} }, 60, 'the loss');
	my $http = send_call();
	is($follower->kvctl(qw(--timeout 60s redis GET a))->{code}, 4, 'a read is refused');
	like($http->answer->{body}, qr/NOT_LEADER/, 'so is a write that has not left');
	like(eval { $redis->answer } // 'closed', qr/\A(?:-ERR outcome unknown|closed)/,
		'one that may have left gets no guess');
};

done_testing;
