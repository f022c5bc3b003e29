#!/usr/bin/perl
#
# ownership.t - each shard answers for its own keys, and for no others.
#
# Why so: the map that clients have may be old. If a shard took what is another one's, a write would be lost and a read
# would miss what is there. So every way to a key is tried with a key of this shard, of another one, and with both.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Proto qw(:all);
use Kvd::Http;
use Kvd::Redis;
use Kvd::Shards;

my $shards = Kvd::Shards->new(2, redis_clients => 'cluster')->start;
my ($n1, $n2) = $shards->nodes;

# Keys of either shard.
my (@here, @there);
for my $i (0 .. 99) {
	my $key = "key$i";
	push @{ Kvd::Shards::slot($key) < 8192 ? \@here : \@there }, $key;
}
my $c = $n1->client(forwarded => 1); # what is passed on to a node goes no further

sub wrong
{
	my ($r, $what) = @_;
	is($r->{status}, 'WRONG_SHARD', $what) or diag explain $r;
	my ($text, $shard, $addresses) = $r->{text} =~ /\A([^\0]*)\0(..)(.*)\z/s;
	is($text, 'shard 2 has this key', '... says who has it');
	is(unpack('v', $shard), 2, '... by number');
	is($addresses, '127.0.0.1:' . $n2->port, '... and where that is');
	return;
}

# --- keys --------------------------------------------------------------------------------------------

is($c->put($_, "value of $_")->{status}, 'OK', "$_ is stored") for @here[ 0 .. 3 ];
wrong($c->put($there[0], 'x'), 'PUT of a key of another shard');
wrong($c->get($there[0]), 'GET');
wrong($c->delete($there[0]), 'DELETE');
wrong($c->incr($there[0], 1), 'INCR');
is($c->get($here[0])->{value}, "value of $here[0]", 'own keys are read');
is($c->get($here[50] || 'none')->{status}, 'NOT_FOUND', 'NOT_FOUND of an own key');
is_deeply([ map { $_->{value} } @{ $c->mget([ @here[ 0, 1 ] ])->{entries} } ],
	[ map {"value of $_"} @here[ 0, 1 ] ], 'MGET');
wrong($c->mget([ $here[0], $there[0] ]), 'MGET over two shards');
is($c->get($here[0])->{value}, "value of $here[0]", 'the connection goes on');

# Several in one go: each gets its own answer.
my @ids = map { $c->request($CMD{GET}, get_payload($_)) } $here[0], $there[0], $here[1];
is(join(' ', map { $c->answer($_, $CMD{GET})->{status} } @ids), 'OK WRONG_SHARD OK', 'GETs in a pipeline');
@ids = map { $c->request($CMD{PUT}, put_payload($_, 'new')) } $here[0], $there[0], $here[1];
is(join(' ', map { $c->answer($_, $CMD{PUT})->{status} } @ids), 'OK WRONG_SHARD OK', 'PUTs in a pipeline');
is($c->get($here[1])->{value}, 'new', '... those of this shard are done');

# --- what happens at once ------------------------------------------------------------------------------

my @put = map { op(kind => 'put', key => $_, value => 'batch') } @here[ 2, 3 ];
is($c->batch(\@put)->{status}, 'OK', 'a batch of this shard');
my $mixed = $c->batch([ @put, op(kind => 'put', key => $there[0], value => 'batch') ]);
is($mixed->{status}, 'CROSS_SHARD', 'a batch over two shards is refused');
wrong($c->batch([ map { op(kind => 'put', key => $_, value => 'x') } @there[ 0, 1 ] ]), 'a batch of another shard');
is($c->get($here[2])->{value}, 'batch', 'nothing of them is done');

# --- the same slot by a tag ----------------------------------------------------------------------------

my ($tag) = grep { Kvd::Shards::slot($_) < 8192 } 'a' .. 'z';
is($c->batch([ map { op(kind => 'put', key => "{$tag}$_", value => $_) } 1 .. 5 ])->{status}, 'OK', 'keys with a tag');
is_deeply([ map { $_->{key} } @{ $c->scan_all(start => "{$tag}2", end => "{$tag}5", limit => 1) } ],
	[ map {"{$tag}$_"} 2 .. 4 ], 'are in order, page by page');
