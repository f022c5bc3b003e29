#!/usr/bin/perl
#
# archive_boundaries.t - an archive that keeps up with its server goes on at the next file and at the next backup.
#
# Why so: under a burst each round has more to fetch after a boundary. Here each write is archived before the next one
# is made, so the boundary is the end of a round, as it is at an ordinary rate.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use POSIX qw(WNOHANG);
use Kvd::Test;
use Kvd::Backup;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $backups = Kvd::Backup->new('repo');
my $node = Kvd::Test->new('main')->init->start;
my $client = $node->client;
my $errors = test_dir() . '/archive.err';
my $pid = start_command({ err => $errors, out => test_dir() . '/archive.out' },
	kvd_bin('kvctl'), '-p', $node->port, qw(--timeout 50s archive), $backups->dir, qw(--every 20ms --backup-every 2s));

sub log_files { my @files = glob $backups->dir . '/log/*.kvl'; return @files }
sub archived { my $bytes = 0; $bytes += -s for log_files(); return $bytes }
sub backup_count { return scalar(() = $node->kvctl('backup', $backups->dir, '--list')->{out} =~ /\n/g) }

sub await
{
	my ($condition, $what) = @_;
	my $alive = sub { waitpid($pid, WNOHANG) == 0 or die 'the archive has ended: ' . slurp($errors) };
	return poll_until(sub { $alive->() && $condition->() }, 60, $what);
}

sub write_archived
{
	my ($key, $value) = @_;
	my $before = archived();
	$client->put($key, $value)->{status} eq 'OK' or die "cannot write $key\n";
	await(sub { archived() >= $before + length $value }, "the archive of $key");
	return;
}

await(sub { log_files() > 0 }, 'the first file');
write_archived("key$_", chr(64 + $_) x 600_000) for 1 .. 30;
is(scalar(log_files()), 2, 'the archive has begun its second file');
my $count = backup_count();
await(sub { backup_count() > $count }, 'the next backup');
write_archived(last => 'x' x 1000);
kill 'TERM', $pid;
waitpid $pid, 0;
is(slurp($errors), '', 'it had nothing to report');

is($node->kvctl('archive', $backups->dir, '--once')->{code}, 0, 'another run goes on in that file');
is($node->kvctl('backup', $backups->dir, '--verify')->{code}, 0, 'the folder is whole');
my $restored = $backups->restore->{node}->start;
is($restored->kvctl('count')->{out}, "31\n", 'a restore has all keys');

say_why('a file is missing behind the newest backup, and a later one is there');
my (undef, @later) = sort glob $backups->dir . '/backups/2*';
run_command('rm', '-r', @later, (log_files())[0]);
my $missing = qr/ends at position \d+, .* a file is missing/;
my $r = $node->kvctl('backup', $backups->dir, '--verify');
like("$r->{code} $r->{out}", qr/\A2 .*$missing/, '--verify fails');
like($backups->restore->{err}, qr/warning: .*$missing/, 'kvd --restore warns');
$ENV{ 'KVD_' . uc } = $Kvd::Test::SMALL{$_} for qw(block_cache_size memtable_size wal_buffers metadata_size);
like($node->kvctl('restore', $backups->dir, qw(--prefix key --as old))->{err}, qr/warning: .*$missing/,
	'so does kvctl restore');
like($node->kvctl('archive', $backups->dir, '--once')->{err}, qr/warning: .*$missing/, 'the archive notices it');
is($node->kvctl('backup', $backups->dir, '--verify')->{code}, 0, '... and bridges the gap with a new backup');

say_why('the archive ends at the first byte that it writes into a new file');
my $cut = Kvd::Backup->new('cut')->dir;
is($node->kvctl('backup', $cut)->{code}, 0, 'a backup');
run_command('sh', '-c', 'ulimit -c 0; ulimit -f 0; "$@"', 'sh', kvd_bin('kvctl'), '-p', $node->port, 'archive', $cut,
	'--once');
is(scalar(grep {-z} glob "$cut/log/*.kvl*"), 1, 'it leaves an empty file');
is($node->kvctl('backup', $cut, '--verify')->{code}, 0, '... which is no damage');
$r = $node->kvctl('archive', $cut, '--once');
is("$r->{code} $r->{err}", '0 ', 'the next run has nothing to report');
$_->stop for $restored, $node;
done_testing();
