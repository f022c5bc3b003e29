#!/usr/bin/perl
#
# full_disk_rewrites.t - workers that drain packed lists or documents on a full disk leave room for deletions.
#
# Why so: each such pop writes the rest of its value anew. The pops here write more than the volume has free.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(min);
use Kvd::Redis;
use Kvd::Test;
use Kvd::Volume;

use constant { MB => 1 << 20, VOLUME_MB => 128, RESERVE_MB => 36, LISTS => 500 };
use constant { WORKERS => 8, ROUNDS => 3, PIPELINE => 40, FILMS => 2, FILM_MB => 15 };

Kvd::Volume->or_skip;
seed();

my $node = Kvd::Test->new('main');
my $volume = Kvd::Volume->new($node->dir, VOLUME_MB);
my $r = Kvd::Redis->new($node->init->start->port);
my @elements = map { unpack 'H*', pack 'N*', map { rand 2**32 } 1 .. 37 } 1 .. 100;

sub free_mb { return ($volume->size_and_free)[1] / MB }

is($node->kvctl(qw(user add app =rw))->{code}, 0, 'a user is added');
$r->call('JSON.SET', 'document', '$', '[' . join(',', map {qq{"$_"}} (@elements) x 10) . ']');
$r->call(RPUSH => "list$_", @elements) for 1 .. LISTS;
my $job = join '', @elements[ 0 .. 9 ];
$r->call(RPUSH => $_, $job) for qw(jobs jobs taken);
$r->call(RPUSH => 'short', @elements[ 0 .. 9 ]);
$r->call(RPUSH => 'films', pack 'N*', map { rand 2**32 } 1 .. FILM_MB * MB / 4) for 1 .. FILMS;
$node->client->checkpoint;
poll_until(sub {
	$volume->leave_free((RESERVE_MB - 1) * MB);
	return $node->client->stats->{'space.full'};
}, 60, 'the disk to be full');

is($node->kvctl(qw(user set app --disable))->{code}, 0, 'the user can be locked out');

# This comes before the pops, because the node may at any time free what those leave behind.
$volume->leave_free(20 * MB);
like(substr(($r->ask([qw(LMOVE films shown LEFT RIGHT)]))[0], 0, 100), qr/writes a large value anew/,
	'a job that would take all the room is not moved');
$volume->leave_free((RESERVE_MB - 1) * MB);

my @workers = map { Kvd::Redis->new($node->port) } 1 .. WORKERS;
my ($least, %errors) = (free_mb());
for (1 .. ROUNDS) {
	for my $worker (@workers) {
		$worker->send_bytes(join '', Kvd::Redis::encoded('JSON.ARRPOP', 'document'),
			map { Kvd::Redis::encoded(LPOP => 'list' . int 1 + rand LISTS) } 2 .. PIPELINE);
	}
	for my $worker (@workers) {
		$errors{$_}++ for grep {/\A-/} map { $worker->answer } 1 .. PIPELINE;
		$least = min($least, free_mb());
	}
}
is_deeply([ grep { !/writes a large value anew/ } keys %errors ], [], 'the pops work, or ask for patience');
cmp_ok($least, '>', 10, '... and leave room');
unlike($node->log, qr/No space left/, '... in which no compaction fails');

$volume->leave_free(20 * MB);
unlike(substr(($r->ask([qw(LPOP films)]))[0], 0, 100), qr/\A-/, 'the job that could not be moved can be popped');

$volume->leave_free(14 * MB);
is($r->call(qw(LMOVE jobs taken LEFT RIGHT)), $job, 'with less than half of the reserve, a large job still moves');
ok(poll_until(sub { $r->call(qw(LPOP short)) eq $elements[0] }), '... and a short list still shrinks');
is($r->call('FLUSHALL'), 'OK', 'all keys can be deleted');
$volume->release;
ok(poll_until(sub { $r->call(qw(SET k v)) eq 'OK' }, 60, sub { $node->log }), '... and writes go on');
is($node->stop, 0, 'the node stops');
done_testing;
