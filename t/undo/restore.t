#!/usr/bin/perl
#
# restore.t - restore --at and dump --at bring keys back from history.
#
# Why so: a key must come back with its type, elements and deadline, in each database. What others have written since
# must stay unless the operator says otherwise, and nothing may change before the operator has seen the plan.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Time::HiRes qw(time);
use Kvd::StopPoint;
use Kvd::Redis;
use Kvd::Terminal;
use Kvd::Test;
use Kvd::Undo;

my $node = Kvd::Test->new('main')->init->start;
my $redis = Kvd::Redis->new($node->port);
my $c = $node->client;
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';

sub restore { return $node->kvctl('restore', @_) }
sub terminal { my $answer = shift; return on_terminal({ answer => $answer }, kvd_bin('kvctl'), '-p', $node->port, @_) }

fill_all_types($redis, 'app:', 70_000);
$redis->call(MSET => map { ("many:$_", $_) } 1 .. 4500);
$redis->call(SELECT => 15);
fill_all_types($redis, 'app:');
$redis->call(SELECT => 0);
my $version = $c->put('other', 'x')->{version};
my $before = contents($redis, 0, 15);
my $dump = $node->kvctl(qw(dump --json --database 0))->{out};

subtest 'FLUSHALL' => sub {
	is($redis->call('FLUSHALL'), 'OK', 'all keys are deleted');
	my $r = $node->kvctl(qw(dump --json --database 0 --at), $version);
	ok($r->{out} =~ s/"expires_ms":\d+/ttl/gr eq $dump =~ s/"expires_ms":\d+/ttl/gr, 'dump --at has what dump had');
	like($node->kvctl(qw(dump --json --at), $version)->{err}, qr/database 15 has keys/,
		'... and leaves no database out');
	is($node->kvctl('dump', '--json', '--at', $version, '--database', 15, '--prefix', 'app:hash')->{out}
			=~ s/\d{13}/TIME/r,
		qq({"key":"app:hash","type":"hash","expires_ms":TIME,)
			. qq("elements":[{"field":"a","value":"1"},{"field":"b","value":"2"}]}\n), '... which --database reads');
	$r = restore('--at', $version, '--prefix', 'app:s', '--dry-run');
	is($r->{out}, join('', map { my $db = $_; map {"bring back\t$db\tapp:$_\n"} qw(set stream string) } 0, 15),
		'a dry run lists the keys');
	is_deeply(contents($redis, 0, 15), {}, '... and changes nothing');
	$r = restore('--at', $version);
	is($r->{out}, keys(%$before) . "\n", 'restore counts the keys') or diag $r->{err};
	like($r->{err}, qr/bring back  app:hash\n.*--dry-run lists all.*4517 keys to bring back/s, '... after its plan');
	is_deeply(contents($redis, 0, 15), $before, 'all are back, with types, elements and deadlines');
	is($node->kvctl('verify', "app:$_")->{code}, 0, "app:$_ is sound") for qw(large list zset stream);
	is(restore('--at', $version, '--prefix', 'many:')->{out}, "0\n", 'a second run finds nothing to do');
};

