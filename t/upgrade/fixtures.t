#!/usr/bin/perl
#
# fixtures.t - what each release has stored opens whole with today's programs: stop all, upgrade, start.
#
# Why so: the data comes from t/fixtures, so this needs neither git nor an old program. Arguments choose fixtures by
# their names, as in: prove t/upgrade/fixtures.t :: 0.2-ranges
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use File::Path qw(remove_tree);
use Kvd::Fixture;
use Kvd::Launcher;
use Kvd::Redis;
use Kvd::Test;

use constant LEVEL => 9;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';

sub is_whole
{
	my ($contents, $what, @servers) = @_;
	my @lines = $contents->differences(@servers);
	return is(scalar @lines, 0, $what) || diag join "\n", splice @lines, 0, 20;
}

sub knows_users
{
	my ($fixture, $server) = @_;
	my $contents = $fixture->contents;
	return if !@{ $contents->{logins} };
	return is(join("\n", $contents->login_differences($server)), '', 'its users have their passwords and grants');
}

# Each server passes here after its first start with today's programs. Its log has only that start.
sub has_risen
{
	my ($fixture, @nodes) = @_;
	for my $node (@nodes) {
		ok(poll_until(sub { Kvd::Fixture::level_of($node) >= LEVEL }, 60, sub { "the level to rise:\n" . $node->log }),
			$node->name . ' has the feature level ' . LEVEL . ' or above');
		poll_until(sub { $node->log =~ /raised from \d+ to ${\ LEVEL}/ }, 60, 'the log to tell of the rise')
			if $fixture->level < LEVEL;
		my $log = $node->log;
		# A directory below level 8 rises to that at its start, and further once all members are there.
		my $rises = join ', ', $log =~ /feature level of this directory is raised from (\d+ to \d+)/g;
		is($rises =~ s/ to (\d+), \1//r, $fixture->level < LEVEL ? $fixture->level . ' to ' . LEVEL : '',
			'... has logged the rise, if there was one');
		unlike($log, qr/PANIC|FATAL|ERROR|was ended by signal/, '... and its start has logged no failure');
	}
	return;
}

# The first release has no hashes, so this also shows that the level is in force.
sub takes_write
{
	my ($fixture, $server, $key) = @_;
	my $answer;
	poll_until(sub {
		($answer) = Kvd::Fixture::Contents::ask($server->{port}, 0, [ 'HSET', $key, qw(after upgrade) ]);
		return $answer !~ /\A-(?:BUSY|TRYAGAIN|ERR outcome unknown)/; # A busy machine may cause an election.
	}, 60, sub {"a write: $answer"});
	like($answer, qr/\A:[01]\r\n/, 'it takes a write');
	$fixture->contents->expect(0, $key, hash => [qw(after upgrade)]);
	return;
}

# Today's programs rewrite the old files, and then have only their own to read.
sub compacts
{
	is($_->client->checkpoint(compact => 1)->{status}, 'OK', $_->name . ' compacts its files') for @_;
	return;
}

sub stops { is($_->stop, 0, $_->name . ' stops') for @_; return }

sub store
{
	my ($fixture) = @_;
	my $node = $fixture->node;
	my $r = run_command(kvd_bin('kvd'), '-D', $node->dir, '--check');
	is($r->{code}, 0, 'kvd --check finds no damage') or diag $r->{out}, $r->{err};
	has_risen($fixture, $node->start);
	is_whole($fixture->contents, 'it has all that was written', $node);
	takes_write($fixture, $node, 'new');
	compacts($node);
	is_whole($fixture->contents, '... also after a restart', $node->restart);
	knows_users($fixture, $node);
	return stops($node);
}

