#!/usr/bin/perl
#
# import_far_deadlines.t - GT and LT of a replayed HPEXPIREAT hold between a near deadline and one that means "never".
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;

use constant { NEAR => 4_000_000_000_000, NEVER => 9_999_999_999_000, LAST => 2**46 - 1 };

my $node = Kvd::Test->new('main')->init->start;
my $file = test_dir() . '/appendonly.aof';
spew($file, join '', map { Kvd::Redis::encoded(@$_) } [qw(HSET h raised 1 lowered 1 last 1)],
	[ qw(HPEXPIREAT h), NEAR, qw(FIELDS 2 raised last) ], [ qw(HPEXPIREAT h), NEVER, qw(GT FIELDS 1 raised) ],
	[ qw(HPEXPIREAT h), NEVER, qw(FIELDS 1 lowered) ], [ qw(HPEXPIREAT h), NEAR, qw(LT FIELDS 1 lowered) ],
	[ qw(HPEXPIREAT h), LAST, qw(GT FIELDS 1 last) ], [ qw(PEXPIREAT h), NEVER ]);
is($node->kvctl('import', $file)->{code}, 0, 'the commands are imported');
my $r = Kvd::Redis->new($node->port);
is_deeply($r->call(qw(HPEXPIRETIME h FIELDS 3 raised lowered last)), [ NEVER, NEAR, LAST ], 'GT and LT have held');
is($r->call(qw(PEXPIRETIME h)), NEVER, 'the key has its deadline');
is($node->stop, 0, 'the node stops');

done_testing;
