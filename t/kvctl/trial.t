#!/usr/bin/perl
#
# trial.t - kvctl trial finds what kvd lacks, once each, and neither changes Redis nor shows its values.
#
# Why so: each value and password here contains the word "secret", and no output of any trial may. A newer server in
# KVD_TEST_REDIS has more commands and options that kvd lacks, and the suite tries those, too.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP qw(decode_json);
use Time::HiRes qw(sleep);
use Kvd::Rdb;
use Kvd::Redis;
use Kvd::Terminal;
use Kvd::Test;

use constant { SYNC_MS => 5, WRITES => 600, PATIENCE_S => 400 };

my @options = qw(--enable-debug-command yes --rename-command LINDEX secret-name);
my ($port, $redis_dir) = Kvd::Rdb::start_source(@options) or plan skip_all => 'redis-server 7 is not installed';
my $redis = Kvd::Redis->new($port);
my $work = test_dir() . '/work'; # the first trial makes it
my ($all_output, $trials) = ('', 0);

my ($permissions) = slurp("$FindBin::Bin/../../doc/coming-from-redis.md") =~ /ACL SETUSER trial on >PASSWORD (.*)/;
$redis->call(qw(ACL SETUSER trial on >secret-password), split ' ', $permissions);
my $url = "redis://trial:secret-password\@127.0.0.1:$port";

sub command_of { return (kvd_bin('kvctl'), qw(--format json trial --work-dir), $work, @_) }
sub leftovers  { return join ' ', glob "$work/*" }

sub parsed
{
	my ($r) = @_;
	$all_output .= $r->{out} . $r->{err};
	$r->{$_} = [] for qw(problem warning unchecked advice);
	push @{ $r->{ $_->{severity} } }, "$_->{check} ($_->{where}): $_->{text}"
		for map { decode_json($_) } split /\n/, $r->{out};
	return $r;
}

sub trial { return parsed(run_command(command_of(@_))) }

sub start_watching
{
	my $stem = test_dir() . '/trial.' . ++$trials;
	poll_until(sub { $redis->call(qw(CLIENT LIST)) !~ /cmd=monitor/ }, PATIENCE_S, 'the last trial to leave');
	my $pid = start_command({ out => "$stem.out", err => "$stem.err" }, command_of($url, qw(--watch 1h), @_));
	poll_until(sub { $redis->call(qw(CLIENT LIST)) =~ /cmd=monitor/ }, PATIENCE_S, sub { slurp("$stem.err") });
	return ($pid, $stem);
}

sub result_of
{
	my ($pid, $stem) = @_;
	my $code = Kvd::Test::wait_for($pid, PATIENCE_S);
	return parsed({ code => $code, out => slurp("$stem.out"), err => slurp("$stem.err") });
}

# The trial of what `work` sends. Ctrl-C ends the watch, once Redis has sent all lines.
sub watched
{
	my ($work_on_redis, @arguments) = @_;
	my @trial = start_watching(@arguments);
	$work_on_redis->();
	poll_until(sub { $redis->call(qw(CLIENT LIST)) =~ /omem=0 .*cmd=monitor/ }, PATIENCE_S, 'the lines');
	kill 'INT', $trial[0];
	return result_of(@trial);
}

sub findings_are
{
	my ($found, $name, @patterns) = @_;
	my @wrong = grep { my $pattern = $_; 1 != grep {/$pattern/} @$found } @patterns;
	ok(!@wrong && @$found == @patterns, $name) or diag join "\n", 'wanted:', @wrong, 'found:', @$found;
	return;
}

# Redis escapes each byte for its monitor, which takes minutes for 40 MB on a busy machine.
sub send_all
{
	my $c = Kvd::Redis->new($port);
	$c->{patience_s} = PATIENCE_S;
	return $c->ask(map { ref ? $_ : [split] } @_);
}

sub forget { return send_all('FLUSHALL', 'CONFIG RESETSTAT') }

sub write_counts
{
	my %calls = $redis->call(qw(INFO commandstats)) =~ /^cmdstat_(\S+):calls=(\d+)/mg;
	return { map { ($_ => $calls{$_}) } grep { $calls{$_} } @{ $redis->call(qw(ACL CAT write)) } };
}

