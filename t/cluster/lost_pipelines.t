#!/usr/bin/perl
#
# lost_pipelines.t - without a majority, a library is told of a lost write, also if its pipeline has reads.
#
# Why so: a read alone would close the connection, and the library would then repeat the whole pipeline.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Test;

my (@clusters, @cases);
for my $pool (0, 1) {
	my $cluster =
		Kvd::Cluster->new(letter => $pool ? 'p' : 'n', all_links => 1, settings => { pool_backends => $pool });
	my $leader = $cluster->start->wait_leader;
	my ($follower, $third) = $cluster->followers;
	my %clients = map { $_ => Kvd::Redis->new($follower->port) } 'INCR GET', $pool ? () : 'GET INCR';
	$_->ask([qw(CLIENT SETINFO LIB-NAME library)], [qw(SET first 1)]) for values %clients;
	$cluster->proxy->set($follower->name . '>>' . $leader->name, hold => 'back');
	for my $key (sort keys %clients) {
		$clients{$key}->send_bytes(join '', map { Kvd::Redis::encoded($_, $key) } split / /, $key);
		poll_until(sub { Kvd::Redis->new($leader->port)->call('EXISTS', $key) }, 60, 'the write');
		push @cases, [ $clients{$key}, "$key, with $pool pool backends" ];
	}
	$cluster->stop($_) for $leader, $third;
	push @clusters, $cluster;
}
for my $case (@cases) {
	my ($redis, $name) = @$case;
	like(eval { $redis->answer . $redis->answer } // $@, qr/^-ERR outcome unknown/m, $name);
}
for my $cluster (@clusters) {
	$cluster->kill9($_) for $cluster->nodes;
}
done_testing;
