#!/usr/bin/perl
#
# least_reserve.t - with a tiny disk_reserve, deleting still frees a full volume, and the node starts again.
#
# Why so: the log goes only after a flush, and a file only after its live data is written again. If the reserve has no
# room for that, the volume stays full. The volumes really fill up.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Mix;
use Kvd::Redis;
use Kvd::Test;
use Kvd::Volume;

use constant { MB => 1 << 20, VOLUME_MB => 115, VALUE => 16_000, BATCH => 32 };

Kvd::Volume->or_skip;
delete $ENV{KVD_TEST_ANY_RESERVE};
delete @Kvd::Test::SMALL{qw(memtable_size wal_spare_segments)};

my ($node, $redis, $volume);

sub start_node
{
	my ($name, %settings) = @_;
	$node->stop if $node;
	$volume->unmount if $volume;
	$node = Kvd::Test->new($name);
	$volume = Kvd::Volume->new($node->dir, VOLUME_MB);
	$node->init(disk_reserve => '4MB', history_retention => 0, snapshot_retention => 0, %settings);
	$redis = Kvd::Redis->new($node->start->port);
	return;
}

sub metric { return $node->client->stats($_[0])->{ $_[0] } }
sub reserve { return join ' ', $node->kvctl('config')->{out} =~ /^disk_reserve\t(\S+)\t\S*\t([^\t]+)\t/m }

sub set_batch
{
	my ($from) = @_;
	my @requests = map { [ SET => "key:$_", Kvd::Mix::value($_, 0, VALUE) ] } $from .. $from + BATCH - 1;
	return !grep { $_ ne "+OK\r\n" } $redis->ask(@requests);
}

sub restart
{
	$node->kill9('postmaster');
	$redis = Kvd::Redis->new($node->start->port);
	return;
}

# --- the value in force -----------------------------------------------------------------------------

start_node('shown');
is(reserve(), '36MB raised', 'a tiny reserve is raised to what the largest write needs');
like($node->log, qr/disk_reserve is raised to 36MB, because/, '... and the log says why');
for ([ '37MB', '37MB kvd.auto.conf' ], [ '1MB', '36MB raised' ], [ 0, '0 kvd.auto.conf' ]) {
	$node->kvctl(qw(config set disk_reserve), $_->[0]);
	ok(poll_until(sub { reserve() eq $_->[1] }, 60, "the reserve to be $_->[1]"), "$_->[0] gives $_->[1]");
}

# --- a record that is larger than the reserve -------------------------------------------------------

start_node('record');
$volume->leave_free(metric('space.needed') + 5 * MB);
is($node->client->put('large', 'x' x (15 * MB), deadline => 60_000)->{status}, 'OK',
	'just before writes are refused, the largest value has room in the log');
is($node->client(timeout => 120)->checkpoint->{status}, 'OK', '... and in a table');
restart();
is($redis->call(DEL => 'large'), 1, 'the node starts again, and deletes it');
ok(poll_until(sub { $redis->call(qw(SET small v)) eq 'OK' }, 120, 'writes to resume'), '... which lets writes resume');

# --- large files ------------------------------------------------------------------------------------

start_node('files', memtable_size => '32MB');
is(reserve(), '47MB raised', 'larger files need a larger reserve');
my $keys = 0;
for (1 .. 3) {
	$keys += BATCH while set_batch($keys);
	$node->client(timeout => 120)->checkpoint;
}
restart();
my @deleted = map {"key:$_"} grep { $_ % 5 < 2 } 0 .. $keys - 1;
is($redis->call(DEL => @deleted), scalar @deleted, 'a full node starts again, and two fifths of its keys are deleted');
ok(poll_until(sub { metric('values.bytes') < 0.85 * $keys * VALUE && set_batch($keys) }, 120, 'the space to return'),
	'... which frees their space');
$node->stop;

done_testing;
