#!/usr/bin/perl
#
# empty_key.t - to each command of Redis the empty key is absent, and only a command that would create it is refused.
#
# Why so: each line of t/data/empty_key.txt first runs on one server with an ordinary absent key in the place of the
# empty one. That tells its answer, its effect, and whether it creates the key. Redis has to agree with the empty key.
# Then kvd gets the empty key: alone, in MULTI and in a script, at a follower, and with shards. There the other keys are
# in another shard than the one in which the empty key would be.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

use constant { ABSENT => '{y}absent', REFUSAL => "-ERR a key must have at least 1 byte\r\n" };

my %KEY = map { ($_ => "{y}$_") } qw(S H L T Z X P G N);
my @LINES = grep { /\A\w/ && (has_lua() || !/\A(?:EVAL|FCALL)/) }
	split /\n/, slurp("$FindBin::Bin/../data/empty_key.txt");
my $dumped;

sub request
{
	my ($line, $empty) = @_;
	my %word = (%KEY, E => $empty, DUMPED => $dumped);
	return [ map { $word{$_} // $_ } Kvd::Redis::words($line) ];
}

my @PREPARE = map { request($_) } 'DEL S H L T Z X P G N', 'SET S v', 'HSET H f v', 'RPUSH L a', 'SADD T a',
	'ZADD Z 1 a', 'XADD X 1-1 f v', 'PFADD P a', 'GEOADD G 1 1 a';
my @LOOK = map { request("TYPE $_") } sort keys %KEY;

# Each returns the answer of the command. A write before and after it shows that a refusal spoils nothing else.
my %WAY = (
	alone => sub {
		my ($c, $request) = @_;
		my @answers = $c->ask([qw(SET {y}before 1)], $request, [qw(SET {y}after 1)], ['UNWATCH']);
		return "@answers[0, 2]" eq "+OK\r\n +OK\r\n" ? $answers[1] : "@answers";
	},
	'in MULTI' => sub {
		my ($c, $request) = @_;
		my @answers = $c->ask(['MULTI'], [qw(SET {y}before 1)], $request, [qw(SET {y}after 1)], ['EXEC']);
		my @results = elements($answers[-1]);
		return @results == 3 ? $results[1] : $answers[2] eq "+QUEUED\r\n" ? $answers[-1] : $answers[2];
	},
	has_lua()
	? ('in a script' => sub { ($_[0]->ask([ 'EVAL', 'return redis.pcall(unpack(ARGV))', 1, '{y}', @{ $_[1] } ]))[0] })
	: ());

# The types of all other keys afterwards, whether the key is there, and the answer.
sub outcome
{
	my ($c, $way, $line, $empty) = @_;
	$c->ask(@PREPARE);
	my $answer = $WAY{$way}->($c, request($line, $empty)) =~ s/\Q${\ABSENT}//gr;
	my @types = map { value_of($_) } $c->ask(@LOOK, [ 'DEL', $empty ]);
	return { created => pop @types, text => "@types: " . shown($answer) };
}

my $node = Kvd::Test->new('main')->init(answering_as('redis7'))->start;
wait_for_channels($node);
my $c = Kvd::Redis->new($node->port);
$c->ask(@PREPARE);
$dumped = $c->call('DUMP', $KEY{S});
my $untouched = join ' ', map { value_of($_) } $c->ask(@LOOK);
my %absent = map { my $way = $_; ($way => { map { ($_ => outcome($c, $way, $_, ABSENT)) } @LINES }) } keys %WAY;

SKIP: {
	my $port = start_redis() or skip 'redis-server 7.0 is not installed', 1;
	my $redis = Kvd::Redis->new($port);
	my %got = map { ($_ => outcome($redis, 'alone', $_, '')) } @LINES;
	delete @got{ grep { $got{$_}{text} =~ /unknown command/ } @LINES };
	is_deeply(\%got, { %{ $absent{alone} }{ keys %got } },
		'Redis does with the empty key what kvd does with an absent one');
}

sub check
{
	my ($where, $port, @lines) = @_;
	my $client = Kvd::Redis->new($port);
	for my $way (sort keys %WAY) {
		my @wrong;
		for my $line (@lines) {
			my ($got, $like) = (outcome($client, $way, $line, ''), $absent{$way}{$line});
			my $wanted = $like->{created} ? "$untouched: " . shown(REFUSAL) : $like->{text};
			push @wrong, "$line\n  wanted $wanted\n  got    $got->{text}\n"
				if $got->{created} || $got->{text} ne $wanted;
		}
		ok(!@wrong, "$where, $way") or diag @wrong;
	}

	my $other = Kvd::Redis->new($port);
	$client->ask(@PREPARE, [ 'WATCH', '', $KEY{S} ]);
	$other->call('SET', $KEY{S}, 'changed');
	is(($client->ask(['MULTI'], [ 'GET', '' ], ['EXEC']))[-1], "*-1\r\n", "$where: WATCH still watches the other key");
	$client->send_bytes(Kvd::Redis::encoded('BLPOP', '', $KEY{N}, 0));
	poll_until(sub { $other->call(qw(INFO clients)) =~ /^blocked_clients:1/m }, 60, 'BLPOP to block');
	$other->call('RPUSH', $KEY{N}, 'a');
	is_deeply([ $client->lines(1) ], ["$KEY{N} a"], '... and BLPOP waits for it');
	return;
}

check('one server', $node->port, @LINES);
is_deeply([ sort grep { !/\A\{y\}/ } @{ $c->call(qw(KEYS *)) } ], [], 'no other key has been made');
is($node->client->get('')->{status}, 'BAD_REQUEST', 'the binary protocol refuses the empty key');

subtest 'a user with a prefix has no permission for the empty key, as in Redis' => sub {
	my @lines = ('GET E', 'MGET S E', 'DEL S E', 'DEL E', 'EXPIRE E 1', 'LPOP E', 'HGET E f', 'WATCH E',
		'BLPOP E 0.01');
	my $refusals = sub {
		my ($client) = @_;
		return [ map { $client->call(@{ request($_, '') }) =~ s/ .*//r } @lines ], $client->call('GET', $KEY{S});
	};
	my $wanted = [ [ ('NOPERM') x @lines ], 'v' ];
	$c->ask(@PREPARE);
	is($node->kvctl(qw(user add narrow {y}=rw))->{code}, 0, 'the user is added');
	is($c->call('AUTH', 'narrow', $node->kvctl(qw(user passwd narrow))->{out} =~ s/\n//r), 'OK', '... and logs in');
	is_deeply([ $refusals->($c) ], $wanted, 'kvd');
	my $port = start_redis() or return;
	my $redis = Kvd::Redis->new($port);
	$redis->ask(@PREPARE, [qw(ACL SETUSER narrow on nopass +@all ~{y}*)], [qw(AUTH narrow x)]);
	is_deeply([ $refusals->($redis) ], $wanted, 'Redis');
};
is($node->stop, 0, 'stop');

# The way to another node does not depend on the command, but on its keys and on whether it blocks.
my @SOME = grep { / [SHLTZXPGN]\b/ || /\A(?:B[LRZ]|XREAD|WATCH|GET|DEL|SET |EXPIRE |MOVE|LPOP|LPUSH|HGET)/ } @LINES;

my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0, settings => { answering_as('redis7') })->start;
my ($follower) = $cluster->followers;
wait_for_channels($follower);
check('a follower', $follower->port, @SOME);

my $second = Kvd::Test->new('second')->init(port => keep_port(), pool_backends => 0, answering_as('redis7'))->start;
is($cluster->kvctl('shard', @$_)->{code}, 0, "shard $_->[0]")
	for [ qw(add s2), '127.0.0.1:' . $second->port ], [qw(move s2 --prefix {y})];
Kvd::Shards::wait_moves($cluster->leader);
Kvd::Shards::wait_same_map($cluster->leader, $follower, $second);
check('a follower of the other shard', $follower->port, @SOME);
check('a shard without a pool', $second->port, @SOME);
$second->stop;
$cluster->stop_node($_) for $cluster->running;

my $shards = Kvd::Shards->new(2, redis_clients => 'plain', answering_as('redis7'))->start;
wait_for_channels($shards->nodes);
isnt($shards->name_of('{y}'), $shards->name_of(''), 'with hashed keys, the slots are in different shards');
check('hashed shard ' . $_->name, $_->port, grep { !/\AMOVE/ } @SOME) for $shards->nodes;
$_->stop for $shards->nodes;
done_testing;