subtest 'commands and settings' => sub {
	my $r = trial($url);
	is($r->{code}, 4, 'without options something is unchecked');
	findings_are($r->{unchecked}, '... the data and the requests', qr/^data/, qr/^requests/);
	unlike($redis->call(qw(INFO commandstats)), qr/monitor|sync/, '... and Redis neither forks nor monitors');

	send_all(('MIGRATE 127.0.0.1 1 none 0 1') x 2, 'DEBUG SLEEP 0', 'MEMORY DOCTOR', 'OBJECT HELP',
		'CONFIG SET maxmemory 1gb maxmemory-policy allkeys-lru notify-keyspace-events Ex');
	$r = trial($url);
	is($r->{code}, 1, 'findings');
	findings_are($r->{problem}, '... problems', qr/no command MIGRATE. Redis has run it 2 times/);
	findings_are($r->{unchecked}, '... CONFIG SET', qr/^data/, qr/^requests/, qr/parameters of CONFIG SET.* 1 time/);
	findings_are($r->{warning}, '... warnings', qr/evicts keys \(allkeys-lru\)/, qr/notifications/);
	like("@{ $r->{advice} }", qr/operators: .*\Q$_/, "... $_ is only listed") for 'DEBUG', 'MEMORY DOCTOR';
	findings_are(trial($url, qw(--for launcher))->{warning}, 'the launcher follows those settings');

	send_all('CONFIG SET maxmemory-policy volatile-lru min-replicas-to-write 1');
	$r = trial($url, qw(--for launcher));
	findings_are($r->{warning}, '... but no volatile policy', qr/volatile-lru/);
	like("@{ $r->{problem} }", qr/does not start with the directive min-replicas-to-write/, '... and refuses some');
	send_all([ qw(CONFIG SET maxmemory 0 min-replicas-to-write 0 notify-keyspace-events), '' ]);
	forget();
};

subtest 'users for the launcher' => sub {
	my %rules = (app => '~a*b &* +@all -@dangerous', rw => '~* &* +get +set', admin => '~* +@all',
		prefix => '~a:* &a:* +@all -@admin', careful => '~* &* +@all -@admin -@scripting');
	send_all(map {"ACL SETUSER $_ on >secret $rules{$_}"} keys %rules);
	my $r = trial($url, qw(--for launcher));
	findings_are($r->{problem}, 'those that it refuses', qr/has the user app: .*~a\*b/, qr/has the user rw: /);
	unlike($r->{out} . $r->{err}, qr/[0-9a-f]{16}/, '... without their hashes');
	like(trial($url)->{out}, qr/has 5 users besides default/, 'for a cluster they are only counted');
	send_all(map {"ACL DELUSER $_"} keys %rules);
};

subtest 'more than 16 databases, and a Redis that goes away' => sub {
	my ($other_port, $dir) = Kvd::Rdb::start_source(qw(--databases 32));
	my ($other, $other_url) = (Kvd::Redis->new($other_port), "redis://127.0.0.1:$other_port");
	findings_are(trial($other_url)->{warning}, 'empty ones get a warning', qr/more databases than kvd/);
	$other->ask([qw(SELECT 17)], [qw(SET k secret)], ['SAVE']);
	findings_are(trial($other_url)->{problem}, 'one with keys is a problem', qr/above 15/);
	findings_are(trial($url, '--dump', "$dir/dump.rdb")->{problem}, '... also in a dump', qr/above 15/);

	my $stem = test_dir() . '/gone';
	my $pid = start_command({ out => "$stem.out", err => "$stem.err" }, command_of($other_url, qw(--watch 1h)));
	poll_until(sub { $other->call(qw(CLIENT LIST)) =~ /cmd=monitor/ }, PATIENCE_S, 'the watch');
	$other->call(qw(SETBIT b 4000000000 0));
	poll_until(sub { $other->call(qw(CLIENT LIST)) =~ /omem=0 .*cmd=monitor/ }, PATIENCE_S, 'the line');
	kill 'KILL', $other->call(qw(INFO server)) =~ /process_id:(\d+)/;
	my $r = result_of($pid, $stem);
	like("@{ $r->{problem} }", qr/refuses SETBIT/, 'what was recorded is reported');
	findings_are($r->{unchecked}, '... and the rest is unchecked', qr/^data/, qr/MONITOR was lost/, qr/^settings/);
};