subtest 'keys that were written since' => sub {
	my $lease = $node->kvctl('lease', 'grant', '1h')->{out} =~ s/\n//r;
	$node->kvctl('put', 'k:leased', 'v', '--lease', $lease);
	$redis->call(MSET => 'k:gone', 'old', 'k:changed', 'old', 'k:same', 'old');
	my $at = $c->batch([ Kvd::Proto::op(kind => 'put', key => 'k:brief', value => 'v', ttl => 50) ])->{version};
	poll_until(sub { !$redis->call(EXISTS => 'k:brief') }, 60, 'the expiry');
	$redis->call(DEL => 'k:gone', 'k:leased');
	$redis->call(MSET => 'k:changed', 'new', 'k:added', 'new');
	my $now = sub { join ' ', map { $_ // '-' } @{ $redis->call(MGET => map {"k:$_"} qw(gone changed added leased)) } };
	my $r = restore('--at', $at, '--prefix', 'k:', '--missing');
	is($now->(), 'old new new -', '--missing');
	like($r->{err}, qr/1 key $_/, "... tells: $_")
		for 'to bring back', 'left alone, changed', 'left alone, added', 'left out, expired', 'left out, on a lease';
	like($r->{err}, qr/--dry-run without --missing lists them/, '... and how to find the changed keys');
	is(restore('--at', $at, '--prefix', 'k:', '--dry-run')->{out}, "overwrite\t0\tk:changed\n", '... which works');
	restore('--at', $at, '--prefix', 'k:');
	is($now->(), 'old old new -', 'without an option');
	restore('--at', $at, '--prefix', 'k:', '--replace');
	is($now->(), 'old old - -', '--replace');
};

subtest 'a writer comes between the comparison and the write' => sub {
	$redis->call(DEL => 'app:list', 'app:string');
	my $own = Kvd::Redis->new($node->port);
	$own->call('PING');
	my $point = Kvd::StopPoint->new(revert => 'any');
	$own->send_bytes(Kvd::Redis::encoded(qw(KVD REVERT app:li WRITE MISSING), $version, 'app:li', 'app:t', 0));
	$point->wait_held;
	$redis->call(RPUSH => 'app:list', 'new');
	$point->release;
	is(value_of($own->answer)->[2][0], 1, 'one key is brought back');
	is_deeply($redis->call(LRANGE => 'app:list', 0, -1), ['new'], "the writer's key stays");
};

subtest 'a key gets a lease between the comparison and the write' => sub {
	my $then = $c->put('late:changed', 'old')->{version};
	$c->put("late:$_", 'new') for qw(changed added);
	chomp(my $lease = $node->kvctl(qw(lease grant 10min))->{out});
	my $own = Kvd::Redis->new($node->port);
	$own->call('PING');
	my $point = Kvd::StopPoint->new(revert => 'any');
	$own->send_bytes(Kvd::Redis::encoded(qw(KVD REVERT late: WRITE ADDED), $then, 'late:', 'late;', 0));
	$point->wait_held;
	$node->kvctl('put', "late:$_", 'leased', '--lease', $lease) for qw(changed added);
	$point->release;
	$own->answer;
	is_deeply($redis->call(qw(MGET late:changed late:added)), [qw(leased leased)], 'it is left alone');
	$node->kvctl(qw(lease revoke), $lease);
};

subtest 'a time' => sub {
	my $at = sprintf '@%.3f', time + 0.001;
	is($node->kvctl('count', 'many:', '--at', $at)->{out}, "4500\n", 'the moment has passed');
	$node->kvctl('del', '--prefix', 'many:');
	is(restore('--at', $at, '--start', 'many:2', '--end', 'many:3', '--database', 0)->{out}, "1111\n", 'a range');
};

subtest 'on a terminal' => sub {
	plan skip_all => 'no pseudo terminals' if !has_terminal();
	my @restore = ('restore', '--at', $version, '--prefix', 'many:');
	my $r = terminal("n\n", @restore);
	like($r->{screen}, qr/3389 keys to bring back.*Go on\?.*nothing was changed/s, 'restore asks');
	is($node->kvctl('count', 'many:')->{out}, "1111\n", '... and a no changes nothing');
	like(terminal("y\n", @restore)->{screen}, qr/OK \(3389 restored\)/, 'a yes');
	is(terminal("n\n", 'redis', @$_)->{code}, 1, "redis @$_ asks") for ['flushall'], ['FLUSHDB'], [qw(SWAPDB 0 1)];
	is($node->kvctl('count', 'many:')->{out}, "4500\n", '... and a no deletes nothing');
	is(terminal("y\n", qw(redis --database 15 FLUSHDB))->{code}, 0, 'a yes');
	unlike(terminal('', qw(redis --yes FLUSHALL))->{screen}, qr/Go on/, '--yes');
	is($redis->call('DBSIZE'), 0, '... deletes');
};

subtest 'clients write while the operator reads the plan' => sub {
	plan skip_all => 'no pseudo terminals' if !has_terminal();
	$redis->call(MSET => map { ("pl:$_", 'old') } qw(changed deleted-later gone written-later), 1 .. 4500);
	my $then = $c->put('other', 'x')->{version};
	$redis->ask([qw(MSET pl:changed bad pl:added bad)], [ DEL => 'pl:gone', map {"pl:$_"} 1 .. 4500 ]);
	my $think = sub {
		$redis->ask([qw(MSET pl:order new pl:written-later new pl:gone new)], [qw(DEL pl:deleted-later)]);
		return "y\n";
	};
	like(terminal($think, qw(restore --replace --prefix pl: --at), $then)->{screen},
		qr/4501 keys to bring back.*1 of the listed keys left alone.*OK \(4502 restored\)/s, 'restore counts');
	is_deeply($redis->call(MGET => map {"pl:$_"} qw(changed added 4500 order written-later gone deleted-later)),
		[ 'old', undef, 'old', 'new', 'new', 'new', undef ], 'only the listed changes are made');

	$redis->ask([qw(MSET busy:changed old busy:quiet old)]);
	$then = $c->put('other', 'x')->{version};
	$redis->ask([qw(MSET busy:changed bad busy:quiet bad)], [qw(RPUSH busy:jobs first)]);
	my @restore = (qw(restore --replace --prefix busy: --at), $then);
	my $write = sub { $redis->ask([qw(SET busy:changed new)], [qw(RPUSH busy:jobs second)]); return "y\n" };
	like(terminal($write, @restore)->{screen}, qr/2 of the listed keys left alone.*OK \(1 restored\)/s,
		'listed keys that were written after the plan are counted');
	is_deeply([ @{ $redis->call(qw(MGET busy:changed busy:quiet)) }, $redis->call(qw(LLEN busy:jobs)) ],
		[qw(new old 2)],
		'... and keep these writes');
	is(restore(@restore[ 1 .. $#restore ])->{out}, "2\n", 'a script restores them');
	like(($redis->ask([ qw(KVD REVERT b), @$_[ 0, 1 ], $then, 'b', 'c', 0, $_->[2] ]))[0], qr/ticket/,
		"refused: $_->[3]")
		for [ qw(WRITE MISSING x), 'no ticket' ], [ qw(PLAN MISSING 123456789), 'a ticket for a plan' ],
		[ qw(WRITE MISSING), "12345678\0", 'the ticket of other keys' ];
};

subtest 'refusals' => sub {
	for ([ [], 2, 'name a FOLDER' ], [ [qw(f --at 1 --yes)], 2, 'takes no FOLDER' ],
		[ [qw(--at soon)], 2, '--at: ' ],
		[ [qw(--at 1 --yes --as x)], 2, 'only with a FOLDER' ], [ [qw(f --prefix x --dry-run)], 2, 'only with --at' ],
		[ [qw(--at 1 --yes --missing --replace)], 2, 'only one of' ],
		[ [qw(--at 1 --yes --shard x)], 2, 'no shard x' ],
		[ [ '--at', $version * 100 ], 4, 'in the future' ], [ [ '--at', '1h ago' ], 4, 'history reaches back only' ],
		[ [qw(--at 5 --yes --replace)], 4, 'never been a version 5' ],
		(map { [ [ '--at', $version, $_, '', qw(--replace --yes) ], 2, "$_ is empty" ] } qw(--prefix --start --end)),
		[ [ '--at', $version, '--database', 16 ], 4, 'no database 16' ])
	{
		my ($arguments, $code, $text) = @$_;
		my $r = restore(@$arguments);
		like("$r->{code} $r->{err}", qr/\A$code .*\Q$text\E/s, "restore @$arguments");
	}
	like(($redis->ask([ qw(KVD REVERT), $_, qw(PLAN MISSING), $version, 'b', 'c', 0 ]))[0], qr/no cursor/, "cursor $_")
		for qw(a d);
};

is($node->stop, 0, 'stops');
done_testing;
