#!/usr/bin/perl
#
# sandbox.t - a script reaches nothing but its commands, leaves nothing behind, and cannot outlive its limits.
#
# Why so: Lua runs in a process that can write shared memory, and a crash of it restarts the node. Each guard of
# src/script/sandbox.c has a case here. The scripts that pass a limit write first, and try to catch the error.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;

plan skip_all => 'kvd was built without Lua' if !has_lua();
my $node = Kvd::Test->new('main')->init(script_timeout => '1min')->start;
wait_for_channels($node);
my $c = Kvd::Redis->new($node->port);
sub run { return $c->call('EVAL', $_[0], 0) }

# A new connection has the new value at once.
sub set
{
	my ($name, $value) = @_;
	is($node->kvctl(qw(config set), $name, $value)->{code}, 0, "$name = $value");
	poll_until(sub { $node->kvctl(qw(config get), $name)->{out} =~ /\b\Q$value\E\b/ }, 30, $name);
	$c = Kvd::Redis->new($node->port);
	return;
}

say_why('what a script sees');
is(run('local r = {} for k in pairs(_G) do r[#r + 1] = k end table.sort(r) return table.concat(r, " ")'),
	'ARGV KEYS _G _VERSION assert bit cjson cmsgpack collectgarbage coroutine error gcinfo getmetatable ipairs '
		. 'loadstring math next os pairs pcall rawequal rawget rawset redis select server setmetatable string '
		. 'struct table tonumber tostring type unpack xpcall', 'these are all global variables');
like(run($_), qr/nonexistent global variable 'io'/, "the same in: $_")
	for 'return loadstring("return io")()', 'return coroutine.wrap(function() return io end)()';
is(run('local r = {} for k in pairs(os) do r[#r + 1] = k end return table.concat(r, " ")'), 'clock',
	'os has only clock');
is(run('return select(2, loadstring(string.dump(function() end)))'), 'binary chunks are not allowed', 'no bytecode');
like(run("\033LuaQ"), qr/binary chunks are not allowed/, '... also as the script');
like(run('return 1 --' . 'x' x 2**20), qr/longer than 1048576 bytes/, 'no long text (CVE-2025-46819)');
like(run('return select(2, loadstring(("-"):rep(2^20 + 1)))'), qr/longer than/, '... also for loadstring');
is(run('local n = 0 for i = 1, 300 do n = n + loadstring("return " .. i, ("name"):rep(i))() end return n'), 45150,
	'compiling while there is garbage');
# Each loadstring finds the collector due, and nothing else in the loop lets it run. It would clear the weak table.
is(run('local weak = setmetatable({}, {__mode = "v"}) collectgarbage() weak[1] = {} '
	. 'for i = 1, 3000 do loadstring("return 1") end return #weak'), 1,
	'the collector does not run in the parser (CVE-2025-49844)');

say_why('nothing that outlives a run can be changed');
for my $table ('_G', 'string', 'redis', 'cjson', 'getmetatable("")', 'getmetatable("").__index',
	'select(2, pairs(math))', 'rawget(_G, "table")') {
	my @changed = grep { run("local t = $table $_") !~ /readonly table/ } 't.x = 1', 't.len = nil', 'rawset(t, "x", 1)',
		'setmetatable(t, nil)', 'table.insert(t, 1)', 'table.insert(t, 1, 1)';
	is("@changed", '', $table);
}
is_deeply(run('return {getmetatable(_G), getmetatable(string)}'), [ undef, undef ], 'their metatables are hidden');
run('cjson.encode_number_precision(2) redis.setresp(3) redis.call("select", 1) collectgarbage("stop")');
is_deeply(run('return {cjson.encode(1/3), type(redis.call("get", "absent")), collectgarbage("setpause", 1000)}'),
	[ '0.33333333333333', 'boolean', 0 ], 'settings last for one run');
isnt(run('return math.random(2^30)'), Kvd::Redis->new($node->port)->call('EVAL', 'return math.random(2^30)', 0),
	'connections have their own random numbers');

