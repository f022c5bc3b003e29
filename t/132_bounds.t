#!/usr/bin/perl
#
# 132_bounds.t - results stay right beyond the constants that bound work (doc/dev/bounds.md).
#
# Why so: the bounds are 4,096 times smaller here, and clocks jump. A held reaper meets all changes in one step.

use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin;
use File::Path qw(remove_tree);
use IO::Select;
use List::Util qw(sum);
use Test::More;
use Kvd::Clocks;
use Kvd::Http;
use Kvd::Limits;
use Kvd::Parts;
use Kvd::Proto qw(%CMD %NODE_CMD);
use Kvd::Rdb qw(must);
use Kvd::Redis;
use Kvd::Shards;
use Kvd::StopPoint;
use Kvd::Test;

use constant { MB => 1 << 20, HOUR_S => 3600, DAY_MS => 86_400_000 };
use constant { CHECKPOINT_COMPACT => 1, CLUSTER_CHECK => 6, MAP_PIECES => 29 };

plan skip_all => 'clocks that jump need Linux' if $^O ne 'linux';
$ENV{KVD_TEST_BOUNDS_SHIFT} = 12;
$ENV{KVD_TEST_TYPE_LIMITS} = '4,64,64,4,8,500';

my $clocks = Kvd::Clocks->new;
my ($node, $nodes);

sub redis { return Kvd::Redis->new($node->port) }
sub metric { my ($name) = @_; return $node->client->stats->{$name} }
sub measured { my ($prefix) = @_; return join ' ', @{ limit_of(redis(), $prefix) }{qw(size keys)} }

sub on_new_node
{
	my ($what, $code, %settings) = @_;
	$node = Kvd::Test->new('n' . ++$nodes)->init(stuck_timeout => '10min', compression => 'none', %settings);
	$node->start(under => [ $clocks->under ]);
	subtest $what => $code;
	is($node->stop, 0, 'the node stops');
	return;
}

sub without
{
	my ($process, $code) = @_;
	my $pid = Kvd::Shards::hold($node, $process);
	$code->();
	kill 'CONT', $pid;
	return;
}

on_new_node 'statistics', sub {
	$node->client->session_open(DAY_MS) for 1 .. 5;
	Kvd::Http->new($node->port)->ask(POST => '/v1/lease?ttl=1h') for 1 .. 5;
	is(metric('session.open'), 3, 'SESSION_COUNT_MAX: the count stays there');
	is(metric('leases.open'), 3, 'COUNT_MAX: so does that of leases');

	fill_prefix(redis(), 'brief', 1, 1000, 10, qw(EX 600));
	fill_prefix(redis(), 'lasting', 1, 1000, 10);
	my $expired = sub { (redis()->call(qw(INFO stats)) =~ /^expired_keys:(\d+)/m)[0] };
	is($expired->(), 0, 'WALKED_MAX: no key has expired');
	$clocks->jump(HOUR_S);
	$node->client->put('k', 'v');
	cmp_ok(abs($expired->() - 1000), '<=', 250, '... and later about half of them');
};

on_new_node 'END_MAX', sub {
	Kvd::Http->new($node->port)->ask(POST => '/v1/lease?ttl=2s') for 1 .. 20;
	without reaper => sub { $clocks->jump(3) };
	ok(poll_until(sub { metric('leases.expired') == 20 }, 60, 'the leases to end'), 'all leases end');
	is(metric('leases.open'), 0, '... and none is left');
};

on_new_node 'COPIED_BYTES_MAX', sub {
	my $r = redis();
	must($r, [ qw(RPUSH large), ('v' x 1000) x 600 ], [ qw(RPUSH small), ('v' x 100) x 600 ]);
	is($r->call(qw(COPY small copy)), 1, 'a small list is copied');
	like(($r->ask([qw(COPY large copy REPLACE)]))[0], qr/\A-.*1024 M/, 'a large one is refused');
	is(contents($r, 'copy'), contents($r, 'small'), '... and nothing has changed');
};

on_new_node 'the values of a transaction', sub {
	my $r = redis();
	my @steps = map { ([ qw(SETRANGE k), 10 * MB, 'x' ], [ RENAME => 'k', "k$_" ], [ DEL => "k$_" ]) } 1 .. 10;
	like(($r->ask(['MULTI'], [qw(SET first v)], @steps, ['EXEC']))[-1], qr/\A-.*command_memory/,
		'a transaction with too many large values is refused');
	is($r->call('DBSIZE'), 0, '... and writes nothing');
}, command_memory => '64MB';

