#!/usr/bin/perl
#
# journey.t - BullMQ and Sidekiq follow doc/coming-from-redis.md: a trial, the import, the switch to three nodes with
# TLS and logins, and the way back after all nodes are killed.
#
# Why so: each step has its own suite, but a team needs them to fit together. The workers stop early before both
# switches. So each time there are jobs that only the other server can run.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use Time::HiRes qw(time);
use lib "$FindBin::Bin/..";
use Kvd::Production;
use Kvd::Programs qw(app);
use Kvd::Redis;
use Kvd::Test;
use Kvd::WayBack;

use constant { PATIENCE_S => 120, JOBS => 30, NUMBERS => 100_000 };

plan skip_all => 'kvd was built without Lua' if !has_lua();
my %APP = (BullMQ => [ app(qw(bullmq_app.js bullmq ioredis)) ], Sidekiq => [ app(qw(sidekiq_app.rb sidekiq)) ]);
my @QUEUES = sort keys %APP;
@{ $APP{$_} } or plan skip_all => "$_ is not installed: make test-deps" for @QUEUES;
delete $ENV{KVD_TEST_EXPORT_PAUSE_MS};

my $redis = Kvd::WayBack::redis_or_skip()->start('--save', '', qw(--requirepass secret --repl-diskless-sync-delay 0));
my $redis_url = "redis://:secret\@127.0.0.1:$redis->{port}";
my $cluster = Kvd::Production->new(proxy => 0, steady => 1, election => 3000)->start;
wait_for_channels($cluster->nodes);
my $way = Kvd::WayBack->new($cluster, $redis, url => $redis_url, password => 'secret');

sub file { my ($queue, $name) = @_; return test_dir() . "/$queue/$name" }
sub numbers { my $path = file(@_); return -e $path ? slurp($path) =~ /^(\d+)\n/mg : () }
sub accepted { return { map { ($_ => [ numbers($_, 'produce.out') ]) } @QUEUES } }
sub logs { return join '', map { "\n$_:\n" . substr slurp($_), -2000 } glob test_dir() . '/*/{work,produce}.err' }

my (%pid, $producers);
mkdir test_dir() . "/$_" for @QUEUES;

sub start_all
{
	my ($role, $url) = @_;
	local $ENV{APP_FIRST} = $role eq 'produce' ? ++$producers * NUMBERS : 0;
	for my $queue (@QUEUES) {
		local $ENV{APP_DIR} = test_dir() . "/$queue";
		unlink file($queue, 'stop');
		$pid{$queue}{$role} = start_command({ out => file($queue, "$role.out"), err => file($queue, "$role.err") },
			$cluster->under, @{ $APP{$queue} }, $role, $url);
	}
	return;
}

# Sidekiq finishes its jobs after TERM. BullMQ's worker dies, so the next one has to find its stalled jobs.
sub end_all
{
	my ($role, $signal) = @_;
	$signal ? kill $signal, $pid{$_}{$role} : spew(file($_, 'stop'), '') for @QUEUES;
	defined Kvd::Test::wait_for($pid{$_}{$role}, PATIENCE_S) or die "$_ does not end" . logs() for @QUEUES;
	return;
}

sub wait_for_more
{
	my ($name) = @_;
	my %wanted = map { ($_ => JOBS + (() = numbers($_, $name))) } @QUEUES;
	poll_until(sub { !grep { (() = numbers($_, $name)) < $wanted{$_} } @QUEUES }, PATIENCE_S, sub { $name . logs() });
	return;
}

sub not_run
{
	my ($queue, $jobs) = @_;
	my %done = map { ($_ => 1) } numbers($queue, 'done');
	return grep { !$done{$_} } @{ $jobs->{$queue} };
}

sub all_run_at
{
	my ($url, $jobs, $name) = @_;
	cmp_ok(scalar not_run($_, $jobs), '>=', JOBS, "$_ has jobs that wait") for @QUEUES;
	start_all('work', $url);
	for my $queue (@QUEUES) {
		ok(eval { poll_until(sub { !not_run($queue, $jobs) }, PATIENCE_S, 'the jobs') }, "$queue: $name")
			or diag "lost: @{[ not_run($queue, $jobs) ]}" . logs();
	}
	return;
}

say_why('1. A trial, while the programs run on Redis.');
start_all($_, $redis_url) for qw(work produce);
wait_for_more('done');
my $r = run_command(kvd_bin('kvctl'), 'trial', $redis_url, qw(--snapshot --watch 1s --work-dir), test_dir());
like($r->{out}, qr/\tsummary\t.* keys imported .* requests checked/, 'the trial checks the data and the requests')
	or diag $r->{err};
unlike($r->{out}, qr/^(?:problem|unchecked)/m, '... and finds no problem');

say_why('2. The import, and the switch.');
my $log = test_dir() . '/import.err';
my $import = start_command({ err => $log }, $cluster->under_administrator, kvd_bin('kvctl'), '-u', $cluster->uri,
	'import', $redis_url, '--follow');
poll_until(sub { -e $log && slurp($log) =~ /^following/m }, PATIENCE_S, sub { 'the import: ' . slurp($log) });
wait_for_more('done');
end_all('work', 'TERM');
wait_for_more('produce.out');
end_all('produce');
kill 'INT', $import;
is(Kvd::Test::wait_for($import, PATIENCE_S), 0, 'the import ends') or diag slurp($log);
my ($first, $second) = map { $cluster->redis_url($_->port) } $cluster->followers;
all_run_at($first, accepted(), "kvd runs Redis' jobs");
start_all('produce', $second);

say_why('3. The way back stays open.');
$way->start('--replace')->wait_round;
wait_for_more('done');
$way->wait_round;
end_all('work', 'TERM');
wait_for_more('produce.out');
my @seen; # [ jobs, a time after they were accepted ]
($way->{nudge} = sub { push @seen, [ accepted(), time * 1000 ] })->();
$way->wait_round;

say_why('4. All nodes die, and the programs go back.');
$cluster->kill9($_) for $cluster->nodes;
end_all('produce', 'KILL');
is($way->end('INT'), 3, 'kvctl ends without a last round');
like($way->said, qr/Redis has the state of \d\d:\d\d:\d\d.*\n\z/, '... and tells the time of the marker');
my $marker = $way->marker;
ok($marker->{whole}, 'which is whole');
my ($promised) = map { $_->[0] } grep { $_->[1] < $marker->{time_ms} } reverse @seen;
all_run_at($redis_url, $promised, "each job runs that was accepted before the marker's time");
start_all('produce', $redis_url);
wait_for_more('produce.out');
end_all('produce');
my $jobs = accepted();
@$_ = grep { $_ >= $producers * NUMBERS } @$_ for values %$jobs;
ok(poll_until(sub { !grep { not_run($_, $jobs) } @QUEUES }, PATIENCE_S, sub { 'new jobs' . logs() }), 'new jobs run');

say_why('5. kvd returns.');
$cluster->start_node($_) for $cluster->nodes;
$cluster->wait_leader;
like($way->start->verdict, qr/\A4 .*somebody else has written to Redis/, 'its older data does not overwrite Redis');
end_all('work', 'KILL');
$cluster->stop_node($_) for $cluster->running;
done_testing;
