#!/usr/bin/perl
#
# quotas.t - no write gets around a quota, however it is dressed (rule Z6).
#
# Why so: each way is repeated until it would have filled the quota several times. Some writes may pass, so the test
# judges the size afterwards.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Limits;
use Kvd::Parts qw(wait_swept);
use Kvd::Proto qw(%CMD batch_payload op);
use Kvd::Rdb qw(must);
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

use constant { QUOTA => 65536, MB => 1 << 20 };

my $node = Kvd::Test->new('main')->init->start;
my ($r, $c) = (Kvd::Redis->new($node->port), $node->client);

sub size_of { return limit_of($r, @_)->{size} }
sub log_end { return $c->put('marker', 1)->{version} }

sub fill_quota
{
	my ($prefix) = @_;
	set_limit($r, $prefix, quota => QUOTA);
	my $room = QUOTA - size_of($prefix) - length "${prefix}fill";
	must($r, [ 'SET', "${prefix}fill", 'v' x $room ]);
	return;
}

must($r, [qw(RPUSH pop:0 a b c)], [qw(RPUSH pop:1 a b c)], [ qw(RPUSH pop:list), 1 .. 500 ]);
fill_quota('pop:');
$r->ask(['MULTI'], [ 'LMOVE', 'pop:' . $_ % 2, 'pop:' . (1 - $_ % 2), qw(LEFT LEFT) ],
	[ 'SET', "pop:new$_", 'v' x 1000 ], ['EXEC'])
	for 1 .. 100;
cmp_ok(size_of('pop:'), '<', 1.2 * QUOTA, 'a pop in a transaction does not make room for ever');
like(($r->ask($_))[0], qr/\A[^-]/, "... and $_->[0] still works")
	for [qw(LPOP pop:list)], [qw(LTRIM pop:list 0 400)], [qw(SET pop:fill v)], [qw(DEL pop:0)];

must($r, [ qw(SET if:old), 'v' x 1900 ]);
fill_quota('if:');
$r->ask([ qw(SET if:old), 'w' x 1900 ], [ qw(SET if:old), '', 'NX' ], [ 'SET', "if:new$_", 'v' x 90 ]) for 1 .. 50;
is(size_of('if:'), QUOTA, 'a write whose condition fails makes no room for others in its pipeline');

must($r, [ qw(SET twice:0-0), 'v' x 2000 ]);
fill_quota('twice:');
my @clients = map { $node->client } 1 .. 8;
for my $round (1 .. 60) {
	my $old = op(kind => 'delete', key => 'twice:' . ($round - 1) . '-0');
	my @new = map { op(kind => 'put', key => "twice:$round-$_", value => 'v' x (2000 - 2 * $round)) } 0 .. $#clients;
	my @id = map { $clients[$_]->request($CMD{BATCH}, batch_payload([ $old, $new[$_] ])) } 0 .. $#clients;
	$clients[$_]->answer($id[$_], $CMD{BATCH}) for 0 .. $#clients;
	size_of('twice:');
}
cmp_ok(size_of('twice:'), '<', 1.4 * QUOTA, 'nor does a key that several batches delete at once');

must($r, [ qw(RPUSH low:a), ('v' x 1000) x 200 ], [ qw(SET low:old), 'v' x 1000 ], [qw(XADD low:s * f v)],
	[qw(XGROUP CREATE low:s g 0)]);
set_limit($r, 'low:', quota => QUOTA);
size_of('low:');
like(($r->ask($_))[0], qr/\A[^-]/, "$_->[0] works far above a quota that was lowered")
	for [qw(LMOVE low:a low:b LEFT LEFT)], [qw(RENAME low:old low:new)], [qw(XREADGROUP GROUP g c STREAMS low:s >)];

set_limit($r, 'late:', quota => QUOTA);
for my $key (map {"late:$_"} 1 .. 20) {
	$r->ask([ 'SET', $key, 'v' x 40_000, qw(PX 60) ]);
	$r->ask([ 'SET', "$key+", 'v' x 40_000, qw(PX 60) ], [ 'PERSIST', $key ], [ 'PERSIST', "$key+" ]);
	last if $r->call('EXISTS', $key, "$key+") == 2;
	must($r, [ 'DEL', $key, "$key+" ]);
}
cmp_ok(live_size('late:', $node) =~ s/ .*//r, '<=', QUOTA, 'a key counts for as long as its deadline can be put off');

set_limit($r, 'name:', quota => QUOTA);
like(($r->ask([ 'RPUSH', 'name:' . 'n' x 16_000, ('e') x 1100 ]))[0], qr/\A-OOM the quota/,
	'a long name counts for each element that is stored with it');
my $before = log_end();
like(($r->ask([ 'RPUSH', 'name:' . 'n' x 16_000, ('e') x 4000 ]))[0], qr/\A-OOM the quota/,
	'a staged build is refused');
cmp_ok(log_end() - $before, '<', MB, '... before it fills the log');
is($node->stop, 0, 'the node stops');

# While a limit is measured anew, its writers may wait. So a neighbour must not be able to cause that.
for my $placement (qw(ordered hashed)) {
	$node = $placement eq 'hashed'
		? Kvd::Shards->new(1, log_level => 'debug')->start->node('a')
		: Kvd::Test->new($placement)->init(log_level => 'debug')->start;
	$r = Kvd::Redis->new($node->port);
	my @prefixes = ('', '{a}', '{a}list:', '{b}');
	set_limit($r, $_, quota => 100 * MB) for @prefixes;
	my $measured_after = sub {
		my ($deletion) = @_;
		size_of($_) for @prefixes;
		my $from = $node->log_size;
		$deletion->();
		wait_swept($node);
		must($r, [qw(SET {b}marker 1)], [qw(APPEND {b}grows x)]);
		my $size = length('{b}marker1{b}grows') + $r->call(qw(STRLEN {b}grows));
		poll_until(sub { size_of('{b}') == $size }, 60, 'the reaper');
		return join ' ', $node->log($from) =~ /size limit (\S+) is measured anew/g;
	};
	must($r, [ 'RPUSH', '{a}list', ('e') x 10_000 ]) for 1 .. 7;
	is($measured_after->(sub { must($r, [qw(DEL {a}list)]) }), '0:{a}',
		"$placement: the deletion of a large list has only its own limit measured anew");
	must($r, [ 'MSET', map { ("{a}key:$_", 1) } 10_000 * $_ + 1 .. 10_000 * ($_ + 1) ]) for 0 .. 6;
	is($measured_after->(sub { $node->kvctl(qw(del --yes --prefix {a}key:)) }), '0:{a}',
		'... and so has a large range');
	is(size_of('{a}'), 0, '... which is then empty');
	my $set = sub { my @limit = @_; $measured_after->(sub { set_limit($r, @limit) }) };
	is($set->('{a}key:', quota => MB), '0: 0:{a} 0:{a}key:', 'a new limit is measured with those around it');
	is($set->('{b}', quota => 50 * MB), '', '... and a new size needs no measuring');

	my $large_writes = sub {
		my $reaper = Kvd::Shards::hold($node, 'reaper');
		must($r, [qw(SELECT 1)], [ 'SET', 'large', 'v' x (15 * MB) ], [qw(SELECT 0)]) for 1 .. 5;
		kill 'CONT', $reaper;
	};
	is($measured_after->($large_writes), '', '... and no limit is, when large writes have filled the ring of the log')
		if $placement eq 'ordered';
	$node->stop;
}

done_testing;
