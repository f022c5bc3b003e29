#!/usr/bin/perl
#
# follower_down.t - WAIT and the outcome of a write while followers are down, in the production set-up.
#
# Why so: WAIT 2 cannot be satisfied then, so it takes all of its time. A timeout of ten minutes shows whether anything
# waits for it. One wait is longer than a follower's patience with quick commands.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Pool;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Test;

use constant { LONG_MS => 600_000, WAITERS => 40 };

Kvd::Production->or_skip;
$ENV{KVD_TEST_PATHS} = 'strict';
my $cluster = Kvd::Production->new(proxy => 0, steady => 1, election => 3000)->start;
wait_for_channels($cluster->nodes);
my ($leader, $follower, $down) = ($cluster->leader, $cluster->followers);
sub client_of { return Kvd::Redis->new($_[0]->port) }
$cluster->stop_node($down);

my $patient = client_of($follower);
post($patient, [qw(SET k v)], [qw(WAIT 2 12000)]);
my @waiters = map { client_of($_ % 2 ? $leader : $follower) } 1 .. 2 * WAITERS;
post($_, [qw(SET k v)], [ 'WAIT', 2, LONG_MS ]) for @waiters;
is(join('', map { $_->lines(1) } @waiters), 'OK' x @waiters, 'a write is answered while the WAIT after it waits');
for my $c (map { client_of($_) } $leader, $follower) {
	is(length value_of(($c->ask([ 'SET', 'large', 'v' x 300_000 ], [qw(GET large)]))[1]), 300_000,
		'waiting clients leave the borrowed backends to others');
	is(($c->ask(['MULTI'], [qw(SET k v)], [ 'WAIT', 2, LONG_MS ], [ 'WAITAOF', 0, 2, LONG_MS ], ['EXEC']))[-1]
			=~ s/\*2\r\n:[01]/*2/r, "*3\r\n+OK\r\n:1\r\n*2\r\n:1\r\n", 'after MULTI, WAIT and WAITAOF answer at once');
}
is(join(' ', $patient->lines(2)), 'OK 1', 'a follower gives WAIT all of its time');
is(scalar(grep { has_answer($_) } @waiters), 0, 'the longer waits continue');
$cluster->administer(qw(cluster transfer), $follower->name);
$cluster->start_node($down);
is(join('', map { $_->lines(1) } @waiters), '2' x @waiters, '... under the next leader, until the follower is back');

say_why('A library sends a request again if its connection is closed. An error would end the worker of a queue.');
$cluster->add_user(qw(worker =rw));
$leader = $cluster->leader;
my @stopped = $cluster->followers;
my ($library, $worker) = map { local $Kvd::Access::USER = $_; client_of($leader) } qw(app worker);
$_->call(qw(CLIENT SETINFO LIB-NAME ioredis)) for $library, $worker;
$worker->call(qw(BLPOP jobs 0.01));
$cluster->stop($_) for @stopped;
post($_, [qw(INCR counter)]) for $library, $worker;
like(eval { $library->answer } // $@, qr/\A-ERR outcome unknown/, 'a library is told that the outcome is unknown');
like(eval { $worker->answer } // $@, qr/\A-ERR outcome unknown/, '... and so is a worker');
post($worker, [qw(INCR counter)]);
ok(is_closed($worker), 'a worker whose write has done nothing is closed');
$cluster->cont($_) for @stopped;
done_testing;
