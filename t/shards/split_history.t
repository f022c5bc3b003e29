#!/usr/bin/perl
#
# split_history.t - nothing is half done without consent, while keys move and leaders die. With TLS and users.
#
# Why so: producers send pipelines that set two independent keys, and then push a job. A consumer that pops the job
# looks for both keys at once. Other clients write pairs of keys that may not be split, and which the moves part and
# unite. Each key is written once, so the clients' histories and the final data decide.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use POSIX ();
use Kvd::Production;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

use constant { PIPELINES => 10_000, PRODUCERS => 8, STEPS => 6 };

Kvd::Production->or_skip;
seed();
my $first = Kvd::Production->new(proxy => 0, election => 1000, steady => 1)->start;
my @clusters = ($first, add_shard('s2', nodes => 3, letter => 'p', election => 1000),
	add_shard('s3', nodes => 1, letter => 'q', settings => { pool_backends => 0 }));
my @nodes = map { $_->nodes } @clusters;
my $dir = test_dir();
my @children;

END { kill 'KILL', @children }

sub add_shard
{
	my ($name, %options) = @_;
	my $new = Kvd::Cluster->new(proxy => 0, %options);
	$_->{settings} = { $first->admit($_->port) } for $new->nodes;
	$first->administer(qw(put ordered keys));
	$first->administer(qr/already/, qw(shard add), $name, '127.0.0.1:' . $new->start->wait_leader->port);
	return $new;
}

sub move { return $first->administer(qr/already/, qw(shard move), @_) }
sub wait_moves { return Kvd::Shards::wait_moves($first->wait_leader) }
sub history { my ($kind) = @_; return map { [ split /\t/ ] } map { slurp($_) =~ /(.*)\n/g } glob "$dir/history.$kind*" }

