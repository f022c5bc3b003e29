#!/usr/bin/perl
#
# check_perf.t - "etcdctl check perf" runs to its end.
#
# Why so: it is the first thing that many try. It opens fifty connections, writes for a minute, and deletes all its keys
# with one call. Its verdict depends on the machine, so it does not count.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Etcd;
use Kvd::Test;

plan skip_all => 'etcdctl is not installed' if !program_path('etcdctl');
my $node = Kvd::Test->new('main')->init->start;
my $e = Kvd::Etcd->new($node->port);
my @keys = prefix('/etcdctl-check-perf/');
my $w = $e->watch(@keys, filters => ['NOPUT']);
my $r = etcdctl($node->port, qw(check perf));
like($r->{out}, qr/Throughput .*Slowest request.*Stddev/s, 'it reports') or diag $r->{err};
unlike($r->{out} . $r->{err}, qr/error/i, '... no errors');
ok($w->next->{events}, 'it has written keys');
is($e->range(@keys)->{count}, undef, '... and has deleted them');
is($node->stop, 0, 'the node stops');
done_testing;
