#!/usr/bin/perl
#
# restore_keys.t - the temporary copy of kvctl restore depends on nothing of the real server, and does not stay.
#
# Why so: the copy has the users of the backup and inherits the environment of kvctl, so the server asks for a login
# and the environment has settings that would break the copy. The test stops kvctl as soon as the copy exists, so
# a signal always comes in the middle of the command.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Preload;
use Kvd::Redis;

$ENV{ 'KVD_' . uc } = $Kvd::Test::SMALL{$_}
	for qw(block_cache_size memtable_size memtable_count wal_buffers metadata_size);
my $dir = test_dir();
my $folder = "$dir/backups-of-main";
my $node = Kvd::Test->new('main')->init->start;
my @kvctl = (kvd_bin('kvctl'), '-D', $node->dir, '--timeout', '50s');

sub kvctl { return run_command(@kvctl, @_) }
sub copies { return [ glob "$folder/restored-*" ] }

say_why('a server that asks for a login');
is(kvctl(@$_)->{code}, 0, "@$_") for [qw(user add boss --admin)], [qw(auth required)], [qw(put app:1 first)];
my ($id) = kvctl('backup', $folder)->{out} =~ /^(\d{8}T\d{6}Z)/m;
kvctl(qw(put app:1 second));
is(kvctl('backup', $folder)->{code}, 0, 'two backups');
is(kvctl('restore', $folder, qw(--prefix app: --as old:))->{err}, '', 'with -D');
is(kvctl(qw(get old:1))->{out}, 'second', '... the key is back');
{
	chomp(local $ENV{KVD_PASSWORD} = kvctl(qw(user add late new:=rw))->{out});
	local @ENV{qw(KVD_USER KVD_PROTOCOLS KVD_PEER_SECRET_FILE KVD_SHARD)} = ('late', 'http', "$dir/none", 'x');
	is($node->kvctl('restore', $folder, qw(--prefix app: --as new:))->{err}, '',
		'as a user that is newer than the backup and has only that prefix, with the settings of another server');
}
is(kvctl(qw(get new:1))->{out}, 'second', '... the key is back');

say_why('a backup by its ID, and another place for the copy');
mkdir "$dir/work" or die "mkdir: $!\n";
my $changed = (stat $folder)[9] - 100;
utime $changed, $changed, $folder;
for my $option ('--backup', '--time') {
	my @options = ('--prefix', 'app:', '--as', 'old:', '--replace', $option, $id, '--work-dir', "$dir/work");
	is(kvctl('restore', $folder, @options)->{err}, '', "$option ID");
	is(kvctl(qw(get old:1))->{out}, 'first', '... brings that backup');
}
is((stat $folder)[9], $changed, 'the folder was not written to');
is_deeply([ glob "$dir/work/*" ], [], 'nothing is left in the other place');
like(kvctl('restore', $folder, qw(--prefix app: --as x: --work-dir), "$dir/none/below")->{err}, qr/--work-dir DIR/,
	'a place that cannot be written names the option');