subtest 'data' => sub {
	Kvd::Rdb::must($redis, [qw(HSET h f secret)], [ 'RPUSH', 'long', 1 .. 10_001 ], [qw(RPUSH short secret)]);
	my $counts = write_counts();
	my @trial = start_watching('--snapshot');
	my ($scratch_port) = (split /\n/, slurp(glob "$work/*/postmaster.pid"))[1];
	like((Kvd::Redis->new($scratch_port)->ask([qw(HGET h f)]))[0], qr/^-NOAUTH/, 'others cannot read the copy');
	$redis->call(qw(HGET h f));
	kill 'INT', $trial[0];
	my $r = result_of(@trial);
	is($r->{code}, 0, 'all is well, for a user who cannot write') or diag $r->{out}, $r->{err};
	like("@{ $r->{advice} }", qr/3 keys imported in .*, [\d.]+ kB on disk/, '... with time and space');
	unlike($r->{out}, qr/PSYNC|REPLCONF|besides default/, '... and without its own commands and user');
	is_deeply(write_counts(), $counts, '... and Redis has run no write');

	$r = watched(sub { send_all('RENAME short other', 'COPY long longer') }, '--snapshot');
	findings_are($r->{warning}, 'only the copy of a large collection gets a warning', qr/COPY moves more than/);

	my $large = 'secret' x 3_000_000;
	send_all((map { [ 'SET', 'k' x (70_000 + $_), 'secret' ] } 1, 2), [ 'SET', 'session:secret', $large ],
		[ qw(XGROUP CREATE secret), 'secret' x 20_000, qw(0 MKSTREAM) ], 'SAVE');
	findings_are(trial($url, '--dump', "$redis_dir/dump.rdb")->{problem}, 'one problem for each kind of refused key',
		qr/2 keys, such as key "\*": its name/, qr/key "session:\*"/, qr/namely key "\*"/);
	spew("$redis_dir/cut.rdb", substr slurp("$redis_dir/dump.rdb"), 0, 300);
	like("@{ trial($url, '--dump', qq($redis_dir/cut.rdb))->{unchecked} }", qr/import has failed/, 'a damaged dump');
	forget();
};

