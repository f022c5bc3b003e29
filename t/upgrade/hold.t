#!/usr/bin/perl
#
# hold.t - a hold keeps the way back to the last release open, but keeps no feature level below 8.
#
# Why so: the way back has to work after real use. So this release writes tables, collections, users and settings
# before the last one gets the directories again.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Fixture;
use Kvd::Redis;
use Kvd::Release;
use Kvd::Test;

my ($old, $why) = release_programs(Kvd::Release::LAST);
plan skip_all => $why if !defined $old;
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';

my $cluster;

sub with_old { my ($code) = @_; local $ENV{KVD_BIN} = $old; return $code->() }
sub with_new { my ($code) = @_; return $code->() }
sub hold { spew($_->dir . '/kvd.hold', '') for @_; return }
sub levels { return join ' ', map { Kvd::Fixture::level_of($_) } $cluster->nodes }
sub call { my ($node, @words) = @_; return scalar Kvd::Redis->new($node->port)->call(@words) }

sub replace
{
	my ($node, $with) = @_;
	$cluster->stop_node($node);
	hold($node);
	$with->(sub { $cluster->start_node($node) });
	return $cluster->wait_settled;
}

sub lead
{
	my ($node) = @_;
	$cluster->wait_for(sub { $cluster->kvctl(qw(cluster transfer), $node->name); $cluster->wait_leader == $node }, 60,
		$node->name . ' to lead');
	return $cluster->wait_settled;
}

subtest 'node by node, and back' => sub {
	$cluster = Kvd::Cluster->new(proxy => 0);
	with_old(sub { $cluster->start });
	call($cluster->wait_leader, qw(SET first old));
	replace($_, \&with_new) for $cluster->followers, $cluster->wait_leader;

	my ($follower) = $cluster->followers;
	my @writes = ([ 'SET', 'large', 'v' x 100_000 ], [qw(APPEND large end)], [qw(HSET hash f v)],
		[qw(HEXPIRE hash 5000 FIELDS 1 f)], [qw(RPUSH list a b)], [qw(SADD set a)], [qw(XADD stream 1-1 f v)],
		(map { [ 'ZADD', 'zset', $_, "member$_" ] } 1 .. 2000), [qw(ZPOPMIN zset 10)], [qw(SET gone v)],
		[qw(DEL gone)]);
	is(join('', grep {/^-/} Kvd::Redis->new($follower->port)->ask(@writes)), '', 'this release writes');
	is($cluster->kvctl(@$_)->{err}, '', "kvctl @$_") for [qw(user add app app:=rw)], [qw(limit set c: --cache 1MB)];
	is($_->client->checkpoint(compact => 1)->{status}, 'OK', $_->name . ' writes tables') for $cluster->nodes;
	call($follower, qw(SET logged late));
	is(levels(), '8 8 8', 'the level stays');

	replace($_, \&with_old) for $cluster->followers, $cluster->wait_leader;
	my $leader = $cluster->wait_leader;
	my @reads = ([qw(MGET first logged gone)], [qw(STRLEN large)], [qw(HGET hash f)], [qw(LLEN list)], [qw(SCARD set)],
		[qw(XLEN stream)], [qw(ZRANGE zset 0 0)]);
	is_deeply([ map { call($leader, @$_) } @reads ], [ [ 'old', 'late', undef ], 100_003, 'v', 2, 1, 1, ['member11'] ],
		'the last release has all data');
	like($cluster->kvctl(qw(user list))->{out}, qr/^app\t/m, '... and the users');
	like($cluster->comparison->{out}, qr/ 3 of 3 nodes hold the same /, '... on each node');
	$cluster->stop_node($_) for $cluster->nodes;
};

subtest 'an older directory rises although it is held' => sub {
	my $node = Kvd::Fixture->new('0.2-store')->node;
	my $rises = sub { scalar(() = $node->log =~ /feature level of this directory is raised from 3 to 8/g) };
	hold($node);
	is(call($node->start, qw(HSETEX timed EX 5000 FIELDS 1 f v)), 1, 'its first client gets a feature of level 4');
	is($rises->(), 1, 'the rise is logged');
	$node->kill9('walwriter');
	$node->wait_restart(1);
	$node->restart;
	is($rises->(), 1, '... once, also after a crash and a restart');
	like($node->kvctl(qw(cluster upgrade))->{out}, qr/from 8 to 9/, 'the hold has kept it at 8');
	$node->stop;
	unlike(Kvd::Test->new('new')->init->start->restart->log, qr/is raised/, 'a new directory has no rise');
};

