#!/usr/bin/perl
#
# gone_clients.t - requests of HTTP, etcd's API and the binary protocol end with their client, and keep to their memory.
#
# Why so: each request here would walk ranges until its deadline (rule P7). The client only ends its input, so it can
# still read why the request has ended.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::H2;
use Kvd::Http;
use Kvd::Proto qw(:all);
use Kvd::Redis;
use Kvd::Test;

use constant { KEYS => 20_000, RANGES => 50_000 };

my $node = Kvd::Test->new('main')->init(command_memory => '4MB')->start;
my $redis = Kvd::Redis->new($node->port);
$redis->call('MSET', map { ("k$_", 'v') } 1 .. KEYS);

sub last_words
{
	my ($socket) = @_;
	shutdown $socket, 1;
	local $/;
	return <$socket> // '';
}

sub long_transaction
{
	my $steps = join ',', ('{"count":{"prefix":"k"}}') x RANGES, '{"put":"done","value":"v"}';
	my @json = (body => qq({"then":[$steps]}), fields => ['Content-Type: application/json']);
	return Kvd::Http->new($_[0]->port)->send_request(POST => '/v1/txn', @json)->socket;
}

sub long_batch
{
	my $c = $_[0]->client;
	my %range = (start => 'k', end => 'l');
	my $check = check_range(%range, snapshot => $c->count(%range)->{snapshot}, keys => KEYS);
	my @ops = (op(kind => 'put', key => 'done', value => 'v'), ($check) x RANGES);
	$c->send_bytes(frame(type => $CMD{BATCH}, id => 99, payload => batch_payload(\@ops, checks => RANGES)));
	return $c->socket;
}

my $ended = qr/the connection has ended during a long command/;
like(last_words(long_transaction($node)), $ended, 'a transaction of HTTP');
like(last_words(long_batch($node)), $ended, 'a batch that checks ranges');
is($redis->call(qw(EXISTS done)), 0, 'neither has written');

sub call_of { return frame(type => $CMD{CALL}, id => 1, payload => "\0" x 8 . $_[0]) }
my $walk = Kvd::Redis::encoded(qw(KEYS k*x));
my $last = Kvd::Redis::encoded(qw(SET done 1));
my $c = $node->client;
$c->send_bytes(call_of($walk x RANGES . $last));
like(last_words($c->socket), qr/the connection has ended during a long call/, 'a CALL of many short commands');