say_why('what would overflow a stack or a number');
for my $case (
	[ 'return unpack({}, -2^31, 2^31 - 1)', qr/too many results/ ],    # CVE-2025-46817
	[ 'return unpack({}, 0, 2^31 - 1)', qr/too many results/ ],
	(map { [ "return string.$_(('a'):rep(3e5), ('a?'):rep(3e5), '')", qr/too complex/ ] } qw(gsub gmatch gfind)),
	(map { [ "return ('a'):rep(3e5):$_(('a?'):rep(3e5))", qr/pattern too complex/ ] } qw(find match)),
	[ 'return ("-"):rep(3e3):find(("-"):rep(3e3), 1, true)', qr/\A1\z/ ],
	[ 'return #("a"):rep(2000):match(("a?"):rep(2000))', qr/\A2000\z/ ],
	[ 'local function f() return ("x"):gsub(".", f) end return f()', qr/C stack overflow/ ],
	[ 'local function f() return coroutine.wrap(f)() end return f()', qr/C stack overflow/ ],
	[ 'return cmsgpack.unpack(("\145"):rep(1e6))', qr/nested/ ],
	[ 'cjson.decode_max_depth(1e9) return cjson.decode(("["):rep(1e6))', qr/nested/ ],
	[ 'cjson.encode_max_depth(1e9) local t = {} t[1] = t return cjson.encode(t)', qr/nesting/ ],
	[ 'table.insert({}, -2^31, 1)', qr/out of bounds/ ],
	[ 'return #(""):rep(2^31 - 1)', qr/\A0\z/ ],
	[ 'local t = {1, 2} t[-2^31] = 3 return t[-2^31]', qr/\A3\z/ ],
	[ 'error({})', qr/\AERR unknown error/ ],
	[ 'return bit.tohex(255, -2^31)', qr/\A000000FF\z/ ],
) {
	like(run($case->[0]), $case->[1], substr $case->[0], 0, 70);
}
{
	local $SIG{__WARN__} = sub { }; # of the client's deep recursion
	like(($c->ask([ 'EVAL', 'local t = {} t[1] = t return t', 0 ]))[0], qr/\A(?:\*1\r\n){1000}-ERR reached lua stack/,
		'a table that contains itself');
}

say_why('texts of a script cannot forge answers or lines of the log');
is_deeply([ $c->ask(map { [ 'EVAL', "return $_", 0 ] } '{ok = "a\r\n+b"}', '{err = "A\n:1"}', '{big_number = "1\n"}') ],
	[ "+a  +b\r\n", "-A :1\r\n", "\$2\r\n1 \r\n" ], 'CR and LF become spaces');
run('redis.log(redis.LOG_WARNING, "one\nPANIC: two", 3)');
like($node->log, qr/WARNING: +a script says: one PANIC: two 3$/m, '... also in the log');

