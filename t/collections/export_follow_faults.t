#!/usr/bin/perl
#
# export_follow_faults.t - kvctl export --follow on three nodes with TLS and logins, while any side is killed.
#
# Why so: random commands find writes that a round misses. Transfers find a state that kvd never had: each moves
# units between keys of several types and databases, so each state of kvd has the same sum.
#
# KVD_TEST_REDIS names another target than Redis 7.0. KVD_ROUNDS says how many kills there are.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use JSON::PP;
use List::Util qw(sum0);
use POSIX ();
use lib "$FindBin::Bin/..";
use Kvd::Compare::Steps;
use Kvd::Production;
use Kvd::Rdb;
use Kvd::Redis;
use Kvd::Test;
use Kvd::WayBack;

use constant { KILLS => $ENV{KVD_ROUNDS} || ($ENV{KVD_SOAK} ? 300 : 6), UNITS => 20, STATES => 60, MAX_S => 3600 };

Kvd::Production->or_skip;
$ENV{KVD_SEED} //= time if $ENV{KVD_ROUNDS};
seed();
my @OPEN = ('--save', '', qw(--protected-mode no)); # it takes kvctl's loopback addresses for other machines
my @DURABLE = (@OPEN, qw(--appendonly yes));
my $redis = Kvd::WayBack::redis_or_skip()->start(@DURABLE);
my $cluster = Kvd::Production->new(proxy => 0, election => 600)->start;
wait_for_channels($cluster->nodes);
my @ports = map { $_->{client_port} } $cluster->nodes;
$Kvd::Compare::Draw::PEER = 'redis74' if $redis->client->call(qw(COMMAND INFO hpexpire))->[0];

# The first node that runs. Requests may fail during an election.
sub to_kvd
{
	my (@requests) = @_;
	for my $port (@ports) {
		my @answers = eval { Kvd::Redis->new($port)->ask(@requests) };
		return @answers if @answers;
	}
	return;
}

# Calls the function again and again in a process of its own, until the result is called.
sub in_background
{
	my ($work) = @_;
	my ($stop, $parent, $until) = (test_dir() . '/stop', $$, time + MAX_S);
	unlink $stop;
	my $pid = fork // die "cannot fork: $!\n";
	if ($pid == 0) {
		Kvd::Test::die_with_parent($parent);
		local $SIG{PIPE} = 'IGNORE';
		my $worked = eval { $work->() until -e $stop || time > $until; 1 } or warn $@;
		POSIX::_exit($worked ? 0 : 1);
	}
	return sub { spew($stop, ''); (Kvd::Test::wait_for($pid, 120) // 1) == 0 or die "the writer has failed\n" };
}

# The first database has the marker, and each has one of these keys. A unit is 1 in a number, or an element.
my @ACCOUNTS = (
	{ database => 0, read => [qw(GET sum:string)], add => sub { [ 'INCRBY', 'sum:string', $_[0] ] } },
	{ database => 1, read => [qw(HGET sum:hash f)], add => sub { [ qw(HINCRBY sum:hash f), $_[0] ] } },
	{ database => 2, read => [qw(ZSCORE sum:zset m)], add => sub { [ qw(ZINCRBY sum:zset), $_[0], 'm' ] } },
	{ database => 2, read => [qw(LLEN sum:from)] },
	{ database => 2, read => [qw(LLEN sum:to)] },
);

sub transfer
{
	my @two = map { $ACCOUNTS[ rand 3 ] } 1, 2;
	my $amount = 1 + int rand 1000;
	return (['MULTI'], (map { ([ 'SELECT', $two[$_]{database} ], $two[$_]{add}->($_ ? $amount : -$amount)) } 0, 1),
		[qw(SELECT 2)], [ 'RPOPLPUSH', rand() < 0.5 ? qw(sum:from sum:to) : qw(sum:to sum:from) ], ['EXEC']);
}

my $way = Kvd::WayBack->new($cluster, $redis, nudge => sub { to_kvd([qw(SET nudge 1)]) });
my @faults = (
	sub { $way->end('KILL'); $way->start },
	sub { $redis->stop('KILL'); $redis->start(@DURABLE) },
	sub { my $leader = $cluster->wait_leader; $cluster->kill9($leader); $cluster->start_node($leader) },
);

say_why('Each state of Redis keeps the sum.');
my @fill = ([qw(SELECT 2)], ['MULTI'], [qw(DEL sum:from)], [ 'RPUSH', 'sum:from', 1 .. UNITS ], ['EXEC']);
$cluster->wait_for(sub { ((to_kvd(@fill))[-1] // '') =~ /\A\*2/ }, $cluster->patience, 'the first write');
my @read = (['MULTI'], [qw(GET kvd:export)], (map { ([ 'SELECT', $_->{database} ], $_->{read}) } @ACCOUNTS), ['EXEC']);
my $stop = in_background(sub { to_kvd(map { transfer() } 1 .. 200) });
$way->start->wait_round;
my %sum; # by the marker's cursor
for my $fault (@faults, sub { }) {
	my $wanted = keys(%sum) + STATES / 4;
	$way->wait_for(sub {
		my $answers = (must($redis->client, @read))[-1];
		my $marker = decode_json(shift @$answers);
		$sum{ $marker->{cursor} } = sum0(grep { defined && $_ ne 'OK' } @$answers) if $marker->{whole};
		keys %sum >= $wanted;
	}, 'further states');
	$fault->();
}
$stop->();
is_deeply([ grep { $_ != UNITS } values %sum ], [], 'none of ' . keys(%sum) . ' states is broken');

say_why('Random commands in three databases.');
$stop = in_background(sub {
	my @steps = grep { $_->{pipeline} >= 0 } Kvd::Compare::Steps::draw_round(0);
	to_kvd([ 'SELECT', int rand 3 ], map {@$_} Kvd::Compare::Steps::pipelines(@steps));
	to_kvd([ 'SWAPDB', int rand 3, int rand 3 ]) if rand() < 0.1;
});
for my $kill (1 .. KILLS) {
	$way->wait_round;
	select undef, undef, undef, rand 0.1;
	$faults[ $kill % @faults ]->();
}
$way->wait_round;
$stop->();
$cluster->wait_settled;
is($way->end('INT'), 0, 'Ctrl-C') or diag $way->said;
my $fresh = Kvd::WayBack::redis_or_skip()->start(@OPEN);
my $r = $cluster->kvctl('export', "redis://127.0.0.1:$fresh->{port}");
is($r->{code}, 0, 'a fresh export') or diag $r->{err};
same_contents($redis->{port}, $fresh->{port}, '... has the same keys', databases => [ 0 .. 15 ], deadlines => 0);

my $leader = $cluster->wait_leader;
$cluster->kill9($_) for +(grep { $_ != $leader } $cluster->running)[0], $leader;
like($way->start->verdict, qr/\A3 /, 'after a start without a majority, the unit tries again');
$cluster->stop_node($_) for $cluster->running;
done_testing;
