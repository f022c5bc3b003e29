#!/usr/bin/perl
#
# answers.t - in the pool, no answer goes to another connection, and an error changes nothing for a neighbour.
#
# Why so: the requests of many connections share a process and a sync there. Each value names its
# connection, so a wrong delivery shows.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Pool;
use Kvd::Redis;
use Kvd::Test;

plan skip_all => 'finding the pool backend needs Linux' if $^O ne 'linux';
my $node = pool_node('main');
seed();

my @clients = map { member($node, [ 'SELECT', $_ % 2 ], [ 'HELLO', $_ % 3 ? 2 : 3 ]) } 0 .. 17;

# Pairs of a request and its answer as a line. The values look like answers.
sub draw
{
	my ($i, $round) = @_;
	my $value = "\r\n+c$i.$round\r\n" . 'x' x (rand() < 0.1 ? 5000 : rand 20);
	my @all = (
		[ [ 'SET', "k$i", $value ], 'OK', [ 'GET', "k$i" ], $value ],
		[ [ 'RPUSH', "l$i", $value, $i ], 2, [ 'LPOP', "l$i", 2 ], "$value $i" ],
		[ [ 'ECHO', $value ], $value ],
		[ [ 'MGET', "name$i", 'absent', "name$i" ], "c$i null c$i" ],
		[ ['MULTI'], 'OK', [ 'SET', "k$i", $value ], 'QUEUED', [ 'GET', "k$i" ], 'QUEUED', ['EXEC'], "OK $value" ],
		[ [ 'GET', "name$i" ], "c$i" ],
		[ [ 'SET', "name$i", $value, 'NX' ], 'null' ],
		[ [ 'LPUSH', "name$i", $value ], 'WRONGTYPE Operation against a key holding the wrong kind of value' ],
	);
	return map { @{ rand() < 0.03 ? [ [qw(KVD LIMITS)], '', [qw(CLIENT GETNAME)], "c$i" ] : $all[ rand @all ] } }
		0 .. rand 3;
}

say_why('rule 1: each connection gets its own answers, while others leave and new ones get their descriptors');
$clients[$_]->ask([ 'SET', "name$_", "c$_" ], [ qw(CLIENT SETNAME), "c$_" ]) for 0 .. $#clients;
wait_pooled($node, @clients);
my @wrong;
for my $round (1 .. 40) {
	my @pairs = map { [ draw($_, $round) ] } 0 .. $#clients;
	my $leaver = Kvd::Redis->new($node->port);
	$leaver->call('PING');
	together($node, [ $leaver, [qw(SET gone 1)], [qw(GET gone)] ], sub { close $leaver->socket },
		map { [ $clients[$_], grep {ref} @{ $pairs[$_] } ] } 0 .. $#clients);
	for my $i (0 .. $#clients) {
		my @wanted = grep { !ref } @{ $pairs[$i] };
		my @got = $clients[$i]->lines(scalar @wanted);
		push @wrong, shown("c$i got @got instead of @wanted") if "@got" ne "@wanted";
	}
}
is(scalar @wrong, 0, 'all answers are right') or diag substr $wrong[0], 0, 500;
is(scalar(grep { !$_->is_quiet } @clients), 0, '... and no connection gets more');
cmp_ok(figure($node, 'pool.left.request'), '>', 0, '... although some have shared borrowed backends');

say_why('rule 3: a request fails between those of two neighbours of the same user and database');
my ($first, $failing, $last) = map { member($node) } 1 .. 3;
$first->ask([qw(SET text abc)], [ 'SET', 'top', '9223372036854775807' ]);
my @FAILURES = (
	[ 'a wrong type', qr/\AWRONGTYPE/, [qw(RPUSH text 1)] ],
	[ 'an overflow', qr/overflow/, [qw(INCR top)] ],
	[ 'a wrong option', qr/syntax error/, [qw(SET spoiled 1 NOSUCH)] ],
	[ 'a wrong deadline', qr/invalid expire time/, [qw(SET spoiled 1 EX 0)] ],
	[ 'a condition that fails', qr/\A0\z/, [qw(MSETNX spoiled 1 text 2)] ],
	[ 'an error inside of MULTI', qr/QUEUED WRONGTYPE/, ['MULTI'], [qw(RPUSH text 1)], ['EXEC'] ],
	[ 'a MULTI that is refused', qr/EXECABORT/, ['MULTI'], [qw(SET spoiled 1)], ['GET'], ['EXEC'] ],
	has_lua() ? [ 'a script that fails in another database', qr/stop/,
		[ 'EVAL', "redis.call('select', 1) redis.setresp(3) error('stop')", 1, 'text' ] ] : (),
);
my $n = 0;
for (@FAILURES) {
	my ($what, $error, @requests) = @$_;
	my @got;
	for my $write ([qw(SETNX %s 1)], [qw(RPUSH %s 1)], [qw(INCR %s)]) {
		my @keys = map { $_ . ++$n } qw(first last);
		my @writes = map { my $key = $_; [ map {s/%s/$key/r} @$write ] } @keys;
		wait_pooled($node, $first, $failing, $last);
		together($node, [ $first, $writes[0] ], [ $failing, @requests ], [ $last, $writes[1] ]);
		my $answer = join ' ', $failing->lines(scalar @requests);
		push @got, $first->lines(1), $answer =~ $error ? 'fails' : $answer, $last->lines(1),
			$first->call('EXISTS', @keys, 'spoiled');
	}
	is("@got", join(' ', ('1 fails 1 2') x 3), $what);
}
wait_pooled($node, $first, $failing, $last);
together($node, [ $first, [qw(INCR n)] ], sub { $failing->send_bytes("*1\r\n+PING\r\n") }, [ $last, [qw(INCR n)] ]);
like($failing->answer, qr/\A-ERR Protocol error/, 'bytes that are no request are refused');
ok(is_closed($failing), '... and end their connection');
is(join(' ', sort map { $_->lines(1) } $first, $last), '1 2', '... but no other');

unlike($node->log, qr/ERROR|WARNING|PANIC/, 'the node has no complaint');
is($node->stop, 0, 'the node stops');
done_testing;
