#!/usr/bin/perl
#
# protocol.t - the Redis protocol on the port that is there: requests in any pieces, bad ones, pipelines, their cost.
#
# Why so: people type into a socket, libraries send hundreds of requests at once, and a browser can be made to send
# anything. Each gets the answer that Redis would give, or is left, and nobody else notices. The speed comes from
# pipelines: their writes are one log record. That must not change what is answered to each.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Socket::INET;
use Kvd::Test;
use Kvd::Redis;

my $node = Kvd::Test->new('main')->init(max_connections => 8, reserved_connections => 1, spare_backends => 0)->start;
my $binary = $node->client;

sub dial
{
	my $s = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $node->port, Timeout => 60);
	return $s || die "cannot connect: $@\n";
}

# Answers to requests, which are words separated by blanks.
sub said
{
	my ($c, @requests) = @_;
	return join '', $c->ask(map { ref $_ ? $_ : [ split / / ] } @requests);
}

# All that comes until the server closes the connection. Its own end is closed for writing, unless it has to be left.
sub all_of
{
	my ($bytes, $left) = @_;
	my $s = dial();
	local $SIG{PIPE} = 'IGNORE';
	print {$s} $bytes;
	$s->flush;
	shutdown $s, 1 if !$left;
	local $SIG{ALRM} = sub { die "the connection does not end\n" };
	alarm scaled_timeout(60);
	my $all = do { local $/; <$s> };
	alarm 0;
	return defined $all ? $all : '';
}

# 1. Who speaks?
is($binary->put('k', 'v')->{status}, 'OK', 'the binary protocol');
for my $case (
	[ "GET k\n", "\$1\r\nv\r\n", 'a line' ],
	[ "  GET k\r\n", "\$1\r\nv\r\n", '... that begins with blanks' ],
	[ "get \"k\"\r\nget 'k'\r\n", "\$1\r\nv\r\n" x 2, '... with quotes' ],
	[ "*2\r\n\$3\r\nGET\r\n\$1\r\nk\r\n", "\$1\r\nv\r\n", 'an array' ],
	[ "\r\n*0\r\n*-1\r\nPING\r\n", "+PONG\r\n", 'nothing is answered by nothing' ],
	[ "GET /k\r\n", "\$-1\r\n", 'GET /k without HTTP is Redis' ],
	[ "GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n", qr{\AHTTP/1.1 200 }, '... and with it HTTP' ],
	[ "GET /livez HTTP/1.0\r\n\r\n", qr{\AHTTP/1.1 200 }, '... of any age' ],
	[ "PING\r\nGET /livez HTTP/1.1\r\n\r\n", qr/\A\+PONG\r\n-ERR wrong number/, '... which does not change any more' ],
) {
	my ($bytes, $wanted, $name) = @$case;
	my $got = all_of($bytes);
	ok(ref $wanted ? $got =~ $wanted : $got eq $wanted, $name) or diag("got $got");
}
my $slow = dial();
for my $byte (split //, "SET k \"a b\"\r\n*2\r\n\$3\r\nGET\r\n\$1\r\nk\r\n") {
	print {$slow} $byte;
	$slow->flush;
}
read $slow, my $answer, 14;
is($answer, "+OK\r\n\$3\r\na b\r\n", 'byte by byte');

# 2. What nobody can go on from ends the connection, with Redis' words.
for my $case (
	[ "*01\r\n", 'invalid multibulk length' ],
	[ "*2147483648\r\n", 'invalid multibulk length' ],
	[ "*1\r\n\$-10\r\n", 'invalid bulk length' ],
	[ "*1\r\n\$536870913\r\n", 'invalid bulk length' ],
	[ "*1\r\nfoo\r\n", q(expected '$', got 'f') ],
	[ 'x' x 70_000, 'too big inline request' ],
	[ "GET \"k\r\n", 'unbalanced quotes in request' ],
) {
	is(all_of($case->[0], 1), "-ERR Protocol error: $case->[1]\r\n", $case->[1]);
}
is(all_of("POST / HTTP/9\r\nSET k stolen\r\n", 1), '', 'somebody made a browser speak: no answer');
is(all_of("*1\r\n\$5\r\nHost:\r\nSET k stolen\r\n", 1), '', '... nor to a header');
is(all_of("*3\r\n\$3\r\nSET\r\n\$1\r\nk\r\n\$6\r\nstolen"), '', 'half a request');
is(all_of("QUIT\r\nSET k stolen\r\n", 1), "+OK\r\n", 'nothing behind QUIT is done');
is($binary->get('k')->{value}, 'a b', '... none of them has written');

# 3. A pipeline: each gets its answer, in order, whatever stands between the writes.
my $c = Kvd::Redis->new($node->port);
is(said($c, 'SET a 1', 'SET b 2', 'SET a', 'GET a', [ SET => '', 1 ], 'SET c 3', 'PING', 'DEL a b x', 'DEL a', 'foo'),
	join("\r\n", '+OK', '+OK', "-ERR wrong number of arguments for 'set' command", '$1', 1,
		'-ERR a key must have at least 1 byte', '+OK', '+PONG', ':2', ':0',
		"-ERR unknown command 'foo', with args beginning with: ", ''),
	'mixed');
