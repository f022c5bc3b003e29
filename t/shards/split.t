#!/usr/bin/perl
#
# split.t - simple commands on independent keys run per shard, and pipelines of them or of messages share their syncs.
#
# Why so: the cases run with ordered and with hashed keys, at a leader, at a follower, and at a node without the pool.
# One server without shards tells the right answers. The node of the second shard has batches switched off. The WAL
# writer also syncs by the clock, so the test takes the best of some runs.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(min sum);
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

use constant { COMMANDS => 200, SYNCS_MAX => 12 };

# The keys that begin with these are in the first, second and third shard, however they are placed.
my @in = my ($A, $B, $C) = qw(app:{b} app:{c} app:{d});
my $reference = Kvd::Test->new('reference')->init->start;
my $secret = test_dir() . '/secret';
my (@leaders, $follower, $hashed, $database);

sub client { my $c = Kvd::Redis->new($_[0]->port); $c->call('SELECT', $database) if $database; return $c }
sub pick { return $_[ rand @_ ] }
sub exec_of { my ($c, @requests) = @_; return ($c->ask(['MULTI'], @requests, ['EXEC']))[-1] }
sub multi_of_sets { return ['MULTI'], (map { [ 'SET', $_, 1 ] } @_), ['EXEC'] }
sub metric { my ($node, $name) = @_; return $node->client->stats($name)->{$name} }

sub kvctl
{
	my $r = $leaders[0]->kvctl(@_);
	die "kvctl @_: $r->{err}" if $r->{code} != 0;
	return $r->{out};
}

sub start_set
{
	my ($placement) = @_;
	my %common = (peer_secret_file => $secret, stale_reads => 'readonly');
	local $ENV{KVD_TEST_PATHS} = $ENV{KVD_TEST_PATHS} // 'strict';
	$hashed = $placement eq 'hashed';
	my $first = Kvd::Cluster->new(nodes => 2, proxy => 0, letter => substr($placement, 0, 1), settings => \%common);
	@leaders = ($first->start->wait_leader, map { Kvd::Test->new("$placement$_") } 2, 3);
	($follower) = $first->followers;
	$leaders[2]->init(port => keep_port(), %common, pool_backends => 0)->start;
	local $ENV{KVD_TEST_PATHS} = 'no-shard-batch';
	$leaders[1]->init(port => keep_port(), %common)->start;
	client($leaders[0])->call(qw(SET first 1)) if !$hashed;
	kvctl(qw(shard add), "s$_", '127.0.0.1:' . $leaders[ $_ - 1 ]->port) for 2, 3;
	return divide_database(0);
}

sub divide_database
{
	($database) = @_;
	my @option = $database ? ('--database', $database) : ();
	for my $i (1, 2) {
		my @range = $hashed ? Kvd::Shards::slot($in[$i]) : ($in[$i], $in[$i] =~ s/}/~/r);
		kvctl(qw(shard move), 's' . ($i + 1), @range, @option);
		Kvd::Shards::wait_moves($leaders[0]);
	}
	like(client($follower)->call('MSET', $A, 1, $B, 1), qr/CROSSSLOT/, 'without a declaration, MSET is refused');
	kvctl(qw(shard spread app: --independent --force), @option);
	for my $node (@leaders, $follower) {
		my $answer;
		poll_until(sub { ($answer = client($node)->call('MSET', map { ($_, 1) } @in)) eq 'OK' }, 60,
			sub { 'the rule to arrive at ' . $node->name . ": $answer" });
	}
	return;
}

sub random_command
{
	my ($key, @keys) = map { pick(@in) . pick(1 .. 6, 'list') } 0 .. 1 + rand 4;
	my $value = int rand 1000;
	return pick([ 'SET', $key, $value ], [ 'SET', $key, $value, qw(EXAT 9000000000) ], [ 'SET', $key, 1, 'KEEPTTL' ],
		[ 'MSET', map { ($_, $value++) } @keys ], [ pick(qw(GET PERSIST EXPIRETIME)), $key ], [ 'GET', $key ],
		[ pick(qw(MGET MGET EXISTS DEL UNLINK)), @keys ], [ 'EXPIREAT', $key, 9e9 + $value, ('GT') x rand 2 ],
		pick([ 'SETEX', $key, 0, 1 ], [ 'EXPIRE', $key, 'soon' ], [ 'MSET', $key, 1, $keys[0] ]));
}

