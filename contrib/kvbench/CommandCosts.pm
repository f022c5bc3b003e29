package CommandCosts;

# A request for each Redis command that touches data, and the data for them. bench_commands measures these rows.
# t/redis/costs.t checks their counts, and that no command of the server's table lacks a row.
#
# With the size N, each collection has N elements, "bits" has 20 N bytes, and "text" 5 N. There are 2 N more keys.

use strict;
use warnings;
use Digest::SHA qw(sha1_hex);
use IO::Socket::INET;
use List::Util qw(min);

# In a row, # is the number of the request, from 1000 on, and @ is that of an element that exists. A request before
# "=>" prepares the row's own one, and a request after "<=" undoes it. The rows that read come first.
my $CONSTANT_READS = <<'END';
INFO
DBSIZE
RANDOMKEY
SCAN 0
(GET STRLEN EXISTS TYPE TOUCH TTL PTTL EXPIRETIME PEXPIRETIME DIGEST DUMP) key@
MGET key@ key1 key2
WATCH hash <= UNWATCH
OBJECT (ENCODING IDLETIME REFCOUNT) hash
MEMORY USAGE hash
STRLEN bits
GETBIT bits @00
BITFIELD_RO bits GET u8 @00
(GETRANGE SUBSTR BITCOUNT) bits @0 @9
LCS key1 key2
JSON.GET doc
(JSON.GET JSON.MGET JSON.TYPE JSON.RESP JSON.ARRLEN) doc $.list
(JSON.OBJKEYS JSON.OBJLEN) doc $
JSON.STRLEN doc $.text
JSON.ARRINDEX doc $.list 3
JSON.DEBUG MEMORY doc
(HGET HEXISTS HSTRLEN HMGET) hash m@
(HLEN HRANDFIELD) hash
(HTTL HPTTL HEXPIRETIME HPEXPIRETIME) hash FIELDS 1 m@
HSCAN hash 0 COUNT 100
LLEN list
LINDEX list @
LRANGE list 0 99
(SCARD SRANDMEMBER) set
(SISMEMBER SMISMEMBER) set m@
SSCAN set 0 COUNT 100
SINTER few set
ZCARD zset
ZRANDMEMBER zset
(ZSCORE ZMSCORE ZRANK ZREVRANK) zset m@
ZCOUNT zset 10 @
ZLEXCOUNT words [m1 [m5
(ZRANGE ZREVRANGE ZRANGEBYSCORE) zset 0 99
ZREVRANGEBYSCORE zset 99 0
ZRANGEBYLEX words [m1 + LIMIT 0 100
ZREVRANGEBYLEX words + - LIMIT 0 100
ZSCAN zset 0 COUNT 100
(GEOPOS GEOHASH) places m@
GEODIST places m1 m@
(GEORADIUS GEORADIUS_RO) places 1 0 20 km
(GEORADIUSBYMEMBER GEORADIUSBYMEMBER_RO) places m10 20 km
GEOSEARCH places FROMMEMBER m10 BYRADIUS 20 km
PFCOUNT distinct
XLEN stream
XRANGE stream @ + COUNT 10
XREVRANGE stream + - COUNT 10
XREAD COUNT 10 STREAMS stream @
XPENDING stream group
XPENDING stream group - + 10
XINFO (STREAM GROUPS) stream
XINFO CONSUMERS stream group
(EVAL EVAL_RO) SCRIPT 1 key@
(EVALSHA EVALSHA_RO) DIGEST_OF_SCRIPT 1 key@
(FCALL FCALL_RO) read 1 key@
END

my $WALKS = <<'END';
KEYS *absent
(GET BITCOUNT) bits
BITPOS zeros 1
(HGETALL HKEYS HVALS DUMP) hash
EVAL WALK 1 hash
LRANGE list 0 -1
LPOS list absent
LREM list 0 absent
(SORT SORT_RO) list ALPHA LIMIT 0 10
SMEMBERS set
(SINTER SUNION SDIFF) set other
SINTERCARD 2 set other
ZRANGE zset 0 -1 WITHSCORES
(ZINTER ZUNION ZDIFF ZINTERCARD) 2 zset words
XRANGE stream - +
RPUSH list new# => LREM list 1 new#
LINSERT list BEFORE last new# <= LREM list -1 new#
END

my $CONSTANT_WRITES = <<'END';
(SET GETSET SETNX MSET MSETNX) new# VALUE <= DEL new#
(SETEX PSETEX) new# 1000000 VALUE <= DEL new#
MSETEX 1 new# VALUE EX 1000 <= DEL new#
SET new# VALUE => (DEL UNLINK GETDEL DELEX) new#
SET new# VALUE => DELIFEQ new# VALUE
GETEX key@ EX 1000000
(JSON.SET JSON.MSET JSON.MERGE) new# $ DOCUMENT <= DEL new#
(JSON.SET JSON.NUMINCRBY JSON.NUMMULTBY) doc $.number 1
JSON.TOGGLE doc $.flag
JSON.STRAPPEND doc $.text "x" <= JSON.SET doc $ DOCUMENT
JSON.ARRAPPEND doc $.list # <= JSON.SET doc $ DOCUMENT
JSON.ARRINSERT doc $.list 0 # <= JSON.SET doc $ DOCUMENT
JSON.SET new# $ DOCUMENT => (JSON.DEL JSON.FORGET JSON.CLEAR JSON.ARRPOP) new# $.list <= DEL new#
JSON.SET new# $ DOCUMENT => JSON.ARRTRIM new# $.list 0 1 <= DEL new#
(INCR DECR) counter
(INCRBY DECRBY INCRBYFLOAT) counter 2
INCREX counter BYINT 2 LBOUND 0 SATURATE
(EXPIRE PEXPIRE) hash 100000#
(EXPIREAT PEXPIREAT) hash 400000000#
EXPIRE key@ 100000 => PERSIST key@
(RESTORE RESTORE-ASKING) new# 0 PAYLOAD <= DEL new#
SETBIT bits @00 0 => SETBIT bits @00 1
BITFIELD bits INCRBY u8 @00 1
SETRANGE bits @0 #
APPEND text #
PFADD distinct new#
PFMERGE new# distinct <= DEL new#
(HSET HMSET HSETNX) hash new# VALUE <= HDEL hash new#
(HINCRBY HINCRBYFLOAT) hash counter 1
HSET hash new# VALUE => HDEL hash new#
HSET hash new# VALUE => HGETDEL hash FIELDS 1 new#
(HEXPIRE HPEXPIRE) hash 100000# FIELDS 1 m@ <= HPERSIST hash FIELDS 1 m@
HEXPIREAT hash 400000# FIELDS 1 m@ <= HPERSIST hash FIELDS 1 m@
HPEXPIREAT hash 400000000# FIELDS 1 m@ <= HPERSIST hash FIELDS 1 m@
HGETEX hash EX 100000 FIELDS 1 m@ <= HPERSIST hash FIELDS 1 m@
HSETEX hash EX 100000 FIELDS 1 new# VALUE <= HDEL hash new#
HEXPIRE hash 100000 FIELDS 1 m@ => HPERSIST hash FIELDS 1 m@
(LPUSH LPUSHX RPUSH RPUSHX) list VALUE <= LPOP list
LSET list @ #
LPUSH list VALUE => (LPOP RPOP) list
LPUSH list VALUE => (BLPOP BRPOP) list 1
LPUSH list VALUE => LMPOP 1 list LEFT
LPUSH list VALUE => BLMPOP 1 1 list LEFT
LPUSH list VALUE => LTRIM list 0 -2
RPOPLPUSH list list
BRPOPLPUSH list list 1
LMOVE list list LEFT RIGHT
BLMOVE list list LEFT RIGHT 1
SADD set new# <= SREM set new#
SADD set new# => SREM set new#
SADD set new# => SMOVE set other new# <= SREM other new#
SADD set new# => SPOP set
(ZADD ZINCRBY) zset @ new# <= ZREM zset new#
ZADD zset @ new# => ZREM zset new#
ZADD zset -# new# => ZPOPMIN zset
ZADD zset -# new# => BZPOPMIN zset 1
ZADD zset #000 new# => ZPOPMAX zset
ZADD zset #000 new# => BZPOPMAX zset 1
ZADD zset -# new# => ZMPOP 1 zset MIN
ZADD zset -# new# => BZMPOP 1 1 zset MIN
ZADD zset -# new# => ZREMRANGEBYRANK zset 0 0
ZADD zset -# new# => ZREMRANGEBYSCORE zset -# -#
ZADD words 0 new# => ZREMRANGEBYLEX words [new# [new#
ZRANGESTORE new# zset 0 9 <= DEL new#
GEOADD places 50 50 new# <= ZREM places new#
GEOSEARCHSTORE new# places FROMMEMBER m10 BYRADIUS 20 km <= DEL new#
XGROUP CREATE stream new# $ <= XGROUP DESTROY stream new#
XGROUP CREATE stream new# $ => XGROUP DESTROY stream new#
XGROUP CREATECONSUMER stream group new# <= XGROUP DELCONSUMER stream group new#
XGROUP CREATECONSUMER stream group new# => XGROUP DELCONSUMER stream group new#
XGROUP SETID stream group $
XCLAIM stream group worker 0 @
XAUTOCLAIM stream group worker 0 @ COUNT 1
XCLAIM stream group worker 0 @ FORCE => XACK stream group @
XADD stream 1000000-# field VALUE => XDEL stream 1000000-#
XADD stream 1000001-# field VALUE => XDELEX stream DELREF IDS 1 1000001-#
XACKDEL stream group ACKED IDS 1 0-1
XSETID stream 2000000-#
XADD stream * field VALUE => XREADGROUP GROUP group worker COUNT 1 STREAMS stream >
XADD stream * field VALUE
XTRIM stream MINID STEP
END

# Each of these is sent once in a run, and so is each of the last ones.
my $COPIES = <<'END';
BITOP XOR copy bits zeros <= DEL copy
COPY hash copy <= DEL copy
(SINTERSTORE SUNIONSTORE SDIFFSTORE) copy set other <= DEL copy
(ZINTERSTORE ZUNIONSTORE ZDIFFSTORE) copy 2 zset words <= DEL copy
COPY list copy => DEL copy
END

my $CONSTANT_MOVES = <<'END';
COPY list copy# => UNLINK copy#
(RENAME RENAMENX) list renamed <= RENAME renamed list
COPY list copy# => MOVE copy# 1
COPY list copy DB 2 REPLACE => SWAPDB 2 3
END

# Only the first run of these finds data.
my $LAST = "(FLUSHDB FLUSHALL)\n";

# Commands that have keys or count as writes, but have no row.
our %WITHOUT_ROW = (
	qr/\Akvd\|/ => 'Redis lacks them',
	qr/\Afunction\|/ => 'they manage libraries',
	qr/\As(?:publish|subscribe|unsubscribe)\z/ => 'their keys are channels',
	qr/\Aobject\|freq\z/ => 'it needs a cache',
);

my $SCRIPT = "return redis.call('GET', KEYS[1])";
my %WORDS = (VALUE => 'v' x 100, SCRIPT => $SCRIPT, DIGEST_OF_SCRIPT => sha1_hex($SCRIPT),
	DOCUMENT => '{"number":1,"flag":true,"list":[1,2,3],"text":"' . 'v' x 100 . '"}',
	WALK => "return #redis.call('HGETALL', KEYS[1])");
my $LIBRARY = "#!lua name=costs\nredis.register_function{function_name = 'read', flags = {'no-writes'}, "
	. "callback = function(KEYS) $SCRIPT end}";

sub rows_of
{
	my ($text, %traits) = @_;
	my @lines = map { my ($head, $any, $tail) = /\A(.*)\((.*)\)(.*)/; $any ? map {"$head$_$tail"} split ' ', $any : $_ }
		split /\n/, $text;
	return map {
		my ($before, $request, $after) = /\A(?:(.*) => )?(.*?)(?: <= (.*))?\z/;
		+{ %traits, before => $before, request => $request, after => $after,
			command => lc $request =~ s/\A(OBJECT|MEMORY|JSON\.DEBUG|XINFO|XGROUP) /$1|/r =~ s/ .*//r };
	} @lines;
}

# A row `grows` if its cost in Redis is proportional to the size.
our @ROWS = (rows_of($CONSTANT_READS), rows_of($WALKS, grows => 1), rows_of($CONSTANT_WRITES, writes => 1),
	rows_of($COPIES, grows => 1, writes => 1, once => 1), rows_of($CONSTANT_MOVES, writes => 1, once => 1),
	rows_of($LAST, grows => 1, writes => 1, once => 1, empties => 1));

# --- a connection to a server with data of one size -------------------------------------------------

sub encoded { return join '', '*' . @_ . "\r\n", map { '$' . length() . "\r\n$_\r\n" } @_ }

sub new
{
	my ($class, $port, $size) = @_;
	my $socket = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $port) or die "port $port: $@\n";
	return bless { socket => $socket, size => $size }, $class;
}

# Returns the first bytes of the answer, and dies of an error. A short answer comes in one piece. The end of any other
# is found by an ECHO, because parsing it would take longer than the command.
sub exchange
{
	my ($self, $bytes, $is_pipeline) = @_;
	my ($socket, $end) = ($self->{socket}, 'the end of the answer');
	print $socket $bytes;
	sysread $socket, my $first, 4096 or die "the server has closed the connection\n";
	if ($is_pipeline || length $first == 4096) {
		print $socket encoded('ECHO', $end);
		for (my $last = ''; $last !~ /$end\r\n\z/; $last = substr $last, -100) {
			sysread $socket, $last, 1 << 20, length $last or die "the server has closed the connection\n";
		}
	}
	return $first =~ /\A-(.*)\r/ ? die "$1\n" : $first;
}

sub call { my ($self, @words) = @_; return $self->exchange(encoded(@words)) }

sub fill
{
	my ($self, $has_lua) = @_;
	my $n = $self->{size};
	my $noise = pack 'N*', map { $_ * 2654435761 % 2**32 } 1 .. 5 * $n;
	for (my $from = 1; $from <= $n; $from += 1000) {
		my @numbers = $from .. min($from + 999, $n);
		$self->call(@$_) for [ 'MSET', map { ("key$_", $WORDS{VALUE}, "more$_", $_) } @numbers ],
			[ qw(HSET hash), map { ("m$_", $WORDS{VALUE}) } @numbers ], [ qw(RPUSH list), map {"m$_"} @numbers ],
			[ qw(SADD set), map {"m$_"} @numbers ], [ qw(SADD other), map { 'm' . 2 * $_ } @numbers ],
			[ qw(ZADD zset), map { ($_, "m$_") } @numbers ], [ qw(ZADD words), map { (0, 'm' . 2 * $_) } @numbers ],
			[ qw(GEOADD places), map { ($_ % 1000 / 10, int($_ / 1000) / 4, "m$_") } @numbers ];
		$self->exchange(join('', map { encoded(qw(XADD stream), $_, field => $_) } @numbers), 1);
		$self->call(qw(XGROUP CREATE stream group 0)) if $from == 1;
		$self->call(qw(XREADGROUP GROUP group worker STREAMS stream >));
	}
	$self->call(@$_) for [qw(RPUSH list last)], [ qw(SADD few), map { 'm' . $_ * $n / 100 } 1 .. 100 ],
		[ qw(PFADD distinct), 1 .. 20_000 ],
		[ 'MSET', bits => $noise, text => 't' x (5 * $n), zeros => "\0" x (20 * $n) ],
		$has_lua ? ([ qw(SCRIPT LOAD), $SCRIPT ], [ qw(FUNCTION LOAD REPLACE), $LIBRARY ]) : ();
	eval { $self->call(qw(JSON.SET doc $), $WORDS{DOCUMENT}) } // $@ =~ /unknown command/ or die $@;
	($self->{payload}) = $self->call(qw(DUMP key1)) =~ /\A\$\d+\r\n(.*)\r\n\z/s;
	return $self;
}

sub bytes_of
{
	my ($self, $template, $step) = @_;
	my %words = (%WORDS, PAYLOAD => $self->{payload}, STEP => $step + 1);
	my ($number, $element) = (1000 + $step, 1 + $step * 7919 % ($self->{size} - 1));
	return encoded(map { $words{$_} // s/#/$number/r =~ s/\@/$element/r } split ' ', $template);
}

# Sends the row's request so many times, one after the other. $measure gets a function that does that, and its result
# is returned.
sub run
{
	my ($self, $row, $times, $measure) = @_;
	my @steps = map { ++$self->{steps}{$row} } 1 .. $times;
	my ($before, $own, $after) = map { my $text = $_; [ $text ? map { $self->bytes_of($text, $_) } @steps : () ] }
		@$row{qw(before request after)};
	$self->exchange(join('', @$before), 1) if @$before;
	my $result = $measure->(sub { $self->exchange($_) for @$own });
	$self->exchange(join('', @$after), 1) if @$after;
	return $result;
}

1;
