#!/usr/bin/perl
#
# calls.t - what compare.t cannot ask etcd: keys of other protocols, large requests, races, locks and the small calls.
#
# Why so: etcd has no other protocols and far lower limits, and its answers to concurrent calls are not determined.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Etcd;
use Kvd::H2;
use Kvd::Redis;
use Kvd::Test;

$ENV{HOME} = test_dir(); # no ~/.kvpass
my $node = Kvd::Test->new('main')->init->start;
my $e = Kvd::Etcd->new($node->port);
my $redis = Kvd::Redis->new($node->port);

sub failure { my $r = $e->call(@_); return ($r->{code} // 0) . ' ' . ($r->{error} // '') }
sub kinds { return join ' ', map { ($_->{type} // 'PUT') . ":$_->{kv}{key}" } @_ }
sub keys_of { return join ' ', map { $_->{key} } @{ $e->range(@_)->{kvs} || [] } }

sub wait_for_keys
{
	my ($n, $prefix) = @_;
	poll_until(sub { ($e->range(prefix($prefix))->{count} // 0) == $n }, 30, "$n keys");
}

# --- one key space ----------------------------------------------------------------------------------
my $w = $e->watch(prefix('mix/'), prev_kv => \1);
$e->put('mix/a', $_) for 1, 2;
is($node->kvctl('get', 'mix/a')->{out}, 2, 'kvctl reads what was put');
$node->kvctl('put', 'mix/a', 'plain');
my $kv = $e->get('mix/a');
is("$kv->{value} $kv->{version} $kv->{create_revision}", "plain 1 $kv->{mod_revision}",
	'a plain put looks like a creation');
$redis->call(qw(SET mix/b short PX 300));
my @events = $w->events_until($e->revision);
push @events, $w->events_until(0) while @events < 5;
is(kinds(@events), 'PUT:mix/a PUT:mix/a PUT:mix/a PUT:mix/b DELETE:mix/b',
	'writes of all protocols are events, and expiry is a deletion');
is($events[-1]{prev_kv}{value}, 'short', '... with its previous value');

is(kinds($e->watch(prefix('mix/'), start_revision => 1)->events_until($events[-1]{kv}{mod_revision})), kinds(@events),
	'revision 1 is the beginning of a new server');

is($e->watch(key => 'mix/a', start_revision => 1)->{created}{header}{revision}, 1, '... and no header has less');

for my $write ([ [qw(MSET many/1 a many/2 b many/3 c)] ], [ [qw(RENAME many/1 many/4)] ],
	[ ['MULTI'], [qw(SET many/5 e)], [qw(HSET many/6 f v)], [qw(SET many/7 g)], [qw(DEL many/2)], ['EXEC'] ])
{
	my ($name, $live) = ($write->[0][0], $e->watch(prefix('many/')));
	$redis->call(@$_) for @$write;
	my ($message, $all) = ($live->next, $e->range(prefix('many/')));
	my ($now, @changes) = ($all->{header}{revision}, @{ $message->{events} });
	is(scalar(grep { $_->{mod_revision} > $now } @{ $all->{kvs} }), 0, "$name: no key is newer than the header");
	is($message->{header}{revision}, $changes[-1]{kv}{mod_revision}, "... a message has its last event's revision");
	my $marker = $e->put('many/marker', 1);
	for my $from (map({ $_->{kv}{mod_revision} } @changes), $changes[-1]{kv}{mod_revision} + 1, $now + 1) {
		is(kinds($e->watch(prefix('many/'), start_revision => $from)->events_until($marker)),
			join(' ', map({ kinds($_) } grep { $_->{kv}{mod_revision} >= $from } @changes), 'PUT:many/marker'),
			'... a watch begins exactly at its revision');
	}
	is_deeply($e->range(prefix('many/'), revision => $now)->{kvs}, $all->{kvs},
		"... the header's revision can be read");
}

my $kept = $e->grant(600);
for my $case ([ "2 $kept", qw(INCR kept) ], [ "2 $kept", qw(APPEND kept 0) ], [ '2 0', qw(EXPIRE kept 600) ]) {
	my ($expected, @command) = @$case;
	$e->put('kept', 1, lease => $kept);
	$redis->call(@command);
	is(join(' ', map { $_ // 0 } @{ $e->get('kept') }{qw(version lease)}), $expected,
		"version and lease after $command[0]");
	$redis->call(qw(DEL kept));
}
my $hopeless = { key => 'missing', ignore_value => \1, lease => 77 };
is(failure('kv/put', $hopeless), '5 etcdserver: requested lease not found', 'a Put misses its lease before its key');
is(failure('kv/txn', { success => [ { request_put => $hopeless } ] }), '3 etcdserver: key not found',
	'... and a Txn its key');

$redis->call(qw(HSET mix/hash field secret));
is_deeply([ map { $_->{value} } @{ $e->range(prefix('mix/'))->{kvs} } ], [ 'plain', undef ],
	'a collection is listed without a value');
is_deeply([ map { @{ $_->{kv} }{qw(key value)} } $w->events_until(0) ], [ 'mix/hash', undef ],
	'... and so is its event');
like(failure('kv/txn', { compare => [ { key => 'mix/hash', target => 'VALUE' } ] }), qr/\A9 .*collection/,
	'its value cannot be compared');
like(failure('kv/put', { key => 'mix/hash', ignore_value => \1 }), qr/\A9 .*collection/, '... or kept');
$e->put('mix/hash', 'string');
is($redis->call(qw(GET mix/hash)), 'string', '... but it can be replaced');

my $lease = $e->grant(1);
$w = $e->watch(key => 'leased');
is($e->call('lease/timetolive', { ID => $lease })->{grantedTTL}, 2, 'a lease lasts two seconds at least');
my $revision = $e->put('leased', 1, lease => $lease);

$e->grant(600, ID => 0xf);
$e->put('reused', 1, lease => 0xf);
my $reuse = Kvd::H2->new($node->port);
my $revocation = $reuse->start('/etcdserverpb.Lease/LeaseRevoke', pb(1 => \0xf));
poll_until(sub { $reuse->call(GRANT, pb(1 => \900, 2 => \0xf))->{status} == 0 }, 30, 'the id to be free');
is_deeply([ $reuse->finish($revocation)->{status}, $e->get('reused'),
	$e->must('lease/timetolive', { ID => 0xf })->{grantedTTL} ],
	[ 0, undef, 900 ], 'the id of a lease that is being revoked is granted again, without its keys');

# --- large requests ---------------------------------------------------------------------------------
$e->put_all(map { (sprintf('big/%04d', $_) => 'v' x 100) } 1 .. 6000);
my $all = $e->watch(prefix('big/'), prev_kv => \1);
is(keys_of(prefix('big/'), sort_target => 'VALUE', sort_order => 'DESCEND', limit => 2), 'big/0001 big/0002',
	'ties go by key');
$e->put('big/3000', 'w');
is(keys_of(prefix('big/'), sort_target => 'MOD', sort_order => 'DESCEND', limit => 1), 'big/3000',
	'the best of many is found');
$all->events_until(0);
my $r = $e->must('kv/txn', { success => [ map { +{ $_ => { prefix('big/'), count_only => \1 } } }
	qw(request_range request_delete_range request_range) ] });
is_deeply([ map { my ($x) = values %$_; $x->{count} // $x->{deleted} } @{ $r->{responses} } ], [ 6000, 6000, undef ],
	'a large range is deleted, and the ranges around that see the right keys');
is(scalar @{ $all->next->{events} }, 6000, '... and all its events come in one message');

my $txn = {};
$txn = { success => [ { request_txn => $txn } ] } for 1 .. 31;
is(failure('kv/txn', $txn), '0 ', 'transactions are nested 32 deep');
is(failure('kv/txn', { success => [ { request_txn => $txn } ] }), '3 etcdserver: too many operations in txn request',
	'... but no deeper');
is(Kvd::H2->new($node->port)->call(TXN, pb(2 => pb(1 => range_request('k'))) x 65_537)->{message},
	'etcdserver: too many operations in txn request', 'a transaction has at most 65,536 operations');
is(failure('kv/put', { key => 'k' x 65_537 }), '3 etcdserver: request is too large', 'a key is at most 64 KiB long');
is(failure('kv/range', { key => 'k', sort_order => 7 }), '3 etcdserver: invalid sort option',
	'an unknown order is refused');
is(failure('kv/txn', { success => [ { request_delete_range => { key => 'a', range_end => "\0" } },
	{ request_put => { key => 'b' } } ] }),
	'3 etcdserver: duplicate key given in txn request', 'a put inside a deletion without an end is refused');

is(kinds($w->events_until($revision + 1)), 'PUT:leased DELETE:leased', 'the end of a lease deletes its key');
is($e->call('lease/keepalive', { ID => $lease })->{TTL}, undef, '... and its renewal has no TTL');

# --- races ------------------------------------------------------------------------------------------
# Each round sends its transactions at once, on connections of their own.
sub winners
{
	my ($draw) = @_;
	return scalar grep { $_->next->{succeeded} } my @calls = map { $e->stream('kv/txn', $draw->($_)) } 1 .. 6;
}
my %winners;
for my $round (1 .. 15) {
	my $seen = $e->put('swap', $round);
	$winners{'a swap'} .= winners(sub { +{ compare => [ { key => 'swap', target => 'MOD', mod_revision => $seen } ],
		success => [ { request_put => { key => 'swap', value => $_[0] } } ] } });
	$winners{'a creation'} .= winners(sub { +{ compare => [ { key => "new/$round", target => 'CREATE' } ],
		success => [ map { +{ request_put => { key => $_ } } } "by/$_[0]", "new/$round" ] } });
	$winners{'an empty range'} .= winners(sub { +{ compare => [ { prefix("set/$round/"), target => 'VERSION' } ],
		success => [ { request_put => { key => "set/$round/$_[0]" } } ] } });
}
is($winners{$_}, 1 x 15, "of concurrent transactions on $_, one succeeds") for sort keys %winners;

# --- watch streams ----------------------------------------------------------------------------------
$w = $e->stream('watch', map({ +{ create_request => { key => 'id', watch_id => $_ } } } 1, 0, 0, 2),
	map { +{ cancel_request => { watch_id => $_ } } } 0 .. 2);
is(join(', ', map { my $m = $w->next; join ' ', $m->{watch_id} // 0, grep { $m->{$_} } qw(created canceled) } 1 .. 7),
	'1 created, 0 created, 2 created, -1 created canceled, 0 canceled, 1 canceled, 2 canceled',
	'ids are chosen around those of the client');
is_deeply($w->next, { code => 0 }, "the gateway's answer ends with its last watch");

my @puts = map { $e->put('old', $_) } 1 .. 3;
$e->must('kv/compaction', { revision => $puts[1] });
$w = $e->stream('watch', map { +{ create_request => { key => 'old', start_revision => $_, prev_kv => \1 } } } @puts[ 0,
	1 ]);
my @messages = grep { !$_->{created} } map { $w->next } 1 .. 4; # the first may end before the second is created
is_deeply([ @{ $messages[0] }{qw(watch_id compact_revision)} ], [ undef, $puts[1] ],
	'a watch below a compaction is cancelled');
is(join(' ', map { $_->{prev_kv}{value} } @{ $messages[1]{events} }), '1 2',
	'... and another of the stream goes on, from the compaction on');

# The second write takes several pages of the log.
for my $size (1, 400_000) {
	$redis->call('MSET', map { ("inside/$_" => 'v' x $size) } 1 .. 6);
	my $marker = $e->put('inside/marker', 1);
	my @inside = map { $_->{mod_revision} } @{ $e->range(prefix('inside/'), keys_only => \1)->{kvs} };
	$e->must('kv/compaction', { revision => $inside[1] });
	is(kinds($e->watch(prefix('inside/'), start_revision => $inside[ $_ - 1 ])->events_until($marker)),
		join(' ', map {"PUT:inside/$_"} $_ .. 6, 'marker'), 'a compaction inside an MSET loses no event of a later key')
		for 2, 5;
	is($e->watch(prefix('inside/'), start_revision => $inside[0])->next->{compact_revision}, $inside[1],
		'... and a watch from an earlier key is cancelled');
}

$w = $e->watch(prefix('parts/'), fragment => \1);
$e->put_all(map { ("parts/$_" => 'v' x 400_000) } 1 .. 5);
is(join(' ', map { my $m = $w->next; @{ $m->{events} } . ($m->{fragment} ? '+' : '') } 1 .. 3), '2+ 2+ 1',
	'a revision comes in fragments on request');

# The stream stands still when its key expires, while the connection goes on and skips log for another stream.
my $h2 = Kvd::H2->new($node->port);
my ($unread, $other) = map { $h2->watch(watch_request(@$_), unread => @$_ > 1) } [ 'still', 2 => 'stilm' ], ['busy'];
$redis->call(qw(SET still/ttl 1 PX 700));
$e->put('still/large', 'v' x 600_000);
poll_until(sub { $h2->put('other', 'v' x 20_000); !$e->get('still/ttl') }, 30, 'the expiry');
$h2->put('busy', 1);
$h2->message($other);
$e->put('still/last', 1);
$h2->resume($unread);
my @keys = ('');
push @keys, map { $_->{key} } events_of($h2->message($unread)) while $keys[-1] ne 'still/last';
is(scalar(grep { $_ eq 'still/ttl' } @keys), 2, 'a stream that was not read for a while has the expiry');

$w = $e->watch(prefix('whole/'));
$e->put_all(map { ("whole/$_" => 'v' x 400_000) } 1 .. 5);
is(scalar @{ $w->next->{events} }, 5, 'a revision that takes several pages of the log comes in one message');

SKIP: {
	skip 'python3-etcd3 is not installed', 3 if !has_grpc();
	my $g = Kvd::Etcd->new($node->port, grpc => 1);
	my @streams = map { $g->watch(key => "ttl/$_") } 1, 2;
	$redis->call('SET', "ttl/$_", 1, 'PX', 200 * $_) for 1, 2;
	is(join(' ', map { my $s = $_; kinds($s->events_until(1 + ($s->events_until(0))[0]{kv}{mod_revision})) } @streams),
		'DELETE:ttl/1 DELETE:ttl/2', 'each stream of one connection reports expiry');
	$w = $g->watch(key => 'half')->half_close;
	is(kinds($w->events_until($g->put('half', 1))), 'PUT:half', 'a client that sends no more still gets events');

	my $holder = $g->must('lock/lock', { name => 'given up', lease => $g->grant(600) });
	my $waiter = $g->stream('lock/lock', { name => 'given up', lease => $g->grant(600) })->half_close;
	wait_for_keys(2, 'given up/');
	$waiter->cancel;
	wait_for_keys(1, 'given up/');
	is(keys_of(prefix('given up/')), $holder->{key}, 'a waiter that gives up leaves the line');
}

# --- locks and elections ----------------------------------------------------------------------------
$e->grant(600, ID => $_) for 0xa .. 0xc;
is($e->must('lock/lock', { name => 'door', lease => 0xa })->{key}, 'door/a', "a lock's key has the lease in hex");
my @waiters = map { my $s = $e->stream('lock/lock', { name => 'door', lease => $_ }); wait_for_keys($_ - 9, 'door/');
	$s } 0xb, 0xc;
$e->must('lease/revoke', { ID => 0xb });
is($waiters[0]->next->{error}, 'etcdserver: requested lease not found',
	'a waiter whose lease ends does not get the lock');
$revision = $e->must('lock/unlock', { key => 'door/a' })->{header}{revision};
$r = $waiters[1]->next;
ok($r->{key} eq 'door/c' && $r->{header}{revision} >= $revision, 'the next one gets it only after it is released');

is(failure('election/leader', { name => 'chair' }), '2 election: no leader', 'an election has no leader at first');
my $observer = $e->stream('election/observe', { name => 'chair' });
my $leader = $e->must('election/campaign', { name => 'chair', lease => 0xa, value => 'first' })->{leader};
is($observer->next->{kv}{value}, 'first', 'the winner is observed');
my $rival = $e->stream('election/campaign', { name => 'chair', lease => 0xc, value => 'rival' });
wait_for_keys(2, 'chair/');
$e->must('election/proclaim', { leader => $leader, value => $_ }) for qw(second third);
is_deeply([ @{ $e->must('election/leader', { name => 'chair' })->{kv} }{qw(value lease)} ], [ 'third', 0xa ],
	'it proclaims, and keeps its lease');
$e->must('election/resign', { leader => $leader });
is($rival->next->{leader}{key}, 'chair/c', 'the rival wins when it resigns');
is(failure('election/proclaim', { leader => $leader }), '2 election: not leader',
	'... and it cannot proclaim any more');
is(join(' ', map { $observer->next->{kv}{value} } 1 .. 3), 'second third rival', 'the observer has seen each value');

# --- the small calls --------------------------------------------------------------------------------
my $status = $e->must('maintenance/status');
my ($member) = @{ $e->must('cluster/member/list')->{members} };
is_deeply([ $status->{leader}, $status->{header}{member_id} ], [ ($member->{ID}) x 2 ],
	'the only member is the leader');
like($member->{clientURLs}[0], qr{\Ahttp://[^:]+:${\ $node->port}\z}, '... and has a URL');
cmp_ok($status->{dbSize}, '>', 2_000_000, 'the size on disk is told');
is($e->must('maintenance/alarm')->{alarms}, undef, 'there is no alarm');
is(failure('maintenance/defragment'), '0 ', 'defragmenting succeeds');
is(failure('maintenance/transfer-leadership', { targetID => 5 }), '9 etcdserver: bad leader transferee',
	'a node that is no member cannot lead');
my %advice = ('cluster/member/add' => 'cluster add', 'auth/user/add' => 'user add');
like(failure($_), qr/\A12 .*"kvctl $advice{$_}"/, "$_ is refused with advice") for sort keys %advice;
my @refused = slurp("$FindBin::Bin/../../src/backend/etcd/service.c") =~ /\{ REFUSED\(\w+, "\w+", "([^"]+)"/g;
is(join(' ', grep { failure($_) !~ /\A12 .*"kvctl \w/ } @refused), '',
	'so are all ' . @refused . ' calls of that kind');

# --- max_value_size ---------------------------------------------------------------------------------
my %fits = (key => 'sized', value => 'x' x 100);
my %large = (key => 'sized', value => 'x' x 101);
my $holder = $e->must('election/campaign', { name => 'sizes', value => 'first' })->{leader};
is($node->kvctl(qw(config set max_value_size 100B))->{code}, 0, 'max_value_size is lowered');
$e = Kvd::Etcd->new($node->port);
poll_until(sub { failure('kv/put', \%large) ne '0 ' }, 30, 'the new setting');
is(failure('kv/put', \%fits), '0 ', 'a value of that size is stored');
is(failure(@$_), '3 etcdserver: request is too large', "$_->[0] refuses a larger one") for [ 'kv/put', \%large ],
	[ 'kv/txn', { success => [ { request_put => \%large } ] } ],
	[ 'election/campaign', { name => 'other', value => $large{value} } ],
	[ 'election/proclaim', { leader => $holder, value => $large{value} } ];
is($node->stop, 0, 'the node stops');
done_testing;
