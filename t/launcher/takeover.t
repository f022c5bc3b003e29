#!/usr/bin/perl
#
# takeover.t - kvd-redis-server imports Redis' files once and whole, and the import leaves them unchanged.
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

my @real = grep {defined} map { Kvd::Redis::redis_program($_) } 'redis7', @Kvd::Redis::FROM_7_4;
plan skip_all => 'redis-server is not installed' if !@real;
my @AOF = qw(--appendonly yes);
@ENV{qw(KVD_USER KVD_PASSWORD_FILE)} = ('other', test_dir() . '/none'); # a client's login does not matter

# The dump lacks the last write.
sub left_by
{
	my ($program, @requests) = @_;
	my $redis = Kvd::Launcher->new($program)->start(@AOF, qw(--enable-debug-command yes --save), '');
	$redis->ask(@requests, 'SELECT 3', 'RPUSH jobs a b', 'SAVE', 'RPUSH jobs c');
	$redis->stop;
	return (Kvd::Launcher->new($LAUNCHER, dir => $redis->{dir}), $redis);
}

sub jobs { my ($s) = @_; return join '', $s->ask('SELECT 3', 'LRANGE jobs 0 -1') =~ /^(\w)\r/mg }

for my $program (@real) {
	for ([ 'abc', @AOF ], ['ab']) {
		my ($jobs, @args) = @$_;
		my @kvd_args = (@args, '--save', '', qw(--kvd-follow-appendonly no));
		my ($s, $redis) = left_by($program);
		is(jobs($redis->start(@args)), $jobs, "what $program @args loads");
		$redis->stop('KILL');
		my $files = $s->redis_files;
		is(jobs($s->start(@kvd_args)), $jobs, '... is imported');
		$s->ask('SELECT 3', 'RPUSH jobs d');
		$s->shell('chmod -R u+r .');
		is(jobs($s->restart(@kvd_args)), "${jobs}d", '... once');
		$s->stop;
		is_deeply($s->redis_files, $files, '... and the files are unchanged');
		$redis->start(@args)->ask('SET newer 1');
		$redis->stop;
		like($s->refusal(@args), qr/has changed.*move Redis' files away/, 'a later write of Redis is noticed');
		unlink keys %{ $s->redis_files };
		is(jobs($s->start(@args)), "${jobs}d", '... and the advice works');
		$s->stop;
	}
}

my ($s) = left_by($real[0]);
truncate "$s->{dir}/dump.rdb", 95;
like($s->refusal, qr/\A(?!.*skip-unsupported).*cannot import dump.rdb/s, 'a damaged dump, which no option cures');
unlink "$s->{dir}/dump.rdb";
like($s->refusal, qr/add --appendonly yes/, 'no empty server beside append-only files');
unlink glob "$s->{dir}/appendonlydir/*.manifest";
like($s->refusal(@AOF), qr/manifest is missing/, '... nor without their manifest');

$s = Kvd::Launcher->new($LAUNCHER);
spew("$s->{dir}/dump.rdb", rdb_file('REDIS0010', "\0" . rdb_string('plain') . rdb_string('v'),
	"\7" . rdb_string('filter') . "\x81" . pack('H*', '31b065a28c7efb04') . "\5" . rdb_string('{}') . "\0"));
like($s->refusal, qr/filter.*--kvd-skip-unsupported/s, "a module's type, attempt $_") for 1, 2;
is_deeply($s->start(qw(--kvd-skip-unsupported yes))->client->call(qw(KEYS *)), ['plain'], '... can be left out');
$s->stop;

$s = Kvd::Launcher->new($LAUNCHER);
spew("$s->{dir}/dump.rdb", "REDIS0010\0" . rdb_string('k') . rdb_string('v') . "\xff" . 'wrongsum');
like($s->refusal, qr/checksum/, 'a wrong checksum');
is($s->start(qw(--rdbchecksum no))->ask('GET k'), "\$1\r\nv\r\n", '... counts only with rdbchecksum yes');
$s->stop;
for ([ "*3\r\n\$3\r\nSET", [qw(--aof-load-truncated no)], [] ],
	[ "\0" x 100, [], [qw(--aof-load-corrupt-tail-max-size 4096)] ])
{
	my ($end, $refuses, $takes) = @$_;
	$s = Kvd::Launcher->new($LAUNCHER);
	spew("$s->{dir}/appendonly.aof", commands('SET k v') . $end);
	like($s->refusal(@AOF, @$refuses), qr/cannot import/, "a damaged end of the log is refused @$refuses");
	is($s->start(@AOF, @$takes)->ask('GET k'), "\$1\r\nv\r\n", "... and left out @$takes");
	$s->stop;
}

say_why('The imported tables know the first node without an address, so a new node has to ask it for its present one.');
($s) = left_by($real[0]);
$s->start->stop;
my ($second, $peer_port) = (Kvd::Launcher->new($LAUNCHER), keep_port());
for ([ $s, '-cpeer_port=' . keep_port() ], [ $second, "-cpeer_port=$peer_port", qw(--join -cnode_name=n2) ]) {
	my ($node, @args) = @$_;
	spew($node->{log}, '');
	$node->{pid} = start_command({ out => $node->{log}, err => $node->{log} }, kvd_bin('kvd'), '-D',
		"$node->{dir}/kvd-data", '-p', $node->{port}, @args);
	poll_until(sub { $node->log =~ /is ready|cluster add/ });
}
delete @ENV{qw(KVD_USER KVD_PASSWORD_FILE)};
change_members(sub { $s->kvctl(@_) }, qr/already/, 'add', "n2\@127.0.0.1:$peer_port");
ok(poll_until(sub { $s->log =~ /members: node1, n2$/m }, 60, sub { $second->log }), 'the directory becomes a cluster');
$_->stop('INT') for $second, $s;
like($s->refusal(@$_), qr/node of a cluster with kvd -D/, "... which needs kvd itself @$_")
	for [], [qw(--requirepass x)];

my $keys = $ENV{KVD_SOAK} ? 1_000_000 : 50_000;
($s) = left_by($real[0], "DEBUG POPULATE $keys");
my $files = $s->redis_files;
for my $signal (qw(TERM KILL)) {
	$s->spawn;
	poll_until(sub { $s->log =~ /importing \// });
	is($s->stop($signal), $signal eq 'TERM' ? 0 : -9, "$signal during the import");
}
$s->spawn(qw(--requirepass x));
my $first = poll_until(sub { (eval { $s->ask('DBSIZE', 'AUTH x', 'DBSIZE') } // '') =~ s/.*-LOADING.*//sr }, 300);
like($first, qr/\A-NOAUTH.*:$keys\r\n\z/s, 'the first client needs the password, and sees all keys');
$s->stop;
is_deeply($s->redis_files, $files, 'the files are unchanged');

SKIP: {
	my $small = Kvd::Launcher->new($LAUNCHER);
	my @mount = (qw(unshare -rm sh -c), 'mount -t tmpfs -o size=40m none "$0" && cd "$0" && "$@"', $small->{dir});
	skip 'no name space with a mount of its own', 2 if run_command(@mount, 'true')->{code} != 0;
	my $r = run_command(@mount, 'sh', '-c', 'cp "$0" . && "$@"; echo code $?; cmp "$0" dump.rdb && ls',
		"$s->{dir}/dump.rdb", $small->command);
	like($r->{out}, qr/disk_reserve|space/, 'a full disk is named');
	like($r->{out}, qr/code 1\ndump.rdb\nkvd-data.lock\n\z/, '... and gets its space back');
}
done_testing;
