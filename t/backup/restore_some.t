#!/usr/bin/perl
#
# restore_some.t - a backup is tried by restoring it, and a few keys come back into a server that goes on.
#
# Why so: a drill says "the same" only if it is: the hash that the server tells of its contents is compared with that of
# what was restored, so one changed byte in between has to be found. Keys that are brought back must not mix with those
# that are there.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use File::Path qw(remove_tree);
use POSIX qw(strftime);
use Time::HiRes qw(sleep time);
use Kvd::Test;
use Kvd::Backup;

use constant FLIP_STEP => $ENV{KVD_SOAK} ? 13 : 997;

seed();
# For the copies that kvctl makes and starts.
$ENV{ 'KVD_' . uc } = $Kvd::Test::SMALL{$_}
	for qw(block_cache_size memtable_size memtable_count wal_buffers metadata_size);
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $backups = Kvd::Backup->new('repo');
my $node = Kvd::Test->new('main')->init->start;
my $copy = test_dir() . '/copy';
my $c = $node->client;
$c->put("app:$_", "old $_") for 1 .. 300;
$c->put("other:$_", $_) for 1 .. 20;
is($c->put('app:ttl', 'x', ttl => 3_600_000)->{status}, 'OK', 'one with a TTL');

say_why('a drill');
my $r = $node->kvctl('backup', $backups->dir, '--drill', $copy, '--format', 'table');
is($r->{code}, 0, 'drill') or diag $r->{err};
like($r->{out}, qr/exactly what the server has/, '... says that it is the same');
ok(!-e $copy, '... and leaves no copy');
like($node->kvctl('backup', $backups->dir, '--drill', test_dir())->{err}, qr/directory that does not exist/,
	'never in a directory that is there');

say_why('a mistake, and the keys as they were before it');
is($node->kvctl('archive', $backups->dir, '--once')->{code}, 0, 'archive');
sleep 0.3; # a moment between the two
my $before = time;
sleep 0.3;
is($node->kvctl('del', '--prefix', 'app:')->{code}, 0, 'all are deleted');
is($c->put('app:1', 'new')->{status}, 'OK', 'one is written anew');
is($node->kvctl('archive', $backups->dir, '--once')->{code}, 0, 'archive');
my $seconds = strftime('%Y-%m-%dT%H:%M:%S', gmtime $before);
my @then = ('--time', $seconds . sprintf '.%03dZ', int(($before - int $before) * 1000));
$r = $node->kvctl('restore', $backups->dir, '--prefix', 'app:', @then);
is($r->{code}, 2, 'not among keys that are there');
like($r->{err}, qr/--as PREFIX.*--replace/, '... and it says what to do');
$r = $node->kvctl('restore', $backups->dir, '--prefix', 'app:', '--as', 'old:app:', @then);
is($r->{code}, 0, 'beside them') or diag $r->{err};
is($r->{out}, "301\n", '... says how many');
is($c->get('old:app:300')->{value}, 'old 300', '... as they were');
is($c->get('app:1')->{value}, 'new', '... and what was there is as it was');
cmp_ok($c->get('old:app:ttl')->{ttl}, '>', 3_000_000, 'the TTL goes on');
$r = $node->kvctl('restore', $backups->dir, qw(--prefix app: --replace --format table), @then);
is($r->{out}, "OK (301 restored)\n", 'people are told what the number means');
is($r->{code}, 0, 'in their place') or diag $r->{err};
is($c->get('app:1')->{value}, 'old 1', '... as they were');
is($node->kvctl('count')->{out}, 2 * 301 + 20 . "\n", 'nothing else has changed');
$r = $node->kvctl('restore', $backups->dir, '--prefix', 'none:', '--as', 'app:', '--replace', @then);
is($r->{code}, 1, 'a prefix that the backup has no key of');
is($c->get('app:1')->{value}, 'old 1', '... deletes nothing');
$r = $node->kvctl('restore', $backups->dir, '--prefix', 'app:', '--as', '', '--replace');
is($r->{code}, 2, 'an empty --as with --replace is refused');
is($node->kvctl('count')->{out}, 2 * 301 + 20 . "\n", '... and deletes nothing');
like($backups->restore('--backup', '')->{err}, qr/empty value follows --backup/, 'an empty ID names no backup');
is_deeply([ glob $backups->dir . '/restored*' ], [], 'no copy is left');
like($node->kvctl('restore', $backups->dir)->{err}, qr/kvd -D NEW --restore/, 'everything: another command');

say_why('the newest backup as a tar archive');
my $tar = test_dir() . '/backup.tar';
is($node->kvctl('backup', $backups->dir, '--tar', $tar)->{code}, 0, 'to a file');
is(run_command('sh', '-c', '"$0" backup "$1" --tar - | cmp - "$2"', kvd_bin('kvctl'), $backups->dir, $tar)->{code}, 0,
	'... and the same to standard output');
my $unpacked = Kvd::Backup->new('unpacked');
mkdir $unpacked->dir or die "mkdir: $!\n";
is(run_command('tar', '-xf', $tar, '-C', $unpacked->dir)->{code}, 0, 'unpacked');
is($unpacked->restore->{code}, 0, '... it can be restored');

say_why('every byte of the folder counts: one that has changed is found, wherever it is, and restored never');
# Refused, or nothing that the restored server has comes from there, such as an older backup.
sub restored_hash
{
	remove_tree($copy);
	$r = run_command(kvd_bin('kvd'), '-D', $copy, '--restore', $backups->dir, '--hash');
	return $r->{code} == 1 ? 'refused' : $r->{out} =~ /hash (\S+)/ ? $1 : "code $r->{code}";
}
my $whole = restored_hash();
like($whole, qr/\A[0-9a-f]{16},\z/, 'the hash of the contents');
my (@missed, @restored, $flipped);
for my $file (grep { -f && -s } map { glob $backups->dir . "/$_" } 'backups/*/*', 'files/*', 'log/*') {
	my $bytes = slurp($file);
	for (my $at = int rand FLIP_STEP; $at < length $bytes; $at += FLIP_STEP) {
		my $changed = $bytes;
		substr($changed, $at, 1) ^= chr(1 << int rand 8);
		spew($file, $changed);
		push @missed, "$file at $at" if run_command(kvd_bin('kvctl'), 'backup', $backups->dir, '--verify')->{code} != 2;
		my $hash = restored_hash();
		push @restored, "$file at $at: $hash" if $hash ne 'refused' && $hash ne $whole;
		$flipped++;
	}
	spew($file, $bytes);
}
is_deeply(\@missed, [], "all of $flipped were found");
is_deeply(\@restored, [], '... and none was restored');
is(run_command(kvd_bin('kvctl'), 'backup', $backups->dir, '--verify')->{code}, 0, 'as it was, all is well');
$c->close;
is($node->stop, 0, 'the server ends well');
done_testing();
