#!/usr/bin/perl
#
# reset.t - kvd-redis-server --reset gives an empty server or restores a named file, whatever else the folder has.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Redis;
use Kvd::Test;

my @AOF = qw(--appendonly yes);
my $ADVICE = qr/run kvd-redis-server --reset \[--from FILE\]/;
my $backups = test_dir();

sub reset_command
{
	my ($s, $from, @args) = @_;
	my ($program, @directives) = $s->command(@AOF, @args);
	return ($program, '--reset', defined $from ? ('--from', $from) : (), @directives);
}

sub reset_to { my @args = @_; return run_command(reset_command(@args)) }
sub end { my ($s) = @_; $s->client->send_bytes("SHUTDOWN\r\n"); $s->exit_code; return $s }
sub set { my ($s, $k, @args) = @_; $s->start(@AOF, @args)->ask("SET k $k"); return end($s) }

# The value of k at the next start.
sub served
{
	my ($s, @args) = @_;
	my $k = $s->start(@AOF, @args)->client->call(qw(GET k));
	end($s);
	return $k // 'empty';
}

my $s = set(Kvd::Launcher->new($LAUNCHER), 'saved')->shell("cp -Rp dump.rdb appendonlydir '$backups'");
set($s, 'later')->shell('echo "history_max_size = 20MB" >>kvd-data/kvd.conf');
my $model = $s->{dir};
sub used { return Kvd::Launcher->new($LAUNCHER)->shell("cp -Rp '$model/.' .") }

note 'a copy of the folder, in which a start cannot tell a reset from a restore';
$s = used();
is(reset_to($s, undef)->{code} . served($s), '0empty', 'a reset gives an empty server');
unlike($s->log, qr/warning|--reset/, '... whose start has no doubts');
like(slurp("$s->{dir}/kvd-data/kvd.conf"), qr/20MB/, '... and keeps its settings');
for my $name (qw(dump.rdb appendonlydir appendonlydir/appendonly.aof.manifest)) {
	$s = used();
	is(reset_to($s, "$backups/$name")->{code} . served($s), '0saved', "it restores $name");
}
$s = used()->shell('rm -r kvd-data');
is(reset_to($s, undef)->{code} . served($s), '0empty', 'the data directory may be gone');
$s = used()->shell('rm kvd-data/MANIFEST-*');
like($s->refusal(@AOF), $ADVICE, 'the refusal of a damaged data directory names the command');
is(reset_to($s, "$backups/dump.rdb")->{code} . served($s), '0saved', '... which replaces it');
$s = used()->shell("cp '$backups/dump.rdb' .");
like($s->refusal(@AOF), $ADVICE, 'the refusal of a dump that was put back names the command');
is(reset_to($s, "$s->{dir}/dump.rdb")->{code}, 0, '... which restores that dump');
is($s->inside('cmp', 'dump.rdb', "$backups/dump.rdb")->{code}, 0, '... and leaves the named file in place');
is(served($s), 'saved', '... and the start serves it');
$s = used()->shell("cp '$backups'/appendonlydir/* appendonlydir");
ok(reset_to($s, "$s->{dir}/appendonlydir")->{code} == 0 && -s "$s->{dir}/appendonlydir/appendonly.aof.1.base.rdb",
	'named append-only files stay, too');
is(served($s), 'saved', '... and the start serves them');
$s = used();
run_command('sh', '-c', 'cd "$0" && exec "$@"', $backups, reset_command($s, 'dump.rdb'));
is(served($s), 'saved', "a relative name begins in the caller's folder");
like($s->shell('rm -r appendonlydir dump.rdb')->start(@AOF)->log, qr/would find no.*$ADVICE/,
	'a warning names the command');
end($s);

