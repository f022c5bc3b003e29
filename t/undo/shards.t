#!/usr/bin/perl
#
# shards.t - restore --at with several shards, whose keys are hashed or ordered.
#
# Why so: each shard has its own history and its own versions. A time reaches all of them through any node. The
# command in a shard's log must restore that shard's keys, and never read its version on another shard.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Time::HiRes qw(time);
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;
use Kvd::Undo;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';

sub try_shards
{
	my ($first, $second) = @_;
	my $all = sub { join '', sort split /^/, $first->kvctl('dump', '--json')->{out} =~ s/"expires_ms":\d+/ttl/gr };
	my $redis = Kvd::Redis->new($first->port);
	fill_all_types($redis, $_) for 'app:', 'z{tag}';
	$redis->ask(map { ([ SET => "app:$_", $_ ], [ SET => "z$_", $_ ]) } 1 .. 100);
	my $before = $all->();
	my $at = sprintf '@%.3f', time + 0.001;
	is($first->kvctl('count', '--at', $at)->{out}, "216\n", 'the moment has passed');
	my @logged = map { $_->log_size } $first, $second;
	is($first->kvctl('del', '--prefix', '', '--yes')->{code}, 0, 'all keys are deleted');
	my @undo = (undo_commands($first, $logged[0]), undo_commands($second, $logged[1]));
	is(scalar @undo, 2, 'each shard has a line');
	is(run_as_printed($first, $_)->{code}, 0, $_) for @undo;
	is($all->(), $before, '... which undo it');
	my $r = $first->kvctl('restore', '--at', $undo[0] =~ /--at (\d+)/);
	like($r->{err}, qr/a version belongs to one shard/, 'a version needs its shard');
	$first->kvctl('del', '--prefix', '', '--yes');
	is($second->kvctl('restore', '--at', $at, '--prefix', 'app:')->{out}, "108\n", 'a prefix at a time');
	is($first->kvctl('restore', '--at', $at, '--prefix', 'z{tag}')->{out}, "8\n", 'a tag');
	is($first->kvctl('restore', '--at', $at, '--missing')->{out}, "100\n", 'the rest');
	is($all->(), $before, 'all are back');
	return $at;
}

subtest hashed => sub {
	my $shards = Kvd::Shards->new(2)->start;
	my ($first, $second) = $shards->nodes;
	my $at = try_shards($first, $second);
	is($first->kvctl(qw(shard move b 0-4000))->{code}, 0, 'keys move');
	Kvd::Shards::wait_moves($first);
	like($first->kvctl('restore', '--at', $at, '--replace')->{err}, qr/nothing was changed.*keys have moved/,
		'... and their history does not');
	Kvd::Shards::stop($first, $second);
};

subtest ordered => sub {
	my ($first, $second) = map { Kvd::Test->new($_)->init(port => keep_port())->start } qw(one two);
	$first->client->put('app:1', 1); # which makes the keys ordered
	is($first->kvctl(qw(shard add two), '127.0.0.1:' . $second->port)->{code}, 0, 'a second shard');
	is($first->kvctl(qw(shard move two m), '')->{code}, 0, '... with the upper keys');
	Kvd::Shards::wait_moves($first);
	try_shards($first, $second);
	Kvd::Shards::stop($first, $second);
};

done_testing;