sub cluster
{
	my ($fixture) = @_;
	my $cluster = $fixture->cluster(election => 1000, steady => 1)->start;
	has_risen($fixture, $cluster->nodes);
	Kvd::Fixture::wait_addresses($cluster);
	is_whole($fixture->contents, 'it has all that was written', $cluster->wait_leader);
	takes_write($fixture, $cluster->wait_leader, 'new');
	stops($cluster->followers, $cluster->wait_leader);
	is_whole($fixture->contents, '... also after a restart', $cluster->start->wait_leader);
	knows_users($fixture, $cluster->wait_leader);
	$cluster->wait_settled;
	like($cluster->comparison->{out}, qr/ 3 of 3 nodes hold the same /, '... on each node');
	$cluster->no_crashes;
	return stops($cluster->followers, $cluster->wait_leader);
}

sub shards
{
	my ($fixture) = @_;
	my @nodes = my ($source, $target) = $fixture->start_shards->nodes;
	my $keys_of_target =
		sub { Kvd::Redis->new($target->port)->call(qw(INFO keyspace local)) =~ /db0:keys=(\d+)/ && $1 };
	has_risen($fixture, @nodes);
	like($source->kvctl(qw(--format table shard))->{out}, qr/moves are paused.*^2 +\|/ms, 'the move is still paused');
	is_whole($fixture->contents, 'the shards have all that was written', @nodes);
	takes_write($fixture, $source, 'r2:m{b}new');
	my $before = $keys_of_target->();
	is($source->kvctl(qw(shard resume))->{code}, 0, 'the move is resumed');
	Kvd::Shards::wait_moves($source);
	Kvd::Shards::wait_same_map(@nodes);
	ok(poll_until(sub { $keys_of_target->() > $before }, 60, 'the target to own more keys'), '... and ends');
	is_whole($fixture->contents, '... with each key equal', @nodes);
	stops(@nodes);
	is_whole($fixture->contents, '... also after a restart', $fixture->start_shards->nodes);
	knows_users($fixture, $target); # It has only a copy of the coordinator's users.
	return stops(@nodes);
}

sub backup
{
	my ($fixture) = @_;
	my $backup = $fixture->backup;
	my $r = run_command(kvd_bin('kvctl'), 'backup', $backup->dir, '--verify');
	is($r->{code}, 0, 'the backup is verified') or diag $r->{out}, $r->{err};
	for ([ 'the backup', 'at_backup', '--backup', $fixture->fact('backup_id') ], [ 'its archive', 'contents' ]) {
		my ($what, $moment, @options) = @$_;
		$r = $backup->restore(@options);
		is($r->{code}, 0, "$what is restored") or diag $r->{out}, $r->{err};
		is_whole($fixture->contents($moment), '... with all that was written by then', $r->{node}->start);
		if ($moment eq 'contents') {
			knows_users($fixture, $r->{node});
			takes_write($fixture, $r->{node}, 'new');
		}
		stops($r->{node});
		remove_tree($r->{node}->dir);
	}
	return;
}

sub launcher
{
	my ($fixture) = @_;
	my @directives = @{ $fixture->fact('directives') };
	my $server = $fixture->launcher->start(@directives);
	is_whole($fixture->contents, 'it has all that was written', $server);
	takes_write($fixture, $server, 'new');
	is_whole($fixture->contents, '... also after a restart', $server->restart(@directives));
	knows_users($fixture, $server);
	return is($server->stop, 0, 'it stops');
}

my %OPEN = (store => \&store, cluster => \&cluster, slots => \&shards, ranges => \&shards, backup => \&backup,
	launcher => \&launcher, appendonly => \&launcher);

my @names = @ARGV ? @ARGV : Kvd::Fixture::names(keys %OPEN);
cmp_ok(scalar @names, '>=', 50, 'the fixtures are there') if !@ARGV;
for my $name (@names) {
	my $fixture = Kvd::Fixture->new($name);
	if (!has_lua()) {
		my $answers = $fixture->contents->{answers};
		@$_ = grep { $_->[0][0] !~ /\A(?:EVALSHA|FCALL)\z/ } @$_
			for $answers, $fixture->recipe eq 'backup' ? $fixture->contents('at_backup')->{answers} : ();
	}
	subtest $name => sub { $OPEN{ $fixture->recipe }->($fixture) } and remove_tree($fixture->dir);
}
done_testing;
