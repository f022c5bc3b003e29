#!/usr/bin/perl
#
# cores.t - a process that crashes leaves a report in the log, and nothing of what users have stored.
#
# Why so: values, keys and passwords pass through buffers, stacks and shared memory of every process, and a core has
# them all. So what was served last is looked for in real cores, of each kind of process. Then cores are asked for, to
# see that the search would find it. The machine says where cores go; where that is not the process's own directory,
# only the report is looked at.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use POSIX ();
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Proto qw(:all);
use Kvd::Redis;

seed();
$ENV{ASAN_OPTIONS} .= ':handle_segv=0'; # The address sanitizer would take the signal before the server does.
my ($key, $value) = map { "Canary-$_-" . join '', map { chr 97 + int rand 26 } 1 .. 30 } qw(key value);
my @with_cores = ('sh', '-c', 'ulimit -c $(ulimit -H -c); exec "$@"', 'sh');
my $node = Kvd::Test->new('main')->init(log_level => 'debug')->start(under => \@with_cores);
my $pattern = -r '/proc/sys/kernel/core_pattern' ? slurp('/proc/sys/kernel/core_pattern') : 'unknown';
chomp $pattern;
my $here = $pattern =~ m{\A[^|/@]+\z}
	&& slurp('/proc/' . $node->pid . '/limits') =~ /^Max core file size.* unlimited /m;

my $password_file = test_dir() . '/password';
spew($password_file, $node->kvctl(qw(user add app --admin))->{out});
chomp(my $password = slurp($password_file));
like($password, qr/\A\S{20,}\z/, 'a user with a password');

# Cores in a directory, which are gone afterwards; and do they hold any of these?
sub cores_with
{
	my ($dir, @texts) = @_;
	my @cores = glob "$dir/core* $dir/*.core";
	my $found = grep { run_command('grep', '-a', '-q', '-F', (map { ('-e', $_) } @texts), $_)->{code} == 0 } @cores;
	unlink @cores;
	return (scalar @cores, $found);
}

# Everybody has just had to do with them.
sub use_them
{
	my $c = $node->client(user => 'app', password => $password);
	is($c->put("$key$_", $value x 20)->{status}, 'OK', 'a value') for 1 .. 2;
	my $redis = Kvd::Redis->new($node->port);
	is(join('', $redis->ask([ 'AUTH', 'app', $password ])), "+OK\r\n", '... a password');
	$redis->ask([ 'GET', "${key}1" ]);
	is($c->call($CMD{CHECKPOINT}, pack('VV', 0, 1))->{status}, 'OK', '... and all of it in a table');
	return ($c, $redis);
}

my $restarts = 0;
for my $case ([ backend => 'SEGV' ], [ backend => 'ABRT' ], [ walwriter => 'SEGV' ], [ consensus => 'ABRT' ],
	[ compactor => 'SEGV' ])
{
	my ($kind, $signal) = @$case;
	my ($c) = my @clients = use_them();
	my $from = $node->log_size;
	my $pid = $kind eq 'backend' ? $node->backend_of($c) : $node->children->{$kind}[0];
	kill $signal, $pid;
	$node->wait_restart(++$restarts);
	my $said = qr/SIG$signal, sent by process $$|SIGABRT/; # sanitizers abort
	like($node->log($from), qr/ \[$pid\] $kind PANIC:  crashed: (?:$said)\n/, "$kind, SIG$signal: a report");
	like($node->log($from), qr/ \[$pid\] $kind PANIC:  where it was: addr2line -fipe \S+ 0x[0-9a-f]/, '... with places')
		if $^O eq 'linux' && (POSIX::uname())[4] =~ /x86_64|aarch64/;
	like($node->log($from), qr/$kind process $pid was ended by signal \d+\b/, '... and the postmaster sees the signal');
	my ($cores, $found) = cores_with($node->dir, $key, $value, $password);
	is($found, 0, "... and nothing in $cores cores");
}
use_them();
kill 'SEGV', $node->pid;
like($node->wait_end, qr/\A-(?:11|6)\z/, 'the postmaster dies of it, too'); # 6: sanitizers
is((cores_with($node->dir, $key, $value, $password))[1], 0, '... and leaves nothing');
$node->start(under => \@with_cores);
$restarts = 0;
unlike($node->log, qr/Canary|\Q$password\E/, 'no log holds any of it');

SKIP: {
	skip "no cores here: they go to $pattern, or are forbidden", 7 if !$here;
	$node->append_conf(core_dumps => 'on');
	my $from = $node->log_size;
	$node->signal('HUP');
	poll_until(sub { $node->log($from) =~ /settings reloaded/ }, 30, 'the settings');
	my ($c) = my @clients = use_them();
	kill 'SEGV', $node->backend_of($c);
	$node->wait_restart(++$restarts);
	is_deeply([ cores_with($node->dir, $value) ], [ 1, 1 ], 'core_dumps = on: a core, which has the value');

	# Programs of others with libkv leave cores, too. Here kvctl is one, if it is told to.
	my $dir = test_dir() . '/client';
	mkdir $dir or die "cannot make $dir: $!\n";
	for my $cores ('on', 'off') {
		local @ENV{qw(KVD_CORE_DUMPS KVD_USER KVD_PASSWORD_FILE)} = ($cores, 'app', $password_file);
		my $pid = open my $in, '|-', @with_cores, 'sh', '-c', 'cd "$1"; shift; exec "$@" >said 2>&1', 'sh', $dir,
			kvd_bin('kvctl'), '-p', $node->port or die "cannot run kvctl: $!\n";
		$in->autoflush(1);
		print $in "get ${key}1\n";
		poll_until(sub { -e "$dir/said" && slurp("$dir/said") =~ /$value/ }, 30, 'the value');
		kill 'ABRT', $pid;
		close $in;
		like(slurp("$dir/said"), qr/ kvctl PANIC:  crashed: SIGABRT, sent by/, 'kvctl reports its crash, too');
		my $has_password = grep { run_command('grep', '-aqF', $password, $_)->{code} == 0 } glob "$dir/core*";
		is($has_password, 0, '... no core has the password');
		is_deeply([ cores_with($dir, $value) ], $cores eq 'on' ? [ 1, 1 ] : [ 0, 0 ],
			"... which KVD_CORE_DUMPS=$cores " . ($cores eq 'on' ? 'makes' : 'does not'));
		unlink "$dir/said";
	}
}
done_testing();
