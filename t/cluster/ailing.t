#!/usr/bin/perl
#
# ailing.t - a node that is behind, full or damaged says so, gives up the lead, and ends its waiters (rule C8).
#
# Why so: such a node still has a leader and answers, so its clients have no reason to leave. A follower is made to fall
# behind by stopping its replay process, and a disk is made full by the setting disk_reserve.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP;
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::Http;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;
use Kvd::Watch;
use Kvd::Watcher;

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, steady => 1, election => 2000,
	settings => { redis_outage => 'error' })->start;
wait_for_etcd_api($cluster->nodes);

sub page { my ($node, $path) = @_; return Kvd::Http->new($node->port)->ask(GET => $path) }
sub row_of { my ($node) = @_; return ($cluster->members // {})->{ $node->name } // { trouble => '?' } }

# Waits until the leader knows of it, and checks all places that tell of it.
sub says_so
{
	my ($node, $words, $metric) = @_;
	my $name = $node->name;
	$cluster->wait_for(sub { (row_of($node)->{trouble} // '') =~ $words }, 60, "kvctl cluster to say: $name $words");
	my $leader = $cluster->wait_leader;
	is(page($node, '/readyz')->{code}, 503, "$name is not ready");
	ok(%{ decode_json(page($node, '/v1/status')->{body})->{trouble} }, '... which its status says');
	my ($member) = grep { $_->{name} eq $name } @{ decode_json(page($leader, '/v1/status')->{body})->{members} };
	like($member->{ailment}, $words, "... and so does the leader's");
	like(page($node, '/metrics')->{body}, qr/^$metric 1$/m, "... and $metric") if $metric;
	like(page($leader, '/metrics')->{body}, qr/^kvd_ailing_members 1$/m, '... and kvd_ailing_members');
	my $r = $cluster->kvctl('cluster', 'transfer', $name);
	like($r->{err}, qr/handing over refused: $name $words/, '... and it is not given the lead');
	return;
}

sub recovers
{
	my ($node) = @_;
	$cluster->wait_for(sub { !row_of($node)->{trouble} && (eval { page($node, '/readyz')->{code} } // 0) == 200 }, 60,
		$node->name . ' to be well again');
	$cluster->wait_settled;
	pass($node->name . ' is well again');
	return;
}

subtest 'a follower that applies nothing' => sub {
	my $leader = $cluster->wait_leader;
	my ($node) = $cluster->followers;
	my ($worker, $cache, $subscriber, $other) = map { Kvd::Redis->new($node->port) } 1 .. 4;
	my ($stream, $poll) = map { Kvd::Http->new($node->port) } 1, 2;
	my $watch = Kvd::Watch->start($node->client, key => 'k');
	my $etcd = Kvd::Etcd->new($node->port)->watch(key => 'k');

	$cache->ask([qw(HELLO 3)], [qw(CLIENT TRACKING ON)], [qw(GET k)]);
	$subscriber->ask([qw(SUBSCRIBE news)]);
	$stream->send_request(GET => '/v1/watch?key=k');
	my $head = $stream->head;
	$poll->send_request(GET => '/v1/kv/k?wait=50s&forward');
	$worker->send_bytes(Kvd::Redis::encoded(qw(BLPOP jobs 50)));
	poll_until(sub { $other->call(qw(INFO clients)) =~ /^blocked_clients:1\b/m }, 30, 'BLPOP to wait');
	my $replay = Kvd::Shards::hold($node, 'replay');
	Kvd::Redis->new($leader->port)->ask([qw(SET k new)], [qw(RPUSH jobs job)]);

	is_deeply(value_of($worker->answer), [qw(jobs job)], 'BLPOP gets its job from the leader');
	is($watch->failure->{status}, 'NOT_LEADER', 'a watch ends');
	is($etcd->next->{code}, 14, "a watch of etcd's API ends");
	like($stream->body($head)->{body}, qr/NOT_LEADER.*behind/, 'a watch of HTTP ends');
	like($poll->answer->{body}, qr/NOT_LEADER/, 'a long poll ends');
	like($subscriber->answer, qr/\A-/, 'a subscriber gets an error');
	like($cache->answer, qr/invalidate\r\n_/, 'a cache is emptied');
	like(join('', eval { $cache->answer }), qr/\A[->]/, '... and cannot go on');
	says_so($node, qr/is behind/, 'kvd_behind');
	is(row_of($node)->{state}, 'behind', 'kvctl cluster does not call it in step');
	like(($other->ask([qw(CLIENT TRACKING ON)]))[0], qr/\A-MASTERDOWN .*behind/, 'it takes no new cache');
	like(($other->ask([qw(SUBSCRIBE news)]))[0], qr/\A-MASTERDOWN .*behind/, '... and no subscriber');
	like($other->call(qw(INFO replication)), qr/^master_link_status:down/m, 'INFO says so');
	is($other->call('ROLE')->[3], 'connect', '... and ROLE');
	my %flags = map { my %of = @$_; ($of{port} => "$of{flags} $of{'master-link-status'}") }
		@{ Kvd::Redis->new($leader->port)->call(qw(SENTINEL REPLICAS mymaster)) };
	is(delete $flags{ $node->port }, 'slave,s_down err', '... and Sentinel');
	is_deeply([ values %flags ], ['slave ok'], '... which still offers the other follower');
	like(Kvd::Etcd->new($node->port)->must('maintenance/status')->{errors}[0], qr/is behind/, "... and etcd's Status");
	my $watcher = Kvd::Watcher->start('moved', 'kv://127.0.0.1:' . $node->port . '/', 'k');
	ok(eval { poll_until(sub { grep { $_->[3] eq 'new' } $watcher->events }, 30) }, 'kvctl watch goes to the leader');
	$watcher->stop;
	kill 'CONT', $replay;
	recovers($node);
};

subtest 'a full disk' => sub {
	my $full = $cluster->wait_leader;
	$full->kvctl(qw(config set disk_reserve 1000TB));
	$cluster->wait_leader(not => [$full]);
	says_so($full, qr/has no disk space/);
	for my $round (1 .. 3) {
		$cluster->wait_settled;
		unlike($cluster->kvctl('cluster', 'transfer')->{out}, qr/\b${\ $full->name} leads/,
			'a transfer passes it over');
	}
	$full->kvctl(qw(config reset disk_reserve));
	recovers($full);
};

# A frozen node never says how it is.
subtest 'a silent follower' => sub {
	my $leader = $cluster->wait_leader;
	my ($silent, $sound) = $cluster->followers;
	$cluster->stop($silent);
	my $silence = 'replication.peer.' . $silent->name . '.heard_ms';
	$cluster->wait_for(sub { $cluster->stats($leader)->{$silence} > 2 * $cluster->election }, 60, 'two timeouts');
	like($leader->kvctl('cluster', 'transfer')->{out}, qr/\b${\ $sound->name} leads/, 'the lead goes to the other one');
	$cluster->cont($silent);
	recovers($silent);
};

subtest 'a damaged block' => sub {
	my $bad = $cluster->wait_leader;
	Kvd::Redis->new($bad->port)->ask(map { [ SET => "a$_", 'v' ] } 1 .. 3000);
	$bad->kvctl(qw(put a0 v)); # in a session, so the first block of the table has what /metrics counts
	$cluster->wait_settled;
	is($bad->kvctl('checkpoint')->{code}, 0, 'the leader has a table');
	my $compactor = Kvd::Shards::hold($bad, 'compactor'); # so the table stays
	my ($table) = reverse sort glob $bad->dir . '/tables/*.kvt';
	open my $file, '+<:raw', $table or die "$table: $!\n";
	for my $at (10, int((-s $file) / 2)) { # a worker may have read the first block into the cache by now
		sysseek $file, $at, 0;
		sysread $file, my $byte, 1;
		sysseek $file, $at, 0;
		syswrite $file, chr(ord($byte) ^ 1);
	}
	close $file;

	like($bad->kvctl(qw(count a))->{err}, qr/damaged block.*kvctl cluster repair/, 'a read meets the damage');
	my $leader = $cluster->wait_leader(not => [$bad]);
	is(Kvd::Redis->new($bad->port)->call(qw(GET a0)), 'v', 'another node leads, and has the key');
	is(page($bad, '/metrics')->{code}, 200, '/metrics answers');
	says_so($bad, qr/has a damaged table/, 'kvd_damaged');
	kill 'CONT', $compactor;
	$cluster->wait_for(sub {
		$leader->client->put($_, 'v') for 'a', 'b';
		$bad->kvctl('checkpoint');
		return $bad->log =~ /compactions pause until this node is repaired: tables.*damaged block/;
	}, 120, 'a compaction to meet the damage');
	is($cluster->kvctl('cluster', 'repair', $bad->name)->{code}, 0, 'the node goes on running, so the advice works');
	$cluster->wait_for(sub { $bad->log =~ /installed the tables/ }, 60, 'tables to be installed');
	recovers($bad);
};

subtest 'a leader that waits for its clients to leave' => sub {
	my $leader = $cluster->wait_leader;
	my ($follower) = $cluster->followers;
	my $stays = $leader->client;
	$stays->get('stopping');
	$leader->signal('TERM');
	$cluster->wait_for(sub { (eval { Kvd::Redis->new($follower->port)->call(qw(SET stopping yes)) } // '') eq 'OK'
		&& $leader->log =~ /is stopping: letting another node lead/ }, 60, 'a new client to be served');
	# The other nodes can elect a leader before the postmaster has rewritten its pid file.
	$cluster->wait_for(sub { $leader->state ne 'ready' }, 60, 'the pid file to change');
	is($leader->state, 'stopping', 'another node leads while the first one still waits');
	is($cluster->stop_node($leader), 0, '... which then ends as asked');
	$cluster->start_node($leader);
	$cluster->wait_settled;
};

subtest 'without a majority' => sub {
	my $leader = $cluster->wait_leader;
	my ($left, $gone) = $cluster->followers;
	$cluster->kill9($_) for $gone, $leader;
	$cluster->wait_for(sub { !$cluster->stats($left)->{'replication.leader_known'} }, 60, 'the leader to be missed');
	like($left->kvctl(qw(--timeout 2s), @$_)->{err}, qr/no leader.*kvctl cluster/s, "kvctl $_->[0] names the reason")
		for [qw(put k v)], [qw(get k)];
	like(page($left, '/v1/kv/k')->{body}, qr/there is no leader.*kvctl cluster/, 'so does HTTP');
	$cluster->wait_for(sub { $left->log =~ /A majority/ }, 60, 'the log to name the reason');
};

$cluster->no_crashes;
done_testing();
