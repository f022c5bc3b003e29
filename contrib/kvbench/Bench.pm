package Bench;

# What the benchmark scripts of this folder share: a temporary directory, processes that end with the script, kvd
# servers and clusters, numbers for people.

use strict;
use warnings;
use Cwd qw(abs_path);
use Exporter qw(import);
use File::Basename qw(dirname basename);
use File::Path qw(remove_tree);
use File::Temp qw(tempdir);
use IO::Socket::INET;
use JSON::PP;
use POSIX qw(:sys_wait_h);
use Time::HiRes qw(time sleep);
use lib dirname(abs_path(__FILE__)) . '/../../t';
use Kvd::Client;

our @EXPORT = qw($root $bin $tmp $keep in_path spawn_process output_of wait_until end_process free_port slurp
	start_kvd settle start_bare start_node start_cluster find_leader leader_now stop_kvd kvbench median thousands
	machine_line start_etcd_cluster sum_of_processes cpu_seconds);

our $root = abs_path(dirname(__FILE__) . '/../..');
our $bin = $ENV{KVD_BIN} || "$root/build/bin";
our $kvd = "$bin/kvd";
our $keep = 0;
our $tmp = tempdir('kvd-bench-XXXXXX', TMPDIR => 1, CLEANUP => 0);

my %running; # pid => 1

# Kvd::Test gives the suites three pool backends, but a benchmark that loads it has to measure the default.
INIT { delete $ENV{KVD_TEST_POOL_BACKENDS} }
my $serial = 0;
my $main = $$;
my $name = basename($0);
$SIG{$_} = sub { exit 1 } for qw(INT TERM HUP);

# Ticks that the CPUs had work for, and those of them that the host of a virtual machine took (proc(5), /proc/stat).
sub cpu_ticks
{
	my @ticks = slurp('/proc/stat') =~ /\Acpu +(.*)/ ? split ' ', $1 : ();
	my ($user, $nice, $system, undef, undef, $irq, $softirq, $steal) = @ticks;
	return defined $steal ? ($user + $nice + $system + $irq + $softirq + $steal, $steal) : (0, 0);
}

my @ticks_at_start = cpu_ticks();

sub tell_steal
{
	my @now = cpu_ticks();
	my ($wanted, $taken) = map { $now[$_] - $ticks_at_start[$_] } 0, 1;
	printf STDERR "$name: the host took %.0f %% of the CPU time that this machine wanted\n", 100 * $taken / $wanted
		if $serial > 0 && $taken > 0.01 * $wanted;
	return;
}

END {
	if ($$ == $main) {
		my $code = $?;
		tell_steal() if $code == 0;
		kill 'KILL', keys %running;
		waitpid $_, 0 for keys %running;
		$keep ? print STDERR "kept: $tmp\n" : remove_tree($tmp);
		$? = $code;
	}
}

sub in_path { my ($p) = @_; return (grep { -x $_ } map { "$_/$p" } split /:/, $ENV{PATH})[0] }

# --- processes --------------------------------------------------------------------------------------

sub spawn_process
{
	my ($log, @command) = @_;
	my $pid = fork;
	die "fork: $!\n" if !defined $pid;
	if ($pid == 0) {
		open STDIN, '<', '/dev/null';
		open STDOUT, '>>', $log;
		open STDERR, '>&', \*STDOUT;
		exec {$command[0]} @command or POSIX::_exit(127);
	}
	$running{$pid} = 1;
	return $pid;
}

sub output_of
{
	my (@command) = @_;
	open my $pipe, '-|', @command or die "cannot run $command[0]: $!\n";
	local $/;
	my $text = <$pipe>;
	close $pipe or die "@command failed: " . ($? >> 8) . "\n";
	return defined $text ? $text : '';
}

# A server that has kvd's processes and syncs and does nothing else.
sub start_bare
{
	my $program = "$root/build/test/bare";
	system('make', '-s', '-C', $root, 'build/test/bare') == 0 or die "$name: cannot build $program\n" if !-x $program;
	my $port = free_port();
	my $pid = spawn_process("$tmp/bare.err", $program, $port, "$tmp/bare.log");
	wait_until('bare', 20, sub { IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $port) });
	return { pid => $pid, port => $port, dir => "$tmp/bare.log" };
}

