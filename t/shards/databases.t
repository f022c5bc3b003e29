#!/usr/bin/perl
#
# databases.t - Redis' databases 1 to 15 stay whole while a server grows and shrinks, and every node serves them.
#
# Why so: they move with the last range. Their data takes several pages of a copy, so pages end inside them.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Backup;
use Kvd::Redis;
use Kvd::Shards;

use constant { KEYS => 60, LARGE => 'v' x 30_000 };

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';

sub in_database
{
	my ($node, $database) = @_;
	my $c = Kvd::Redis->new($node->port);
	$c->call('SELECT', $database) eq 'OK' or die 'SELECT is refused';
	return $c;
}

sub run
{
	my ($node, @words) = @_;
	my $r = $node->kvctl(@words);
	is($r->{code}, 0, "@words[0, 1]") or diag $r->{err};
	Kvd::Shards::wait_moves($node);
	return $r;
}

sub check
{
	my ($when, @nodes) = @_;
	for my $c (map { (in_database($_, 1), in_database($_, 15)) } @nodes) {
		is_deeply([ map { value_of($_) } $c->ask([qw(MSET a 1 z 2)], [qw(RENAME a b)], [qw(MGET b z)], [qw(DEL b z)],
			['DBSIZE'], [qw(KEYS l*)], [qw(STRLEN k7)], [ 'EVAL', 'return #redis.call("KEYS", "*")', 0 ]) ],
			[ 'OK', 'OK', [ 1, 2 ], 2, KEYS + 1, ['list'], length LARGE, KEYS + 1 ], "$when: commands");
		is(scalar(grep { $_ eq LARGE } @{ $c->call(qw(LRANGE list 0 -1)) }), KEYS, '... elements');
		$c->ask([qw(WATCH a z)], ['MULTI'], [qw(INCR a)], [qw(INCR z)], [qw(DEL a z)]);
		is_deeply($c->call('EXEC'), [ 1, 1, 2 ], '... a transaction');
	}
	return;
}

# Database 0 has the key a in another shard than the other databases.
sub check_select_inside
{
	my ($node) = @_;
	my $c = in_database($node, 0);
	is(($c->ask(['MULTI'], [qw(SELECT 1)], [qw(EXISTS k7)], ['EXEC']))[3], "*2\r\n+OK\r\n:1\r\n", 'SELECT in MULTI');
	like($c->call('EVAL', 'redis.call("SELECT", 0) return redis.call("GET", "a")', 0), qr/\ACROSSSLOT .* databases/,
		'a script does not leave the shard of its database');
	is(($c->ask(['MULTI'], [qw(SELECT 0)], [qw(EXISTS a)], ['EXEC']))[3], "*2\r\n+OK\r\n:1\r\n", '... but MULTI does');
	$c->ask(['MULTI'], [qw(SET a changed)], [qw(MOVE a 1)], ['EXEC']);
	return is($c->call(qw(GET a)), 'zero', 'MULTI with a MOVE to another shard writes nothing');
}

# Channels, scripts and libraries belong to no database, so each shard gets them once from any database.
sub check_all_shards
{
	my (@nodes) = @_;
	wait_for_channels(@nodes);
	for my $kind ('', 'S') {
		my @subscribers = map { in_database($_, 1) } @nodes;
		$_->call("${kind}SUBSCRIBE", 'b') for @subscribers;
		my @sent;
		for my $c (map { in_database($_, 1) } @nodes) {
			push @sent, map { @sent . " $_" } qw(alone multi script);
			$c->ask([ "${kind}PUBLISH", 'b', $sent[-3] ], ['MULTI'], [ "${kind}PUBLISH", 'b', $sent[-2] ], ['EXEC'],
				[ 'EVAL', "redis.call('${kind}PUBLISH', 'b', ARGV[1])", 0, $sent[-1] ]);
		}
		in_database($nodes[0], 1)->call("${kind}PUBLISH", qw(b end));
		for my $subscriber (@subscribers) {
			my @got;
			push @got, value_of($subscriber->answer)->[2] until @got && $got[-1] eq 'end';
			is("@got", "@sent end", "${kind}PUBLISH in database 1 reaches each subscriber once");
		}
	}
	for my $n (0 .. $#nodes) {
		my $digest = in_database($nodes[$n], 1)->call(qw(SCRIPT LOAD), "return 1$n");
		in_database($nodes[$n], 1)
			->call(qw(FUNCTION LOAD), "#!lua name=l$n\nredis.register_function('f$n', function() return 2$n end)");
		is(join('', in_database($_, 0)->ask([ 'EVALSHA', $digest, 0 ], [ 'FCALL', "f$n", 0 ])), ":1$n\r\n:2$n\r\n",
			'... and a script and a library each shard') for @nodes;
	}
	return;
}

