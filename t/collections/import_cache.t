#!/usr/bin/perl
#
# import_cache.t - kvctl import into a cache, which may evict keys meanwhile.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Limits;
use Kvd::Rdb qw(commands);
use Kvd::Redis;

use constant { CACHE_BYTES => 1_000_000 };

my $node = Kvd::Test->new('main')->init->start;
my $r = Kvd::Redis->new($node->port);

my $commands = test_dir() . '/appendonly.aof';
spew($commands, commands('HSET c:h a 1', 'HSET c:h b 2'));
is($node->kvctl('import', $commands)->{err}, '', 'commands are replayed without a warning');
set_limit($r, 'c:', cache => CACHE_BYTES);
like($node->kvctl('import', $commands)->{err}, qr/\A[^\n]*database 0 has a cache[^\n]*\n\z/,
	'... unless a cache may evict a key between two of them');

is($node->stop, 0, 'the node stops');
done_testing;
