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

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, election => 2000, settings => { follower_requests => 'redirect' })
	->start;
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

done_testing;
