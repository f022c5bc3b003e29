#!/usr/bin/perl
#
# moves.t - shards are restored to moments at which keys moved between them: each key is there once.
#
# Why so: each shard is restored by itself, to a moment by its own clock. If that is close to the instant at which keys
# passed from one to the other, both might have them, or none: such a moment is refused, with those that are good. In
# the middle of a move, which may take hours, there is no such danger: restored shards go on with it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use POSIX qw(strftime);
use Kvd::Test;
use Kvd::Backup;
use Kvd::Clocks;
use Kvd::Shards;

use constant KEYS => 400;

$ENV{TZ} = 'UTC';
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
plan skip_all => 'the clocks need Linux' if $^O ne 'linux';
my $clocks = Kvd::Clocks->new->everywhere;
my $shards = Kvd::Shards->new(2)->start;
my ($here, $there) = $shards->nodes;
my $folder = test_dir() . '/repo';

sub moment { my ($t) = @_; return strftime('%Y-%m-%d %H:%M:%S', gmtime $t) }

sub archived
{
	my $r = $here->kvctl('archive', $folder, '--once');
	is($r->{code}, 0, 'archive') or diag $r->{err};
	return;
}

# In place of the shards as they are.
sub restore
{
	my ($what, @options) = @_;
	my @said;
	for my $node ($shards->nodes) {
		my $dir = $node->dir;
		my $conf = slurp("$dir/kvd.conf");
		rename $dir, "$dir.before" or die "rename: $!\n";
		mkdir $dir or die "mkdir: $!\n";
		spew("$dir/kvd.conf", $conf);
		push @said, run_command(kvd_bin('kvd'), '-D', $dir, '--restore', "$folder/" . $node->name, @options);
	}
	return @said;
}

sub undo
{
	for my $node ($shards->nodes) {
		run_command('rm', '-rf', $node->dir);
		rename $node->dir . '.before', $node->dir or die "rename: $!\n";
	}
	return;
}

# Every key once, and where one is asked for it.
sub whole
{
	my ($what) = @_;
	$_->start for $shards->nodes;
	Kvd::Shards::wait_founded($shards->nodes);
	Kvd::Shards::wait_moves($here);
	is($here->kvctl('count')->{out}, KEYS . "\n", "$what: each key is there once");
	my %seen;
	$seen{ (split /\t/)[0] }++ for split /\n/, $there->kvctl('scan', '--format', 'tsv')->{out};
	is(scalar(grep { $seen{"key-$_"} } 1 .. KEYS), KEYS, '... and is found');
	is($here->kvctl('put', "key-$_", 'new')->{code}, 0, '... and written') for 7, 8;
	$_->stop for $shards->nodes;
	return;
}

my $load = join '', map {"key-$_\tvalue $_\n"} 1 .. KEYS;
spew(test_dir() . '/load', $load);
is($here->kvctl('load', test_dir() . '/load')->{code}, 0, 'keys');
archived();

say_why('keys pass from one shard to the other');
$clocks->jump(4);
my $asked = $clocks->now;
is($here->kvctl(qw(shard move b 0-4000))->{code}, 0, 'a move');
poll_until(sub { $here->kvctl('shard', '--format', 'tsv')->{out} =~ /^b\t.*\b0-4000\b/m }, 60, 'the move');
my $moved = $clocks->now;
$clocks->jump(5);
is($here->kvctl('put', 'key-1', 'later')->{code}, 0, 'a write');
archived();
$_->stop for $shards->nodes;

