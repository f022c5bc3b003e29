#!/usr/bin/perl
#
# celery.t - Celery runs unchanged on three nodes, and loses no acknowledged job when the leader is killed.
#
# Why so: its worker blocks on four lists, keeps unacknowledged messages in a hash, and publishes results in MULTI.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Programs;

my @app = app(qw(celery_app.py celery redis))
	or plan skip_all => 'Celery is not installed: make test-deps';

# The worker fetches four jobs ahead.
sub rests
{
	my ($c, $held) = @_;
	return 4 == grep { /"argsrepr": "\((\d+),/ && $1 > $held } @{ $c->call(qw(HVALS unacked)) };
}

try_queue(app => \@app, rests => \&rests, demo => <<'END');
3
later
20
second try
ValueError('for good')
1 worker
END
done_testing;