sub wait_until
{
	my ($what, $seconds, $code) = @_;
	my $until = time + $seconds;
	until ($code->()) {
		die "$name: waited in vain for $what; see $tmp\n" if time > $until;
		sleep 0.002;
	}
	return;
}

sub end_process
{
	my ($pid, $signal) = @_;
	kill $signal, $pid;
	waitpid $pid, 0;
	delete $running{$pid};
	return;
}

# The kernel may name a port again before its server has bound it.
my %is_given;

sub free_port
{
	my $s = IO::Socket::INET->new(Listen => 1, LocalAddr => '127.0.0.1', Proto => 'tcp') or die "no free port: $!\n";
	return $is_given{ $s->sockport }++ ? free_port() : $s->sockport;
}

sub slurp
{
	my ($path) = @_;
	open my $in, '<', $path or return '';
	local $/;
	my $t = <$in>;
	return defined $t ? $t : '';
}

sub children_of
{
	my ($s) = @_;
	my @lists = glob "/proc/$s->{pid}/task/*/children"; # not all kernels have them
	return map { split ' ', slurp($_) } @lists if @lists;
	return map { slurp($_) =~ /\A(\d+) \(.*\) \S $s->{pid} / } glob '/proc/[0-9]*/stat';
}

# The sum of a number in this file of /proc/PID, over a server's processes.
sub sum_of_processes
{
	my ($s, $file, $pattern) = @_;
	my $sum = 0;
	$sum += (slurp($_) =~ $pattern)[0] // 0 for map { glob "/proc/$_/$file" } $s->{pid}, children_of($s);
	return $sum;
}

# The CPU time of all threads and processes of a server, also of the processes that have ended.
sub cpu_seconds
{
	my ($s) = @_;
	while (1) {
		my $before = join ' ', children_of($s);
		my $ns = sum_of_processes($s, 'task/*/schedstat', qr/\A(\d+)/);
		my @stat = split ' ', slurp("/proc/$s->{pid}/stat") =~ s/\A.*\) //sr;
		die "$name: the server of $s->{dir} has ended\n" if !@stat || $stat[0] eq 'Z';
		next if $before ne join ' ', children_of($s); # one that ended meanwhile may have counted twice
		return $ns / 1e9 + ($stat[13] + $stat[14]) / POSIX::sysconf(POSIX::_SC_CLK_TCK()); # proc(5): cutime, cstime
	}
}

# n nodes of etcd, as start_kvd() gives them. They are not ready yet.
sub start_etcd_cluster
{
	my ($n) = @_;
	my @peers = map { 'http://127.0.0.1:' . free_port() } 1 .. $n;
	my $members = join ',', map {"e$_=$peers[$_ - 1]"} 1 .. $n;
	return map {
		my ($peer, $s) = ($peers[ $_ - 1 ], { etcd => 1, port => free_port(), dir => "$tmp/etcd" . ++$serial });
		$s->{pid} = spawn_process("$s->{dir}.log", 'etcd', '--name', "e$_", '--data-dir', $s->{dir},
			'--log-level', 'error', '--initial-cluster', $members,
			(map { ("--$_-client-urls", "http://127.0.0.1:$s->{port}") } qw(listen advertise)),
			map { ("--$_-peer-urls", $peer) } qw(listen initial-advertise));
		$s;
	} 1 .. $n;
}

# --- kvd --------------------------------------------------------------------------------------------

# The pid and port of a server that is ready; undef while it is not.
sub ready_port
{
	my ($pid, $dir) = @_;
	my @lines = split /\n/, slurp("$dir/postmaster.pid");
	die "kvd ended: " . slurp("$dir.log") if waitpid($pid, WNOHANG) == $pid;
	return @lines >= 5 && $lines[0] == $pid && $lines[4] eq 'ready' ? $lines[1] : undef;
}

