#!/usr/bin/perl
#
# sets.t - backups of shards are restored as one set, by the map of their moment.
#
# Why so: each shard is restored by a command of its own, so nothing but the folder makes the results fit together.
# The test restores every shard apart and collects the keys of all: each key has to be there once, with its value.
# Every refusal's advice is followed.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Digest::SHA qw(sha256_hex);
use File::Path qw(make_path remove_tree);
use Text::ParseWords qw(shellwords);
use Kvd::Test;
use Kvd::Backup;
use Kvd::Shards;

$ENV{ 'KVD_' . uc } = $Kvd::Test::SMALL{$_}
	for qw(block_cache_size memtable_size memtable_count wal_buffers metadata_size);
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $dir = test_dir();
my $shards = Kvd::Shards->new(2)->start;
my ($home, $other) = $shards->nodes;
my @keys = map { sprintf 'k%02d', $_ } 1 .. 40;

sub kvctl
{
	my $r = $home->kvctl(@_);
	die "kvctl @_: $r->{code} $r->{err}" if $r->{code} != 0;
	return $r->{out};
}

# Gives the keys this value; returns the lines that a scan then shows.
sub write_all
{
	my ($value, @some) = @_;
	my $text = join '', map {"$_\t$value\n"} @some ? @some : @keys;
	spew("$dir/load", $text);
	kvctl('load', "$dir/load");
	return $text;
}

sub move
{
	my ($to, $slots) = @_;
	kvctl('shard', 'move', $to, $slots);
	Kvd::Shards::wait_moves($home);
	return;
}

sub flush_log { for (1, 2) { kvctl('put', 'other', $_); $_->client->checkpoint for $shards->nodes } return }

# The keys of these folders together, or the first refusal.
sub restored
{
	my ($folders, @options) = @_;
	my @lines;
	for my $folder (@$folders) {
		my $r = Kvd::Backup->new($folder)->restore('--apart', @options);
		return $r->{err} if $r->{code} != 0;
		push @lines, split /^/, $r->{node}->start->kvctl(qw(scan k --format tsv))->{out};
		$r->{node}->stop;
	}
	return join '', sort @lines;
}