subtest 'a directory says its level before its log has that level' => sub {
	my $node = Kvd::Fixture->new('0.1-early-store')->node;
	my $control = $node->dir . '/kvd.control';
	my $first = slurp($control);
	mkdir "$control.tmp" or die "cannot make $control.tmp: $!\n"; # so the control file cannot be replaced
	like($node->start(fails => 1)->{out}, qr/kvd\.control/, 'a node that cannot raise it does not start');
	rmdir "$control.tmp" or die "cannot remove $control.tmp: $!\n";
	$node->start->stop;
	spew($control, $first);
	is(Kvd::Fixture::level_of($node->start), 9, 'a control file that was put back rises again');
	$node->stop;
};

sub held_at_level_7
{
	$cluster = Kvd::Fixture->new('0.5-cluster')->cluster;
	hold($cluster->nodes);
	with_old(sub { $cluster->start });
	Kvd::Fixture::wait_addresses($cluster);
	is(levels(), '7 7 7', 'the last release holds level 7');
	my ($follower) = $cluster->followers;
	replace($follower, \&with_new);
	return $follower;
}

subtest 'a new follower of a leader that is held below level 8' => sub {
	my $follower = held_at_level_7();
	like(eval { call($follower, qw(INCR n)) } // $@,
		qr/leader at \S+ is below feature level 8: .* kvctl cluster upgrade/, 'a write names the cause');
	is(call($follower, qw(GET n)), undef, '... and has done nothing');
	like($follower->log, qr/WARNING: +requests are refused: .*below feature level 8/, 'so does the log');
	like($follower->kvctl(qw(--format table cluster))->{out}, qr/^feature level 7\nBelow level 8/m, '... cluster');
	my $doctor = $follower->kvctl(qw(doctor --format tsv))->{out};
	like($doctor, qr/^problem\t.*the feature level is 7.*cluster upgrade/m, '... and the doctor');
	is(join(' ', sort $doctor =~ /\t(n\d)\tthe release is 0\.7/g),
		join(' ', map { $_->name } grep { $_ != $follower } $cluster->nodes), 'it names the nodes of the last release');
	like($cluster->kvctl(qw(cluster upgrade))->{out}, qr/raised the feature level from 7 to 8/, 'that advice works');
	is(poll_until(sub { call($follower, qw(INCR n)) =~ /\A(\d+)\z/ && $1 }, 60, 'a write'), 1, '... and writes do');
	$cluster->stop_node($_) for $cluster->nodes;
};

subtest 'a new leader overrides such holds' => sub {
	lead(held_at_level_7());
	ok(poll_until(sub { levels() eq '8 8 8' }, 60, 'the level to rise'), 'all members rise');
	$cluster->wait_settled;
	like($cluster->comparison->{out}, qr/ 3 of 3 nodes hold the same /, '... on each node');
	$cluster->stop_node($_) for $cluster->nodes;
};

subtest 'a shard that is held below level 8' => sub {
	my $shards = Kvd::Fixture->new('0.5-slots');
	my ($held, $new) = $shards->shards->nodes;
	hold($held);
	with_old(sub { $shards->start_shards });
	Kvd::Shards::wait_founded($new->restart);
	my $key = $shards->shards->key_of($held->name);
	call($new, qw(CONFIG SET redis_clients plain));
	like(call($new, 'INCR', $key), qr/shard at \S+ is below feature level 8/, 'gets no request');
	like($new->kvctl(qw(doctor --format tsv))->{out}, qr/^problem\t.*level is 7.*:${\ $held->port} cluster upgrade/m,
		'the doctor names it');
	$held->kvctl(qw(cluster upgrade));
	is(poll_until(sub { call($new, 'INCR', $key) =~ /\A(\d+)\z/ && $1 }, 60, 'a write'), 1, '... until it has risen');
	$_->stop for $held, $new;
};
done_testing;
