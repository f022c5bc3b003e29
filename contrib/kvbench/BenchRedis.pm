package BenchRedis;

# What bench_redis and bench_peers share: servers that speak the Redis protocol, their data, and redis-benchmark.

use strict;
use warnings;
use Exporter qw(import);
use File::Basename qw(basename);
use File::Find qw(find);
use IO::Socket::INET;
use List::Util qw(min);
use Bench;

our @EXPORT = qw($VALUE need_programs server_of cpus start_redis start_kvrocks tls_settings redis_cli load_once
	certificate fill redis_benchmark start_busy print_row drop_page_cache);

our $VALUE = 100; # bytes

use constant RUN_LIMIT_S => 120;

my $name = basename($0);

sub need_programs
{
	for my $p (@_) {
		die "$name: $p is not a program\n" if $p =~ m{/} && !(-f $p && -x _);
		die "$name: $p is missing; give its path, or install Redis with\n  apt-get install redis-server redis-tools\n"
			if $p !~ m{/} && !in_path($p);
	}
	return;
}

# What a program is, by its own words: { program, kind, name }. Unknown ones are started like Redis.
sub server_of
{
	my ($program) = @_;
	my ($word, $version) = output_of($program, '--version') =~ /\A(\w+)\D*([\d.]+)/
		or die "$name: $program --version names no version\n";
	my $title = $word eq 'kvd' ? 'other kvd' : ucfirst $word;
	return { program => $program, kind => lc $word, name => "$title $version" };
}

sub cpus { return scalar(() = slurp('/proc/cpuinfo') =~ /^processor\s*:/mg) || 1 }

my $serial = 0;

# A certificate that both show: of the kind that is cheap to prove.
my $certificate;

sub certificate
{
	return $certificate if $certificate;
	$certificate = "$tmp/tls";
	# The program openssl can crash with the libraries of another version, which --same-openssl preloads.
	delete local $ENV{LD_PRELOAD};
	output_of(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2 -subj /CN=localhost),
		'-addext', 'subjectAltName=DNS:localhost,IP:127.0.0.1',
		'-keyout', "$certificate.key", '-out', "$certificate.pem");
	return $certificate;
}

sub start_redis
{
	my ($program, $durable, $tls, @more) = @_;
	my $dir = "$tmp/redis" . ++$serial;
	mkdir $dir or die "$dir: $!\n";
	my $port = free_port();
	my @options = $durable ? qw(--appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0)
		: qw(--appendonly no);
	my @port = $tls ? ('--port', 0, '--tls-port', $port, '--tls-auth-clients', 'no',
		'--tls-cert-file', certificate() . '.pem', '--tls-key-file', certificate() . '.key') : ('--port', $port);
	my $pid = spawn_process("$dir.log", $program, @port, '--bind', '127.0.0.1', '--dir', $dir, '--save', '',
		'--maxclients', 11_000, @options, @more);
	wait_until($program, 20, sub { IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $port) });
	return { pid => $pid, port => $port, dir => $dir, tls => $tls };
}

# Kvrocks syncs only if it is told to. Its block cache is in MB. Its default of 8 workers lets reads of a disk overlap.
sub start_kvrocks
{
	my ($program, $cache_mb, $on_disk) = @_;
	my $dir = "$tmp/kvrocks" . ++$serial;
	mkdir $dir or die "$dir: $!\n";
	my $port = free_port();
	my $pid = spawn_process("$dir.log", $program, '--port', $port, '--bind', '127.0.0.1', '--dir', $dir,
		'--workers', $on_disk ? 8 : cpus(), '--rocksdb.write_options.sync', 'yes',
		$cache_mb ? ('--rocksdb.block_cache_size', $cache_mb) : ());
	wait_until($program, 60, sub { IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $port) });
	return { pid => $pid, port => $port, dir => $dir, trims_exactly => 1 }; # its XADD refuses MAXLEN ~
}

sub client_options
{
	my ($s) = @_;
	return ($s->{tls} ? qw(--tls --insecure) : (), $s->{login} ? ('--user', $s->{login}[0], '-a', $s->{login}[1]) : ());
}

sub tls_settings
{
	my ($mode) = @_;
	return ('tls=' . ($mode // 'on'), 'tls_cert_file=' . certificate() . '.pem', "tls_key_file=$certificate.key");
}

sub redis_cli
{
	my ($s, @args) = @_;
	return ('redis-cli', '-h', '127.0.0.1', '-p', $s->{port}, '--no-auth-warning', client_options($s), @args);
}

# Sends the commands that $command makes of the numbers below $count. All servers get them from one file.
sub load_once
{
	my ($s, $label, $count, $command) = @_;
	my $file = "$tmp/$label.resp";
	if (!-e $file) {
		open my $out, '>', $file or die "$name: cannot write $file: $!\n";
		for my $number (0 .. $count - 1) {
			my @words = $command->($number);
			print $out '*' . @words . "\r\n", map { '$' . length() . "\r\n$_\r\n" } @words;
		}
		close $out or die "$name: cannot write $file: $!\n";
	}
	output_of('sh', '-c', 'exec "$@" <"$0"', $file, redis_cli($s, '--pipe')) if !$s->{loaded}{$label}++;
	return;
}

# Every key is there before GETs are measured, as after kvbench's fillrandom. The keys are those of redis-benchmark:
# key:000000000042, 16 bytes. MSET spares a server that syncs each command most of its syncs. The values are random,
# so that compression does not make the data fit a cache.
sub fill
{
	my ($s, $count) = @_;
	my $noise;
	load_once($s, "fill$count", int(($count + 99) / 100), sub {
		$noise //= pack 'N*', map { rand 2**32 } 1 .. 2**20;
		return ('MSET', map { (sprintf('key:%012d', $_), substr $noise, rand(length($noise) - $VALUE), $VALUE) }
			100 * $_[0] .. min(100 * $_[0] + 100, $count) - 1);
	});
	return;
}

# One run: { rate, p99 }, in requests a second and microseconds.
sub redis_benchmark
{
	my ($client, $s, @args) = @_;
	my $out = output_of('timeout', '--foreground', RUN_LIMIT_S, $client, '-h', '127.0.0.1', '-p', $s->{port}, '--csv',
		client_options($s), $s->{sharded} ? '--cluster' : (), @args);
	my ($names, $values) = map { [/"([^"]*)"/g] } grep {/^"/} split /\n/, $out;
	my %result;
	@result{@$names} = @$values if $values;
	die "$name: $client gave no result; a longer run may help. It said: $out\n"
		if ($result{rps} // '') !~ /\A[\d.]+\z/ || $result{rps} == 0;
	return { rate => $result{rps}, p99 => 1000 * $result{p99_latency_ms} };
}

sub drop_page_cache
{
	my $drop = sub { system 'dd', "if=$_", qw(iflag=nocache count=0 status=none) if -f && -s _ > 1e6 };
	find({ wanted => $drop, no_chdir => 1 }, $_[0]{dir});
	return;
}

# A program for each CPU that never sleeps. It ends with this one, or after an hour.
sub start_busy
{
	my $loop = 'alarm 3600; while (getppid == $ARGV[0]) { 1 for 1 .. 1e5 }';
	return map { spawn_process("$tmp/busy.log", $^X, '-e', $loop, $$) } 1 .. cpus();
}

sub print_row { print '|', (map { $_ eq '' ? ' |' : " $_ |" } @_), "\n"; return }

1;
