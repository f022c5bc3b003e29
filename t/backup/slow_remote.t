#!/usr/bin/perl
#
# slow_remote.t - the commands for backups while the server takes writes and the remote takes its time.
#
# Why so: a step that takes no time in other suites takes hours in use. Here a script around rclone runs a hook first,
# so the suite decides what happens during such a step. rclone keeps its own defaults.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use File::Basename qw(dirname);
use File::Path qw(make_path);
use Kvd::Test;
use Kvd::Backup;
use Kvd::ObjectStore;

my $rclone = Kvd::ObjectStore::program('rclone') or plan skip_all => 'rclone is not installed: src/tools/test_deps';
$ENV{ 'KVD_' . uc } = $Kvd::Test::SMALL{$_}
	for qw(block_cache_size memtable_size memtable_count wal_buffers metadata_size);
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $dir = test_dir();
Kvd::ObjectStore::isolate($dir);
Kvd::ObjectStore::add_remote('far', type => 'alias', remote => "$dir/far");
my $node = Kvd::Test->new('main')->init->start;
my @kvctl = (kvd_bin('kvctl'), '-p', $node->port, qw(--timeout 50s));
make_path($ENV{TMPDIR} = "$dir/tmp", "$dir/bin");
chdir $dir or die "chdir: $!\n";
spew('bin/rclone', "#!/bin/sh\n. '$dir/hook'\nexec '$rclone' \"\$@\"\n");
chmod 0755, 'bin/rclone';
$ENV{PATH} = "$dir/bin:$ENV{PATH}";

# The shell runs this before each rclone whose arguments match the pattern.
sub hook { return spew('hook', @_ ? "case \"\$*\" in $_[0]) $_[1] ;; esac\n" : '') }
sub outcome { my $r = $node->kvctl(@_); return "$r->{code} $r->{err}" }
sub backups { return scalar(() = glob 'far/kvd/backups/*/BACKUP') }

sub archived
{
	my $state = eval { slurp('far/kvd/log/STATE') } // '';
	return length $state == 56 ? unpack 'x32 Q<', $state : 0;
}

say_why('a drill beside writes and flushes');
hook('*rcat*|*move*', "@kvctl put k \$\$ >/dev/null </dev/null; @kvctl checkpoint >/dev/null </dev/null");
is(outcome(qw(backup rclone:far:kvd --drill drill)), '0 ', 'it passes');

say_why('the archive during a backup whose upload does not end');
hook('*move*/files*', 'touch held; for i in $(seq 3000); do [ -e held ] || break; sleep 0.1; done');
my $pid = start_command({ err => 'err', out => 'out' }, @kvctl,
	qw(archive rclone:far:kvd --every 300ms --backup-every 1s));
poll_until(sub { -e 'held' }, 120, sub { 'the upload: ' . slurp('err') });
my $lsn = $node->client->put(order => 'paid')->{version};
ok(poll_until(sub { archived() > $lsn }, 60, 'the archive'), 'a write is archived meanwhile');
is(backups(), 1, '... while the backup is not complete');
unlink 'held';
ok(poll_until(sub { slurp('out') ne '' }, 120, 'the backup'), 'the backup completes later');
kill 'TERM', $pid;
waitpid $pid, 0;
poll_until(sub { !(() = glob 'tmp/kvd-remote-* far/kvd/.lock-*') }, 60, 'the keepers');
hook();

say_why('files of other programs');
for my $case ([qw(rclone:far:all far/all)], [qw(local local)]) {
	my ($name, $folder) = @$case;
	my @foreign = map {"$folder/$_"} qw(backups/20260101T021500Z/db.sql backups/20260101T021500Z/LOG
		backups/20260102T021500Z/.env incoming/mail files/report);
	make_path(dirname($_)), spew($_, 'x') for @foreign;
	is(outcome('backup', $folder), '0 ', 'a backup beside them');
	my ($first) = map { dirname($_) } glob "$folder/backups/*/BACKUP";
	spew($foreign[@foreign] = "$first/note", 'x');
	outcome('backup', $folder);
	is(outcome('-q', 'backup', $name, qw(--expire 1ms)), '0 ', "--expire in $name");
	is_deeply([ grep { !-e } @foreign ], [], '... keeps them');
	is_deeply([ glob "$first/*" ], ["$first/note"], '... and removes the old backup');
}

$node->stop;
chdir '/';
done_testing;
