#!/usr/bin/perl
#
# forwarding.t - any node answers any client, whichever shard has the key.
#
# Why so: most clients know one address and no shards. What they get must not depend on where they have connected. A
# request goes one hop, and one that left without an answer is not sent again.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Time::HiRes qw(sleep);
use Kvd::Test;
use Kvd::Http;
use Kvd::Proto qw(:all);
use Kvd::Redis;
use Kvd::Shards;

my $shards = Kvd::Shards->new(3)->start;
my %redis = map { $_ => Kvd::Redis->new($shards->node($_)->port) } $shards->names;

# --- Redis clients that know no shards -------------------------------------------------------------

my %key = map { $_ => $shards->key_of($_) } $shards->names;
is($redis{a}->call('SET', $key{$_}, "at $_"), 'OK', "a key of $_ is written through a") for $shards->names;
for my $through ($shards->names) {
	is_deeply([ map { $redis{$through}->call('GET', $key{$_}) } $shards->names ],
		[ map {"at $_"} $shards->names ], "... and read through $through");
}
is(Kvd::Redis->new($shards->node($_)->port)->call('DBSIZE'), 3, "$_ counts the keys of all shards") for $shards->names;

# Pipelines keep their order, whoever answers.
my @wanted;
my @requests = map {
	my $key = $shards->key_of((qw(c a b))[ $_ % 3 ]);
	push @wanted, "+OK\r\n", ":1\r\n", "\$1\r\n1\r\n", ":1\r\n", "\$-1\r\n";
	[ 'SET', $key, 0 ], [ 'INCR', $key ], [ 'GET', $key ], [ 'DEL', $key ], [ 'GET', $key ]
} 1 .. 100;
is_deeply([ $redis{b}->ask(@requests) ], \@wanted, 'a pipeline over all shards is answered in order');
is_deeply([ $redis{c}->ask(map { [ 'GET', $key{$_} ] } qw(a c b b c a)) ],
	[ map {"\$4\r\nat $_\r\n"} qw(a c b b c a) ], '... and GETs among each other');

# Many large answers: what the node keeps of them is bounded.
my $large = $shards->key_of('c');
is($redis{b}->call('SET', $large, 'x' x 1e6), 'OK', 'a large value of another shard');
my @answers = $redis{b}->ask(map { [ 'GET', $large ] } 1 .. 40);
is(scalar(grep { length == 1e6 + 12 } @answers), 40, '... and 40 of them at once');

# RESP3 is spoken on the way, too.
$redis{a}->ask([ 'HELLO', 3 ]);
is_deeply([ $redis{a}->ask([ 'GET', $shards->key_of('b') ]) ], ["_\r\n"], 'RESP3 comes back from another shard');

# --- clients of the binary protocol that know no shards --------------------------------------------

my %client = map { $_ => $shards->node($_)->client } $shards->names;
for my $through ($shards->names) {
	my $c = $client{$through};
	my %own = map { $_ => $shards->key_of($_) } $shards->names;
	is_deeply([ map { $c->put($own{$_}, 5)->{status} } $shards->names ], [ ('OK') x 3 ], "PUT through $through");
	is_deeply([ map { $c->incr($own{$_}, 2)->{value} } $shards->names ], [ (7) x 3 ], '... INCR');
	is_deeply([ map { $client{$_}->get($own{$_})->{value} } $shards->names ], [ (7) x 3 ], '... where it belongs');
	is_deeply([ map { $c->mget([ $own{$_} ])->{entries}[0]{value} } $shards->names ], [ (7) x 3 ], '... MGET');
	is_deeply([ map { $c->delete($own{$_})->{status} } $shards->names ], [ ('OK') x 3 ], '... DELETE');
	is_deeply([ map { $c->get($own{$_})->{status} } $shards->names ], [ ('NOT_FOUND') x 3 ], '... GET');
}

# What is asked together is passed on together, and answered as if it had come one by one.
my (%value, @mixed, @expected);
seed();
my @some = map { $shards->key_of((qw(a b c))[ $_ % 3 ]) } 1 .. 12;
for my $i (1 .. 600) {
	my $key = $some[ rand @some ];
	if (rand > 0.3) {
		push @mixed, [ $CMD{GET}, get_payload($key) ];
		push @expected, $value{$key} // 'NOT_FOUND';
	} else {
		push @mixed, [ $CMD{PUT}, put_payload($key, $value{$key} = "v$i") ];
		push @expected, 'OK';
	}
}
my $c = $client{a};
my $id = 1000;
$c->send_bytes(join '', map { frame(id => ++$id, type => $_->[0], payload => $_->[1]) } @mixed);
my @got = map {
	my $r = $c->receive;
	$_->[0] == $CMD{GET} && $r->{code} == 0 ? substr $r->{payload}, 16 : $r->{status}
} @mixed;
is_deeply(\@got, \@expected, 'reads and writes of all shards in one pipeline');

# Only the shard that has the session could tell a copy of a stamped write.
my ($foreign, $stamp) = ($shards->key_of('b'), [ $c->session_open->{session}, 1, 1 ]);
is($c->put($foreign, 'x', stamp => $stamp)->{status}, 'WRONG_SHARD', 'a stamped write is not passed on');
is($c->get($foreign)->{status}, 'NOT_FOUND', '... nor done');

# --- HTTP ------------------------------------------------------------------------------------------

my $http = Kvd::Http->new($shards->node('a')->port);
my $url = 'http://127.0.0.1:' . $shards->node('b')->port . "/v1/kv/$key{b}";
is($http->ask(GET => "/v1/kv/$key{b}")->{field}{location}, $url, 'HTTP: the address of the right node');
is($http->ask(GET => '/v1/scan?prefix=key')->{code}, 409, '... of keys that nobody has all of there is none');

# --- a shard that is down --------------------------------------------------------------------------

is($shards->node('c')->stop, 0, 'c stops');
is($redis{a}->call('GET', $key{b}), 'at b', 'the others go on');
like($redis{a}->call('SET', $key{c}, 'x'), qr/\ACLUSTERDOWN no node of the shard/, '... and say which keys wait');
$shards->node('c')->start;
is($redis{a}->call('GET', $key{c}), 'at c', 'it is back');

# It dies while writes are on their way to it: what is said of each is true.
my (%said, @unnamed);
my $address = '127.0.0.1:' . $shards->node('c')->port;
for my $round (1 .. 5) {
	my @keys = map { $shards->key_of('c') } 1 .. 100;
	for my $key (@keys) { # one by one: c is at work when it dies
		$c->send_bytes(frame(id => ++$id, type => $CMD{PUT}, payload => put_payload($key, 'there')));
		sleep 0.0002;
	}
	$shards->node('c')->kill9('postmaster');
	$shards->node('c')->start;
	for my $key (@keys) {
		my $r = $c->receive;
		$said{$key} = $r->{status};
		push @unnamed, $r->{text} if $r->{code} != 0 && $r->{text} !~ /$address/;
	}
}
my @wrong = grep {
	my $there = $client{b}->get($_)->{status} eq 'OK';
	$said{$_} eq 'OK' ? !$there : $said{$_} ne 'OUTCOME_UNKNOWN' && $there
} sort keys %said;
my %count;
$count{$_}++ for values %said;
note join ', ', map {"$_: $count{$_}"} sort keys %count;
is_deeply(\@wrong, [], 'c is killed under writes that a passes on: what was done is there, what was not is not');
is_deeply(\@unnamed, [], '... and what went wrong names the node');

is($_->stop, 0, 'stop') for $shards->nodes;
done_testing;
