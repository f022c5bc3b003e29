#!/usr/bin/perl
#
# full_quota.t - what a full quota still takes for the fields of a hash, and that other databases are no way out of it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Limits;
use Kvd::Rdb qw(must payload rdb_string);
use Kvd::Redis;

use constant { QUOTA => 65536, FIELDS => 300 };

my $node = Kvd::Test->new('main')->init->start;
my $r = Kvd::Redis->new($node->port);

sub refusals { return scalar grep {/\A-OOM|\n-OOM/} @_ }

say_why('Fields that exist may get a TTL, and may count on.');
set_limit($r, 'q:', quota => QUOTA);
must($r, [qw(HSET q:small a 9 b 9 c 9 d 9)], [ qw(HSET q:large), map { ("f$_", 9) } 1 .. FIELDS ], [qw(SET q:fill v)]);
must($r, [ qw(APPEND q:fill), 'v' x (QUOTA - limit_of($r, 'q:')->{size}) ]);
is(refusals($r->ask([split])), 1, "$_ is refused")
	for 'HINCRBY q:small new 1', 'HINCRBY q:new a 1', 'HSET q:small a longer', 'HSETEX q:small EX 100 FIELDS 1 new 1';
is(refusals($r->ask(['MULTI'], [qw(HINCRBY q:small a 1)], [qw(SET q:new v)], ['EXEC'])), 1,
	'a counter takes no new key with it');
like(($r->ask([split]))[0], qr/\A[^-]/, "$_ works")
	for 'HINCRBY q:small a 1', 'HINCRBY q:large f1 1', 'HINCRBYFLOAT q:small b 0.5', 'HEXPIRE q:small 1000 FIELDS 1 c',
	'HGETEX q:small EX 1000 FIELDS 1 d', 'HEXPIRE q:large 1000 FIELDS 2 f1 f2';
is(refusals($r->ask(map { [ qw(HEXPIRE q:large 1000 FIELDS 1), "f$_" ] } 3 .. 6)), 0, '... also in a pipeline');
cmp_ok(refusals(map { $r->ask([ qw(HEXPIRE q:large 1000 FIELDS 1), "f$_" ]) } 1 .. FIELDS), '>', 0, 'that has an end');
cmp_ok(limit_of($r, 'q:')->{size}, '<=', QUOTA + QUOTA / 16, '... at a sixteenth of the quota');

say_why('The other databases are closed as the manual says.');
set_limit($r, 'q:', quota => 100 * QUOTA);
is($node->kvctl(qw(limit set --quota 64kB --database), $_)->{code}, 0, "database $_ is closed") for 1 .. 15;
my ($password) = $node->kvctl(qw(user add tenant q:=rw --script))->{out} =~ /(\S+)/;
my ($user, $large) = (Kvd::Redis->new($node->port), 'v' x (2 * QUOTA));
must($user, [ 'AUTH', 'tenant', $password ], [ 'SET', 'q:big', $large ], [ 'RPUSH', 'q:list', ($large) x 2 ]);
is(refusals($user->ask([split])), 1, "$_ is refused")
	for 'MOVE q:big 1', 'MOVE q:list 15', 'COPY q:big q:big DB 2', 'COPY q:list q:list DB 2';
like(($user->ask([qw(SWAPDB 0 1)]))[0], qr/\A-NOPERM/, 'so is SWAPDB');
is(refusals($user->ask(['MULTI'], [qw(SELECT 3)], [ 'SET', 'q:k', $large ], ['EXEC'])), 1, 'so is SELECT in MULTI');
SKIP: {
	skip 'kvd was built without Lua', 1 if !has_lua();
	my $script = 'redis.call("SELECT", 4) return redis.call("SET", KEYS[1], ARGV[1])';
	is(refusals($user->ask([ 'EVAL', $script, 1, 'q:k', $large ])), 1, '... and in a script');
}
must($user, [qw(SELECT 5)]);
is(refusals($user->ask($_)), 1, "after SELECT, $_->[0] is refused")
	for [ 'SET', 'q:k', $large ], [ qw(SETRANGE q:k), 2 * QUOTA, 'v' ], [ qw(XADD q:k * f), $large ],
	[ qw(RESTORE q:k 0), payload("\0" . rdb_string($large)) ];
$user->ask(map { [ 'SET', "q:$_", 'v' x 1000 ] } 1 .. 200);
cmp_ok(limit_of($r, '', 5)->{size}, '<=', QUOTA, 'small writes end at 64 kB');
is($node->stop, 0, 'the node stops');

done_testing;
