#!/usr/bin/perl
#
# large_writes.t - a write of several records is all there or not at all, wherever it is stopped (rules V1 to V8).
#
# Why so: the bounds are scaled down, and stop points hold the writer between its records.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use Kvd::Large;
use Kvd::Redis;
use Kvd::Test;

plan skip_all => 'kvd was built without Lua' if !has_lua();

# The port stays, because a new one would be logged after each restart, and that record would interrupt a large write.
my $node = Kvd::Test->new->init(port => keep_port(), memtable_size => '32MB', stuck_timeout => '10min')->start;
wait_for_channels($node);
await_first_members($node);
my $c = Kvd::Redis->new($node->port);

sub metric { my ($name) = @_; return $node->client->stats($name)->{$name} }
sub send_on_new { my $new = Kvd::Redis->new($node->port); $new->send_bytes(Kvd::Redis::encoded(@_)); return $new }
sub answer_of { my ($held) = @_; $held->{point}->release; return value_of($held->{client}->answer) }
sub set_config { my (@setting) = @_; return $node->kvctl(qw(config set), @setting)->{code} == 0 || die "@setting\n" }

sub crash
{
	my $old = $c->socket;
	$node->kill9('postmaster');
	sysread $old, my $nothing, 1;
	$c = Kvd::Redis->new($node->start->port);
	return;
}

sub hold_after_flush
{
	$node->kvctl('checkpoint');
	my $freezes = metric('memtable.freezes');
	my $held = hold_large_write($node, chain_end => large_write(SPILLS));
	poll_until(sub { metric('memtable.freezes') >= $freezes + 2 && metric('memtable.frozen') == 0 }, 120, 'a flush');
	return $held;
}

subtest 'readers and other writers' => sub {
	is($c->call(large_write()), 1, 'a script changes more keys than a record has');
	is_deeply([ chains($node) ], [ 1, 0 ], '... as a chain');
	my $held = hold_after_flush();
	is(state_of($c), 1, 'a reader sees nothing of an unfinished write');
	is($c->call('DBSIZE'), KEYS, '... and does not count its keys');
	my $other = send_on_new(qw(SET other 1));
	is(answer_of($held), 2, 'the write ends');
	is($other->answer, "+OK\r\n", '... and then one that had to wait');
	is(state_of($c) . ' ' . $c->call('DBSIZE'), '2 ' . (2 * KEYS + 1), 'all of it is there');
	is((chains($node))[1], 0, 'nothing has interrupted it');
	crash();
	is(state_of($c) . ' ' . $c->call(qw(STRLEN filler:1)), '2 ' . SPILLS, '... also after a crash');
};

subtest 'a crash in the middle' => sub {
	my $held = hold_after_flush();
	crash();
	$held->{point}->release;
	is(state_of($c), 2, 'a start has nothing of an unfinished write, although tables of it were written');
	$node->kvctl(qw(checkpoint --compact));
	is(state_of($c), 2, '... also after a compaction');
};

subtest 'its backend is killed' => sub {
	my $held = hold_large_write($node, chain => large_write());
	$held->{point}->advance;
	kill 'KILL', $held->{point}->pid;
	is(eval { $c->call(qw(SET other 2)) }, 'OK', 'other writes continue after the writer has died');
	$held->{point}->release;
	is(state_of($c), 2, 'the records of a dead writer are void');
	is(metric('node.restarts'), 0, 'the node has not restarted');
};

subtest 'its backend stops' => sub {
	my $held = hold_large_write($node, chain => large_write());
	set_config(stuck_timeout => '3s');
	is($c->call(qw(SET other 3)), 'OK', 'other writes continue after stuck_timeout');
	set_config(stuck_timeout => '10min');
	is(state_of($c), 2, '... and see nothing of it');
	is(answer_of($held) . ' ' . state_of($c), '3 3', 'it runs again, and takes effect once');
};

