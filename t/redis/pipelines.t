#!/usr/bin/perl
#
# pipelines.t - each request of a pipeline gets one answer, also when it is refused.
#
# Why so: Redis clients match answers to requests by their order alone. After one missing answer, each later answer on
# the connection is taken for that of an earlier command.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0,
	settings => { follower_requests => 'redirect' })->start;
$cluster->wait_leader;
my ($follower) = $cluster->followers;

for my $n (1, 2, 3, 10, 64, 65, 200) {
	my $c = Kvd::Redis->new($follower->port);
	$c->send_bytes(join '', map { Kvd::Redis::encoded(@$_) } (map { [ 'GET', "k$_" ] } 1 .. $n), ['PING']);
	my $refused = 0;
	while ((my $answer = $c->answer) ne "+PONG\r\n") {
		$refused += $answer =~ /\A-READONLY /;
	}
	is($refused, $n, "a follower that does not forward refuses each of $n GETs");
}

say_why('redis-py sends all of a pipeline before it reads: more than the sockets hold in both directions');
my $node = Kvd::Test->new('alone')->init(client_timeout => '5s')->start;
my $value = 'v' x 10_000;
for my $through ($node, $cluster->wait_leader) {
	my $c = Kvd::Redis->new($through->port);
	my @answers = eval { $c->ask(([ 'SET', 'k', $value ], [qw(GET k)]) x 300, ([ 'ECHO', $value ]) x 2500) };
	is(scalar(grep { $_ eq "\$10000\r\n$value\r\n" } @answers), 2800, $through->name . ': all is answered') or diag $@;
}
my $c = Kvd::Redis->new($node->port);
local $SIG{PIPE} = 'IGNORE';
my $megabyte = Kvd::Redis::encoded('ECHO', 'v' x 1e6);
ok(!eval { $c->send_bytes($megabyte) for 1 .. 300; 1 }, 'a client that sends 300 MB and reads nothing is closed');
like($node->log, qr/it sent more than 128 MB of requests and read no answer/, '... and the log says why');

done_testing;
