#!/usr/bin/perl
#
# failover.t - the clients of a gateway notice no failure of a node, in the production set-up.
#
# Why so: writes are always under way when the leader fails, so some of their answers are lost. Each client counts its
# own key, which shows a gap or a double at once.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Gateway;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Test;

use constant { CLIENTS => 8, ROUNDS => 10 };

Kvd::Production->or_skip;
my $cluster = Kvd::Production->new(election => 1000, steady => 1)->start;
my $gateway = Kvd::Gateway->new('gw', $cluster)->start->wait_ready;
my @clients = map { $gateway->redis } 1 .. CLIENTS;
my ($subscriber, $worker) = map { $gateway->redis } 1, 2;
$subscriber->ask([qw(SUBSCRIBE news)]);
my $done = 0;

# Each round pipelines a count for each client, a message and a job. The event happens during the middle one.
sub work_through
{
	my ($what, $event) = @_;
	my @wrong;
	for my $round (1 .. ROUNDS) {
		$done++;
		$worker->send_bytes(Kvd::Redis::encoded(qw(BLPOP jobs 0)));
		$clients[$_]->send_bytes(Kvd::Redis::encoded(INCR => "n:$_")) for 0 .. $#clients;
		$clients[0]->send_bytes(Kvd::Redis::encoded(@$_, $done)) for [qw(PUBLISH news)], [qw(RPUSH jobs)];
		$event->() if $round == ROUNDS / 2;
		push @wrong, grep { $_ ne ":$done\r\n" } map { $_->answer } @clients;
		push @wrong, grep { !/\A:/ } map { $clients[0]->answer } 1, 2;
		push @wrong, grep { !/\r\n$done\r\n\z/ } map { $_->answer } $subscriber, $worker;
	}
	return is_deeply(\@wrong, [], "$what: no error, gap or double");
}

sub heal_with
{
	my ($mend) = @_;
	$mend->();
	$cluster->wait_settled;
	return;
}

my $leader = $cluster->wait_leader;
work_through('the leader is killed', sub { $cluster->kill9($leader) });
heal_with(sub { $cluster->start_node($leader) });

$leader = $cluster->wait_leader;
work_through('the leader freezes', sub { $cluster->stop($leader) });
work_through('... and wakes up', sub { $cluster->cont($leader) });
$cluster->wait_settled;

$leader = $cluster->wait_leader;
work_through('the leader is cut off from the others', sub { $cluster->isolate($leader) });
heal_with(sub { $cluster->heal });

# That node still gives signs of life, so a script would wait there for longer than any library does.
$leader = $cluster->wait_leader;
my ($consensus) = @{ $leader->children->{consensus} };
my $scripts = $gateway->redis;
kill 'STOP', $consensus;
$scripts->send_bytes(Kvd::Redis::encoded(EVAL => 'return redis.call("INCR", KEYS[1])', 1, 'scripted'));
is(eval { $scripts->answer }, ":1\r\n", "the leader's consensus worker hangs: a script runs at the next leader");
like($gateway->log, qr/former leader at \S+ leaves requests unanswered/, '... without waiting for its deadline');
heal_with(sub { kill 'CONT', $consensus });
is($scripts->call(qw(GET scripted)), 1, '... and only there');

for my $node ($cluster->nodes) {
	work_through($node->name . ' stops', sub { $cluster->stop_node($node, 'fast') });
	heal_with(sub { $cluster->start_node($node) });
}
is($clients[0]->call(qw(LLEN jobs)), 0, 'no job is left');
poll_until(sub { $clients[0]->call(qw(PUBSUB NUMSUB news))->[1] == 1 }, 30, 'the last leader to count the subscriber');

$cluster->kill9($_) for $cluster->followers;
poll_until(sub { $gateway->page('/readyz')->{code} == 503 }, 60, '/readyz to fail without a majority');
is($gateway->page('/livez')->{code}, 200, 'the gateway still lives');
$cluster->start_node($_) for grep { !$_->pid } $cluster->nodes;
$gateway->wait_ready;
work_through('the majority is back', sub { });
is($gateway->metric('lost_answers_unknown_total'), 0, 'no outcome stayed unknown');

$cluster->no_crashes;
$cluster->stop_node($_, 'fast') for $cluster->running;
done_testing;