# A process that repeats STEP until the file "stop" exists. STEP gets a function that asks, and a name that is new. It
# returns rows for the history. If the connection breaks, all answers are "lost", and another node is taken.
sub start_client
{
	my ($name, $step) = @_;
	my ($at, $parent) = (scalar @children, $$);
	my $pid = fork // die "cannot fork: $!\n";
	return push @children, $pid if $pid;
	local $SIG{PIPE} = 'IGNORE';
	my $c;
	my $ask = sub {
		my (@requests) = @_;
		my @answers = eval { ($c //= Kvd::Redis->new($nodes[ $at++ % @nodes ]->port))->ask(@requests) };
		undef $c if !@answers;
		return @answers ? map { s/\r\n/ /gr } @answers : ('lost') x @requests;
	};
	open my $out, '>', "$dir/history.$name" or POSIX::_exit(1);
	for (my $n = 0; !-e "$dir/stop" && getppid == $parent; $n++) {
		syswrite $out, join '', map { join("\t", @$_) . "\n" } $step->($ask, "$name.$n");
	}
	return POSIX::_exit(0);
}

sub values_of_job { my ($job) = @_; return ("app:a$job", "app:m$job") }

sub produce
{
	my ($ask, $job) = @_;
	my @sets = map { [ 'SET', $_, 1 ] } values_of_job($job);
	return [ $job, $ask->(@sets, [ 'RPUSH', 'app:queue', $job ]) ];
}

sub consume
{
	my ($ask) = @_;
	my @jobs = ($ask->([qw(BLMPOP 1 1 app:queue LEFT COUNT 100)]))[0] =~ /(producer\S+)/g or return;
	my @found = $ask->(map { [ 'EXISTS', $_ ] } map { values_of_job($_) } @jobs);
	return map { [ $_, splice @found, 0, 2 ] } @jobs;
}

sub write_pairs
{
	my ($ask, $name) = @_;
	my @rows;
	for my $form ([qw(atomic acct:a acct:m MSET)], [qw(atomic acct:a acct:m SET)], [qw(atomic app:m acct:a MSET)],
		[qw(atomic app:m acct:a SET)], [qw(atomic app:a app:m INCRBY)], [qw(split app:a app:m MSET)],
		[qw(split app:a app:m SET)]) {
		my ($kind, $command) = @$form[ 0, 3 ];
		my ($one, $other) = map { "$_$name." . @rows } @$form[ 1, 2 ];
		my @answers = $command eq 'MSET' ? $ask->([ 'MSET', $one, 1, $other, 1 ])
			: $ask->(['MULTI'], [ 'SET', $one, 1 ], [ $command, $other, 1 ], ['EXEC']);
		push @rows, [ $kind, $one, $other, $answers[-1] ];
	}
	return @rows;
}

sub is_unknown { return $_[0] =~ /\A(?:lost|-ERR outcome unknown)/ }

sub wait_for_progress
{
	my ($jobs) = @_;
	my $pairs = history('pairs');
	return poll_until(sub { sleep 1; history('consumer') >= $jobs && history('pairs') > $pairs + 42 }, 300,
		"$jobs jobs to be consumed");
}

sub check_barrier
{
	my %sent = map { ($_->[0] => $_) } history('producer');
	my @consumed = history('consumer');
	my (%seen, @missed);
	for my $job (@consumed) {
		push @missed, $job->[0] if grep { $sent{ $job->[0] }[$_] eq '+OK ' && $job->[$_] eq ':0 ' } 1, 2;
	}
	cmp_ok(scalar(grep { "@$_[1, 2]" eq ':1  :1 ' } @consumed), '>', PIPELINES / 2, @consumed . ' jobs are consumed');
	is(scalar @missed, 0, 'no consumer misses a value whose SET was acknowledged') or diag "the first: $missed[0]";
	is(scalar(grep { $seen{ $_->[0] }++ } @consumed), 0, 'no job is pushed twice');
	return;
}

sub check_pairs
{
	my @rows = history('pairs');
	my (%exists, %outcomes, @wrong);
	my $keys = sub { @{ Kvd::Redis->new($nodes[0]->port)->call(qw(KEYS *pairs*)) } };
	poll_until(sub { eval { %exists = map { ($_ => 1) } $keys->() } }, 120, 'the keys');
	for my $row (@rows) {
		my ($kind, $one, $other, $answer) = @$row;
		my $written = grep { $exists{$_} } $one, $other;
		my $outcome = is_unknown($answer) ? 'unknown' : $answer =~ /\A-/ ? 'refused' : 'done';
		my %allowed = (done => '2', refused => '0', unknown => $kind eq 'split' ? '012' : '02');
		$outcomes{"$kind $outcome"}++;
		push @wrong, "@$row: $written keys" if $allowed{$outcome} !~ /$written/ || "$kind$answer" =~ /\Asplit-CROSS/;
	}
	note explain \%outcomes;
	ok($outcomes{$_}, "some requests are $_") for 'atomic done', 'atomic refused', 'split done';
	return is(scalar @wrong, 0, 'each request has written what its answer says') || diag "the first: $wrong[0]";
}

$first->administer(qw(shard spread app: --independent --force));
move(qw(s2 app:m app:n));
wait_moves();
for my $node (@nodes) {
	poll_until(sub { eval { Kvd::Redis->new($node->port)->call(qw(MSET app:a 1 app:m 1)) eq 'OK' } }, 60, 'the rule');
}
start_client("producer$_", \&produce) for 1 .. PRODUCERS;
start_client("consumer$_", \&consume) for 1, 2;
start_client("pairs$_", \&write_pairs) for 1 .. 4;
for my $step (1 .. STEPS) {
	my $to = (qw(s2 s3 s1))[ $step % 3 ];
	move($to, "$_:m", "$_:n") for qw(app acct);
	if ($step % 3 != 2) {
		my $cluster = $clusters[ $step % 2 ];
		my $leader = $cluster->wait_leader;
		$cluster->stop($leader); # so that it dies with requests that it has not run
		$cluster->wait_leader(not => [$leader]);
		$cluster->kill9($leader);
		$cluster->start_node($leader);
	}
	wait_moves();
	wait_for_progress(PIPELINES * $step / STEPS);
}
spew("$dir/stop", '');
is(scalar(grep { waitpid $_, 0; $? != 0 } splice @children), 0, 'the clients end');
check_barrier();
check_pairs();
$_->stop for @nodes;
done_testing;
