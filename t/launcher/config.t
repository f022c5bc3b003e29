#!/usr/bin/perl
#
# config.t - CONFIG and INFO know the launcher's directives, and these take effect. redis-server is the control.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Socket::UNIX;
use Kvd::Launcher;
use Kvd::Preload;
use Kvd::Redis;
use Kvd::Test;

my $real = Kvd::Redis::redis_program('redis7') // plan skip_all => 'redis-server 7.0 is not installed';
my $conf = test_dir() . '/redis.conf';

sub get { my ($s, @names) = @_; return { @{ $s->client->call(qw(CONFIG GET), @names) } } }
sub set { my ($s, @pairs) = @_; return $s->client->call(qw(CONFIG SET), @pairs) }

spew($conf, <<'END');
save 900 1
save 300 10
appendfsync everysec
maxmemory 100MB
maxmemory-policy Volatile-LRU
slave-priority 7
auto-aof-rewrite-min-size 1mb
client-output-buffer-limit replica 1mb 1kb 5
stream-node-max-entries 7
list-max-ziplist-size -3
zset-max-ziplist-entries 2
lua-time-limit 60000
supervised upstart
databases 12
END
my ($kvd, $redis) = map { Kvd::Launcher->new($_, conf => $conf)->start(qw(--save 60 5)) } $LAUNCHER, $real;

# kvd tells its own values here. Redis 7.0 has no listpacks of sets.
my @OWN = qw(maxclients proto-max-bulk-len latency-monitor-threshold port dir);
sub all_agree
{
	my ($name) = @_;
	my $expected = get($redis, '*');
	delete @$expected{@OWN};
	return is_deeply({ %{ get($kvd, '*') }{ keys %$expected } }, $expected, $name);
}
all_agree('CONFIG GET has each directive of Redis, with its value');
is(get($kvd, 'dir')->{dir}, $kvd->{dir}, "dir is that of Redis");
is($kvd->info($_), $redis->info($_), "INFO has $_")
	for qw(maxmemory maxmemory_human maxmemory_policy aof_enabled config_file);
my @ENCODED = ('ZADD z 1 a 2 b 3 c', 'OBJECT ENCODING z', (map {"XADD s $_ f v"} 1 .. 20), 'XTRIM s MAXLEN ~ 5');
is($kvd->ask(@ENCODED), $redis->ask(@ENCODED), 'the directives of encodings apply');
like($kvd->kvctl(qw(config get script_timeout))->{out}, qr/\b(?:1min|60s|60000)/,
	'lua-time-limit raises script_timeout');

