#!/usr/bin/perl
#
# backup.t - a backup of a running server holds exactly what was written up to its position, whatever is
# interrupted; what is damaged is refused.
#
# Why so: a backup is worth what comes back. Writers note every write with its version, so what is restored is compared
# with their notes up to the backup's position: keys, values and versions. Kills come at random moments of the copy and
# of the restore: afterwards there is a whole backup or none, a whole server or one that refuses to start.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Time::HiRes qw(sleep);
use Kvd::Test;
use Kvd::Backup;
use Kvd::Journal;

use constant KILLS => $ENV{KVD_SOAK} ? 60 : 5;

seed();
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $backups = Kvd::Backup->new('repo');
my $repo = $backups->dir;
my $node = Kvd::Test->new('main')->init(blob_threshold => '16kB')->start;

# { backup, position, ... } as kvctl prints it.
sub back_up
{
	my (@options) = @_;
	my $r = $node->kvctl('backup', $repo, @options, '--format', 'csv');
	is($r->{code}, 0, "backup @options") or diag $r->{err};
	my ($names, $values) = map { [ split /,/ ] } split /\r?\n/, $r->{out};
	my %b;
	@b{@$names} = @$values;
	return \%b;
}

sub whole_backups { return map { m{([^/]+)/BACKUP\z} } glob "$repo/backups/2*/BACKUP" }

say_why('a server without any data has a backup, too');
back_up();
my $r = $backups->restore;
my $empty = $r->{node};
is($r->{code}, 0, 'restore of an empty one') or diag $r->{err};
is($empty->start->kvctl('count')->{out}, "0\n", 'it is empty');
$empty->stop;

say_why('under load: what comes back is what was written up to the position of the backup');
my $journal = Kvd::Journal->start($node, 3);
my @backups;
for my $round (1 .. 3) {
	my $before = $journal->written;
	poll_until(sub { $journal->written > $before + 300 }, 60, 'the writers');
	is($node->kvctl('checkpoint')->{code}, 0, 'tables') if $round == 2;
	push @backups, back_up();
}
$journal->stop;
is(scalar whole_backups(), 4, 'four backups');
for my $b (@backups) {
	my $said = $backups->restore('--backup', $b->{backup});
	my $new = $said->{node};
	is($said->{code}, 0, "restore of $b->{backup}") or diag $said->{err};
	like($said->{out}, qr/kvctl start -D /, 'it says what comes next');
	$new->start;
	is_deeply(Kvd::Journal->contents($new), $journal->state_at($b->{position}), '... has what was written up to there');
	my $c = $new->client;
	# The restore cannot know what was written after the newest backup, so the jump is counted from there.
	cmp_ok($c->put('new', 'x')->{version}, '>', $backups[-1]{position} + 2**40, 'new versions are far above');
	is($c->put('w1-000', 'x', stamp => [ $journal->notes->[-1][0], 1, 0 ])->{status}, 'SESSION_EXPIRED',
		'a session of the lost future is unknown');
	$c->close;
	is($new->stop, 0, 'stopped');
	is(run_command(kvd_bin('kvd'), '-D', $new->dir, '--check')->{code}, 0, 'its files are whole');
	$new->start; # what it has does not depend on the first start
	is($new->kvctl('get', 'new')->{out}, 'x', 'a restart keeps it');
	$new->stop;
}

say_why('what has not changed is not copied again; a restored server is another cluster');
is($node->kvctl('checkpoint')->{code}, 0, 'tables');
back_up();
my $again = back_up();
is($again->{new_files}, 0, 'no new file');
my $copy = $backups->restore->{node};
$copy->start;
$r = $copy->kvctl('backup', $repo);
is($r->{code}, 2, 'its backups do not go where those of the old one are') or diag $r->{out};
like($r->{err}, qr/of another cluster/, '... and it says why');
$copy->stop;

