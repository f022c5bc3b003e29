#!/usr/bin/perl
#
# random.t - random commands on collections: kvd and redis-server give the same answers and keyspace events.
#
# Why so: a written list has the cases that somebody thought of. A collection changes its form as it grows, so one node
# has the usual limits, and the others have tiny ones: there a few elements already make parts, pages and trash.
#
# KVD_TYPES=Hash,Set chooses generators (t/Kvd/Compare/Types), and KVD_ROUNDS says how long each comparison runs.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use POSIX ();
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Compare;
use Kvd::Neighbours;
use Kvd::Paths;
use Kvd::Proto qw(%CMD op write_prefix);
use Kvd::Redis;
use Kvd::Shards;

use constant { ROUNDS => $ENV{KVD_ROUNDS} || ($ENV{KVD_SOAK} ? 1000 : 4), TINY => '4,64,64,4,8' };
use constant BUSY_MAX_S => 300 + 10 * ROUNDS;

$ENV{KVD_SEED} //= time if $ENV{KVD_ROUNDS};
$ENV{HOME} = test_dir(); # kvctl must not find a ~/.kvpass
$ENV{LC_ALL} = 'C';      # Redis sorts by its locale
my %port = map { ($_ => scalar start_redis($_)) } 'redis7', @Kvd::Redis::FROM_7_4;
my ($usual_peer) = grep { $port{$_} } 'redis7', @Kvd::Redis::FROM_7_4;
plan skip_all => 'neither Redis 7 or 8 nor Valkey 9 is installed' if !$usual_peer;
my $seed = seed();
my %SETTINGS = (%Kvd::Compare::EVENTS, answering_as($usual_peer));

sub compare
{
	my ($what, $node, %options) = @_;
	my $rounds = delete $options{rounds} // ROUNDS;
	my $peer = $options{peer} //= $usual_peer;
	my $failure = Kvd::Compare->new(redis => $port{$peer}, kvd => $node->port, %options)->run($rounds);
	ok(!$failure, "$peer, RESP$options{version}, $what") or diag("KVD_SEED=$seed\n$failure");
	return;
}

# These comparisons also draw the commands that Redis 7.0 lacks. They leave the nodes with the answers of Redis 7.4.
sub compare_with_newer
{
	my ($nodes, $what, $version, %options) = @_;
	set_redis_version('7.4', @$nodes);
	for my $peer (@Kvd::Redis::FROM_7_4) {
	SKIP: {
			skip "$peer is not installed", 1 if !$port{$peer};
			compare($what, $nodes->[0], version => $version, peer => $peer, %options);
		}
	}
	return;
}

