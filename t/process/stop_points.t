#!/usr/bin/perl
#
# stop_points.t - what happens at moments that load meets only by chance, and when a node counts as idle.
#
# Why so: each case holds one process at a named place (Kvd::StopPoint), so the order of events is certain.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use Kvd::Idle;
use Kvd::Leases;
use Kvd::Parts;
use Kvd::Proto qw(:all);
use Kvd::Redis;
use Kvd::Shards;
use Kvd::StopPoint;
use Kvd::Test;

my $node = Kvd::Test->new('main')->init(port => keep_port(), stuck_timeout => '600s', history_max_size => '1MB');
{
	local $ENV{KVD_TEST_PATHS} = 'busy no-pool';
	$node->start;
}

sub has_answer { my ($c) = @_; return scalar IO::Select->new($c->socket)->can_read(0) }

subtest 'before an insertion' => sub {
	my ($c, $other) = map { $node->client } 1, 2;
	my $point = Kvd::StopPoint->new(insert => $node->backend_of($c));
	my $id = $c->request($CMD{PUT}, put_payload('order', 'held'));
	$point->wait_held;
	is($other->get('order')->{status}, 'NOT_FOUND', 'the write is not there');
	is($other->put('order', 'other')->{status}, 'OK', 'another client writes meanwhile');
	$point->release;
	is($c->answer($id, $CMD{PUT})->{status}, 'OK', 'the held write is answered');
	is($other->get('order')->{value}, 'held', '... and is the later one');

	my ($r, $rival) = map { Kvd::Redis->new($node->port) } 1, 2;
	$r->call(qw(RPUSH list first));
	$point = Kvd::StopPoint->new(insert => $node->backend_of($r));
	$r->send_bytes(Kvd::Redis::encoded(qw(RPUSH list held)));
	$point->wait_held;
	is($rival->call(qw(RPUSH list rival)), 2, 'a transaction is overtaken after it has read');
	$point->release;
	is($r->answer, ":3\r\n", '... so it runs again');
	is_deeply($r->call(qw(LRANGE list 0 -1)), [qw(first rival held)], '... and no element is lost');
};

# A connection's first writes are answered by its backend, until the WAL writer has the socket.
sub hold_an_answer
{
	my ($c, $key) = @_;
	my $point = Kvd::StopPoint->new('delegated-answer' => $node->children->{walwriter}[0]);
	my ($value, $id) = (0);
	until ($point->is_held) {
		die "no answer was left to the WAL writer\n" if ++$value > 1000;
		$c->answer($id, $CMD{PUT}) if $id;
		$id = $c->request($CMD{PUT}, put_payload($key, $value));
		poll_until(sub { $point->is_held || has_answer($c) }, 60, 'an answer, or the WAL writer to stop');
	}
	return ($point, $id, $value);
}

subtest 'before a delegated answer' => sub {
	my ($c, $other) = map { $node->client } 1, 2;
	my ($point, $id, $value) = hold_an_answer($c, 'delegated');
	is($other->get('delegated')->{value}, $value, 'the write is applied before its answer');
	my $next = $c->request($CMD{PING}, '');
	$other->ping('');
	ok(!has_answer($c), 'the next request does not overtake it');
	$point->release;
	is($c->answer($id, $CMD{PUT})->{status}, 'OK', 'the answer comes');
	is($c->answer($next, $CMD{PING})->{status}, 'OK', '... and then the next one');

	($point, $id, $value) = hold_an_answer($c, 'unanswered');
	$node->kill9('walwriter');
	$point->release;
	my $answer = $c->receive;
	ok(!$answer || $answer->{code} != 0, 'a WAL writer that dies there acknowledges nothing');
	$node->wait_restart(1);
	is($node->client->get('unanswered')->{value}, $value, '... but what it was about to acknowledge is durable');
};

subtest "at a backend's exit" => sub {
	my ($c, $watcher) = map { $node->client } 1, 2;
	wait_idle($node, clients => 2, only => 'backends');
	my $point = Kvd::StopPoint->new('backend-exit' => $node->backend_of($c));
	$c->close;
	$point->wait_held;
	is($watcher->stats->{'process.backends'}, 2, 'a connection counts until its backend has left');
	$point->release;
	wait_idle($node, clients => 1, only => 'backends');
	is($watcher->stats->{'process.backends'}, 1, '... and no longer');
};

subtest 'an idle node' => sub {
	my $r = Kvd::Redis->new($node->port);
	fill($r, 'set', 'dead', 5000);
	$r->call(qw(PEXPIRE dead 1));
	$r->call('SET', 'padding', 'p' x 50_000) for 1 .. 60;
	Kvd::Leases->new($node)->brief('leased');
	my $stats = wait_idle($node, clients => 1);
	is($stats->{'leases.open'}, 0, 'the reaper has ended the lease');
	is($r->call(qw(EXISTS leased)), 0, '... with its key');
	cmp_ok($stats->{'collection.parts_swept'}, '>=', 5000, 'the sweeper has deleted the parts');
	cmp_ok($stats->{'history.bytes'}, '<', 1.2 * 2**20, 'history has shrunk');
};
is($node->stop, 0, 'the node stops');

subtest 'before a handover' => sub {
	my $shards = Kvd::Shards->new(2, stuck_timeout => '600s')->start;
	my ($source, $target) = $shards->nodes;
	my $key = $shards->key_of('a');
	my $slot = Kvd::Shards::slot($key);
	my $c = $source->client(forwarded => 1);
	$c->put($key, 'copied');
	my $mover = poll_until(sub { ($target->children->{mover} || [])->[0] }, 60, 'the mover');
	my $point = Kvd::StopPoint->new(handover => $mover);
	is($source->kvctl(qw(--timeout 60s shard move b), "$slot-$slot")->{code}, 0, 'a move begins');
	$point->wait_held;
	is($c->put($key, 'late')->{status}, 'OK', 'the source ends the freeze, and takes a write after the last copy');
	$point->advance;
	is($c->get($key)->{value}, 'late', 'the mover has to freeze again, and the source still has the range');
	$point->release;
	poll_until(sub { $target->log =~ /this shard has the range now/ }, 60, 'the handover');
	is($target->client(forwarded => 1)->get($key)->{value}, 'late', 'the target has the late write');
	Kvd::Shards::stop($source, $target);
};

done_testing;
