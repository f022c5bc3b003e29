#!/usr/bin/perl
#
# dump_sizes.t - a dump is about as small as that of the server that has left the folder, which loads it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Rdb;
use Kvd::Redis;
use Kvd::Test;

my $real = Kvd::Redis::redis_program('redis7') // plan skip_all => 'redis-server 7.0 is not installed';
my @ARGS = ('--save', '', qw(--enable-debug-command yes --sanitize-dump-payload yes));
srand seed();

sub json { return join ',', map { sprintf '{"id":%d,"state":"open","price":%.2f}', rand 1e6, rand 100 } 1 .. $_[0] }
sub noise { return pack 'N*', map { rand 2**32 } 1 .. $_[0] / 4 }
sub keys_of { my ($command, $words) = @_; return [ map { [ $command, "key:$_", $words->() ] } 1 .. 30 ] }

my @EDGES = ('', '-0', '007', 12, 13, '9223372036854775807', '-9223372036854775808',
	map { ((1 << $_) - 1, 1 << $_, -(1 << $_), -(1 << $_) - 1) } 7, 12, 15, 23, 31);
my @LENGTHS = map { 'x' x $_ } 20, 21, 63, 64, 125, 126, 250 .. 254, 264 .. 268, 4095, 4096, 16377, 16379, 70_000;
my @SCORES = qw(inf -inf 0.1 1e300 5e-324 0.30000000000000004 9007199254740993 -3 1 1 1);
my %DATA = (
	texts => keys_of(SET => sub { json(70) }),
	hashes => keys_of(HSET => sub { map { ("attribute:$_", 'value ' . int rand 50) } 1 .. 40 }),
	lists => keys_of(RPUSH => sub { map { json(1) } 1 .. 300 }),
	numbers => keys_of(SADD => sub { map { 1_700_000_000_000 + int rand 1e6 } 1 .. 100 }),
	sets => keys_of(SADD => sub { map {"customer:europe:$_"} 1 .. 50 }),
	scores => keys_of(ZADD => sub { map { (int rand 500, "player:$_") } 1 .. 100 }),
	stream => [ map { [ qw(XADD s), 1_700_000_000_000 + 37 * $_, sensor => $_ % 9, heat => int rand 9e3 ] } 1 .. 2000 ],
	edges => [
		[ qw(RPUSH edges), @EDGES, @LENGTHS ], [ qw(RPUSH odd a), 'x' x 16378, 'b' ], [ qw(SADD mixed), @EDGES ],
		[ qw(RPUSH large), (map { noise(10_000) } 1 .. 5) x 90, 'end' ], [ qw(HSET long a b f), 'x' x 65 ],
		[ qw(HSET h), map { ($_, 'v' x 40, "f$_", $_) } @EDGES ], [ qw(SADD integers), @EDGES[ 3 .. $#EDGES ] ],
		[ qw(SADD shorts), -32768, 30000 .. 30100 ], [ qw(SADD longs), 32700 .. 32800, 70000 .. 70300 ],
		[ qw(ZADD z), map { ($SCORES[$_], 'member' x 9 . $_) } keys @SCORES ],
		(map { [ qw(XADD s 1-*), length() % 2 ? () : ($_, 1), 'f', $_ ] } @EDGES, @LENGTHS, 'x' x 16378),
		map { [ 'SET', length, $_ ] } @LENGTHS, map { noise($_) x 2 } 8188, 8192, 8196 ],
);

# Loads the dump of `$s`, and reads its stream from both ends. The digest ignores the order of a sorted set.
sub digest_of_dump
{
	my ($redis, $s) = @_;
	$redis->shell("cp '$s->{dir}/dump.rdb' .; \$CLI debug reload nosave") if $s;
	return $redis->ask('DEBUG DIGEST', 'ZRANGE z 0 -1') . length $redis->ask('XRANGE s - +', 'XREVRANGE s + -');
}

for my $program ($real, 'Redis 5', grep {defined} map { Kvd::Redis::redis_program($_) } @Kvd::Redis::FROM_7_4) {
	my $redis = Kvd::Launcher->new($program eq 'Redis 5' ? $real : $program)->start(@ARGS)->shell('$CLI save');
	my $s = Kvd::Launcher->new($LAUNCHER);
	spew("$s->{dir}/dump.rdb", $program eq 'Redis 5' ? rdb_file('REDIS0009') : slurp("$redis->{dir}/dump.rdb"));
	say_why('The dump itself has to tell the next store for which server it is.');
	$s->start(@ARGS)->shell('$CLI save')->stop;
	$s->shell('rm -r kvd-data *.before-kvd')->start(@ARGS);
	for my $kind (sort keys %DATA) {
		must($_->client, ['FLUSHALL'], @{ $DATA{$kind} }, ['SAVE']) for $redis, $s;
		my $ratio = (-s "$s->{dir}/dump.rdb") / -s "$redis->{dir}/dump.rdb";
		note sprintf '%s: %.2f', $kind, $ratio;
		cmp_ok($ratio, '<=', 1.2, "the size of $kind, for $program") if $program ne 'Redis 5';
		my $digest = digest_of_dump($redis);
		is(digest_of_dump($redis, $s), $digest, "the contents of $kind, for $program");
	}
	$_->stop for $redis, $s;
}

for ([ 'redis-ver', '8.8.0' ], [ 'valkey-ver', '9.1.0' ]) {
	my $s = Kvd::Launcher->new($LAUNCHER);
	spew("$s->{dir}/dump.rdb", rdb_file('REDIS0011', "\xfa" . join '', map { chr(length) . $_ } @$_));
	$s->start(@ARGS, qw(--rdbcompression no))->ask([ qw(XADD s 1 f), 'x' x 16378 ], 'SAVE');
	ok(index(slurp("$s->{dir}/dump.rdb"), 'x' x 16378 . "\x7f\xff") > 0, "a size has two bytes after @$_");
	$s->stop;
}

my $s = Kvd::Launcher->new($LAUNCHER)->start(@ARGS);
sub cached { return ($s->kvctl(qw(stats cache.inserts))->{out} =~ /(\d+)/)[0] }
must($s->client, map { [ 'SET', $_, 'x' x ($_ % 2 ? 200 : 2000) ] } 1 .. 5000);
$s->shell('kvctl -D kvd-data --timeout 2min checkpoint')->restart(@ARGS)->ask('SAVE');
my $by_dump = cached();
$s->shell('kvctl -D kvd-data --timeout 2min export other.rdb');
cmp_ok($by_dump, '<', cached() / 5, 'a dump does not fill the block cache');
$s->ask('HSET h f v');
poll_until(sub { $s->client->call(qw(OBJECT IDLETIME h)) >= 3 });
cmp_ok(($s->ask('SAVE', 'OBJECT IDLETIME h') =~ /(\d+)/)[0], '>=', 3, '... and is no use of a key');
$s->stop;
done_testing;
