#!/usr/bin/perl
#
# followers.t - every node serves every call: through followers, through elections, and as the client's own user.
#
# Why so: etcd's clients follow no redirection, spread their calls over all nodes, and never repeat a write. So a
# follower has to hold a write until there is a leader, and must not send one twice whose answer is lost.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::H2;
use Time::HiRes ();

my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret)->{code} == 0 or die "cannot make $secret\n";
my $cluster = Kvd::Cluster->new(nodes => 3, steady => 1, election => 2000,
	settings => { follower_requests => 'redirect', peer_secret_file => $secret });
$_->{settings}{etcd_port} = keep_port() for $cluster->nodes;
$cluster->start;
wait_for_etcd_api($cluster->nodes);
my $leader = $cluster->wait_leader;
my ($follower, $other) = $cluster->followers;
my $c = Kvd::H2->new($follower->port);

sub figure { my ($node, $name) = @_; return $cluster->stats($node)->{$name} // die "no figure $name\n" }
sub outcome { return join ' ', grep {defined} @{ $_[0] }{qw(status message)} }
sub new_lease { return field($_[0]->must(GRANT, pb(1 => \600)), 2) }
sub waiters { return field($_[0]->must(RANGE, range_request("$_[1]/", 2 => "$_[1]0")), 4) // 0 }

subtest 'through a follower' => sub {
	my $watch = $c->watch(watch_request('k'));
	my $reply = $c->must(PUT, put_request('k', 'v'));
	is(field($reply, 1, 2), field($c->must(STATUS, ''), 1, 2), 'the answer names the node that was asked');
	is((events_of($c->message($watch)))[0]{revision}, revision($reply), 'the watch has the event');
	$c->cancel($watch);
	my $reader = Kvd::H2->new($follower->port);
	is(scalar(grep { $c->put('own', $_) && $reader->get('own', 7 => \1) eq $_ } 1 .. 50), 50,
		'serializable reads of another connection see the writes of this node');
	my $writer = Kvd::H2->new($other->port);
	is(scalar(grep { $writer->put('far', $_) && $c->get('far') eq $_ && $c->get('far', 2 => 'fas') eq $_ } 1 .. 50), 50,
		'linearizable reads of a key and of a range see the writes of other nodes');
	my ($shown, $at_leader) = ($c->watch(watch_request('shown')), Kvd::H2->new($leader->port));
	is(scalar(grep { $writer->start(PUT, put_request('shown', $_)); $writer->flush;
		$c->message($shown) && $at_leader->get('shown') eq $_ } 1 .. 50), 50, '... and what a watch has shown');
	$c->cancel($shown);
	is(outcome($c->call(PUT, put_request('k', 'v', 3 => \77))), '5 etcdserver: requested lease not found', 'an error');
	$c->put('large', 'x' x 3_000_000);
	is(length $c->get('large'), 3_000_000, 'a large value');
	is(Kvd::Etcd->new($follower->port)->put('k', 'json') > revision($reply), 1, 'the gateway');
};

subtest 'forwarded calls delay no other' => sub {
	my @leases = map { new_lease($c) } 1 .. 2;
	$c->must(LOCK, pb(1 => 'door', 2 => \$leases[0]));
	my $lock = $c->start(LOCK, pb(1 => 'door', 2 => \$leases[1]));
	poll_until(sub { waiters($c, 'door') == 2 }, 60, 'the second key of the lock');
	$cluster->slow_disk($leader, 20);
	my $syncs = figure($leader, 'log.flushes');
	is(scalar(grep { $c->finish($_)->{status} == 0 } map { $c->start(PUT, put_request("n$_", 'v')) } 1 .. 256), 256,
		'256 puts pass a lock that waits');
	cmp_ok(figure($leader, 'log.flushes') - $syncs, '<=', 16, '... and share syncs');
	$cluster->slow_disk($leader, 0);
	my $renewals = $c->start(KEEP_ALIVE, undef, open => 1);
	$c->send_message($renewals, pb(1 => \$_)) for @leases, 5, @leases;
	is(join(' ', map { field($c->message($renewals), 3) // 0 } 1 .. 5), '600 600 0 600 600',
		'renewals keep their order');
	$c->cancel($_) for $renewals, $lock;
	ok(poll_until(sub { waiters($c, 'door') == 1 }, 60, 'its key to go'), 'a cancelled lock is given up at the leader');
};

is(join(' ', sort map { @{ $_->{clientURLs} } }
		@{ Kvd::Etcd->new($follower->{settings}{etcd_port})->must('cluster/member/list')->{members} }),
	join(' ', sort map {"http://127.0.0.1:$_->{settings}{etcd_port}"} $cluster->nodes),
	'a client of etcd_port is told the etcd_port of each node');

subtest 'the lead is handed over' => sub {
	my @leases = map { new_lease($c) } 1 .. 2;
	$c->must(LOCK, pb(1 => 'gate', 2 => \$leases[0]));
	my @clients = map { Kvd::H2->new($_->port) } $cluster->nodes;
	my $lock = $c->start(LOCK, pb(1 => 'gate', 2 => \$leases[1]));
	poll_until(sub { waiters($c, 'gate') == 2 }, 60, 'the second key of the lock');
	my $done = test_dir() . '/transferred';
	start_command({ out => $done, err => $done }, kvd_bin('kvctl'), '-p', $leader->port,
		qw(cluster transfer), $other->name);
	my ($rounds, %outcomes) = (0);
	until (-s $done && ++$rounds > 5) {
		my @ids = map { $_->start(PUT, put_request('moving', 'v')) } @clients;
		$_->flush for @clients;
		$outcomes{ outcome($clients[$_]->finish($ids[$_])) }++ for 0 .. $#clients;
	}
	is(join(', ', keys %outcomes), 0, 'no write fails, on any node');
	is($cluster->wait_leader->name, $other->name, 'the other node leads');
	$c->must('/etcdserverpb.Lease/LeaseRevoke', pb(1 => \$leases[0]));
	is($c->finish($lock)->{status}, 0, 'a lock that waited at the old leader is granted by the new one');
	($leader, $other) = ($other, $leader);
};

subtest 'MoveLeader delays no other call' => sub {
	$cluster->wait_settled;
	my ($id, $at_leader) = (field(Kvd::H2->new($other->port)->must(STATUS, ''), 1, 2), Kvd::H2->new($leader->port));
	$at_leader->ping;
	$cluster->stop($other);
	my $move = $at_leader->start('/etcdserverpb.Maintenance/MoveLeader', pb(1 => \$id));
	ok($at_leader->get('k', 7 => \1) && !$at_leader->has_ended($move),
		'a read is answered while the target stands still');
	$cluster->cont($other);
	is(outcome($at_leader->finish($move)), 0, 'the call succeeds afterwards');
	is($cluster->wait_leader->name, $other->name, 'the target leads');
	($leader, $other) = ($other, $leader);
	$cluster->wait_settled;
	$c->put('moved', 1);
};

subtest 'the leader is killed' => sub {
	my $watch = $c->watch(watch_request('held'));
	$cluster->slow_disk($_, 1500) for $cluster->nodes;
	my $inserted = figure($leader, 'log.inserted');
	my $lost = $c->start(PUT, put_request('lost', 'x' x 5000));
	$c->flush;
	poll_until(sub { figure($leader, 'log.inserted') > $inserted + 5000 }, 60, 'the write to reach the leader');
	my $killed = time;
	$cluster->kill9($leader);
	$cluster->slow_disk($_, 0) for $cluster->nodes;
	is(outcome($c->finish($lost)), '14 etcdserver: request timed out',
		'a write whose answer is lost is not sent again');
	my @held = ($c->start(PUT, put_request('held', 'v')), $c->start(RANGE, range_request('k', 2 => 'l')));
	is($c->get('k', 7 => \1), 'json', 'a serializable read is answered meanwhile');
	my $outcomes = join ' ', map { outcome($c->finish($_)) } @held;
	SKIP: {
		skip 'the election took longer than calls are held', 2 if time - $killed > 5;
		is($outcomes, '0 0', 'a write and a read are held through the election');
		is((events_of($c->message($watch)))[0]{value}, 'v', 'the watch goes on');
	}
	$cluster->wait_leader;
	cmp_ok(field($c->must(RANGE, range_request('lost')), 2, 4) // 0, '<=', 1, 'the lost write was done once at most');
	$c->cancel($watch);
};

subtest 'no leader is left' => sub {
	my @watches = map { $c->watch(watch_request('k'), fields => $_) } [ hasleader => 'true' ], [];
	$cluster->kill9($other);
	is(outcome($c->finish($watches[0])), '14 etcdserver: no leader', 'a watch that needs a leader ends');
	is(outcome($c->finish($watches[1])), '14 etcdserver: request timed out', 'so do others, with another text');
	is(outcome($c->call(PUT, put_request('k', 'no'), fields => [ hasleader => 'true' ])), '14 etcdserver: no leader',
		'a write that needs one is refused');
	is($c->call(PUT, put_request('k', 'no'), fields => [ 'grpc-timeout' => '100m' ])->{status}, 4, 'others wait');
	is($c->get('k', 7 => \1), 'json', 'a serializable read is answered');
	$cluster->start_node($_) for $leader, $other;
	$cluster->wait_settled;
	is($c->get('k'), 'json', 'the connection serves again');
};

# An attempt to connect lasts a second. A busy machine may need that long for a read, so there are several tries.
subtest 'connecting to the leader delays no other call' => sub {
	my ($during, %outcomes);
	for (1 .. 5) {
		my ($silent, $node) = ($cluster->wait_leader, $cluster->followers);
		my $fresh = Kvd::H2->new($node->port);
		$fresh->ping;
		$cluster->stop($silent);
		my ($began, $read) = (Time::HiRes::time(), $fresh->start(RANGE, range_request('k')));
		$during = $fresh->ping && $fresh->get('k', 7 => \1) && !$fresh->has_ended($read)
			&& Time::HiRes::time() - $began < 1;
		$cluster->cont($silent);
		$outcomes{ outcome($fresh->finish($read)) }++;
		last if $during;
	}
	ok($during, 'a PING and a local read are answered during the attempt');
	is(join(', ', keys %outcomes), 0, 'the call that needs the leader is answered afterwards');
};

subtest 'users' => sub {
	($leader, my $node) = ($cluster->wait_leader, $cluster->followers);
	my $admin = sub { run_command(kvd_bin('kvctl'), '-D', $leader->dir, @_)->{out} =~ s/\n\z//r };
	my %password = map { ($_ => $admin->(qw(user add), $_, $_ eq 'boss' ? '--admin' : "$_/=rw")) } qw(boss ann bob);
	$admin->(qw(auth required));
	$c = Kvd::H2->new($node->port);
	poll_until(sub { $c->call(RANGE, range_request('k', 7 => \1))->{status} != 0 }, 60,
		'the follower to ask for logins');
	my %as = map { ($_ => [ token => field($c->must(AUTHENTICATE, pb(1 => $_, 2 => $password{$_})), 2) ]) } qw(ann bob);
	for my $at ($node, $leader) {
		$c = Kvd::H2->new($at->port);
		my @ids = map { $c->start(PUT, put_request("$_->[1]/k", 'v'), fields => $as{ $_->[0] }) }
			[qw(ann ann)], [qw(bob ann)], [qw(nobody ann)], [qw(bob bob)], [qw(ann bob)];
		is(join(' ', map { $c->finish($_)->{status} } @ids), '0 7 3 0 7',
			'each call on one connection has its own user');
		my $range = $c->call(RANGE, range_request('ann/', 2 => 'ann0'),
			fields => [ @{ $as{ann} }, 'grpc-timeout' => scaled_timeout(20) . 'S' ]);
		is($range->{status} == 0 && field($range->{messages}[0], 4), 1, '... also a range');
	}
	for my $wrong ([ 16, RANGE, range_request('ann/k'), fields => [ token => $as{bob}[1] =~ s/bob/ann/r ] ],
		[ 3, AUTHENTICATE, pb(1 => 'bob', 2 => 'wrong') ])
	{
		my ($code, @call) = @$wrong;
		$c->must(RANGE, range_request('ann/k'), fields => $as{ann});
		my @ids = ($c->start(@call), $c->start(AUTHENTICATE, pb(1 => 'bob', 2 => $password{bob})),
			$c->start(RANGE, range_request('ann/k', 7 => \1), fields => $as{ann}));
		is($c->order_of(@ids), '2 0 1', 'a failed login delays its own answer and the next login, but no other call');
		is(join(' ', map { $c->finish($_)->{status} } @ids), "$code 0 0", '... and each has its own outcome');
	}
	$c->cancel($c->start(RANGE, range_request('bob/k'), fields => [ token => 'wrong' ]));
	my @after = map { $c->start(RANGE, range_request("$_/k", 7 => \1), fields => $as{$_}) } qw(bob ann);
	is($c->order_of(@after), '1 0', 'the delay lasts although that call is cancelled, also for the check of a token');
	is(join(' ', map { $c->finish($_)->{status} } @after), '0 0', '... which succeeds afterwards');
	$c = Kvd::H2->new($node->port);
	my @ids = map { $c->start(RANGE, undef, open => 1) } 1 .. 101;
	is($c->finish($ids[-1])->{reset}, 7, 'without a login a client has 100 streams');
	is($c->send_bytes($ids[0], pack 'CN', 0, 65_537)->finish($ids[0])->{message}, 'etcdserver: user name is empty',
		'... and 64 KB');
	is($c->call(PUT, put_request('ann/k', 'x' x 100_000), fields => $as{ann})->{status}, 0, 'a token lifts that');
	is(Kvd::Etcd->new($node->port, token => $as{ann}[1])->call('kv/put', { key => 'ann/k',
		value => 'x' x 100_000 })->{code},
		undef, '... also at the gateway');
};

unlike($_->log, qr/crashed/, $_->name . ' has not crashed') for $cluster->nodes;

done_testing;
