#!/usr/bin/perl
#
# neighbours.t - in the pool, what one request waits for, computes or is refused does not reach the others.
#
# Why so: these requests look as short as any other until they run.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Socket qw(SOL_SOCKET SO_LINGER);
use Kvd::Pool;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

plan skip_all => 'finding the pool backend needs Linux' if $^O ne 'linux';
my $node = pool_node('main', script_timeout => '1min');
my ($other, @members) = map { member($node) } 0 .. 5;
$other->ask([qw(SET live other)], [ 'SET', 'large', 'x' x 5_000_000 ]);

# Returns the answers as lines, and whether a backend was borrowed for them.
sub where
{
	my @requests = @_;
	my $before = figure($node, 'pool.left.budget');
	my @answers = map { Kvd::Redis::as_line($_) } $members[0]->ask(@requests);
	return join ' ', (map { length > 99 ? length : $_ } @answers),
		figure($node, 'pool.left.budget') > $before ? 'borrowed' : 'pooled';
}
is(where([qw(INCR once)], ([qw(GET large)]) x 2, [qw(INCR once)]), '1 5000000 5000000 2 borrowed',
	'an answer of more than 4 MB is made in a borrowed backend');
$other->ask([ 'SET', 'text', 'x' x 2000 ]);
is(where([qw(LCS text text LEN)]), '2000 borrowed', '... and so is the comparison of two long strings');

SKIP: {
	skip 'kvd is built without Lua', 3 if !has_lua();
	is(where([ EVAL => "return string.find(string.rep('a', 300), '.-.-b') or 1", 0 ]), '1 borrowed',
		'so is a Lua pattern that takes long');
	my $weak = "local w = setmetatable({}, { __mode = 'v' }) collectgarbage() collectgarbage('stop') "
		. 'for i = 1, 300 do w[i] = { i } end collectgarbage(\'restart\') '
		. "collectgarbage('setstepmul', 1e6) return { map = w }";
	wait_pooled($node, @members);
	together($node, [ $members[0], [ EVAL => $weak, 0 ], [qw(ECHO after)] ], [ $other, [qw(RPUSH list a)] ]);
	$members[0]->answer;
	is($members[0]->answer, "\$5\r\nafter\r\n", 'the answer of a weak table has as many members as it says');
	is($other->answer, ":1\r\n", '... and its neighbour gets its own');
}

say_why('keys are only in tables');
$other->ask(map { [ 'MSET', "cold$_", $_, "cold$_:gap", join '', map { chr 33 + rand 90 } 1 .. 900 ] } 1000 .. 1999);
$node->kvctl('checkpoint')->{code} == 0 or die "no checkpoint\n";
SKIP: {
	my @tables = glob $node->dir . '/*/*.kvt' or die "there is no table\n";
	my $evict = sub { !grep { run_command('dd', "if=$_", 'iflag=nocache', 'count=0')->{code} } @tables };
	skip 'this file system may not tell what it has in memory', 5
		if run_command(qw(stat -f -c %T), $node->dir)->{out} !~ /\A(?:ext|xfs)/ || !$evict->();
	# A refused read has the kernel fetch the page. A quick disk may have it by the next attempt, so each has several.
	my $key = 1000;
	my %cases = (
		'a read' => sub { $key, [ 'GET', "cold$key" ] },
		'a walk' => sub { "cold$key:gap", [ 'KEYS', "cold$key:*" ] },
		'an increment' => sub { join(' ', 1, $key + 1, 2), map { [ INCR => "$_$key" ] } qw(n cold n) },
	);
	for my $case (sort keys %cases) {
		my %seen;
		for (1 .. 10) {
			$key += 25;
			my ($answers, @requests) = $cases{$case}->();
			$evict->();
			$seen{ where(@requests) =~ s/\A\Q$answers\E //r } = 1;
		}
		is(join(' ', grep { $_ ne 'pooled' } keys %seen), 'borrowed', "$case that needs the disk leaves, and is right");
	}
	slurp($_) for @tables;
	is(where([qw(GET cold1900)]), '1900 pooled', 'a read from the page cache stays');
	unlike($node->log, qr/ERROR|WARNING.*disk/, 'none of that counts as a failure');
}

say_why('many clients write one key at once');
my @crowd = map { member($node) } 1 .. 50;
for my $request ([qw(INCR hot)], [qw(LPUSH hot:list a)], [qw(APPEND hot:text a)]) {
	my $walwriter = Kvd::Shards::hold($node, 'walwriter');
	my ($syncs, $records, $left) = map { figure($node, $_) } qw(log.flushes log.records pool.left.budget);
	together($node, map { [ $_, $request ] } @crowd);
	poll_until(sub { figure($node, 'log.records') >= $records + @crowd }, 60, 'all records');
	kill 'CONT', $walwriter;
	is(join(' ', sort { $a <=> $b } map { $_->lines(1) } @crowd), "@{[ 1 .. 50 ]}", "$request->[0] answers each");
	is(join(' ', figure($node, 'log.flushes') - $syncs, figure($node, 'pool.left.budget') - $left), '1 0',
		'... after one sync, in the pool');
}
undef @crowd;

say_why('keys have expired, and the log does not know yet');
$other->ask(map { [ 'SET', "short$_", 1, PX => 1000 + 50 * $_ ] } 0 .. 4);
my $expired = Kvd::Test::now() + 1.3;
my $walwriter = Kvd::Shards::hold($node, 'walwriter');
poll_until(sub { Kvd::Test::now() > $expired });
for my $i (0 .. 4) {
	post($members[$i], [qw(GET live)], [ 'GET', "short$i" ], [qw(GET live)]);
	is(value_of($members[$i]->answer), 'other', 'a read before that of an expired key is answered');
}
is(Kvd::Redis::as_line(($other->ask(['MULTI'], [qw(GET live)], ['EXEC']))[2]), 'other', 'so is a MULTI that reads');
is(scalar(grep { has_answer($_) } @members), 0, '... while those wait for the log');
kill 'CONT', $walwriter;
is(join(' ', map { $_->lines(2) } @members), join(' ', ('null other') x 5), '... which then tells that they are gone');

say_why('a client resets its connection while its increment waits for the sync');
$walwriter = Kvd::Shards::hold($node, 'walwriter');
for my $member (@members[ 1, 0 ]) {
	my $inserted = figure($node, 'log.inserted');
	post($member, [qw(INCR late)]);
	poll_until(sub { figure($node, 'log.inserted') > $inserted }, 60, 'the record');
}
setsockopt $members[1]{socket}, SOL_SOCKET, SO_LINGER, pack 'ii', 1, 0 or die "SO_LINGER: $!\n";
close $members[1]{socket};
$other->is_quiet for 1, 2;
kill 'CONT', $walwriter;
is($members[0]->answer, ":2\r\n", 'its neighbour gets its own outcome');

say_why('the disk is nearly full');
$node->kvctl(qw(config set disk_reserve 1000TB))->{code} == 0 or die "disk_reserve cannot be set\n";
poll_until(sub { $other->call(qw(SET probe 1)) =~ /\AOOM/ }, 60, 'writes to be refused');
wait_pooled($node, $other, $members[0]);
together($node, [ $members[0], [qw(SET more 1)] ], [ $other, [qw(DEL live)] ]);
like($members[0]->answer . $other->answer, qr/\A-OOM [^\n]*\n:1\r\n\z/,
	"a DEL is done although a neighbour's SET is not");
is(figure($node, 'pool.sleeps'), 0, 'no request has slept');
is($node->stop, 0, 'the node stops');
done_testing;
