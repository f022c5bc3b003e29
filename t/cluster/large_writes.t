#!/usr/bin/perl
#
# large_writes.t - a write of several records through a follower, while leaders and followers fail (rules V1 to V6).
#
# Why so: its first records are committed long before it takes effect, so every node has to drop them alike.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Failovers;
use Kvd::Large;
use Kvd::Redis;
use Kvd::Test;

plan skip_all => 'kvd was built without Lua' if !has_lua();
Kvd::Production->or_skip;

my $site = Kvd::Failovers->start(election => 3000, settings => { memtable_size => '32MB', stuck_timeout => '10min' });
my ($cluster, $entry) = ($site->cluster, $site->entry);
my $c = Kvd::Redis->new($entry->port);

sub states { return join ' ', map { state_of(Kvd::Redis->new($_->port)) } $cluster->running }
sub third { my $leader = $site->other_leader; return (grep { $_ != $leader && $_ != $entry } $cluster->nodes)[0] }
sub answer_of { my ($held) = @_; $held->{point}->release; return value_of($held->{client}->answer) }

sub hold_committed
{
	my (@request) = @_;
	my $leader = $site->other_leader;
	my $held = hold_large_write($entry, chain_end => @request);
	my $end = $cluster->stats($leader)->{'log.inserted'};
	poll_until(sub { !grep { $cluster->stats($_)->{'log.commit'} < $end } $cluster->running }, 120, 'the commit');
	return ($held, $leader);
}

is($c->call(large_write()), 1, 'a large write through a follower');

subtest 'a follower restarts in the middle' => sub {
	my ($third, $term) = (third(), $cluster->term($entry));
	my ($held) = hold_committed(large_write(SPILLS));
	is(states(), '1 1 1', 'all nodes serve reads meanwhile, and show none of it');
	$cluster->kill9($third);
	$cluster->start_node($third);
	is(answer_of($held), 2, 'the write ends');
	$cluster->wait_settled;
	is(states(), '2 2 2', 'all nodes show all of it');
	is($cluster->term($entry), $term, 'there was no election');
};

subtest 'the leader is killed before the last record' => sub {
	my ($held, $leader) = hold_committed(large_write());
	my $void = (chains($entry))[1];
	$cluster->kill9($leader);
	is(answer_of($held), 3, 'the client gets its answer');
	is(states(), '3 3', '... and the write has taken effect once');
	cmp_ok((chains($entry))[1], '>', $void, '... after a void try');
	$cluster->start_node($leader);
	$cluster->wait_settled;
};

subtest 'the answer is lost' => sub {
	my ($held, $leader) = hold_committed(large_write(SPILLS / 5));
	my $direct = Kvd::Redis->new($leader->port);
	$site->hold('back');
	$held->{point}->release;
	poll_until(sub { state_of($direct) eq '4' }, 120, 'the write');
	$site->break_links;
	is(answer_of($held) . ' ' . states(), '4 4 4 4', 'a recall finds the note after many megabytes of a chain');
};

subtest 'a change of the members comes between' => sub {
	my $third = third();
	my ($held, $leader) = hold_committed(large_write());
	is($leader->kvctl(qw(cluster demote), $third->name)->{code}, 0, 'a follower becomes a standby');
	is(answer_of($held), 5, 'the write runs again');
};

subtest 'writers at a follower outlast their usual 10 seconds' => sub {
	my ($held) = hold_committed(each_key("redis.call('SET', key, 5)"));
	my @clients = map { Kvd::Redis->new($entry->port) } 1 .. 3;
	my @writes = ([qw(SET big:text 1)], [qw(INCR counter)], [qw(LPUSH big:list 1)]);
	$clients[$_]->send_bytes(Kvd::Redis::encoded(@{ $writes[$_] })) for 0 .. 2;
	my $until = Kvd::Test::now() + 12;
	poll_until(sub { Kvd::Test::now() > $until });
	is(answer_of($held), 0, 'the large write ends');
	is(join(' ', map { value_of($_->answer) } @clients), 'OK 1 1', '... and so do those that have waited for it');
};

subtest 'a long script gets its time before much of its work is lost' => sub {
	my $leader = $site->other_leader;
	my $script = <<'END';
for i = 1, 400 do redis.call('SET', 'long:key:' .. i, 1) end
local began, i = os.clock(), 0
while os.clock() < began + 0.02 do end    -- it leaves the pool backend
redis.log(redis.LOG_WARNING, 'long script ' .. ARGV[1])
while os.clock() < began + 1.3 do i = i + 1; redis.call('EXISTS', 'long:none:' .. i) end
return redis.call('INCR', 'long:' .. ARGV[1])
END
	my ($tries, $answer);
	for my $round (1 .. 9) {    # on a loaded machine, it may begin too late for that
		$answer = $c->call(EVAL => $script, 0, $round);
		$tries = () = $leader->log =~ /long script $round/g;
		last if $tries == 2;
	}
	is("$tries $answer", '2 1', 'it starts again after a second, and takes effect once');
};

subtest 'a script that has written takes its turn when it reads a long list' => sub {
	my $leader = $site->other_leader;
	my $direct = Kvd::Redis->new($leader->port);
	$direct->call(RPUSH => 'herd:jobs', 1 .. 1000);
	my $script = <<'END';
local n = redis.call('INCR', 'herd:n')
redis.call('LRANGE', 'herd:jobs', 0, -1)
local began = os.clock()
while os.clock() < began + 0.12 do end
redis.log(redis.LOG_WARNING, 'one of the herd')
return n
END
	my @clients = map { Kvd::Redis->new($leader->port) } 1 .. 4;
	$_->send_bytes(Kvd::Redis::encoded(EVAL => $script, 0)) for @clients;
	is(join(' ', sort map { value_of($_->answer) } @clients), '1 2 3 4', 'four of them run at once');
	cmp_ok(scalar(() = $leader->log =~ /one of the herd/g), '<', 7, '... and they do not all run to their end in vain');
};

subtest 'many writers of the same keys' => sub {
	my @clients = map { Kvd::Redis->new($_->port) } ($entry, $site->other_leader) x 2;
	$_->send_bytes(Kvd::Redis::encoded(large_write()) x 3) for @clients;
	my @halves = grep {/,/} map { $c->call(qw(INCRBY big:7 0)); state_of($c) } 1 .. 20;
	is_deeply([ sort { $a <=> $b } map { value_of($_->answer) } (@clients) x 3 ], [ 6 .. 17 ], 'each has its turn');
	is("@halves", '', 'no reader has seen half');
};

$c->call(each_key("redis.call('DEL', 'filler:' .. i)"));
is($entry->kvctl({ timeout => 120 }, qw(--timeout 60s cluster check))->{code}, 0, 'all nodes hold the same data');

subtest 'a standby takes over in the middle' => sub {
	my $standby = third();
	my ($held) = hold_committed(large_write());
	$cluster->kill9($_) for $cluster->running;
	$held->{point}->release;
	my $r = run_command(kvd_bin('kvd'), '-D', $standby->dir, qw(--recover-alone --yes));
	is($r->{code}, 0, 'it is recovered alone') or diag $r->{err};
	$cluster->start_node($standby);
	poll_until(sub { states() =~ /\A\d/ }, 60, 'the standby to lead');
	is(states(), 17, '... and has none of the unfinished write');
	$cluster->stop_node($standby);
};

done_testing;
