#!/usr/bin/perl
#
# before.t - the manual's recipe for undo brings back all keys of a request, whichever way it has deleted them.
#
# Why so: a user looks up any one of the lost keys, so the test takes one from the middle or the end. A key that was
# deleted on purpose just before must stay deleted. The commands come from the manual and from kvctl history.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::Http;
use Kvd::Proto qw(op);
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;
use Kvd::Undo;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=100s';
my ($recipe) = slurp("$FindBin::Bin/../../doc/watch.md") =~ /^    (kvctl restore --before \d+ --prefix user: .*)$/m;
my $node = Kvd::Test->new('main')->init(script_timeout => '100s')->start;
my $redis = Kvd::Redis->new($node->port);
wait_for_etcd_api($node);

my $SCRIPT = 'for i = 1, ARGV[1] do redis.call("DEL", "user:" .. i) end';
sub names { return map {"user:$_"} 1 .. $_[0] }

sub fill
{
	my @keys = ('user:0', names($_[0]));
	$redis->call(MSET => map { ($_, $_[1] // 'v') } splice @keys, 0, 500) while @keys;
	return;
}

sub version_of { return ($node->kvctl('history', $_[0])->{out} =~ /\A(\d+)\t\d+\tdelete/)[0] // 'none' }
sub count { return $node->kvctl(qw(count user:))->{out} + 0 }
sub by_script { return $redis->call(EVAL => $SCRIPT, 0, @_) }
sub by_del { return $redis->call(DEL => names(@_)) }
sub by_multi { return $redis->ask(['MULTI'], (map { [ DEL => $_ ] } names(@_)), ['EXEC']) }
sub by_batch { return $node->client->batch([ map { op(kind => 'delete', key => $_) } names(@_) ]) }
sub by_steps { return $node->kvctl(qw(del --prefix user: --count)) }

# Each way has a name, the number of keys, the number of lines in the log, and a function.
my @WAYS = (
	[ DEL => 10, 0, \&by_del ],
	[ 'a large DEL' => 1500, 1, \&by_del ],
	[ 'a DEL of two records' => 67_000, 2, \&by_del ],
	[ UNLINK => 10, 0, sub { $redis->call(UNLINK => 'absent', names(@_)) } ],
	[ "kvctl's del" => 10, 0, sub { $node->kvctl('del', 'absent', names(@_), 'user:2') } ],
	[ MULTI => 10, 0, \&by_multi ],
	[ 'a large MULTI' => 1500, 1, \&by_multi ],
	[ 'a batch' => 10, 0, \&by_batch ],
	[ 'a large batch' => 1500, 1, \&by_batch ],
	Kvd::Redis::has_lua()
		? ([ 'a script' => 10, 0, \&by_script ], [ 'a large script' => 1500, 1, \&by_script ],
			[ 'a chain' => 67_000, 1, \&by_script ]) : (),
	[ "kvctl's transaction" => 10, 0,
		sub { $node->kvctl({ stdin => join "\n", 'begin', (map {"del $_"} names(@_)), "commit\n" }) } ],
	[ 'a range' => 10, 1, sub { $node->kvctl(qw(del --prefix user:)) } ],
	[ 'a range in steps' => 2500, 3, \&by_steps ],
	[ FLUSHALL => 1500, 1, sub { $redis->call('FLUSHALL') } ],
	[ SWAPDB => 1600, 1, sub { $redis->call(qw(SWAPDB 0 1)) } ],
	[ HTTP => 10, 1, sub { Kvd::Http->new($node->port)->ask(DELETE => '/v1/scan?prefix=user:') } ],
	[ etcd => 10, 1, sub { Kvd::Etcd->new($node->port)->call('kv/deleterange', { prefix('user:') }) } ],
);

for (sort { $a->[1] <=> $b->[1] } @WAYS) {
	my ($name, $n, $lines, $delete) = @$_;
	fill($n);
	$redis->call(qw(DEL user:0));
	my $logged = $node->log_size;
	$delete->($n);
	is(count(), 0, "$name deletes the keys");
	my @undo = undo_commands($node, $logged);
	is(scalar @undo, $lines, "... with $lines lines in the log");
	like($node->kvctl(split(' ', $undo[0] =~ s/^kvctl |'//gr), '--dry-run')->{err}, qr/^$n keys to bring back/m,
		'... whose first undoes it') if $lines && $n < 2000 && $name ne 'SWAPDB';
	my $version = version_of($n == 2500 ? 'user:999' : "user:$n");
	is(run_as_printed($node, $recipe =~ s/\d+/$version/r)->{out}, "$n\n", "... and the recipe undoes $name");
}

say_why('what kvctl says');
for my $absent (0, 1, 40) {
	fill(3);
	my $r = $node->kvctl('del', (map {"absent:$_"} 1 .. $absent), qw(user:1 user:2 user:1));
	is_deeply([ @$r{qw(out code)}, $r->{err} =~ /(\d+) of \d+ keys/ ], [ "2\n", 1, $absent + 1 ],
		"del counts a repeated key and $absent others as absent");
}
$redis->call('FLUSHALL');
fill(10);
$redis->ask([qw(DEL user:0)], [ DEL => names(10) ], [qw(DEL absent)]);
my $version = version_of('user:7');
is($node->kvctl(qw(history user:7))->{err}, '', 'a program gets no advice');
my ($printed) = $node->kvctl(qw(history user:7 --format table))->{err} =~ /^  (kvctl restore .*)/m;
my $r = $node->kvctl(qw(restore --prefix user: --missing --dry-run --at), $version - 1);
like($r->{err}, qr/warning: .* has deleted 6 more .*--before/, 'a version within the request gets a warning');
is(run_as_printed($node, $printed)->{out}, "10\n", 'history prints the command, which spares the DEL before it');
by_multi(10);
$version = version_of('user:7') - 1;
$r = $node->kvctl(qw(restore --prefix user: --missing --at), $version);
is($r->{code}, 2, 'a script that names such a version is refused');
like($r->{err}, qr/has deleted 10 more .*use --before $version/, '... and says why');
unlike($node->kvctl(qw(restore --prefix other: --at), $version)->{err}, qr/warning/, '... but not for other keys');
is($node->kvctl('restore', @$_)->{code}, 2, "refused: @$_")
	for [qw(--before 5min)], [qw(--before 0)], [ '--before', $version, '--at', $version ], [qw(folder --before 5)];
like($node->kvctl(qw(restore --before 5))->{err}, qr/history reaches back only/, 'a version that is too old');
like($node->kvctl(qw(restore --before), $version * 2)->{err}, qr/in the future/, '... or too new');
fill(2500);
by_steps();
$version = version_of('user:999');
$node->kvctl(qw(history --compact), version_of('user:2'));
like($node->kvctl(qw(restore --missing --before), $version)->{err}, qr/history reaches back only/,
	'a deletion whose first step has left the history is refused');
is(count(), 0, '... and not undone in part');
is($node->stop, 0, 'stops');

say_why('history is pinned for many single keys');
$node = Kvd::Test->new('small')->init(history_max_size => '1MB', snapshot_retention => '1s')->start;
$redis = Kvd::Redis->new($node->port);
fill(1200, 'x' x 500);
by_multi(1200);
$version = version_of('user:7');
$redis->call(SET => 'later', 'x' x 250_000) for 1 .. 16;
poll_until(sub { $node->client->stats->{'history.floor'} > $version - 600_000 }, 60, 'the floor to rise');
$node->client->checkpoint;
is($node->kvctl(qw(restore --missing --before), $version)->{out}, "1200\n", 'the keys outlast later writes');
is($node->stop, 0, 'stops');

say_why('at a follower, and after a failover');
my $cluster = Kvd::Cluster->new(nodes => 3)->start;
for my $delete (\&by_del, \&by_multi, \&by_steps) {
	my $leader = $cluster->wait_leader;
	($node) = grep { $_ != $leader } $cluster->nodes;
	$redis = Kvd::Redis->new($node->port);
	fill(1500);
	$redis->call(qw(DEL user:0));
	$delete->(1500);
	$version = version_of('user:999');
	$leader->stop if $delete == \&by_steps;
	is($node->kvctl(qw(restore --missing --before), $version)->{out}, "1500\n", 'the whole request is undone');
}
$_->stop for grep { $_->pid } $cluster->nodes;

say_why('hashed shards delete a range in steps');
my $shards = Kvd::Shards->new(2)->start;
($node) = $shards->nodes;
$redis = Kvd::Redis->new($node->port);
$redis->ask(map { [ SET => $_, 'v' ] } names(3000));
$node->kvctl(qw(del --prefix user:));
my %command_of;
for my $key (names(12)) {
	my ($command, $shard) = $node->kvctl(qw(history --format table), $key)->{err} =~ /^  (kvctl .* --shard (\d+))/m;
	$command_of{$shard} = $command if !$command_of{$shard} || $command gt $command_of{$shard};
}
run_as_printed($node, $_) for values %command_of;
is(count(), 3000, 'the commands that history prints bring back the keys of each shard');
$_->stop for $shards->nodes;
done_testing;
