#!/usr/bin/perl
#
# small_volume.t - the sizes on the disk follow the volume, and space is freed before a write is refused.
#
# Why so: containers get volumes of some hundred megabytes. A library reports such a volume to the node. The writer
# waits for the node after each piece, so the result does not depend on which of the two is faster.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Preload;
use Kvd::Redis;
use Kvd::Test;

use constant { MB => 1 << 20, VALUE => 50_000, PIECE => 50 };

plan skip_all => 'the model of a small disk needs Linux' if $^O ne 'linux';
my @preload = preload('small_disk');

sub volume { return (@preload, "KVD_TEST_DISK_MB=$_[0]") }

# "value source" of these settings on a volume of so many megabytes.
sub settings
{
	my ($mb, $args, @names) = @_;
	my $dir = test_dir() . '/empty';
	mkdir $dir;
	my $r = run_command(volume($mb), kvd_bin('kvd'), '-D', $dir, '--config', map { ('-c', $_) } @$args);
	return join ', ', map { $r->{out} =~ /^$_\t(\S+)\t\S*\t([^\t]+)\t/m ? "$1 $2" : "no $_" } @names;
}

my @sizes = qw(disk_reserve history_max_size wal_keep wal_segment_size table_size memtable_flush_size);
like(settings(1280, [], @sizes),
	qr/^384MB default, 256MB default, 64MB default, 16MB default, 64MB default, 0B? default$/,
	'a volume of 1.25 GB has the usual defaults');
is(settings(256, [], @sizes), '48MB volume, 256MB default, 8MB volume, 2MB volume, 8MB volume, 8MB volume',
	'one of 256 MB has an eighth, but the same history');
is(settings(256, [qw(disk_reserve=100MB wal_keep=1GB)], qw(disk_reserve wal_keep)),
	'100MB command line, 1GB command line', '... but what is set by name stays');
is(settings(4096, [qw(small_defaults=on wal_keep=5MB)], qw(history_max_size wal_segment_size spare_backends wal_keep)),
	'16MB small_defaults, 2MB small_defaults, 2 small_defaults, 5MB command line',
	'small_defaults lowers only defaults');
is(settings(64, ['small_defaults=on'], 'history_max_size'), '8MB volume', '... and a volume may lower them further');

my $tiny = Kvd::Test->new('tiny');
my $r = $tiny->start(fails => 1, under => [ volume(40) ], args => [qw(-p 0)]);
is($r->{code}, 1, 'a new store that could take no write does not start');
like($r->{out}, qr/has (?:39|40) MB free, but a new store needs 41 MB/, '... and says how much it needs');
$tiny->start(under => [ volume(42) ], args => [qw(-p 0)]);
is($tiny->client->put('k', 'v')->{status}, 'OK', '... and with that it takes a write');
like($tiny->log, qr/has only 42 MB, so some defaults are smaller/, '... and logs the smaller defaults');
is($tiny->stop, 0, 'stop');
$tiny->start(under => [ volume(20) ], args => [qw(-p 0)]);
is($tiny->client->get('k')->{value}, 'v', 'a store that exists starts with less, and can be read');
is($tiny->stop, 0, 'stop');

# Overwrites 2.5 MB of data so often, on 96 MB. Returns the refusals, the statistics and the log.
sub overwrite
{
	my ($name, $times, @settings) = @_;
	my $node = Kvd::Test->new($name);
	$node->start(under => [ volume(96) ], args => [ qw(-p 0), map { ('-c', $_) } @settings ]);
	my ($redis, $c, $refused, $stats, $scan) = (Kvd::Redis->new($node->port), $node->client, 0);
	for (1 .. $times) {
		$refused += $redis->call('MSET', map { ("key$_", 'x' x VALUE) } 1 .. PIECE) ne 'OK';
		last if $refused;
		$scan //= $c->scan(Kvd::Client::behind($c->scan(limit => 1), limit => 1)); # it is left after two pages
		poll_until(sub {
			$stats = $c->stats;
			return $stats->{'space.needed'} == 36 * MB + $stats->{'log.applied'} - $stats->{'log.flushed'}
				&& !$stats->{'memtable.frozen'} && !$stats->{'space.tight'};
		}, 120, 'the node to have space');
	}
	is($node->stop, 0, 'stop');
	return ($refused, $stats, $node->log);
}

is((overwrite('defaults', 44))[0], 0, 'with the defaults, no write is refused');
my ($refused, $stats, $log) =
	overwrite('named', 20, qw(history_max_size=1GB wal_keep=1GB snapshot_retention=1h memtable_flush_size=2MB));
is($refused, 0, 'nor with a history, a log and a scan that the volume has no room for');
cmp_ok($stats->{'history.yields'}, '>', 0, '... because history yields first');
unlike($log, qr/writes are refused/, '... before the node would have refused any');
done_testing;
