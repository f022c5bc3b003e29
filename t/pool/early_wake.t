#!/usr/bin/perl
#
# early_wake.t - a read that is woken before its TIME record is applied still sees nothing that has expired (rule K10).
#
# Why so: a parked request runs again from its start whenever the pool looks at its members. The processes that could
# sync the log are held, so the record that the read waits for is still missing then.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Time::HiRes qw(sleep);
use Kvd::Pool;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

plan skip_all => 'finding the pool backend needs Linux' if $^O ne 'linux';
my $node = pool_node('main');
my $writer = member($node, [qw(HSETEX hash EX 9000 FIELDS 1 stays 1)], [qw(SET live 1)]);

sub now_ms { my $time = $writer->call('TIME'); return $time->[0] * 1000 + $time->[1] / 1000 }

my %answer_of = ('HKEYS hash' => 'stays', 'HLEN hash' => 1, 'HEXISTS hash gone' => 0, 'EXISTS emptied' => 0,
	'EXISTS plain live' => 1);
my %ways = (
	'alone' => sub { [@_] },
	'in MULTI' => sub { (['MULTI'], [@_], ['EXEC']) },
	has_lua() ? ('in a script' => sub { [ 'EVAL', 'return redis.call(unpack(ARGV))', 0, @_ ] }) : (),
);
my $reaper = Kvd::Shards::hold($node, 'reaper');
for my $way (sort keys %ways) {
	my %requests = map { ($_ => [ $ways{$way}->(split / /) ]) } keys %answer_of;
	my %reader = map { ($_ => member($node, @{ $requests{$_} })) } keys %answer_of;
	$writer->ask([qw(SET plain 1 PX 100)], map { [ 'HSETEX', $_, qw(PX 100 FIELDS 1 gone 1) ] } qw(hash emptied));
	my $over = now_ms() + 110;
	poll_until(sub { now_ms() > $over }, 60, 'the deadline');

	my $walwriter = Kvd::Shards::hold($node, 'walwriter');
	together($node, map { [ $reader{$_}, @{ $requests{$_} } ] } keys %reader);
	sleep 1.2; # No counter tells that the pool has looked at its members.
	kill 'CONT', $walwriter;
	is(($reader{$_}->lines(scalar @{ $requests{$_} }))[-1], $answer_of{$_}, "$_, $way") for sort keys %reader;
}
kill 'CONT', $reaper;
is($node->stop, 0, 'the node stops');
done_testing;