say_why('killed at any moment of the copy: the next one goes on, and no half backup is there');
my $c = $node->client;
$c->put("big-$_", join '', map { chr 32 + rand 90 } 1 .. 100_000) for 1 .. 20;
is($node->kvctl('checkpoint')->{code}, 0, 'tables with 2 MB');
my $whole = whole_backups();
for (1 .. KILLS) {
	my $pid = start_command({}, kvd_bin('kvctl'), '-p', $node->port, 'backup', $repo, '--rate', '4MB');
	sleep rand 0.5;
	kill 'KILL', $pid;
	waitpid $pid, 0;
	my $ended = $? == 0;
	my $added = whole_backups() - $whole;
	# The kill may come after the backup has got its name and before kvctl ends.
	ok($added == 1 || $added == 0 && !$ended, 'a backup that ends well is there; a killed one may be');
	$whole += $added;
}
is(scalar(() = glob "$repo/backups/2*"), $whole, 'only whole backups have a name');
is($node->kvctl('backup', $repo, '--verify')->{code}, 0, '... and all their bytes are right');
my $last = back_up();
is($c->get('big-7')->{status}, 'OK', 'the server serves');

say_why('no room for the backup: it says so, and is not there');
$c->put('big-21', 'y' x 1_000_000);
is($node->kvctl('checkpoint')->{code}, 0, 'a new table');
$r = run_command('sh', '-c', 'ulimit -f 100; exec "$@"', 'sh', kvd_bin('kvctl'), '-p', $node->port, 'backup', $repo);
isnt($r->{code}, 0, 'a file cannot grow');
like($r->{err}, qr/too large|space/i, '... and it says so');
is(scalar whole_backups(), $whole + 1, '... and no backup has come');
$last = back_up();

say_why('killed at any moment of the restore: the same command again, and nothing starts before that');
for (1 .. KILLS) {
	my ($new, @command) = $backups->command;
	my $pid = start_command({}, @command);
	sleep rand 0.4;
	kill 'KILL', $pid;
	waitpid $pid, 0;
	if (!-e $new->dir . '/kvd.control') {
		if (-e $new->dir . '/kvd.restore') {
			my $start = $new->start(fails => 1);
			like($start->{out}, qr/restore into this directory was interrupted/, 'a start is refused');
		}
		poll_until(sub { $r = run_command(@command); $r->{err} !~ /running/ }, 30, 'its children to end');
		is($r->{code}, 0, 'the same command again') or diag $r->{err};
	}
	$new->start;
	is($new->kvctl('get', 'big-7')->{out}, $c->get('big-7')->{value}, 'all is there');
	$new->stop;
}

say_why('damage is found, and leaves no server that lacks data');
sub flip
{
	my ($path, $at) = @_;
	open my $f, '+<', $path or die "$path: $!\n";
	seek $f, $at, 0;
	read $f, my $byte, 1;
	seek $f, $at, 0;
	print $f chr(ord($byte) ^ 1 << int rand 8);
	close $f or die "$path: $!\n";
	return sub { spew($path, substr(slurp($path), 0, $at) . $byte . substr slurp($path), $at + 1) };
}
my $dir = "$repo/backups/$last->{backup}";
my ($table) = sort { -s $a <=> -s $b } glob "$repo/files/*.kvt";
for my $file ("$dir/BACKUP", "$dir/LIST", "$dir/LOG", $table) {
	my $undo = flip($file, int rand -s $file);
	my $said = $backups->restore;
	is($said->{code}, 1, "refused: a byte of $file is wrong");
	like($said->{err}, qr/damaged/, '... and it says so');
	my $new = $said->{node}->dir;
	is_deeply([ grep { -f && !m{/kvd\.(?:conf|lock|restore)\z} } glob "$new/* $new/*/*" ], [],
		'... and nothing that was written is left');
	$undo->();
	next if $file ne $table; # what is small is looked at first
	like($said->{node}->start(fails => 1)->{out}, qr/was interrupted or refused/, '... and no server starts there');
	is(run_command(kvd_bin('kvd'), '-D', $new, '--restore', $repo)->{code}, 0, 'a whole backup may follow');
}
rename $table, "$table.gone" or die "rename: $!\n";
$r = $backups->restore;
like($r->{err}, qr/is missing/, 'a missing file is named');
rename "$table.gone", $table or die "rename: $!\n";
$r = $backups->restore('--backup', 'nonsense');
like($r->{err}, qr/has no backup "nonsense"/, 'an unknown backup');
$r = run_command(kvd_bin('kvd'), '-D', $node->dir, '--restore', $repo);
like($r->{err}, qr/is a data directory already/, 'never over a data directory');
is($r->{out}, '', '... and it does not read the whole backup before it says so');
$r = $node->kvctl('backup', $node->dir);
like($r->{err}, qr/is not empty/, 'never into a folder with other things');
$c->close;
is($node->stop, 0, 'the server ends well');
done_testing();