sub check_backup
{
	my ($node, $folder) = @_;
	run($node, 'backup', test_dir() . "/$folder");
	my %port = map { $_ => keep_port() } qw(s1 s2);
	my $list = join ' ', map {"$_=127.0.0.1:$port{$_}"} qw(s1 s2);
	my @set = map { Kvd::Backup->new("$folder/$_")->restore->{node} } qw(s1 s2);
	$set[ $_ - 1 ]->append_conf(port => $port{"s$_"}, shard_addresses => $list) for 1, 2;
	$_->start for @set;
	poll_until(sub { $set[0]->kvctl('count')->{code} == 0 }, 60, 'the restored shards');
	check('restored', $set[0]);
	return Kvd::Shards::stop(@set);
}

for my $placement (qw(ordered hashed)) {
	my $first = Kvd::Test->new("$placement-1")->init(port => keep_port(), placement => $placement)->start;
	my $second = Kvd::Test->new("$placement-2")->init(port => keep_port())->start;
	Kvd::Shards::wait_founded($first) if $placement eq 'hashed';
	in_database($first, $_)->ask(map { ([ 'SET', "k$_", LARGE ], [ 'RPUSH', 'list', LARGE ]) } 1 .. KEYS) for 1, 15;
	my $zero = in_database($first, 0);
	$zero->call(qw(SET a zero));
	my $script = $zero->call(qw(SCRIPT LOAD), 'return 7');
	my $waiter = in_database($first, 2);
	$waiter->send_bytes("BLPOP jobs more 0\r\n");

	run($first, qw(shard add s2), '127.0.0.1:' . $second->port);
	check("$placement, added", $second);
	like(run($first, qw(shard move s2), $placement eq 'hashed' ? '16000-16383' : ('m', ''))->{err},
		qr/databases 1 to 15 move/, '... with a warning');
	check('moved', $first, $second);
	check_select_inside($_) for $first, $second;
	check_all_shards($first, $second);
	in_database($second, 2)->call(qw(RPUSH jobs one));
	is_deeply(value_of($waiter->answer), [qw(jobs one)], 'a waiter follows its database');
	is(in_database($second, 1)->call('EVALSHA', $script, 0), 7, 'the new shard has the scripts');

	like($zero->call(@$_), qr/nothing was done/, "@$_") for [qw(MOVE a 1)], [qw(COPY a a DB 1)], [qw(SWAPDB 0 1)];
	is(in_database($first, 1)->call(qw(COPY k1 other DB 3)), 1, 'COPY between the other databases');
	is($zero->call(qw(SWAPDB 3 4)), 'OK', '... SWAPDB');
	is(in_database($first, 4)->call(qw(MOVE other 5)), 1, '... MOVE');
	is_deeply([ map { value_of($_) } in_database($first, 5)->ask([qw(SCAN 0)], ['RANDOMKEY'], ['FLUSHDB'],
		['DBSIZE']) ], [ [ 0, ['other'] ], 'other', 'OK', 0 ], '... and commands on all keys');

	check_backup($first, "backup-$placement");
	my $file = test_dir() . "/$placement.rdb";
	run($first, 'export', $file);
	run($first, 'backup', "$file.backup");
	$zero->call('FLUSHALL');
	run($first, 'restore', "$file.backup", '--prefix', '', '--missing');
	run($first, 'restore', "$file.backup", qw(--prefix l --replace --database 15));
	check('restored into the running shards', $first);
	is(in_database($first, 1)->call('FLUSHALL'), 'OK', 'FLUSHALL');
	is(in_database($first, $_)->call('DBSIZE'), 0, "... empties database $_") for 0, 1, 15;
	run($first, 'import', $file);
	run($first, qw(shard remove s2));
	$second->stop;
	check('back', $first);
	is($zero->call(qw(GET a)), 'zero', 'database 0 is as it was');
	is($first->stop, 0, 'the server stops');
}
done_testing;