say_why('after FLUSHALL, while clients have written some keys anew');
{
	my ($other, $backups) = (Kvd::Test->new('flushed')->init->start, "$dir/backups-of-flushed");
	my $c = Kvd::Redis->new($other->port);
	$c->ask(map {
		([ 'SET', "string$_", 'old' ], [ 'SET', "timed$_", qw(old EX 3600) ], [ 'HSET', "hash$_", qw(f old) ],
			[ 'RPUSH', "large$_", 1 .. 5000 ])
	} 1, 2);
	is($other->kvctl('backup', $backups, '-D', $other->dir)->{code}, 0, 'a backup');
	$c->ask(['FLUSHALL'], [qw(MSET string1 new timed1 new hash1 new)], [ 'RPUSH', 'large1', ('new') x 2048 ]);
	my @restore = ('restore', $backups, '--prefix', '');
	like($other->kvctl(@restore)->{err}, qr/keep them \(--missing\)/,
		'a plain restore is refused, and names --missing');
	is($other->kvctl(@restore, '--replace')->{code}, 2, '--replace does not delete every key');
	my $r = $other->kvctl(@restore, '--missing');
	like("$r->{code} $r->{out}$r->{err}", qr/\A0 4\n.*4 keys were not restored/,
		'--missing counts both kinds of keys');
	is_deeply([ @{ $c->call(qw(MGET string1 timed1 hash1)) }, $c->call(qw(LLEN large1)), $c->call(qw(TTL timed1)) ],
		[ ('new') x 3, 2048, -1 ], 'new keys stay as they are');
	is_deeply([ @{ $c->call(qw(MGET string2 timed2)) }, $c->call(qw(HGET hash2 f)), $c->call(qw(LLEN large2)) ],
		[ ('old') x 3, 5000 ], 'the others are back');
	cmp_ok($c->call(qw(TTL timed2)), '>', 0, '... with their TTLs');
	unlike($r->{err}, qr/databases/, '... and no other database has keys');
	$c->ask([qw(SELECT 3)], [qw(SET elsewhere 1)]);
	$other->kvctl('backup', $backups, '-D', $other->dir);
	like($other->kvctl(@$_)->{err}, qr/database 3 has keys, too/, "$_->[0] $_->[-1] leaves no database out")
		for [qw(dump --json --local)], [ qw(dump --json --prefix), '' ];
	like($other->kvctl(@restore, qw(--as copy:))->{err}, qr/name one with --database/, 'restore needs a choice');

	$c->ask([qw(SET p:timed old EX 3600)], [ qw(RPUSH p:list), 1 .. 5000 ], [qw(SELECT 0)], [qw(SET p:zero old)]);
	$other->kvctl('backup', $backups, '-D', $other->dir);
	$c->ask(['FLUSHALL'], [qw(SET p:zero new)], [qw(SELECT 3)], [qw(HSET p:new f v)]);
	is(join(' ', $other->kvctl(@restore, '--missing')->{err} =~ /keys of database (\d+), too/g), 3,
		'--missing names each other database that it writes to');
	my $keys = sub { join ' ', sort @{ $c->call(qw(KEYS *)) } };
	is($keys->(), 'elsewhere p:list p:new p:timed', '--missing covers all databases');
	my @some = ('restore', $backups, qw(--prefix p:));
	like($other->kvctl(@some, qw(--database 3))->{err}, qr/the server has keys/, 'keys are not mixed in database 3');
	is($other->kvctl(@some, qw(--replace --database 0))->{out} . $c->call(qw(EXISTS p:new)), "1\n1",
		'--replace leaves it alone');
	$other->kvctl(@some, qw(--replace --database 3));
	is($keys->(), 'elsewhere p:list p:timed', '... unless it is named');
	$other->kvctl('dump', "$dir/3.json", qw(--database 3));
	is($other->kvctl('load', "$dir/3.json", qw(--database 16))->{code}, 2, 'load refuses a database that kvd lacks');
	$other->kvctl('load', "$dir/3.json", qw(--database 4));
	$c->call(qw(SELECT 4));
	is($keys->() . ' ' . $c->call(qw(LLEN p:list)), 'elsewhere p:list p:timed 5000', 'load --database');
	cmp_ok($c->call(qw(TTL p:timed)), '>', 0, '... and the TTL has survived both');
	is($other->kvctl(qw(count --prefix p:))->{out}, "1\n", 'neither has touched database 0');

	$c->ask([qw(SELECT 0)], [ qw(RPUSH q:list), ('x' x 100) x 20_000 ]);
	$other->kvctl('backup', $backups, '-D', $other->dir);
	$c->call(qw(DEL q:list));
	$other->kvctl(qw(limit set q: --quota 500kB));
	like($other->kvctl('restore', $backups, qw(--prefix q: --missing))->{err}, qr/"q:list": it may be incomplete/,
		'a failure inside a collection names the key that a second run would skip');
	$other->stop;
}

say_why('interrupted');

# A kvctl restore whose copy exists. It is stopped.
sub held_restore
{
	for (1 .. 20) {
		my $pid = start_command({ err => "$dir/held.err" }, @kvctl, 'restore', $folder, qw(--prefix app: --replace));
		poll_until(sub { -d "$folder/restored-$pid" || waitpid($pid, 1) == $pid }, 60, 'the copy');
		kill 'STOP', $pid if -d "$folder/restored-$pid";
		return $pid if -d "$folder/restored-$pid";
		kill 'CONT', $pid;
		waitpid $pid, 0;
	}
	die "kvctl restore always ended too early\n";
}
for my $signal ([ INT => 2 ], [ TERM => 15 ]) {
	my $pid = held_restore();
	kill $signal->[0], $pid;
	kill 'CONT', $pid;
	waitpid $pid, 0;
	is($? & 127, $signal->[1], "it ends by $signal->[0]");
	is_deeply(copies(), [], '... and has removed its copy');
}
my $pid = held_restore();
is(kvctl('backup', $folder, '--verify')->{code}, 0, 'another command runs meanwhile');
ok(-d "$folder/restored-$pid", '... and leaves the copy of a living process');
kill 'KILL', $pid;
waitpid $pid, 0;
is(kvctl('backup', $folder)->{code}, 0, 'the next backup after kill -9');
is_deeply(copies(), [], '... removes the copy');

SKIP: {
	skip 'LD_PRELOAD is used as on Linux', 1 if $^O ne 'linux';
	say_why('each fork fails once: those of kvctl, of kvd --restore and of the start of the copy');
	my @limited = (preload('failing_fork'), "FORKS_LEFT=$dir/left");
	my @wrong;
	for my $forks (0 .. 9) {
		spew("$dir/left", 'x' x $forks);
		my $r = run_command(@limited, @kvctl, 'restore', $folder, qw(--prefix app: --replace));
		push @wrong, "$forks: $r->{code} $r->{err}"
			if @{ copies() } || $r->{code} < 0 || $r->{code} > 0 && $r->{err} !~ /Resource temporarily unavailable/;
	}
	is_deeply(\@wrong, [], 'the reason is told, and no copy stays');
}
is($node->stop, 0, 'the server ends well');
done_testing();
