#!/usr/bin/perl
#
# one_moment.t - a transaction has one log time: no key expires in the middle of it.
#
# Why so: a long transaction renews its read, and other writers move the log time on meanwhile. Each case lets a
# deadline pass between two looks at a key. A transaction that writes may run again, so it has two right results.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use IO::Select;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Etcd;
use Kvd::Proto qw(:all);
use Kvd::Redis;

my $node = Kvd::Test->new('main')->init(script_timeout => '30s');
my $delay_file = $node->dir . '.sync_delay';
{
	local $ENV{KVD_TEST_SYNC_DELAY} = $delay_file;
	$node->start;
}
my ($c, $other) = map { Kvd::Redis->new($node->port) } 1, 2;
plan skip_all => 'kvd is built without Lua' if !has_lua();

my $WORK = <<'LUA';
local function now() local t = redis.call('time') return t[1] * 1000 + t[2] / 1000 end
local function work(ms) local stop = now() + ms repeat until now() >= stop end
LUA

# The last answer to these requests. The other client repeats $write until the answers begin to come.
sub beside
{
	my ($write, @requests) = @_;
	$c->send_bytes(join '', map { Kvd::Redis::encoded(@$_) } @requests);
	$other->call(@$write) until IO::Select->new($c->socket)->can_read(0.02);
	return value_of((map { $c->answer } @requests)[-1]);
}

sub script { return $c->call(qw(SCRIPT LOAD), $WORK . $_[0]) }

say_why('a copy of a key that expires during the script is whole, or is not made');
my $copy = script(<<'LUA');
local copied = redis.call('copy', 'cart', 'saved')
redis.call('persist', 'saved')
if copied == 1 then work(redis.call('pttl', 'cart') + 500) end
return { copied, redis.call('exists', 'cart') }
LUA
poll_until(sub { $c->call('HSET', 'cart', map { ("field$_", 'v' x 50) } 1 .. 500) eq '500' }, 60, 'a hash');
$c->call(qw(PEXPIRE cart 700));
my ($copied, $exists) = @{ beside([qw(SET noise 1)], [ 'EVALSHA', $copy, 0 ]) };
is($exists, $copied, 'COPY and EXISTS agree');
is_deeply([ $c->call(qw(HLEN saved)), $c->call(qw(HGET saved field7)) ], $copied ? [ 500, 'v' x 50 ] : [ 0, undef ],
	'the copy has its fields');

say_why('a key that is renewed all the time does not expire for a reader');
for my $before (0, 1) {
	my $twice = script(($before ? 'work(1200) ' : '')
		. "local a = redis.call('get', 'alive') work(" . ($before ? 0 : 1200)
		. ") return { a, redis.call('get', 'alive') }");
	my @renew = qw(SET alive yes PX 1000);
	my ($seen) = poll_until(sub {
		$c->call(@renew);
		my $got = beside(\@renew, [ 'EVALSHA_RO', $twice, 0 ]);
		return !ref $got || defined $got->[0] ? [$got] : undef;    # a busy machine may let it expire before the start
	}, 60, 'a run that finds the key');
	is_deeply($seen->[0], [qw(yes yes)], $before ? 'two reads after the work' : 'reads before and after the work');
}

say_why('MULTI does not revive a key without its TTL');
$c->call('RPUSH', 'long', 1 .. 5000);
my @slow = ([qw(LPOS long absent)]) x (($ENV{KVD_BUILD} // '') =~ /address/ ? 40 : 400);
my @wrong;
for my $ttl_ms (10, 40, 160) {
	$c->ask([qw(DEL s)], [qw(HSET s n 100)], ['MULTI'], [qw(HGET s n)], @slow, [qw(HINCRBY s n 1)], [qw(PTTL s)]);
	$other->call('PEXPIRE', 's', $ttl_ms);
	my ($first, $sum, $left) = @{ beside([qw(SET noise 1)], ['EXEC']) }[ 0, -2, -1 ];
	push @wrong, "$first $sum $left" if defined $first ? $sum != 101 || $left < 0 : $sum != 1;
}
is("@wrong", '', 'HGET, HINCRBY and PTTL see the same key');

say_why("a Txn of etcd's API answers as of the time of its write");
my $etcd = Kvd::Etcd->new($node->port);
my $answer = poll_until(sub {
	spew($delay_file, "0\n");
	$c->call(qw(SET noise 0));    # a slow sync of the last try may still run
	$c->call(qw(SET brief yes PX 600));
	spew($delay_file, "1200\n");
	my $writer = $node->client;
	my $id = $writer->request($CMD{PUT}, put_payload(qw(noise 1)));    # the Txn's sync comes after this one
	select undef, undef, undef, 0.15;
	my $late = Kvd::Test::start_command({}, $^X, '-MIO::Socket::INET', '-e',
		'select undef, undef, undef, 0.55; my $s = IO::Socket::INET->new($ARGV[0]); print $s "SET noise 2\r\n"; <$s>',
		'127.0.0.1:' . $node->port);
	my $r = $etcd->must('kv/txn', {
		compare => [ { key => 'brief', target => 'CREATE', result => 'GREATER', create_revision => 0 } ],
		success => [ { request_put => { key => 'done', value => 1 } }, { request_range => { key => 'brief' } } ] });
	Kvd::Test::wait_for($late, 60);
	$writer->answer($id, $CMD{PUT});
	return $r->{succeeded} ? $r : undef;
}, 120, 'a Txn whose compare finds the key');
spew($delay_file, "0\n");
is($answer->{responses}[1]{response_range}{kvs}[0]{value}, 'yes', 'the Range finds the key that the compare found');

done_testing();
