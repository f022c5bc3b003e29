#!/usr/bin/perl
#
# admission.t - a request is admitted once, and its state ends with it (rules O7 and O8).
#
# Why so: each request here is put back, for its size or by a switch. With one pool backend, two users meet in the same
# borrowed backend. A node without the pool gives the right counts.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Paths;
use Kvd::Pool;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Test;

use constant LARGE => 'v' x 300_000;

Kvd::Production->or_skip;
plan skip_all => 'kvd is built without Lua' if !has_lua();
my $cluster = Kvd::Production->new(proxy => 0, steady => 1, settings => { pool_backends => 1 })->start;
$cluster->add_user(qw(reader =r));
wait_for_channels($cluster->nodes);
my @as_reader = ('AUTH', 'reader', $cluster->password('reader'));
my @silent = ([qw(CLIENT REPLY SKIP)], [qw(GET large)]);

# The first word of each answer to these requests, which come in one packet.
sub answers_to
{
	my ($client, @requests) = @_;
	my @words;
	post($client, @requests, [qw(ECHO end)]);
	push @words, substr +(value_of($client->answer) // 'nil') =~ s/ .*//sr, 0, 8 until @words && $words[-1] eq 'end';
	return "@words[ 0 .. $#words - 1 ]";
}

for my $node ($cluster->leader, ($cluster->followers)[0]) {
	my $new = sub { Kvd::Redis->new($node->port) };
	$new->()->call(qw(MSET small s large), LARGE);
	is(answers_to($new->(), @silent, [qw(CLIENT REPLY SKIP)], [qw(CLIENT ID)]), '', 'SKIP after a silent slow command');
	is(answers_to($new->(), \@as_reader, [qw(GET large)], [qw(GET small)]), 'OK vvvvvvvv s', '... shifts nobody else');
	is(answers_to($new->(), @silent, \@as_reader, [qw(ACL WHOAMI)], [qw(SET k v)]), 'OK reader NOPERM',
		'AUTH there takes effect');
	is(answers_to($new->(), @silent, [qw(SELECT 1)], [qw(GET small)]), 'OK nil', '... and SELECT');
	is(answers_to($new->(), @silent, [qw(CLIENT SETNAME ann)], [qw(CLIENT GETNAME)]), 'OK ann', '... and a name');
	is(answers_to($new->(), [qw(CLIENT REPLY OFF)], [qw(GET large)], [qw(CLIENT REPLY ON)]), 'OK', '... and REPLY ON');

	# Invalidations come in the order of the writes.
	for my $case ([ 'OPTOUT', 'NO', 'small' ], [ 'OPTIN', 'YES', 'large' ]) {
		my ($mode, $word, $first) = @$case;
		my $c = $new->();
		$c->ask([qw(HELLO 3)], [ qw(CLIENT TRACKING ON), $mode ], [ qw(CLIENT CACHING), $word ], [qw(GET large)],
			[qw(GET small)]);
		$new->()->ask([ 'SET', 'large', LARGE ], [qw(SET small s)]);
		is(value_of($c->answer)->[1][0], $first, "CLIENT CACHING $word applies to a read that is put back");
	}
	my $c = $new->();
	$c->ask([qw(HELLO 3)], [qw(CLIENT TRACKING ON BCAST NOLOOP PREFIX own)], ['MULTI'], [qw(GET large)],
		[qw(SET own 1)], ['EXEC']);
	$new->()->call(qw(SET owner 1));
	is_deeply(value_of($c->answer)->[1], ['owner'], 'NOLOOP applies to a write that is put back');
	$c = $new->();
	$c->call('AUTH', 'boss', $cluster->password('boss'));
	like(($c->ask(['MULTI'], [qw(CLIENT PAUSE 3600000)], [qw(INFO replication)], ['EXEC']))[-1], qr/role:/,
		'an EXEC does not wait for its own pause');
	$c->call(qw(CLIENT UNPAUSE));
}
$cluster->stop_node($_) for $cluster->nodes;

say_why('the statistics and MONITOR do not depend on the way');
my $script = q{redis.call('GET', 'k') redis.pcall('LPOP', 'k') redis.call('GET', ARGV[1]) redis.call('INCR', 'n')};
my @work = ([qw(SET k v)], [ 'EVAL', $script, 0, 'large' ], [qw(GET k)], [qw(GET absent)], [qw(GET k)], [qw(INCR k)],
	[qw(SET k v NO)], [qw(RPUSH l a)], [qw(SADD l b)], [qw(HSET h f v)], [qw(LPOP l)], ['MULTI'], [qw(LLEN k)],
	[ 'EVAL', $script, 0, 'absent' ], [qw(GET large)], ['EXEC'], ['GET'], [qw(MGET k large)], [qw(HGETALL h)]);

sub observe
{
	my ($path) = @_;
	my $node = Kvd::Paths::start($path, Kvd::Test->new($path->{id})->init);
	my ($c, $monitor) = map { Kvd::Redis->new($node->port) } 1, 2;
	wait_for_channels($node);
	$c->ask([ 'SET', 'large', LARGE ], [qw(CONFIG RESETSTAT)]);
	$c->ask(@work) for 1 .. 30;
	my %seen = map {/\A((?:cmdstat|errorstat|keyspace)_[\w|]+):(.*)/} split /\r\n/,
		$c->call(qw(INFO everything)) =~ s/usec\w*=[\d.]+,//gr;
	$monitor->call('MONITOR');
	$c->ask((@work) x 10, [qw(ECHO end)]);
	$seen{ ($monitor->answer =~ /\] (.*)\r/)[0] }++ until $seen{'"ECHO" "end"'};
	post($c, ([qw(INCR left)], [qw(GET large)]) x 20);
	close $c->socket;
	ok(poll_until(sub { (Kvd::Redis->new($node->port)->call(qw(GET left)) // 0) == 20 }, 60, 'the writes'),
		"the writes of a client that has left are done on a $path->{name}");
	$node->stop;
	return \%seen;
}
my $right = observe($Kvd::Paths::REFERENCE);
is($right->{cmdstat_lpop}, 'calls=90,rejected_calls=0,failed_calls=60', 'commands of scripts count');
is_deeply(observe($_), $right, "the same on a $_->{name}") for $Kvd::Paths::POOLED, $Kvd::Paths::FORCED;
done_testing;
