#!/usr/bin/perl
#
# commands.t - what the recorded answers of the JSON commands leave out: options, absent keys, other commands on the
# key, events, permissions and limits.
#
# Why so: a refusal counts only if it comes with its reason and leaves the document as it was. The limits are on steps
# and bytes, not on time, so they are reached in the same way on any machine.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;

my $node = Kvd::Test->new('main')->init(command_memory => '64MB')->start;
my $r = Kvd::Redis->new($node->port);

# Each line is a request, " => ", and the words of its answer. An answer that ends in "..." only has to begin so.
sub dialog
{
	my ($name, $text, $client) = @_;
	my @wrong;
	for my $line (split /\n/, $text) {
		my ($request, $wanted) = split / => ?/, $line, 2;
		my $got = Kvd::Redis::as_line(($client // $r)->ask([ split ' ', $request ]));
		push @wrong, "$line, but $got\n" if $wanted =~ /(.*)\.\.\.\z/ ? index($got, $1) != 0 : $got ne $wanted;
	}
	return is(join('', @wrong), '', $name);
}

dialog('absent keys', <<'END');
JSON.GET no $ => null
JSON.TYPE no => null
JSON.RESP no => null
JSON.STRLEN no => null
JSON.STRLEN no $ => ERR could not perform this operation on a key that doesn't exist
JSON.ARRINDEX no . 1 => ERR could not perform...
JSON.NUMINCRBY no $ 1 => ERR could not perform...
JSON.CLEAR no => ERR could not perform...
JSON.DEL no => 0
JSON.DEBUG MEMORY no => 0
JSON.SET no $ 1 XX => null
JSON.SET no $.a 1 => ERR new objects must be created at the root
EXISTS no => 0
END

dialog('options and several paths', <<'END');
JSON.SET k $ {"a":[1,{}],"b":1e2,"s":"\u0000"} NX => OK
JSON.SET k $ 1 NX => null
JSON.SET k $ 1 NX XX => ERR syntax error
JSON.GET k INDENT - NEWLINE / SPACE _ => {/-"a":_[/--1,/--{}/-],/-"b":_100.0,/-"s":_"\u0000"/}
JSON.GET k .b NOESCAPE a[0] .b => {".b":100.0,"a[0]":1}
JSON.GET k .b $["no"] => {".b":[100.0],"$[\"no\"]":[]}
JSON.GET k .b .no => ERR Path '.no' does not exist
JSON.STRAPPEND k .s "\n" => 2
JSON.STRAPPEND k .s 1 => ERR the value is not a JSON string...
JSON.NUMINCRBY k .b "1" => ERR the value is not a JSON number
JSON.DEBUG MEMORY k $.a => 6
JSON.DEBUG HELP => JSON.DEBUG <subcommand>...
JSON.SET k $ {"a":1,} => ERR invalid JSON at byte 7...
END

dialog('what kvd leaves out is refused by name', <<'END');
JSON.GET k FORMAT EXPAND $ => ERR kvd does not support FORMAT...
JSON.SET k $ [1.5] FPHA FP32 => ERR kvd does not support FPHA...
JSON.NUMPOWBY k .b 2 => ERR unknown command 'JSON.NUMPOWBY': kvd does not support NUMPOWBY...
FT.SEARCH i * => ERR unknown command 'FT.SEARCH': kvd has JSON documents, but no search...
bf.add f x => ERR unknown command 'bf.add': kvd has no Bloom filters...
END

dialog('several keys', <<'END');
SET text 1 => OK
JSON.MSET a $ {"n":1} b . {"n":2} a $.m 3 => OK
JSON.MGET a text no b $.* => [1,3] null null [2]
JSON.MGET a b .m => 3 null
JSON.MSET a $.n 9 text $ 1 => WRONGTYPE...
JSON.MSET a $.n 9 c $ 1 b $.n nine => ERR invalid JSON...
JSON.MSET a $.n 9 b $ => ERR wrong number of arguments...
JSON.MGET a b c .n => 1 2 null
JSON.MSET a $.x.y 9 b $.n 4 => null
JSON.MGET a b .n => 1 4
END

dialog('a failed command changes nothing, and its transaction goes on', <<'END');
JSON.SET k $ [1,9223372036854775807] => OK
MULTI => OK
JSON.NUMINCRBY k $[0] 1 => QUEUED
JSON.NUMINCRBY k $.* 1 => QUEUED
JSON.MSET k $[0] 7 k $[5] 7 => QUEUED
JSON.GET k => QUEUED
EXEC => [2] ERR numeric overflow...
JSON.GET k => [2,9223372036854775807]
END

dialog('a document is a key like any other', <<'END');
TYPE k => ReJSON-RL
SCAN 0 TYPE rejson-rl MATCH k COUNT 100 => 0 k
OBJECT ENCODING k => raw
GET k => WRONGTYPE...
LPUSH k 1 => WRONGTYPE...
SORT k => WRONGTYPE...
JSON.SET text $ 1 => WRONGTYPE...
JSON.GET text => WRONGTYPE...
PEXPIREAT k 4000000000000 => 1
JSON.SET k $ {"a":1} => OK
JSON.MERGE k $ {"b":2} => OK
COPY k copy => 1
RENAME copy renamed => OK
EXPIRETIME renamed => 4000000000
JSON.DEL renamed $.a => 1
JSON.GET k => {"a":1,"b":2}
JSON.DEL renamed $.b => 1
EXISTS renamed => 0
MOVE k 1 => 1
SELECT 1 => OK
JSON.GET k => {"a":1,"b":2}
PEXPIREAT k 1 => 1
JSON.GET k => null
SELECT 0 => OK
END

is($r->call('EVAL', "redis.call('JSON.SET', KEYS[1], '.n', 5) return redis.call('JSON.GET', KEYS[1])", 1, 'b'),
	'{"n":5}', 'scripts') if has_lua();

dialog('libraries find the module', <<'END');
MODULE LIST => name ReJSON ver 80800...
COMMAND LIST FILTERBY MODULE ReJSON => json.clear json.del...
ACL CAT json => json.clear json.del...
COMMAND GETKEYS JSON.MGET a b $ => a b
COMMAND GETKEYS JSON.MSET a $ 1 b $ 2 => a b
END
like($r->call('INFO'), qr/^module:name=ReJSON,ver=80800,/m, '... in INFO');
like(Kvd::Redis::as_line($r->ask(['HELLO'])), qr/ modules name ReJSON ver 80800 /, '... and in HELLO');

# --- events and tracking ------------------------------------------------------------------------------

wait_for_channels($node);
my ($listener, $cache) = map { Kvd::Redis->new($node->port) } 1, 2;
$r->call(qw(CONFIG SET notify-keyspace-events Kdg));
$listener->call(qw(SUBSCRIBE __keyspace@0__:e));
$r->call(split) for 'JSON.SET e $ {"l":[]}', 'JSON.ARRPOP e .l', 'JSON.CLEAR e .l', 'JSON.DEL e .no',
	'JSON.TOGGLE e $.l', 'JSON.SET e $ 1 NX', 'JSON.ARRAPPEND e .l 1', 'JSON.FORGET e', 'JSON.MSET e $ 1';
$r->ask(['MULTI'], [qw(JSON.NUMINCRBY e . 1)], [qw(JSON.DEL e)], [qw(JSON.MERGE e . 1)], ['EXEC']);
is(join(' ', map { (split)[-1] } $listener->lines(7)),
	'json.set json.arrappend json.del json.mset json.numincrby json.del json.merge', 'only changes are events');
$cache->ask([qw(HELLO 3)], [qw(CLIENT TRACKING ON)], [qw(JSON.MGET a b $)]);
$r->call(qw(JSON.CLEAR b));
is(($cache->lines(1))[0], 'invalidate b', 'each key of JSON.MGET is tracked');

# --- limits -------------------------------------------------------------------------------------------

sub refused
{
	my ($name, $reason, @request) = @_;
	my $before = $r->call('JSON.GET', $request[1]);
	like(substr($r->call(@request), 0, 300), $reason, $name);
	return ok($r->call('JSON.GET', $request[1]) eq $before, '... and changes nothing');
}

my $wide = '[' . join(',', (0) x 100_000) . ']';
$r->call('JSON.MSET', deep => '$', '[' x 128 . ']' x 128, wide => '$', $wide, long => '$', '"' . 'a' x 2**20 . '"');
refused('a million brackets', qr/\AERR .*128 deep/, qw(JSON.SET deep $), '[' x 1e6);
refused('one level more', qr/\AERR .*128 deep/, qw(JSON.ARRAPPEND deep $..* []));
refused('a path that multiplies', qr/too much work/, qw(JSON.GET deep $..*..*..*..*..*..*.a));
refused('... its matches', qr/too much work|command_memory/, qw(JSON.DEL deep), '$' . '[0,0]' x 100);
refused('... or the answer', qr/command_memory/, qw(JSON.GET deep INDENT), ' ' x 100_000);
refused('... or the document', qr/max_value_size/, qw(JSON.SET wide $.*), '"' . 'x' x 100_000 . '"');
refused('a long search', qr/too much work/, qw(JSON.GET long), '$[?(@=~"a{900}b")]');
is($r->call(qw(JSON.GET long), '$[?(@=~"(a+)+b")]'), '[]', 'a pattern that is slow elsewhere');
is($r->call(qw(JSON.ARRLEN wide $[?(@==$[-1])]))->@*, 100_000, 'a filter reads the root once');

my $largest = '"' . 'x' x (2**24 - 5) . '"';
is($r->call(qw(JSON.SET large $), $largest), 'OK', 'the largest document');
like($r->call(qw(JSON.SET large $), $largest =~ s/x/xx/r), qr/max_value_size/, '... and no larger one');
$node->kvctl('checkpoint');
$node->stop;
$r = Kvd::Redis->new($node->start->port);
ok($r->call(qw(JSON.GET large)) eq $largest, '... comes back from the files');
ok($node->kvctl(qw(get large))->{out} eq "$largest\n", '... also for kvctl');

$node->kvctl(qw(config set max_value_size 1kB));
poll_until(sub { $r->call('SET', 'text', 'x' x 2000) ne 'OK' }, 60, 'the lower limit');
refused('a document above a lowered limit cannot grow', qr/max_value_size/, qw(JSON.ARRAPPEND wide $ 1));
is($r->call(qw(JSON.ARRPOP wide)), 0, '... but may shrink');

# --- permissions --------------------------------------------------------------------------------------

chomp(my $password = $node->kvctl(qw(user add ann a=rw b=r))->{out});
my $ann = Kvd::Redis->new($node->port);
dialog('each key needs its permission', <<"END", $ann);
AUTH ann $password => OK
JSON.MGET a b .n => 1 null
JSON.MGET a wide . => NOPERM...
JSON.MSET a .n 2 b .n 2 => NOPERM...
JSON.DEL b .no => NOPERM...
JSON.GET a .n => 1
END

is($node->stop, 0, 'stops');
done_testing;