sub records { return $binary->stats('log.records')->{'log.records'} }
my $before = records();
my @answers = $c->ask(map { [ SET => "key$_", $_ ] } 1 .. 1000);
is(scalar(grep { $_ eq "+OK\r\n" } @answers), 1000, '1000 writes at once');
cmp_ok(records() - $before, '<', 100, '... are few log records');
@answers = $c->ask(map { [ GET => "key$_" ] } 1 .. 1000, 2000);
is(join(' ', map { value_of($_) // 'null' } @answers), join(' ', 1 .. 1000, 'null'), '1000 reads at once');
my $counted = $binary->stats('command.');
cmp_ok($counted->{"command.$_"}, '>=', 1000, "they are counted as $_") for qw(put get);

# 4. A value that is too large is thrown away as it comes; the connection goes on.
is($binary->config('set', 'max_value_size=100kB')->{status}, 'OK', 'max_value_size=100kB');
poll_until(sub { (Kvd::Redis->new($node->port)->ask([ SET => 'big', 'x' x 102_401 ]))[0] =~ /\A-/ }, 60, 'the setting');
$c = Kvd::Redis->new($node->port);
$c->ask(['PING']);
my $most = memory_of($node->backend_of($c));
is(said($c, 'SET n 1', [ SET => 'big', 'x' x 30_000_000 ], 'GET n'),
	"+OK\r\n-ERR string exceeds maximum allowed size (proto-max-bulk-len)\r\n\$1\r\n1\r\n", 'too large a value');
SKIP: {
	skip 'no smaps_rollup on this system', 2 if !defined $most;
	skip 'sanitizers need memory of their own', 2 if ($ENV{KVD_BIN} || '') =~ /address|thread/;
	cmp_ok(memory_of($node->backend_of($c)) - $most, '<', 2048, '... took no memory');
	my $own = Kvd::Test->new('own')->init(pool_backends => 0)->start;
	my $idle = Kvd::Redis->new($own->port);
	$idle->call('PING');
	cmp_ok(memory_of($own->backend_of($idle)), '<', 300, 'an idle backend keeps less than 300 KiB for itself');
}

# 5. What a client sets counts for it alone, and is forgotten.
like(said($c, 'SELECT 2', 'SET n 2', 'CLIENT SETNAME me', 'HELLO 3 SETNAME you', 'GET no'), qr/_\r\n\z/, 'HELLO 3');
is(said($c, 'RESET', 'GET n', 'CLIENT GETNAME', 'GET no'), "+RESET\r\n\$1\r\n1\r\n\$-1\r\n\$-1\r\n", 'RESET');
$c->send_bytes("CLIENT REPLY OFF\r\nPING\r\nSET r 1\r\nfoo\r\nCLIENT REPLY ON\r\nGET r\r\n"
	. "CLIENT REPLY SKIP\r\nPING\r\nPING\r\n");
is(join('', map { $c->answer } 1 .. 3), "+OK\r\n\$1\r\n1\r\n+PONG\r\n", 'CLIENT REPLY');

my $second = Kvd::Redis->new($node->port);
$second->ask([qw(SELECT 4)], [qw(CLIENT SETNAME second)], [qw(SET x 1)]);
$second->ask([qw(PING)]);
like(said($c, 'CLIENT LIST'), qr/^id=(\d+) addr=127\.0\.0\.1:\d+ name=second .* db=4 /m, 'CLIENT LIST');
like(said($c, 'INFO keyspace'), qr/^db0:keys=\d+,.*^db4:keys=1,/ms, 'INFO keyspace');
my ($id) = said($c, 'CLIENT LIST') =~ /^id=(\d+) .* name=second/m;
is(said($c, "CLIENT KILL ID $id"), ":1\r\n", 'CLIENT KILL');
is(eval { said($second, 'SET x 2') }, undef, '... ends the connection');
is(said($c, 'SELECT 4', 'GET x', 'SELECT 0'), "+OK\r\n\$1\r\n1\r\n+OK\r\n", '... and its next request is not done');

# 6. No room, and no entry.
my @others = map { dial() } 1 .. 8;
like(all_of("PING\r\n", 1), qr/\A-ERR max number of clients reached\r\n\z/, 'all connections are taken');
undef @others;
is($binary->config('set', 'protocols=http')->{status}, 'OK', 'protocols=http closes Redis');
my $said;
poll_until(sub { $said = all_of("PING\r\n", 1); $said !~ /PONG|max number/ }, 60, 'Redis to be closed');
is($said, "-ERR the Redis protocol is switched off on this port (setting protocols)\r\n", 'who speaks it is told');
$binary->close;
is($node->stop('smart'), 0, 'a smart stop with an idle Redis connection');
done_testing;

# Private memory of a process in KiB; undef: this system does not tell.
sub memory_of
{
	my ($pid) = @_;
	return undef if !-r "/proc/$pid/smaps_rollup";
	my $kib = 0;
	$kib += $_ for slurp("/proc/$pid/smaps_rollup") =~ /^Private_\w+: +(\d+) kB/mg;
	return $kib;
}
