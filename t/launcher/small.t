#!/usr/bin/perl
#
# small.t - a new store of kvd-redis-server begins small, and an import needs little more space than its result.
#
use strict;
use warnings;
use File::Find;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Preload;
use Kvd::Test;

use constant MB => 1 << 20;

delete $ENV{KVD_WAL_SEGMENT_SIZE};

sub setting { my ($s, $name) = @_; return ($s->kvctl('config', 'get', $name)->{out} =~ /(\d+MB)/)[0] }

sub bytes_in
{
	my ($dir) = @_;
	my $bytes = 0;
	find(sub { $bytes += -s _ if -f }, $dir);
	return $bytes;
}

my $s = Kvd::Launcher->new($LAUNCHER)->start;
my $store = "$s->{dir}/kvd-data";
is(setting($s, 'history_max_size'), '16MB', 'a new store has a short history');
like($s->log, qr/undo, reaches back at most 16MB of log; for more, set history_max_size/, '... and the log says so');
$s->stop;
cmp_ok(bytes_in($store), '<=', 10 * MB, '... and takes at most 10 MB of disk');

my $conf = slurp("$store/kvd.conf");
spew("$store/kvd.conf", "${conf}history_max_size = 100MB\n");
is(setting($s->start, 'history_max_size'), '100MB', 'kvd.conf wins');
unlike($s->log, qr/reaches back/, '... without that line');
$s->stop;
spew("$store/kvd.conf", $conf);

spew("$store/redis-server.made", "0.4 redis-7,redis-7.4\n");
is(setting($s->start, 'history_max_size'), '256MB', 'a store of version 0.4 keeps its history');
is(setting($s->restart, 'history_max_size'), '256MB', '... also at its next start');
like($s->log, qr/keeps its longer history, unless kvd.conf has small_defaults = on/, '... and says how to change that');
spew("$store/kvd.conf", "small_defaults = on\n");
is(setting($s->restart, 'history_max_size'), '16MB', '... which works');

# The last step of an import is a checkpoint, before which the suite notes the settings. History is cut back ten times a
# second, and the next server would take over what is left as its own history. So the suite waits for that cut, too.
my $redis = $s->client;
for my $part (1 .. 40) {
	$redis->call('MSET', map { ("key$part:$_", sprintf '%-500s', $_) } 1 .. 2000) eq 'OK' or die "MSET\n";
}
$redis->call(qw(CONFIG SET rdbcompression no));
is($redis->call('SAVE'), 'OK', 'a dump of 40 MB');
$s->stop;
my $new = Kvd::Launcher->with_own_kvctl(<<'END');
case "$*" in *checkpoint*)
	"$kvctl" -D "$2" config >../settings.$(basename "$PWD")
	"$kvctl" "$@" || exit
	for _ in $(seq 300); do
		[ $(ls "$2/wal" | wc -l) -gt 12 ] || break
		sleep 0.1
	done
	exit 0
esac
END
rename "$s->{dir}/dump.rdb", "$new->{dir}/dump.rdb" or die "cannot move the dump: $!\n";
is($new->start->client->call('DBSIZE'), 80_000, '... is imported');
my $settings = slurp("$new->{dir}/../settings." . ($new->{dir} =~ s{.*/}{}r));
like($settings, qr/^history_max_size\s+1MB\s/m, '... without history');
cmp_ok(bytes_in("$new->{dir}/kvd-data/wal"), '<=', 24 * MB, '... and leaves little log');
$new->stop;

SKIP: {
	skip 'the model of a small disk needs Linux', 2 if $^O ne 'linux';
	for ([ '32mb', 1 ], [ '8mb', 0 ]) {
		my ($limit, $warns) = @$_;
		my $cache = Kvd::Launcher->new($LAUNCHER);
		spew($cache->{log}, '');
		$cache->{pid} = start_command({ out => $cache->{log}, err => $cache->{log} }, preload('small_disk'),
			'KVD_TEST_DISK_MB=64', $cache->command(qw(--maxmemory-policy allkeys-lru --maxmemory), $limit));
		poll_until(sub { $cache->log =~ /Ready to accept/ }, 120, sub { $cache->log });
		is($cache->log =~ /maxmemory is large for a volume of 64 MB/ ? 1 : 0, $warns,
			"warnings of a cache of $limit on 64 MB");
		$cache->stop;
	}
}
done_testing;