say_why('a pipeline of slow reads ends with its client, but not with its input');
$redis->call('MSET', map { ($_, $_ x 8000) } qw(a b));
my $slow = Kvd::Redis::encoded(qw(LCS a b LEN));
my $unread = Kvd::Redis::encoded('PING', 'x' x 100_000); # the end of the input waits behind it
# A command counts as called when it arrives, but as a miss only when it runs.
sub misses { return $redis->call(qw(INFO stats)) =~ /^keyspace_misses:(\d+)/m ? $1 : die 'INFO has no misses' }
for my $end ('CLIENT KILL', 'a disconnection') {
	my $victim = Kvd::Redis->new($node->port);
	my $id = $victim->call(qw(CLIENT ID));
	my $final = $end eq 'CLIENT KILL' ? $last : Kvd::Redis::encoded(qw(GET absent));
	$victim->send_bytes(Kvd::Redis::encoded('INCR', $end) . $slow x 300 . $final . $unread);
	poll_until(sub { $redis->call('EXISTS', $end) }, 60, 'the pipeline to begin');
	my $misses = misses();
	$end eq 'CLIENT KILL' ? $redis->call(qw(CLIENT KILL ID), $id) : close $victim->socket;
	poll_until(sub { $redis->call(qw(CLIENT LIST)) !~ /\bid=$id / }, 120, 'its end');
	is_deeply([ misses(), $redis->call(qw(DEL done)) ], [ $misses, 0 ], "its last command does not run after $end");
}
{
	my $victim = Kvd::Redis->new($node->port);
	my $id = $victim->call(qw(CLIENT ID));
	$victim->ask(['MULTI'], [qw(SET committed 1)]);
	$victim->ask(([qw(COMMAND LIST FILTERBY ACLCAT x)]) x 1000) for 1 .. 30;
	$victim->send_bytes(Kvd::Redis::encoded(qw(CONFIG SET hash-max-listpack-entries 77)) . Kvd::Redis::encoded('EXEC'));
	poll_until(sub { $redis->call(qw(EXISTS committed)) }, 60, 'the transaction');
	$redis->call(qw(CLIENT KILL ID), $id);
	poll_until(sub { $redis->call(qw(CLIENT LIST)) !~ /\bid=$id / }, 120, 'its end');
	isnt($redis->call(qw(CONFIG GET hash-max-listpack-entries))->[1], 77,
		'CLIENT KILL ends the commands about the server that follow a transaction');
}
# Each of its commands has to take less than a second, or it counts as gone.
$redis->call('MSET', map { ($_, $_ x 2500) } qw(a b)) if ($ENV{KVD_BUILD} // '') =~ /address/;
my $reader = Kvd::Redis->new($node->port);
$reader->send_bytes($slow x 20 . $last);
is(last_words($reader->socket), ":0\r\n" x 20 . "+OK\r\n", 'a client that has only stopped sending gets all answers');

$redis->call('SET', 'hashed', 'x' x 3_000_000);
my $hasher = Kvd::Redis->new($node->port);
$hasher->call('MULTI');
$hasher->ask(([qw(DIGEST hashed)]) x 1000) for 1 .. 100;
$hasher->send_bytes(Kvd::Redis::encoded('EXEC'));
like(last_words($hasher->socket), $ended, 'an EXEC ends with its client, also if its commands only read one string');

my $own = $redis->call(qw(CLIENT ID));
like($redis->call(qw(CLIENT LIST ID), (map { 2e9 - $_ } 1 .. 100_000), $own, -1, $own), qr/\Aid=$own .*\n\z/,
	'CLIENT LIST finds a connection among many numbers');
is($redis->call(qw(CLIENT LIST ID), $own, 'x'), 'ERR Invalid client ID', '... and refuses a word');

say_why('patterns of subscribers');
my $listener = Kvd::Redis->new($node->port);
$listener->call('PSUBSCRIBE', '*' . 'c' x 1000 . $_) for 1 .. 2000;
my $publisher = Kvd::Redis->new($node->port);
my $publisher_id = $publisher->call(qw(CLIENT ID));
$publisher->send_bytes(Kvd::Redis::encoded('PUBLISH', 'c' x 60_000, 'x'));
poll_until(sub { $redis->call(qw(CLIENT LIST)) =~ /cmd=publish/ }, 60, 'the PUBLISH');
$redis->call(qw(CLIENT KILL ID), $publisher_id);
unlike(last_words($publisher->socket), qr/\A:/, 'CLIENT KILL ends a PUBLISH');
close $listener->socket;

wait_for_etcd_api($node);
$redis->call('SET', "large$_", 'x' x 1_000_000) for 1 .. 5;
my $etcd = Kvd::H2->new($node->port);
for my $case ([ 'in the order of its keys', 6 => \0 ], [ 'sorted by revision', 5 => \1, 6 => \3 ]) {
	my ($name, @order) = @$case;
	my @request = ('large', 2 => 'largf', @order);
	is($etcd->call(RANGE, range_request(@request))->{status}, 8, "command_memory refuses a Range $name");
	is(scalar pairs_of($etcd->must(RANGE, range_request(@request, 3 => \2))), 2, '... but not with a limit');
}

$node->stop;

say_why('a follower gives up what it has forwarded');
my $cluster = Kvd::Cluster->new(nodes => 2, steady => 1, settings => { follower_requests => 'forward' })->start;
my ($leader, $follower) = ($cluster->leader, $cluster->followers);
Kvd::Redis->new($leader->port)->call('MSET', map { ("k$_", 'v') } 1 .. KEYS);
like(last_words(long_transaction($follower)), qr/no answer came/, 'a transaction of HTTP');
like(last_words(long_batch($follower)), qr/no answer came/, 'a batch');
done_testing();
