#!/usr/bin/perl
#
# confined.t - a confined user, its quota and a cache, at a follower with TLS and logins, before and after a failover.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Limits;
use Kvd::Production;
use Kvd::Redis;

Kvd::Production->or_skip;
my $cluster = Kvd::Production->new(election => 2000)->start;
$cluster->administer(qw(limit set), @$_) for [qw(c: --cache 256kB)], [qw(c:q: --quota 64kB)];

sub at_follower { return Kvd::Redis->new(($cluster->followers)[0]->port) }

my $r = at_follower();
is($r->call(qw(SET free v)), 'OK', 'the user writes outside of the limits');
$r->call(qw(RPUSH jobs a b c));
$cluster->administer(qw(user set app --confined));
is($r->call('SET', 'c:q:kept', 'v' x 60_000), 'OK', 'once it is confined, it writes within its quota');

sub check_limits
{
	my ($when) = @_;
	like(($r->ask([ 'SET', 'c:q:more', 'v' x 10_000 ]))[0], qr/\A-OOM/, "$when: the quota is full");
	like(($r->ask([split]))[0], qr/is confined/, "$when: $_ is denied")
		for 'SET out v', 'APPEND free v', 'MSET c:a v out v', 'RENAME c:q:kept out', 'MOVE c:q:kept 1', 'PFADD out a',
		'BITOP NOT out c:q:kept', 'XGROUP CREATE out g 0 MKSTREAM', 'LPUSH out a', 'INCR out';
	fill_prefix($r, "c:$when", 1, 200, 4000);
	cmp_ok($r->call('EXISTS', map {"c:$when$_"} 1 .. 200), '<', 80, "$when: the cache evicts");
	is($r->call(qw(EXISTS free c:q:kept)), 2, '... only its own keys');
	return;
}

check_limits('before');
$cluster->stop_node($cluster->wait_leader);
$cluster->wait_settled;
$r = at_follower();
check_limits('after');
is($r->call(qw(LPOP jobs)), 'a', 'the user can pop outside of the limits');
like(join('', $r->ask(['MULTI'], [qw(LPOP jobs)], [qw(SET out v)], ['EXEC'])), qr/is confined/,
	'... but store nothing with it');
like(($r->ask([qw(LPOP jobs)], [qw(SET out v)]))[1], qr/is confined/, '... or after it');
is($r->call(qw(DEL free)), 1, 'the user can delete its keys outside of the limits');
$r->call('AUTH', 'boss', $cluster->password('boss'));
is($r->call(qw(SET out v)), 'OK', 'the next user of the connection is not confined');

done_testing;