subtest 'requests' => sub {
	send_all('XADD s 5-1 a secret', 'XGROUP CREATE s g 0', 'RPUSH l secret', 'SET n 1');
	my $r = watched(sub {
		send_all('XREADGROUP GROUP g c STREAMS s >', 'LSET l 0 secret', 'RENAME n m', 'BLPOP l 0', 'XADD s 6-1 a b',
			[ 'SET', "\"\\\n\0\xff ]", '' ], 'MULTI', 'INCR m', 'EXEC', 'CLIENT SETNAME a', 'FLUSHALL', 'SUBSCRIBE c');
	});
	findings_are($r->{problem}, 'errors for want of data are no problems');

	$r = watched(sub {
		send_all(('SETBIT b 4000000000 1') x 2, [ 'SET', 'k', 'secret' x 3_000_000, 'EX', 5 ], 'EXPIRE k 1 secret-1',
			[ qw(EXPIRE k 1), "secret\n2" x 50 ], 'MIGRATE 127.0.0.1 1 none 0 1', 'secret-name l 0',
			[ 'EVAL', 'redis.call("HSET", string.rep("k", 70000), "f", "secret")', 0 ], [ 'EVAL', 'secret secret', 0 ],
			[ 'XADD', 'k' x 70_000, qw(MAXLEN ~ 5 * f secret) ]);
	});
	findings_are($r->{problem}, 'one problem for each refusal', qr/\(127.0.0.1\): kvd refuses SETBIT: .*\(2 requests/,
		qr/SET: the request is too large.*with EX\)/, qr/EXPIRE: ERR Unsupported option \(2 requests/,
		qr/no command MIGRATE.*lately for 127.0.0.1/, qr/has renamed/, qr/refuses HSET/, qr/refuses EVAL/,
		qr/refuses XADD.*with MAXLEN\)/);

	forget();
	my @megabytes = map { [ 'SET', "k$_", 'secret' x 170_000 ] } 1 .. 20;
	$r = watched(sub {
		send_all('MULTI', (@megabytes) x 2, 'EXEC', 'MULTI', @megabytes[ 1 .. 3 ], 'EXEC',
			[ 'EVAL', 'for i = 1, 70000 do redis.call("SET", "k" .. i, "secret") end', 0 ],
			'GEOADD g 37.7749 -122.4194 home', 'MULTI', 'SUBSCRIBE c', 'EXEC');
	});
	findings_are($r->{problem}, '... also of a whole transaction', qr/a transaction of this size.*\(1 req/,
		qr/SUBSCRIBE inside MULTI/, qr/refuses GEOADD: \D*\(1 request\)/);
	forget();
};

subtest 'commands and options of newer servers' => sub {
	my @tried = (
		[ 'BITOP DIFF d a b', 'option DIFF' ], [ 'BITOP ONE d a b', 'option ONE' ],
		[ 'HSETEX h NX FIELDS 1 f secret', 'option NX' ],
		[ 'XREADGROUP GROUP g c CLAIM 5 STREAMS s >', 'option CLAIM' ],
		[ 'ZUNION 1 z AGGREGATE COUNT', 'option COUNT' ], [ 'ARSET array 1 secret', 'command ARSET' ],
		[ 'XADD s IDMP p i * a secret', 'option IDMP' ],
		[ 'GEOSEARCH g BYPOLYGON 3 0 0 1 1 1 0', 'option BYPOLYGON' ],
		[ 'VCARD v', 'command VCARD' ], [ 'CLIENT CAPA redirect', 'command CLIENT CAPA' ],
	);
	send_all('XGROUP CREATE s g 0 MKSTREAM');
	@tried = grep { (send_all($_->[0]))[0] !~ /\A-/ } @tried or plan skip_all => 'this Redis has none';
	findings_are(watched(sub { send_all(map { $_->[0] } @tried) })->{problem}, 'one problem each of ' . @tried,
		map {qr/has no $_->[1]\b/} @tried);
	forget();
};

# A pause after each answer keeps the requests of a lone writer apart, however fast this machine is.
sub write_alone
{
	my ($c) = @_;
	$c->call('SET', "k$_", 'secret'), sleep 0.0001 for 1 .. WRITES;
	return;
}

subtest 'syncs' => sub {
	local $ENV{KVD_TEST_SYNC_DELAY} = test_dir() . '/delay';
	spew($ENV{KVD_TEST_SYNC_DELAY}, SYNC_MS);
	my %c = map { ($_ => Kvd::Redis->new($port)) } qw(alone pipelines transactions reader);
	$c{$_}->call(qw(CLIENT SETNAME), $_) for keys %c;
	my $load = sub {
		my @sets = map { [ 'SET', "k$_", 'secret' ] } 1 .. 100;
		write_alone($c{alone});
		$c{pipelines}->ask(@sets) for 1 .. 40;
		$c{transactions}->ask(['MULTI'], (@sets) x 20, ['EXEC']) for 1, 2;
		$c{reader}->call(qw(GET k1)) for 1 .. WRITES;
	};
	my $r = watched($load);
	findings_are($r->{warning}, 'only the lone writer is slowed down', qr/^syncs \(127.0.0.1, alone\): 1 connection/);
	my ($rate) = "@{ $r->{warning} }" =~ /at most (\d+)$/;
	cmp_ok($rate, '<=', 1000 / SYNC_MS, '... to what the disk allows');
	my @job = (['MULTI'], ([qw(SET k secret)]) x 8, ['EXEC']);
	findings_are(watched(sub { $c{transactions}->ask(@job), sleep 0.0001 for 1 .. WRITES })->{warning},
		'a transaction is no pipeline', qr/^syncs \(127.0.0.1, transactions\)/);
	unlink $ENV{KVD_TEST_SYNC_DELAY};
	my $deferred = watched($load, qw(--for launcher))->{out};
	unlike($deferred, qr/syncs/, 'the launcher does not wait');
	like($deferred, qr/add appendfsync everysec to redis.conf/, '... if redis.conf says so');
	send_all('CONFIG SET appendfsync always');
	like(watched($load, qw(--for launcher))->{out}, qr/"syncs"/, '... unless appendfsync is always');
	forget();
};

subtest 'the end of a watch' => sub {
	send_all('CONFIG SET lua-time-limit 600000');
	my @trial = start_watching();
	my $busy = Kvd::Redis->new($port);
	$busy->call('PING');    # Redis has accepted it, and so reads its script before the trial's next request
	$busy->send_bytes(Kvd::Redis::encoded('EVAL', 'for i = 1, 1e8 do end redis.call("SET", ("k"):rep(70000), 1)', 0));
	kill 'INT', $trial[0];
	like("@{ result_of(@trial)->{problem} }", qr/SET/, 'a request that is under way is checked');
	$busy->answer;
	@trial = start_watching();
	$busy->call('EVAL', 'for i = 1, 100000 do redis.call("PING") end', 0);
	like(result_of(@trial)->{out}, qr/the watch ended after/, 'the report says if the recording was full');
	forget();
};

subtest 'failures' => sub {
	my $fails = sub {
		my ($code, $message, @arguments) = @_;
		my $r = trial(@arguments);
		return like("$r->{code} $r->{out}$r->{err}", qr/\A$code kvctl: trial: .*$message/, $message);
	};
	$fails->(2, 'name a running Redis', 'redis:/trial:secret@127.0.0.1');
	$fails->(2, 'write the server as', 'redis://trial:secret@127.0.0.1:port');
	$fails->(3, 'refused', 'redis://127.0.0.1:' . keep_port());
	$fails->(4, 'WRONGPASS', "redis://trial:secret-wrong\@127.0.0.1:$port");
	$fails->(2, 'cannot read', $url, '--dump', "$work/none");
	$fails->(2, 'cluster or launcher', $url, qw(--for redis));

	$redis->call(qw(ACL SETUSER nobody on >secret));
	my $r = trial("redis://nobody:secret\@127.0.0.1:$port", qw(--watch 1s --snapshot));
	is($r->{code}, 4, 'a denied step has not passed');
	like(join("\n", @{ $r->{unchecked} }), qr/^$_ .*NOPERM.* command\b/m,
		"... $_") for qw(commands settings data requests);

	my @trial = start_watching();
	$redis->call(qw(CLIENT KILL USER trial));
	$r = result_of(@trial);
	like("@{ $r->{unchecked} }", qr/MONITOR was lost: Redis at \S+ has closed/, 'a lost connection');
};

subtest 'nothing stays' => sub {
	is(leftovers(), '', 'after all those trials');
	for my $signal (qw(TERM KILL)) {
		my @trial = start_watching();
		my ($server) = slurp(glob "$work/*/postmaster.pid") =~ /(\d+)/;
		kill $signal, $trial[0];
		result_of(@trial);
		ok(eval { poll_until(sub { leftovers() eq '' && !Kvd::Test::is_alive($server) }, 60, 'the end') },
			"after SIG$signal");
	}
};

subtest 'a long script' => sub {
	my $waits = 'local stop = redis.call("TIME")[1] + 7 while redis.call("TIME")[1] + 0 < stop do end return "secret"';
	forget();
	my $before = trial($url);
	is(scalar(grep {/^scripts/} @{ $before->{advice} }), 0, 'short scripts are no finding');
	send_all([ EVAL => $waits, 0 ]);
	send_all('ACL SETUSER trial -slowlog');
	like("@{ trial($url)->{advice} }", qr/a script has run for .*script_timeout/, 'the statistics show a long one');
	send_all('ACL SETUSER trial +slowlog|get', ([ EVAL => 'return 1', 0 ]) x 20);
	my $r = trial($url);
	like("@{ $r->{advice} }", qr/a script has run for/, '... and the slow log, among short ones');
	is($r->{code}, $before->{code}, '... which changes no exit code');
	send_all('SLOWLOG RESET', 'CONFIG RESETSTAT');
};

SKIP: {
	skip 'there are no pseudo terminals', 2 if !has_terminal();
	my $r = on_terminal({}, kvd_bin('kvctl'), 'trial', $url, '--work-dir', $work, qw(--snapshot --watch 200ms));
	$all_output .= $r->{screen};
	like($r->{screen}, qr/imported: .*watched: .*0 problems.*does not run Lua code/s, 'progress on a terminal');
	$r = on_terminal({}, 'sh', '-c', 'stty cols 80; exec "$@"', 'sh', kvd_bin('kvctl'), 'trial',
		"redis://nobody:secret\@127.0.0.1:$port", '--work-dir', $work);
	unlike($r->{screen}, qr/\S Run\b/, 'in a narrow window, each fix begins a line');
}
unlike($all_output, qr/secret/i, 'no output has a value or a password');
done_testing;
