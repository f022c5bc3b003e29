#!/usr/bin/perl
#
# rolling_upgrade.t - the production set-up is upgraded from the last release while clients write at each node.
#
# Why so: old and new nodes may forward in different ways, so each kind leads once while the other forwards to it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use POSIX ();
use Time::HiRes qw(sleep);
use Kvd::Backup;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Release;
use Kvd::Test;

use constant { PATIENCE_S => 120, WRITES_MAX => 100_000 };

Kvd::Production->or_skip;
my ($old, $why) = release_programs(Kvd::Release::LAST);
plan skip_all => $why if !defined $old;
$SIG{PIPE} = 'IGNORE';

my $cluster = Kvd::Production->new(proxy => 0, steady => 1);
{
	local $ENV{KVD_BIN} = $old;
	$cluster->start;
}

sub acknowledged { my ($node) = @_; return my @numbers = slurp($node->dir . '.written') =~ /^(\d+)\n/mg }

# Appends rising numbers to the node's list, and never repeats one.
sub start_writer
{
	my ($node) = @_;
	open my $out, '>', $node->dir . '.written' or die "cannot write: $!\n";
	my ($parent, $redis) = ($$);
	my $pid = fork // die "cannot fork: $!\n";
	return $pid if $pid;
	Kvd::Test::die_with_parent($parent);
	for my $n (1 .. WRITES_MAX) {
		my $answer = eval { ($redis //= Kvd::Redis->new($node->port))->call('RPUSH', $node->name, $n) } // '';
		$answer =~ /\A\d+\z/ ? syswrite $out, "$n\n" : undef $redis;
		sleep 0.01;
	}
	return POSIX::_exit(0);
}

sub all_write
{
	my ($when) = @_;
	$cluster->wait_settled;
	for my $node ($cluster->nodes) {
		my $before = acknowledged($node);
		ok(poll_until(sub { acknowledged($node) > $before + 20 }, PATIENCE_S), "$when: writes at " . $node->name);
	}
	return;
}

sub upgrade
{
	my ($node) = @_;
	$cluster->stop_node($node);
	$cluster->start_node($node);
	return all_write($node->name . ' is new');
}

my @writers = map { start_writer($_) } $cluster->nodes;
my ($first, @others) = ($cluster->followers, $cluster->wait_leader);
all_write('all are old');
my ($backups, @saved) = (Kvd::Backup->new('backups'), acknowledged($first));
{
	local $ENV{KVD_BIN} = $old;
	$cluster->administer('backup', $backups->{dir});
}
upgrade($first);
$cluster->administer(qw(cluster transfer), $first->name);
all_write('the new one leads');
$cluster->administer(qr/already/, qw(user add tenant --confined));
upgrade($_) for @others;
kill 'KILL', @writers;
waitpid $_, 0 for @writers;

for my $node ($cluster->nodes) {
	my @written = acknowledged($node);
	my %is_written = map { ($_ => 1) } @written;
	my $list = Kvd::Redis->new($node->port)->call('LRANGE', $node->name, 0, -1);
	is_deeply([ grep { $is_written{$_} } @$list ], \@written, 'each acknowledged write is there once, in its order');
}
like($cluster->administer(qw(cluster check)), qr/ 3 of 3 /, 'the replicas agree');
$cluster->no_crashes;

my ($restored, $code) = @{ $backups->restore }{qw(node code)};
is($code, 0, 'the old backup is restored');
my $listed = run_command(kvd_bin('kvctl'), '-D', $restored->start->dir, 'get', $first->name);
my %is_restored = map { ($_ => 1) } split /\n/, $listed->{out};
is_deeply([ grep { $is_restored{$_} } @saved ], \@saved, '... with each write that was acknowledged before it');
$restored->stop;
done_testing;
