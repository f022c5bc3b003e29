#!/usr/bin/perl
#
# transactions.t - MULTI, EXEC and WATCH when others write, time passes, and requests are large or many.
#
# Why so: t/data/redis_multi.txt has what one client sees. Here are the others: a watched key must betray every change,
# whoever made it and however; commands have to do the same inside of MULTI as outside; and no client may be told to try
# again only because many want the same key, which Redis never says.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use POSIX ();
use Kvd::Test;
use Kvd::Redis;

my $delay = $ENV{KVD_TEST_SYNC_DELAY} = test_dir() . '/sync_delay';
my $node = Kvd::Test->new('main')->init(answering_as('redis7'))->start;
my $c = Kvd::Redis->new($node->port);
my $other = Kvd::Redis->new($node->port);

sub one { my ($from, @words) = @_; return ($from->ask([@words]))[0] }

say_why('what others do to a watched key, until EXEC');
for (
	[ 'another value', [qw(SET w 2)], 0 ],
	[ 'the same value', [qw(SET w 1)], 0 ],
	[ 'a deadline', [qw(EXPIRE w 100)], 0 ],
	[ 'a deadline that goes', [qw(PERSIST w)], 0, [qw(SET w 1 EX 100)] ],
	[ 'an addition', [qw(APPEND w x)], 0 ],
	[ 'a deletion', [qw(DEL w)], 0 ],
	[ 'all is deleted', [qw(FLUSHDB)], 0 ],
	[ 'another name for it', [qw(RENAME w w2)], 0 ],
	[ 'an end that comes at once', [qw(PEXPIRE w 0)], 0 ],
	[ 'nothing but looking', [qw(GETRANGE w 0 -1)], 1 ],
	[ 'a condition that does not hold', [qw(SET w 2 NX)], 1 ],
	[ 'another bit', [qw(SETBIT w 7 0)], 0 ],
	[ 'the same bit', [qw(SETBIT w 7 1)], 1 ],
	[ 'a bit that makes it longer', [qw(SETBIT w 8 0)], 0 ],
	[ 'another field of bits', [qw(BITFIELD w INCRBY u8 0 1)], 0 ],
	[ 'a field of bits that would overflow', [qw(BITFIELD w OVERFLOW FAIL INCRBY u8 0 255)], 1 ],
	[ 'another key', [qw(SET w3 2)], 1 ],
	[ 'the same name in another database', [qw(MOVE w2 1)], 1, [qw(MSET w 1 w2 1)] ],
) {
	my ($what, $change, $goes, $before) = @$_;
	$other->ask(['FLUSHALL'], $before || [qw(SET w 1)]);
	one($c, 'WATCH', 'w');
	one($other, @$change);
	my @answers = $c->ask(['MULTI'], [qw(SET done 1)], ['EXEC']);
	is(shown($answers[-1]), $goes ? '*1\r\n+OK\r\n' : '*-1\r\n', $what);
	is(value_of(one($other, 'EXISTS', 'done')), $goes, '... and what is done');
}
one($other, 'FLUSHALL');
one($c, 'WATCH', 'w');
one($other, qw(SET w 1));
is(shown(($c->ask(['MULTI'], ['PING'], ['EXEC']))[-1]), '*-1\r\n', 'a key that comes');
for (my $ms = 30, my $there = 0; !$there; $ms *= 2) { # on a busy machine it may be gone before it is watched
	one($other, qw(SET w 1 PX), $ms);
	$there = value_of(($c->ask(['UNWATCH'], [qw(WATCH w)], [qw(EXISTS w)]))[-1]);
}
poll_until(sub { value_of(one($other, 'EXISTS', 'w')) == 0 }, 60, 'the key to expire');
is(shown(($c->ask(['MULTI'], ['PING'], ['EXEC']))[-1]), '*-1\r\n', 'a key whose time passes');
one($c, 'WATCH', 'w');
$other->ask([qw(SET w 1)], [qw(DEL w)]);
is(shown(($c->ask(['MULTI'], ['PING'], ['EXEC']))[-1]), '*-1\r\n', 'one that came and went, absent before');
for my $steps ([ [qw(SET w 1 NX)], [qw(DEL w)] ], [ [qw(RPUSH w a)], [qw(LPOP w)] ], [ [qw(INCR w)], [qw(DEL w)] ]) {
	one($c, 'WATCH', 'w');
	$other->ask(['MULTI'], @$steps, ['EXEC']);
	is(shown(($c->ask(['MULTI'], ['PING'], ['EXEC']))[-1]), '*-1\r\n', "... also in one transaction: $steps->[0][0]");
}