on_new_node 'the sweeper', sub {
	my $r = redis();
	my $delete = sub { must($r, [ 'DEL', map {"h$_"} @_ ]) };
	must($r, map { [ 'HSET', "h$_", map { ("e$_", "v$_") } 1 .. 20 ] } 1 .. 1100);
	my $parts = $r->call(qw(KVD VERIFY h1));
	fill_prefix($r, 'string', 1, 50, 1);
	is(wait_swept($node), 0, 'SWEEP_FILTER_BITS: with more collections than bits, no live part goes');

	without reaper => sub { $delete->(1 .. 200) };
	is(wait_swept($node), 200 * $parts, 'KEYS_MAX: the parts of all deleted keys go');
	without reaper => sub { must($r, [ qw(SET large), 'v' x MB ]); $delete->(201 .. 210) };
	is(wait_swept($node), 210 * $parts, 'FOLLOW_BYTES_MAX: so do those in log that is skipped');

	$node->stop;
	$node->start(under => [ $clocks->under ]);
	$r = redis();
	$delete->(211 .. 230);
	is(wait_swept($node), 20 * $parts, 'GUESSES_MAX: so do those that are deleted right after a start');
	is(contents($r, "h$_"), expected('hash', 20), "h$_ is whole") for 231, 999, 1100;
};

on_new_node 'size limits', sub {
	my $r = redis();
	my $is_scanned = sub {
		my ($what, $code) = @_;
		measured('q:');
		my $scans = metric('limit.0:q:.scans');
		$code->();
		my $live = live_size('q:', $node);
		ok(poll_until(sub { measured('q:') eq $live }, 60, "the size $live"), "$what: the size is exact");
		cmp_ok(metric('limit.0:q:.scans'), '>', $scans, '... after a new scan');
	};
	set_limit($r, 'q:', quota => 100 * MB);
	$is_scanned->(CHANGED_BYTES_MAX => sub { must($r, [ 'MSET', map { ("q:$_" . 'k' x 100, 'v') } 1 .. 1000 ]) });
	$is_scanned->(FOLLOW_BYTES_MAX => sub { must($r, [ qw(SET q:large), 'v' x MB ]) });
	fill_prefix($r, "q:$_:", 1, 10, 100, EX => $_ * 24 * HOUR_S) for 10, 30;
	$is_scanned->(METER_BUCKETS => sub { $clocks->jump(20 * 24 * HOUR_S); $node->client->put('k', 'v') });
};

on_new_node 'writers wait for the reaper', sub {
	my $put = sub { my ($key, $bytes, @more) = @_; $node->client->put($key, 'v' x $bytes, @more)->{status} };
	set_limit(redis(), 'q:', quota => 100 * MB);
	measured('q:');
	without reaper => sub {
		is($put->('q:a', 3 * MB), 'OK', 'BACKLOG_BYTES: a writer gets ahead');
		is($put->('q:b', 1, deadline => 200), 'TIMEOUT', '... and the next one waits');
		set_limit(redis(), 'c:', cache => 8 * MB);
		is($put->('c:a', 200_000), 'OK', 'UNMEASURED_PART: a write needs no scan');
		is($put->('c:b', 200_000, deadline => 200), 'TIMEOUT', '... and the next one waits');
	};
	is($put->($_, 200_000), 'OK', "then $_ is written") for qw(q:b c:b);
	ok(poll_until(sub { measured('c:') eq '400006 2' }, 60, 'the size'), 'the size is exact');
};

on_new_node 'FLUSH_SHARES_MAX', sub {
	my $r = redis();
	my @keys = 'a' .. 'j';
	for my $key (@keys) {
		must($r, [ 'SET', $key, $key x 100_000 ]);
		$node->client->checkpoint;
	}
	my $before = metric('flush.bytes');
	my %old = map { ($_ => 1) } glob $node->dir . '/tables/*.kvt';
	must($r, map { [ 'EXPIRE', $_, 9000 ] } @keys);
	$node->client->checkpoint;
	cmp_ok(metric('flush.bytes') - $before, '<', 50_000, 'with many value files, new TTLs leave the values in place');
	cmp_ok(scalar(grep { !$old{$_} } glob $node->dir . '/tables/*.kvt'), '>=', 3,
		'... and the flush makes several tables');
	$node->client->checkpoint(compact => 1);
	is(scalar(grep { $r->call('GET', $_) ne $_ x 100_000 || $r->call('TTL', $_) < 8000 } @keys), 0,
		'each key has its value and its TTL');
}, l0_trigger => 60, l0_slowdown => 100, memtable_flush_size => '2MB';

