#!/usr/bin/perl
#
# 105_damaged_writes.t - a write that needs a damaged block never leaves a log that cannot be applied (rule A11).
#
# Why so: these writes read the old entry only when their record is applied. Each is tried at a node that has just
# started, and so knows of no damage. And each is put into the log before the block is damaged, so that a replay meets
# it.
#
use strict;
use warnings;
use Test::More;
use Digest::SHA qw(sha512_hex);
use FindBin;
use lib $FindBin::Bin;
use Kvd::Damage qw(damage_text);
use Kvd::Etcd;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::StopPoint;
use Kvd::Test;

use constant { KEY => 'k1500', LEASE => 77, MARK => 'lies in the block of the key' };

sub answer_to { my ($node, @words) = @_; return join '', Kvd::Redis->new($node->port)->ask(\@words) }
sub redis { my @words = @_; return ("@words" => sub { answer_to($_[0], @words) }) }
sub kvctl { my @words = @_; return ("kvctl @words" => sub { my $r = $_[0]->kvctl(@words); $r->{out} . $r->{err} }) }

sub etcd
{
	my ($name, $path, $request) = @_;
	return ("etcd's $name" => sub { Kvd::Etcd->new($_[0]->port)->call($path, $request)->{error} // 'OK' });
}

my %writes = (
	redis('DEL', KEY), redis('INCR', KEY), redis('SETNX', KEY, 1), redis('SET', KEY, 1, 'XX'),
	redis('SET', KEY, 1, 'KEEPTTL'), redis('EXPIRE', KEY, 9000), redis('PEXPIREAT', KEY, 9e12),
	redis('MSETNX', 'fresh', 1, KEY, 1), redis('APPEND', KEY, 1), redis('GETDEL', KEY), kvctl('incr', KEY),
	kvctl('put', KEY, 1, '--if-present'), etcd('put', 'kv/put', { key => KEY, value => 1 }),
	etcd('put on a lease', 'kv/put', { key => KEY, value => 1, lease => LEASE }));

sub filled
{
	my ($name) = @_;
	my $node = Kvd::Test->new($name)->init->start;
	$node->kvctl({ stdin => join '', map { "k$_\t" . sha512_hex($_) . "\n" } 1000 .. 2999 }, 'load');
	Kvd::Redis->new($node->port)->ask([ 'SET', KEY, 5 ], [ 'SET', KEY . 'x', MARK ]);
	Kvd::Etcd->new($node->port)->grant(3600, ID => LEASE);
	$node->kvctl(qw(checkpoint --compact))->{code} == 0 or die "the checkpoint has failed\n";
	return $node;
}

sub serves_the_rest
{
	my ($node, $when) = @_;
	is(answer_to($node, qw(GET k2900)) . answer_to($node, qw(INCRBY other 0)),
		"\$128\r\n" . sha512_hex(2900) . "\r\n:0\r\n", "$when, other keys are read and written");
	return;
}

subtest 'a write that needs the block is refused' => sub {
	my $node = filled('refused');
	$node->stop;
	damage_text($node, MARK);
	for my $name (sort keys %writes) {
		like($writes{$name}->($node->start), qr/damaged block/, "$name gets an error");
		is($node->stop, 0, '... and the node has run on');
	}
	serves_the_rest($node->start, 'afterwards');
	answer_to($node, 'GET', KEY);
	like(join('', Kvd::Redis->new($node->port)->ask([qw(SET a 1)], [ 'DEL', KEY ], [qw(SET c 1)])),
		qr/\A\+OK\r\n-[^\r]*damaged block[^\r]*\r\n\+OK\r\n\z/, 'its neighbours in a pipeline are done');
	is(answer_to($node, qw(EXISTS fresh)), ":0\r\n", 'a refused write has done nothing');
	unlike($node->log, qr/not applied|PANIC/, 'none of them has entered the log');
	is(answer_to($node, 'SET', KEY, 7) . answer_to($node, 'INCR', KEY), "+OK\r\n:8\r\n",
		'a plain write replaces the key');

	for my $round (1 .. 8) {
		answer_to($node, 'MSET', map { ("k$_", $round) } 1001, 2001);
		$node->kvctl('checkpoint');
	}
	poll_until(sub { $node->log =~ /compactions pause.*damaged block/ }, 60, 'a compaction to meet the damage');
	serves_the_rest($node, 'after a compaction has met the damage');
	is($node->stop, 0, 'the node has run until now');
};

subtest 'a replay leaves out what it cannot apply' => sub {
	my $node = filled('replayed');
	for my $name (sort grep { !/APPEND|GETDEL|MSETNX/ } keys %writes) {
		$writes{$name}->($node);
		answer_to($node, 'SET', 'before', $name);
		$node->stop('immediate');
		my $from = $node->log_size;
		damage_text($node, MARK);
		like($node->start->log($from), qr/not applied: .* the key "${\ KEY}" \(database 0\)/, "the log names $name");
		like(answer_to($node, qw(GET before)), qr/\Q$name/, '... and later writes are there');
		$node->stop('immediate');
		damage_text($node, MARK, undo => 1);
		answer_to($node->start, 'SET', KEY, 5);
		$node->kvctl(qw(checkpoint --compact));
	}
	answer_to($node, 'MSETNX', 'fresh', 1, KEY . 'a', 1);
	$node->stop('immediate');
	damage_text($node, MARK);
	serves_the_rest($node->start, 'after such a start');
	is($node->kvctl('checkpoint')->{code}, 0, 'the memtable is written');
	serves_the_rest($node->restart, 'after another start');
	$node->stop;
};

# A large value is not cached, so apply reads its file again.
subtest 'damage that comes between the check and the log' => sub {
	my ($node, $value) = (Kvd::Test->new('late')->init->start, join '', map { sha512_hex($_) } 1 .. 80);
	$node->kvctl('put', KEY, $value);
	$node->kvctl('checkpoint');
	my ($point, $output) = (Kvd::StopPoint->new(insert => 'any'), test_dir() . '/late.out');
	my $writer = start_command({ out => $output, err => $output }, kvd_bin('kvctl'), '-u',
		'kv://127.0.0.1:' . $node->port . '/?retry=no', 'put', KEY, 'new', '--if-value', $value);
	$point->wait_held;
	damage_text($node, substr $value, 0, 16);
	$point->release;
	isnt(Kvd::Test::wait_for($writer, 60), 0, 'the write fails');
	like($node->log, qr/not applied: a write of the key "${\ KEY}"/, 'the log names it');
	like(slurp($output), qr/was left out/, 'its writer is not told that it is done, or that its condition has failed');
	is($node->stop, 0, 'the node has run until now');
};

subtest 'leases' => sub {
	my $node = Kvd::Test->new('leases')->init->start;
	my $e = Kvd::Etcd->new($node->port);
	$e->grant(3600 + $_, ID => $_) for 1000 .. 2499;
	my $reaper = Kvd::Shards::hold($node, 'reaper');
	Kvd::Damage::damage_largest_table($node);
	my @failed = grep { $e->call('kv/put', { key => "k$_", value => 1, lease => $_ })->{error} } 1000 .. 2499;
	kill 'CONT', $reaper;
	cmp_ok(scalar @failed, '>', 0, 'writes on the damaged leases fail');
	is($e->range(key => 'k', range_end => 'l', count_only => \1)->{count}, 1500 - @failed, 'all others are done');
	is($node->stop, 0, 'the node has run until now');
};

done_testing;
