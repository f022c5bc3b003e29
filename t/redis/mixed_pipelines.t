#!/usr/bin/perl
#
# mixed_pipelines.t - a pipeline shares its syncs, whatever it mixes, and its answers are those of single requests.
#
# Why so: benchmarks repeat one command, and programs mix them. The WAL writer also syncs every 20 ms by itself, and the
# test leaves those syncs out, so that a slow machine passes.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Paths;
use Kvd::Redis;
use Kvd::Test;

use constant { REPEATS => 200, SYNCS_MAX => 5, MIXES => 3 };

# In a request, @ is the prefix of its pipeline, # the number of the repetition, and ? one of a few keys.
my @ROWS = (
	'SET @# v, EXPIRE @# 1000', 'HSET @# f v, EXPIRE @# 1000', 'HSET @h f# v, EXPIRE @h 1000', 'SET @# v, SADD @s #',
	'DEL @l, RPUSH @l #', 'SET @# v, GET @other', 'SET @k # EX 1000, GET @k, GET @k', 'MULTI, INCR @n, SADD @s #, EXEC',
);
my @STEPS = (
	'SET @s? #', 'SET @s? # NX', 'SET @s? # EX 1000', 'MSET @s? # @s? x', 'INCR @s?', 'APPEND @s? 1', 'DEL @s? @l?',
	'EXPIRE @s? 1000', 'EXPIRE @h? 1000', 'PERSIST @s?', 'HSET @h? f? #', 'RPUSH @l? #', 'LPOP @l?', 'ZADD @z # m?',
	'GET @s?', 'MGET @s? @s?', 'EXISTS @s? @l?', 'HGET @h? f?', 'LRANGE @l? 0 -1', 'ZRANGE @z 0 -1', 'TYPE @l?', 'PING',
	'PUBLISH news #', 'SET @s? # EX never', 'INCR @l?', 'GET @h?', 'MULTI, INCR @s?, LPOP @l?, EXEC',
	'MULTI, GET @s?, EXEC',
	has_lua() ? q{EVAL return(redis.call('append',KEYS[1],2)) 1 @s?} : (),
);
# A follower answers these itself, after the requests before them.
my @MISTAKES = ('NONSENSE', 'GET', 'MULTI, SET @s? #, DISCARD', 'MULTI, NONSENSE, EXEC');

sub pipeline
{
	my ($prefix, @steps) = @_;
	my @lines = map { split /, /, $steps[ rand @steps ] =~ s/#/$_/gr } 1 .. REPEATS;
	return [ map { [ split / /, s/@/$prefix:/gr =~ s/\?/int rand 3/ger ] } @lines ];
}

srand 1;
my @names = (@ROWS, map { ("random mix $_", "random mix $_ with mistakes") } 1 .. MIXES);
my @pipelines = map { pipeline($_, $ROWS[$_] // @STEPS, $names[$_] =~ /mistakes/ ? @MISTAKES : ()) } 0 .. $#names;

# The answers, the number of syncs, and how many of them the time explains.
sub run
{
	my ($client, $leader, $requests) = @_;
	my $binary = $leader->client;
	my $syncs = sub { $binary->stats('log.flushes')->{'log.flushes'} };
	my $bytes = join '', map { Kvd::Redis::encoded(@$_) } @$requests;
	my ($began, $before) = (Kvd::Test::now(), $syncs->());
	$client->send_bytes($bytes);
	my @answers = map { $client->answer } @$requests;
	return (\@answers, $syncs->() - $before, int((Kvd::Test::now() - $began) / 0.02));
}

$ENV{KVD_TEST_PATHS} = 'no-mix';
my $reference = Kvd::Test->new('reference')->init->start;
my @expected = map { [ run(Kvd::Redis->new($reference->port), $reference, $_) ] } @pipelines;
cmp_ok($expected[1][1], '>=', REPEATS, 'without the shortcut, each repetition waits for a sync');
$reference->stop;

sub check
{
	my ($where, $node, $leader, $database) = @_;
	my $client = Kvd::Redis->new($node->port);
	$client->call('SELECT', $database);
	for my $i (0 .. $#pipelines) {
		my ($answers, $syncs, $by_time) = run($client, $leader, $pipelines[$i]);
		is_deeply($answers, $expected[$i][0], "$where: $names[$i]");
		next if $node != $leader && $names[$i] =~ /mistakes/;
		cmp_ok($syncs, '<=', SYNCS_MAX + $by_time, "... with $syncs syncs");
	}
	my @watched = ('WATCH w', 'SET w 1', 'DEL w', 'MULTI', 'SET w 2', 'EXEC', 'GET w', 'PING');
	is(join(' ', map { Kvd::Redis::as_line($_) } $client->ask(map { [split] } @watched)),
		'OK OK 1 OK QUEUED null null PONG', "$where: WATCH sees a key come and go in its own pipeline");
	return;
}

$ENV{KVD_TEST_TYPE_LIMITS} = Kvd::Paths::tiny_strings();
$ENV{KVD_TEST_PATHS} = 'strict';
my $alone = Kvd::Test->new('alone')->init(pool_backends => 0)->start;
check('without the pool', $alone, $alone, 0);
$alone->stop;

my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0, steady => 1)->start;
my $leader = $cluster->wait_leader;
check('at a leader', $leader, $leader, 0);
check('through a follower', $cluster->followers, $leader, 1);
$cluster->stop_node($_) for $cluster->running;

say_why('a read that is repeated at the next leader might show the write after it');
for my $pools (0, 1) {
	$cluster = Kvd::Cluster->new(letter => $pools ? 'p' : 'o', proxy => 0, steady => 1, election => 1500,
		settings => { pool_backends => $pools })->start;
	$leader = $cluster->wait_leader;
	my $client = Kvd::Redis->new(($cluster->followers)[0]->port);
	$client->call(qw(SET k old));
	$cluster->stop($leader);
	like(join('', $client->ask([qw(GET k)], [qw(SET k new)], [qw(GET k)])),
		$pools ? qr/\A\$3\r\nold\r\n\+OK\r\n\$3\r\nnew\r\n\z/
		: qr/\A-ERR not done: .*\n-ERR outcome unknown.*\n\$3\r\nold\r\n\z/, "pool_backends = $pools: it does not");
	$cluster->kill9($leader);
	$cluster->stop_node($_) for $cluster->running;
}
done_testing;