for (
	[qw(maxmemory-policy volatile-lru)], [qw(maxmemory 1gb maxmemory-policy noeviction)], [ 'save', '5 1 6 2' ],
	[qw(stop-writes-on-bgsave-error no)], [qw(HZ 50 timeout 9 replica-priority 3)], [qw(loglevel warning)],
	[qw(busy-reply-threshold 7000)], [ 'client-output-buffer-limit', 'pubsub 0 0 0' ], [ 'save', '' ],
	[qw(protected-mode no)], [qw(min-replicas-to-write 0)],
	[qw(hz 60 maxmemory lots)], [qw(hz 70 timeout soon)], [qw(hz 1 hz 2)],
	[qw(hz 80 no-such 1)], [qw(maxmemory-policy sometimes)], [qw(databases 3)], [qw(include x)], [ 'save', '1' ])
{
	is(set($kvd, @$_) =~ s/ - .*//sr, set($redis, @$_) =~ s/ - .*//sr, "CONFIG SET @$_");
}
all_agree('... and CONFIG GET follows');
like($kvd->kvctl(qw(config get), $_->[0])->{out}, $_->[1], "so does $_->[0]")
	for [ 'log_level', qr/warning/ ], [ 'script_timeout', qr/\b7(?:s|000)/ ];
like(set($kvd, @$_), qr/\AERR.*not supported/, "what kvd cannot apply is refused: @$_")
	for [qw(min-replicas-to-write 1)], [qw(oom-score-adj yes)];

for my $s ($kvd, $redis) {
	note $s->{program};
	my $c = $s->client;
	is($c->call(qw(CONFIG SET maxmemory 2mb maxmemory-policy allkeys-lru)), 'OK', 'CONFIG SET makes a cache');
	$c->call('SET', "k$_", 'x' x 50_000) for 1 .. 120;
	cmp_ok($c->call('DBSIZE'), '<', 100, '... which evicts');
	$c->call(qw(CONFIG SET maxmemory 0));
	$c->call('SET', "k$_", 'x' x 50_000) for 1 .. 120;
	is($c->call('EXISTS', map {"k$_"} 1 .. 120), 120, '... until the limit is removed');
	is($s->ask('CONFIG SET requirepass one', 'AUTH one', 'EXISTS k1'), "+OK\r\n+OK\r\n:1\r\n", 'a password');
	like($s->ask('GET k'), qr/\A-NOAUTH/, '... is needed');
	is($s->ask('AUTH one', 'CONFIG SET requirepass two', 'AUTH two'), "+OK\r\n" x 3, '... can be changed');
	is($s->ask('AUTH two', [ qw(CONFIG SET requirepass), '' ]) . $s->ask('EXISTS k1'), "+OK\r\n+OK\r\n:1\r\n",
		'... and removed');
	set($s, qw(requirepass three));
	$s->{conf} = undef;
	is_deeply(get($s->restart, qw(hz maxmemory loglevel)), { hz => 10, maxmemory => 0, loglevel => 'notice' },
		'a start undoes all that');
}
$redis->stop;
like($kvd->kvctl(qw(config get script_timeout))->{out}, qr/\b5(?:s|000)/, '... also the settings');
$kvd->kvctl(qw(config set script_timeout 9s));
like($kvd->restart->kvctl(qw(config get script_timeout))->{out}, qr/\b9(?:s|000)/, "... but not an operator's own");
is($kvd->kvctl(qw(config set --all idle_timeout 1h))->{code}, 0, 'config set --all works');
is(get($kvd->restart(qw(--timeout 7)), 'timeout')->{timeout}, 7, '... and a directive wins over it');
$kvd->stop;
{
	my $data = "$kvd->{dir}/kvd-data";
	my @kvctl = (kvd_bin('kvctl'), '-D', $data);
	run_command(@kvctl, @$_)->{code} == 0 or die "kvctl @$_ has failed\n"
		for [ 'start', '-p', keep_port() ], [qw(config set --all idle_timeout 1h)], ['stop'];
}
is(get($kvd->start(qw(--timeout 8)), 'timeout')->{timeout}, 8, "... as over a cluster's value");

$kvd->restart(qw(--databases 1025 --oom-score-adj yes --enable-debug-command no));
like($kvd->log, qr/only the first 16/, 'more databases get a line in the log');
like($kvd->ask('SELECT 15', 'SELECT 16'), qr/\A\+OK\r\n-ERR/, '... and a refusal when they are used');
is_deeply([ $kvd->log =~ /warning: (\S+) is not applied/g ], ['oom-score-adj'], 'what is not applied gets a warning');
$kvd->stop;
like($kvd->refusal('--notify-keyspace-events', $_), qr/remove the letters/, "events that never come are refused: $_")
	for qw(Exo KAc Em);
like($kvd->refusal(qw(--locale-collate de_DE.UTF-8)), qr/compare bytes/, 'so is an order that SORT would not keep');

$kvd->{pid} = start_command({}, $kvd->command(qw(--logfile log)));
poll_until(sub { -e "$kvd->{dir}/log" && slurp("$kvd->{dir}/log") =~ /Ready to accept/ });
rename "$kvd->{dir}/log", "$kvd->{dir}/log.1";
$kvd->ask('SAVE');
like(slurp("$kvd->{dir}/log"), qr/DB saved on disk/, "the launcher's lines follow a rotation without a signal");
$kvd->stop;

{
	my $s = Kvd::Launcher->new($LAUNCHER);
	my @STOCK = qw(--lua-time-limit 5000 --log-format legacy --syslog-facility local0);
	my $value_of = sub { $s->kvctl(qw(config get), @_)->{out} };
	$s->start(qw(--lua-time-limit 9000 --loglevel warning))->stop;
	unlike(slurp("$s->{dir}/kvd-data/kvd.auto.conf"), qr/log_level/, 'loglevel does not outlast the launcher');
	$s->start(@STOCK);
	like($value_of->('script_timeout'), qr/\b5(?:s|000)/, 'a setting follows its changed directive');
	$s->kvctl(qw(config set script_timeout 70s));
	$s->restart;
	spew("$s->{dir}/kvd-data/kvd.conf", "log_format = json\n");
	$s->restart(@STOCK);
	like($value_of->('script_timeout'), qr/\b70(?:s|000)/, '... unless the operator has set it with kvctl');
	like($value_of->('log_format'), qr/json/, '... or in kvd.conf');
	like($s->log, qr/lua-time-limit is overridden by script_timeout = 70s/, '... which the log says');
	$s->stop;
}

say_why('These have the kinds of directives with which GitLab and the chart of Bitnami start Redis.');
for ("port 0\nunixsocket r.sock\nunixsocketperm 777\nmaxclients 10000\ntimeout 60\nrename-command KEYS \"\"\n"
	. "io-threads 1\nlazyfree-lazy-expire no\nlua-time-limit 5000\nhash-max-ziplist-entries 512\nsave 900 1\n"
	. "tls-ca-cert-file /none/ca.pem\ntls-ca-cert-dir /none\ntls-auth-clients optional\n",
	"appendonly yes\nsave \"\"\nmasterauth x\nrename-command FLUSHDB \"\"\nrename-command FLUSHALL \"\"\n")
{
	spew($conf, $_);
	is(Kvd::Launcher->new($LAUNCHER, conf => $conf)->start->stop, 0, 'a common file starts');
}

SKIP: {
	skip 'it needs Linux', 1 if $^O ne 'linux';
	my $s = Kvd::Launcher->new($LAUNCHER, bind => [qw(--bind 127.0.0.1 ::1)]);
	$s->{pid} = start_command({ out => $s->{log}, err => $s->{log} }, preload('no_ipv6'), $s->command);
	ok(poll_until(sub { eval { $s->ask('PING') } }, 60, sub { $s->log }), 'bind skips ::1 on a kernel without IPv6');
	$s->stop;
}

SKIP: {
	my $dev = test_dir() . '/dev';
	mkdir $dev;
	spew("$dev/$_", '') for qw(null urandom);
	my @private = (qw(unshare -rm sh -c),
		'for f in null urandom; do mount --bind /dev/$f "$0/$f" || exit; done; mount --rbind "$0" /dev && exec "$@"',
			$dev);
	skip 'no name space with a mount of its own', 3 if run_command(@private, 'true')->{code} != 0;
	chdir $dev or die "cannot enter $dev: $!\n";    # the path of a socket has to be short
	my $syslog = IO::Socket::UNIX->new(Type => SOCK_DGRAM, Local => 'log', Blocking => 0) or die "no socket: $!\n";
	chdir '/';
	$syslog->blocking(0);
	my ($s, $got) = (Kvd::Launcher->new($LAUNCHER), '');
	my $take = sub { while (defined $syslog->recv(my $line, 4096)) { $got .= "$line\n" } $got };
	$s->{pid} = start_command({ out => $s->{log}, err => $s->{log} }, @private,
		$s->command(qw(--syslog-enabled yes --syslog-ident shop --syslog-facility local3)));
	ok(poll_until(sub { $take->() =~ /^<157>.* shop\[\d+\]: .*Ready to accept/m }, 60, sub { $s->log }), 'syslog');
	kill 'TERM', $s->{pid};
	ok(poll_until(sub { $take->() =~ /DB saved on disk/ }), '... to the last line');
	$s->exit_code;
	like($s->log, qr/Ready to accept.*DB saved/s, '... beside the log');
}

subtest 'CONFIG SET leaves alone what kvctl has set' => sub {
	local $ENV{KVD_AUDIT_LOG} = test_dir() . '/audit.log';
	spew($conf, "user app on >secret ~a:* &a:* +\@all\nmaxmemory 1mb\nmaxmemory-policy allkeys-lru\n");
	my $s = Kvd::Launcher->new($LAUNCHER, conf => $conf)->start;
	my $kvctl = sub { run_command(kvd_bin('kvctl'), '-D', "$s->{dir}/kvd-data", @_)->{out} };
	$kvctl->(qw(user set app --disable));
	$kvctl->(qw(limit set --database 2 --quota 50MB));
	for my $size ('2mb', 0) {
		is(set($s, maxmemory => $size), 'OK', "maxmemory $size");
		like($kvctl->('limit'), qr/\t2\tquota\t/, '... leaves a quota');
	}
	is(set($s, requirepass => 'hidden'), 'OK', 'a new password');
	like(($s->client->ask([qw(AUTH app secret)]))[0], qr/\A-/, '... does not enable another user');
	like(slurp($ENV{KVD_AUDIT_LOG}), qr/\A(?!.*hidden).*config set\N*requirepass/s, '... and is audited by its name');
	$s->stop;
	like($s->start->log, qr/user app keeps the permissions from kvctl/, 'a start says what it keeps');
	like($kvctl->('limit'), qr/\t2\tquota\t/, '... and leaves the quota');
	unlink "$s->{dir}/dump.rdb";
	mkdir "$s->{dir}/dump.rdb" or die "cannot block the dump: $!\n";
	$s->client->call('SAVE');
	rmdir "$s->{dir}/dump.rdb";
	$s->client->call($_) for qw(SAVE BGSAVE);
	run_command(qw(redis-cli -p), $s->{port}, qw(shutdown nosave));
	my $audited = slurp($ENV{KVD_AUDIT_LOG});
	is_deeply([ $audited =~ /"action":"(?:request dump|shutdown)","object":"(\w+)","result":"(\w+)"/g ],
		[qw(SAVE BAD_REQUEST SAVE OK BGSAVE OK nosave OK)], 'requests for a dump and for a stop are audited');
	$s->stop;
};
done_testing;
