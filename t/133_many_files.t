#!/usr/bin/perl
#
# 133_many_files.t - with 4,000 files, nothing walks over them all: reads, single writes, a start, a partial restore.
#
# Why so: each key is flushed into a table of its own, and ascending keys are never merged. Linux counts each process's
# reads and writes in /proc, and adds those of a child to the parent that has waited for it.

use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin;
use File::Copy qw(copy);
use List::Util qw(sum);
use Test::More;
use Time::HiRes qw(sleep);
use Kvd::Disk;
use Kvd::Redis;
use Kvd::Test;

$ENV{KVD_TEST_NO_SAMPLES} = 1; # This suite counts reads.

use constant { FILES => 4000, VALUE_BYTES => 48_000, LOOK_PAUSE_S => 2 };

plan skip_all => 'the counters need Linux' if !-r '/proc/self/io';
plan skip_all => 'a process may have too few open files' if (`sh -c 'ulimit -Hn'` =~ /(\d+)/ ? $1 : 1e6) < 3 * FILES;

# For the copy that kvctl restore starts.
$ENV{ 'KVD_' . uc } = $Kvd::Test::SMALL{$_} for qw(block_cache_size memtable_size memtable_count wal_buffers);

my $node = Kvd::Test->new('main')->init(block_cache_size => '1MB', blob_threshold => 0, compression => 'none',
	metadata_size => '32MB', wal_segment_size => '1MB', pool_backends => 1, max_connections => 2000, max_backends => 8,
	history_retention => 0, snapshot_retention => '1s');
my @without_syncs = Kvd::Disk->new(no_syncs => 1)->under;
$node->start(under => \@without_syncs);

