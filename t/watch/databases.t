#!/usr/bin/perl
#
# databases.t - WATCH and MGET of the binary protocol in Redis' databases.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;
use Kvd::Watch;

my $node = Kvd::Test->new;
$node->init;
$node->start;
wait_for_channels($node);
my %watch = map { ($_ => Kvd::Watch->start($node->client, prefix => 'a', database => $_)) } 0, 15;
Kvd::Redis->new($node->port)->ask(map { [split] } 'SELECT 1', 'SET a one', 'SELECT 15', 'SET a last', 'SELECT 0',
	'SET a zero');
for ([ 0, 'zero' ], [ 15, 'last' ]) {
	my ($database, $value) = @$_;
	my ($event) = @{ $watch{$database}->change->{events} };
	is_deeply([ $event->{database} // 0, $event->{value} ], $_, "a watch of database $database");
	is($node->client->mget(['a'], database => $database)->{entries}[0]{value}, $value, '... and MGET there');
}
is($node->client->mget(['a'], database => 16)->{status}, 'BAD_REQUEST', 'MGET knows no database 16');
is(Kvd::Watch->new($node->client, key => 'a', database => 16)->failure->{status}, 'BAD_REQUEST', 'nor does WATCH');

$node->kvctl(qw(user add reader b=r))->{code} == 0 or die "cannot add a user\n";
my @reader = (user => 'reader', password => $node->kvctl(qw(user passwd reader))->{out} =~ s/\n//r);
is($node->client(@reader)->mget(['a'], database => 15)->{status}, 'DENIED', 'permissions apply to MGET');
is(Kvd::Watch->new($node->client(@reader), key => 'a', database => 15)->failure->{status}, 'DENIED',
	'to WATCH, too');
$node->stop;

my $shard = Kvd::Shards->new(2)->start->node('a');
like(Kvd::Watch->new($shard->client, prefix => 'a', database => 1, follows => 1)->failure->{text},
	qr/only database 0/, 'a shard watches only database 0');
done_testing;
