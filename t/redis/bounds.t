#!/usr/bin/perl
#
# bounds.t - requests that are within all limits get an answer, in bounded memory.
#
# Why so: a few bytes of request can ask for gigabytes of answer or for minutes of work. A short stuck_timeout makes the
# postmaster end any process that keeps one read open for long, so each such request has to renew its read or refuse.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Proto qw(:all);
use Kvd::Redis;

$ENV{KVD_TEST_NO_SAMPLES} = 1; # This suite counts reads.

my $sanitized = ($ENV{KVD_BUILD} // '') =~ /address/;
my $node = Kvd::Test->new('main')->init(stuck_timeout => $sanitized ? '50s' : '5s')->start;
sub connection { return Kvd::Redis->new($node->port) }
sub figure
{
	my ($c, $file, $name) = @_;
	return (slurp('/proc/' . $node->backend_of($c) . "/$file") =~ /^$name:\s+(\d+)/m)[0];
}
sub peak_mb { return $sanitized ? 0 : figure($_[0], 'status', 'VmPeak') / 1024 }
plan skip_all => 'no status of processes on this system' if !-r '/proc/self/io';

my $c = connection();
my $big = 'v' x (4 << 20);
is($c->call('SET', 'big', $big), 'OK', 'a value of 4 MiB');

say_why('answers leave as they come, or are refused at a stated size');
my $before = peak_mb($c);
$c->send_bytes(Kvd::Redis::encoded(qw(GET big)) x 64);
is(scalar(grep { length $c->answer == length($big) + 12 } 1 .. 64), 64, 'a pipeline of 64 GETs is answered');
cmp_ok(peak_mb($c) - $before, '<', 40, '... without memory for all of them');
my $binary = $node->client(trust_crc => 1);
$before = peak_mb($binary);
$binary->send_bytes(join '', map { frame(type => $CMD{GET}, id => $_, payload => get_payload('big')) } 1 .. 64);
is_deeply([ map { my $r = $binary->receive; "$r->{id} $r->{status}" } 1 .. 64 ], [ map {"$_ OK"} 1 .. 64 ],
	'the same in the binary protocol');
cmp_ok(peak_mb($binary) - $before, '<', 40, '... without memory for all of them');
is(scalar @{ $c->call('MGET', ('big') x 4) }, 4, 'MGET of 16 MiB');
like($c->call('MGET', ('big') x 1000), qr/\AERR the answer takes more than 134217728 bytes/, 'MGET of 4 GB');
like(value_of(($c->ask(['MULTI'], [qw(SET done 1)], [ 'MGET', ('big') x 1000 ], ['EXEC']))[-1]),
	qr/\AERR the answers of a transaction take more than/, 'the same in MULTI');
is($c->call(qw(EXISTS done)), 0, '... which does nothing');
cmp_ok(peak_mb($c) - $before, '<', 400, 'the memory stays near the limit');
my @answers = map { my $n = $_; $c->call(qw(KVD WATCHED), map { ("\x01$n $_" . 'k' x 60_000, 1) } 1 .. 100) } 1 .. 7;
like($answers[-1], qr/\AERR the keys that are watched take more than/, 'KVD WATCHED has the limit of WATCH');
is(($c->ask(['MULTI'], ['PING'], ['EXEC']))[-1], "*-1\r\n", '... and EXEC does not pretend otherwise');

say_why('commands that need no bytes of a value do not read it');
$node->kvctl('checkpoint');
$c = connection();
$c->call('PING');
$before = figure($c, 'io', 'rchar');
is_deeply([ map { $c->call(@$_) } [ 'EXISTS', ('big') x 5000 ], [qw(TTL big)], [qw(TYPE big)], [qw(STRLEN big)],
		[qw(PERSIST big)], [qw(WATCH big)], ['UNWATCH'] ],
	[ 5000, -1, 'string', length $big, 0, 'OK', 'OK' ], 'EXISTS, TTL, TYPE, STRLEN, PERSIST, WATCH');
cmp_ok(figure($c, 'io', 'rchar') - $before, '<', 1 << 20, '... read less than the value has');
$c->call(qw(GETRANGE big 0 0));
cmp_ok(figure($c, 'io', 'rchar') - $before, '>', 1 << 20, '... which GETRANGE does read');

say_why('long work is answered');
$c->ask(['MULTI'], ([ 'APPEND', 'log', 'x' x 100 ]) x 5000);
$c->ask(([ 'APPEND', 'log', 'x' x 100 ]) x 5000) for 1 .. 7;
is($c->call('EXEC')->[-1], 4_000_000, '40,000 APPENDs in one transaction');
is_deeply([ map { value_of($_) } ($c->ask(['MULTI'], [qw(SETRANGE gap 2 a)], [qw(DEL gap)], [qw(SETRANGE gap 4 b)],
	[qw(APPEND gap c)], ['EXEC'], [qw(GET gap)]))[ -2, -1 ] ],
	[ [ 3, 1, 5, 6 ], "\0\0\0\0bc" ], 'a gap is filled with zeros');
$c->call('MSET', map { ($_, $_ x ($sanitized ? 3000 : 11_000)) } qw(a b));
is(scalar(grep { $_ eq ":0\r\n" } $c->ask(([qw(LCS a b LEN)]) x 25)), 25, 'a pipeline of slow reads');
$c->call('MSET', map { ('a' x 65_000 . $_, 1) } 1 .. 20);
like($c->call('KEYS', '*' . 'a' x 32_000 . 'b'), qr/\AERR the pattern takes more than 32 steps/, 'a costly pattern');
is(scalar @{ $c->call(qw(KEYS *a*[0-9]0)) }, 2, '... but not an ordinary one');
unlike($node->log, qr/holding a pin/, 'no process was ended');

say_why('max_value_size is the limit of values alone');
is($node->kvctl(qw(config set max_value_size 100B))->{code}, 0, 'values of at most 100 bytes');
$c = connection();
my $long = 'ERR string exceeds maximum allowed size (proto-max-bulk-len)';
poll_until(sub { $c->call('SET', 'k', 'v' x 101) eq $long }, 60, 'the setting to count');
is($c->call('SET', 'k' x 200, 'v' x 100), 'OK', 'a longer key is stored');
is($c->call(@$_, 'v' x 101), $long, "$_->[0] refuses a longer value")
	for [qw(SETNX n)], [qw(SETEX k 9)], [qw(GETSET k)], [qw(MSET k 1 n)], [qw(MSETNX n)], [qw(APPEND n)];

done_testing;
