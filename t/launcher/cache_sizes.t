#!/usr/bin/perl
#
# cache_sizes.t - what has fitted into Redis' maxmemory is not evicted, for each type and encoding.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Redis;
use Kvd::Test;

my @CACHE = qw(--maxmemory-policy allkeys-lru --maxmemory);
my $ID = 100_000_000_000_000_000;
my @FIELDS = map {"a_long_name_of_field_$_"} 1 .. 50;

sub entries { my ($n, @fields) = @_; return map { [ 'XADD', "1-$_", map { ($_, 1) } @fields ] } 1 .. $n }

# Each kind has a database. Its row has the number of keys, and the commands for one key, without that key.
my @KINDS = (
	[ strings => 300, [ SET => 'x' x 1000 ] ],
	[ integers => 2000, [ SET => $ID ] ],
	[ 'small intsets' => 300, [ SADD => 10_000 .. 10_099 ] ],
	[ 'large intsets' => 40, [ SADD => map { $ID + $_ } 1 .. 500 ] ],
	[ 'sets of strings' => 40, [ SADD => map {"member-number-$_"} 1 .. 120 ] ],
	[ 'packed hashes' => 60, [ HSET => map { (1000 + $_, $ID + $_) } 1 .. 120 ] ],
	[ 'hash tables' => 4, [ HSET => map { ('f' x 70 . $_, 'v' x 1100) } 1 .. 100 ] ],
	[ 'small sorted sets' => 300, [ ZADD => map { ($_, $_) } 1 .. 60 ] ],
	[ 'packed sorted sets' => 60, [ ZADD => map { ($_, 'm' x 57 . (100 + $_)) } 1 .. 120 ] ],
	[ skiplists => 1, [ ZADD => map { ($_, $ID + $_) } 1 .. 30_000 ] ],
	[ quicklists => 2, [ RPUSH => (1) x 20_000, ('x' x 2000) x 20 ] ],
	[ 'small streams' => 200, entries(8, @FIELDS[ 0 .. 2 ]) ],
	[ 'large streams' => 2, entries(800, @FIELDS) ],
	[ HyperLogLogs => 100, [ PFADD => 1 .. 300 ] ],
	[ 'hashes with TTLs' => 40, [ HSET => map { ($_, 1) } 1 .. 120 ], [ HEXPIRE => 9999, FIELDS => 120, 1 .. 120 ] ]);

