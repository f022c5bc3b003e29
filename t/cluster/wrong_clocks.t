#!/usr/bin/perl
#
# wrong_clocks.t - log time follows the majority's clocks. A wrong clock is reported, and its damage ends when it is
# corrected (rules T2 and T5).
#
# Times of day are compared with the test's clock before and after the request, so a busy machine changes nothing.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP qw(decode_json);
use Kvd::Backup;
use Kvd::Clocks;
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

plan skip_all => 'the hook for clocks needs Linux' if $^O ne 'linux';

use constant { HOUR => 3600, YEAR => 365 * 86400, SLACK_MS => 1200 };

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $clocks = Kvd::Clocks->new;

sub now_ms { return int(1000 * $clocks->now) }
sub redis { my ($node, @command) = @_; return Kvd::Redis->new($node->port)->call(@command) }
sub metric { my ($node, $name) = @_; return $node->client->stats($name)->{$name} // 0 }
sub start { my ($node) = @_; return $node->start(under => [ $clocks->under($node) ]) }
sub restart { my ($node, $error) = @_; $node->stop; $clocks->wrong($node, $error); return start($node) }
sub comes_true { my ($code, $name) = @_; return ok(eval { poll_until($code, 30) }, $name) }
sub let_pass { my ($ms) = @_; my $end = now_ms() + $ms; return poll_until(sub { now_ms() > $end }) }

sub is_between
{
	my ($got, $from, $to, $name) = @_;
	return ok($got >= $from - SLACK_MS && $got <= $to + SLACK_MS, $name) || diag("$got is not from $from to $to");
}

# The key was set with this TTL between the two times.
sub has_its_ttl
{
	my ($node, $key, $ttl_ms, $set_from, $set_to, $name) = @_;
	my ($from, $left, $to) = (now_ms(), redis($node, 'PTTL', $key), now_ms());
	return is_between($left, $set_from + $ttl_ms - $to, $set_to + $ttl_ms - $from, $name);
}

sub times_of_day_are_right
{
	my ($node, $when) = @_;
	my $key = "{t}$when";
	my ($from, $at) = (now_ms(), now_ms() + 1000 * HOUR);
	redis($node, 'SET', $key, 'old', 'PXAT', $at);
	my $set = now_ms();
	is(redis($node, 'PEXPIRETIME', $key), $at, "$when: PXAT is kept");
	has_its_ttl($node, $key, 0, $at, $at, "$when: and is an hour away");
	my $scan = Kvd::Http->new($node->port)->ask(GET => "/v1/scan?prefix=%7Bt%7D$when")->{body};
	like($scan, qr/"expires_ms":$at\b/, "$when: HTTP shows it");
	is(redis($node, 'PEXPIREAT', $key, $at + 1), 1, "$when: PEXPIREAT");
	is(redis($node, 'PEXPIRETIME', $key), $at + 1, "$when: is kept, too");
	$node->client->put("$key.binary", 'v', at => $at);
	is(redis($node, 'PEXPIRETIME', "$key.binary"), $at, "$when: and a deadline of the binary protocol");
	is_between(redis($node, 'XADD', "$key.stream", '*', 'f', 'v') =~ s/-\d+//r, $set, now_ms(), "$when: XADD *");

	let_pass(SLACK_MS);
	my $moment = sprintf '@%.3f', $clocks->now;
	let_pass(SLACK_MS);
	redis($node, 'SET', $key, 'new');
	is($node->kvctl('get', $key, '--at', $moment)->{out} =~ s/\n//r, 'old', "$when: a read at a time");
	my $history = Kvd::Http->new($node->port)->ask(GET => "/v1/history/%7Bt%7D$when")->{body};
	is_between(($history =~ /"time_ms":(\d+)/)[0] // 0, $from, now_ms(), "$when: the times of history");
	return;
}

subtest 'one slow clock of three' => sub {
	my $cluster = Kvd::Cluster->new(clocks => $clocks, proxy => 0)->start;
	my $slow = $cluster->leader;
	my ($next) = $cluster->followers;
	for my $case ([ $slow, -1.5 ], [ $slow, -1 * HOUR ]) {
		my ($node, $error) = @$case;
		$clocks->wrong($node, $error);
		my ($from, $time, $to) = (now_ms(), redis($node, 'TIME'), now_ms());
		$clocks->wrong($node, 0);
		is_between(1000 * $time->[0] + $time->[1] / 1000, $from, $to, "TIME does not follow a step of $error s");
	}
	$clocks->wrong($slow, -1 * HOUR);
	comes_true(sub { $slow->log =~ /WARNING: +the wall clock of this node is 3600 s behind/ }, 'its node says so');
	is_between(metric($slow, 'clock.error_ms'), 1000 * HOUR, 1000 * HOUR, 'and has a metric');
	is(metric($next, 'clock.error_ms'), 0, 'the others are right');
	comes_true(sub { $slow->kvctl('cluster')->{out} =~ /its clock is 3600 s behind/ }, 'kvctl cluster shows it');
	my $from = now_ms();
	is_between(1000 * redis($slow, 'TIME')->[0], $from - 1000, now_ms(), 'TIME is the time of the cluster');

	$clocks->speed(5); # the leader gets half a minute to lead log time astray
	let_pass(30_000);
	$clocks->speed(1);
	$cluster->wait_settled;
	$from = now_ms();
	redis($slow, qw(SET lock first NX PX 60000));
	my $to = now_ms();
	poll_until(sub { $cluster->kvctl('cluster', 'transfer', $next->name); $cluster->wait_leader == $next }, 60);
	has_its_ttl($next, 'lock', 60_000, $from, $to, 'a new leader shortens no TTL');
	$clocks->wrong($slow, 0);
	comes_true(sub { $slow->log =~ /agrees with the cluster's time again/ }, 'the correction is reported');

	$clocks->wrong($_, HOUR) for $cluster->nodes;
	comes_true(sub { metric($slow, 'clock.offset_ms') > 0 }, 'all clocks are set forward, and a follower knows');
	poll_until(sub { $cluster->kvctl('cluster', 'transfer', $slow->name); $cluster->wait_leader == $slow }, 60);
	has_its_ttl($slow, 'lock', 60_000, $from, $to, 'an election after that ends no TTL either');
	$clocks->wrong($_, 0) for $cluster->nodes;
	comes_true(sub { metric($slow, 'clock.offset_ms') == 0 }, 'the offset ends with the correction');
	$cluster->wait_same;
	$_->stop for $cluster->nodes;
};

subtest 'clocks are set while there is no leader' => sub {
	my $cluster = Kvd::Cluster->new(clocks => $clocks, election => 500, steady => 1, letter => 'a')->start;
	my $from = now_ms();
	$cluster->by_leader(sub { $_[0]->put('lock', 'first', ttl => 600_000) });
	my $to = now_ms();
	for my $error (HOUR, -1 * HOUR) {
		$cluster->isolate($_) for $cluster->nodes;
		$cluster->wait_for(sub { !$cluster->leader }, 60, 'the leader to step down');
		$clocks->wrong($_, $error) for $cluster->nodes;
		$clocks->jump(20);
		$cluster->heal;
		comes_true(sub { abs(metric($cluster->wait_leader, 'clock.offset_ms') - 1000 * HOUR) < SLACK_MS &&
			abs(redis($cluster->wait_leader, 'TIME')->[0] - $clocks->now - $error) < 3 }, 'times of day follow');
		has_its_ttl($cluster->wait_leader, 'lock', 600_000, $from, $to, "a step to $error s changes no TTL");
	}
	$_->stop for $cluster->nodes;
};

subtest 'two nodes start, and one has a slow clock' => sub {
	my $cluster = Kvd::Cluster->new(clocks => $clocks, election => 500, steady => 1, proxy => 0, letter => 'b')->start;
	my ($right, $slow) = $cluster->nodes;
	my $set = sub {
		my $from = now_ms();
		$cluster->by_leader(sub { $_[0]->put('lock', 'first', ttl => 600_000) });
		return ('lock', 600_000, $from, now_ms());
	};
	my $stop_for = sub {
		$cluster->kill9($_) for $cluster->running;
		$clocks->jump($_[0]);
		$cluster->start_node($_) for $right, $slow;
	};
	$clocks->wrong($slow, -1 * HOUR);
	my @lock = $set->();
	$stop_for->(100);
	has_its_ttl($cluster->wait_leader, @lock, 'a clock that is behind the log does not count');

	$stop_for->(2 * HOUR); # now the log cannot tell which clock is right, and its time stays an hour behind
	@lock = $set->();
	for my $node ($slow, $right) {
		$cluster->kill9($node);
		$clocks->wrong($slow, 0);
		$cluster->start_node($node);
		has_its_ttl($cluster->wait_leader, @lock, 'an election does not make up for that');
	}
	$_->stop for $cluster->running;
};

subtest 'one start with a clock that is a year ahead' => sub {
	my $node = Kvd::Test->new('alone')->init;
	$clocks->wrong($node, YEAR);
	redis(start($node), qw(SET k v));
	restart($node, 0);
	times_of_day_are_right($node, 'corrected');
	like($node->log, qr/WARNING: +the wall clock has been set back by 3153\d{4} s/, 'the node reports the step');
	cmp_ok(metric($node, 'clock.offset_ms'), '>', 1000 * (YEAR - HOUR), 'and has a metric');

	my ($from, undef, $to) = (now_ms(), redis($node, qw(SET ttl v PX 900000)), now_ms());
	$node->kvctl('checkpoint');
	$clocks->speed(10);
	let_pass(30_000);
	$clocks->speed(1);
	has_its_ttl($node, 'ttl', 900_000, $from, $to, 'a TTL has its length');
	$node->stop;
	$clocks->jump(100);
	has_its_ttl(start($node), 'ttl', 900_000, $from, $to, 'also across a stop');

	my $backups = Kvd::Backup->new('repo');
	redis($node, qw(SET k before));
	let_pass(SLACK_MS);
	my $moment = sprintf '@%.3f', $clocks->now;
	let_pass(SLACK_MS);
	redis($node, qw(SET k after));
	my @kvctl = ($clocks->under, kvd_bin('kvctl'), '-p', $node->port);
	is(run_command(@kvctl, 'backup', $backups->dir)->{code}, 0, 'a backup');
	my ($restored, @command) = $backups->command('--time', $moment);
	is(run_command($clocks->under, @command)->{code}, 0, 'is restored to a time');
	is(redis(start($restored), 'GET', 'k'), 'before', 'and has the data of that time');
	has_its_ttl($restored, 'ttl', 900_000, $from, $to, 'with its TTLs');
	$_->stop for $node, $restored;
};

subtest 'a clock that is wrong for a while' => sub {
	my $node = start(Kvd::Test->new('while')->init);
	my ($from, undef, $to) = (now_ms(), redis($node, qw(SET ttl v PX 900000)), now_ms());
	redis(restart($node, -1 * YEAR), qw(SET k v));
	restart($node, 0);
	has_its_ttl($node, 'ttl', 900_000, $from, $to, 'a start with a slow clock costs no key');
	$clocks->wrong($node, YEAR);
	comes_true(sub { $node->log =~ /has been set forward by 3153\d{4} s/ }, 'a step while it runs is reported');
	redis($node, qw(SET k v));
	restart($node, 0);
	has_its_ttl($node, 'ttl', 900_000, $from, $to, 'and costs no key');
	is(metric($node, 'clock.offset_ms'), 0, 'no offset is left');
	$node->stop;
};

subtest 'ranges move after the correction' => sub {
	my $shards = Kvd::Shards->new(2);
	my ($ahead, $right) = $shards->nodes;
	$clocks->wrong($ahead, YEAR);
	start($_) for $shards->nodes;
	Kvd::Shards::wait_founded($shards->nodes);
	restart($ahead, 0);
	my $key = $shards->key_of('a');
	my $slot = Kvd::Shards::slot($key);
	my $at = now_ms() + 1000 * HOUR;
	my ($hash, @fields) = ("{$key}hash", 'first');
	redis($ahead, 'SET', $key, 'v', 'PXAT', $at);
	redis($ahead, 'HSETEX', $hash, 'PXAT', $at, qw(FIELDS 1 first 1));
	for my $target ($right, $ahead) {
		my $name = $target->name;
		is($ahead->kvctl('shard', 'move', $name, "$slot-$slot")->{code}, 0, "a move to $name begins");
		comes_true(sub { $target->client->get($key)->{status} eq 'OK' }, 'and ends') or last;
		Kvd::Shards::wait_moves($ahead);
		is(redis($target, 'PEXPIRETIME', $key), $at, 'the key keeps its deadline');
		has_its_ttl($target, $key, 0, $at, $at, 'and its TTL');
		push @fields, $name;
		redis($target, 'HSETEX', $hash, 'PXAT', $at, qw(FIELDS 1), $name, 1);
		redis($target, 'HSETEX', $hash, qw(PX 1 FIELDS 1 brief 1));
		comes_true(sub { !redis($target, 'HEXISTS', $hash, 'brief') }, 'a field expires there');
		is_deeply(redis($target, 'HPEXPIRETIME', $hash, 'FIELDS', scalar @fields, @fields), [ ($at) x @fields ],
			'and the others keep their deadlines');
	}
	is(metric($right, 'clock.offset_ms'), 0, 'the other shard has stayed in the present');
};

done_testing;
