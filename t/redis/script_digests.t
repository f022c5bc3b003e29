#!/usr/bin/perl
#
# script_digests.t - EVALSHA knows a built-in script by the SHA-1 of the text that the client sent, also without Lua.
#
# Why so: libraries compute the digest themselves, and after one EVAL they send only that. Inside MULTI they cannot
# recover from NOSCRIPT: the other commands are done, and the lock stays. The node that runs the script may be another
# one than the node that was given its text, so each way has a spelling of its own.
#
use strict;
use warnings;
use Digest::SHA qw(sha1_hex);
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Shards;

my $spaces = 0;

sub new_spelling
{
	return "if redis.call('get', KEYS[1]) == ARGV[1] then\n" . ' ' x $spaces++
		. "return redis.call('del', KEYS[1])\nelse\n  return 0\nend\n";
}

sub try_scripts
{
	my ($way, $node, $key, $with_multi) = @_;
	my ($first, $second) = map { Kvd::Redis->new($node->port) } 1, 2;
	my $lock = [ SET => $key, 'me' ];

	my $text = new_spelling();
	my $release = [ EVALSHA => sha1_hex($text), 1, $key, 'me' ];
	like($second->call(@$release), qr/\ANOSCRIPT/, "$way: a digest is not known before its text");
	is($first->call(SCRIPT => 'LOAD', $text), sha1_hex($text), '... SCRIPT LOAD answers the SHA-1 of the text');
	is_deeply([ $second->ask([ SCRIPT => 'EXISTS', uc sha1_hex($text) ], $lock, $release, [ GET => $key ]) ],
		[ "*1\r\n:1\r\n", "+OK\r\n", ":1\r\n", "\$-1\r\n" ], '... and another connection can use it');

	$text = new_spelling();
	$release = [ EVALSHA => sha1_hex($text), 1, $key, 'me' ];
	is_deeply([ $first->ask([ EVAL => $text, 1, $key, 'me' ], $lock, $release) ], [ ":0\r\n", "+OK\r\n", ":1\r\n" ],
		'... EVAL loads it, too');
	return if !$with_multi;
	is(($second->ask(['MULTI'], $lock, $release, ['EXEC']))[-1], "*2\r\n+OK\r\n:1\r\n", '... also for MULTI');

	$text = new_spelling();
	$release = [ EVALSHA => sha1_hex($text), 1, $key, 'me' ];
	is(($first->ask(['MULTI'], [ SCRIPT => 'LOAD', $text ], $lock, $release, ['EXEC']))[-1],
		"*3\r\n\$40\r\n" . sha1_hex($text) . "\r\n+OK\r\n:1\r\n", '... and within one MULTI');
	return;
}

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, settings => { scripts => 'off' })->start;
my $leader = $cluster->wait_leader;
try_scripts('the leader', $leader, 'lock', 1);
try_scripts('a follower', ($cluster->followers)[0], 'lock', 1);

my $c = Kvd::Redis->new($leader->port);
my @texts = map { new_spelling() } 1 .. 130;
is_deeply([ map { value_of($_) } $c->ask(map { [ SCRIPT => 'LOAD', $_ ] } @texts) ], [ map { sha1_hex($_) } @texts ],
	'texts of every length that pads differently');
like($c->call(SCRIPT => 'LOAD', 'return 1'), qr/\AERR kvd runs no scripts/, 'another script is refused');
is_deeply($c->call(SCRIPT => 'EXISTS', sha1_hex('return 1'), 'x' x 40, ''), [ 0, 0, 0 ], '... and stays unknown');

# More spellings than the table holds: it forgets some, and never the newest.
my $wrong = 0;
for my $round (0 .. 23) {
	@texts = map { $texts[0] . (sprintf('%b', 500 * $round + $_) =~ tr/01/ \t/r) } 1 .. 500;
	$wrong += grep { $_ eq "*1\r\n:0\r\n" }
		$c->ask(map { ([ SCRIPT => 'LOAD', $_ ], [ SCRIPT => 'EXISTS', sha1_hex($_) ]) } @texts);
}
is($wrong, 0, 'each of 12,000 spellings is known after it is loaded');
$cluster->stop_node($_) for $cluster->running;

my $shards = Kvd::Shards->new(2)->start;
try_scripts('another shard', $shards->node('a'), $shards->key_of('b'), 0);
is($_->stop, 0, 'stop') for $shards->nodes;
done_testing;