sub fill
{
	my ($c, $database, $kind) = @_;
	my (undef, $keys, @commands) = @$kind;
	$c->call('SELECT', $database);
	my @requests = map { my $key = "k$_"; map { [ $_->[0], $key, @$_[ 1 .. $#$_ ] ] } @commands } 1 .. $keys;
	while (my @some = splice @requests, 0, 200) {
		/\A-/ and die "$kind->[0]: $_" for $c->ask(@some);
	}
	return;
}

sub in_redis
{
	my ($c, $kind) = @_;
	my $bytes = 0;
	$bytes += s/\A://r for $c->ask(map { [ qw(MEMORY USAGE), "k$_", qw(SAMPLES 0) ] } 1 .. $kind->[1]);
	return $bytes;
}

# What each limit counts, by its database.
sub sizes
{
	my ($port) = @_;
	return poll_until(sub {
		my $c = Kvd::Redis->new($port);
		$c->send_bytes("KVD LIMITS\r\n");
		my %size = map { my %row = @$_; ($row{db} => $row{size}) } @{ $c->value };
		return (grep { !defined } values %size) ? undef : \%size;
	}, 120, 'the sizes');
}

# A cache of each database shows what each kind counts.
sub start_caches
{
	my ($s) = @_;
	$s->start(@CACHE, '64mb')->ask(map { [ qw(KVD LIMIT), $_, '', qw(CACHE 64MB) ] } 0 .. 15);
	$s->ask([ qw(KVD UNLIMIT all), '' ]);
	return $s;
}

my $written = start_caches(Kvd::Launcher->new($LAUNCHER));
fill($written->client, $_, $KINDS[$_]) for 0 .. $#KINDS;
my $counted = sizes($written->{port});
cmp_ok($counted->{0}, '>', 300_000, 'strings count all their bytes');
cmp_ok($counted->{$_}, '>', 2000, "$KINDS[$_][0] count") for 1 .. $#KINDS;

for my $control ('redis7', @Kvd::Redis::FROM_7_4) {
	my $program = Kvd::Redis::redis_program($control) // next;
	my $redis = Kvd::Launcher->new($program)->start;
	my $c = $redis->client;
	my @databases = 0 .. $#KINDS - ($control eq 'redis7');    # it has no TTLs of fields
	my %needs = map { fill($c, $_, $KINDS[$_]); ($_ => in_redis($c, $KINDS[$_])) } @databases;
	$c->call('SAVE');
	$redis->stop;
	my $s = start_caches(Kvd::Launcher->new($LAUNCHER, dir => $redis->{dir}));
	my $imported = sizes($s->{port});
	for (@databases) {
		note "$control, $KINDS[$_][0]: Redis $needs{$_}, written $counted->{$_}, imported $imported->{$_}";
		ok($counted->{$_} <= $needs{$_} && $imported->{$_} <= $needs{$_},
			"$KINDS[$_][0] count no more than in $control");
	}
	$s->stop;
}

$written->kvctl('checkpoint');
$written->stop;
my $port = keep_port();
my $kvd = start_command({ out => "$written->{log}.kvd", err => "$written->{log}.kvd" }, kvd_bin('kvd'), '-D',
	"$written->{dir}/kvd-data", '-c', "port=$port");
my $c = poll_until(sub { eval { Kvd::Redis->new($port) } }, 120, 'kvd');
is_deeply(sizes($port), $counted, 'kvd -D counts the same, also when the values are in files');
$c->call(qw(KVD LIMIT 3), '', qw(QUOTA 64MB));
$c->call(qw(KVD UNLIMIT 9), '');
$c->call(qw(KVD LIMIT 9), '', qw(QUOTA 64MB));
cmp_ok(sizes($port)->{$_}, '>', 2 * $counted->{$_}, "a quota counts $KINDS[$_][0] as they are stored") for 3, 9;
for my $database (0 .. $#KINDS) {
	$c->call('SELECT', $database);
	$c->call('DEL', map {"k$_"} 1 .. $KINDS[$database][1]);
}
is(join('', values %{ sizes($port) }), '0' x 16, 'deleted keys leave nothing behind');
kill 'INT', $kvd;
Kvd::Test::wait_for($kvd, 120);

my $ids = [ 'sorted sets of ids' => 1000, [ ZADD => map { ($_, $ID + $_) } 1 .. 100 ] ];
my $folder = Kvd::Launcher->new($LAUNCHER)->{dir};
for my $program (Kvd::Redis::redis_program('redis7') // (), $LAUNCHER) {
	my $s = Kvd::Launcher->new($program, dir => $folder)->start(@CACHE, '4mb');
	fill($s->client, 0, $ids) if !-e "$folder/dump.rdb";
	sizes($s->{port}) if $program eq $LAUNCHER;
	is($s->client->call('DBSIZE'), 1000, ($program =~ s{.*/}{}r) . ' keeps 1,000 sorted sets in 4 MB');
	$s->stop;
}

my $s = Kvd::Launcher->new($LAUNCHER)->start(@CACHE, '400kb');
fill($s->client, 0, [ 'one large set' => 1, $KINDS[9][2] ]);
is($s->client->call(qw(ZCARD k1)), 30_000, 'a large write needs only the room that it counts');
fill($s->client, 1, $ids);
cmp_ok(sizes($s->{port})->{-1}, '<=', 1.1 * 400 * 1024, 'a cache of collections still evicts');
is($s->ask('CONFIG GET maxmemory') =~ s/.*\n(\d+)\r\n\z/$1/sr, 400 * 1024, 'maxmemory is what was given');
$s->stop;
done_testing;