my ($then, @good);
for (my $t = int $moved; $t >= int $asked && !@good; $t--) {
	my @said = restore('then', '--time', moment($t));
	my $names = qr/at that time keys were moving.*--time '([^']+)' or '([^']+)'/;
	@good = map { $_->{code} == 1 && $_->{err} =~ $names ? [ $1, $2 ] : () } @said;
	$then = $t;
	undo();
}
cmp_ok(scalar(@good), '>=', 1, 'the moment at which it happened is refused'); # by both, unless they were slow
for my $i (0, 1) {
	my $t = $good[0][$i] || 'none';
	cmp_ok($t, $i ? 'gt' : 'lt', moment($then), ($i ? 'a later' : 'an earlier') . ' moment is named');
	my @said = restore($t, '--time', $t);
	is($_->{code}, 0, "... and can be restored") or diag $_->{err} for @said;
	whole($i ? 'after the move' : 'before the move');
	undo();
}
is($_->{code}, 0, 'the newest moment') or diag $_->{err} for restore('newest');
whole('the newest');
undo();

say_why('a backup that keys have passed by is not taken, unless it is asked for');
$_->start for $shards->nodes;
Kvd::Shards::wait_founded($shards->nodes);
my $single = test_dir() . '/single';
is($here->kvctl('backup', $single)->{code}, 0, 'a backup');
my $pid = start_command({ err => test_dir() . '/backup.err', out => test_dir() . '/backup.out' },
	kvd_bin('kvctl'), '-p', $here->port, 'backup', $single, qw(--rate 8kB --timeout 60s));
poll_until(sub { -e "$single/a/backups/unfinished" }, 60, 'the next one to begin');
kill 'STOP', $pid;
is($here->kvctl(qw(shard move b 4001-5000))->{code}, 0, 'a move meanwhile');
poll_until(sub { $here->kvctl('shard', '--format', 'tsv')->{out} =~ /^b\t.*\b0-5000\b/m }, 60, 'the move');
kill 'CONT', $pid;
waitpid $pid, 0;
is($? >> 8, 0, 'the backup succeeds');
like(slurp(test_dir() . '/backup.err'), qr/have moved.*once more/, '... at its second try');
my @printed = slurp(test_dir() . '/backup.out') =~ /^(2\w+)/mg;
is_deeply(\@printed, [ ($printed[-1]) x 2 ], '... and prints one ID for both shards');
for my $name ($shards->names) {
	my (undef, @new) = map { m{([^/]+)\z} } sort glob "$single/$name/backups/2*";
	is("@new", $printed[-1], "$name: the first try has left no backup");
	like(Kvd::Backup->new("single/$name")->restore->{out}, qr/from backup $printed[-1],/, '... the second is restored');
}
like($here->kvctl('restore', "$single/a", qw(--prefix none))->{err}, qr/one shard only.*add --yes/,
	'a restore from the folder of one shard is refused');
is($here->kvctl('redis', @$_)->{err}, '', "$_->[0] covers all shards, so it does not") for ['DBSIZE'], [qw(keys *)];
say_why('as if it had been killed before it wrote the set');
unlink((sort glob "$single/$_/sets/*")[-1]) or die "unlink: $!\n" for $shards->names;
for my $name ($shards->names) {
	my ($first, $second) = map { m{([^/]+)\z} } sort glob "$single/$name/backups/2*";
	my @command = (kvd_bin('kvd'), '-D', test_dir() . "/$name-new", '--restore', "$single/$name");
	like(run_command(@command)->{out}, qr/from backup $first,/, "$name: the one before is restored");
	run_command('rm', '-rf', test_dir() . "/$name-new");
	like(run_command(@command, '--backup', $second)->{out}, qr/from backup $second,/, '... or the one that is named');
}
$_->stop for $shards->nodes;

say_why('a move is under way: restored shards go on with it');
$_->start for $shards->nodes;
Kvd::Shards::wait_founded($shards->nodes);
Kvd::Shards::without_movers($shards->nodes);
is($here->kvctl(qw(shard move b 5001-6000))->{code}, 0, 'a move that has not come far');
archived();
Kvd::Shards::stop($shards->nodes);
is($_->{code}, 0, 'restored') or diag $_->{err} for restore('under way');
whole('under way');
undo();

say_why('one shard alone may be looked at anyway');
my $r = run_command(kvd_bin('kvd'), '-D', test_dir() . '/alone', '--restore', "$folder/a", '--time', moment($then),
	'--anyway');
is($r->{code}, 0, '--anyway') or diag $r->{err};
done_testing();
