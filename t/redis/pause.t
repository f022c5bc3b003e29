#!/usr/bin/perl
#
# pause.t - CLIENT PAUSE holds the requests that it should, in the pool and from followers, and loses none.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use IO::Select;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Paths;
use Kvd::Redis;

use constant { HOUR_MS => 3_600_000, SHORT_MS => 300 };

# Sends a pipeline that begins with a read. Its answer leaves when the next request begins to wait.
sub held
{
	my ($client, @requests) = @_;
	$client->send_bytes(join '', map { Kvd::Redis::encoded(@$_) } [qw(EXISTS none)], @requests);
	$client->answer;
	return $client;
}

sub answers { my ($client, $n) = @_; return join '', map { $client->answer =~ s/\r\n/ /gr } 1 .. $n }

my $node = Kvd::Paths::start($Kvd::Paths::POOLED, Kvd::Test->new('pooled')->init);
my ($admin, $reader, $writer, $queuer, $watcher) = map { Kvd::Redis->new($node->port) } 1 .. 5;
ok(poll_until(sub {
	$_->call(qw(SET n 0)) for ($writer, $reader) x 3;
	return Kvd::Paths::counters($node->client)->{pool};
}, 60, 'the pool'), 'the pool serves the clients');
$queuer->ask(['MULTI'], [qw(INCR queued)]);

is($admin->call(qw(CLIENT PAUSE), HOUR_MS, 'WRITE'), 'OK', 'a pause of writes');
held($writer, [qw(INCR n)], [qw(GET n)]);
$queuer->send_bytes(Kvd::Redis::encoded('EXEC'));
$admin->call(qw(CLIENT PAUSE 0 WRITE));
is_deeply([ map { $reader->call(qw(MGET n queued)) } 1 .. 20 ], [ ([ 0, undef ]) x 20 ], 'reads go on, writes wait');
is_deeply(value_of(($watcher->ask(['MULTI'], [qw(GET n)], ['EXEC']))[-1]), [0], 'a transaction that only reads runs');
is($node->kvctl(qw(put other 1))->{code}, 0, 'other protocols are not paused');
ok(!IO::Select->new(map { $_->socket } $writer, $queuer)->can_read(0), 'the writers have no answer');
is($admin->call(qw(CLIENT UNPAUSE)), 'OK', 'UNPAUSE');
is(answers($writer, 2) . answers($queuer, 1), ':1 $1 1 *1 :1 ', '... lets them go on, in order');

for my $requests ([ ['PING'] ], [ [qw(GET n)], [qw(GET n)] ]) {
	my $began = Kvd::Test::now();
	$admin->call(qw(CLIENT PAUSE), SHORT_MS);
	$reader->ask(@$requests);
	cmp_ok(Kvd::Test::now() - $began, '>=', SHORT_MS / 1000, "a pause of all holds $requests->[0][0] until its end");
}
$admin->call(qw(CLIENT PAUSE), HOUR_MS, 'ALL');
is($node->kvctl(qw(redis CLIENT UNPAUSE))->{code}, 0, 'kvctl ends a pause');
is($reader->call('PING'), 'PONG', '... of all');

$queuer->send_bytes(Kvd::Redis::encoded(qw(BLPOP jobs 0)));
poll_until(sub { $admin->call(qw(INFO clients)) =~ /^blocked_clients:1\r/m }, 60, 'the waiter');
$admin->call(qw(CLIENT PAUSE), HOUR_MS, 'WRITE');
is($node->kvctl(qw(redis RPUSH jobs a))->{code}, 0, 'kvctl pushes a job during a pause');
is_deeply([ map { $reader->call(qw(LLEN jobs)) } 1 .. 200 ], [ (1) x 200 ], 'a client that blocked before leaves it');
$admin->call(qw(CLIENT UNPAUSE));
is_deeply(value_of($queuer->answer), [qw(jobs a)], '... until the pause ends');

$admin->call(qw(CLIENT PAUSE), HOUR_MS, 'WRITE');
my $id = $writer->call(qw(CLIENT ID));
held($writer, [qw(INCR n)]);
$admin->call(qw(CLIENT KILL ID), $id);
ok(!eval { $writer->answer }, 'CLIENT KILL ends a paused client');
held($watcher, [qw(INCR n)]);
is($reader->call(qw(GET n)), 1, '... whose write is not done');
is($node->stop, 0, 'the node stops during a pause');

my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0, steady => 1)->start;
my ($at_leader, $forwarded) = map { Kvd::Redis->new($_->port) } $cluster->leader, $cluster->followers;
my $began = Kvd::Test::now();
$at_leader->call(qw(CLIENT PAUSE), SHORT_MS, 'WRITE');
is($forwarded->call(qw(INCR n)), 1, 'a follower forwards a write to a paused leader');
cmp_ok(Kvd::Test::now() - $began, '>=', SHORT_MS / 1000, '... where it waits');
$at_leader->call(qw(XADD log 1 f v));
$at_leader->call(qw(CLIENT PAUSE), HOUR_MS, 'WRITE');
is(Kvd::Redis::as_line($forwarded->ask([qw(XREAD STREAMS log 0)])), 'log 1-0 f v', 'a forwarded XREAD is no write');
$at_leader->call(qw(CLIENT UNPAUSE));

done_testing;
