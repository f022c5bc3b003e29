#!/usr/bin/perl
#
# giving_way.t - append-only files that nobody has asked for cost no write, no dump and no error at a stop.
#
# Each server has a volume of its own, in which another file takes all space but what the case needs.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Redis;
use Kvd::Test;
use Kvd::Volume;

Kvd::Volume->or_skip;
use constant { MB => 1 << 20, RESERVE_MB => 37 };
my @AOF = (qw(--appendonly yes --rdbcompression no --save), '');
my ($s, $volume);

# Returns how many of these writes were taken before the first refusal.
sub store
{
	my ($prefix, $mb) = @_;
	my $c = $s->client;
	for my $i (1 .. 4 * $mb) {
		return ($i - 1) / 4 if ($c->ask([ 'SET', "$prefix$i", 'x' x (MB / 4) ]))[0] ne "+OK\r\n";
	}
	return $mb;
}

sub has_files { return -e "$s->{dir}/appendonlydir" }
sub state_of_files { return join ' ', map { $s->info($_) } qw(kvd_aof_removed_for_space aof_last_bgrewrite_status) }
sub await_job { poll_until(sub { $s->info('aof_rewrite_in_progress') == 0 }, 120); return }

# Leaves this many MB for writes. The server asks for the space of the files when 18 MB of them are left.
sub leave_room
{
	my ($mb) = @_;
	$s->kvctl(qw(--timeout 2min checkpoint));
	poll_until(sub { $s->info('kvd_disk_needed') < (RESERVE_MB + 1) * MB }, 120);
	$volume->leave_free((RESERVE_MB + $mb) * MB);
	return;
}

sub stop_by
{
	my ($command) = @_;
	my $c = $s->client;
	$c->send_bytes("$command\r\n");
	my $answer = readline($c->socket) // '';
	return $s->exit_code . $answer;
}

# A server with 24 MB of data, which its append-only files have, too.
sub begin
{
	my (%o) = @_;
	if ($s) {
		$s->stop('QUIT');
		$volume->unmount;
	}
	$s = $o{server} // Kvd::Launcher->new($LAUNCHER);
	$volume = Kvd::Volume->new($s->{dir}, 200);
	spew("$s->{dir}/appendonly.aof", $o{imported}) if $o{imported};
	$s->start(@AOF);
	store('first', 24);
	$s->ask('SAVE');
	unlink "$s->{dir}/dump.rdb";
	return;
}

note 'writes';
begin();
$s->restart(@AOF);
leave_room(22);
is(store('more', 28), 28, 'writes get the space of the files');
ok(!has_files(), '... so a script that copies them fails');
is(state_of_files(), '1 err', '... and INFO says so');
like($s->log, qr/warning: kvd has removed appendonlydir.*kvd-follow-appendonly yes/, '... as does the log');
$s->ask('CONFIG SET auto-aof-rewrite-percentage 0');
await_job();
ok(!has_files() && state_of_files() eq '1 err', "Redis' recipe for a backup finds out, too");
is(stop_by('SHUTDOWN'), '0', 'a stop answers no error');
like($s->log, qr/lacks the last writes/, '... and leaves a warning');
is($s->start(@AOF)->client->call('DBSIZE'), 4 * 52, 'the next start has all data');
$volume->release;
$s->await_log;
is(state_of_files(), '0 ok', 'the files return when there is room');

note 'a launcher that is slow';
begin();
leave_room(22);
kill 'STOP', $s->{pid};
# The server counts on old log for up to half of the reserve, so less than the other half has to be left.
poll_until(sub {
	$volume->leave_free(17 * MB);
	($s->kvctl(qw(stats space.free))->{out} =~ /(\d+)/)[0] <= 17 * MB;
}, 120);
is(store('more', 1), 1, 'no write is refused while the files are still there');
kill 'CONT', $s->{pid};
ok(poll_until(sub { !has_files() }, 120), '... and then they go');

note 'a large write';
begin();
leave_room(22);
my @answers = $s->client->ask(['MULTI'], (map { [ 'SET', "large$_", 'x' x (MB / 2) ] } 1 .. 48), ['EXEC']);
like($answers[-1], qr/\A\*48/, 'a large write gets the space of the files');

note 'dumps';
begin();
leave_room(28);
is($s->ask('SAVE'), "+OK\r\n", 'SAVE gets the space of the files');
ok(!has_files() && -s "$s->{dir}/dump.rdb" > 24 * MB, '... and its dump is whole');

my $hold = test_dir() . '/hold';
begin(server => Kvd::Launcher->with_own_kvctl("while [ -e '$hold' ]; do touch '$hold.reached'; sleep 0.05; done"));
spew($hold, '');
my $saver = $s->client;
$saver->send_bytes("SAVE\r\n");
poll_until(sub { -e "$hold.reached" }, 120);
$volume->leave_free(45 * MB);
ok(poll_until(sub { !has_files() }, 120), 'the files also go during a SAVE');
$volume->release;
unlink $hold;
ok(readline($saver->socket) eq "+OK\r\n" && -s "$s->{dir}/dump.rdb" > 24 * MB, '... which still succeeds');

begin();
leave_room(34);
$s->ask('SET k last');
is(stop_by('SHUTDOWN NOSAVE'), '0', 'a stop has no room for a second copy');
is($s->inside(qw(grep -rq last appendonlydir))->{code}, 0, '... so the new files replace the old ones');

$s->start(@AOF, qw(--kvd-appendonly-max-age 0))->shell('rm -r appendonlydir');
leave_room(34);
$s->ask('SET k later');
is(stop_by('SHUTDOWN NOSAVE'), '0', 'a stop whose rewrite fails answers no error');
$s->start(@AOF, qw(--kvd-follow-appendonly yes))->ask('SET k wanted');
like(stop_by('SHUTDOWN NOSAVE'), qr/\A0-ERR Errors trying/, '... unless the directive has asked for the files');
$s->start(@AOF);

note "files that have replaced those of Redis";
begin(imported => "*3\r\n\$3\r\nSET\r\n\$1\r\nk\r\n\$5\r\nredis\r\n");
leave_room(5);
poll_until(sub { $s->info('kvd_aof_removed_for_space') }, 120);
is_deeply([ map {s{.*/}{}r} glob "$s->{dir}/append*" ], ['appendonly.aof.before-kvd'], "only Redis' own file stays");
$volume->release;
$s->await_log->stop;
is($s->shell('rm -r kvd-data')->start(@AOF)->client->call(qw(GET k)), 'redis', 'files that have returned are imported');

note 'files that somebody has asked for';
my %ASKED = (
	'BGREWRITEAOF' => sub { $s->ask('BGREWRITEAOF'); await_job(); $s->ask('SET k v', 'SAVE'); $s->restart(@AOF) },
	"Redis' recipe" => sub { $s->ask('CONFIG SET auto-aof-rewrite-percentage 0'); await_job() },
	'the directive' => sub { $s->restart(@AOF, qw(--kvd-follow-appendonly yes)) },
	'a copy that was put back' => sub { $s->shell('echo >>appendonlydir/appendonly.aof.1.base.rdb') },
);
for my $how (sort keys %ASKED) {
	begin();
	$ASKED{$how}->();
	# The server frees some of its own space, too, so the volume is filled again and again.
	poll_until(sub { $volume->leave_free(20 * MB); $s->ask('SET k v') =~ /\A-OOM/ || !has_files() }, 120);
	ok(-s "$s->{dir}/appendonlydir/appendonly.aof.1.base.rdb", "they stay on a full disk after $how");
}
$s->stop('QUIT');
done_testing;
