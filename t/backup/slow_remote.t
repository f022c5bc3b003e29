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
use Kvd::Clocks;
use Kvd::ObjectStore;

my $rclone = Kvd::ObjectStore::program('rclone') or plan skip_all => 'rclone is not installed: make test-deps';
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
ok(poll_until(sub { archived() > $lsn }, 200, 'the archive'), 'a write is archived meanwhile');
is(backups(), 1, '... while the backup is not complete');
unlink 'held';
ok(poll_until(sub { slurp('out') ne '' }, 120, 'the backup'), 'the backup completes later');
kill 'TERM', $pid;
waitpid $pid, 0;
poll_until(sub { !(() = glob 'tmp/kvd-remote-* far/kvd/.lock-*') }, 60, 'the keepers');
hook();

say_why('a reader meets the archive between the deletion of a file and the rename of its successor');
my $newest = (glob 'far/kvd/log/*.kvl')[-1];
hook("*' copy '*", "[ ! -e $newest ] || mv $newest $newest.next");
is(outcome(qw(backup rclone:far:kvd --verify)), '0 ', '--verify finds the file');
hook();

say_why('a lock that names no time');
spew(my $lock = 'far/kvd/.lock-backup-0badf00d-7', '');
like(outcome(qw(backup rclone:far:kvd --expire 1d)), qr/^2 .*process 7 .* is working/, 'a new one applies');
utime time - 301, time - 301, $lock;
is(outcome(qw(-q backup rclone:far:kvd --expire 1d)), '0 ', 'an old one has lapsed');

SKIP: {
	skip 'the clocks need Linux', 2 if $^O ne 'linux';
	say_why('a store that refuses connections, while rclone would retry for minutes');
	my $clocks = Kvd::Clocks->new;
	$lsn = $node->client->put(order => 'sent')->{version};
	$pid = start_command({ err => 'outage' }, $clocks->under, @kvctl, qw(archive rclone:far:kvd --every 300ms));
	poll_until(sub { archived() > $lsn }, 120, 'the archive');
	Kvd::ObjectStore::add_remote('down', type => 'webdav', url => 'http://127.0.0.1:' . keep_port());
	hook('*copyto*|*lsf*', 'touch down; export RCLONE_CONFIG_FAR_REMOTE=down:');
	poll_until(sub { -e 'down' }, 60, 'the next round');
	$clocks->jump(25);
	ok(poll_until(sub { slurp('outage') =~ $_ }, 60, sub { slurp('outage') }), 'the archive warns')
		for qr/warning: the newest writes are not archived yet/, qr/warning: rclone is still trying .* refused/;
	kill 'KILL', $pid;
	waitpid $pid, 0;
	poll_until(sub { !(() = glob 'far/kvd/.lock-*') }, 60, 'the keeper');
}

say_why('secrets in a connection string');
hook('*', 'echo "$*" >>shown; cat /proc/$PPID/cmdline >>shown 2>/dev/null');
my ($secret, $wrong) = map { run_command($rclone, 'obscure', $_)->{out} =~ s/\n//r } qw(right wrong);
my $crypt = "rclone::crypt,remote='far:it''s',password=$secret:kvd";
my @runs = ((map { $node->kvctl('backup', $crypt, @$_, qw(--format table)) } [], ['--list']),
	Kvd::Backup->at($crypt)->restore);
is_deeply([ map {"$_->{code} $_->{err}"} @runs ], [ ('0 ') x 3 ], 'backup, --list and a restore work');
ok(-d "far/it's", '... with a quoted value');
like(outcome('backup', $crypt =~ s/\Q$secret/$wrong/r, '--list'), qr/password=\*\*\*:kvd".*check its passwords/,
	'a wrong password gets a hint');
push @runs, map { ($node->kvctl('backup', $_, '--list'), Kvd::Backup->at($_)->restore) } $crypt =~ s/rclone://r,
	$crypt =~ s/:kvd//r, $crypt =~ s/'//gr, $crypt =~ s/:crypt/unknown/r, "https://me:$secret\@127.0.0.1/kvd";
unlike(join('', map { @$_{qw(out err)} } @runs), qr/\Q$secret/, 'no message shows the password');
unlike(slurp('shown'), qr/\Q$secret/, '... nor does ps');
hook();
{
	local $ENV{RCLONE_LOG_FILE} = 'rclone.log';
	like(outcome(qw(backup rclone:unknown:x --list)), qr/config file/, 'RCLONE_LOG_FILE does not hide the cause');
	like(slurp('rclone.log'), qr/config file/, '... and gets it, too');
}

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
