#!/usr/bin/perl
#
# answers.t - the commands on strings and keys answer what Redis 7.0 answers, byte by byte.
#
# Why so: libraries were written against Redis, not against a document, and take its answers and errors apart. So the
# lists of t/data hold what redis-server 7.0.15 said to odd requests too, and what kvd says otherwise on purpose. With
# KVD_RECORD=1 they are made anew by the redis-server of this machine.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Paths;
use Kvd::Redis;

my @lists = glob "$FindBin::Bin/../data/redis_*.txt";
if ($ENV{KVD_RECORD}) {
	my $port = start_redis() or die "redis-server 7.0 is needed to record\n";
	Kvd::Redis::write_answers($_, $port) for @lists;
}

# On a busy machine any request may be slow.
my %nodes = map {
	local $ENV{KVD_TEST_TYPE_LIMITS} = Kvd::Paths::tiny_strings(1000) if $_ == 3;
	($_ => Kvd::Test->new("resp$_")->init(slow_request_us => -1, latency_event_time => 0, answering_as('redis7'))
		->start);
} 2, 3;

for my $path (@lists) {
	my ($list) = $path =~ /redis_(\w+)/;
	is(join('', wrong_answers($path, $nodes{$_}->port, $_)), '', "$list in RESP$_") for 2, 3;
}

$_->stop for values %nodes;
done_testing;
