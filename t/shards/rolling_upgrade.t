#!/usr/bin/perl
#
# rolling_upgrade.t - two shards of three nodes, with TLS and logins, and a gateway change their release under load.
#
# Why so: they go from the last release to this one with a held level, back again, and then for good.
# After each node of that last round, a user changes and the written range moves. So each release copies from the other,
# and takes ranges from it. In the end, a backup of the old release restores the coordinator beside the upgraded shard.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use POSIX ();
use Time::HiRes qw(sleep);
use Kvd::Gateway;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Release;
use Kvd::Story::Routine;
use Kvd::Story::Set;
use Kvd::Test;

use constant PUSHES_MAX => 100_000;

Kvd::Production->or_skip;
my ($old, $why) = release_programs(Kvd::Release::LAST);
plan skip_all => $why if !defined $old;

my $set = Kvd::Story::Set->new(1, 1);
my ($s1, $s2) = map { $set->{shard}{$_} = $set->new_shard($_) } qw(s1 s2);
my ($folder, $file, $pushed) = map { $set->dir . "/$_" } qw(backups journal pushed);
my @nodes = map { @{ $_->{voters} } } $s2, $s1;
my @LISTS = qw(list z:list);
my $gateway = Kvd::Gateway->new('gw',
	'kvs://' . Kvd::Story::Set::addresses($s1) . '/?sslrootcert=' . Kvd::Production::ca_file());
$set->{shared} = [ {} ];

sub toggle_user
{
	my ($user) = @_;
	Kvd::Story::Routine::toggle($set, $user, [ qw(user add), $user, '=r' ], [ qw(user del), $user ]);
	return Kvd::Story::Routine::await_shared($set);
}

sub level { my ($node) = @_; return $node->kvctl(qw(stats replication.level))->{out} =~ s/\D//gr }

sub await_writes
{
	my %size = map { ($_ => -s $_ // 0) } $file, $pushed;
	return poll_until(sub { (-s $file // 0) > $size{$file} + 200 && (-s $pushed // 0) > $size{$pushed} + 20 }, 60,
		'writes');
}

sub with_old { my ($code) = @_; local $ENV{KVD_BIN} = $old; return $code->() }
sub restart { my ($node) = @_; $node->stop; return Kvd::Story::Set::start($node)->wait_ready }

sub at_gateway
{
	my $redis = Kvd::Redis->new($gateway->port);
	$redis->call(AUTH => Kvd::Production::ADMINISTRATOR, slurp($s1->{voters}[0]{settings}{first_password_file})
		=~ s/\n//r) eq 'OK' or die "no login at the gateway\n";
	return $redis;
}

# Appends rising numbers to a list in each shard, and never repeats one.
sub start_pusher
{
	open my $out, '>', $pushed or die "cannot write: $!\n";
	my ($parent, $redis) = ($$);
	my $pid = fork // die "cannot fork: $!\n";
	return $pid if $pid;
	Kvd::Test::die_with_parent($parent);
	$SIG{PIPE} = 'IGNORE';
	for my $n (1 .. PUSHES_MAX) {
		my $answer = eval { ($redis //= at_gateway())->call(RPUSH => $LISTS[ $n % 2 ], $n) } // '';
		$answer =~ /\A\d+\z/ ? syswrite $out, "$n\n" : undef $redis;
		sleep 0.02;
	}
	return POSIX::_exit(0);
}

sub restart_gateway { await_writes(); $gateway->stop; return $gateway->start->wait_ready }

{
	local $ENV{KVD_BIN} = $old;
	$set->start_shards($s1, $s2);
	$set->must($s1, split) for 'put a 1', 'shard add s2 ' . Kvd::Story::Set::address($s2->{voters}[0]),
		'shard move s2 --prefix z: --force';
	toggle_user('user1');
	$set->must($s1, 'backup', $folder, '--secret-file', $set->secret_file);
	$gateway->start->wait_ready;
}
my @journal = (Kvd::Access::under($s1->{voters}[0]->port), kvd_bin('kvctl'), '-u',
	'kv://' . Kvd::Story::Set::addresses($s1) . '/', 'journal', $file);
my $writer = start_command({ out => "$file.out", err => "$file.out" }, @journal, qw(--prefix z: --rate 200 --keep));

my $pusher = start_pusher();

for my $node (@nodes) {
	await_writes();
	spew($node->dir . '/kvd.hold', '');
	restart($node);
}
restart_gateway();
is(join(' ', map { level($_) } @nodes), '8 8 8 8 8 8', 'the new nodes hold the level');
with_old(\&restart_gateway);
for my $node (@nodes) {
	await_writes();
	with_old(sub { restart($node) });
}
is(scalar(grep { ($_->log =~ /starting kvd (\S+),/g)[-1] =~ /\A0\.7/ } @nodes), 6, '... and all go back');
unlink map { $_->dir . '/kvd.hold' } @nodes;

my $moves;
for my $node (@nodes) {
	await_writes();
	restart($node);
	toggle_user($moves ? 'user2' : 'user1');
	$set->must($s1, qw(shard move), $moves++ % 2 ? 's2' : 's1', qw(--prefix z: --force));
}
poll_until(sub { !grep { level($_) != 9 } @nodes }, 60, 'the feature level to rise');
restart_gateway();
await_writes();
kill 'KILL', $pusher;
waitpid $pusher, 0;
kill 'INT', $writer;
is(Kvd::Test::wait_for($writer, 120), 0, 'no acknowledged write is lost') or diag slurp("$file.out");
my @acknowledged = slurp($pushed) =~ /^(\d+)\n/mg;
my %is_acknowledged = map { ($_ => 1) } @acknowledged;
for my $i (0, 1) {
	is_deeply([ grep { $is_acknowledged{$_} } @{ at_gateway()->call(LRANGE => $LISTS[$i], 0, -1) } ],
		[ grep { $_ % 2 == $i } @acknowledged ], "each push to $LISTS[$i] at the gateway is there once, in order");
}
note 'these pushes had no answer: ', join ', ', map { $acknowledged[ $_ - 1 ] + 1 . ' to ' . ($acknowledged[$_] - 1) }
	grep { $acknowledged[$_] > $acknowledged[ $_ - 1 ] + 1 } 1 .. $#acknowledged;
$gateway->stop;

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
