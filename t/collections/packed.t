#!/usr/bin/perl
#
# packed.t - a collection that one command makes is one value, until its first change.
#
# Why so: both forms give the same answers, so only counters tell them apart. test_packed.c compares the answers.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Test;

use constant SIZE => 300;

my $node = Kvd::Test->new('main')->init(command_memory => '4MB')->start;
my $r = Kvd::Redis->new($node->port);
my @names = map { sprintf '%036d', 1e9 + $_ } 1 .. SIZE;

# Returns the parts that these commands write, and their bytes of log.
sub cost_of
{
	my $before = $node->client->stats;
	my ($error) = grep {/\A-/} $r->ask(@_);
	die $error if $error;
	my $after = $node->client->stats;
	return map { $after->{$_} - $before->{$_} } qw(collection.parts_written log.inserted);
}

# Each type has the commands that make it, count it, and remove one element.
my %types = (
	hash => [ [ 'HSET', map { ($_, 'v') } @names ], 'HLEN', sub { [ HDEL => $_[0], $names[ $_[1] ] ] } ],
	list => [ [ 'RPUSH', @names ], 'LLEN', sub { [ LPOP => $_[0] ] } ],
	set => [ [ 'SADD', @names ], 'SCARD', sub { [ SPOP => $_[0] ] } ],
	zset => [ [ 'ZADD', map { (1, $_) } @names ], 'ZCARD', sub { [ ZPOPMIN => $_[0] ] } ]);
for my $key (sort keys %types) {
	my ($make, $count, $remove) = @{ $types{$key} };
	my ($verb, @elements) = @$make;
	my ($parts, $bytes) = cost_of([ DEL => $key ], [ $verb, $key, @elements ], [ EXPIRE => $key, 3600 ]);
	is($parts, 0, "a new $key has no parts");
	cmp_ok($bytes, '<', 50 * SIZE, '... and is logged once');
	($parts) = cost_of([ RESTORE => "copy-$key", 0, $r->call(DUMP => $key) ]);
	is($parts, 0, '... also from RESTORE');
	($parts) = cost_of($remove->($key, 0));
	cmp_ok($parts, '>=', SIZE - 1, 'a removal unpacks it');
	(undef, $bytes) = cost_of($remove->($key, 1));
	cmp_ok($bytes, '<', 3000, '... so the next one is cheap');
	is_deeply([ $r->call($count, $key), $r->call(TTL => $key) > 0 ], [ SIZE - 2, 1 ], '... and the rest stays');
}

is($node->kvctl(qw(limit set limited: --quota 1GB))->{code}, 0, 'a quota');
my ($parts) = cost_of([ SADD => 'limited:set', @names ], [ SPOP => 'limited:set' ]);
is($parts, 0, '... under which a removal does not unpack, since that takes room');

$r->ask(map { [ COPY => 'copy-set', "s$_" ] } 1 .. 500);
like(($r->ask([ SINTER => map {"s$_"} 1 .. 500 ]))[0], qr/command_memory/, 'packed sets count as memory of a command');
$node->stop;

done_testing;