on_new_node 'RETIRE_BYTES', sub {
	fill_prefix(redis(), 'k', 1, 12, MB);
	$node->client->checkpoint;
	my @old = (sort grep {m{/[0-9a-f]{16}[^/]*$}i} glob $node->dir . '/wal/*')[ 0 .. 7 ];
	is(scalar(grep {-e} @old), 8, 'the log is kept');
	$node->kvctl(qw(config set wal_keep 0));
	ok(poll_until(sub { !grep {-e} @old }, 60, 'the old log to go'), 'all steps follow without a further write');
}, wal_keep => '64MB', wal_segment_size => '1MB', history_retention => 0, history_max_size => '1MB';

on_new_node 'work on all data outlasts PROTO_DEADLINE_MAX_MS', sub {
	my $c = $node->client;
	my $time_passes = sub { $clocks->jump(HOUR_S); $node->client->put('k', $_) for 1 .. 20 };
	my $id;
	$c->put('k', 'v');
	without compactor => sub {
		$id = $c->request($CMD{CHECKPOINT}, pack 'VV', DAY_MS, CHECKPOINT_COMPACT);
		poll_until(sub { metric('memtable.frozen') }, 60, 'the checkpoint to begin');
		$time_passes->();
	};
	is($c->answer($id, $CMD{CHECKPOINT})->{status}, 'OK', 'a compaction');

	my $point = Kvd::StopPoint->new(checker => 'any');
	$id = $c->request($CMD{CLUSTER}, pack 'Cx3Vvv', CLUSTER_CHECK, DAY_MS, 0, 0);
	$point->wait_held;
	$time_passes->();
	$point->release;
	is($c->answer($id, $CMD{CLUSTER})->{status}, 'OK', 'a comparison');
}, peer_port => keep_port();

# Once $has_begun is true, hours pass for kvctl alone. Returns its exit code and its message.
sub outwait_kvctl
{
	my ($has_begun, @arguments) = @_;
	my ($own, $err) = (Kvd::Clocks->new, test_dir() . "/kvctl.$nodes");
	my $pid = start_command({ err => $err }, $own->under, kvd_bin('kvctl'), @arguments);
	my $code;
	poll_until($has_begun, 60, 'the work to begin');
	poll_until(sub { $own->jump(HOUR_S); defined($code = Kvd::Test::wait_for($pid, 1)) }, 60, 'kvctl to give up');
	return "$code " . slurp($err);
}

on_new_node 'CHECKPOINT_TIMEOUT_MS', sub {
	$node->client->put('k', 'v');
	without compactor => sub {
		like(outwait_kvctl(sub { metric('memtable.frozen') }, '-p', $node->port, 'checkpoint'), qr/\A4 .*--timeout/,
			'kvctl gives up');
	};
	ok(poll_until(sub { metric('flush.bytes') }, 60, 'the flush'), 'the server goes on');
};

on_new_node 'LONG_DEADLINE_MAX_MS', sub {
	my $c = $node->client;
	$c->put('k', 'v');
	without compactor => sub {
		my $id = $c->request($CMD{CHECKPOINT}, pack 'VV', 40 * DAY_MS, 0);
		poll_until(sub { metric('memtable.frozen') }, 60, 'the checkpoint to begin');
		# The backend may read its clock only after the first jump.
		poll_until(sub { $clocks->jump(25 * HOUR_S); IO::Select->new($c->socket)->can_read(15) }, 60, 'the answer');
		is($c->answer($id, $CMD{CHECKPOINT})->{status}, 'TIMEOUT', 'the request ends long before its 40 days');
	};
	ok(poll_until(sub { metric('flush.bytes') }, 60, 'the flush'), 'the server goes on');
};

subtest 'WAIT_MS' => sub {
	$node = Kvd::Test->new('n' . ++$nodes)->init;
	$node->start;
	kill 'STOP', $node->pid;
	like(outwait_kvctl(sub {1}, '-D', $node->dir, 'stop'), qr/\A4 .*has not ended yet/, 'kvctl gives up');
	kill 'CONT', $node->pid;
	is($node->wait_end(60), 0, 'the server stops later');
};

subtest 'PIECES_WANTED' => sub {
	($node) = Kvd::Shards->new(1, placement => 'ordered', compression => 'none')->start->nodes;
	fill_prefix(redis(), 'k', 10_001, 18_000, 500);
	$node->client->checkpoint;
	my $rest = $node->client(forwarded => 1)->call($NODE_CMD{SHARD_MAP}, pack 'Cx3VV', MAP_PIECES, 0, 0)->{payload};
	my (@bytes, @starts, @ends);
	while (length $rest) {
		my (undef, $start, $end) = unpack 'Q<CC', $rest;
		($bytes[@bytes], $starts[@starts], $ends[@ends], $rest) = unpack "Q<x2 a$start a$end a*", $rest;
	}
	ok(@bytes > 128 && @bytes < 512, 'the pieces grow with the data: there are ' . @bytes);
	is_deeply([ @starts, '' ], [ '', @ends ], 'they cover all keys');
	cmp_ok(abs(sum(@bytes) / (8000 * 506) - 1), '<', 0.2, '... and all bytes');
	$node->stop;
};

