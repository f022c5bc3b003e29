#!/usr/bin/perl
#
# memory_setting.t - the setting `memory` sizes the server, and by default the server fits itself into a small limit.
#
# Why so: a server that needs five settings before it starts in a small container is not tried a second time. Sizes
# then differ between runs and between members, so data must pass from a larger server to a smaller one. The unit test
# checks the arithmetic; this suite checks it against the memory that is really mapped.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use File::Path qw(make_path);
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;

use constant { MB => 1 << 20, LARGE_VALUES => 5 };

seed();
delete @Kvd::Test::SMALL{qw(wal_buffers memtable_size memtable_count block_cache_size metadata_size wal_segment_size)};
my $node = Kvd::Test->new('main')->init;

sub setting { return join ' ', @{ $node->client->config(list => $_[0])->{rows}[0] }[ 1, 3, 4 ] }
sub redis   { return Kvd::Redis->new($node->port)->call(@_) } # the binary client's checksums are slow in Perl
sub with    { return (args => [ map { ('-c', $_) } @_ ]) }
sub large   { return $_[0] x (16 * MB) }

for my $connections ([], ['max_connections=10000'], [ 'max_connections=40000', 'max_backends=1024' ]) {
	$node->start(with('memory=301MB', @$connections, 'memtable_size=40MB'));
	my $mapped = $node->client->stats->{'memory.mapped'};
	ok($mapped <= 301 * MB && $mapped > 290 * MB, "memory = 301MB is what it maps (@$connections)")
		or diag $mapped;
	like(setting('memtable_size'), qr/^40MB command line/, '... a part that is set by name wins');
	like(setting('block_cache_size'), qr/^\d+MB memory/, '... and the others show their source');
	is($node->stop, 0, 'stop');
}
my ($least) = slurp("$FindBin::Bin/../../doc/configuration.md") =~ /(\d+MB), the least/;
is($node->start(with("memory=$least"))->stop, 0, "$least, the least that the manual names");
is($node->start(with(@$_))->stop, 0, "@$_")
	for ['memory=201MB'], [ 'memory=208MB', 'max_connections=2048' ];
unlike($node->log, qr/more than memory/, 'there was no warning');
$node->start(with('memory=100MB'));
like($node->log, qr/WARNING.*takes \d+ MB .* more than memory = 100MB/, 'a value that is too small gets one');
is($node->stop, 0, 'stop');
$node->start(with('memory=512B'));
like($node->log, qr/WARNING.* more than memory = 512B/, '... which shows the unit');
is($node->stop, 0, 'stop');

# More log than the memtables of the next run hold.
$node->start(with('memtable_size=128MB', 'block_cache_size=1MB', 'memtable_count=2', 'blob_threshold=0'));
is(redis('SET', "large$_", large($_)), 'OK', "large value $_") for 1 .. LARGE_VALUES;
$node->kill9('postmaster');

my $groups = test_dir() . '/groups';
make_path($groups);
spew("$groups/memory.max", 256 * MB . "\n");
{
	local $ENV{KVD_TEST_CGROUPS} = $groups;
	my $from = $node->log_size;
	$node->start;
	cmp_ok($node->client->stats->{'memory.mapped'}, '<=', 200 * MB, 'it leaves room in a container of 256 MB');
	like($node->log($from), qr/too large for this control group, so the server takes \d+ MB/, '... and says so');
	like($node->log($from), qr/max_backends is 1\d\d, because this control group/, '... also of the processes');
	ok(redis('GET', "large$_") eq large($_), "... it has replayed value $_") for 1 .. LARGE_VALUES;
	is(redis('SET', 'large1', large('x')), 'OK', '... and takes the largest value');
	is($node->kvctl('config', 'reload')->{code}, 0, 'a reload');
	unlike($node->kvctl('config')->{out}, qr/\bpending\b/, '... leaves nothing pending');
	like($node->kvctl('config', 'set', 'memory', '1GB')->{err}, qr/memory = 1GB: .* would not start again/,
		'more than the container has cannot be set');
	is($node->kvctl('config', 'set', 'memory', '208MB')->{code}, 0, 'less can');
	like(setting('block_cache_size'), qr/^8MB memory pending/, '... and waits for a restart');
	is($node->stop, 0, 'stop');

	spew($node->dir . '/kvd.auto.conf', "memory = 1GB\n");
	like($node->start(fails => 1)->{out}, qr/gives at most 224 MB: lower memory, .*has memory in line 1/,
		'a value from a larger machine is refused, and named');
	unlink $node->dir . '/kvd.auto.conf' or die $!;
}

SKIP: {
	skip 'sanitizers take address space of their own', 2 if ($ENV{KVD_BUILD} || '') =~ /address|thread/;
	$node->start(under => [ 'sh', '-c', 'ulimit -v 307200; exec "$@"', 'sh' ]);
	ok(redis('GET', 'large1') eq large('x'), 'it serves with 300 MB of address space');
	is($node->stop, 0, 'stop');
}

my $cluster = Kvd::Cluster->new(nodes => 3, election => 2000, proxy => 0);
my %memory = (n1 => '199MB', n2 => '256MB', n3 => '450MB');
$cluster->node($_)->{settings} = { memory => $memory{$_} } for keys %memory;
$cluster->start;
$cluster->by_leader(sub { $_[0]->put('k', 'v') });
$cluster->wait_same;
is_deeply([ map { $cluster->stats($_)->{'memory.wal_buffers'} } $cluster->nodes ], [ (72 * MB) x 3 ],
	'members of different sizes have the same wal_buffers, which replication needs');
done_testing;
