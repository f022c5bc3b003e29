#!/usr/bin/perl
#
# import.t - kvctl import copies a Redis: from a file, by PSYNC, by SCAN and DUMP, and while Redis is being written.
#
# Why so: a move is right only if both servers hold the same afterwards, so each case compares all keys, deadlines and
# consumer groups. While kvd follows, a writer renews a short TTL, and kvctl is paused for longer than that TTL: a key
# that expired in kvd meanwhile would be lost for good. KVD_TEST_REDIS runs the suite against another server.
#
use strict;
use warnings;
use Test::More;
use Time::HiRes qw(time);
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Rdb;
use Kvd::Redis;
use Kvd::Shards;

seed();
delete $ENV{REDISCLI_AUTH};
my $node = Kvd::Test->new('main')->init->start;
my $kvd = Kvd::Redis->new($node->port);
my $file = test_dir() . '/made.rdb';

say_why('A file that kvd cannot take is refused with the key and the cause, before anything is stored.');
my $good = "\0" . rdb_string('good') . rdb_string('value');
my $whole = rdb_file('REDIS0010', $good);
for my $case (
	[ rdb_file('REDIS0010', $good, "\7" . rdb_string("m\n") . "\1"), qr/key "m\\n": its value belongs to a module/ ],
	[ rdb_file('VALKEY080', $good, "\x40" . rdb_string('new')), qr/key "new": its value has the type 64/ ],
	[ rdb_file('REDIS0010', $good, "\x10" . rdb_string('h') . rdb_string('garbage')),
		qr/key "h": a listpack is damaged/ ],
	[ rdb_file('REDIS0010', $good, "\xfe\x10", $good), qr/key "good": it is in database 16.*--into/ ],
	[ rdb_file('REDIS0000', $good), qr/version 0/ ],
	[ $whole =~ s/value/valve/r, qr/checksum is wrong/ ],
	[ substr($whole, 0, -11), qr/key "good": the data ends too early/ ],
	[ "key\tvalue\n", qr/not an RDB file/ ],
	[ '', qr/it is empty.*a backup/ ],
	[ "\0" x 4096, qr/begins with zeros.*a backup/ ],
	)
{
	spew($file, $case->[0]);
	my $r = $node->kvctl('import', $file);
	ok($r->{code} == 2 && $r->{err} =~ $case->[1] && $kvd->call('DBSIZE') == 0,
		"refused: $case->[1]") or diag $r->{err};
}
is($node->kvctl({ stdin => rdb_file('REDIS0010', "\xfe\x10", $good) }, qw(import - --database 16 --into 0))->{out},
	"1\n",
	'one database goes into another');
is($kvd->call(qw(GET good)), 'value', '... from standard input');

