#!/usr/bin/perl
#
# info_numbers.t - the numbers of INFO follow what happens.
#
# Why so: a constant looks like a healthy server. So each field is read, its cause is made, and it is read again.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Time::HiRes qw(time);
use Kvd::Damage;
use Kvd::Redis;
use Kvd::Test;

my $node = Kvd::Test->new('main')->init(history_retention => '1s')->start;
my $c = Kvd::Redis->new($node->port);

sub info { return { $c->call('INFO', @_) =~ /^(\w+):(.*)\r$/mg } }
sub database { return { (info('keyspace')->{"db$_[0]"} // '') =~ /(\w+)=(\d+)/g } }
sub near { my ($got, $wanted, $by, $name) = @_; return ok(abs($got - $wanted) <= $by, $name) || diag("got $got") }

subtest 'log buffers count as far as they are used' => sub {
	my $roomy = Kvd::Test->new('roomy')->init(wal_buffers => '512MB')->start;
	my ($used) = Kvd::Redis->new($roomy->port)->call(qw(INFO memory)) =~ /^used_memory:(\d+)/m;
	cmp_ok($used, '<', 512 << 20, 'an empty node uses less than their size');
	$roomy->stop;
};

subtest 'keys with a TTL' => sub {
	$c->ask([qw(SET plain v)], [qw(SET a v EX 1000)], [qw(HSET h f v)], [qw(EXPIRE h 3000)]);
	my $db = database(0);
	is("$db->{keys} $db->{expires}", '3 2', 'they are counted, collections included');
	near($db->{avg_ttl}, 2_000_000, 100_000, '... with their mean TTL');
	$c->ask([qw(PERSIST a)], [qw(DEL h)]);
	is_deeply(database(0), { keys => 2, expires => 0, avg_ttl => 0 }, 'old versions do not count');
};

subtest 'expired keys' => sub {
	is(info('stats')->{expired_keys}, 0, 'none at first');
	$c->ask([qw(MULTI)], [qw(SET renewed v PX 20)], [qw(SET renewed v)], [qw(EXEC)], [qw(SET short1 v PX 20)],
		[qw(SELECT 3)], [qw(SET short2 v PX 20)], [qw(SELECT 0)]);
	poll_until(sub { !database(3)->{keys} }, 30, 'the keys to expire');
	is(info('stats')->{expired_keys}, 2, 'they count in all databases, although nobody has read them');
	$node->kvctl(qw(checkpoint --compact));
	is(info('stats')->{expired_keys}, 2, '... and only once');
	$c->call(qw(SET unseen v PX 20));
	poll_until(sub { !$c->call(qw(EXISTS unseen)) }, 30, 'the key to expire');
	$node->kvctl(qw(checkpoint --compact));
	is(info('stats')->{expired_keys}, 3, 'a key counts that compaction has removed before anybody asked');
};

subtest 'too many keys to count' => sub {
	my $before = info(qw(memory persistence cpu stats));
	my $line = sub { my ($from, $to, $ttl) = @_; join '', map {qq({"key":"k$_","value":""$ttl}\n)} $from .. $to };
	my $r = $node->kvctl({ stdin => $line->(100_000, 299_999, '') . $line->(300_000, 399_999, ',"ttl_ms":3000000') },
		qw(load --format json));
	is($r->{code}, 0, 'they are loaded') or diag $r->{err};
	my $loaded = info('memory');
	SKIP: {
		skip 'sanitizers need memory of their own', 1 if kvd_bin('kvd') =~ /address|thread/;
		cmp_ok($loaded->{used_memory}, '>', $before->{used_memory} + 3e6, 'used_memory grows');
	}
	cmp_ok($loaded->{used_memory_rss}, '>=', $node->client->stats('memory.')->{'memory.mapped'} / 10, 'resident');
	$node->kvctl('checkpoint');
	my $db = database(0);
	near($db->{expires}, 100_000, 10_000, 'those with a TTL are estimated, although they sort last');
	near($db->{avg_ttl}, 3_000_000, 1_000_000, '... and so is their TTL');
	my $after = info(qw(memory persistence));
	cmp_ok($after->{used_memory_peak}, '>=', $loaded->{used_memory}, 'the peak stays');
	cmp_ok($after->{kvd_disk_used}, '>', $before->{kvd_disk_used} + 1e6, 'the disk fills');
	is($after->{kvd_disk_needed} > 0 && $after->{kvd_disk_free} > $after->{kvd_disk_needed}, 1, '... and has room');
	SKIP: {
		skip 'only Linux tells the CPU time', 1 if $^O ne 'linux';
		ok(poll_until(sub { info('cpu')->{used_cpu_user} > $before->{used_cpu_user} }), 'CPU time grows');
	}
	my $expired = info('stats')->{expired_keys};
	$node->kvctl({ stdin => $line->(400_000, 449_999, ',"ttl_ms":1') }, qw(load --format json));
	poll_until(sub { !$c->call(qw(EXISTS k449999)) }, 30, 'the keys to expire');
	near(info('stats')->{expired_keys} - $expired, 50_000, 20_000, 'expired keys are estimated');
	$c->call('FLUSHALL');
};

subtest 'requests a second' => sub {
	my ($sent, $rate) = (0, 0);
	poll_until(sub {
		$c->ask(map { [qw(GET k)] } 1 .. 200);
		$sent += 201;
		return ($rate = info('stats')->{instantaneous_ops_per_sec}) >= 200 && $rate <= $sent;
	}, 30, 'a rate');
	pass('they are counted');
	ok(poll_until(sub { info('stats')->{instantaneous_ops_per_sec} < 200 }), '... and fall again');
};

subtest 'errors of scripts' => sub {
	plan skip_all => 'kvd was built without Lua' if !has_lua($c);
	$c->ask([qw(CONFIG RESETSTAT)], [qw(SET text v)]);
	my $before = info('stats')->{total_error_replies};
	$c->call('EVAL', $_, 0)
		for q(return redis.error_reply('MINE no')), q(return {err = 'MINE again'}), q(error('broken')),
		q(return redis.call('lpop', 'text')), q(return redis.pcall('lpop', 'text')), q(return 1);
	is_deeply(info('errorstats'),
		{ errorstat_MINE => 'count=2', errorstat_ERR => 'count=1', errorstat_WRONGTYPE => 'count=2' },
		'each counts once');
	$node->client->get('absent');
	is(info('stats')->{total_error_replies} - $before, 5, '... also in the sum, where an absent key is no error');
};

subtest 'backups and a full disk' => sub {
	my $info = info(qw(server persistence));
	near($info->{rdb_last_save_time}, $info->{server_time_usec} / 1e6 - $info->{uptime_in_seconds}, 2,
		'without a backup, the last save is the start');
	{
		local $ENV{KVD_TEST_CLOCK_OFFSET_MS} = -3 * 86400_000;
		is($node->kvctl('backup', test_dir() . '/backups')->{code}, 0, 'a backup, three days ago');
	}
	ok(poll_until(sub { info('persistence')->{rdb_last_save_time} < time - 2 * 86400 }), '... is the last save');
	$node->kvctl(qw(config set disk_reserve 1000TB));
	ok(poll_until(sub { info('persistence')->{rdb_last_bgsave_status} eq 'err' }), 'a full disk is an error');
};
is($node->stop, 0, 'stop');

subtest 'connections' => sub {
	$node = Kvd::Test->new('small')->init(max_connections => 4)->start;
	$c = Kvd::Redis->new($node->port);
	my $before = info('stats');
	is($before->{rejected_connections}, 0, 'none was refused');
	my @more = map { my $more = Kvd::Redis->new($node->port); [ $more, $more->call('PING') ] } 1 .. 6;
	my $refused = grep { $_->[1] =~ /max number of clients/ } @more;
	cmp_ok($refused, '>=', 3, 'some are refused');
	my $after = info('stats');
	is($after->{rejected_connections}, $refused, '... and counted');
	is($after->{total_connections_received} - $before->{total_connections_received}, 6, 'all were received');
	is($node->stop, 0, 'stop');
};

subtest 'a damaged table' => sub {
	$node = Kvd::Test->new('damaged')->init->start;
	$c = Kvd::Redis->new($node->port);
	damage_table($node, 'k');
	my $info = info();
	is($info->{role}, 'master', 'INFO answers');
	is_deeply([ grep { exists $info->{$_} } qw(db0 expired_keys) ], [], '... without what it cannot count');
};
done_testing;