sub random_requests
{
	return random_command() if rand() < 0.9;
	return map { (['MULTI'], (grep { $_->[0] !~ /GET/ } map { random_command() } 0 .. 2), ['EXEC']) } 1 .. 5
		if rand() < 0.3;
	return ['MULTI'], (map { random_command() } 0 .. rand 8), ['EXEC'] if rand() < 0.5;
	return pick([ 'RPUSH', pick(@in) . 'list', 1 ], [ 'INCR', pick(@in) . 1 ], [ 'SET', "${B}2", 1, 'NX' ], ['GET']);
}

sub check_answers
{
	my ($node) = @_;
	for my $version (2, 3) {
		my @clients = map { client($_) } $node, $reference;
		my @requests = (['FLUSHALL'], map { random_requests() } 1 .. 150);
		$_->call('HELLO', $version) for @clients;
		is_deeply([ $clients[0]->ask(@requests) ], [ $clients[1]->ask(@requests) ], "RESP$version as from one server");
	}
	my $c = client($node);
	is(exec_of($c, [ 'MSET', map { ($_, 1) } @in ], map { [ 'EXPIRE', $_, 999 ] } @in), "*4\r\n+OK\r\n" . ":1\r\n" x 3,
		"Django's MULTI of MSET and EXPIRE");
	$c->call('MSET', map { ($_, $_ x 30_000) } @in);
	ok(join('', map { Kvd::Redis::value_of($_) } $c->ask((map { [ 'GET', $_ ] } @in) x 12)) eq
			join('', map { $_ x 30_000 } @in) x 12, 'a pipeline with more answers than a batch keeps');
	return;
}

sub check_refusals
{
	my ($node) = @_;
	my $c = client($node);
	my @sets = map { [ 'SET', "${_}x", 1 ] } $B, $C;
	like($c->call(@$_), qr/CROSSSLOT/, "@$_") for [ 'MSET', "${B}x", 1, '{b}x', 1 ], [ 'MSETNX', "${B}x", 1, $C, 1 ];
	for my $other ([ 'INCR', "${B}x" ], [ 'SET', "${B}x", 1, 'NX' ], [qw(SET {b}x 1)], [qw(PUBLISH c m)], ['PING']) {
		like(join('', $c->ask(['MULTI'], @$_, ['EXEC'])), qr/CROSSSLOT/, "a MULTI with @$other")
			for [ $other, @sets ], [ @sets, $other ];
	}
	like($c->call(qw(KVD BATCH ALL 3 SET {b}x 1)), qr/only the nodes .* KVD BATCH/, "a client's own subrequest");
	$c->call('WATCH', "${B}x");
	like(exec_of($c, @sets), qr/\A-EXECABORT/, 'a MULTI after WATCH');
	like($c->call('MSET', "${B}x", 1, $C x 20_000, 1), qr/ERR (?!outcome)/, 'an MSET with a key that is too long');
	is($c->call('EXISTS', "${B}x", "${C}x", '{b}x'), 0, '... and none of them has written');
	return;
}

sub syncs_of
{
	my ($c, @requests) = @_;
	my $syncs = sub { sum map { metric($_, 'log.flushes') } @leaders };
	my $before = $syncs->();
	die "the pipeline has failed: $_" for grep {/\A-/} $c->ask(@requests);
	return $syncs->() - $before;
}

sub check_syncs
{
	my ($node) = @_;
	my %pipelines = (SET => [ map { [ 'SET', pick(@in) . $_, 1 ] } 1 .. COMMANDS ],
		MULTI => [ map { multi_of_sets("$A$_", pick(@in) . "m$_") } 1 .. COMMANDS / 4 ],
		PUBLISH => [ map { [ qw(PUBLISH c), $_ ] } 1 .. COMMANDS ]);
	for my $name (sort keys %pipelines) {
		my $before = metric($node, 'path.shard_batch');
		my $is_on = $node != $leaders[1];
		my $syncs = min map { syncs_of(client($node), @{ $pipelines{$name} }) } 1 .. ($is_on ? 3 : 1);
		cmp_ok($syncs, $is_on ? '<=' : '>', SYNCS_MAX, "a pipeline of $name takes $syncs syncs");
		is(metric($node, 'path.shard_batch') > $before, $is_on, '... and its batches are counted');
	}
	my $before = metric($node, 'path.shard_batch');
	client($node)->ask(map { [ 'SET', "$B$_", 1 ] } 1 .. 9);
	client($node)->ask(map { ([ 'SET', $_, 1 ], [qw(RPUSH queue 1)]) } @in);
	return is(metric($node, 'path.shard_batch'), $before, 'no batch is for one shard, or passes another command');
}

