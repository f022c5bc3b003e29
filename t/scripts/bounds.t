#!/usr/bin/perl
#
# bounds.t - a command ends when its client has gone or its time is over, and keeps to its memory.
#
# Why so: a few bytes of request can ask for hours of work. Each command here would run far longer than the test waits,
# so its end shows that it was stopped. Limits on writes must not be spent on keys that are only read.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use IO::Select;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;
use Kvd::StopPoint;

plan skip_all => 'kvd is built without Lua' if !has_lua();
my $node = Kvd::Test->new('main')->init(script_timeout => '60s')->start;
my $stats = $node->client;
sub connection { return Kvd::Redis->new($node->port) }
sub figure { return $stats->stats($_[0])->{ $_[0] } // die "no figure $_[0]\n" }
my $c = connection();

sub set
{
	my ($name, $value) = @_;
	$node->kvctl(qw(config set), $name, $value)->{code} == 0 or die "cannot set $name\n";
	poll_until(sub { $node->kvctl(qw(config get), $name)->{out} =~ /\b\Q$value\E\b/ }, 60, "$name to change");
	$c = connection();
	return;
}

say_why('keys that are only read do not count as writes');
my $many = "for i = 1, 70000 do redis.call('del', 'absent' .. i) end ";
is($c->call('EVAL', $many . "return redis.call('set', 'done', 1)", 0), 'OK', '70,000 absent keys and one write');
my $checked = $c->call(qw(SCRIPT LOAD), $many . <<'LUA');
local seen = redis.call('get', 'late')
redis.call('set', 'copy', seen or 'nothing')
LUA
my $other = connection();
my $has_read = Kvd::StopPoint->new(transaction => 'any');
$c->send_bytes(Kvd::Redis::encoded('EVALSHA', $checked, 0));
$has_read->wait_held;
$other->call(qw(SET late 1));
$has_read->release;
$c->answer;
is($c->call(qw(GET copy)), 1, '... and they are still checked');
is($c->call('EVAL', "for i = 1, 65537 do redis.call('set', 'k' .. i, 1) end return 1", 0), 1, 'more than a record has');
is($c->call(MSET => map { ("k$_", 2) } 1 .. 65_537) . $c->call(qw(GET k65537)), 'OK2', '... also by MSET');

say_why('CLIENT KILL ends a running command, and a disconnection ends a read');
$c->call('SADD', 'big', 1 .. 20_000);
my @endless = ('SUNION', ('big') x 100_000);
my %ways = (
	'a read' => [ \@endless ],
	'a write' => [ [ 'SUNIONSTORE', 'result', ('big') x 100_000 ] ],
	'MULTI' => [ ['MULTI'], [qw(SET result 1)], \@endless, ['EXEC'] ],
	'a script' => [ [ 'EVAL', "redis.call('set', 'result', 1) while true do end", 0 ] ]);
for my $way (sort keys %ways) {
	for my $end ('CLIENT KILL', $way eq 'a read' ? 'a disconnection' : ()) {
		my $victim = connection();
		my $id = $victim->call(qw(CLIENT ID));
		my @requests = @{ $ways{$way} };
		my $last = pop @requests;
		$victim->ask(@requests);
		$victim->send_bytes(Kvd::Redis::encoded(@$last));
		poll_until(sub { $c->call(qw(CLIENT LIST ID), $id) =~ / cmd=$last->[0] /i }, 60, "$way to begin");
		$end eq 'CLIENT KILL' ? $c->call(qw(CLIENT KILL ID), $id) : close $victim->socket;
		ok(eval { poll_until(sub { $c->call(qw(CLIENT LIST)) !~ /\bid=$id / }, 20) }, "$end ends $way");
	}
}
is($c->call(qw(EXISTS result)), 0, 'none of them has written');

$c->call('SADD', 'paused', 'a' x 1_000_000 . 'b', 'a' x 1_000_002);
is_deeply([ map { length } @{ $c->call(qw(SSCAN paused 0 MATCH *aaaab))->[1] } ], [1_000_001],
	'a long match that pauses for these checks has the right result');

say_why('script_timeout holds inside of commands and library functions');
set(script_timeout => '300ms');
my $timeout = qr/\AERR the script takes more than 300 ms \(script_timeout\)/;
my $filled = 'local t = {} for i = 1, 200000 do t[i] = (i * 7919) % 1000003 end ';
like($c->call('EVAL', "local t = {} for i = 1, 7000 do t[i] = 'big' end return redis.pcall('sunion', unpack(t))", 0),
	$timeout, 'SUNION');
like($c->call('EVAL', $filled . 'while true do table.sort(t) end', 0), $timeout, 'table.sort');
my $long = "local s = '0.' .. string.rep('1', 8000000) local t = {} ";
like($c->call('EVAL', $long . "local a, b = s .. 1, s .. 2 for i = 1, 99999 do t[i] = i % 2 == 0 and a or b end "
	. 'table.sort(t)', 0), $timeout, '... of long strings');
is_deeply($c->call('EVAL', "local t = {'c', string.rep('b', 300), 'a'} table.sort(t) return t", 0),
	[ 'a', 'b' x 300, 'c' ], '... which it still puts in order');
like($c->call('EVAL', $long . 'local x = ' . join('+', ('s') x 150) . ' return 1', 0), $timeout,
	'few instructions that each read a long numeral');
$c->call('SADD', 'small', 1 .. 5);
like($c->call('EVAL', "return redis.call('srandmember', 'small', -18000000)", 0), $timeout, 'SRANDMEMBER');
$c->call('SADD', 'long', 'a' x 12_000_000);
set(script_timeout => '50ms');
like($c->call('EVAL', "return redis.call('sscan', 'long', 0, 'match', ARGV[1])", 0, '*' . 'a' x 1000 . 'b'),
	qr/\(script_timeout\)/, 'one long match of SSCAN, before it has used up its steps');
$c->call('SET', 'a' x 60_000 . $_, 1) for 1 .. 9;
like($c->call('EVAL', "return redis.call($_, ARGV[1])", 0, 'a*' . 'a' x 1000 . 'b'), qr/\(script_timeout\)/,
	"... and of $_") for "'keys'", "'scan', 0, 'match'";

say_why('copies are made after the body, so their size bounds them');
$c->call('RPUSH', 'src', ('x' x 100_000) x 100);
my $copies = "for i = 1, ARGV[1] do redis.call('copy', 'src', 'copy' .. i) end return 1";
set(script_timeout => '1min');
my $staged = figure('collection.staged');
like($c->call('EVAL', $copies, 0, 120), qr/\AERR one command or transaction copies or renames at most 1024 MB/,
	'1,200 MB are refused');
is(figure('collection.staged') - $staged + $c->call(qw(EXISTS copy1)), 0, '... before anything is written');

say_why('memory of a command, and of all commands of a user');
my @sort = (qw(SORT src ALPHA LIMIT 0 1));
set(command_memory => '8MB');
like($c->call(@sort), qr/\AERR the command needs more than 8 MB of memory \(command_memory\)/, 'SORT of 10 MB');
like($c->call('EVAL', "for i = 1, 100 do redis.call('rpush', 'l', string.rep('x', 100000)) end", 0),
	qr/\(command_memory\)/, 'a script that adds 10 MB');
set(command_memory => '1GB');
set(user_memory => '40MB');
is(scalar @{ $c->call(@sort) }, 1, 'SORT fits into user_memory');
$other = connection();
my @large = ('EVAL', "for i = 1, 34 do redis.call('rpush', 'l', string.rep('x', 2^20)) end while true do end", 0);
$other->send_bytes(Kvd::Redis::encoded(@large));
my $refusal = poll_until(sub {
	if (IO::Select->new($other->socket)->can_read(0.3)) {    # it was the script that found no room
		$other->answer;
		$other->send_bytes(Kvd::Redis::encoded(@large));
		return undef;
	}
	my $answer = $c->call(@sort);
	# If both ask for the last room at once, both are refused. Then no script is left to kill.
	return !ref $answer && $c->call(qw(SCRIPT KILL)) eq 'OK' ? $answer : undef;
}, 60, 'the script to hold its memory');
like($refusal, qr/\AERR the running commands .* need more than 40 MB/, '... but not next to a large script');
$other->answer;
is(scalar @{ $c->call(@sort) }, 1, '... until that has ended');

done_testing();
