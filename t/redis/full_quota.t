#!/usr/bin/perl
#
# full_quota.t - what a full quota still takes (rule Z6), and that a confined user has no way out of it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use MIME::Base64 qw(encode_base64);
use Kvd::Test;
use Kvd::Http;
use Kvd::Limits;
use Kvd::Rdb qw(must payload rdb_string);
use Kvd::Redis;
use Kvd::Terminal;

use constant { QUOTA => 65536, FIELDS => 300 };

my $node = Kvd::Test->new('main')->init->start;
my $r = Kvd::Redis->new($node->port);

sub refusals { return scalar grep {/\A-OOM|\n-OOM/} @_ }
sub denials { return scalar grep {/user tenant is confined to quotas and caches/} @_ }

say_why('Fields that exist may get a TTL, and may count on.');
set_limit($r, 'q:', quota => QUOTA);
must($r, [qw(HSET q:small a 9 b 9 c 9 d 9)], [ qw(HSET q:large), map { ("f$_", 9) } 1 .. FIELDS ], [qw(SET q:fill v)]);
must($r, [qw(HSET q:large unpacked 1)]);
must($r, [ qw(RPUSH q:jobs), 1 .. 600 ], [ qw(ZADD q:due), map { ($_, $_) } 1 .. 200 ], [qw(MSET q:n 9 q:m 9)]);
must($r, [ qw(APPEND q:fill), 'v' x (QUOTA - limit_of($r, 'q:')->{size}) ]);
is(refusals($r->ask([split])), 1, "$_ is refused")
	for 'HINCRBY q:new a 1', 'HSET q:small a longer', 'HSETEX q:small EX 100 FIELDS 1 new 1';
is(refusals($r->ask(['MULTI'], [qw(HINCRBY q:small a 1)], [qw(SET q:new v)], ['EXEC'])), 1,
	'a counter takes no new key with it');
is(refusals($r->ask(['MULTI'], [qw(INCR q:n)], [qw(GET q:n)], ['EXEC'], [qw(INCRBYFLOAT q:n 0.25)])), 0,
	'a counter gets more digits in a transaction');
is($r->call('EVAL', 'return redis.call("INCR", KEYS[1])', 1, 'q:m'), 10, '... and in a script') if has_lua();
is(refusals($r->ask([qw(HINCRBY q:small a 1)], [qw(HSET q:small b longer)])), 1, 'its pipeline gets no allowance');
like(($r->ask([split]))[0], qr/\A[^-]/, "$_ works")
	for 'HINCRBY q:small a 1', 'HINCRBY q:large f1 1', 'HINCRBYFLOAT q:small b 0.5', 'HEXPIRE q:small 1000 FIELDS 1 c',
	'HGETEX q:small EX 1000 FIELDS 1 d', 'HEXPIRE q:large 1000 FIELDS 2 f1 f2';
is(refusals($r->ask(map { [ qw(HEXPIRE q:large 1000 FIELDS 1), "f$_" ] } 3 .. 6)), 0, '... also in a pipeline');
cmp_ok(refusals(map { $r->ask([ qw(HEXPIRE q:large 1000 FIELDS 1), "f$_" ]) } 1 .. FIELDS), '>', 0, 'that has an end');
cmp_ok(limit_of($r, 'q:')->{size}, '<=', QUOTA + QUOTA / 16, '... at a sixteenth of the quota');
is(refusals(map { $r->ask([split]) } ('LPOP q:jobs', 'BRPOP q:jobs 1', 'ZPOPMIN q:due', 'LREM q:jobs 1 300') x 20), 0,
	'pops need no allowance');

say_why('A confined user stays inside its quota.');
set_limit($r, 'q:', quota => 100 * QUOTA);
my ($password) = $node->kvctl(qw(user add tenant q:=rw free:=rw --script --confined))->{out} =~ /(\S+)/;
my ($user, $large) = (Kvd::Redis->new($node->port), 'v' x (2 * QUOTA));
must($user, [ 'AUTH', 'tenant', $password ], [ 'SET', 'q:big', $large ], [ 'RPUSH', 'q:list', ($large) x 2 ]);
is(denials($user->ask([split])), 1, "$_ is refused")
	for 'INCR free:n', 'MOVE q:big 1', 'MOVE q:list 15', 'COPY q:big q:big DB 2', 'COPY q:list q:list DB 2';
like(($user->ask([qw(SWAPDB 0 1)]))[0], qr/\A-NOPERM/, 'so is SWAPDB');
is(denials($user->ask(['MULTI'], [qw(SELECT 3)], [ 'SET', 'q:k', $large ], ['EXEC'])), 1, 'so is SELECT in MULTI');
SKIP: {
	skip 'kvd was built without Lua', 1 if !has_lua();
	my $script = 'redis.call("SELECT", 4) return redis.call("SET", KEYS[1], ARGV[1])';
	is(denials($user->ask([ 'EVAL', $script, 1, 'q:k', $large ])), 1, '... and in a script');
}
must($user, [qw(SELECT 5)]);
is(denials($user->ask($_)), 1, "after SELECT, $_->[0] is refused")
	for [ 'SET', 'q:k', $large ], [ qw(SETRANGE q:k), 2 * QUOTA, 'v' ], [ qw(XADD q:k * f), $large ],
	[ qw(RESTORE q:k 0), payload("\0" . rdb_string($large)) ];
my $http = Kvd::Http->new($node->port);
my @login = (fields => [ 'Authorization: Basic ' . encode_base64("tenant:$password", '') ]);
is($http->ask(PUT => '/v1/kv/free:k', body => 'v', @login)->{code}, 403, 'so is HTTP');
my $leases = grep { $http->ask(POST => '/v1/lease?ttl=1000s', @login)->{code} < 300 } 1 .. 1020;
ok($leases >= 990 && $leases <= 1010, "the user gets about 1,000 leases: $leases");
like($node->kvctl(qw(user set tenant --admin))->{err}, qr/cannot be confined/, 'an administrator is never confined');
$node->kvctl(qw(user revoke tenant --confined));
is($user->call(qw(SET q:k v)), 'OK', 'the restriction is lifted');

say_why('A cache is made smaller.');
SKIP: {
	skip 'there is no pseudo terminal', 3 if !has_terminal();
	my @set = ({ answer => "n\n" }, kvd_bin('kvctl'), '-D', $node->dir, qw(limit set));
	like(on_terminal(@set, $_, qw(--cache 64kB))->{screen}, qr/evicted at once.*Go on\?.*nothing was done/s,
		"kvctl asks before $_ loses keys") for qw(q: q:b);
	unlike(on_terminal(@set, qw(q: --cache 1GB))->{screen}, qr/Go on/, '... and only then');
}
$node->kvctl(qw(config set disk_reserve 1000TB));
poll_until(sub { ($r->ask([qw(SET other v)]))[0] =~ /\A-/ }, 60, 'the full disk');
is($node->kvctl(qw(limit set q: --cache 64kB))->{code}, 0, 'a full disk takes a lower limit');
cmp_ok(settled_limit($r, 'q:')->{evicted}, '>', 0, '... and the cache evicts');
is($node->stop, 0, 'the node stops');

done_testing;
