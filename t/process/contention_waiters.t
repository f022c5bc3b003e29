#!/usr/bin/perl
#
# contention_waiters.t - a write that waits for a contention lock ends at CLIENT KILL and at its deadline (rule P7).
#
# Why so: the script has the lock after its first conflict, for a second and twice as long as its first run took. Its
# second run sees the key of that conflict, and goes on until it is killed.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use List::Util qw(sum);
use lib "$FindBin::Bin/..";
use Kvd::Etcd;
use Kvd::H2;
use Kvd::Redis;
use Kvd::StopPoint;
use Kvd::Test;

plan skip_all => 'kvd is built without Lua' if !has_lua();
my $node = Kvd::Test->new('main')->init(script_timeout => '60s')->start;
my $stats = $node->client;
my ($c, $owner) = map { Kvd::Redis->new($node->port) } 1 .. 2;
sub runs { return sum values %{ $stats->stats('transaction.r') } }

my $SPIN = <<'LUA';
local function spin(ms)
	local function now() local t = redis.call('time') return t[1] * 1000 + t[2] / 1000 end
	local stop = now() + ms
	repeat until now() >= stop
end
LUA

my %writes = (set => [qw(SET z:set 1)], push => [qw(RPUSH z:push 1)], late => [qw(SET z:closed 1)]);
my %writer = map { $_ => Kvd::Redis->new($node->port) } keys %writes;
my %id = map { $_ => $writer{$_}->call(qw(CLIENT ID)) } keys %writes;
my $before = runs();
my $has_read = Kvd::StopPoint->new(transaction => 'any');
$owner->send_bytes(Kvd::Redis::encoded('EVAL',
	$SPIN . "spin(#redis.call('keys', 'z:*') == 0 and 3000 or 50000) redis.call('set', 'out', 1)", 0));
$has_read->wait_held;
$c->call(qw(SET z:conflict 1));
$has_read->release;
poll_until(sub { runs() == $before + 2 }, 60, 'the second run');

$writer{$_}->send_bytes(Kvd::Redis::encoded(@{ $writes{$_} })) for keys %writes;
shutdown $writer{late}->socket, 1;
like($stats->put('z:deadline', 1, deadline => 300)->{text}, qr/nothing was done/, 'a write ends at its deadline');
$c->call(qw(CLIENT KILL ID), $id{$_}) for qw(set push);
poll_until(sub { $c->call(qw(CLIENT LIST)) !~ /\bid=(?:$id{set}|$id{push}) / }, 60, 'the killed clients to end');
unlike(join('', map { readline($writer{$_}->socket) // '' } qw(set push)), qr/\+OK|:1|unknown/,
	'the killed writers end before the lock does');
is($c->call(qw(SCRIPT KILL)), 'OK', 'the script is killed');
$owner->answer;
is($writer{late}->answer, "+OK\r\n", 'the end of its input cancels no write');
is_deeply([ sort @{ $c->call(qw(KEYS z:*)) } ], [qw(z:closed z:conflict)], 'none of the other writes has taken effect');

say_why("a writer of etcd's API, which does not sleep, yields to a turn of more than a second");
wait_for_etcd_api($node);
my $etcd = Kvd::H2->new($node->port);
$before = runs();
$owner->send_bytes(Kvd::Redis::encoded('EVAL',
	$SPIN . "redis.call('get', 'hot') spin(1500) return redis.call('set', 'out', 1)", 0));
poll_until(sub { $etcd->must(PUT, put_request('hot', 1)); $c->call(qw(EXISTS out)) || runs() > $before + 3 }, 60);
is($c->call(qw(EXISTS out)), 1, 'the script succeeds within three runs');

$node->stop;
done_testing();
