#!/usr/bin/perl
#
# reads_under_writes.t - a read waits for what was committed when it arrived, and not for later writes.
#
# Why so: large MSETs in seven pool backends keep the commit position ahead of apply. A read that asked for the newest
# position each time that it woke would wait until the writers stop. Time is counted in rounds of the writers.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(sum);
use Kvd::Cluster;
use Kvd::Load;
use Kvd::Redis;

use constant { WRITERS => 42, KEYS => 2000, ROUNDS => 12, ROUNDS_OF_A_READ => 4 };

my $cluster = Kvd::Cluster->new(proxy => 0, election => 20_000, settings => { pool_backends => 7 })->start;
my $port = $cluster->wait_leader->port;
my @writers = map {
	my $writer = $_;
	loop_of(Kvd::Redis->new($port), [ 'MSET', map { ("$_:$writer", 'v') } 1 .. KEYS ]);
} 1 .. WRITERS;
my %readers = (
	GET => loop_of(Kvd::Redis->new($port), [qw(GET k)]),
	'pipeline of reads' => loop_of(Kvd::Redis->new($port), ([qw(HGET h f)], [qw(EXISTS k)]) x 10),
	transaction => loop_of(Kvd::Redis->new($port), [qw(LPOP empty)]),
);
@$_{qw(began longest)} = (0, 0) for values %readers;

my @errors = run_loops(sub {
	my ($loop) = @_;
	my $now = sum(map { $_->{rounds} } @writers) / WRITERS;
	if (defined $loop->{began}) {
		$loop->{longest} = $now - $loop->{began} if $now - $loop->{began} > $loop->{longest};
		$loop->{began} = $now;
	}
	return $now < ROUNDS;
}, @writers, values %readers);
is("@errors", '', 'no request fails');
for my $name (sort keys %readers) {
	note sprintf '%s: %.1f', $name, $readers{$name}{longest};
	cmp_ok($readers{$name}{longest}, '<=', ROUNDS_OF_A_READ, "MSETs of each writer during one $name");
}
$cluster->no_crashes;
done_testing;