sub key { my ($i) = @_; return sprintf 'k%02d:%02d', $i / (FILES / 100), $i % (FILES / 100) }
sub value { my ($i) = @_; return key($i) x (VALUE_BYTES / 6) }
sub io { my ($pid, $counter) = @_; return (slurp("/proc/$pid/io") =~ /^$counter: (\d+)/m)[0] }
sub pid_of { my ($process) = @_; return $node->client->stats->{"process.$process.pid"} }
sub tables { return grep { (-s $_ // 0) > VALUE_BYTES } sort glob $node->dir . '/tables/*.kvt' }

# The tables that a process has open, each after its descriptor.
sub open_tables { my ($pid) = @_; return grep {/\.kvt/} map { "$_ " . (readlink($_) // '') } glob "/proc/$pid/fd/*" }

# The process of the server that has the most tables open.
sub reader
{
	my $postmaster = $node->pid;
	my @children = split ' ', slurp("/proc/$postmaster/task/$postmaster/children");
	my %open = map { ($_ => scalar(() = open_tables($_))) } @children;
	return (sort { $open{$b} <=> $open{$a} } keys %open)[0];
}

sub wrong_values
{
	my ($get) = @_;
	return scalar grep { $get->(key($_)) ne value($_) } 0 .. FILES - 1;
}

my $c = $node->client;
for my $i (0 .. FILES - 1) {
	$c->put(key($i), value($i))->{status} eq 'OK' or die "cannot write key $i\n";
	$c->checkpoint;
}
undef $c;
cmp_ok(scalar(tables()), '>=', FILES, 'each key has a table');
my $all_checked = qr/checked the \d+ files that the start had only listed: (\d+) failed/;

subtest 'a start' => sub {
	$node->stop;
	my $from = $node->log_size;
	$node->start;
	cmp_ok(io(pid_of('replay'), 'syscr'), '<', FILES / 8, 'the start reads few files');
	poll_until(sub { $node->log($from) =~ $all_checked }, 120, 'the check of the other files');
	is(($node->log($from) =~ $all_checked)[0], 0, 'the others are checked afterwards');

	$node->stop;
	my $old = (tables())[7];
	rename $old, "$old.away" or die "cannot rename $old: $!\n";
	my $r = $node->start(fails => 1);
	like($r->{code}, qr/\A[1-9]/, 'an old file that is missing stops the start');
	like($r->{out}, qr/${\ substr $old, -20} is in the manifest but missing/, '... and is named');

	copy("$old.away", $old) && truncate $old, 1000 or die "cannot cut $old: $!\n";
	$from = $node->log_size;
	$node->start;
	poll_until(sub { $node->log($from) =~ $all_checked }, 120, 'the check of the other files');
	like($node->log($from), qr/ERROR.*${\ substr $old, -20} has 1000 bytes/, 'a cut file is found without a read');
	ok($node->client->stats->{'replication.damaged'}, '... and the node counts as damaged');
	is($node->client->get(key(7))->{status}, 'CORRUPT', '... and its key is not taken for absent');
	$node->stop;
	rename "$old.away", $old or die "cannot rename $old: $!\n";
	$from = $node->log_size;
	$node->start;
	poll_until(sub { $node->log($from) =~ $all_checked }, 120, 'the check of the other files');
};

subtest 'repeated reads' => sub {
	my $client = $node->client;
	my $get = sub { $client->get($_[0])->{value} };
	is(wrong_values($get), 0, 'all keys are read');
	my $backend = reader();
	my @before = open_tables($backend);
	cmp_ok(scalar @before, '>=', FILES, '... and their files stay open');
	is(wrong_values($get), 0, 'they are read again');
	is_deeply([ open_tables($backend) ], \@before, '... and no file is opened');

	my $has_deleted = sub { grep {/deleted/} open_tables($backend) };
	is($node->kvctl(qw(del --prefix k99:))->{code}, 0, 'some keys are deleted');
	$node->client->checkpoint;
	poll_until(sub { $node->client->put('z', 1); $node->client->stats->{'ranges.tables_dropped'} >= FILES / 100 },
		120, 'their tables to go');
	ok(poll_until(sub { !$has_deleted->() }, 60, 'the deleted files to be closed'), '... and their files are closed');
	cmp_ok(scalar(open_tables($backend)), '>=', FILES * 0.98, '... but no others');
};

subtest 'a restore of one key in a hundred' => sub {
	my $folder = test_dir() . '/backups';
	my $redis = Kvd::Redis->new($node->port);
	my $restore = sub { $node->kvctl('restore', $folder, qw(--prefix k12: --as old: --replace)) };
	$redis->call(qw(SET k12:logged 1));
	my @backup = (@without_syncs, kvd_bin('kvctl'), '-p', $node->port, 'backup', $folder);
	is(run_command({ timeout => 1200 }, @backup)->{code}, 0, 'a backup');
	my @files = glob "$folder/files/*";
	my $bytes = sum(map {-s} @files);

	my @before = map { io($$, $_) } qw(wchar rchar);
	my $r = $restore->();
	my ($written, $read) = map { io($$, $_) - shift @before } qw(wchar rchar);
	note "$written bytes written and $read read, of $bytes";
	is($r->{out}, FILES / 100 + 1 . "\n", 'the keys come back, also from the log') or diag $r->{err};
	ok($redis->call(qw(GET old:34)) eq 'k12:34' x (VALUE_BYTES / 6), '... with their values');
	cmp_ok($written, '<', $bytes / 20, 'less than 5 % of the backup is written');
	cmp_ok($read, '<', $bytes / 8, '... and little is read');

	my $damage = sub {
		my ($key) = @_;
		my ($file) = grep { index(slurp($_), $key x 100) >= 0 } @files;
		spew($file, slurp($file) =~ s/(?:$key){2}/${key}damage/r);
	};
	$damage->('k50:20');
	is($restore->()->{code}, 0, 'damage to other keys does not matter');
	$damage->('k12:39');
	$redis->call(qw(SET old:39 mine));
	like($restore->()->{err}, qr/nothing was restored: .*\.kvt" is damaged/, 'damage to a wanted key is found first');
	is($redis->call(qw(GET old:39)), 'mine', '... so nothing is replaced');
};

subtest 'single writes' => sub {
	my $redis = Kvd::Redis->new($node->port);
	my $estimates = sub { $node->client->stats->{'compaction.estimates'} };
	for my $write ([qw(SET z 1)], [qw(DEL z)]) {
		my $before = $estimates->();
		$redis->call(@$write);
		sleep LOOK_PAUSE_S + 1.2; # The search for deleted keys is due after this time.
		cmp_ok($estimates->() - $before, '<', FILES / 40, "after @$write, the worker reads few tables");
	}
};

subtest 'open files give way to clients' => sub {
	$node->stop;
	$node->start(under => [ 'sh', '-c', 'ulimit -n 1400 && exec "$@"', 'sh' ]);
	my $redis = Kvd::Redis->new($node->port);
	$redis->call('GET', key($_)) for 0 .. 2000;
	my $pool = reader();
	cmp_ok(scalar(open_tables($pool)), '>', 600, 'without clients, the pool keeps many files open');
	my $connect = sub { map { my $r = Kvd::Redis->new($node->port); $r->call('PING'); $r } 1 .. 450 };
	my @clients = $connect->();
	cmp_ok(scalar(open_tables($pool)), '<', 600, 'clients come, and the files have made room for them');
	push @clients, $connect->();
	is(scalar(grep { $clients[$_]->call('GET', key($_)) ne value($_) } 0 .. $#clients), 0, 'twice as many read');
};

is($node->stop, 0, 'the node stops');
done_testing;