# The turn would keep other writers away. So these have passed it before the script begins.
subtest 'conflicts' => sub {
	my $race = sub {
		my ($write, @script) = @_;
		$c->call(SCRIPT => 'LOAD', $script[1]);
		my $early = Kvd::StopPoint->new(insert => 'any');
		my $writer = $node->client;
		$writer->request($Kvd::Proto::CMD{PUT}, Kvd::Proto::put_payload(@$write));
		$early->wait_held;
		my $held = hold_large_write($node, chain_start => @script);
		$early->release;
		poll_until(sub { ($c->call(GET => $write->[0]) // '') eq $write->[1] });
		return answer_of($held);
	};
	is($race->([ 'big:' . KEYS, 70 ], large_write()), 71, 'a write just before the first record is not lost');
	is($race->([ 'big:' . KEYS . ':b', 1 ], each_key("n = n + redis.call('DEL', key, key .. ':a', key .. ':b')")),
		KEYS + 1, 'nor is one of a key that the script has found absent');
	is($race->([ 'listed:new', 1 ],
		each_key("n = i > 1 and n or #redis.call('KEYS', 'listed:*'); redis.call('SET', key, 1)")), 1,
		'nor is a new key among those that the script has listed');

	my @script = each_key("n = redis.call('GET', 'doomed:1') or 0; redis.call('SET', key, n)");
	$c->ask([qw(SET doomed:1 5)], [ SCRIPT => 'LOAD', $script[1] ]);
	my ($early, $writer) = (Kvd::StopPoint->new(insert => 'any'), $node->client);
	$writer->request($Kvd::Proto::CMD{BATCH},
		Kvd::Proto::batch_payload([ Kvd::Proto::op(kind => 'delete_range', key => 'doomed:', value => 'doomed;') ]));
	$early->wait_held;
	my $held = hold_large_write($node, chain_start => @script);
	$early->release;
	poll_until(sub { !$c->call(qw(EXISTS doomed:1)) });
	is(answer_of($held), 0, 'nor is the deletion of a range with a key that the script has read');
};

subtest 'keys that expire all the time' => sub {
	$c->call(EVAL => "for i = 1, 3000 do redis.call('SET', 'ttl:' .. i, 1, 'PX', 1000 + i * 20) end", 0);
	my $held = hold_large_write($node, transaction => EVAL => <<'END', 0);
local n = 0
for i = 1, 3000 do n = n + redis.call('PERSIST', 'ttl:' .. i) end
local time = redis.call('TIME')
redis.call('SET', 'soon', 1, 'PXAT', time[1] * 1000 + math.floor(time[2] / 1000) + 5)
assert(redis.call('EXISTS', 'soon') == 1, 'TIME is behind the clock of deadlines')
return n
END
	my $live = sub { $c->call(EXISTS => map {"ttl:$_"} 1 .. 3000) };
	my $before = $live->();
	poll_until(sub { $live->() < $before }, 60, 'a key to expire');
	my $left = $live->();
	$held->{point}->release;
	poll_until(sub { $live->(); IO::Select->new($held->{client}->socket)->can_read(0) }, 120, 'the script');
	my $saved = answer_of($held);
	like($saved, qr/\A\d+\z/, 'the script ends');
	is($live->(), $saved, '... and has changed the keys that it says');
	cmp_ok($saved, '<=', $left, '... but none that a reader has seen as expired');
};

subtest 'a lock that expires during a long script' => sub {
	my $outlast = sub {
		my ($action, @meanwhile) = @_;
		my $script = "if redis.call('GET', 'lock') ~= 'mine' then return 'lost' end $action "
			. (each_key("n = n + 1; redis.call('SET', 'locked:' .. i, 1)"))[1];
		$c->call(SCRIPT => 'LOAD', $script);
		my $held;
		for my $ttl (2, 8, 30) {    # the script has to begin before they expire
			answer_of($held) if $held;
			$c->call(SET => @$_, EX => $ttl) for [qw(rate 1)], [qw(lock mine)];
			$held = hold_large_write($node, transaction => EVAL => $script, 0);
			last if $c->call(qw(EXISTS rate lock)) == 2;
		}
		my $until = Kvd::Test::now() + 2.1;
		poll_until(sub { Kvd::Test::now() > $until && !$c->call(qw(EXISTS lock)) }, 120);
		$c->call(@meanwhile) if @meanwhile;
		return answer_of($held);
	};
	is($outlast->("redis.call('DEL', 'lock'); redis.call('INCR', 'rate')"), KEYS, 'a script outlasts its lock');
	is($c->call(qw(EXISTS lock rate)), 0, '... and what has expired stays so');
	is($outlast->("redis.call('PEXPIRE', 'lock', 900000)"), 'lost', 'it cannot prolong the lock');
	is($outlast->("redis.call('SET', 'lock', 'mine', 'EX', 900)"), 'lost', 'it cannot renew it with SET');
	is($outlast->("redis.call('DEL', 'lock')", qw(SET lock other NX)), 'lost', 'nor does it overlook a new holder');
	is($c->call(qw(GETDEL lock)), 'other', '... who keeps the lock');
};

subtest 'leases' => sub {
	my ($lease) = $node->kvctl(qw(lease grant 10s))->{out} =~ /([0-9a-f]{16})/;
	my $held = hold_large_write($node, chain_end => large_write());
	my $until = Kvd::Test::now() + 10.5;
	poll_until(sub { Kvd::Test::now() > $until });
	answer_of($held);
	is($node->kvctl(qw(lease keep --once), $lease)->{code}, 0, 'a lease outlives the time without renewals');
};

subtest 'other commands' => sub {
	my ($before) = chains($node);
	my $exec = value_of(($c->ask(['MULTI'], (map { [ INCR => "big:$_" ] } 1 .. KEYS), ['EXEC']))[-1]);
	is_deeply($exec, [ (2) x KEYS ], 'MULTI');
	my @expire = each_key("n = n + redis.call('EXPIRE', 'filler:' .. i, 5000)");
	set_config(command_memory => '24MB');
	like($c->call(@expire), qr/whose TTLs it changes.*command_memory/, 'a new TTL counts with its value');
	set_config(command_memory => '1GB');
	$node->kvctl('checkpoint');
	my ($stats, $freezes) = ($node->client, metric('memtable.freezes'));
	my $held = hold_large_write($node, chain_end => @expire);
	my $m = $stats->stats('memtable.');
	ok($m->{'memtable.freezes'} >= $freezes + 2 || $m->{'memtable.active_bytes'} > KEYS * SPILLS / 2,
		'most values are copied before the last record, for which reads wait');
	is(answer_of($held), KEYS, 'EXPIRE of 40 MB of values');
	ok($c->call(qw(TTL filler:9)) > 0 && $c->call(qw(GET filler:9)) eq 'f' x SPILLS, '... which stay');
	is($c->call(EVAL => "redis.call('FLUSHDB'); " . (large_write())[1], 0), 1, 'a flush, and then many writes');
	is($c->call(qw(SWAPDB 0 1)) . ' ' . $c->call('DBSIZE'), 'OK 0', 'SWAPDB');
	$c->call(qw(SWAPDB 0 1));
	is(state_of($c) . ' ' . $c->call('DBSIZE'), '1 ' . KEYS, '... and back');
	is((chains($node))[0], $before + 5, 'each was a chain');
};

# The second one has to meet the held log, which a busy machine may need several tries for.
subtest 'two large writes leave a gap for other writers' => sub {
	my $gap = sub {
		my @scripts = map { [ each_key("redis.call('SET', '$_' .. key, 1)") ] } qw(one: two:);
		$c->call(SCRIPT => 'LOAD', $_->[1]) for @scripts;
		my $second = hold_large_write($node, chain_start => @{ $scripts[1] });
		my $first = hold_large_write($node, chain_end => @{ $scripts[0] });
		my $other = send_on_new(qw(SET between 1));
		$second->{point}->release;
		my $until = Kvd::Test::now() + 0.5;
		poll_until(sub { Kvd::Test::now() > $until });
		answer_of($first);
		$_->answer for $other, $second->{client};
		return $node->client->get('between')->{version} < $node->client->get('two:big:1')->{version};
	};
	my $in_a_row = 0;
	for (1 .. 20) { last if ($in_a_row = $gap->() ? $in_a_row + 1 : 0) == 4 }
	is($in_a_row, 4, 'a waiting SET comes before the second one');
};

subtest 'refusals' => sub {
	set_config(command_memory => '8MB');
	like($c->call(large_write(SPILLS)), qr/command_memory/, 'too little memory');
	set_config(command_memory => '1GB');
	is($node->kvctl(qw(limit set filler: --quota 1MB))->{code}, 0, 'a quota');
	like($c->call(large_write(10_000)), qr/quota for the prefix "filler:".*raise the limit/, '... that is too small');
	is(state_of($c), 1, 'nothing was written');
	is($c->call(large_write(1000)), 2, 'what fits is');
	set_config(disk_reserve => '1000000GB');
	poll_until(sub { $c->call(qw(SET other 1)) ne 'OK' });
	like($c->call(large_write()), qr/free space/, 'a full disk');
	is($c->call(each_key("n = n + redis.call('DEL', key)")), KEYS, '... still takes deletions');
};

$node->stop;
is(run_command(kvd_bin('kvd'), '--check', '-D', $node->dir)->{code}, 0, 'kvd --check accepts the directory');
done_testing;
