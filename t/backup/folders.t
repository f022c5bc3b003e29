#!/usr/bin/perl
#
# folders.t - folders of backups as they are in practice: on network mounts, with foreign files, copied, or misnamed.
#
# Why so: a folder of backups is shared with NAS software and copy tools, and its name is typed by people. Each case
# ends with a restore, or with a message that names the cause. Every moment that is printed is given back to --time.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use File::Path qw(make_path);
use POSIX qw(strftime);
use Kvd::Test;
use Kvd::Backup;
use Kvd::Preload;

my $dir = test_dir();
my $node = Kvd::Test->new('main')->init->start;
my $c = $node->client;
$c->put('a', 1);
$c->checkpoint;

sub restored_count
{
	my ($backups, @options) = @_;
	my $r = $backups->restore(@options);
	return $r->{err} if $r->{code} != 0;
	my $count = $r->{node}->start->kvctl('count')->{out};
	$r->{node}->stop;
	return $count + 0;
}

sub in_dir { return run_command('sh', '-c', 'cd "$0" && exec "$@"', $dir, @_) }

say_why('foreign names are passed over, and stay');
my $backups = Kvd::Backup->new('share');
my $share = $backups->dir;
make_path("$share/.snapshot", "$share/#recycle", "$share/\@eaDir");
is($node->kvctl('backup', $share)->{code}, 0, 'a share with the folders of a NAS counts as empty');
is($node->kvctl('archive', $share, '--once')->{code}, 0, 'archive');
my ($first) = glob "$share/backups/2*";
make_path(map {"$_/\@eaDir/backups"} $share, $first, map {"$share/$_"} qw(backups files log));
my @foreign = map { ("$share/$_/Thumbs.db", "$share/$_/README.txt") } qw(backups files log);
spew($_, 'x') for @foreign;
$c->put('b', 2);
my ($id) = $node->kvctl('backup', $share)->{out} =~ /^(\d{8}T\d{6}Z)/m;
cmp_ok($id, 'lt', strftime('%Y%m%dT%H%M%SZ', gmtime time + 60), 'the next backup has the ID of its time');
is($node->kvctl('backup', $share, '--verify')->{code}, 0, '--verify finds nothing');
for my $file ("$share/backups/$id/LOG", "$share/backups/$id/LIST") {
	rename $file, "$dir/aside" or die "$file: $!";
	like($node->kvctl('backup', $share, qw(-q --expire 1ms))->{err}, qr/before $id are kept: .*is missing/,
		'--expire fails if the backup that stays lacks a file');
	ok(-d $first, '... and keeps the one before');
	rename "$dir/aside", $file or die "$file: $!";
}
run_command('cp', '-a', $share, "$dir/lost");
unlink glob "$dir/lost/files/*.kvt";
like($node->kvctl('backup', "$dir/lost", qw(--expire 1ms))->{out}, qr/removed 1 backup /, '... unless both lack it');
like($node->kvctl('backup', $share, '--expire', '1ms')->{out}, qr/removed 1 backup /, '--expire removes the first');
is_deeply([ grep { !-e } @foreign ], [], '... and no foreign file');
is(restored_count($backups), 2, 'the newest backup is restored');