note 'refusals';
$s = used();
my $files = $s->redis_files;
my $dump = slurp("$backups/dump.rdb");
spew("$backups/cut.rdb", substr $dump, 0, -12);
spew("$backups/changed.rdb", $dump =~ s/saved/SAVED/r);
spew("$backups/empty.rdb", '');
spew("$backups/cut.aof", "*3\r\n\$3\r\nSET\r\n\$1\r\nk\r\n\$1\r\nv\r\n*3\r\n\$3\r\nSE");
spew("$s->{dir}/kvd-data/inside.rdb", $dump);
my @damaged = map {"$backups/$_"} qw(cut.rdb changed.rdb empty.rdb cut.aof missing.rdb);
for my $from (@damaged, "$s->{dir}/kvd-data/inside.rdb") {
	my $r = reset_to($s, $from);
	like("$r->{code} $r->{err}", qr/\A1 .*nothing was reset/, 'it refuses ' . $from =~ s{.*/}{}r);
}
is(reset_to($s, '')->{code}, 1, 'an empty name means no empty server');
is_deeply($s->redis_files, $files, "Redis' files are unchanged");
is($s->start(@AOF)->client->call(qw(GET k)), 'later', '... and so is the data');
like(reset_to($s, undef)->{err}, qr/process $s->{pid} runs a server/, 'it refuses beside its running server');
like(reset_to($s, undef, '--port', keep_port(), qw(--dbfilename other.rdb))->{err}, qr/runs a server/,
	'... or another one');
end($s);
my $plain = start_command({ out => $s->{log}, err => $s->{log} }, 'sh', '-c', 'cd "$0" && exec "$@"', $s->{dir},
	kvd_bin('kvd'), qw(-D kvd-data -c listen_addresses=127.0.0.1 -c), "port=$s->{port}");
poll_until(sub { $s->log =~ / is ready/ && -e "$s->{dir}/kvd-data/postmaster.pid" }, 120, sub { $s->log });
like(reset_to($s, undef)->{err}, qr/runs a server/, '... or a plain kvd');
kill 'INT', $plain;
Kvd::Test::wait_for($plain, 120);
like(reset_to($s->shell('mv kvd-data elsewhere; ln -s elsewhere kvd-data'), undef)->{err}, qr/is a link/,
	'it does not replace a link to the data directory');
is(served($s), 'later', 'the data is still there');

note 'servers that share a folder';
$s = Kvd::Launcher->new($LAUNCHER)->start(@AOF);
my $other = set(Kvd::Launcher->new($LAUNCHER, dir => $s->{dir}), 'two');
$s->ask('SET k one');
end($s);
reset_to($other, undef);
ok(-e "$s->{dir}/dump.rdb" && -e "$s->{dir}/appendonlydir/appendonly.aof.manifest",
	"a reset leaves the other server's files");
is(served($other) . served($s), 'emptyone', '... and its data');

SKIP: {
	my @STRACE = ('strace', '-o', "$backups/trace");
	skip 'strace cannot run here', 1 if system("@STRACE true 2>/dev/null") != 0;
	note 'a kill before each rename, and before the dump is removed';
	my $results = '';
	for my $n (1 .. 20) {
		$s = used();
		my $r = run_command(@STRACE, '-e', "inject=/^rename:signal=KILL:when=$n",
			reset_command($s, "$backups/dump.rdb"));
		$results .= served($s) . ' ';
		is_deeply([ glob "$s->{dir}/kvd-data.{importing,reset}*/" ], [], "kill $n leaves no other data directory");
		last if $r->{out} =~ /now has the data/;
	}
	like($results, qr/\A(?:later )+(?:saved ){3,}\z/, 'a killed reset leaves all of the old data or all of the new');

	my @before_dump = (@STRACE, qw(-P dump.rdb -e inject=/^unlink:signal=KILL));
	run_command(@before_dump, reset_command($s = used(), undef));
	ok(-d "$s->{dir}/kvd-data.reset" && !-e "$s->{dir}/kvd-data", 'a kill comes between the two data directories');
	is(reset_to($s, "$backups/dump.rdb")->{code} . served($s), '0saved', '... and can be followed by another');
	run_command(@before_dump, reset_command($s = used(), undef));
	is(served($s->shell("cp '$backups/dump.rdb' .")), 'saved', 'a dump that is put there after the kill stays');
}
done_testing;