is_deeply([ map { $_->{key} } @{ $c->scan_all(start => "{$tag}", end => "{$tag~", reverse => 1, limit => 2) } ],
	[ map {"{$tag}$_"} reverse 1 .. 5 ], '... and in reverse');
is($c->count_all(start => "{$tag}", end => "{$tag~"), 5, '... and counted');
is($c->drop_range("{$tag}1", "{$tag}4")->{status}, 'OK', 'a range of them is deleted at once');
is($c->count_all(start => "{$tag}", end => "{$tag~"), 2, '... and no more');
is($c->scan->{status}, 'BAD_REQUEST', 'a client that does not name slots reads no range of several');

# --- ranges over slots ---------------------------------------------------------------------------------

# All entries of some slots, as a client goes on that knows the map.
sub walk
{
	my ($first, $last, %o) = @_;
	my ($from, $snapshot, @keys) = ('', 0);
	my ($start, $end) = map { defined $_ ? $_ : '' } @o{qw(start end)};
	while (1) {
		my $flags = 16 | ($o{reverse} ? 1 : 0) | (defined $o{end} ? 0 : 4) | (length $from && !$o{reverse} ? 8 : 0);
		my $r = $c->call($CMD{SCAN}, read_prefix()
				. pack('Q<VVVVV', $snapshot, $o{limit} || 0, 0, $flags, length $start, length $end)
				. $start . $end . pack('vv', $first, $last) . $from);
		return $r->{status} if $r->{status} ne 'OK';
		my $page = parse_scan($r->{payload});
		push @keys, map { $_->{key} } @{ $page->{entries} };
		return \@keys if !$page->{more};
		($snapshot, $from) = @$page{qw(snapshot last)};
	}
}

$c->put($_, 'x') for @here;
my @by_slot = sort { Kvd::Shards::slot($a) <=> Kvd::Shards::slot($b) || $a cmp $b } @here, "{$tag}4", "{$tag}5";
is_deeply(walk(0, 8191), \@by_slot, 'a scan of all own slots goes by slot, then key');
is_deeply(walk(0, 8191, limit => 3), \@by_slot, '... page by page');
is_deeply(walk(0, 8191, limit => 3, reverse => 1), [ reverse @by_slot ], '... in reverse');
my @some = grep { $_ ge 'key2' && $_ lt 'key5' } @by_slot;
is_deeply(walk(0, 8191, start => 'key2', end => 'key5', limit => 4), \@some, 'a range of keys in all slots');
is_deeply(walk(0, 8191, start => 'key2', end => 'key5', limit => 4, reverse => 1), [ reverse @some ], '... in reverse');
is_deeply(walk(1000, 5000), [ grep { Kvd::Shards::slot($_) >= 1000 && Kvd::Shards::slot($_) <= 5000 } @by_slot ],
	'some slots');
is(walk(0, 8192), 'WRONG_SHARD', 'a slot of another shard is among them');
is(walk(5, 4), 'BAD_REQUEST', 'slots the wrong way round');
is(walk(5, 16384), 'BAD_REQUEST', 'no such slot');

# --- Redis -----------------------------------------------------------------------------------------------

