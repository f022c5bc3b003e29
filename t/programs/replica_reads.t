#!/usr/bin/perl
#
# replica_reads.t - Redis libraries find the followers and read there, by their usual options.
#
# Why so: each library learns of replicas in its own way, and falls back to the leader without a word. So the followers'
# counters have to show the reads. Clients of Redis Cluster send READONLY, and those of Sentinel do not.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(sum);
use Kvd::Production;
use Kvd::Programs;
use Kvd::Redis;
use Kvd::Test;

my %library = ('redis-py' => [qw(replica_reads.py redis)], ioredis => [qw(replica_reads.js ioredis)],
	GLIDE => [qw(replica_reads.js @valkey/valkey-glide)]);

sub try_clients
{
	my ($letter, $settings, @clients) = @_;
	my $cluster = Kvd::Production->new(letter => $letter, proxy => 0, settings => $settings);
	$_->{settings}{availability_zone} = 'zone-' . $_->name for $cluster->nodes;
	my ($leader, @followers) = ($cluster->start->leader, $cluster->followers);
	my $served = sub { map { $cluster->stats($_)->{'follower_reads.served.stale'} } @followers };
	Kvd::Redis->new($leader->port)->call(qw(SET k v));
	$cluster->wait_settled;
	local $ENV{ZONE} = 'zone-' . $followers[1]->name;
	for (@clients) {
		my ($name, $kind) = split;
		SKIP: {
			my @app = app(@{ $library{$name} }) or skip "$name is not installed: make test-deps", 2;
			my @before = $served->();
			is(output_of($cluster->under, @app, $kind, map { $cluster->redis_url($_->port) } $leader, @followers),
				"200\n", "$name reads as $kind");
			my @reads = map { $_ - shift @before } $served->();
			if (($ENV{KVD_TEST_PATHS} // '') =~ /no-pool/) {
				is("@reads", '0 0', '... at the leader, since a follower answers only in its pool');
				next;
			}
			is("@reads", '0 200', '... at the follower of its zone') if $kind =~ /zone/;
			cmp_ok(sum(@reads), '>=', 130, '... at the followers') if $kind !~ /zone/; # redis-py takes all in turn
		}
	}
	$cluster->stop_node($_) for $cluster->nodes;
	return;
}

try_clients('n', { stale_reads => 'all' }, 'redis-py sentinel', 'ioredis sentinel', 'GLIDE glide', 'GLIDE glide-zone');
try_clients('h', { stale_reads => 'readonly', placement => 'hashed', redis_clients => 'cluster' }, 'redis-py cluster',
	'ioredis cluster', 'GLIDE glide-cluster', 'GLIDE glide-cluster-zone');
done_testing;
