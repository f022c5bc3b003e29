#!/usr/bin/perl
#
# runaway.t - a script that gets nowhere holds up nobody, and CLIENT KILL ends it; a close ends none that writes.
#
# Why so: only the default script_timeout grows, so the loops run side by side. A script that has
# to stay says so in the log, and then spins until its time or the test ends it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use IO::Select;
use Socket ();
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Test;

plan skip_all => 'kvd was built without Lua' if !has_lua();

$ENV{KVD_TEST_BOUNDS_SHIFT} = 4;
$ENV{KVD_TEST_TYPE_LIMITS} = '4,64,64,4,8,50000';
my $node = Kvd::Test->new->init->start;
wait_for_channels($node);
my $c = Kvd::Redis->new($node->port);

sub has_answer { my ($on, $seconds) = @_; return scalar IO::Select->new($on->socket)->can_read($seconds) }

sub start
{
	my ($text, $on) = @_;
	$on //= Kvd::Redis->new($node->port);
	$on->send_bytes(Kvd::Redis::encoded(EVAL => "local call = redis.call $text", 0));
	return $on;
}

sub start_until_logged
{
	my ($text, $on) = @_;
	my $from = $node->log_size;
	$on = start($text =~ s/LOG/redis.log(redis.LOG_WARNING, 'it is there')/r, $on);
	poll_until(sub { $node->log($from) =~ /it is there/ }, 60, 'the script');
	return $on;
}

say_why('loops that get nowhere');
$c->call(RPUSH => list => 1 .. 12);
$c->call(SADD => set => map {"m$_"} 1 .. 300);
$c->call($_->[0], $_->[1], map { ($_, $_) } 1 .. 12) for [qw(HSET hash)], [qw(ZADD zset)];
my %loop = (
	'a list turns round' => "call('rpoplpush', 'list', 'list')",
	'members of a set' => "call('sadd', 'set', 'n' .. i) call('srem', 'set', 'n' .. i)",
	'fields of a hash' => "call('hset', 'hash', 'n' .. i, i) call('hdel', 'hash', 'n' .. i)",
	'members of a sorted set' => "call('zadd', 'zset', i, 'n' .. i) call('zrem', 'zset', 'n' .. i)",
	'entries of a stream' => "call('xadd', 'stream', 'maxlen', 10, '*', 'f', i)",
	'whole lists' => "call('rpush', 'own', 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12) call('del', 'own')",
	'strings' => "call('set', 'temporary:' .. i, i) call('del', 'temporary:' .. i)");
my %running = map { ($_ => start_until_logged("for i = 1, math.huge do $loop{$_} if i == 3000 then LOG end "
			. 'for j = 1, 2000 do end end')) } keys %loop;
sub runs_script { return $c->call(qw(CLIENT LIST)) =~ / cmd=eval / }
$c->call(qw(CLIENT KILL ID), $_) for $c->call(qw(CLIENT LIST)) =~ /^id=(\d+) .* cmd=eval /mg;
ok(eval { poll_until(sub { !runs_script() }, 60) }, 'each kind ends when its client is killed')
	or $c->call(qw(SCRIPT KILL));

# A script that has written, and then reads a long list, takes its lock within 100 ms. os.clock() is its processor time.
$c->call(RPUSH => jobs => ('x' x 100) x 500);
my $turns = start_until_logged(<<'END');
local began, logs = os.clock(), true
if call('exists', 'jobs:late') == 1 then return call('set', 'jobs:done', 1) and 'seen' end
call('set', 'jobs:busy', 1) call('lrange', 'jobs', 0, -1)
for i = 1, 2000 do call('set', 't' .. i, 1) call('del', 't' .. i) end
while os.clock() < began + 7 do
	call('rpoplpush', 'list', 'list') for j = 1, 4000 do end
	if logs and os.clock() > began + 0.25 then logs = false LOG end
end
return 'unseen'
END
is($c->call(qw(SET jobs:late seen)), 'OK', 'another client writes a key that such a loop has read');
is(has_answer($turns, scaled_timeout(120)) && $turns->answer, "\$4\r\nseen\r\n",
	'... the loop gives up its lock for that, outlasts the default time, and is finished');

say_why('work on stored elements counts, although it leaves nothing');
$c->call(HSET => work => map { ($_, 'new') } 1 .. 5000);
my $pops = "for i = 1, 5000 do call('hset', 'work', i, 'seen') call('hdel', 'work', i) for j = 1, 1e4 do end end";
like(start("$pops while true do end")->answer, qr/It got more time/, 'such a script gets more time');

say_why('a loop that invents keys');
# With this timeout, a script is still there however late the test looks.
$node->kvctl(qw(config set script_timeout 2min));
poll_until(sub { $node->kvctl(qw(config get script_timeout))->{out} =~ /2min/ }, 30, 'the setting');
my $script;

sub writes_beside_script
{
	my ($key, $name) = @_;
	my $writer = Kvd::Redis->new($node->port);
	$writer->send_bytes(Kvd::Redis::encoded(SET => $key, 1));
	ok(has_answer($writer, scaled_timeout(20)) && $writer->answer eq "+OK\r\n" && !has_answer($script, 0), $name);
	return;
}

