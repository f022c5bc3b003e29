#!/usr/bin/perl
#
# archive.t - with archived log every moment can be restored, whatever happens to who archives; and what cannot be
# restored is said.
#
# Why so: writers note each write with its version and its time. Random moments, by position and by time, are restored
# and compared with their notes up to there. Meanwhile the archiver is killed and started again, there are backups,
# checkpoints and merges, and the log is kept no longer than it has to be. A gap has to mend itself.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use POSIX qw(strftime);
use Time::HiRes qw(sleep time);
use Kvd::Test;
use Kvd::Backup;
use Kvd::Journal;
use Kvd::Proto qw(:all);
use Kvd::Proxy;

use constant MOMENTS => $ENV{KVD_SOAK} ? 200 : 6;

seed();
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $backups = Kvd::Backup->new('repo');
my $node = Kvd::Test->new('main')->init->start;

sub archiver
{
	return start_command({ err => test_dir() . '/archive.err' }, kvd_bin('kvctl'), '-p', $node->port, 'archive',
		$backups->dir, '--every', '100ms', @_);
}

sub ended { my ($pid) = @_; kill 'KILL', $pid; waitpid $pid, 0; return }

my $journal = Kvd::Journal->start($node, 3);
for my $round (1 .. 4) {
	my ($pid, $before) = (archiver(), $journal->written);
	# Until the server knows of the archive, it keeps no log for it, and the first backup has locked the folder.
	poll_until(sub { $node->client->stats('backup')->{'backup.archived_ms'} }, 60, 'the archive to begin');
	poll_until(sub { $journal->written > $before + 200 }, 60, 'the writers');
	is($node->kvctl('checkpoint', $round == 2 ? '--compact' : ())->{code}, 0, 'tables');
	is($node->kvctl('backup', $backups->dir)->{code}, 0, 'a backup beside it') if $round == 3;
	sleep rand 0.3;
	ended($pid);
}
$journal->stop;
is($node->kvctl('archive', $backups->dir, '--once')->{code}, 0, 'the rest');
my @notes = @{ $journal->notes };
my $r = $node->kvctl('backup', $backups->dir, '--list', '--format', 'table');
is(scalar(() = $r->{out} =~ /^every moment from/mg), 1, 'there is no gap') or diag $r->{out};
like($node->kvctl('backup', $backups->dir, '--verify')->{out}, qr/every byte is as it was written/, 'all is whole');

sub compare
{
	my ($restored, $what) = @_;
	is($restored->{code}, 0, "restore $what") or diag $restored->{err};
	my $new = $restored->{node}->start;
	is_deeply(Kvd::Journal->contents($new), $journal->state_at($restored->{position}), '... is what was there');
	$new->stop;
	return;
}

# The first backup may have been made after the first writes.
my ($first) = $node->kvctl('backup', $backups->dir, '--list')->{out} =~ /\A\S+\t\S+\t(\d+)/;
my @since = grep { $_->[0] > $first } @notes;
say_why('random moments by position');
for (1 .. MOMENTS) {
	my $lsn = $since[ rand @since ][0] + int rand 2;
	$r = $backups->restore('--lsn', $lsn);
	is(scalar(grep { $_->[0] < $r->{position} && $_->[0] >= $lsn } @notes), 0, 'nothing from there on');
	is(scalar(grep { $_->[0] >= $r->{position} && $_->[0] < $lsn } @notes), 0, 'nothing before it is left out');
	compare($r, "--lsn $lsn");
}
say_why('random moments by time: the log has the clock of the server, which is that of the writers here');
for (1 .. MOMENTS / 2) {
	my $t = $since[ rand @since ][4] + rand 0.01;
	my $text = strftime('%Y-%m-%dT%H:%M:%S', gmtime $t) . sprintf '.%03dZ', int(($t - int $t) * 1000);
	$r = $backups->restore('--time', $text);
	compare($r, "--time $text");
	is(scalar(grep { $_->[4] < $t - 0.1 && $_->[0] >= $r->{position} } @notes), 0, 'all from before is there');
	is(scalar(grep { $_->[3] > $t + 0.1 && $_->[0] < $r->{position} } @notes), 0, 'what came later is not');
}
compare($backups->restore, 'of the newest moment');

say_why('moments that are not there');
for my $text ('2001-01-01 00:00', '2099-01-01 00:00') {
	$r = $backups->restore('--time', $text);
	is($r->{code}, 1, "$text is refused");
	like($r->{err}, qr/every moment from 20\S+ \S+ \S+ to 20/, '... and it says what can be restored');
}
like($backups->restore('--time', 'yesterday')->{err}, qr/is not a valid time: write/, 'a time that is none');

