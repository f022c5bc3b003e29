#!/usr/bin/perl
#
# automatic_dumps.t - dumps that nobody has asked for spare the disk, MONITOR and the audit log, and hide no user.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Redis;
use Kvd::Test;

my @AOF = (qw(--appendonly yes --rdbcompression no --save), '');
my $dir = test_dir();

say_why('Time alone pays for 4 MB after eight minutes. A requested dump leaves the rules no rest to wait for.');
my $s = Kvd::Launcher->new($LAUNCHER)->start(@AOF);
$s->ask('SETRANGE large 4000000 x', 'SAVE', 'INCR n');
sleep 5;
is($s->info('kvd_aof_missing_changes'), 1, 'one change does not write 4 MB again');
$s->ask([ 'MSET', map { ($_, 1) } 1 .. 4000 ]) for 1 .. 4;
ok($s->await_log, '... but many changes do');
is($s->ask('INCR n', 'CONFIG SET kvd-appendonly-max-age 1'), ":2\r\n+OK\r\n", 'the greatest age can be set');
ok($s->await_log, '... and then one change is enough');
$s->ask('CONFIG SET kvd-appendonly-max-age 3600');
for my $k (qw(first-backup second-backup)) {
	$s->ask("SET k $k", 'CONFIG SET auto-aof-rewrite-percentage 0');
	poll_until(sub { $s->info('aof_rewrite_in_progress') == 0 }, 120);
	is($s->inside(qw(grep -rq), $k, 'appendonlydir')->{code}, 0, "Redis' recipe gets all writes for the $k");
}
$s->ask('SET k last');
$s->client->send_bytes("SHUTDOWN\r\n");
$s->exit_code;
is($s->inside(qw(grep -rq last appendonlydir))->{code}, 0, '... as it is at a stop');

say_why('During each dump, an operator reads a key with admin.key.');
@ENV{qw(KVD_AUDIT_LOG KVD_AUDIT_KEYS)} = ("$dir/audit", 'k');
$s = Kvd::Launcher->with_own_kvctl(qq{(unset KVCTL_DUMP_KEY; "\$kvctl" -D kvd-data get key); echo >>"$dir/dumps"});
$s->start(@AOF, qw(--slowlog-log-slower-than 0 --slowlog-max-len 1024))->ask('SAVE');
like(slurp("$dir/audit"), qr/read range/, 'the reads for SAVE are audited');
like($s->ask('SLOWLOG GET 1024'), qr/kvd:GET/, 'SLOWLOG has the operator');
my $monitor = $s->client;
$monitor->call('MONITOR');
spew("$dir/$_", '') for qw(audit dumps);
$s->ask('MULTI', 'SET key v', 'HSET k-hash f v', 'XADD k-stream * f v', 'EXEC');
$s->await_log->ask('ECHO end');
my @shown;
push @shown, $monitor->answer until @shown && $shown[-1] =~ /"ECHO"/;
my $dumps = -s "$dir/dumps";
is_deeply([ grep { !/\A(?:INFO|MULTI|H?SET|XADD|EXEC|ECHO)\z/ } map {/\] "(.*?)"/} @shown ], [ ('kvd:GET') x $dumps ],
	'MONITOR has the operator, and nothing of an automatic dump');
is_deeply([ slurp("$dir/audit") =~ /"#local".*"action":"(.*?)"/g ], [ ('login', 'read key') x $dumps ],
	'... and so has the audit log');
$s->stop;
done_testing;