subtest 'MEASURE_MS' => sub {
	remove_tree($node->dir); # the first shard has its name
	my @shards = Kvd::Shards->new(3)->start->nodes;
	($node) = @shards;
	set_limit(redis(), 'q:', quota => 100 * MB);
	measured('q:');
	my @held = map { Kvd::Shards::hold($_, 'reaper') } @shards;
	like($node->kvctl('limit')->{out}, qr/\Aq:\t/, 'kvctl gets the list although each shard waits in vain');
	kill 'CONT', @held;
	$_->stop for @shards;
};

subtest 'OWNERSHIP_BASES_MAX' => sub {
	my @shards = map { Kvd::Test->new("bases$_")->init(port => keep_port())->start } 1 .. 3;
	($node) = @shards;
	my $change = sub { is($node->kvctl('shard', @_)->{code}, 0, "shard @_"); Kvd::Shards::wait_moves($node) };
	fill_prefix(redis(), 'k', 1, 100, 1000);
	$change->(qw(add s2), '127.0.0.1:' . $shards[1]->port);
	$change->(move => $_, qw(k l)) for qw(s2 s1);
	$node->kvctl(qw(shard move s2 k l));
	poll_until(sub { $node->kvctl(qw(shard moves))->{out} =~ /too many moves.* new one$/m }, 60, 'the reason');
	is(redis()->call(qw(SET k1 v)), 'OK', 'the source serves the range of a move that cannot end');
	$change->(@$_) for ['cancel'], [ qw(add s3), '127.0.0.1:' . $shards[2]->port ], [qw(remove s2)], [qw(move s3 k l)];
	is(redis()->call(qw(GET k1)), 'v', 'a new shard takes it');
	$_->stop for @shards;
};

on_new_node 'a confined user invents more tickets than it may store receipts' => sub {
	my $r = redis();
	set_limit($r, 'q:', quota => MB);
	my ($password) = $node->kvctl(qw(user add tenant q:=rw --confined))->{out} =~ /(\S+)/;
	must($r, [ qw(AUTH tenant), $password ]);
	my $tickets = 0;
	my $ticket = sub { sprintf '%032x%016x', $_[0] // $tickets, ++$tickets };
	my $next_period = sub { $clocks->jump(121 - $r->call('TIME')->[0] % 120); must($r, [qw(SET q:tick 1)]) };
	my @move = qw(BLMOVE q:list q:list LEFT RIGHT 1);
	my %store = (
		SETTLE => sub { [ qw(KVD SETTLE), @_ ] },
		RECALL => sub { [ qw(KVD RECALL), @_, @move ] },
		TRY => sub { [ qw(KVD TRY), "FIRST@_", @move ] },
		ONCE => sub { (['MULTI'], [ qw(KVD ONCE), @_ ], [qw(SET q:key 1)], ['EXEC']) },
	);
	must($r, [qw(RPUSH q:list a b)]);
	for my $name (sort keys %store) {
		my $refused = sub { ($r->ask($store{$name}->($ticket->(@_))))[-1] =~ /too many request ids/ };
		$next_period->();
		is(scalar(grep { $refused->(0) } 1 .. 20), 0, "$name may use one id again and again");
		is(scalar(grep { $refused->() } 1 .. 20), 5, '... but only 16 ids in all');
		ok(!$refused->(0), '... which continue to work');
	}
	$next_period->();
	must($r, [qw(DEL q:list)], [ qw(RPUSH q:list), 'v' x 3500, 'w' x 3500 ]);
	my @used = map { $ticket->() } 1 .. 4;
	must($r, map { $store{TRY}->($_) } @used);
	is(join('', map { substr $_, 0, 1 } $r->ask(map { $store{RECALL}->($_) } @used)), '$$--',
		'large answers are left out beyond half of the budget');
	$next_period->();
	must($r, [qw(KVD PASSED)]);
	$r->call(qw(KVD STEP), $ticket->(), qw(PUBLISH q:news m)) for 1 .. 20;
	is($r->call(qw(KVD PUBLISH), $ticket->(), qw(q:news m)), 0, 'steps leave room for the messages of other shards');
};

done_testing;