say_why('a gap: the server has let go of the log, although a client that was forgotten still reads it');
$journal = Kvd::Journal->start($node, 1, large => 400_000);
poll_until(sub { $journal->written > 400 }, 60, 'the writer');
$journal->stop;
$node->client->put("pad-$_", 'x' x 1_000_000) for 1 .. 6;
is($node->kvctl('checkpoint')->{code}, 0, 'tables');
$node->append_conf(wal_keep_max => '4MB', history_max_size => '1MB');
$node->restart; # the log goes when tables have it: some of it at once, the rest when files are made
my $forgotten = $node->client;
my $hello = $forgotten->call($CMD{HELLO}, hello_payload());
my $no_node = substr($hello->{payload}, 32, 16) . "\0" x 8;
my ($position, $term) = $node->kvctl('stats', 'log.commit')->{out} =~ /(\d+)$/m ? ($1, 2) : die 'no position';
$r = $forgotten->call($NODE_CMD{LOG_READ}, $no_node . pack 'Q<Q<VV', $position, $term, 1000, 0);
is($r->{status}, 'OK', 'it reads');
$r = poll_until(sub {
	$node->client->put('pad', 'x' x 1_000_000);
	$node->kvctl('checkpoint');
	my ($oldest) = sort glob $node->dir . '/wal/*.kvw';
	return hex(($oldest =~ /(\w+)\.kvw/)[0]) * (1 << 20) > $position + (1 << 20);
}, 60, 'the log to go');
$r = $node->kvctl('archive', $backups->dir, '--once');
is($r->{code}, 0, 'archive') or diag $r->{err};
like($r->{err}, qr/the archive has a gap/, '... says that there is a gap');
$r = $node->kvctl('backup', $backups->dir, '--list', '--format', 'table');
is(scalar(() = $r->{out} =~ /^every moment from/mg), 2, '... and so does the list') or diag $r->{out};
is($backups->restore->{code}, 0, 'the newest moment can be restored');
is($backups->restore('--lsn', $since[ @since / 2 ][0])->{code}, 0, 'and one before the gap');
like($backups->restore('--lsn', 8)->{err}, qr/log position 8 cannot be restored\. What can: every log position /,
	'who names a position that is not there is told positions');

say_why('an archive that is away for a while finds the log that it needs, on a server that keeps none by itself');
my $from = sub { return ($node->kvctl('stats', 'backup.log_from')->{out} =~ /(\d+)$/m)[0] };
my $end = $node->kvctl('stats', 'log.commit')->{out} =~ /(\d+)$/m ? $1 : die 'no position';
poll_until(sub { $from->() > $notes[-1][0] + (1 << 20) }, 60, 'the server to know of the archive');
$node->client->put("away-$_", 'x' x 1_000_000) for 1 .. 3;
is($node->kvctl('checkpoint')->{code}, 0, 'tables');
$node->restart;
$r = $node->kvctl('archive', $backups->dir, '--once');
is($r->{code}, 0, 'archive') or diag $r->{err};
is($r->{err}, '', '... without a gap');
ok(poll_until(sub { $node->kvctl('stats', 'backup')->{out} =~ /^backup.archived_ms\t\d{13}\nbackup.last_ms\t\d{13}$/m },
	60), 'the server tells how old backup and archive are');

my $running = archiver();
for my $round (1, 2) {
	$end = $node->client->stats->{'log.commit'};
	$node->client->put("held-$round", 'x' x 1_000_000);
	# Without regard to the bytes, the hold would move once a minute.
	ok(eval { poll_until(sub { $from->() > $end }, 50) }, "log that a running archive has copied is released ($round)");
}
ended($running);

say_why('expiry keeps the newest backup, and what it needs');
my $list = sub { return $node->kvctl('backup', $backups->dir, '--list')->{out} };
my $before = $list->();
$r = $node->kvctl('backup', $backups->dir, '--expire', '14');
like($r->{err}, qr/expected an age with its unit/, 'a forgotten unit does not mean milliseconds');
is($list->(), $before, '... all backups are there');
$r = $node->kvctl('backup', $backups->dir . '-wrong', '--expire', '14d');
like($r->{err}, qr/there is no folder/, 'a wrong name');
ok(!-e $backups->dir . '-wrong', '... does not become a folder');
$r = $node->kvctl('backup', $backups->dir, '--expire', '1ms');
is($r->{code}, 0, 'expire') or diag $r->{err};
is(scalar(() = glob $backups->dir . '/backups/2*'), 1, 'one backup is left');
like($r->{out}, qr/^before: every moment.*^removed \d backups.*^now:    every moment/ms, 'it says what it did');
is($node->kvctl('backup', $backups->dir, '--verify')->{code}, 0, 'what is left is whole');
is($backups->restore->{code}, 0, '... and can be restored');

say_why('damage in the archived log');
is($node->kvctl('put', 'last', 'x')->{code}, 0, 'a write');
is($node->kvctl('archive', $backups->dir, '--once')->{code}, 0, 'archived');
my ($file) = reverse sort glob $backups->dir . '/log/*.kvl';
my $bytes = slurp($file);
substr($bytes, length($bytes) - 20, 1) ^= "\x10";
spew($file, $bytes);
$r = $node->kvctl('backup', $backups->dir, '--verify');
is($r->{code}, 2, 'verify finds it');
like($r->{out}, qr/\.kvl" is damaged/, '... and names the file');
like($backups->restore->{err}, qr/\.kvl" is damaged/, 'the newest moment is refused');
is($node->stop, 0, 'the server ends well');

say_why('A report that has timed out is repeated in the next round, and not after a minute.');
$node = Kvd::Test->new('reported')->init->start;
$backups = Kvd::Backup->new('reported_repo');
is($node->kvctl('backup', $backups->dir)->{code}, 0, 'a backup');
my $proxy = Kvd::Proxy->start(node => '127.0.0.1:' . $node->port);
$proxy->set('node', gate => "ask $NODE_CMD{HOLD} -");
my $said = test_dir() . '/reported.err';
my $reporter = start_command({ err => $said }, kvd_bin('kvctl'), '-p', $proxy->port('node'), 'archive', $backups->dir,
	qw(--every 100ms));
poll_until(sub { $proxy->at_gate && slurp($said) =~ /warning/ }, 60, 'the timeout');
note slurp($said);
$proxy->cut;
$proxy->heal;
ok(eval { poll_until(sub { $node->client->stats('backup')->{'backup.archived_ms'} }, 30, 'the report'); 1 },
	'the server learns of the archive');
ended($reporter);
$node->stop;
done_testing();