like($node->kvctl(qw(import 127.0.0.1:6379))->{err}, qr{redis://HOST:PORT}, 'an address without redis:// gets a hint');
like($node->kvctl({ stdin => $whole }, 'load')->{err}, qr/RDB file.*kvctl import/, 'load names import for such a file');

my ($port, $dir) = start_source();
if (!$port) {
	note 'redis-server is not installed';
	$node->stop;
	done_testing;
	exit;
}
my $redis = Kvd::Redis->new($port);
my $url = "redis://127.0.0.1:$port";
my @both = (databases => [ 0, 3 ]);
my $has_lua = has_lua();
fill_samples($redis, 5000);
my %never = map { ("never:$_" => $_) } 33_300_000_000_000, 9223372036854775000;
must($redis, map { [ 'SET', $_, 'x', 'PXAT', $never{$_} ] } keys %never);
must($redis, [qw(SELECT 3)], [qw(SET elsewhere 1 PXAT 4000000000000)], [qw(RPUSH list:odd other)], [qw(SELECT 0)],
	$has_lua ? [ qw(FUNCTION LOAD), "#!lua name=lib\nredis.register_function('seven', function() return 7 end)" ] : (),
	[qw(ACL SETUSER reader on >p@ss ~* +@all -psync -sync)], ['SAVE']);

for my $case ([ 'a file', "$dir/dump.rdb", qr/\A(?:.*was saved at.*\n)?\z/ ], [ 'PSYNC', $url, qr/\A\z/ ],
	[ 'SCAN and DUMP', $url =~ s{//}{//reader:p%40ss@}r, qr/\A\z/, '--scan' ])
{
	my ($name, $source, $warning, @options) = @$case;
	must($kvd, ['FLUSHALL'], [qw(FUNCTION FLUSH)], [qw(SADD hash:small replaced)]);
	my $r = $node->kvctl('import', $source, @options);
	ok($r->{code} == 0 && $r->{out} =~ /\A\d\d$/ && $r->{err} =~ $warning, "import by $name") or diag $r->{err};
	same_contents($node->port, $port, '... copies all keys', @both);
	is($kvd->call(qw(FCALL seven 0)), 7, '... and the functions') if $has_lua;
}
like($node->kvctl('import', $url =~ s{//}{//reader:p%40ss@}r, '--follow')->{err}, qr/cannot follow/,
	'--follow needs PSYNC');
like($node->kvctl('import', $url =~ s{//}{//reader:wrong@}r)->{err}, qr/Redis at \S+ answers: WRONGPASS/,
	'a wrong password');
my ($master) = start_source(qw(--cluster-enabled yes --cluster-port), keep_port());
must(Kvd::Redis->new($port), map { [ qw(ACL SETUSER), "no$_", qw(on >p ~* +@all -psync -sync), "-$_" ] } 'select',
	$has_lua ? 'function' : ());
must($kvd, ['FLUSHALL'], [qw(FUNCTION FLUSH)]);
for my $case (
	[ 'ends with /0.*--database 0', "$url/0" ],
	[ 'one node of a Redis Cluster.*--yes', "redis://127.0.0.1:$master/0" ],
	[ 'refuses PSYNC.*--scan', $url =~ s{//}{//reader:p%40ss@}r ],
	[ 'refuses SELECT.*--yes', $url =~ s{//}{//noselect:p@}r, '--scan' ],
	$has_lua ? [ 'refuses FUNCTION DUMP.*--yes', $url =~ s{//}{//nofunction:p@}r, '--scan' ] : (),
	)
{
	my ($why, @arguments) = @$case;
	my $r = $node->kvctl('import', @arguments);
	like("$r->{code} $r->{err}", qr/\A2 .*$why/, "a part of a server is refused: $why");
	is($kvd->call('DBSIZE'), 0, '... before a key is stored');
	is($node->kvctl('import', @arguments, '--yes')->{code}, 0, '... unless it has --yes');
	must($kvd, ['FLUSHALL']);
}

# --- while Redis is being written ---------------------------------------------------------------------

sub any { return $_[ rand @_ ] }

my @WRITES = map { [split] } split /\n/, <<'END';
INCR @n
INCRBYFLOAT @float 0.1
APPEND @text #
SET @session # EX 9000
SETEX @session 8000 #
GETEX @session PERSIST
EXPIRE @list 7000
RPUSH @list # #
LPOP @list
SADD @set # # #
SPOP @set
HINCRBYFLOAT @hash f# 1.5
HDEL @hash f#
ZINCRBY @zset 0.3 #
ZPOPMIN @zset
XADD stream:large MAXLEN ~ 400 * n #
XADD stream:large MAXLEN ~ 400 LIMIT 100 * n #
XREADGROUP GROUP workers c# COUNT 2 STREAMS stream:large >
MSET @text # @session #
DEL @n @text
PUBLISH news #
END

sub draw_write { return [ map { s/@(\w+)/"$1:" . int rand 4/er =~ s/#/int rand 9/er } @{ any(@WRITES) } ] }

sub write_some
{
	my ($rounds, @databases) = @_;
	for (1 .. $rounds) {
		must($redis, map({ draw_write() } 1 .. 5), ['MULTI'], map({ draw_write() } 1 .. 3), ['EXEC'],
			[ 'EVAL', 'redis.call("incr", KEYS[1]) redis.call("pexpire", KEYS[1], 6000000)', 1, 'scripted' ],
			[ 'SELECT', any(@databases) ], [qw(INCR counter)], [qw(SELECT 0)]);
	}
	return;
}

my $runs = 0;

sub start_following
{
	my ($target, @options) = @_;
	my $said = test_dir() . '/follow.' . ++$runs;
	my $pid = start_command({ out => $said, err => $said }, kvd_bin('kvctl'), '-p', $target->port, 'import', $url,
		'--follow', @options);
	write_some(10, 0);
	poll_until(sub { -e $said && slurp($said) =~ /lag 0$/m }, 60, sub { 'lag 0: ' . slurp($said) });
	return { pid => $pid, said => $said };
}

sub ends_with
{
	my ($run, $signal, $code, $name) = @_;
	kill $signal, $run->{pid};
	return is(Kvd::Test::wait_for($run->{pid}, 60), $code, $name) || diag slurp($run->{said});
}

must($kvd, ['FLUSHALL']);
my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0)->start;
my $leader = $cluster->wait_leader;
my ($follower) = $cluster->followers;
Kvd::Redis::wait_for_channels($leader);
my $target = Kvd::Redis->new($leader->port);
my $run = start_following($follower);
write_some(100, 0, 3);
must($redis, [qw(CLIENT KILL TYPE replica)], [qw(XADD claimed 1-1 a b)], [qw(XGROUP CREATE claimed late 0)],
	[qw(XCLAIM claimed late ada 0 1-1 TIME 1234567890123 RETRYCOUNT 7 FORCE)]);
must($redis, (map { [ qw(XADD jobs), "1-$_", qw(a b) ] } 1 .. 5), [qw(XGROUP CREATE jobs g 0)],
	[qw(XREADGROUP GROUP g c COUNT 2 STREAMS jobs >)]);
write_some(100, 0, 3);

# The key gets a short TTL again until kvctl has copied it in time.
poll_until(sub {
	must($redis, [qw(SET renewed yes PX 400)]);
	my $until = time + 0.2;
	poll_until(sub { $target->call(qw(EXISTS renewed)) || time > $until });
	kill 'STOP', $run->{pid};
	return 1 if $redis->call(qw(PEXPIRE renewed 5000000)) && $target->call(qw(EXISTS renewed));
	kill 'CONT', $run->{pid};
	must($redis, [qw(DEL renewed)]);
	return 0;
});
must($target, [qw(SET clock x PX 400)]);
poll_until(sub { !$target->call(qw(EXISTS clock)) });
must($redis, [qw(SET brief x PX 1)], [qw(COPY hash:large copied)], [qw(MOVE copied 3)]);
poll_until(sub { !$redis->call(qw(EXISTS brief)) });
kill 'CONT', $run->{pid};
write_some(50, 0, 3);
ends_with($run, 'INT', 0, 'Ctrl-C ends --follow, after a lost connection, too');
same_contents($leader->port, $port, '... and kvd has all that Redis has', @both, times => 0);
is($target->call(qw(GET renewed)), 'yes', '... also the key whose TTL was renewed meanwhile');
my %group = @{ $target->call(qw(XINFO GROUPS jobs))->[0] };
is_deeply([ @group{qw(entries-read lag)} ], [ 2, 3 ], '... and the lag of a group that was read meanwhile');
$cluster->stop_node($_) for $cluster->running;

must($redis, [qw(CONFIG SET repl-diskless-sync no)]);
my %own = map { ("own:$_" => $_) } 4000000000000, 33_300_000_000_000, 1 << 52, 1 << 53, 9223372036854775000;
must($kvd, map { [ 'SET', $_, 'x', 'PXAT', $own{$_} ] } keys %own);
$run = start_following($node);
ends_with($run, 'KILL', -9, 'an import is killed');
cmp_ok($kvd->call(qw(PEXPIRETIME expiring)), '>', 4000000000123, '... so its keys do not expire');
like($node->kvctl(qw(import --finish))->{out}, qr/\A[1-9]\d*$/, '--finish mends that');
is($node->kvctl(qw(import --finish))->{out}, "0\n", '... once');
%own = (%own, expiring => 4000000000123, %never);
is_deeply({ map { ($_ => $kvd->call('PEXPIRETIME', $_)) } keys %own }, \%own, '... and changes no other deadline');
$run = start_following($node);
must($kvd, [qw(SET list:odd changed)]);
must($redis, [qw(INCR counter)], [qw(RPUSH list:odd more)]);
ends_with($run, 0, 4, 'a command that fails in kvd stops the import');
like(slurp($run->{said}), qr/RPUSH list:odd: WRONGTYPE/, '... and is named');
$node->stop;

my $shards = Kvd::Shards->new(2)->start;
my @nodes = $shards->nodes;
like($nodes[0]->kvctl('import', "$dir/dump.rdb")->{err}, qr/database 3, and kvd has only database 0/,
	'shards have one database');
$run = start_following($nodes[1], qw(--database 0));
write_some(60, 0, 3);
ends_with($run, 'TERM', 0, '--follow with shards');
same_contents([ map { $_->port } @nodes ], $port, '... copies that one', times => 0);
$run = start_following($nodes[1], qw(--database 0));
must($redis, [qw(RENAME list:odd other-slot)]);
ends_with($run, 0, 4, 'a command for keys of two slots stops it');
like(slurp($run->{said}), qr/"list:odd": RENAME .* another slot.*--finish/is, '... and is named');
$_->stop for @nodes;
done_testing;