sub is_stopped
{
	my ($error, $script) = @_;
	like(eval { run("redis.call('set', 'written', 1) $script") } // $@, $error, substr $script, 0, 80);
	is($c->call(qw(EXISTS written)), 0, '... and nothing is written');
	return;
}

say_why('limits of memory');
is_stopped(qr/\AERR the answer of the script takes more/,
	'local s, t = ("x"):rep(2^20), {} for i = 1, 200 do t[i] = s end return t');
is_stopped(qr/\AERR a command of the script takes more/,
	'local s = ("x"):rep(2^23) pcall(redis.call, "mset", "a", s, "b", s, "c", s)');
set(script_memory => '4MB');
is_stopped(qr/\AERR the script takes more than 4194304 bytes of memory/, $_)
	for 'pcall(string.rep, "x", 1e9)', 'local t = {} pcall(function() for i = 1, 1e9 do t[i] = {} end end)',
	'coroutine.resume(coroutine.create(function() local s = "x" while true do s = s .. s end end))',
	'local t = {("x"):rep(1000)} for i = 1, 40 do t = {t, t} end pcall(cjson.encode, t)',
	'local t = {("x"):rep(1e4)} for i = 1, 14 do t = {t, t} end pcall(cmsgpack.pack, t)';
is(run('local keep = {} for i = 1, 2500 do keep[i] = ("x"):rep(1000) .. i end '
	. 'for i = 1, 30000 do local garbage = keep[1] .. i end return #keep'), 2500, 'garbage does not count');
$c->call(qw(FUNCTION LOAD), "#!lua name=hoard\nlocal t = {} redis.register_function('hoard', "
	. "function() t[#t + 1] = ('x'):rep(5e5) .. #t return #t end)");
my @kept = map { $c->call(qw(FCALL hoard 0)) } 1 .. 30;
is(scalar(grep { !/\A\d\z/ } @kept), 0, 'a library cannot keep more than that between calls') or diag "@kept";

say_why('SCRIPT KILL');
my $other = Kvd::Redis->new($node->port);
$c->call(qw(FUNCTION LOAD), "#!lua name=loop\nredis.register_function('loop', function() while true do end end)");
for my $case ([ qw(SCRIPT FUNCTION EVAL), 'redis.call("set", "written", 1) while true do pcall(error) end' ],
	[qw(FUNCTION SCRIPT FCALL loop)]) {
	my ($killer, $not, @command) = @$case;
	$c->send_bytes(Kvd::Redis::encoded(@command, 0));
	is($other->call(qw(SET meanwhile 1)), 'OK', 'other clients go on');
	poll_until(sub { $other->call($not, 'KILL') =~ /\ANOTBUSY/ && $other->call($killer, 'KILL') eq 'OK' });
	like($c->answer, qr/\A-ERR Script killed by user with $killer KILL/, "$killer KILL");
	like($other->call($killer, 'KILL'), qr/\ANOTBUSY/, '... once');
}

say_why('limits of time');
set(script_memory => '64MB');
set(script_timeout => '200ms');
my $loop = 'function() while true do end end';
is_stopped(qr/\AERR the script takes more than 200 ms/, $_)
	for "while true do pcall($loop) end", "xpcall($loop, $loop)", "xpcall(error, $loop)",
	"while true do coroutine.resume(coroutine.create($loop)) end", "table.sort({1, 2}, $loop)",
	'while true do redis.pcall("get", "k") end';
like($c->call(qw(FUNCTION LOAD), "#!lua name=slow\nwhile true do end"), qr/more than 200 ms/, 'loading a library');
like(join('', $c->ask(['MULTI'], [qw(SET written 1)], [ 'EVAL', 'while 1 do end', 0 ], ['EXEC'], [qw(EXISTS written)])),
	qr/QUEUED\r\n-ERR the script takes .*\n:0\r\n\z/, 'nothing of a MULTI is written');
cmp_ok($node->client->stats->{'script.stopped'}, '==', 16, 'the stopped scripts are counted');

say_why('a search of a string ends, too');
is_stopped(qr/\AERR the script takes more than 200 ms/, "return $_")
	for '("a"):rep(100):find(("a*"):rep(30) .. "b")', '("a"):rep(1e6):match("(.*)needle")',
	'("("):rep(1e6):gmatch("%b()")()', '("a"):rep(1e6):gsub("", ("%0"):rep(1e5))',
	'("a"):rep(8e6):find(("a"):rep(4e6) .. "b", 1, true)', '("a"):rep(1e6):find("(.-)%1b")',
	'("x"):rep(1e6):gsub("[" .. ("a"):rep(2e6) .. "]-", "")';

say_why('so do other loops within Lua itself');
my $sparse = '{' . join(',', map { '[' . 2**$_ . ']=1' } 0 .. 29) . '}';
is_stopped(qr/\AERR the script takes more than 200 ms/, $_)
	for "table.foreachi($sparse, redis.debug)",
	'local t, z = {}, ("\0"):rep(250) for i = 1, 4e5 do t[i] = z end table.sort(t)';
like(eval { run('local a if a' . ' or a' x 32_000 . ' then ?') } // $@, qr/more than 200 ms/,
	'the compiler does not reach the end');
set(script_timeout => '1min');
is(run('local t = {} for i = 1, 5e4 do t[i] = tostring(i * 7919 % 50021) end table.sort(t) '
		. 'for i = 2, #t do assert(t[i - 1] < t[i]) end return table.foreachi({ "a", "b" }, tostring)'), 1,
	'a checked sort and a checked callback give their results');

say_why('a step that cannot be interrupted ends its process');
set(stuck_timeout => '2s');
my $slow = 'redis.call("set", "written", 1) '
	. 'coroutine.wrap(function() local s = ("\0"):rep(16e6) while not (s < s) do end end)()';
like(run($slow), qr/\AERR outcome unknown: the process that ran the request has ended/, 'its client is told');
is($other->call(qw(EXISTS written)), 0, '... and no other, and nothing is written');

say_why('scripts = off');
set(scripts => 'off');
like($c->call(@$_), qr/\AERR .* scripts is off/, $_->[0]) for [ 'EVAL', 'return 1', 0 ], [qw(FCALL loop 0)],
	[ 'SCRIPT', 'LOAD', 'return 1' ];
is($c->call('EVAL', "return redis.call('INCRBY', KEYS[1], ARGV[1])", 1, 'n', 5), 5, 'a built-in script runs');

is($node->stop, 0, 'stop');
done_testing;