# A node: { pid, port, dir }. dir undef: a new one. program: another kvd than $bin's.
sub start_kvd
{
	my ($dir, $settings, $program) = @_;
	$dir ||= "$tmp/kvd" . ++$serial;
	my $pid = spawn_process("$dir.log", $program || $kvd, '-D', $dir, '-p', '0',
		map { ('-c', $_) } @{ $settings || [] });
	my $port;
	wait_until('kvd', 60, sub { $port = ready_port($pid, $dir) });
	return { pid => $pid, port => $port, dir => $dir, settings => $settings };
}

# For some seconds after its start a server puts its memory into large pages, and after a load it merges tables. Rates
# are measured after that.
sub settle
{
	for my $s (@_) {
		my ($before, $since) = ('', time);
		wait_until('a server at rest', 600, sub {
			my $now = join '', grep {/^(?:memory\.large|compaction\.|flush\.)/} split /^/,
				output_of("$bin/kvctl", '-D', $s->{dir}, '--format', 'tsv', 'stats');
			($before, $since) = ($now, time) if $now ne $before;
			sleep 0.1;
			return time - $since > 0.7;
		});
	}
	return;
}

sub stop_kvd
{
	for my $s (@_) {
		end_process($s->{pid}, 'INT');
		remove_tree($s->{dir}) if !$keep;
	}
	return;
}

# Start (again) a node of a cluster; it is not ready yet.
sub start_node
{
	my ($node) = @_;
	$node->{pid} = spawn_process("$node->{dir}.log", @{ $node->{under} // [] }, $kvd, '-D', $node->{dir},
		'-p', $node->{port}, map { ('-c', $_) } @{ $node->{settings} });
	return;
}

# n nodes that form a cluster; returns them when one of them leads.
sub start_cluster
{
	my ($n, @settings) = @_;
	my @peers = map { free_port() } 1 .. $n;
	my $members = join ',', map { "n$_\@127.0.0.1:$peers[$_ - 1]" } 1 .. $n;
	my @nodes;
	for my $i (1 .. $n) {
		my $own = [ "node_name=n$i", "peer_port=$peers[$i - 1]", "cluster_members=$members", @settings ];
		push @nodes, { dir => "$tmp/n$i-" . ++$serial, settings => $own, name => "n$i", port => free_port() };
		start_node($nodes[-1]);
	}
	for my $node (@nodes) {
		wait_until("node $node->{name}", 60, sub { ready_port($node->{pid}, $node->{dir}) });
	}
	find_leader(@nodes);
	return @nodes;
}

# The node that leads and answers reads; undef: none now.
sub leader_now
{
	for my $node (@_) {
		my $found = eval {
			my $c = Kvd::Client->new(port => $node->{port});
			$c->{role} == 1 && $c->get('bench.leader')->{status} =~ /^(?:OK|NOT_FOUND)$/;
		};
		return $node if $found;
	}
	return undef;
}

sub find_leader
{
	my (@nodes) = @_;
	my $leader;
	wait_until('a leader', 60, sub { $leader = leader_now(@nodes) });
	return $leader;
}

sub kvbench
{
	my ($s, @args) = @_;
	return decode_json(output_of("$bin/kvbench", '-p', $s->{port}, '--json', @args));
}

# --- numbers ----------------------------------------------------------------------------------------

sub median { my @v = sort { $a <=> $b } @_; return @v % 2 ? $v[ $#v / 2 ] : ($v[ @v / 2 - 1 ] + $v[ @v / 2 ]) / 2 }

sub thousands { my ($n) = @_; $n = sprintf '%.0f', $n; 1 while $n =~ s/^(\d+)(\d{3})/$1,$2/; return $n }

sub machine_line
{
	my ($runs) = @_;
	my ($cpu) = slurp('/proc/cpuinfo') =~ /^model name\s*: (.*)$/m;
	my $cpus = () = slurp('/proc/cpuinfo') =~ /^processor\s*:/mg;
	return join ', ', POSIX::strftime('%Y-%m-%d', gmtime), ($cpus || '?') . ' x ' . ($cpu || 'unknown CPU'),
		'Linux ' . (POSIX::uname())[2], "medians of $runs";
}

1;
