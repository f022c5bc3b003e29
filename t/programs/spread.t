#!/usr/bin/perl
#
# spread.t - caches, sessions and results spread over three shards and return, while four queues deploy new workers.
#
# Why so: a queue joins some keys only when a worker starts or exits, and their names contain that of the host. The
# host names here sort before, between and after the spread prefixes. Celery's worker exits with jobs to give back.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(min sum uniq);
use Text::ParseWords qw(shellwords);
use Kvd::Production;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Steady;
use Kvd::Test;

Kvd::Production->or_skip;
plan skip_all => 'this suite operates nodes of kvd' if $ENV{KVD_ON_REDIS};
plan skip_all => 'kvd was built without Lua' if !has_lua();

my %STORES = (
	celery_results => { prefix => 'celery-task-meta-' },
	django_cache => { prefix => ':1:', database => 1, independent => 1 },
	keyv_cache => { prefix => 'keyv:', independent => 1 },
	rails_cache => { prefix => 'app:', independent => 1 },
	session_store => { prefix => 'sess:' },
);
my @HOSTS = qw(0a41c77be902 e5d20c6f19b3 web-7d9f b81f03c2aa64);
my $cluster = Kvd::Production->new(proxy => 0, election => 3000)->start;
my @followers = $cluster->followers;
my $c = Kvd::Redis->new($followers[0]->port);
my (@queues, @stores, @new);

sub shard
{
	my (@words) = @_;
	my $r = $cluster->kvctl(qw(--timeout 120s shard), @words);
	is($r->{code}, 0, "shard @words") or diag $r->{err};
	note $r->{out}, $r->{err};
	return Kvd::Shards::wait_moves($cluster->wait_leader);
}

sub add_shard
{
	my ($name) = @_;
	my $port = keep_port();
	push @new, Kvd::Test->new($name)->init(port => $port, $cluster->admit($port))->start;
	return shard('add', $name, "127.0.0.1:$port");
}

sub deploy
{
	my ($when) = @_;
	my $host = shift @HOSTS;
	$_->pause for @stores;
	replace_workers($host, @queues);
	check_running($when, @queues, @stores);
	for my $set (map { { sidekiq => 'processes', rq => 'rq:workers' }->{ $_->name } // () } @queues) {
		ok(poll_until(sub { grep {/$host/} @{ $c->call('SMEMBERS', $set) } }, 60), "... the new worker is in $set");
	}
	return;
}

# For each shard, the number of these keys that its map gives it.
sub keys_by_shard
{
	my ($prefix, $database) = @_;
	my $map = $cluster->wait_leader->client->call($Kvd::Proto::CMD{SHARDS}, chr $database)->{payload};
	my ($shards, $ranges, $rest) = unpack 'x18 v V a*', $map;
	$rest = substr $rest, 6 + sum unpack 'x2 C x v', $rest for 1 .. $shards;
	my (@ranges, @counts);
	for (1 .. $ranges) {
		my ($shard, $length) = unpack 'v v', $rest;
		(my $start, $rest) = unpack "x12 a$length a*", $rest;
		unshift @ranges, [ $start, $shard ];
	}
	for my $key (@{ value_of(($c->ask([ 'SELECT', $database ], [ 'KEYS', "$prefix*" ], [qw(SELECT 0)]))[1]) }) {
		$counts[ (grep { $_->[0] le $key } @ranges)[0][1] ]++;
	}
	return map { $_ // 0 } @counts[ 1 .. $shards ];
}

sub check_program
{
	my ($program) = @_;

	# In a warm shutdown on a busy machine, Celery may see its child's clean exit before that child's last result.
	my $log = $program->log =~ s/^.*(?:Worker exited prematurely: exitcode 0 .*|raise WorkerLostError\()$//mgr;
	is(join("\n", uniq $program->said('error'), $log =~ /^.*(?:ERR|Error|MOVED|CROSSSLOT).*/mg), '',
		sprintf '%s gets no error in %d calls', $program->name, scalar $program->said('ok'));
	is(join(' ', $program->jobs_not_done, $program->jobs_done_twice), '', '... and runs each job once')
		if $program->{queue};
	return $program->stop;
}

# Old jobs make the prefix large enough to be divided.
sub break_and_cure_rq
{
	my ($rq) = @_;
	$c->ask(map { [ 'HSET', sprintf('rq:job:%08x', $_ * 4_294_967), data => pack 'N*', map { rand 2**32 } 1 .. 400 ] }
		0 .. 999);
	isnt($cluster->kvctl(qw(shard spread rq:job:))->{code}, 0, 'the jobs of RQ are not spread without --force');
	shard(qw(spread rq:job: --force));
	shard('rebalance');
	my $broken = Kvd::Steady->of_kind('rq', $cluster, name => 'broken', port => $rq->{port}, functions => ['rq']);
	poll_until(sub { $broken->said('error') }, 120, 'a refusal');
	$broken->stop;
	my $report = $cluster->kvctl('doctor')->{out};
	my @cures = uniq $report =~ /kvctl shard (gather \S+)/g;
	is(scalar @cures, 1, 'the doctor names one command') or diag $report;
	return shard(shellwords($cures[0]));
}

seed();
wait_for_channels($cluster->nodes);
@queues = map { Kvd::Steady->of_kind($_, $cluster, name => $_, port => $followers[0]->port,
	$_ eq 'celery' ? (results => 1, countdown => 4) : ()) } qw(celery sidekiq rq bullmq);
@stores = map { Kvd::Steady->of_kind($_, $cluster, name => $_, port => $followers[1]->port) } sort keys %STORES;
check_running('the start', @queues, @stores);

add_shard($_) for qw(s2 s3);
shard('rebalance');
deploy('rebalanced without a declaration');

shard('spread', $_->{prefix}, '--database', $_->{database} // 0, $_->{independent} ? '--independent' : ())
	for @STORES{ map { $_->name } @stores };
shard('rebalance');
deploy('spread');
for my $name (map { $_->name } @stores) {
	my @counts = keys_by_shard($STORES{$name}{prefix}, $STORES{$name}{database} // 0);
	cmp_ok(min(@counts), '>=', sum(@counts) / 5, "each shard has a fifth of the keys of $name: @counts");
}

for my $rq (grep { $_->name eq 'rq' } @queues) {
	drain($rq);
	break_and_cure_rq($rq);
	check_running('cured', $rq);
}

for my $name (qw(s2 s3)) {
	shard('remove', $name) for 1, 2;
	deploy("without $name");
}
drain(@queues);
check_program($_) for @queues, @stores;
Kvd::Shards::stop(@new);
$cluster->no_crashes;
$cluster->stop_node($_) for $cluster->running;
done_testing;
