#!/usr/bin/perl
#
# mass_deletion.t - after most keys were deleted or have expired, the scans of an idle node pass only the live ones.
#
# Why so: the node has its default settings, so history keeps all that was deleted. The live keys are spread among the
# dead ones, so that no long run can be skipped. The suite counts the dead keys that a command steps over.
#
use strict;
use warnings;
use Digest::MD5 qw(md5_hex);
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Test;

use constant { KEYS => 15_000, SPACING => 50, FEW => 500 };

my $node = Kvd::Test->new('main')->init->start;
my ($r, $c) = (Kvd::Redis->new($node->port), $node->client(timeout => 120));
my @names = map { md5_hex($_) } 1 .. KEYS;
my @live = sort @names[ grep { $_ % SPACING == 0 } 0 .. $#names ];
my @dead = @names[ grep { $_ % SPACING != 0 } 0 .. $#names ];

sub scan_all
{
	my ($pattern) = @_;
	my ($cursor, @keys) = (0);
	do {
		($cursor, my $page) = @{ $r->call('SCAN', $cursor, 'MATCH', $pattern) };
		push @keys, @$page;
	} while $cursor;
	return [ sort @keys ];
}

sub dead_keys_of
{
	my ($work) = @_;
	my $before = $c->stats('scan.')->{'scan.dead_keys'};
	$work->();
	return $c->stats('scan.')->{'scan.dead_keys'} - $before;
}

$r->call('MSET', map { ("deleted:$_", 'v') } @names);
$r->call('HSET', 'hash', map { ($_, 'v') } @names);
$r->call('MSET', map { ("expired:$_", 'v') } @live);
my $version = $c->put('mark', 'v')->{version};
$r->call('DEL', map {"deleted:$_"} @dead);
$r->call('HDEL', 'hash', @dead);
$r->call('MSETEX', scalar @dead, (map { ("expired:$_", 'v') } @dead), qw(PX 1));

poll_until(sub { $c->stats('scan.')->{'scan.extract_bytes'} > 0 }, 120, 'an extract, although nobody has scanned');
poll_until(sub { dead_keys_of(sub { $r->call('DBSIZE'); $r->call(qw(HKEYS hash)) }) < FEW }, 120, 'the other ones');
for my $prefix ('deleted:', 'expired:') {
	my $keys;
	cmp_ok(dead_keys_of(sub { $keys = scan_all("$prefix*") }), '<', FEW, "SCAN of $prefix passes few dead keys");
	is_deeply($keys, [ map {"$prefix$_"} @live ], '... and finds the live ones');
}
cmp_ok(dead_keys_of(sub { $r->call('RANDOMKEY') }), '<', FEW, 'so does RANDOMKEY');
cmp_ok(dead_keys_of(sub { $node->kvctl(qw(scan --prefix deleted:)) }), '<', FEW, '... and kvctl scan');
is($r->call('DBSIZE'), 2 * @live + 2, 'DBSIZE is exact');
is_deeply([ sort @{ $r->call(qw(HKEYS hash)) } ], \@live, 'the hash has its live fields');

say_why('history still has the deleted keys');
is($node->kvctl(qw(count --prefix deleted: --at), $version)->{out}, KEYS . "\n", 'a scan of the past finds them');
$r->call('SET', "deleted:$dead[0]", 'again');
$r->call('DEL', "deleted:$live[0]");
is_deeply(scan_all('deleted:*'), [ map {"deleted:$_"} sort $dead[0], @live[ 1 .. $#live ] ], 'later writes are seen');

$node->stop;
is(run_command(kvd_bin('kvd'), '--check', '-D', $node->dir)->{code}, 0, 'the extracts are no damage for kvd --check');
done_testing;
