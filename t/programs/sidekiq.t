#!/usr/bin/perl
#
# sidekiq.t - Sidekiq runs unchanged on three nodes, and loses no acknowledged job when the leader is killed.
#
# Why so: it keeps jobs in lists, retries in sorted sets that a script polls, and its processes in hashes and sets.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Programs;
use Kvd::Redis;

plan skip_all => 'kvd was built without Lua' if !has_lua();
my @app = app(qw(sidekiq_app.rb sidekiq))
	or plan skip_all => 'Sidekiq is not installed: make test-deps';
try_queue(app => \@app, demo => <<'END');
plain, later, second try
dead: fails for good
1 process, 0 waiting
END
done_testing;
