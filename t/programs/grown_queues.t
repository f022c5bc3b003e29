#!/usr/bin/perl
#
# grown_queues.t - the bulk actions of BullMQ, Sidekiq and RQ succeed through a follower, while workers run.
#
# Why so: each is one atomic write that grows with the queue. The bounds are scaled down, unless KVD_JOBS is set.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Programs;
use Kvd::Redis;
use Kvd::Test;

plan skip_all => 'kvd was built without Lua' if !has_lua();
$ENV{KVD_TEST_BOUNDS_SHIFT} = 6 if !$ENV{KVD_JOBS};
my $jobs = $ENV{KVD_JOBS} // 4000;
my ($leader, $url) = urls();

sub run_is
{
	my ($command, $wanted) = @_;
	my $r = run_command({ timeout => 300 + $jobs / 200 }, Kvd::Programs::under(), @$command, $url, $jobs);
	is($r->{out}, $wanted, "with $jobs jobs") ? note $r->{err} : diag $r->{err};
	return;
}

sub with_worker
{
	my ($wanted, @app) = @_;
	plan skip_all => 'it is not installed' if !@app;
	my $worker = Kvd::Programs::start_role(\@app, work => $url);
	run_is([ @app, 'bulk' ], $wanted);
	Kvd::Programs::end_role($worker, 'TERM');
	return;
}

subtest BullMQ => sub {
	my @app = app(qw(bullmq_grown.js bullmq ioredis)) or plan skip_all => 'it is not installed';
	run_is(\@app, <<'END');
both workers are listed
removeOnComplete: done
clean: done
drain: done
0 failed
obliterate: done
END
};
subtest Sidekiq => sub { with_worker("99 dead, 0 scheduled, 0 waiting, 0 retries\n", app(qw(sidekiq_app.rb sidekiq))) };
subtest RQ => sub { with_worker("0 waiting, 0 old, 0 failed\n", app(qw(rq_app.py rq))) };

is((urls())[0], $leader, 'the leader is the same');
stop_servers();
done_testing;
