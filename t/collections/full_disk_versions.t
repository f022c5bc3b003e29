#!/usr/bin/perl
#
# full_disk_versions.t - a full disk frees the old versions that history has kept within one table.
#
# Why so: no table above hides them, and no compaction is due that would meet them.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Test;

use constant { MB => 1 << 20, KEYS => 4, VERSIONS => 6 };

my $node = Kvd::Test->new('main')->init->start;
my $r = Kvd::Redis->new($node->port);

sub metric { my ($name) = @_; return $node->client->stats($name)->{$name} }

for my $version (1 .. VERSIONS) {
	$r->call(SET => "key$_", $version x MB) for 1 .. KEYS;
}
$node->client->checkpoint;
cmp_ok(metric('values.bytes'), '>', KEYS * VERSIONS * MB, 'one table has all versions');

$node->kvctl(qw(config set disk_reserve 1000TB));
ok(eval { poll_until(sub { metric('values.bytes') < 2 * KEYS * MB }, 30, 'the space to return') },
	'a full disk drops the old ones');
ok($r->call(GET => "key$_") eq VERSIONS x MB, "... and key$_ has its newest value") for 1 .. KEYS;
is($node->stop, 0, 'the node stops');
done_testing;