# A script can be killed only after it has run for a moment.
sub kill_script
{
	poll_until(sub { $c->call(qw(SCRIPT KILL)) eq 'OK' }, 60, 'SCRIPT KILL');
	return $script->answer;
}

$script = start_until_logged("for i = 1, 20000 do call('incr', 'user:' .. i) end LOG while true do end");
writes_beside_script('user:other', 'another client writes within its prefix');
kill_script();

$c->call(MSET => map { ("old:$_", 1) } 1 .. 1000);
$script = start_until_logged("for i = 1, 20000 do call('incr', 'old:' .. i) end LOG while true do end");
writes_beside_script('old:other', '... also if the loop has first passed keys that exist');
kill_script();

# The loop looks for conflicts whenever its keys have doubled, and then starts again.
$script = start_until_logged(
	"for i = 1, math.huge do call('incr', 'user:' .. i) if i == 6000 then LOG end for j = 1, 5000 do end end");
my $from = $node->log_size;
writes_beside_script('user:5', 'another client writes a key that the loop has read');
poll_until(sub { $node->log($from) =~ /it is there/ }, 100, 'the next attempt');
writes_beside_script('user:other', '... and after that conflict, others still write within its prefix');
writes_beside_script('user:6', '... and other keys that it has read');
my $again = Kvd::Redis->new($node->port);
$again->send_bytes(Kvd::Redis::encoded(qw(SET user:5 2)));
ok(!has_answer($again, 0.3), '... but the key of the conflict is locked');
kill_script();
$again->answer;

$from = $node->log_size;
$script = start("redis.log(redis.LOG_WARNING, 'an attempt') for i = 1, 20000 do call('incr', 'new:' .. i) "
		. 'for j = 1, 1000 do end end return 1');
my @writers;
until (has_answer($script, 0.005)) {
	next if @writers >= (() = $node->log($from) =~ /an attempt/g);
	push @writers, Kvd::Redis->new($node->port);
	$writers[-1]->send_bytes(Kvd::Redis::encoded(SET => 'new:' . @writers, 1));
}
is($script->answer, ":1\r\n", 'a script that invents keys finishes, although each attempt meets another write');
$_->answer for @writers;

say_why('a client leaves');
# os.clock() is the processor time of the backend.
my $spin = 'local stop = os.clock() + 1.5 while os.clock() < stop do end';
my $keys_and_spin = sub { "for i = 1, 3000 do call('set', '$_[0]:' .. i, 1) end for i = 1, 3e6 do end LOG $spin" };
my $victim = Kvd::Redis->new($node->port);
my $ended_runs = sub { $node->client->stats->{'script.run'} };
for my $way ('a close', 'a reset') {
	my $name = $way =~ tr/ //dr;
	$script = start_until_logged($keys_and_spin->($name));
	setsockopt $script->socket, Socket::SOL_SOCKET(), Socket::SO_LINGER(), pack 'ii', 1, 0 if $way eq 'a reset';
	close $script->socket;
	ok(eval { poll_until(sub { $c->call(EXISTS => "$name:3000") }, 40) }, "after $way, the script is finished");
}

my $id = $victim->call(qw(CLIENT ID));
start_until_logged($keys_and_spin->('killed') . ' while true do end', $victim);
my $runs = $ended_runs->();
$c->call(qw(CLIENT KILL ID), $id);
ok(eval { poll_until(sub { $ended_runs->() > $runs }, 30) }, 'CLIENT KILL ends it');
is($c->call(qw(EXISTS killed:1)), 0, '... without an effect');

start_until_logged($keys_and_spin->('stopped') . ' while true do end');
is($node->stop, 0, 'so does a stop of the server');

say_why('a client leaves a follower');
my $cluster = Kvd::Cluster->new(nodes => 2, steady => 1, election => 5000, proxy => 0);
$_->{settings}{script_timeout} = '2min' for $cluster->nodes;
wait_for_channels($cluster->start->nodes);
$node = $cluster->wait_leader;
$c = Kvd::Redis->new($node->port);
for my $way (qw(alone queued)) {
	my ($from, $leaving) = ($node->log_size, Kvd::Redis->new(($cluster->followers)[0]->port));
	$leaving->call('MULTI') if $way eq 'queued';
	start($keys_and_spin->($way) =~ s/LOG/redis.log(redis.LOG_WARNING, 'it is there')/r =~ s/1\.5/0.3/r, $leaving);
	$leaving->answer && $leaving->send_bytes(Kvd::Redis::encoded('EXEC')) if $way eq 'queued';
	my $backend = poll_until(sub { ($node->log($from) =~ /\[(\d+)\].*it is there/)[0] }, 60, 'the script');
	# The script has to last for a second, but not for the ten of a forwarded write, however little CPU time it gets.
	kill 'STOP', $backend;
	close $leaving->socket;
	select undef, undef, undef, 1.2;
	kill 'CONT', $backend;
	ok(eval { poll_until(sub { $c->call(EXISTS => "$way:3000") }, 40) }, "$way: the leader finishes the script");
}
done_testing;
