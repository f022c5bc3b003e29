#!/usr/bin/perl
#
# commands.t - scripts may call what they may in Redis 7.0, and COMMAND INFO has its flags, for every command.
#
# Why so: both follow from the row of a command, so a wrong row is a wrong answer that no test of the command sees.
# Each difference that is left stands here with its reason.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;

plan skip_all => 'kvd was built without Lua' if !has_lua();
my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0)->start;
my ($leader, $follower) = ($cluster->wait_leader, $cluster->followers);
wait_for_channels($cluster->nodes);
my $kvd = Kvd::Redis->new($follower->port);
sub run { return $kvd->call('EVAL', $_[0], 0) }

my $subscriber = Kvd::Redis->new($follower->port);
$subscriber->call(qw(SUBSCRIBE c));
is_deeply(run('return redis.call("pubsub", "numsub", "c")'), [ 'c', 1 ], 'a script counts subscribers');
my $info = run('redis.call("set", "k", "A") return redis.call("info") .. redis.call("get", "k")');
like($info, qr/^run_id:\w{40}\r$ .* ^role:master\r$ .* A\z/msx, 'a script reads INFO of the leader, and goes on');
like(run('redis.call("set", "l", 1) return redis.call("info", "keyspace")'), qr/^db0:keys=2,/m, '... also the keys');
is(run('return server.call("ping")'), 'PONG', 'server is another name of redis');
is(run('local t = os.clock() while os.clock() == t do end return os.clock() > t'), 1, 'os.clock() rises');
is_deeply($kvd->call('EVAL_RO', 'return redis.call("bitfield_ro", KEYS[1], "get", "u8", 0)', 1, 'k'), [65],
	'BITFIELD_RO only reads');

is($kvd->call('RESTORE-ASKING', 'restored', 0, $kvd->call(qw(DUMP k))), 'OK', 'RESTORE-ASKING');
is($kvd->call(qw(GET restored)), 'A', '... stores the value');
ok((grep { $_ eq 'config|get' } @{ $kvd->call(qw(COMMAND LIST)) }), 'COMMAND LIST has subcommands');
my %parameter = @{ $kvd->call(qw(CONFIG GET dir bind cluster-enabled slowlog-log-slower-than)) };
is((stat(delete $parameter{dir} // ''))[1], (stat $follower->dir)[1], 'CONFIG GET dir');
is_deeply(\%parameter, { bind => '127.0.0.1', 'cluster-enabled' => 'no', 'slowlog-log-slower-than' => 10000 },
	'... and more');

my $port = start_redis();
SKIP: {
	skip 'redis-server 7.0 is not installed', 1 if !$port;
	compare_with(Kvd::Redis->new($port));
}
$cluster->stop_node($_) for $cluster->nodes;
done_testing;

sub described { return map { ($_->[0] => $_, described(@{ $_->[9] })) } @_ }

# What holds for a command: its flags, and whether scripts are refused it. The flags that are left out are about states
# that kvd does not have, such as loading or maxmemory.
sub traits_of
{
	my ($c, $command) = @_;
	my ($name, $arity, $flags, @keys) = @$command[ 0 .. 5 ];
	my @traits = ("arity $arity", "keys @keys",
		grep { !/\A(?:allow_busy|asking|denyoom|loading|no_async_loading|skip_monitor|skip_slowlog|stale)\z/ } @$flags);
	return @traits if @{ $command->[9] } && $arity < -1;
	my @words = split /\|/, $name;
	push @words, 1 while @words < abs $arity;
	my ($plain, $read_only) =
		map { $c->call($_, 'local r = redis.pcall(unpack(ARGV)) return type(r) == "table" and r.err', 0, @words) // '' }
		qw(EVAL EVAL_RO);
	return @traits, 'refused' if $plain =~ /not allowed from script/;
	return @traits, $read_only =~ /not allowed from read-only/ ? 'refused read-only' : ();
}

sub compare_with
{
	my ($redis) = @_;
	my ($wanted, $got) = map { +{ described(@{ $_->call('COMMAND') }) } } $redis, $kvd;
	my %differs;
	for my $name (grep { $wanted->{$_} } sort keys %$got) {
		my %count;
		$count{$_}-- for traits_of($redis, $wanted->{$name});
		$count{$_}++ for traits_of($kvd, $got->{$name});
		push @{ $differs{ ($count{$_} > 0 ? '+' : '-') . $_ } }, $name for grep { $count{$_} } keys %count;
	}
	my $getkeys = 'command|getkeys command|getkeysandflags';
	my $blocking = 'blmove blpop brpop brpoplpush bzpopmax bzpopmin';
	is_deeply({ map { ($_ => "@{ $differs{$_} }") } keys %differs }, {
		# Blocking commands and WAIT answer at once in a script, as from Redis 7.2 on.
		'-noscript' => "$blocking wait", '-refused' => "$blocking wait", '+refused read-only' => $blocking,
		# SWAPDB is a transaction of its own. PFCOUNT stores no estimate.
		'+noscript' => 'swapdb', '+refused' => 'swapdb', '-refused read-only' => 'pfcount swapdb',
		# They have WITHSCORE, or take a command without arguments, as from Redis 7.2 on.
		'-arity 3' => 'zrank zrevrank', '-arity -4' => $getkeys, '+arity -3' => "$getkeys zrank zrevrank",
		# A user may ask about itself.
		'-admin' => 'acl|dryrun acl|getuser',
		# These take time in proportion to the keys.
		'-fast' => 'dbsize swapdb unlink',
		# Redis calls the keys of SORT_RO movable, but names only the first.
		'-movablekeys' => 'sort_ro',
		# These change the connection, or are a transaction of their own.
		'+no_multi' => 'auth client|caching client|reply client|tracking monitor psubscribe punsubscribe ssubscribe '
			. 'subscribe sunsubscribe swapdb unsubscribe',
		# Clients find the leader and their shard before they log in.
		'+no_auth' => 'client|setname cluster|nodes cluster|shards cluster|slots ping psubscribe punsubscribe role '
			. 'subscribe unsubscribe',
	}, 'the commands differ only on purpose') or diag explain \%differs;
	return;
}