sub add_user
{
	my ($node, $name, @options) = @_;
	my $r = $node->kvctl('user', 'add', $name, @options);
	die "kvctl user add $name: $r->{err}" if $r->{code} != 0;
	return [ $name, $r->{out} =~ s/\n\z//r ];
}

# Other clients keep records in the log's tail. These writers leave no keys and no events.
sub compare_while_busy
{
	my ($node) = @_;
	my $parent = $$;
	my $pid = fork // die "cannot fork: $!\n";
	if ($pid == 0) {
		Kvd::Test::die_with_parent($parent);
		eval {
			my @writers = map { $node->client } 1 .. 6;
			my $delete = write_prefix() . op(kind => 'delete', key => 'absent');
			for (my $until = time + BUSY_MAX_S; time < $until;) {
				my @ids = map { $_->request($CMD{DELETE}, $delete) } @writers;
				$_->answer(shift @ids, $CMD{DELETE})->{code} == 0 or die "DELETE has failed\n" for @writers;
			}
		};
		print STDERR $@;
		POSIX::_exit(1);
	}
	compare('while other clients write', $node, version => 2);
	kill 'KILL', $pid;
	is(Kvd::Test::wait_for($pid, 60), -9, '... all the time');
	return;
}

my $usual = Kvd::Test->new('usual')->init(%SETTINGS)->start;
compare('usual limits', $usual, version => $_) for 2, 3;
compare_while_busy($usual);
compare('as a user with a prefix', $usual, version => 2, login => add_user($usual, 'app', 'k:=rw'));
compare_with_newer([$usual], 'usual limits', 2);
is($usual->stop, 0, 'the node stops');

sub start_with { return Kvd::Paths::start($_[0], Kvd::Test->new($_[0]{id})->init(%SETTINGS)) }
my $reference = start_with($Kvd::Paths::REFERENCE);
for my $path (@Kvd::Paths::SHORT) {
	my $node = start_with($path);
	compare("a $path->{name}", $node, version => 2, reference => $reference->port,
		rounds => Kvd::Paths::share($path, 8 * ROUNDS), neighbours => $path->{pools} && Kvd::Neighbours->at($node));
	Kvd::Paths::was_taken($path, Kvd::Paths::counters($node->client), qw(delegate predict forced.refuse),
		$ENV{KVD_TYPES} ? 'join' : ());
	is($node->stop, 0, 'the node stops');
}
Kvd::Paths::was_taken($Kvd::Paths::REFERENCE, Kvd::Paths::counters($reference->client));
is($reference->stop, 0, 'the node stops');

# The usual keys stay in the first shard, and the client is at the second one.
my @shards = map { Kvd::Test->new("s$_")->init(%SETTINGS, port => keep_port())->start } 1 .. 3;
$shards[0]->kvctl(qw(put k:ordered 1));
for my $command ((map { [ 'add', $_->name, '127.0.0.1:' . $_->port ] } @shards[ 1, 2 ]), [qw(move s2 y: y;)],
	[qw(move s3 z: z;)]) {
	is($shards[0]->kvctl('shard', @$command)->{code}, 0, "shard @$command[0, 1]");
}
Kvd::Shards::wait_moves($shards[0]);
wait_for_channels(@shards);
compare('through one node of three shards', $shards[1], version => $_, far => [qw(y: z:)], rounds => ROUNDS / 2)
	for 2, 3;
Kvd::Shards::stop(@shards);

$ENV{KVD_TEST_TYPE_LIMITS} = TINY . ',60000,16384,1000,12,400'; # a dozen elements are packed
my $tiny = Kvd::Test->new('tiny')->init(%SETTINGS)->start;
compare('tiny limits', $tiny, version => $_) for 2, 3;
compare_with_newer([$tiny], 'tiny limits', 3);
is($tiny->stop, 0, 'the node stops');

$ENV{KVD_TEST_TYPE_LIMITS} = TINY . ',20'; # a transaction that writes more parts is staged
my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0, steady => 1, settings => \%Kvd::Compare::EVENTS)->start;
set_redis_version($SETTINGS{redis_version}, $cluster->nodes);
my ($follower) = $cluster->followers;
wait_for_channels($cluster->nodes);
my $login = add_user($cluster->leader, 'app', 'k:=rw');
$cluster->wait_settled;
compare('tiny limits and records, through a follower', $follower, version => 2);
compare('the same as a user', $follower, version => 3, login => $login, rounds => ROUNDS / 2);
$cluster->stop_node($follower);
$ENV{KVD_TEST_PATHS} = Kvd::Paths::words($Kvd::Paths::FORCED);
$cluster->start_node($follower);
$cluster->wait_settled;
$cluster->kvctl('cluster', 'transfer') if $cluster->leader == $follower;
$cluster->wait_settled;
compare('through a follower that pools', $follower, version => 3, rounds => ROUNDS / 2,
	neighbours => Kvd::Neighbours->at($follower, $cluster->leader));
compare_with_newer([ $follower, $cluster->leader ], 'through a follower that pools', 2, rounds => ROUNDS / 2);
ok($follower != $cluster->leader && Kvd::Paths::counters($follower->client)->{pool}, '... which it has done');
is($cluster->kvctl('cluster', 'check')->{code}, 0, 'the replicas are equal');

done_testing;