# What kvctl restore brings, or its refusal.
sub brought
{
	my ($folder, @options) = @_;
	my $r = $home->kvctl('restore', "$dir/$folder", qw(--prefix k --as r:k --replace), @options);
	return $r->{code} != 0 ? $r->{err} : join '', sort map { s/^r://r } split /^/, kvctl(qw(scan r: --format tsv));
}

sub advice { return $_[0] =~ /(--time '[^']+'|--backup \d\w+)/ ? shellwords($1) : die "no advice: $_[0]" }
sub copy { run_command('cp', '-a', "$dir/$_[0]", "$dir/$_[1]"); return }

# As the releases without sets have written it.
sub as_before_sets
{
	my ($folder) = @_;
	remove_tree(glob "$dir/$folder/*/sets");
	for my $file (glob "$dir/$folder/*/backups/*/BACKUP") {
		my $text = slurp($file) =~ s/^(?:shard|sum)\t.*\n//mgr;
		spew($file, $text . "sum\t" . sha256_hex($text) . "\n");
	}
	return;
}

say_why('a backup right after a move');
my $first = write_all('first');
my $quiet = time + 1;
poll_until(sub { time > $quiet }, 60, 'a whole second after the writes');
kvctl('archive', "$dir/soon", '--once');
move('b', '0-2047');
my ($id, $same) = kvctl('backup', "$dir/bk") =~ /^(\d{8}T\d{6}Z)/mg;
kvctl('archive', "$dir/soon", '--once');
is(restored([qw(soon/a soon/b)], '--time', "\@$quiet.999"), $first, 'a moment before the first set and a move');
is($same, $id, 'the backups of both shards have one ID');
is(restored([qw(bk/a bk/b)]), $first, 'it is restored');
like(Kvd::Backup->new('bk/a')->restore->{out}, qr/leave the others as they are\n.*with the same options: a b\n/,
	'... as a set');
my @listed = kvctl('backup', "$dir/bk", qw(--list --format table)) =~ /from (.+) to (.+) can/g;
is(Kvd::Backup->new("bk/$_")->restore('--time', $listed[0])->{code}, 0, 'the first moment of --list') for qw(a b);
for my $moment (@listed[ -2, -1 ]) {
	is(restored([qw(bk/a bk/b)], '--time', $moment), $first, 'a moment that --list names is restored');
}
make_path("$dir/unpacked/a");
kvctl('backup', "$dir/bk/a", '--tar', "$dir/a.tar");
run_command('tar', '-xf', "$dir/a.tar", '-C', "$dir/unpacked/a");
is(restored([qw(unpacked/a bk/b)]), $first, 'a tar archive has its set');

say_why('a backup that fails half way');
move('b', '2048-4095');
flush_log();
$other->stop;
my $r = run_command(kvd_bin('kvctl'), '-p', $home->port, '--timeout', '1s', 'backup', "$dir/bk");
is($r->{code}, 3, 'shard b is down');
like($r->{err}, qr/a restore takes the set before/, '... and kvctl says what that means');
run_command(kvd_bin('kvctl'), '-p', $home->port, '--timeout', '1s', 'backup', "$dir/half");
$other->start;
kvctl('backup', "$dir/bk", '--expire', '1ms');
is(restored([qw(bk/a bk/b)]), $first, 'the set before is restored, also after --expire');
make_path("$dir/elsewhere");
copy('bk/a', 'elsewhere/copy');
is(restored([qw(elsewhere/copy bk/b)]), $first, '... and from a folder that was copied elsewhere');
like(Kvd::Backup->new('half/a')->restore->{err}, qr/no backup that belongs together/, 'without a set it is refused');
is($home->kvctl('backup', "$dir/half", '--verify')->{code}, 2, '... and --verify fails');

say_why('the archive of one shard ends before a move');
my $second = write_all('second');
kvctl('archive', "$dir/log", '--once');
copy('log', 'early');
move('b', '4096-6143');
my $third = write_all('third');
kvctl('archive', "$dir/log", '--once');
is(restored([qw(log/a log/b)]), $third, 'archives that end right after a move are restored');
kvctl('archive', "$dir/log", '--once');
is(scalar(() = glob "$dir/log/a/sets/*"), 2, 'there is one set for each map');
remove_tree("$dir/early/a/log");
copy('log/a/log', 'early/a/log');
copy('early/a', 'elsewhere/alone');
symlink "$dir/early/a", "$dir/link" or die "symlink: $!\n";
for my $name (qw(early/a early/a/ early/a/. link elsewhere/alone)) {
	$r = Kvd::Backup->new($name)->restore;
	like($r->{err}, qr/keys were moving from one shard to another/, "$name is refused");
}
is(restored([qw(elsewhere/alone early/b)], advice($r->{err})), $second, '... and the advice works');
is(brought('early', advice(brought('early'))), $second, 'so does that of kvctl restore');
as_before_sets('early');
like(Kvd::Backup->new('early/a/')->restore->{err}, qr/keys were moving/, 'a folder without sets is refused, too');

say_why('a shard is removed');
my ($both) = kvctl('backup', "$dir/bk") =~ /^(\d{8}T\d{6}Z)/m;
my $archiver = start_command({ err => "$dir/archive.err" }, kvd_bin('kvctl'), '-p', $home->port, 'archive', "$dir/log",
	'--every', '100ms');
poll_until(sub { $home->kvctl(qw(shard remove b)); kvctl(qw(shard --format tsv)) !~ /^b\t/m }, 60, 'the removal');
kvctl('del', $_) for @keys[ 20 .. 39 ];
my $new = write_all('new', @keys[ 0 .. 19 ]);
$other->stop;
for (1, 2) { kvctl('put', 'other', $_); $home->client->checkpoint }
kvctl('backup', "$dir/bk");
is(brought('bk'), $new, 'kvctl restore leaves it out');
my ($newest) = kvctl('backup', "$dir/bk/a", qw(--list --format table)) =~ /.* to ([^\n]+) can/s;
is(brought('bk', '--time', $newest), $new, '... also with --time');
is(brought('bk', '--backup', $both), $third, '... and takes it for an earlier backup');
like(Kvd::Backup->new('bk/b')->restore->{err}, qr/was removed/, 'kvd --restore says that it was removed');
copy('bk', 'older');
as_before_sets('older');
is(brought('older'), $new, 'a folder without sets gives the same keys');
ok(poll_until(sub { restored(['log/a']) eq $new }, 60, 'the archive'), 'a running archive goes on without it');
copy('bk', 'expired');
kvctl('backup', "$dir/expired", '--expire', '1h');
ok(-d "$dir/expired/b", '--expire keeps its folder while its moments are wanted');
kvctl('backup', "$dir/expired", '--expire', '1ms');
ok(!-e "$dir/expired/b", '... and then removes it');
is(restored(['expired/a']), $new, '... and the newest set stays');

say_why('a new shard gets the same name');
kill 'STOP', $archiver; # its process for shard a goes on
my $again = Kvd::Test->new('b2')->init(port => keep_port())->start;
kvctl(qw(shard pause));
kvctl('shard', 'add', 'b', '127.0.0.1:' . $again->port);
poll_until(sub { ($r = Kvd::Backup->new('log/a')->restore)->{code} != 0 }, 60, 'the archive to have the new map');
like($r->{err}, qr/a shard was added/, 'before the next set the newest state is refused');
is(restored(['log/a'], advice($r->{err})), $new, '... and the advice works');
kill 'CONT', $archiver;
kvctl(qw(shard resume));
Kvd::Shards::wait_moves($home);
move('b', '0-8191') if kvctl(qw(shard --format tsv)) !~ /^b\t.*\d-\d/m;
$r = $home->kvctl('backup', "$dir/bk");
is($r->{code}, 0, 'the backup goes on') or diag $r->{err};
like($r->{err}, qr{earlier one are now in ".*/b\+old1"}, '... and says where the old backups are');
is(restored([qw(bk/a bk/b)]), $new, 'the new set is restored');
is(brought('bk', '--backup', $both), $third, '... and so is the old one');
my $last = write_all('last');
ok(poll_until(sub { restored([qw(log/a log/b)]) eq $last }, 60, 'the archive'), 'the running archive has it, too');
kill 'TERM', $archiver;
waitpid $archiver, 0;
remove_tree("$dir/bk/b");
like(brought('bk'), qr/lacks the backups of shard b/, 'a missing folder is not passed over');
is($home->kvctl('backup', "$dir/bk", '--verify')->{code}, 2, '... nor by --verify');
$_->stop for $home, $again;
done_testing();