# One shard has most of the answers, so those of the others come early.
sub check_large_answers
{
	my $c = client($follower);
	$c->call('MSET', map { ($_, $_ x 14_000) } @in);
	my @keys = ($A, $B, $A, $C, $A) x 30;
	my $syncs = syncs_of($c, map { ([ 'GET', $keys[$_] ], [ 'SET', "$keys[$_]seen$_", 1 ]) } 0 .. $#keys);
	cmp_ok($syncs, '<=', 4 * SYNCS_MAX, "150 SETs among 15 MB of answers take $syncs syncs");
	my @answers = $c->ask((map { [ 'SET', "${A}n", $_ ] } 1, 2), map { [ 'GET', $_ ] } @keys, "${A}n");
	return ok(join('', map { Kvd::Redis::value_of($_) } @answers) eq join('', 'OKOK', (map { $_ x 14_000 } @keys), 2),
		'such answers also wait for a key that is overwritten before them');
}

sub check_messages
{
	my ($node) = @_;
	my $channel = $node->name;
	my @subscribers = map { client($_) } @leaders;
	$_->call('SUBSCRIBE', $channel) for @subscribers;
	my @answers =
		client($node)->ask([qw(SELECT 1)], map { [ 'PUBLISH', $_ ? $channel : '+switch-master', $_ ] } 1, 0, 2, 3);
	like(join('', @answers), qr/\A\+OK\r\n:3\r\n-ERR only .*\n:3\r\n:3\r\n\z/, 'each PUBLISH has its own answer');
	for my $c (@subscribers) {
		is(join('', map { Kvd::Redis::value_of($c->answer)->[2] } 1 .. 3), '123', '... and arrives once, in order');
	}
	return;
}

sub check_each_request_counts
{
	my $c = client($leaders[0]);
	$c->ask(map { ([ 'PSETEX', "${A}h", 1e9, "value$_" ], [ 'SET', "${B}h", $_ ]) } 1 .. 3);
	is(scalar(() = kvctl('history', "${A}h") =~ /value\d/g), 3, 'each value of a pipeline is a version of its key');
	return like($c->call(qw(INFO commandstats)), qr/^cmdstat_psetex:calls=3,/m, '... and each request counts once');
}

sub check_stale_reads
{
	my $c = client($follower);
	$c->call('READONLY');
	is(($c->ask([ 'MSET', $A, 'own', $B, 1 ], [ 'STRLEN', $A ]))[1], ":3\r\n", 'a stale read sees its own split write');
	my $before = metric($follower, 'path.shard_batch');
	$c->ask(map { [ 'GET', $_ ] } @in);
	return is(metric($follower, 'path.shard_batch'), $before, '... and begins no batch, which needs the leader');
}

sub check_permissions
{
	kvctl(qw(user add narrow), "$A=rw", "$B=w");
	my $password = kvctl(qw(user passwd narrow)) =~ s/\n//r;
	for my $node (@leaders, $follower) {
		poll_until(sub { client($node)->call('AUTH', 'narrow', $password) eq 'OK' }, 60, 'the user to arrive');
	}
	my $c = client($follower);
	$c->call('AUTH', 'narrow', $password);
	like($c->call('MSET', "${A}p", 1, "${C}p", 1), qr/NOPERM/, 'an MSET with a forbidden key');
	like(exec_of($c, [ 'SET', "${A}p", 1 ], [ 'GET', "${B}p" ]), qr/\A-NOPERM/, 'a MULTI with a forbidden read');
	like(($c->ask(multi_of_sets($A, $B), multi_of_sets("${A}p", $C)))[-1], qr/\A-NOPERM/, '... or after another one');
	my @keep = ('SET', "${B}p", 1, 'KEEPTTL');
	like(exec_of($c, [ 'SET', "${A}p", 1 ], \@keep), qr/\A-NOPERM/, '... or with a TTL that it may not read');
	is($c->call('EXISTS', "${A}p"), 0, '... write nothing');
	is($c->call('MSET', "${A}p", 1, "${B}p", 1), 'OK', 'MSET needs no permission to read');
	is(join('', $c->ask(\@keep, [ 'SET', $A, 1 ], \@keep)), "+OK\r\n" x 3, '... nor does KEEPTTL in a pipeline');
	return like(join('', $c->ask(map { [ 'SET', "${_}p", 1 ] } $A, $C, $B)), qr/\A\+OK\r\n-NOPERM.*\n\+OK/,
		'in a pipeline, only the forbidden command fails');
}

sub check_shard_that_refuses
{
	my $c = client($follower);
	kvctl(qw(limit set), "${B}full", qw(--quota 1MB));
	my $n = 0;
	poll_until(sub { $c->call('SET', "${B}full" . $n++, 'x' x 100_000) =~ /OOM/ }, 60, 'the quota to be full');
	my @full = ("${B}full", 'x' x 200_000);
	like(join('', $c->ask([ 'SET', $A, 1 ], [ 'SET', $B, 1 ], [ 'SET', @full ], [ 'EXISTS', $B ])),
		qr/\A\+OK\r\n\+OK\r\n-OOM.*\n:1\r\n\z/, 'a full quota refuses only its own command of a pipeline');
	my @sound = multi_of_sets($A, $B);
	like(join('', ($c->ask(@sound, ['MULTI'], [ 'SET', "${B}q", 1 ], [ 'SET', @full ], ['EXEC'], @sound,
		[ 'EXISTS', "${B}q" ]))[ 3, 7, 11, 12 ]), qr/\A(\*2[\s+OK]+)-OOM.*\n\1:0/, '... or only its own MULTI');
	return like($c->call('MSET', $A, 1, @full), qr/ERR outcome unknown.* shard s2 failed: OOM/, '... and half an MSET');
}

sub check_shard_that_is_down
{
	my $unknown = qr/-ERR outcome unknown: .* shard s2 failed.*\n/;
	my @cases = ([ qr/\A$unknown/, "MSET $A 1 $B 1" ], [ qr/\A-CLUSTERDOWN/, "MSET ${B}1 1 ${B}2 1" ],
		[ qr/QUEUED\r\n$unknown/, 'MULTI', "SET $A 1", "SET $B 1", 'EXEC' ],
		[ qr/QUEUED\r\n-CLUSTERDOWN/, 'MULTI', "GET $A", "SET $B 1", 'EXEC' ],
		[ qr/\A(?:-ERR not done.* s2 .*\n\+OK\r\n){2}\z/, map {"SET $_ 1"} $B, $A, $B, $C ],
		[ qr/QUEUED\r\n$unknown[^-]*\*2[^-]*-ERR not done/,
			map { ('MULTI', (map {"SET $_ 1"} @$_), 'EXEC') } [ $A, $B ], [ $A, $C ], [ $B, "${B}1" ] ],
		[ qr/\A$unknown$unknown/, ('PUBLISH c m') x 2 ]);
	my @sent = map { ([ client($follower), @$_ ], [ client($leaders[2]), @$_ ]) } @cases;
	# With open connections to all shards, the deadlines of the parts end at the same moment.
	$_->[0]->call(MSET => map { ($_, 1) } @in) for @sent;
	$leaders[1]->stop;
	$_->[0]->send_bytes(join '', map { Kvd::Redis::encoded(split ' ') } @$_[ 2 .. $#$_ ]) for @sent;
	for my $case (@sent) {
		my ($c, $expected, @requests) = @$case;
		like(join('', map { $c->answer } @requests), $expected, "a shard is down: @requests");
	}
	return;
}

seed();
run_command(kvd_bin('kvd'), '--make-secret', $secret);
for my $placement (qw(ordered hashed)) {
	subtest $placement => sub {
		start_set($placement);
		for my $node ($follower, @leaders) {
			note 'at ', $node->name;
			$_->($node) for \&check_answers, \&check_refusals, \&check_syncs, \&check_messages;
		}
		check_large_answers();
		check_each_request_counts();
		check_permissions();
		if ($hashed) {
			$leaders[0]->kvctl(qw(config set redis_clients cluster));
			ok(poll_until(sub { client($leaders[0])->call('MSET', $A, 1, $B, 1) =~ /\ACROSSSLOT/ }, 60, 'CROSSSLOT'),
				'a client of Redis Cluster gets nothing split');
			$leaders[0]->kvctl(qw(config reset redis_clients));
			poll_until(sub { client($leaders[0])->call('MSET', $A, 1, $B, 1) eq 'OK' }, 60, 'the old setting');
		} else {
			check_stale_reads();
			check_shard_that_refuses();
			divide_database(1);
			check_answers($_), check_refusals($_), check_syncs($_) for $follower, $leaders[2];
			check_shard_that_is_down();
			$database = 0;
		}
		$_->stop for grep { $_->pid } $follower, @leaders;
	};
}
subtest 'one server with hashed keys' => sub {
	@leaders = Kvd::Test->new('alone')->init(placement => 'hashed', redis_clients => 'plain')->start;
	Kvd::Shards::wait_founded(@leaders);
	kvctl(qw(shard spread), '', qw(--independent --force));
	check_answers(@leaders);
	$leaders[0]->stop;
};
$reference->stop;
done_testing;
