#!/usr/bin/perl
#
# loop.t - many calls on one connection: they share syncs, and none delays another.
#
# Why so: Kubernetes puts all calls for one kind of object on a single connection, with a watch, and gives that
# connection up if a PING waits. So the backend must never sleep for one call. The disk is stalled by a hook, and the
# order of the answers shows that nothing waited for it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::H2;

my $node = Kvd::Test->new('main')->init;
my $delay_file = $node->dir . '.sync_delay';
{
	local $ENV{KVD_TEST_SYNC_DELAY} = $delay_file;
	$node->start;
}
my ($c, $kv) = (Kvd::H2->new($node->port), $node->client);
poll_until(sub { $c->call(PUT, put_request('ready', 'yes'))->{status} == 0 }, 60, 'the first write');

sub slow_syncs
{
	spew("$delay_file.new", "$_[0]\n");
	rename "$delay_file.new", $delay_file or die "rename: $!\n";
	return;
}

sub figure { return $kv->stats($_[0])->{ $_[0] } // die "no figure $_[0]\n" }
sub statuses { my %seen = map { (($_->{status} // 'none') => 1) } @_; return join ' ', sort keys %seen }

sub wait_streams
{
	my ($n) = @_;
	return poll_until(sub { figure('etcd.streams') == $n }, 60, "$n calls to be under way");
}

subtest 'calls share a record and a sync' => sub {
	slow_syncs(20);
	my ($syncs, $records) = map { figure($_) } qw(log.flushes log.records);
	my @results = map { $c->finish($_) } map { $c->start(PUT, put_request("shared$_", $_)) } 1 .. 256;
	is(statuses(@results), 0, '256 puts on one connection');
	cmp_ok(figure('log.flushes') - $syncs, '<=', 16, 'syncs');
	cmp_ok(figure('log.records') - $records, '<=', 32, 'records');
	slow_syncs(0);
	my %pair = map { ($_->{key} => "$_->{value} $_->{revision}") }
		pairs_of($c->must(RANGE, range_request('shared', 2 => 'sharee')));
	is_deeply(\%pair, { map { ("shared$_" => "$_ " . revision($results[ $_ - 1 ]{messages}[0])) } 1 .. 256 },
		'each was told the revision of its own key');
};

subtest 'many connections, one put each' => sub {
	my @clients = map { Kvd::H2->new($node->port, window => $_ == 1 ? 5 : 65_535) } 1 .. 8;
	my $unseen = 0;
	slow_syncs(3);
	for my $round (1 .. 30) {
		my @ids = map { [ $clients[$_]->start(PUT, put_request("own$_", $round)),
			$clients[$_]->flush ] } 0 .. $#clients;
		for my $i (reverse 0 .. $#clients) {
			my $revision = revision($clients[$i]->finish($ids[$i][0])->{messages}[0]);
			$unseen++ if $kv->get("own$i")->{version} != $revision;
		}
	}
	is($unseen, 0, 'each answer has the revision of its write, and comes after it');
	slow_syncs(0);
};

subtest 'conditions in one record' => sub {
	my $revision = $c->put('swapped', 'first');
	my @results = map { $c->finish($_) } map { $c->start(TXN, swap_request('swapped', $revision, $_)) } 1 .. 32;
	my @won = grep { field($results[ $_ - 1 ]{messages}[0], 2) } 1 .. 32;
	is(statuses(@results) . ' ' . @won, '0 1', 'one of 32 swaps from the same revision wins');
	is(scalar(grep { (field($_->{messages}[0], 3, 1, 2, 5) // '') eq $won[0] } @results), 31,
		'the others see its value');
};

subtest 'a write with a condition gets through a stream of puts' => sub {
	my $writer = Kvd::H2->new($node->port);
	slow_syncs(5);
	$c->put('hot', 0);
	my $kept = $c->start(PUT, pb(1 => 'hot', 5 => \1)); # ignore_value
	my @puts = map { $writer->start(PUT, put_request('hot', $_)) } 1 .. 4;
	for (my $n = 0; !$c->has_ended($kept); $c->receive(0)) {
		push @puts, $writer->start(PUT, put_request('hot', ++$n));
		$writer->flush->receive(0.001);
	}
	is($c->finish($kept)->{status}, 0, 'it succeeds');
	is(statuses(map { $writer->finish($_) } @puts), 0, '... and so do the puts');
	slow_syncs(0);
};

subtest 'the disk stalls' => sub {
	my $watch = $c->watch(watch_request('stalled'));
	my $lease = field($c->must(GRANT, pb(1 => \60)), 2);
	slow_syncs(3000);
	my $put = $c->start(PUT, put_request('stalled', 'new'));
	my $renewal = $c->start(KEEP_ALIVE, pb(1 => \$lease));
	my $timed = $c->start(PUT, put_request('timed', 'new'), fields => [ 'grpc-timeout' => '50m' ]);
	my $cancelled = $c->start(PUT, put_request('cancelled', 'new'));
	ok($c->ping, 'a PING is answered');
	$c->cancel($cancelled);
	is($c->get('ready') . ' ' . ($c->get('stalled') // 'absent'), 'yes absent', 'so are reads, without the write');
	is($c->finish($timed)->{status}, 4, 'a call ends at its deadline');
	ok(!$c->has_ended($put) && !$c->has_ended($renewal), 'all that before the writes are answered');
	slow_syncs(0);
	is(statuses($c->finish($put), $c->finish($renewal)), 0, 'the writes succeed afterwards');
	is(join(' ', map { $_->{value} } events_of($c->message($watch))), 'new', 'the watch has the event');
	$c->cancel($watch);
	ok(wait_streams(0), 'no call is left');
};

subtest 'the rare writes wait for the disk alone, too' => sub {
	my ($holder, $waiter, $revoked, $forsaken) = map { field($c->must(GRANT, pb(1 => \600)), 2) } 1 .. 4;
	my $held = field($c->must(LOCK, pb(1 => 'gate', 2 => \$holder)), 2);
	my $given_up = $c->start(LOCK, pb(1 => 'gate', 2 => \$waiter));
	my $count = sub { field($c->must(RANGE, range_request("$_[0]/", 2 => "$_[0]0")), 4) // 0 };
	poll_until(sub { $count->('gate') == 2 }, 60, 'the second key of the lock');
	$c->put('revoked/k', 'v', 3 => \$revoked);
	my $revision = $c->put('forsaken/k', 'v', 3 => \$forsaken);
	slow_syncs(2000);
	my %call = (
		'a revocation' => $c->start('/etcdserverpb.Lease/LeaseRevoke', pb(1 => \$revoked)),
		'a compaction' => $c->start('/etcdserverpb.KV/Compact', pb(1 => \$revision)),
		'a lock without a lease' => $c->start(LOCK, pb(1 => 'hatch')),
	);
	my $cancelled = $c->start('/etcdserverpb.Lease/LeaseRevoke', pb(1 => \$forsaken));
	$c->get('ready');
	$c->cancel($_) for $given_up, $cancelled;
	my $again = $c->start(LOCK, pb(1 => 'gate', 2 => \$waiter));
	ok($c->ping, 'a PING is answered');
	is($c->get('revoked/k'), 'v', 'so are reads');
	ok(!$c->has_ended($call{$_}), "... before $_") for sort keys %call;
	slow_syncs(0);
	is($c->finish($call{$_})->{status}, 0, "$_ succeeds afterwards") for sort keys %call;
	is($count->('revoked'), 0, 'the key of the lease is gone by then');
	ok(poll_until(sub { $count->('forsaken') == 0 }, 60, 'the reaper'),
		'... and later also if the client has given up');
	$c->must('/v3lockpb.Lock/Unlock', pb(1 => $held));
	is($c->finish($again)->{status} . ' ' . $count->('gate'), '0 1',
		'a waiter that gives up and comes back at once gets the lock, and keeps its key');
};

subtest 'a stream that is not read' => sub {
	my $value = 'x' x 30_000;
	my ($unread, $read) = map { $c->watch(watch_request('big', 2 => 'bih'), unread => $_) } 1, 0;
	my @revisions = map { $c->put("big$_", $value) } 1 .. 100;
	my $range = $c->start(RANGE, range_request('big', 2 => 'bih'), unread => 1);
	my $revisions_of = sub {
		my @events;
		push @events, events_of($c->message($_[0])) while @events < 100;
		return [ map { $_->{revision} } @events ];
	};
	is_deeply($revisions_of->($read), \@revisions, 'another watch gets all events');
	is($c->get('ready'), 'yes', 'a read is answered');
	ok(!$c->has_ended($range) && @{ $c->{stream}{$unread}{messages} } < 3, 'the unread streams stand still');
	is_deeply($revisions_of->($c->resume($unread) && $unread), \@revisions, 'the watch goes on without a gap');
	is(scalar(pairs_of($c->resume($range)->finish($range)->{messages}[0])), 100, 'the range is whole');
	$c->cancel($_) for $unread, $read;
};

subtest 'more writes than the buffers of the log take' => sub {
	my $watch = $c->watch(watch_request('other'));
	slow_syncs(50);
	my @ids = map { $c->start(PUT, put_request("bulk$_", 'x' x 1_000_000)) } 1 .. 100;
	is($c->get('ready'), 'yes', 'a read is answered');
	slow_syncs(0);
	is(statuses(map { $c->finish($_) } @ids), 0, 'all succeed');
	my $last = $kv->put('later', 'v')->{version};
	ok(poll_until(sub { figure('snapshot.oldest_pin') > $last || !figure('snapshot.oldest_pin') }, 60,
		'versions to go'),
		'the connection keeps no old versions afterwards');
	$c->cancel($watch);
};

subtest 'a long read keeps its snapshot' => sub {
	for my $part (0 .. 5) {
		$c->must(TXN, pb(map { (2 => pb(2 => put_request(sprintf('long%d%04d', $part, $_), 'old'))) } 1 .. 5000));
	}
	my $long = $c->start(RANGE, range_request('long', 2 => 'lonh'));
	my $put = $c->start(PUT, put_request('long55000', 'new'));
	is($c->get('ready'), 'yes', 'a short read after it is answered');
	ok(!@{ $c->{stream}{$long}{messages} }, '... first');
	my ($reply, $written) = map { $c->finish($_)->{messages}[0] } $long, $put;
	my @pairs = pairs_of($reply);
	is(scalar @pairs, 30_000, 'it has all keys');
	is($pairs[-1]{value}, revision($reply) < revision($written) ? 'old' : 'new', '... as of its revision');
};

subtest 'a long transaction' => sub {
	my ($revision, @long) = (revision($c->must(RANGE, range_request('ready'))), 'long', 2 => 'lonh');
	my $all_are = sub { pb(1 => pb(2 => \3, 3 => 'long', 7 => 'old', 64 => $_[0])) }; # value = 'old'
	my $mark = sub { pb(2 => pb(2 => put_request('marked', $_[0]))) };
	my %request = (
		'a compare that holds' => [ 1, $all_are->('long55') x 4 . $mark->('held') ],
		'a compare that fails at its last key' => [ 0, $all_are->('long55') x 3 . $all_are->('lonh')
			. $mark->('failed') ],
		'a read of the past' => [ 1, pb(2 => pb(1 => range_request(@long, 4 => \$revision, 9 => \1))) x 4 ],
	);
	for my $name (sort keys %request) {
		my ($succeeds, $request) = @{ $request{$name} };
		my @ids = ($c->start(TXN, $request), $c->start(RANGE, range_request('ready')));
		is($c->order_of(@ids), '1 0', "a short read overtakes $name");
		my ($reply) = map { $c->finish($_)->{messages}[0] } @ids;
		is(field($reply, 2) // 0, $succeeds, '... which has its outcome');
		is(join(' ', map { field($_, 1, 4) } @{ fields_of($reply)->{3} }),
			join(' ', (30_000) x 4), '... and all keys')
			if $name =~ /past/;
	}
	is($c->get('marked'), 'held', 'only the first one has written');
	my $txn = $c->start(TXN, $all_are->('long55') x 4 . $mark->('raced'));
	my $changed = $c->put('long00001', 'new');
	my $reply = $c->finish($txn)->{messages}[0];
	ok(!field($reply, 2) || revision($reply) < $changed, 'a change of a key that was compared already is noticed');
};

subtest 'renewals on one stream' => sub {
	my @leases = map { field($c->finish($_)->{messages}[0], 2) } map { $c->start(GRANT, pb(1 => \600)) } 1 .. 200;
	slow_syncs(20);
	my ($syncs, $id) = (figure('log.flushes'), $c->start(KEEP_ALIVE, undef, open => 1));
	$c->send_message($id, pb(1 => \$_)) for @leases;
	is_deeply([ map { field($c->message($id), 2) } @leases ], \@leases, 'are answered in order');
	cmp_ok(figure('log.flushes') - $syncs, '<=', 16, '... and share syncs');
	slow_syncs(0);
	is($c->send_bytes($id, '', 1)->finish($id)->{status}, 0, 'the stream ends with its requests');
};

subtest 'a lease that takes several records to end' => sub {
	my $lease = field($c->must(GRANT, pb(1 => \600)), 2);
	$c->must(TXN, pb(map { (2 => pb(2 => put_request("many/$_", '', 3 => \$lease))) } 1 .. 17_000));
	$c->must('/etcdserverpb.Lease/LeaseRevoke', pb(1 => \$lease));
	is(field($c->must(RANGE, range_request('many/', 2 => 'many0', 9 => \1)), 4), undef,
		'has no key after its revocation');
};

subtest 'a key whose TTL has passed' => sub {
	$kv->put('brief', 'v', ttl => 30);
	ok(poll_until(sub { !defined $c->get('brief') }, 60, 'the key to expire'), 'is gone, although nobody writes');
};

subtest 'a client leaves with calls under way' => sub {
	my @leases = map { field($c->must(GRANT, pb(1 => \600)), 2) } 1 .. 2;
	$c->must(LOCK, pb(1 => 'door', 2 => \$leases[0]));
	my $other = Kvd::H2->new($node->port);
	my $waiters = sub { field($c->must(RANGE, range_request('door/', 2 => 'door0')), 4) };
	$other->start(LOCK, pb(1 => 'door', 2 => \$leases[1]));
	$other->watch(watch_request('k'));
	poll_until(sub { $waiters->() == 2 }, 60, 'the second key of the lock');
	$other->start(PUT, put_request("left$_", 'v')) for 1 .. 20;
	close $other->flush->{socket};
	ok(poll_until(sub { $waiters->() == 1 }, 60, 'its key to go'), 'it no longer waits for the lock');
	ok(wait_streams(0), 'no call is left');
};

subtest 'the server stops' => sub {
	my ($watch, $idle) = ($c->watch(watch_request('k')), Kvd::H2->new($node->port));
	$idle->ping;
	slow_syncs(300);
	my $put = $c->start(PUT, put_request('last', 'v'));
	$c->ping;
	$kv->close;
	is($node->stop('smart'), 0, 'a smart stop does not wait for the watch');
	is($c->finish($put)->{status}, 0, 'the write under way is answered');
	is(join(' ', @{ $c->finish($watch) }{qw(status message)}), '14 etcdserver: server stopped', 'the watch ends');
	is($_->closed && $_->goaway->[1], 0, 'GOAWAY without an error') for $c, $idle;
	unlike($node->log, qr/WARNING|crash/, 'the log has no complaint');
};

done_testing;
