#!/usr/bin/perl
#
# large_strings.t - reading or changing a few bytes of a large string costs a few bytes, and loses nothing.
#
# Why so: Bloom filters and logs do that all the time. The suite counts bytes of log, blocks and bytes read, with the
# real sizes. chunked_strings.t has the other readers of such a string.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(sum);
use Kvd::StopPoint;
use Kvd::Etcd;
use Kvd::Limits;
use Kvd::Parts;
use Kvd::Redis;
use Kvd::Test;

$ENV{KVD_TEST_NO_SAMPLES} = 1; # This suite counts reads.

use constant { MB => 1 << 20, TIMES => 100 };

srand Kvd::Test::seed();
my $node = Kvd::Test->new('main')->init->start;
my $r = Kvd::Redis->new($node->port);
my $noise = pack 'N*', map { rand 2**32 } 1 .. MB;

sub figure { return $node->client->stats->{ $_[0] } }
sub logged { return figure('log.bytes') }
sub blocks { return figure('cache.hits') + figure('cache.misses') }
sub restart { $node->restart; $r = Kvd::Redis->new($node->port); return }

sub bytes_read
{
	my $children = $node->children;
	delete $children->{compactor};    # It samples tables at times of its own.
	my @pids = ($node->pid, map {@$_} values %$children);
	return sum map { (eval { slurp("/proc/$_/io") } // '') =~ /^rchar: (\d+)/ ? $1 : 0 } @pids;
}

sub crash
{
	my @pids = map {@$_} values %{ $node->children };
	$node->signal('STOP');
	kill 'KILL', @pids;
	$node->kill9('postmaster');
	poll_until(sub { !grep { Kvd::Test::is_alive($_) } @pids }, 60, 'its processes to exit');
	return;
}

sub mean_cost
{
	my ($counter, $work) = @_;
	my $before = $counter->();
	$work->() for 1 .. TIMES;
	return ($counter->() - $before) / TIMES;
}

my %model = (bits => $noise, whole => $noise . 'odd end', log => substr $noise, 0, MB);
$r->call('SET', $_, $model{$_}) for sort keys %model;
my %writes = (
	SETBIT => sub { my $at = int rand 32 * MB; $r->call('SETBIT', 'bits', $at, vec($model{bits}, $at ^ 7, 1) ^= 1) },
	BITFIELD => sub {
		my $at = int rand MB;
		$r->call(qw(BITFIELD bits SET u32), "#$at", vec($model{bits}, $at, 32) = 7);
	},
	'SETRANGE over two chunks' => sub {
		my $at = 999 + 1000 * int rand 4000;
		substr $model{bits}, $at, 2, 'ab';
		$r->call('SETRANGE', 'bits', $at, 'ab');
	},
	APPEND => sub { $model{log} .= 'x' x 99; $r->call('APPEND', 'log', 'x' x 99) },
);
$_->() for @writes{qw(SETBIT APPEND)};
cmp_ok(mean_cost(\&logged, $writes{$_}), '<', 2500, "bytes of log for $_") for sort keys %writes;
$node->client->checkpoint(compact => 1);

# Each gives a command after its key, and the answer.
my %reads = (
	GETBIT => sub { [ 8 * $_[1] + 7 ], vec $_[0], 8 * $_[1], 1 },
	GETRANGE => sub { [ $_[1], $_[1] + 999 ], substr $_[0], $_[1], 1000 },
	BITCOUNT => sub { [ $_[1], $_[1] + 99 ], unpack '%32b*', substr $_[0], $_[1], 100 },
	BITPOS => sub { [ 1, $_[1] ], 8 * $_[1] + index unpack('B*', substr $_[0], $_[1], 20), '1' },
	BITFIELD_RO => sub { [ 'GET', 'u8', "#$_[1]" ], vec $_[0], $_[1], 8 },
);
$r->call(qw(EXPIRE whole 100000));
for my $key (qw(bits whole)) {
	is($r->call('GETRANGE', $key, -20, -1), substr($model{$key}, -20), "$key: the end") for 1, 2;
	for my $command (sort keys %reads) {
		my $wrong = 0;
		my $read = sub {
			my ($words, $wanted) = $reads{$command}->($model{$key}, int rand 4 * MB - 20);
			my $got = $r->call($command, $key, @$words);
			$wrong++ if (ref $got ? $got->[0] : $got) ne $wanted;
		};
		cmp_ok(mean_cost(\&bytes_read, $read), '<', 30_000, "$key: bytes read for $command") if -r '/proc/self/io';
		cmp_ok(mean_cost(\&blocks, $read), '<', 40, "$key: blocks for $command");
		is($wrong, 0, '... and its answers');
	}
	is($r->call('BITCOUNT', $key), unpack('%32b*', $model{$key}), "$key: all bits");
}
my %answers = ('OBJECT ENCODING bits' => 'raw', 'HGET bits f' => 'WRONGTYPE', 'LPUSH bits x' => 'WRONGTYPE',
	'RENAMENX bits log' => 0, 'COPY bits log' => 0);
for my $command (sort keys %answers) {
	my $got;
	cmp_ok(mean_cost(\&blocks, sub { $got = $r->call(split ' ', $command) }), '<', 40, "blocks for $command");
	like($got, qr/\A-?$answers{$command}\b/, '... and its answer');
}
{
	my $watch = Kvd::Etcd->new($node->port)->watch(key => 'b', range_end => 'c', filters => ['NOPUT'], prev_kv => \1);
	my $before = blocks();
	$writes{SETBIT}->();
	$r->call(@$_) for [qw(SET b last)], [qw(DEL b)];
	is($watch->next->{events}[0]{prev_kv}{value}, 'last', 'a watch without puts');
	cmp_ok(blocks() - $before, '<', 200, '... does not read their values');
	$watch->cancel;
}
ok($r->call('GET', $_) eq $model{$_}, "the value of $_") for sort keys %model;

subtest 'a kill during a conversion' => sub {
	local $ENV{KVD_TEST_TYPE_LIMITS} = '128,1000,512,8,256,20';
	my $value = substr $noise, 0, 50_000; # three staged records, and one with the head
	$r->call('SET', 'killed', $value);
	restart();
	for my $records (1, 3) {
		my $point = Kvd::StopPoint->new(insert => 'any');
		$r->send_bytes(Kvd::Redis::encoded(qw(APPEND killed x)));
		$point->wait_held;
		$point->advance for 1 .. $records;
		is(figure('collection.staged'), 1, 'it is under way');
		crash();
		$point->release;
		$r = Kvd::Redis->new($node->start->port);
		ok($r->call(qw(GET killed)) eq $value, "the old value after $records records");
		wait_swept($node);
	}
	$r->call(qw(APPEND killed y));
	crash();
	$r = Kvd::Redis->new($node->start->port);
	ok($r->call(qw(GET killed)) eq "${value}y", 'the new value after the answer');
};

subtest 'a quota' => sub {
	set_limit($r, 'q:', quota => 100_500);
	$r->call('SET', 'q:full', 'a' x 100_000);
	settled_limit($r, 'q:');
	is($r->call(qw(SETRANGE q:full 5 b)), 100_000, 'a string changes in a full quota');
	is(limit_of($r, 'q:')->{refused}, 0, '... and nothing is refused');
	$r->call('SET', 'q:full', 'a' x 80_000);
	$r->call(qw(APPEND q:full b));
	ok(poll_until(sub { limit_of($r, 'q:')->{size} == 80_007 }, 60), 'it counts as a whole string does');
	like($r->call('APPEND', 'q:full', 'c' x 30_000), qr/quota/, 'it cannot outgrow the quota');
	is($r->call(qw(RENAME q:full q:new)), 'OK', 'RENAME needs no room');
	$r->call(qw(APPEND q:new b));
	is($r->call('SET', 'q:new', 'd' x 80_000), 'OK', 'nor does a SET of the same size');
};

subtest 'a cache' => sub {
	my $key = 'c:' . 'k' x 198;
	set_limit($r, 'c:', cache => 100_000);
	$r->call('SET', $key, 'a' x 90_000);
	settled_limit($r, 'c:');
	$r->call('APPEND', $key, 'b');
	ok(poll_until(sub { limit_of($r, 'c:')->{size} == 90_201 }, 60), 'a long key counts once');
	is($r->call('STRLEN', $key), 90_001, 'the string is not evicted');
};

subtest 'the largest string' => sub {
	restart();
	set_limit($r, 'largest', quota => 16 * MB + length 'largest');
	settled_limit($r, 'largest');
	is($r->call('SETBIT', 'largest', 128 * MB - 1, 1), 0, 'its chunks take more than a record');
	is($r->call(qw(BITPOS largest 1)), 128 * MB - 1, 'its bit');
	like($r->call(qw(APPEND largest x)), qr/exceeds maximum/, 'it cannot grow');
};

subtest 'more of them in one transaction than a record has' => sub {
	my @keys = map {"day$_"} 1 .. 3;
	$r->call('SET', $_, 'x' x (6 * MB)) for @keys;
	for my $commands ([ map { [ 'EXPIRE', $_, 1000 ] } @keys ], [ map { [ qw(BITOP NOT), $_, $_ ] } @keys ]) {
		like(($r->ask(['MULTI'], @$commands, ['EXEC']))[-1], qr/\A\*3\r\n:/, $commands->[0][0]);
	}
	is_deeply([ $r->call(qw(TTL day1)), $r->call(qw(GETRANGE day1 0 0)) ], [ -1, ~'x' ], 'both have taken effect');
	$r->call('DEL', @keys);
};

subtest 'damage after the first read' => sub {
	$r->call(qw(GETBIT whole 0));
	for my $path (glob $node->dir . '/values/*.kvv') {
		my $at = index slurp($path), 'odd end';
		next if $at < 0;
		open my $file, '+<', $path or die "cannot open $path: $!\n";
		sysseek $file, $at, 0;
		syswrite $file, 'bad';
	}
	like($r->call(qw(GETRANGE whole -7 -1)), qr/damaged block/, 'is reported, not served');
};

$node->stop;
done_testing;
