#!/usr/bin/perl
#
# surroundings.t - kvd-redis-server with a folder that has only plain files, with logrotate, and with a mounted TLS key.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use File::Basename qw(dirname);
use Kvd::Launcher;
use Kvd::Preload;
use Kvd::Redis;
use Kvd::Test;
use Kvd::Tls;

plan skip_all => 'it needs Linux' if $^O ne 'linux';
my @programs = (Kvd::Redis::redis_program('redis7') // (), $LAUNCHER);

sub name_of { return $_[0] =~ s{.*/}{}r }
sub pid_file { my ($s) = @_; return split /\n/, slurp("$s->{dir}/kvd-data/postmaster.pid") }

# A server whose command begins with these words.
sub under
{
	my ($words, $program, %o) = @_;
	my $s = Kvd::Launcher->new($program, %o);
	$s->{program} = "$s->{log}.sh";
	spew($s->{program}, "#!/bin/sh\nexec " . join(' ', map {"'$_'"} @$words, $program) . qq{ "\$@"\n});
	chmod 0755, $s->{program};
	return $s;
}

# --- only plain files
my @plain = (preload('plain_files'), 'PLAIN_FILES=' . test_dir() . '/s');
my @options = qw(--requirepass a-long-secret --maxmemory 8mb --maxmemory-policy allkeys-lru);
for my $words ([@plain], [ @plain, preload('poor_mount') ]) {
	my ($s, $dir);
	for my $program (@programs) {
		$s = under($words, $program, $dir ? (dir => $dir) : ())->start(@options);
		$dir = $s->{dir};
		like($s->ask('AUTH a-long-secret', 'INCR n'), qr/:[12]\r\n/,
			name_of($program) . ' starts without special files');
		$s->ask('AUTH a-long-secret', 'SAVE'), $s->stop if $program ne $LAUNCHER;
	}
	is($s->kvctl(qw(get n))->{out} + 0, scalar @programs, '... has imported the dump, and kvctl -D finds it');
	$s->kvctl('checkpoint');
	my $backup = $s->kvctl('backup', "$s->{log}.backup");
	is($backup->{code}, 0, '... makes a backup') or diag $backup->{err};
	my $socket = (pid_file($s))[5];
	is((stat dirname($socket))[2] & 0777, 0700, '... has its socket in a private folder');
	$s->stop('KILL');
	is($s->start(@options)->kvctl(qw(get n))->{out} + 0, scalar @programs, '... and starts after kill -9');
	$s->stop;
	ok(!-e dirname($socket) && !-e "$dir/kvd-data/kvd.attached", 'a stop leaves neither the socket nor the lock');
	like($s->log, qr/WARNING: .*cannot sync a directory/, 'a mount that cannot sync folders gets a warning')
		if @$words > @plain;
}

# Rule P3. The suite stands for a child that has outlived its server: it keeps the lock that children inherit.
my $node = Kvd::Test->new('s_orphan')->init->start(under => [@plain]);
open my $inherited, '+<', $node->dir . '/kvd.attached' or die "no kvd.attached: $!\n";
ok(!flock($inherited, 2 | 4), 'a server without a FIFO has a lock instead');
my ($child) = @{ $node->wait_titles->children->{consensus} };
ok(scalar(grep { (readlink($_) // '') =~ /kvd\.attached\z/ } glob "/proc/$child/fd/*"),
	'... which its children inherit');
flock $inherited, 1 or die "cannot share the lock: $!\n";
$node->kill9('postmaster');
for my $words ([@plain], []) {
	like($node->start(fails => 1, under => $words)->{out}, qr/an earlier server still uses .*kvd\.attached/,
		'an orphan keeps the next server out' . (@$words ? '' : ', also one that could make a FIFO'));
}
close $inherited;
is($node->start(under => [@plain])->client->put('k', 'v')->{status}, 'OK', '... until it has ended');
$node->stop;

# --- logrotate without a signal
sub is_open { my ($file) = @_; return grep { (readlink($_) // '') eq $file } glob '/proc/[0-9]*/fd/*' }

for my $program (@programs) {
	my $s = Kvd::Launcher->new($program);
	my $log = "$s->{dir}/redis.log";
	$s->spawn('--logfile', $log);
	poll_until(sub { -e $log && slurp($log) =~ /ready to accept/i }, 120, 'the start');
	my $mode = (stat $log)[2];
	rename $log, "$log.1" or die "cannot rename: $!\n";
	$s->stop;
	ok(-s $log && (stat $log)[2] == $mode, name_of($program) . ' logs its stop into a new file with the same mode');
}
$node = Kvd::Test->new('rotated')->init(log_file => 'server.log')->start;
my $log = $node->dir . '/server.log';
rename $log, "$log.1" or die "cannot rename: $!\n";
spew($log, '');
ok(eval { poll_until(sub { !is_open("$log.1") }, 30, 'the old log') }, 'idle processes close the old log, too');
$node->stop;

# --- a key as Kubernetes mounts it
SKIP: {
	skip tls_missing(), 1 if tls_missing();
	Kvd::Tls->new('ca')->issue('node');
	my ($cert, $key) = map { Kvd::Tls::file("node.$_") } qw(pem key);
	for my $mode (0644, 0444) {
		chmod $mode, $key;
		for my $program (@programs) {
			my $port = keep_port();
			my $s = Kvd::Launcher->new($program)
				->start('--tls-port', $port, '--tls-cert-file', $cert, '--tls-key-file', $key,
					qw(--tls-auth-clients no));
			is(Kvd::Redis->new(tunnel($port, 'ca'))->call('PING'), 'PONG', sprintf '%s takes a key with mode %04o',
				name_of($program), $mode);
			like($s->log, qr/WARNING: .*other than its owner can access the key/, '... and warns')
				if $program eq $LAUNCHER;
			$s->stop;
		}
	}
	my $dir = dirname($key) . '/secret';
	mkdir $dir;
	spew("$dir/node.key", slurp($key));
	chmod 0644, "$dir/node.key";
	my @mounted = (qw(unshare --map-root-user --mount sh -c), 'mount --bind -o ro "$0" "$0" && exec "$@"', $dir);
	$node = Kvd::Test->new('mounted')->init(tls => 'on', tls_cert_file => $cert, tls_key_file => "$dir/node.key");
	like($node->start(fails => 1)->{out}, qr/chmod 600/, 'kvd -D refuses such a key where its mode can be changed');
	skip 'this user cannot make a read-only mount', 1 if run_command(@mounted, 'true')->{code} != 0;
	like($node->start(under => \@mounted)->log, qr/WARNING: .*defaultMode/, '... and warns on a read-only mount');
	$node->stop;
}
done_testing;