say_why('what another door does counts the same');
one($c, qw(SET w 1));
one($c, 'WATCH', 'w');
$node->client->put('w', 'x');
is(shown(($c->ask(['MULTI'], ['PING'], ['EXEC']))[-1]), '*-1\r\n', 'the binary protocol');

say_why('a connection that ends within MULTI leaves nothing behind, and the next one of its process has no MULTI');
for (1 .. 20) {
	my $short = Kvd::Redis->new($node->port);
	$short->ask([qw(WATCH w)], ['MULTI'], [qw(SET half 1)]);
}
my $fresh = Kvd::Redis->new($node->port);
is(shown(one($fresh, 'EXEC')), '-ERR EXEC without MULTI\r\n', 'no MULTI');
is(value_of(one($fresh, 'EXISTS', 'half')), 0, 'nothing was done');

say_why('each command does the same inside of MULTI, also when all of them are there together');
# What errs before it is queued would end it all. What is not queued, or depends on chance, has other tests.
my $apart = qr/\A(?:MULTI|EXEC|DISCARD|WATCH|UNWATCH|HELLO|RESET|QUIT|SCAN|SWAPDB|RANDOMKEY|OBJECT|COMMAND)\z/i;
for my $list (qw(strings keys bits)) {
	my (@cases, @wrong);
	$c->ask([ 'SELECT', 0 ], ['FLUSHALL']);
	my @all = read_answers("$FindBin::Bin/../data/redis_$list.txt");
	my %elsewhere = map { ($_->{name} => 1) } grep { $_->{words}[0] =~ /\A(?:MULTI|SWAPDB)\z/ } @all;
	for my $case (@all) {
		next if $case->{words}[0] =~ $apart || $elsewhere{ $case->{name} };
		push @cases, $case if $case->{2} !~ /\A-ERR (?:wrong number of arguments|unknown)/;
	}
	# In one transaction what expires in between does not: only short stretches are as they were recorded.
	one($c, 'MULTI');
	my @queued = grep { $_ ne "+QUEUED\r\n" } $c->ask(map { $_->{words} } @cases);
	is("@queued", '', "$list: " . @cases . ' requests wait');
	my $answers = one($c, 'EXEC');
	like($answers, qr/\A\*${\ scalar @cases}\r\n/, "$list: all are done");
	my $rest = bless { in => $answers =~ s/\A\*\d+\r\n//r, at => 0 }, 'Kvd::Redis';
	for my $case (@cases) {
		my $got = $rest->answer;
		next if answer_is($case, 2, $got);
		my $wanted = shown($case->{other} // $case->{2});
		push @wrong, "$case->{line}: $case->{text}: " . shown($got) . " instead of $wanted";
	}
	is(scalar @wrong, 0, "$list: the answers are the same") or diag(join "\n", splice @wrong, 0, 10);
}

say_why('large ones');
one($c, 'FLUSHALL');
my $value = 'x' x 1_000_000;
my @answers = $c->ask(['MULTI'], (map { [ 'SET', "big$_", $value ] } 1 .. 12), ['EXEC']);
is(shown($answers[-1]), '*12' . '\r\n+OK' x 12 . '\r\n', '12 MB are written together');
@answers = $c->ask(['MULTI'], (map { [ 'SET', "big$_", $value ] } 1 .. 20), ['EXEC']);
is(shown($answers[-1]), '*20' . '\r\n+OK' x 20 . '\r\n', 'so is more than a record holds');
is(value_of(one($c, 'EXISTS', 'big20')), 1, 'as a whole');
@answers = $c->ask(['MULTI'], (map { [ 'SET', "big$_", $value ] } 1 .. 40), ['EXEC']);
like(shown($answers[-1]), qr/\A-EXECABORT/, 'what is not even kept until EXEC ends it');
@answers = map { one($c, 'WATCH', map { my $n = $_; map { "$n $_" . 'k' x 60_000 } 1 .. 100 } $_) } 1 .. 8;
like(shown($answers[-1]), qr/\A-ERR .*keys that are watched/, 'no more keys are watched than memory is for');
is(shown(($c->ask(['MULTI'], ['PING'], ['EXEC']))[-1]), '*-1\r\n', 'and EXEC does not pretend otherwise');
@answers = $c->ask(['MULTI'], ([qw(GET big1)]) x 200, ['EXEC']);
like(shown($answers[-1]), qr/\A-ERR .*answers of a transaction/, 'no more answers are kept than memory is for');
is(shown(($c->ask(['MULTI'], (map { [ 'SET', "many$_", 1 ] } 1 .. 20_000), [qw(DBSIZE)], ['EXEC']))[-1])
		=~ s/(?:\+OK\\r\\n)+//r, '*20001\r\n:20020\r\n', '20,000 commands');

say_why('many clients want one key: each gets it, and each change counts');
use constant { CLIENTS => 8, STEPS => 40 };
one($c, 'FLUSHALL');
my @pids;
for my $n (1 .. CLIENTS) {
	my $pid = fork;
	die $! if !defined $pid;
	if ($pid == 0) {
		Kvd::Test::die_with_parent(getppid);
		my $own = Kvd::Redis->new($node->port);
		for (1 .. STEPS) {
			my @got = (
				$own->ask(['MULTI'], [qw(INCR count)], [qw(EXPIRE count 1000)], ['EXEC']),
				$own->ask(['MULTI'], [qw(GET text)], [qw(APPEND text x)], [qw(INCR count2)], [qw(GET count2)],
					['EXEC']),
				$own->ask([qw(APPEND text2 x)], [qw(INCRBYFLOAT sum 0.5)]),
			);
			POSIX::_exit(1) if grep {/\A-/} @got;
		}
		POSIX::_exit(0);
	}
	push @pids, $pid;
}
is_deeply([ map { waitpid $_, 0; $? } @pids ], [ (0) x CLIENTS ], 'nobody is told to try again');
is_deeply(value_of(one($c, qw(MGET count count2 sum))), [ CLIENTS * STEPS, CLIENTS * STEPS, CLIENTS * STEPS / 2 ],
	'numbers are right');
is_deeply([ map { value_of(one($c, 'STRLEN', $_)) } qw(text text2) ], [ (CLIENTS * STEPS) x 2 ], 'and lengths');

say_why('who writes without reading does not keep out who reads before it writes');
@pids = ();
for (1 .. CLIENTS) {
	my $pid = fork;
	die $! if !defined $pid;
	if ($pid == 0) {
		Kvd::Test::die_with_parent(getppid);
		my $own = Kvd::Redis->new($node->port);
		$own->ask(([qw(SET busy x)]) x 5) while 1;
	}
	push @pids, $pid;
}
poll_until(sub { value_of(one($c, 'EXISTS', 'busy')) }, 60, 'the writers');
my @refused = grep {/\A-/} map { one($c, qw(APPEND busy y)) } 1 .. 60;
is("@refused", '', 'a key that is written all the time');
kill 'KILL', @pids;
waitpid $_, 0 for @pids;

say_why('a transaction that reads a range waits for a write into it whose sync is slow, whatever it writes itself');
for my $write ([qw(SET counted 1)], ['FLUSHDB'], ['FLUSHALL'], [qw(PUBLISH channel counted)]) {
	my $before = $node->client->stats->{'log.inserted'};
	spew($delay, "300\n");
	$other->send_bytes(Kvd::Redis::encoded(qw(SET slow x)));
	poll_until(sub { $node->client->stats->{'log.inserted'} > $before }, 60, 'the write');
	like(($c->ask(['MULTI'], ['DBSIZE'], $write, ['EXEC']))[-1], qr/\A\*2\r\n:[1-9]/, "DBSIZE and $write->[0]");
	unlink $delay or die "unlink: $!\n";
	$other->answer;
}

say_why('scripts by which libraries hold locks, known by their digest: all locks or none');
one($other, 'FLUSHALL');
for (
	[ 'free', 'e5a322e2634ef59a516e8ea150cb085afafee684', 'me 500000', 2 ],
	[ 'taken', '96da70f7716f27d278a5218544df37fd8b0a5e4c', 'you 500000', 0 ],
	[ 'kept by another', 'ce46f80993d5dac20dd066eb301a4e37994bdbed', 'you 900000000', 0 ],
	[ 'kept', 'aed6f382e410db8ba7926d4e5e9aab410bf2a78a', 'me 900000000', 2 ],
	[ 'released by another', 'e4612211c9f8f51c257e26e056b0a654b3187242', 'you', 0 ],
	[ 'released', '0f0f23b9048b36752b5be114f357ba083449f908', 'me', 2 ],
	[ 'free again', '96da70f7716f27d278a5218544df37fd8b0a5e4c', 'me 500000', 2 ],
) {
	my ($what, $digest, $arguments, $locks) = @$_;
	is(value_of(one($c, 'EVALSHA', $digest, qw(2 lock:a lock:b), split / /, $arguments)), $locks, $what);
	cmp_ok(value_of(one($c, 'TTL', 'lock:b')), '>', 500, '... for longer') if $what eq 'kept';
}
one($other, qw(DEL lock:b));
is(value_of(one($c, 'EVALSHA', 'ce46f80993d5dac20dd066eb301a4e37994bdbed', qw(2 lock:a lock:b me 900000000))), 0,
	'one is lost');
cmp_ok(value_of(one($c, 'TTL', 'lock:a')), '<=', 500, '... the other one stays as it is');

is($node->stop, 0, 'stop');
done_testing;
