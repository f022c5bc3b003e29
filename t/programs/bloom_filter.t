#!/usr/bin/perl
#
# bloom_filter.t - a library's Bloom filter for a million names gives kvd's answers also on Valkey or Redis.
#
# Why so: it changes single bits all over a large string, in pipelines. The suite adds few names, at a follower.
# KVD_BLOOM_NAMES=1000000 fills the filter, on a single node.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Programs;
use Kvd::Redis;
use Kvd::Test;

my @app = app(qw(bloom_filter.js bloomfilter-redis ioredis))
	or plan skip_all => 'bloomfilter-redis is not installed: make test-deps';
my $valkey = start_redis('valkey9') // start_redis() // plan skip_all => 'neither Valkey nor Redis is installed';
my $names = $ENV{KVD_BLOOM_NAMES} // 500;

sub output_at
{
	my $r = run_command({ timeout => 1800 }, @app, "redis://127.0.0.1:$_[0]", $names);
	return $r->{code} == 0 ? $r->{out} : $r->{err};
}

my $wanted = output_at($valkey);
like($wanted, qr/\A0 lost, /, 'the other server finds each name');
note $wanted;
if ($ENV{KVD_BLOOM_NAMES}) {
	my $node = Kvd::Test->new('single')->start(args => [ '-c', 'port=' . keep_port() ]);
	is(output_at($node->port), $wanted, 'kvd gives the same answers');
	note(Kvd::Redis->new($_)->call(qw(INFO cpu))) for $valkey, $node->port;
	$node->stop;
} else {
	is(output_of(@app, (urls())[1], $names), $wanted, 'kvd gives the same answers');
	stop_servers();
}
done_testing;
