#!/usr/bin/perl
#
# lost_answers.t - a write is not done twice if its answer is lost between the old and the new shard of its keys.
#
# Why so: a node with an old map sends the write to the old shard, which sends it on. If that shard then answered that
# the keys are elsewhere, the write would be done twice. Here the new shard dies while it syncs the write.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $value = 'v' x 3000; # no record of the server's own is so large
my $script = 'return redis.call("APPEND", KEYS[1], ARGV[1])';

# Each has requests that are answered first, and then those that are sent together. Without the pool, a MULTI is
# not sent on, but waits for the new map.
sub forms
{
	my ($prefix, $pooled) = @_;
	my $append = sub { [ 'APPEND', "$prefix$_[0]", $value ] };
	my @transactions = (
		[ 'a whole MULTI', [], [ ['MULTI'], [ 'GET', "${prefix}2" ], $append->(2), ['EXEC'] ] ],
		[ 'a MULTI in steps', [ ['MULTI'], $append->(3) ], [ ['EXEC'] ] ]);
	return ([ 'a command', [], [ $append->(1) ] ], $pooled ? @transactions : (),
		has_lua() ? [ 'a script', [], [ [ 'EVAL', $script, 1, "${prefix}4", $value ] ] ] : ());
}

my @nodes = map { Kvd::Test->new("s$_")->init(port => keep_port(), pool_backends => $_ % 2) } 1 .. 5;
my ($new, @others) = @nodes;
my @olds = @others[ 0, 1 ];    # of each pair, the second has a pool
my @fronts = @others[ 2, 3 ];
my $delay = test_dir() . '/sync_delay';

sub start_new { local $ENV{KVD_TEST_SYNC_DELAY} = $delay; return $new->start }

sub run
{
	my $r = $new->kvctl(@_);
	die "@_: $r->{err}" if $r->{code} != 0;
	return Kvd::Shards::wait_moves($new);
}

sub inserted { return $new->client->stats->{'log.inserted'} }

start_new();
$_->start for @others;
run(qw(put first key)); # so the shards keep keys in order
run(qw(shard add), $_->name, '127.0.0.1:' . $_->port) for @others;
run(qw(shard move), $_->name, '--prefix', $_->name) for @olds;
for my $front (@fronts) {
	Kvd::Shards::wait_same_map($front, $new);
}
my @mappers = map { Kvd::Shards::hold($_, 'mapper') } @fronts;
run(qw(shard move s1 --prefix), $_->name) for @olds;

for my $old (@olds) {
	for my $front (@fronts) {
		my $pooled = $old == $olds[1] && $front == $fronts[1];
		for my $form (forms($old->name . $front->name, $pooled)) {
			my ($name, $before, $together) = @$form;
			my $redis = Kvd::Redis->new($front->port);
			$redis->ask($_) for @$before;
			$new->kvctl(qw(put first key))->{code} == 0 or die "the new shard does not serve\n";
			spew($delay, "600000\n");
			my $end = inserted() + length $value;
			$redis->send_bytes(join '', map { Kvd::Redis::encoded(@$_) } @$together);
			poll_until(sub { inserted() >= $end }, 60, "$name to arrive");
			Kvd::Cluster->kill9($new);
			unlink $delay;
			start_new();
			like((map { $redis->answer } @$together)[-1], $pooled ? qr/^:3000\r\n\z/m : qr/\A-ERR outcome unknown/,
				"$name by way of " . $front->name . ' and ' . $old->name);
		}
	}
}
kill 'CONT', @mappers;
my $redis = Kvd::Redis->new($new->port);
is_deeply([ grep { $redis->call('STRLEN', $_) > length $value } @{ $redis->call(qw(KEYS s*)) } ], [],
	'no write was done twice');
$_->stop for @nodes;
done_testing;