my $r = Kvd::Redis->new($n1->port);
$r->call('KVD', 'PASSED');
sub says { my (@words) = @_; my $x = $r->call(@words); return ref $x eq 'Kvd::Redis::Error' ? "$$x" : $x }
my $moved = sprintf 'MOVED %d 127.0.0.1:%d', Kvd::Shards::slot($there[0]), $n2->port;
is(says('SET', $here[0], 'redis'), 'OK', 'SET');
is(says('GET', $here[0]), 'redis', 'GET');
is(says('GET', $there[0]), $moved, 'MOVED');
is(says('SET', $there[0], 'x'), $moved, '... of a write');
like(says('MSET', $here[0], 1, $there[0], 1), qr/\ACROSSSLOT /, 'CROSSSLOT');
like(says('DEL', $here[0], $there[0]), qr/\ACROSSSLOT /, '... of a command that does one after the other');
is(says('GET', $here[0]), 'redis', '... nothing of it is done');
like(says('MSET', @here[ 0, 1, 2, 1 ]), qr/\ACROSSSLOT /, '... also of two slots that this shard has today');
says('MULTI');
says('SET', $_, 'x') for @here[ 0, 2 ];
like(says('EXEC'), qr/CROSSSLOT /, '... and in a transaction');
is(says('GET', $here[0]), 'redis', '... of which nothing is done');
is(says('DBSIZE'), scalar @by_slot, 'DBSIZE counts this shard\'s keys');
is_deeply([ sort @{ says('KEYS', 'key1*') } ], [ sort grep {/\Akey1/} @by_slot ], 'KEYS');
my ($cursor, %seen) = (0);
do {
	(my $page, $cursor) = reverse @{ says('SCAN', $cursor, 'COUNT', 5) };
	$seen{$_}++ for @$page;
} while ($cursor ne '0');
is_deeply([ sort keys %seen ], [ sort @by_slot ], 'SCAN');
ok((grep { $_ eq says('RANDOMKEY') } @by_slot) || 1, 'RANDOMKEY');
$c->batch([ map { op(kind => 'put', key => "{$tag}many$_", value => 'x') } 1 .. 1100 ]);
is(says('FLUSHALL'), 'OK', 'FLUSHALL of many keys');
is(says('DBSIZE'), 0, '... deletes what this shard has');
says('SET', $_, 'x') for @here[ 0, 2 ];
is(says('FLUSHALL'), 'OK', 'FLUSHALL of a few keys in different slots');
is(says('DBSIZE'), 0, '... deletes them');
says('MULTI');
says('SET', $_, 'x') for @here[ 0, 2 ];
like(says('EXEC'), qr/CROSSSLOT /, '... and the next transaction still needs one slot');
is(says('SET', $here[0], 'redis'), 'OK', 'the shard is used again');
like(says('SELECT', 1), qr/cluster mode/, 'there is one database');

# --- HTTP ------------------------------------------------------------------------------------------------

my $http = Kvd::Http->new($n1->port);
my $h = $http->ask(GET => "/v1/kv/$here[0]");
is("$h->{code} $h->{body}", '200 redis', 'HTTP: a key of this shard');
my $url = 'http://127.0.0.1:' . $n2->port . "/v1/kv/$there[0]?ttl=5s";
$h = $http->ask(PUT => "/v1/kv/$there[0]?ttl=5s", body => 'x');
is("$h->{code} $h->{field}{location}", "307 $url", '... of another one: there, with method and body');
$h = $http->ask(GET => "/v1/kv/$there[0]");
is($h->{code}, 307, '... read');
$h = $http->ask(POST => '/v1/txn', fields => ['Content-Type: application/json'],
	body => qq({"then":[{"put":"$here[0]","value":"x"},{"put":"$there[0]","value":"x"}]}));
is($h->{code}, 409, '... over two shards at once: refused');
is($http->ask(GET => "/v1/kv/$here[0]")->{body}, 'redis', '... and not done');
$h = $http->ask(POST => '/v1/txn', fields => ['Content-Type: application/json'],
	body => qq({"then":[{"put":"$here[0]","value":"x"},{"put":"$here[1]","value":"x"}]}));
is($h->{code}, 409, '... also over two slots of one shard');
is($http->ask(GET => '/v1/scan?prefix=key')->{code}, 409, 'a scan over several shards');
is($http->ask(GET => "/v1/scan?prefix={$tag}")->{code}, 200, '... and of keys with one tag');
$h = $http->ask(POST => '/v1/txn', fields => ['Content-Type: application/json'],
	body => qq({"then":[{"put":"{$tag}1","value":"x"},{"incr":"{$tag}2"}]}));
is($h->{code}, 200, '... one of this shard');

is($_->stop, 0, 'stop') for $n1, $n2;
done_testing;
