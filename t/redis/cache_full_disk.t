#!/usr/bin/perl
#
# cache_full_disk.t - a cache evicts keys when its disk has no room for it, and no write is refused.
#
# Why so: the volume really fills up. The writers have a long deadline, so a slow machine only makes them wait.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Mix;
use Kvd::Proto qw(:all);
use Kvd::Test;
use Kvd::Volume;

use constant { MB => 1 << 20, VALUE => 16_000, BATCH => 16, DEADLINE_MS => 300_000 };

Kvd::Volume->or_skip;
delete @Kvd::Test::SMALL{qw(memtable_size wal_keep wal_spare_segments)};

my $node = Kvd::Test->new('main');
my $volume = Kvd::Volume->new($node->dir, 128);
my $c = $node->init(snapshot_retention => '1s')->start->client(timeout => 600);
my $written = 0;

sub metric { return $c->stats($_[0])->{ $_[0] } }
sub limit { return $node->kvctl(qw(limit set cache: --yes --cache), $_[0])->{code} == 0 || die "no limit is set\n" }
sub size { return (split /\t/, $node->kvctl('limit')->{out})[5] }
sub cuts { return scalar(() = $node->log =~ /so the cache "0:cache:" keeps only/g) }

# Writes so many megabytes of new keys, and returns how many batches have failed.
sub write_new
{
	my ($prefix, $mb) = @_;
	my $put = sub { op(kind => 'put', key => $prefix . $written, value => Kvd::Mix::value($written++, 0, VALUE)) };
	return scalar grep { $c->batch([ map { $put->() } 1 .. BATCH ], deadline => DEADLINE_MS)->{code} != 0 }
		1 .. $mb * MB / VALUE / BATCH;
}

is(write_new('job:', 2), 0, 'some keys are outside of the cache');
my $jobs = $written;

limit('32MB');
is(write_new('cache:', 90), 0, 'a cache that fits refuses no write');
is(cuts(), 0, '... and keeps its size, because history and log give way first');

limit('1GB');
is(write_new('cache:', 100), 0, 'nor does a cache that is larger than the volume');
cmp_ok(cuts(), '>', 0, '... which the log names');
cmp_ok(size(), '>', 24 * MB, '... and which keeps much of the room');

$node->kvctl(qw(checkpoint --compact --timeout 120s));
my $logged = $node->log_size;
poll_until(sub { $node->log($logged) =~ /writes are refused/ || $volume->leave_free(30 * MB) }, 60, 'a full disk');
is(write_new('job:', 1), 0, 'when another program fills the disk, writes wait for evictions');
is(metric('space.refused'), 0, '... and none is refused');

$volume->release;
$volume->resize(256);
poll_until(sub { metric('space.free') > 128 * MB }, 60, 'the node to see the space');
is(write_new('cache:', 60), 0, 'the volume grows');
ok(poll_until(sub { size() > 70 * MB }), '... and so does the cache');

$node->kvctl(qw(config set disk_reserve 1TB));
poll_until(sub { metric('space.full') }, 60, 'the disk to count as full');
is($c->put('cache:k', 'v', deadline => DEADLINE_MS)->{status}, 'NO_SPACE',
	'if evicting cannot help, a write is refused');
is(scalar(grep { $c->get("job:$_")->{status} eq 'OK' } 0 .. $jobs - 1), $jobs, 'no other key is evicted');
$node->stop;

done_testing;
