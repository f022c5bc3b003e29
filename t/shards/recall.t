#!/usr/bin/perl
#
# recall.t - a write that a leader has sent on to other shards gets its true answer, too (rule N4).
#
# Why so: its records are in several logs. Each command loses its answer once after all its steps, and once its backend
# before the first of them.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use JSON::PP qw(encode_json);
use Time::HiRes qw(time);
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::StopPoint;
use Kvd::Test;

my ($links, %shard) = Kvd::Shards::clusters({ settings => { redis_clients => 'plain' } }, a => 2, b => 1);
my @nodes = my ($leader, $follower, $other) = ($shard{a}->wait_leader, $shard{a}->followers, $shard{b}->wait_leader);
wait_for_channels(@nodes);
my $link = $follower->name . '>' . $leader->name;
my ($direct, $redis, $there) = map { Kvd::Redis->new($_->port) } @nodes;
my ($A, $B) = qw(app:{b} app:{a}); # keys of the two shards
is($leader->kvctl(qw(shard spread app: --independent --force))->{code}, 0, 'the keys are independent');
poll_until(sub { Kvd::Redis->new($_->port)->call(MSET => $A, 1, $B, 1) eq 'OK' }, 60, 'the rule') for @nodes;

# Each of these sends a command, and returns a function that gives its answer.
my %WAYS = (
	Redis => sub { $redis->send_bytes(Kvd::Redis::encoded(@_)); sub { value_of($redis->answer) } },
	HTTP => sub {
		my $http = Kvd::Http->new($follower->port);
		$http->send_request(POST => '/v1/call', body => encode_json(\@_), fields => ['Content-Type: application/json']);
		return sub { join ' ', $http->answer->{body} =~ s/\A\{"result":|\}\n\z//gr =~ /[^][",]+/g };
	},
	kvctl => sub {
		my $out = test_dir() . '/kvctl.out';
		unlink $out;
		my $pid = start_command({ out => $out, err => $out }, kvd_bin('kvctl'), '-p', $follower->port, 'redis', @_);
		return sub { waitpid $pid, 0; join ' ', split ' ', slurp($out) };
	},
);

my %FAULTS = (
	'the answer is lost' => sub {
		my ($point, $is_done) = @_;
		$links->set($link, hold => 'back');
		$point->release;
		poll_until($is_done, 60, 'the effect');
		$links->cut($link);
		$links->set($link, hold => '-');
	},
	'the backend is killed' => sub { kill 'KILL', $_[0]->pid; $_[0]->release },
);

sub with_fault
{
	my ($way, $fault, $where, $is_done, @command) = @_;
	my $point = Kvd::StopPoint->new($where => 'any');
	my $answer = $WAYS{$way}->(@command);
	$FAULTS{$fault}->($point->wait_held, $is_done);
	return $answer->();
}

my @subscribers = map { Kvd::Redis->new($_->port) } $leader, $other;
$_->call(qw(SUBSCRIBE news)) for @subscribers;

for my $fault (sort keys %FAULTS) {
	for my $way (qw(HTTP kvctl)) {
		my $try = sub { with_fault($way, $fault, steps => @_) };
		$direct->call(DEL => $A, $B);
		is($try->(sub { $there->call(EXISTS => $B) }, MSET => $A, 1, $B, 1), 'OK', "$way, $fault: MSET");
		is($try->(sub { !$there->call(EXISTS => $B) }, DEL => $A, $B), 2, '... DEL counts the keys of both shards');
		$there->call(RPUSH => $B, qw(first second));
		is($try->(sub { $there->call(LLEN => $B) < 2 }, BLPOP => $A, $B, 1), "$B first", '... BLPOP has its element');
		is($there->call(LLEN => $B), 1, '... and has taken no other');
		is($try->(sub {1}, PUBLISH => news => 'once'), 2, '... PUBLISH counts the subscribers of both');
		$direct->call(PUBLISH => news => 'end');
		is(join(' ', map { value_of($_->answer)->[2] } map { ($_, $_) } @subscribers), join(' ', ('once end') x 2),
			'... and each gets the message once');
	}
	next if !has_lua();
	$there->call(DEL => $B);
	is(with_fault('kvctl', $fault, steps => sub { $there->call(GET => $B) },
		EVAL => "return redis.call('INCR', ARGV[1])", 0, $B), 1, "$fault: a script without named keys");
	is($there->call(GET => $B), 1, '... runs once');
}

SKIP: {
	skip 'kvd was built without Lua', 2 if !has_lua();
	my $library = "#!lua name=lib\nredis.register_function('one', function() return 1 end)";
	my $is_there = sub { $there->call(FCALL => one => 1, $B) eq '1' };
	is(with_fault('Redis', 'the answer is lost', transaction => $is_there, qw(FUNCTION LOAD), $library), 'lib',
		'FUNCTION LOAD');

	my $onward = $leader->name . '>' . $other->name;
	my $point = Kvd::StopPoint->new(transaction => 'any');
	$direct->send_bytes(Kvd::Redis::encoded(qw(FUNCTION DELETE lib)));
	$point->advance until grep { $_ == $point->pid } Kvd::Cluster::all_pids($other);
	$links->set($onward, hold => 'back');
	$point->release;
	poll_until(sub { !$is_there->() }, 60, 'the effect');
	$links->cut($onward);
	$links->set($onward, hold => '-');
	is($direct->answer, "+OK\r\n", "FUNCTION DELETE of the leader's own client, whose other shard's answer is lost");
}

# The follower has a quarter of a second to tell of its subscriber again. A busy machine may need several tries.
push @subscribers, Kvd::Redis->new($follower->port);
$subscribers[-1]->call(qw(SUBSCRIBE news));
my $right = grep { $links->cut($link); my $n = $redis->call(qw(PUBLISH news x)); sleep 1; $n eq '3' } 1 .. 4;
cmp_ok($right, '>=', 1, "PUBLISH counts a follower's subscriber just after its link has broken");

# An election after a silent leader may take more than the 3 seconds that a single node gets.
my @publish = ([qw(PUBLISH other x)]) x 2;
my @publishers = map { Kvd::Redis->new($other->port) } 1 .. 3;
$publishers[2]->ask(['MULTI'], [ SET => $B, 1 ], $publish[0]);
$links->set([ grep {/\Ab1>/} $links->links ], state => 'reset');
my ($began, @requests) = (time, [ $publish[0] ], \@publish, [ ['EXEC'] ]);
$publishers[$_]->send_bytes(join '', map { Kvd::Redis::encoded(@$_) } @{ $requests[$_] }) for 0 .. 2;
IO::Select->new(map { $_->socket } @publishers)->can_read(60);
cmp_ok(time - $began, '>', 5, 'PUBLISH waits for a shard that can elect a leader: alone, in a pipeline and in a MULTI');
$links->heal;

$_->stop for @nodes;
done_testing;
