#!/usr/bin/perl
#
# bullmq.t - BullMQ runs unchanged on three nodes, and loses no acknowledged job when the leader is killed.
#
# Why so: all its work is done by large scripts, which build the names of their keys and unpack MessagePack.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Programs;
use Kvd::Redis;

plan skip_all => 'kvd was built without Lua' if !has_lua();
my @app = app(qw(bullmq_app.js bullmq ioredis))
	or plan skip_all => 'BullMQ is not installed: make test-deps';
try_queue(app => \@app, demo => <<'END');
3
later
second try
failed: for good
children: 3,7
priorities: 1,2,3
1 worker, 1 failed, 0 waiting
END
done_testing;
