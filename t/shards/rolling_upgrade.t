#!/usr/bin/perl
#
# rolling_upgrade.t - two shards of three nodes, with TLS and logins, go from the last release to this one under load.
#
# Why so: after each node, a user changes and the written range moves. So each release copies from the other, and takes
# ranges from it. In the end, a backup of the old release restores the coordinator beside the upgraded shard.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Production;
use Kvd::Release;
use Kvd::Story::Routine;
use Kvd::Story::Set;
use Kvd::Test;

Kvd::Production->or_skip;
my ($old, $why) = release_programs(Kvd::Release::LAST);
plan skip_all => $why if !defined $old;

my $set = Kvd::Story::Set->new(1, 1);
my ($s1, $s2) = map { $set->{shard}{$_} = $set->new_shard($_) } qw(s1 s2);
my ($folder, $file) = map { $set->dir . "/$_" } qw(backups journal);
$set->{shared} = [ {} ];

sub toggle_user
{
	my ($user) = @_;
	Kvd::Story::Routine::toggle($set, $user, [ qw(user add), $user, '=r' ], [ qw(user del), $user ]);
	return Kvd::Story::Routine::await_shared($set);
}

sub level { my ($node) = @_; return $node->kvctl(qw(stats replication.level))->{out} =~ s/\D//gr }
sub await_writes { my $size = -s $file // 0; return poll_until(sub { (-s $file // 0) > $size + 200 }, 60, 'writes') }

{
	local $ENV{KVD_BIN} = $old;
	$set->start_shards($s1, $s2);
	$set->must($s1, split) for 'put a 1', 'shard add s2 ' . Kvd::Story::Set::address($s2->{voters}[0]),
		'shard move s2 --prefix z: --force';
	toggle_user('user1');
	$set->must($s1, 'backup', $folder, '--secret-file', $set->secret_file);
}
my @journal = (Kvd::Access::under($s1->{voters}[0]->port), kvd_bin('kvctl'), '-u',
	'kv://' . Kvd::Story::Set::addresses($s1) . '/', 'journal', $file);
my $writer = start_command({ out => "$file.out", err => "$file.out" }, @journal, qw(--prefix z: --rate 200 --keep));

my $moves;
for my $node (map { @{ $_->{voters} } } $s2, $s1) {
	await_writes();
	$node->stop;
	Kvd::Story::Set::start($node)->wait_ready;
	toggle_user($moves ? 'user2' : 'user1');
	$set->must($s1, qw(shard move), $moves++ % 2 ? 's2' : 's1', qw(--prefix z: --force));
}
await_writes();
kill 'INT', $writer;
is(Kvd::Test::wait_for($writer, 120), 0, 'no acknowledged write is lost') or diag slurp("$file.out");
poll_until(sub { !grep { level($_) != 9 } map { @{ $_->{voters} } } $s1, $s2 }, 60, 'the feature level to rise');

$_->stop('immediate') for @{ $s1->{voters} };
$s1->{voters} = [ my $restored = $set->new_node('s1', 0) ];
is(run_command(kvd_bin('kvd'), '-D', $restored->dir, '--restore', "$folder/s1")->{code}, 0, 'the old backup opens');
$set->start_shards($s1);
$set->must($s1, qw(put a 2));
is(Kvd::Story::Routine::shared_at($set, $_), 'user2', "$_->{name} has the users of today") for $s1, $s2;
is(run_command(@journal[ 0 .. $#journal - 3 ], 'kv://' . Kvd::Story::Set::addresses($s1) . '/', 'journal', $file,
	'--check')->{code}, 0, 'the other shard still has all writes');
$set->end;
done_testing;