say_why('every moment that is printed can be restored');
my ($from, $until) = $node->kvctl('backup', $share, '--list', '--format', 'table')->{out} =~ /from (.+) to (.+) can/;
is(restored_count($backups, '--time', $from), 1, 'the first moment of --list');
is(restored_count($backups, '--time', $until), 2, 'the last one');
is($backups->restore('--time', $from =~ s/\.\d+//r)->{code}, 0, 'the first one without its milliseconds');
like($backups->restore('--time', '2001-01-01 00:00')->{err}, qr/from \Q$from to $until\E/, 'a refusal names the same');

say_why('a copy whose STATE is newer than its log');
is($node->kvctl('archive', $share, '--once')->{code}, 0, 'archive');
my $copy = Kvd::Backup->new('copy');
run_command('cp', '-a', $share, $copy->dir);
$c->put('c', 3);
is($node->kvctl('archive', $share, '--once')->{code}, 0, 'one more write is archived');
spew($copy->dir . '/log/STATE', slurp("$share/log/STATE"));
my $r = $node->kvctl('backup', $copy->dir, '--verify');
is($r->{code}, 2, '--verify fails');
like($r->{out}, qr/ends at position \d+, but its STATE says/, '... and says what is missing');
($until) = $node->kvctl('backup', $copy->dir, '--list', '--format', 'table')->{out} =~ / to (.+) can/;
is(restored_count($copy, '--time', $until), 2, '--list ends where the log does');
unlink glob $copy->dir . '/log/*.kvl';
is($node->kvctl('backup', $copy->dir, '--verify')->{code}, 2, 'it fails without any archived log, too');

say_why('a folder whose first backup was interrupted');
make_path("$dir/begun/backups/unfinished", "$dir/begun/files");
is($node->kvctl(@$_, 'backup', "$dir/begun", '--verify')->{code}, 2, "@$_ --verify fails") for [], ['-q'];

say_why('names that are slips');
my @kvctl = (kvd_bin('kvctl'), '-p', $node->port);
like(in_dir(@kvctl, 'backup', 'list')->{err}, qr/Did you mean kvctl backup FOLDER --list/, 'list');
like(in_dir(@kvctl, 'backup', '-')->{err}, qr/--tar -/, 'a dash');
ok(!-e "$dir/list" && !-e "$dir/-", '... make no folder');
is(in_dir(@kvctl, 'backup', $_)->{code}, 0, "$_ works for a folder that is meant") for './list', 'list';
like(in_dir(@kvctl, $_, 's3://bucket/x')->{err}, qr/only in local folders/, "$_ to a URL") for qw(backup archive);
is($node->kvctl('backup', $share, '--tar', "$dir/x.tar")->{code}, 0, 'a tar archive');
like(in_dir(kvd_bin('kvd'), '-D', 'new', '--restore', 'x.tar')->{err}, qr/unpack it/, '... has to be unpacked');
like(in_dir(kvd_bin('kvd'), '-D', 'new', '--restore', '.')->{err}, qr{did you mean ".*\./begun"}, 'one level too high');
like(in_dir(kvd_bin('kvd'), '-D', 'new', '--restore', '')->{err}, qr/empty value/, 'an empty name');
like($node->kvctl('backup', $share, '--expire', '6m')->{err}, qr/min/, '6m is not taken for minutes');
is($node->kvctl('backup', $share, '--expire', '2w')->{code}, 0, 'weeks');

say_why('after a recovery the jobs need a new folder');
$r = $backups->restore;
like($r->{out}, qr/name a new folder now/, 'the restore says so');
$r->{node}->start;
for my $job ([ 'backup', $share ], [ 'archive', $share, '--once' ]) {
	like($r->{node}->kvctl(@$job)->{err}, qr/another cluster.*name a new folder/, "... and so does $job->[0]");
}
$r->{node}->stop;

SKIP: {
	skip 'LD_PRELOAD is used as on Linux', 5 if $^O ne 'linux';
	say_why('a mount without sizes, which syncs no directory and renames nothing that is open');
	my $mount = Kvd::Backup->new('mount');
	my @mounted = (preload('poor_mount'), @kvctl);
	is(run_command(@mounted, 'backup', $mount->dir)->{err}, '', 'backup');
	$c->put('d', 4);
	is(run_command(@mounted, 'archive', $mount->dir, '--once')->{err}, '', 'archive');
	is(restored_count($mount), 4, 'both are restored');
	like(run_command(@mounted, 'restore', $mount->dir, qw(--prefix a --as z))->{err}, qr/\A.*FIFO.*--work-dir DIR\n\z/,
		'restore cannot start its server there, and names the option');
	is_deeply([ glob $mount->dir . '/restored-*' ], [], '... and leaves nothing behind');
}
$c->close;
is($node->stop, 0, 'the server ends well');
done_testing();
