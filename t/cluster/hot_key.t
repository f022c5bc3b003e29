#!/usr/bin/perl
#
# hot_key.t - all writers of one key share a sync, and none is answered from a write that is then lost.
#
# Why so: a transaction reads writes that are not committed yet. Each client here appends tokens of its own to one key.
# The answer to APPEND is the new length, which counts all tokens before. So it is wrong in the final value if one of
# them was lost, and every acknowledged token must be exactly where its answer said.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Handle;
use POSIX ();
use Time::HiRes qw(sleep);
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Paths;
use Kvd::Redis;
use Kvd::Shards;

use constant { CLIENTS => 6, TOKEN_BYTES => 8, PROGRESS => 40, PAUSE_S => 0.005 };
my $KEY = '{bar}tokens';

seed();
$SIG{PIPE} = 'IGNORE';

# One pipeline. Returns a line for each token: the length that it was told, "refused", or "unknown".
sub append_tokens
{
	my ($c, @tokens) = @_;
	my $multi = rand() < 0.3;
	my @requests = map { [ 'APPEND', $KEY, $_ ] } @tokens;
	my @answers = eval { $c->ask($multi ? (['MULTI'], @requests, ['EXEC']) : @requests) };
	return map {"$_ unknown\n"} @tokens if !@answers;
	@answers = $answers[-1] =~ /\A\*\d/ ? elements($answers[-1]) : ($answers[-1]) x @tokens if $multi;
	return map {
		my $answer = shift @answers;
		"$_ " . ($answer =~ /\A:(\d+)/ ? $1 : $answer =~ /outcome unknown/ ? 'unknown' : 'refused') . "\n";
	} @tokens;
}

sub client_loop
{
	my ($no, $path, $stop, @ports) = @_;
	open my $out, '>>', $path or die "cannot write $path: $!\n";
	$out->autoflush(1);
	my ($c, $n) = (undef, 0);
	while (!$$stop) {
		sleep PAUSE_S;
		$c ||= eval { Kvd::Redis->new($ports[ rand @ports ]) } or next;
		my $lines = join '', append_tokens($c, map { sprintf '%d.%05x,', $no, ++$n } 0 .. rand 3);
		print $out $lines;
		$c = undef if $lines =~ /unknown|refused/;
	}
	return;
}

# Calls $faults while clients append at these nodes. It gets a function that waits until they have made progress.
sub with_clients
{
	my ($name, $nodes, $faults) = @_;
	my ($path, $parent, @pids) = (test_dir() . "/$name.tokens", $$);
	my @ports = map { $_->port } @$nodes;
	spew($path, '');
	for my $no (1 .. CLIENTS) {
		my $seed = int rand 2**31;
		push @pids, fork // die "cannot fork: $!\n";
		next if $pids[-1] != 0;
		Kvd::Test::die_with_parent($parent);
		srand $seed;
		my $stop = 0;
		$SIG{TERM} = sub { $stop = 1 };
		POSIX::_exit(eval { client_loop($no, $path, \$stop, @ports); 1 } ? 0 : 1);
	}
	my $progress = sub {
		my $from = -s $path || 0;
		poll_until(sub { (() = slurp($path, $from) =~ / \d+$/mg) >= PROGRESS }, 120, 'tokens to be acknowledged');
	};
	$progress->();
	$faults->($progress);
	$progress->();
	kill 'TERM', @pids;
	is_deeply([ map { waitpid $_, 0; $? } @pids ], [ (0) x CLIENTS ], "$name: the clients end");
	check_tokens($name, slurp($path), $ports[0]);
	return;
}

