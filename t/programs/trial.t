#!/usr/bin/perl
#
# trial.t - kvctl trial finds no problem in the twelve programs, which are known to run on kvd.
#
# Why so: their suites run on redis-server with KVD_ON_REDIS, and Kvd::Programs then makes the trial.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Test;

my @kinds = grep { Kvd::Redis::redis_program($_) } 'redis7', @Kvd::Redis::NEWER;
plan skip_all => 'redis-server is not installed' if !@kinds;
plan skip_all => 'kvd was built without Lua' if !has_lua();

for my $kind (@kinds) {
	for my $suite (qw(libraries bullmq celery rq sidekiq)) {
		my $r = run_command('env', "KVD_ON_REDIS=$kind", $^X, "$FindBin::Bin/$suite.t");
		SKIP: {
			skip "$suite: its programs are not installed", 1 if $r->{code} == 0 && $r->{out} !~ /^ok \d+ - /m;
			like($r->{out}, qr/^ok \d+ - a trial checks.*\nok \d+ - \.\.\. and finds no problem/m, "$suite on $kind")
				or diag $r->{err};
		}
	}
}
done_testing;
