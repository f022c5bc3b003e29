#!/usr/bin/perl
#
# kvctl.t - kvctl lock, lease and put --lease; dump and restore leave keys on leases out.
#
# Why so: lock stands between a shell and a command. It must leave the command's words, exit code, signals and terminal
# as they are, and it must end the command, with its children, before anybody else can get the lock.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Locks;
use Kvd::Terminal;
use Kvd::Test;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init(port => keep_port())->start;
my $c = $node->client;
my $dir = test_dir();
my @kvctl = (kvd_bin('kvctl'), '-u', 'kv://127.0.0.1:' . $node->port . '/?timeout=50s');
my $jobs = 0;

sub wait_end { return Kvd::Test::wait_for($_[0]{pid}, 60) }
sub said
{
	my ($job, $pattern) = @_;
	return poll_until(sub { (slurp($job->{out}) =~ $pattern)[0] }, 60, "$pattern in $job->{out}");
}
sub is_gone
{
	my ($pid) = @_;
	return poll_until(sub { (eval { slurp("/proc/$pid/stat") } // ') Z') =~ /\) Z/ }, 60, "the end of $pid");
}

sub start
{
	my $out = "$dir/job" . ++$jobs;
	spew($out, '');
	return { out => $out, pid => start_command({ out => $out, err => $out }, @kvctl, @_) };
}

# A command that prints its pid, and runs until it is ended.
sub hold
{
	my $job = start('lock', @_, 'sh', '-c', 'echo $$; exec sleep 120');
	return { %$job, command => said($job, qr/^(\d+)$/m) };
}

subtest 'a command runs' => sub {
	my $r = $node->kvctl(qw(lock job sh -c), 'echo $KVD_LOCK_TOKEN $KVD_LOCK_KEY $KVD_LOCK_LEASE; exit 7');
	like($r->{out} . $r->{err}, qr/\A\d+ lock:\{job\}\/(\w{16})-0 \1\n\z/, 'it gets token, key and lease');
	is($r->{code}, 7, '... and gives its exit code');
	is_deeply([ line($c, 'job'), lease($c, 'list')->{leases} ], [ [], [] ], 'lock and lease are gone afterwards');
	is($node->kvctl(qw(lock job --ttl 1min printf %s: -e --ttl -- -p), 'a\tb')->{out}, '-e:--ttl:--:-p:a\tb:',
		'its words are its own');
	like($node->kvctl(qw(lock -e), 'a\x41', qw(-- printenv KVD_LOCK_KEY))->{out}, qr/\{aA\}/, '-e is for the name');
	is($node->kvctl({ stdin => "in\n" }, qw(lock job cat))->{out}, "in\n", 'it reads standard input');
	is($node->kvctl(qw(lock job sh -c), 'kill -9 $$')->{code}, 137, 'its end by a signal is 128 + N');
	is($node->kvctl(qw(lock job), "$dir/none")->{code}, 127, 'a missing program is 127');
	is($node->kvctl({ stdin => "lock job true\nlock job echo twice\n" })->{out}, "twice\n", 'a script may lock');
	is($node->kvctl('lock', @$_)->{code}, 2, "wrong usage: lock @$_") for [], ['job'], [qw(a}b true)],
		[qw(job --ttl 15 true)], [qw(--list a b)];
	SKIP: {
		skip 'there are no pseudo terminals', 1 if !has_terminal() || run_command('setsid', '--version')->{code} != 0;
		$r = on_terminal({ ahead => "typed\n" }, qw(setsid -w -c), @kvctl, qw(lock job sh -c), 'read x; echo got $x');
		like($r->{screen}, qr/got typed/, 'it can read from the terminal');
	}
};

subtest 'waiters' => sub {
	my $holder = hold(qw(job --value first));
	my $r;
	for my $wait (qw(0 200ms)) {
		$r = $node->kvctl(qw(lock job --wait), $wait, qw(echo ran));
		is("$r->{code}$r->{out}", 1, "--wait $wait ends with exit code 1");
	}
	my @waiters = map { my $job = start(qw(lock job --value), "w$_", qw(sh -c), "echo $_ >>$dir/order"); await_line($c,
		'job', $_ + 1); $job } 1 .. 4;
	like($node->kvctl(qw(lock --list))->{out}, qr/\Ajob\tholds\t\d+\t\w{16}\tfirst\n(?:job\twaits\t.*\tw\d\n){4}\z/,
		'--list shows the line');
	kill 'INT', $waiters[1]{pid};
	is(wait_end($waiters[1]), -2, 'a signal ends a waiter');
	is(scalar @{ line($c, 'job') }, 4, '... which leaves the line at once');
	kill 'TERM', $holder->{pid};
	is(wait_end($holder), 143, 'a signal goes to the command');
	is(wait_end($_), 0, 'a waiter runs') for @waiters[ 0, 2, 3 ];
	is(slurp("$dir/order"), "1\n3\n4\n", '... in the order of arrival');
};

subtest 'Ctrl-C ends a script' => sub {
	my $holder = hold('taken');
	my $sleeper = "sh -c 'echo runs; exec sleep 120'";
	for my $case ([ 'taken true', 2, 'it waits' ], [ "free $sleeper", 1, 'its command runs' ]) {
		my ($words, $entries, $when) = @$case;
		my $job = { out => "$dir/script$entries" };
		spew($job->{out}, '');
		spew("$dir/script", "lock $words\nput after$entries 1\n");
		$job->{pid} = start_command({ stdin => "$dir/script", out => $job->{out} }, @kvctl, '--keep-going');
		$entries == 2 ? await_line($c, 'taken', 2) : said($job, qr/(runs)/);
		kill 'INT', $job->{pid};
		isnt(wait_end($job), 0, "while $when");
		is($node->kvctl('get', "after$entries")->{code}, 1, '... and the next line does not run');
	}
	kill 'TERM', $holder->{pid};
	wait_end($holder);
};

subtest 'a signal ends a release that the server does not answer' => sub {
	plan skip_all => 'this needs Linux' if $^O ne 'linux';
	my $out = "$dir/release";
	spew($out, '');
	my $job = { out => $out };
	$job->{pid} = start_command({ out => $out, err => $out }, kvd_bin('kvctl'), '-p', $node->port,
		qw(--timeout 1h lock silent --ttl 1h sh -c), 'trap "exit 7" USR1; echo $$; while :; do sleep 0.1; done');
	my $command = said($job, qr/^(\d+)$/m);
	my @processes = ($node->pid, map {@$_} values %{ $node->children });
	kill 'STOP', @processes;
	kill 'USR1', $command;
	my $unread = sprintf ':%04X \S+ 01 \w+:0*[1-9A-F]', $node->port;
	poll_until(sub { slurp('/proc/net/tcp') =~ /$unread/ }, 60, 'the request that releases the lock');
	kill 'TERM', $job->{pid};
	my $code = eval { wait_end($job) };
	kill 'CONT', @processes;
	is($code, 7, "the exit code is the command's");
	like(slurp($out), qr/may stay taken/, '... and kvctl warns');
};

subtest 'the lock is lost' => sub {
	plan skip_all => 'this needs Linux' if $^O ne 'linux';
	my $killed = hold(qw(killed --ttl 5s));
	my $revoked = hold(qw(revoked --ttl 5s));
	kill 'KILL', $killed->{pid};
	ok(wait_end($killed) && is_gone($killed->{command}), 'the command dies with kvctl');
	lease($c, 'revoke', id => line($c, 'revoked')->[0]{lease});
	is(wait_end($revoked), 5, 'a revoked lease ends the command, with exit code 5');
	is($node->kvctl(qw(lock killed true))->{code}, 0, 'the lock of a dead kvctl becomes free');
	my $deleted = hold(qw(deleted --ttl 5s));
	$node->kvctl(qw(del --prefix lock:{deleted}/));
	is(wait_end($deleted), 5, "the deletion of the holder's key ends the command, too");
	like(slurp($deleted->{out}), qr/was deleted/, '... and kvctl says so');

	# The command reports SIGTERM and goes on. So does its child.
	my $script = '$| = 1; $SIG{TERM} = sub { print "term\n" };'
		. 'my $child = fork; print "child $child\n" if $child; sleep 1 for 1 .. 120';
	my $stubborn = start(qw(lock stubborn --ttl 6s), $^X, '-e', $script);
	my $child = said($stubborn, qr/child (\d+)/);
	$node->stop;
	is(wait_end($stubborn), 5, 'without renewals the exit code is 5');
	like(slurp($stubborn->{out}), qr/^term\nterm\n.*the lock is lost/m, '... the process group got SIGTERM first');
	ok(is_gone($child), '... and SIGKILL then');
	$node->start;
	$c = $node->client;
};

subtest 'leases' => sub {
	chomp(my $lease = $node->kvctl(qw(lease grant 1h))->{out});
	is($node->kvctl(qw(put app:leased v --lease), $lease)->{code}, 0, 'put --lease');
	$node->kvctl(qw(put app:plain v));
	like($node->kvctl(qw(lease list))->{out}, qr/^$lease\t3600000\t\d+\t\t0$/m, 'lease list');
	is($node->kvctl(qw(lease keep --once), $lease)->{code}, 0, 'lease keep --once');

	my $r = $node->kvctl(qw(dump --prefix app: --skip-leased));
	is($r->{out}, "app:plain\tv\n", 'dump leaves the key on the lease out');
	$node->kvctl('backup', "$dir/backup");
	$r = $node->kvctl('restore', "$dir/backup", qw(--prefix app: --as old: --yes));
	is($node->kvctl(qw(scan old:))->{out}, "old:plain\tv\n", 'so does restore');
	like($r->{err}, qr/1 key is on a lease/, '... and says so');
	$r = $node->kvctl('restore', "$dir/backup", qw(--prefix app:leased --as old: --replace --yes));
	is("$r->{code} " . $c->count_all(start => 'old:', end => 'old;'), '1 1',
		'a restore of leased keys alone replaces nothing');

	chomp(my $short = $node->kvctl(qw(lease grant --ttl 5s))->{out});
	my $keeper = start(qw(lease keep), $short);
	my $clock = lease($c, 'grant', ttl => 5200)->{leases}[0]{id};
	poll_until(sub { lease($c, 'show', id => $clock)->{status} ne 'OK' }, 60, 'a TTL to pass');
	is($node->kvctl(qw(lease revoke), $short)->{code}, 0, 'lease keep has kept a lease beyond its TTL');
	is(wait_end($keeper), 4, '... and ends when it is revoked');
	is($node->kvctl(@$_, $short)->{code}, 4, "@$_ of an ended lease")
		for [qw(lease revoke)], [qw(lease keep)], [qw(put k v --lease)];
	is($node->kvctl(@$_)->{code}, 2, "wrong usage: @$_")
		for [qw(lease renew)], [qw(lease keep)], [qw(lease revoke xyz)], [qw(lease grant 15)],
		[qw(lease list --once)], [qw(put k v --lease 0)], [ qw(put k v --ttl 1s --lease), $lease ];
};

done_testing();