sub check_tokens
{
	my ($name, $lines, $port) = @_;
	my (%end, @wrong, $value);
	poll_until(sub {
		my ($answer) = eval { Kvd::Redis->new($port)->ask([ 'GET', $KEY ]) };
		return defined $answer && $answer =~ /\A\$\d/ && defined($value = value_of($answer));
	}, 120, 'the final value');
	for (my $at = 0; $at < length $value; $at += TOKEN_BYTES) {
		my $token = substr $value, $at, TOKEN_BYTES;
		push @wrong, "$token is there twice" if $end{$token};
		$end{$token} = $at + TOKEN_BYTES;
	}
	while ($lines =~ /^(\S+) (\w+)$/mg) {
		my ($token, $told, $is) = ($1, $2, $end{$1} // 'refused');
		push @wrong, "$token was told $told, and is $is" if $told ne 'unknown' && $told ne $is;
	}
	is_deeply([ splice @wrong, 0, 10 ], [], "$name: each token is where its answer said");
	return;
}

sub syncs_of
{
	my ($cluster, $work) = @_;
	my $leader = $cluster->wait_leader;
	my $before = $cluster->stats($leader)->{'log.flushes'};
	$work->($leader->port);
	return $cluster->stats($leader)->{'log.flushes'} - $before;
}

say_why('writers of one key share syncs');
my $single = Kvd::Cluster->new(nodes => 1, proxy => 0)->start;
my ($node) = $single->nodes;
$single->wait_leader;
$single->slow_disk($node, 200);
for my $requests ([ [qw(APPEND a x)] ], [ ['MULTI'], [qw(GET m)], [qw(INCRBYFLOAT m 1)], ['EXEC'] ]) {
	my @clients = map { Kvd::Redis->new($node->port) } 1 .. 20;
	$_->call('PING') for @clients;
	my $syncs = syncs_of($single, sub {
		$_->send_bytes(join '', map { Kvd::Redis::encoded(@$_) } @$requests) for @clients;
		for my $c (@clients) { $c->answer for @$requests }
	});
	cmp_ok($syncs, '<=', 10, "20 clients with $requests->[0][0]");
}
is_deeply(Kvd::Redis->new($node->port)->call(qw(MGET a m)), [ 'x' x 20, 20 ], 'each write counts');
my @lengths;
cmp_ok(syncs_of($single, sub { @lengths = Kvd::Redis->new($_[0])->ask(([qw(APPEND p x)]) x 100) }),
	'<=', 10, 'a pipeline of 100');
is_deeply([ map { value_of($_) } @lengths ], [ 1 .. 100 ], '... is answered in its order');
$single->slow_disk($node, 0);
is(shown(join '', Kvd::Redis->new($node->port)->ask([qw(APPEND o a)], [qw(INCRBYFLOAT o 1)], [qw(SET o)],
	[qw(GETSET o b)], [qw(SET o c BAD)], [qw(SET o d GET)], [qw(SET o e)], [qw(GETDEL o)], [qw(GETDEL o)], [qw(GET o)]))
		=~ s/-ERR [^\\]*/-/gr,
	':1\r\n-\r\n-\r\n$1\r\na\r\n-\r\n$1\r\nb\r\n+OK\r\n$1\r\ne\r\n$-1\r\n$-1\r\n',
	'errors, plain writes and reads keep their places among them');

say_why('a single node loses backends, and crashes while a sync is under way');
$single->slow_disk($node, 10);
with_clients('single', [$node], sub {
	my ($progress) = @_;
	for (1 .. 5) {
		$node->kill9('backend');
		$progress->();
	}
	for (1 .. 2) {
		$single->kill9($node);
		$single->start_node($node);
		$progress->();
	}
});
$single->stop_node($node, 'fast');

say_why('a leader is cut off with a tail that others never get, and another one is killed');
$ENV{KVD_TEST_TYPE_LIMITS} = Kvd::Paths::tiny_strings(100);
my $three = Kvd::Cluster->new(nodes => 3, election => 500, letter => 'c',
	settings => { follower_requests => 'forward' })->start;
$three->wait_leader;
with_clients('failover', [ $three->nodes ], sub {
	my ($progress) = @_;
	my $old = $three->wait_leader;
	$three->isolate($old);
	$three->wait_leader(not => [$old]);
	$three->heal;
	$progress->();
	$old = $three->wait_leader;
	$three->kill9($old);
	$three->start_node($old);
});
$three->wait_same;
$three->stop_node($_, 'fast') for $three->nodes;

say_why('the key moves between shards');
my ($links, %shard) = Kvd::Shards::clusters(a => 1, b => 1);
my @all = map { $_->nodes } @shard{qw(a b)};
my $both = Kvd::Shards->of(@all);
my $slots = join '-', map { Kvd::Shards::slot('bar') + $_ } -1000, 1000;
sub ctl { return run_command(kvd_bin('kvctl'), '-u', $both->uri('timeout=60s'), 'shard', @_) }
sub owner { return ctl('--format', 'tsv')->{out} =~ /^b\t.*\b$slots\b/m ? 'b' : 'a' }
with_clients('moves', \@all, sub {
	my ($progress) = @_;
	for my $to (qw(b a b a)) {
		is(ctl('move', $to, $slots)->{code}, 0, "to $to");
		Kvd::Shards::wait_moves($all[0]);
		poll_until(sub { owner() eq $to }, 60, "the map to name shard $to");
		$progress->();
	}
});
# One of these nodes has the key, the other one has '{foo}'.
for my $n (0 .. $#all) {
	my @answers = Kvd::Redis->new($all[$n]->port)->ask(map { [ 'APPEND', "{$_->[0]}$n", $_->[1] ] }
		[qw(bar a)], [qw(foo bb)], [qw(bar ccc)], [qw(foo dddd)]);
	is_deeply([ map { value_of($_) } @answers ], [ 1, 2, 4, 6 ], 'held and forwarded answers keep their order');
}
for my $c (@shard{qw(a b)}) {
	is($c->stop_node($_, 'fast'), 0, $_->name . ' stops') for $c->nodes;
}
done_testing;
