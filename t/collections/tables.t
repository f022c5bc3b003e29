#!/usr/bin/perl
#
# tables.t - hashes, sets and SORT where no comparison with redis-server can tell what is right.
#
# Why so: cursors, random choices, limits, permissions and shards are kvd's own. random.t and t/redis/answers.t check
# all that Redis decides.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;
use Kvd::Shards;

$ENV{HOME} = test_dir(); # kvctl must not find a ~/.kvpass
seed();
my $node = Kvd::Test->new('main')->init->start;
my $c = Kvd::Redis->new($node->port);

sub distinct { my %seen = map { ($_ => 1) } @_; return scalar keys %seen }

subtest 'a scan misses no element that stays' => sub {
	$c->call('SADD', 's', map { ("stays$_", "goes$_") } @$_) for [ 1 .. 499 ], [500]; # One command would pack it.
	my ($cursor, $pages, @going, %seen) = (0, 0, 1 .. 500);
	do {
		($cursor, my $members) = @{ $c->call('SSCAN', 's', $cursor, 'COUNT', 20) };
		$seen{$_}++ for @$members;
		$c->call('SREM', 's', map { 'goes' . (splice(@going, rand @going, 1) // '') } 1 .. 12);
		$c->call('SADD', 's', map {"comes$pages.$_"} 1 .. 5);
		$c = Kvd::Redis->new($node->restart->port) if ++$pages == 10;
	} until $cursor == 0 || $pages > 100;
	is($pages, 50, 'it ends, although the set changes and the server restarts');
	is(scalar(grep {/stays/} keys %seen), 500, '... and has seen them all');

	$c->call('HSET', 'small', map { ("f$_", 'v' x 50) } 1 .. 100);
	my $page = $c->call(qw(HSCAN small 0));
	is("$page->[0] " . @{ $page->[1] }, '0 200', 'a hash of few fields comes in one page, also with parts');
	$c->call('HSET', 'heavy', $_, 'v' x 1_000_000) for 1 .. 7;
	$page = $c->call(qw(HSCAN heavy 0 COUNT 1000));
	is(scalar @{ $page->[1] }, 10, 'a page ends after 4 MB');
	$page = $c->call(qw(HSCAN heavy), $page->[0], qw(COUNT 1000));
	is("$page->[0] " . @{ $page->[1] }, '0 4', '... and the next one has the rest');
};

subtest 'random elements' => sub {
	$c->call('SADD', 'r', 1 .. 200);
	is(distinct(@{ $c->call(qw(SRANDMEMBER r 199)) }), 199, 'a positive count gives no member twice');
	is(distinct(map { @{ $c->call(qw(SRANDMEMBER r 100)) } } 1 .. 40), 200, '... and any member');
	is(distinct(@{ $c->call(qw(SRANDMEMBER r -6000)) }), 200, 'so does a negative one');
	my @first = map { my $other = Kvd::Redis->new($node->port); "@{ $other->call(qw(SRANDMEMBER r -8)) }" } 1 .. 4;
	is(distinct(@first), 4, 'each connection draws other members');
	like($c->call(@$_), qr/\AERR .*answer/, "@$_ is refused")
		for [qw(SRANDMEMBER r -9223372036854775807)], [qw(HRANDFIELD small -4000000000 WITHVALUES)];
	like($c->call(qw(HRANDFIELD heavy -200 WITHVALUES)), qr/\AERR .*answer/, '... and so are 200 MB of values');
	my @popped = map { @{ $c->call(qw(SPOP r 30)) } } 1 .. 7;
	is_deeply([ sort { $a <=> $b } @popped ], [ 1 .. 200 ], 'SPOP gives each member once');
	is($c->call(qw(EXISTS r)), 0, '... and the last one takes the key with it');
};

subtest 'several clients on one key' => sub {
	$c->call('SADD', 'jobs', 1 .. 1200);
	my @clients = map { Kvd::Redis->new($node->port) } 1 .. 4;
	my $requests = Kvd::Redis::encoded(qw(SPOP jobs)) . Kvd::Redis::encoded(qw(HINCRBY small done 1));
	$_->send_bytes($requests x 300) for @clients;
	my @answers = map { $_->lines(600) } @clients;
	is_deeply([ sort { $a <=> $b } @answers ], [ map { ($_, $_) } 1 .. 1200 ], 'each member and each sum comes once');
};

subtest 'permissions' => sub {
	my $password = $node->kvctl(qw(user add app app:=rw read:=r write:=w))->{out} =~ s/\n\z//r;
	my $app = Kvd::Redis->new($node->port);
	is($app->call('AUTH', 'app', $password), 'OK', 'a user logs in');
	$c->ask(map { ([ 'SADD', "$_:set", 1, 2 ], [ 'MSET', "$_:w1", 9, "$_:w2", 3 ], [ 'HSET', "$_:h1", qw(f v) ],
		[ 'PFADD', "$_:hll", 'a' ]) } qw(app read write secret));
	is_deeply($app->call(qw(SORT read:set BY app:w* GET read:h*->f)), [ undef, 'v' ], 'SORT reads what the user may');
	is($app->call(qw(PFCOUNT read:hll)), 1, 'PFCOUNT only reads');
	is($app->call(qw(SUNIONSTORE app:copy read:set)), 2, 'a source needs no permission to write');
	like($app->call(split / /), qr/\ANOPERM/, "$_ is refused")
		for 'SORT app:set BY secret:w*', 'SORT_RO app:set GET secret:h*->f', 'SORT app:set GET secret:absent*',
		'SINTER app:absent secret:set', 'SUNIONSTORE read:copy app:set', 'SDIFFSTORE app:copy app:set write:set',
		'SMOVE app:set read:set 1', 'SMOVE read:set app:set 1', 'SADD write:set 1', 'SPOP read:set 5',
		'PFMERGE app:hll secret:hll', 'HGET secret:w1 f', 'PFADD read:hll a',
		'SINTERSTORE read:absent app:absent';
	is_deeply([ map { $c->call('SCARD', $_) } qw(app:set read:set app:copy) ], [ 2, 2, 2 ], '... and changes nothing');
};
is($node->stop, 0, 'the node stops');

subtest 'SORT with shards' => sub {
	my $shards = Kvd::Shards->new(2)->start;
	wait_for_channels($shards->nodes);
	for my $client (map { Kvd::Redis->new($_->port) } $shards->nodes) {
		$client->ask([qw(SADD {t}set 1 2)], [qw(MSET {t}w1 9 {t}w2 3)]);
		is_deeply($client->call(qw(SORT {t}set BY {t}w* GET {t}w*)), [ 3, 9 ], 'patterns with the same tag work');
		like($client->call(qw(SORT {t}set BY w*)), qr/\AERR .*same \{tag\}/, '... and others are refused');
		like($client->call(qw(SORT {t}set STORE other)), qr/\ACROSSSLOT/, '... as is a destination in another slot');
	}
};

done_testing;
