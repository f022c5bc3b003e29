#!/usr/bin/perl
#
# rq.t - RQ runs unchanged on three nodes, and loses no acknowledged job when the leader is killed.
#
# Why so: it watches hashes, blocks on lists, keeps registries in sorted sets, and results in streams.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Programs;

my @app = app(qw(rq_app.py rq))
	or plan skip_all => 'RQ is not installed: make test-deps';
try_queue(app => \@app, rests => sub {1}, demo => <<'END');
3 3
later
second try
failed ValueError: for good
finished after its dependency
1 worker
END
done_testing;
