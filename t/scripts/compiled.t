#!/usr/bin/perl
#
# compiled.t - the pool compiles a script once, also if it hands calls to other backends.
#
# Why so: a request that takes more than 3 ms is put back, and runs again in a borrowed backend. That backend compiles
# the script, too. So the cases count the compilations beyond one for each script that was put back.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Test;

plan skip_all => 'kvd was built without Lua' if !has_lua();

use constant { ROUNDS => 10, SHORT_SCRIPTS => 10 };

my $node = Kvd::Test->new->init(pool_backends => 1)->start;
wait_for_channels($node);
my $c = Kvd::Redis->new($node->port);
my $SPIN = 'for i = 1, 3000000 do end';

# Runs the code. A script that ran more often than it was called was put back so often.
sub compilations_in_pool
{
	my ($calls, $code) = @_;
	my $before = $node->client->stats;
	$code->();
	my $after = $node->client->stats;
	my ($compiled, $runs) = map { $after->{$_} - $before->{$_} } qw(script.compiled script.run);
	note "$calls calls, $runs runs, $compiled compilations";
	return $compiled - ($runs - $calls);
}

sub script_of
{
	my ($number, $bytes) = @_;
	my $padding = "if ARGV[1] then redis.call('set', KEYS[1], ARGV[1] .. 'x') end\n";
	return $c->call(SCRIPT => LOAD => $padding x ($bytes / length $padding) . "redis.call('get', 'k') return $number");
}

my $long = script_of(0, 300_000);
cmp_ok(compilations_in_pool(5 * ROUNDS, sub { $c->call(EVALSHA => $long, 0) for 1 .. 5 * ROUNDS }), '<=', 2,
	'a long script is compiled once');

my @short = map { script_of($_, 20_000) } 1 .. SHORT_SCRIPTS;
my $call_short = sub { join ' ', map { $c->call(EVALSHA => $_, 0) } @short };
my %slow = (
	'a loop' => $SPIN,
	'a loop of commands' => "for i = 1, 30000 do redis.call('get', 'k') end",
	'a loop under pcall' => "pcall(function() $SPIN end)",
	'a loop after xpcall' => "xpcall(type, type) $SPIN",
	'a loop of table.concat' => "local t = {'a'} for i = 1, 100000 do table.concat(t) end");
for my $kind (sort keys %slow) {
	my $slow = $c->call(SCRIPT => LOAD => "$slow{$kind} return 'slow'");
	my $round = sub { $c->call(EVALSHA => $slow, 0) . ' ' . $call_short->() };
	is($round->(), join(' ', 'slow', 1 .. SHORT_SCRIPTS), "$kind has its answer");
	cmp_ok(compilations_in_pool(ROUNDS * (1 + SHORT_SCRIPTS), sub { $round->() for 1 .. ROUNDS }),
		'<', 2 * SHORT_SCRIPTS, "... and such a slow script costs no compilation of the others");
}

say_why('a script cannot tell that it was put back');
for my $catch ('pcall(f)', 'xpcall(f, function(e) return e end)', 'coroutine.resume(coroutine.create(f))',
	'pcall(coroutine.wrap(f))', 'pcall(table.sort, {1, 2}, f)')
{
	my $text = "local function f() $SPIN end local ok = $catch return ok and redis.call('incr', 'n') or 'caught'";
	$c->call(qw(DEL n));
	is($c->call(EVAL => $text, 0) . ' ' . $c->call(qw(GET n)), '1 1', $catch);
}

$c->call(FUNCTION => LOAD => <<"LUA");
#!lua name=halves
local open = 0
redis.register_function('slow', function() open = open + 1 $SPIN open = open - 1 return open end)
redis.register_function('look', function() return open end)
LUA
is(join(' ', map { $c->call(FCALL => $_, 0) } qw(look slow look look look)), '0 0 0 0 0',
	'a library sees nothing of the interrupted run');

$node->stop;
done_testing;
