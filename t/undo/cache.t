#!/usr/bin/perl
#
# cache.t - restore --at works although a cache has no room for all its old keys at once.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Limits;
use Kvd::Rdb qw(must);
use Kvd::Redis;

my $node = Kvd::Test->new('main')->init->start;
my $r = Kvd::Redis->new($node->port);
fill_prefix($r, 'c:', 1, 300, 1000);
my $version = $node->client->put('job', 'x')->{version};
must($r, ['FLUSHALL']);
set_limit($r, 'c:', cache => 100_000);

my $restore = $node->kvctl('restore', '--at', $version, '--missing');
is("$restore->{code} $restore->{out}", "0 301\n", 'all keys are restored') or diag $restore->{err};
is($r->call(qw(GET job)), 'x', '... also the one behind the cache');
cmp_ok(settled_limit($r, 'c:')->{evicted}, '>=', 200, 'the cache has evicted what does not fit');

say_why('The room that was made for a restore is not made again, which would evict what has come back.');
for my $round (1 .. 5) {
	must($r, ['FLUSHALL']);
	fill_prefix($r, 'c:', 1, 95, 1000);
	$version = $node->client->put('job', $round)->{version};
	must($r, ['FLUSHALL']);
	$restore = $node->kvctl('restore', '--at', $version, '--missing');
	is("$restore->{code} " . settled_limit($r, 'c:')->{keys}, '0 95', "keys that fit stay, round $round");
}

is($node->stop, 0, 'stops');
done_testing;
