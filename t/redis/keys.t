#!/usr/bin/perl
#
# keys.t - what no single answer shows: walks over all keys, pipelines in one record, clients side by side.
#
# Why so: a SCAN goes on over whatever connection a pool gives it, so to another process, while others write. What it
# may never do is to miss a key that was there all the time, or to go round for ever. And a command that reads and
# writes a value must not lose what another client appends meanwhile.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use POSIX ();
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Proto qw(op);
use Kvd::Redis;

my $node = Kvd::Test->new('main')->init->start;
my $c = Kvd::Redis->new($node->port);
my $stats = $node->client;

sub value { my (@request) = @_; return value_of(($c->ask([@request]))[0]) }
sub fill { my (@keys) = @_; $c->ask([ 'MSET', map { ($_, 1) } splice @keys, 0, 1000 ]) while @keys; return }

# All pages; $next (may be undef) is called between them with the page's number. Each comes over another connection.
sub scan
{
	my ($next, @options) = @_;
	my @others = map { Kvd::Redis->new($node->port) } 1 .. 3;
	my ($cursor, $pages, %count) = (0, 0);
	do {
		my $page = value_of(($others[ $pages++ % 3 ]->ask([ 'SCAN', $cursor, @options ]))[0]);
		$cursor = $page->[0];
		$count{$_}++ for @{ $page->[1] };
		die "cursor $cursor is no number below 2^31\n" if $cursor !~ /\A\d+\z/ || $cursor >= 2**31;
		die "SCAN does not end\n" if $pages > 5000;
		$next->($pages) if $next;
	} while ($cursor ne '0');
	return (\%count, $pages);
}

# 1. SCAN
my @keys = map { sprintf 'k%05d', $_ } 1 .. 3000;
fill(@keys);
my ($seen, $pages) = scan(undef, 'COUNT', 1000);
is_deeply([ sort keys %$seen ], \@keys, 'SCAN finds all keys');
is((grep { $_ != 1 } values %$seen), 0, '... each once while nobody writes');
is($pages, 3, '... in as many pages as were asked for');
($seen) = scan(undef, 'MATCH', 'k0[12]??5', 'COUNT', 7);
is_deeply([ sort keys %$seen ], [ grep { /\Ak0[12]..5\z/ } @keys ], 'SCAN with a pattern');
($seen) = scan(sub { $c->ask([ 'DEL', "k0000$_[0]" ], [ 'SET', "a$_[0]", 1 ], [ 'SET', "z$_[0]", 1 ]) }, 'COUNT', 300);
is((grep { !$seen->{$_} } grep { !/\Ak0000/ } @keys), 0, 'a key that stays is found although others come and go');
my $page = value('SCAN', 4711, 'COUNT', 1);
is($page->[1][0], 'a1', 'an unknown cursor begins anew: nothing is missed');
value('FLUSHDB');

my @long = map { 'x' x 200 . sprintf '%03d', $_ } 1 .. 300;
fill('a' .. 'z', @long, 'xx', 'y' x 5000);
($seen) = scan(undef, 'COUNT', 7);
is_deeply([ sort keys %$seen ], [ sort('a' .. 'z', @long, 'xx', 'y' x 5000) ], 'long keys that begin alike');
value('FLUSHALL');

# 2. Few keys and many.
is(value('RANDOMKEY'), undef, 'RANDOMKEY of nothing');
fill(qw(a b c));
my %met;
$met{ value('RANDOMKEY') }++ for 1 .. 100;
is(join(' ', sort keys %met), 'a b c', 'RANDOMKEY of three keys: each comes');
@keys = map { sprintf 'user:%06d', $_ * 7 } 0 .. 9999;
fill(@keys);
is(value('DBSIZE'), 10_003, 'DBSIZE');
is(scalar @{ value('KEYS', '*') }, 10_003, 'KEYS');
%met = ();
$met{ int(substr(value('RANDOMKEY') . '0' x 11, 5, 6) / 10_000) }++ for 1 .. 300;
is(scalar(grep { $met{$_} } 0 .. 6), 7, 'RANDOMKEY of many keys: from everywhere') or diag(explain(\%met));
value('FLUSHDB');
is(value('DBSIZE'), 0, 'FLUSHDB of many keys');
fill(qw(a b));
value('FLUSHDB');
is(value('DBSIZE'), 0, '... and of few');

# On both sides of the only key more deleted ones than one read passes over.
for my $n (0 .. 9) {
	$stats->batch([ map { op(kind => 'delete', key => ($n < 5 ? 'a' : 'z') . ($n << 16 | $_)) } 0 .. 65535 ]);
}
fill('here');
%met = ();
$met{ value('RANDOMKEY') // 'none' }++ for 1 .. 20;
is_deeply(\%met, { here => 20 }, 'RANDOMKEY of one key among 600,000 deleted ones');
value('FLUSHDB');

# 3. One record for a pipeline of writes, and for a command of many keys.
sub records { return $stats->stats('write.')->{'write.records'} }
my $before = records();
$c->ask([qw(SET a 1)], [qw(SET b 1 EX 100)], [qw(INCR a)], [qw(SETNX c 1)], [qw(MSET d 1 e 2)], [qw(MSETNX f 1 g 2)],
	[qw(DEL b c)], [qw(DECRBY a 5)], [qw(SET a 1 XX KEEPTTL)], [qw(EXPIRE d 100)], [qw(PSETEX h 100000 x)]);
is(records() - $before, 1, 'a pipeline of writes is one log record');
fill(@keys);
$before = records();
is(value('DEL', @keys), 10_000, 'DEL of many keys');
is(records() - $before, 1, '... is one log record');
$before = records();
$c->ask([qw(GETEX a)], [qw(INCRBYFLOAT none x)], [qw(SETRANGE a 0), ''], [qw(BITFIELD a GET u8 0)]);
is(records(), $before, 'what changes nothing writes nothing');

# 4. What is read and written is not lost: four clients append and add at the same time.
value('DEL', 'sum', 'text');
my @children = map {
	my $letter = $_;
	my $pid = fork // die "cannot fork: $!\n";
	if ($pid == 0) {
		my $mine = Kvd::Redis->new($node->port);
		my $wrong = 0;
		for (1 .. 50) {
			my @answers;
			do { @answers = $mine->ask([ 'APPEND', 'text', $letter ]) } while $answers[0] =~ /\A-TRYAGAIN/;
			do { @answers = $mine->ask([ 'INCRBYFLOAT', 'sum', '0.5' ]) } while $answers[0] =~ /\A-TRYAGAIN/;
			$wrong ||= $answers[0] =~ /\A-/;
		}
		POSIX::_exit($wrong);
	}
	$pid;
} qw(a b c d);
my $failed = grep { waitpid $_, 0; $? != 0 } @children;
is($failed, 0, 'clients that change the same keys');
is(join('', sort split //, value('GET', 'text')), join('', map { $_ x 50 } qw(a b c d)), '... lose nothing');
is(value('GET', 'sum'), 100, '... of a sum either');

# 5. Deadlines: the very number that was set, also after a restart; and they are kept.
$c->ask([qw(SET a 1 PXAT 4000000000123)], [qw(SET b 1)], [qw(PEXPIREAT b 4000000000456)], [qw(SET brief 1 PX 50)],
	[qw(SET c 1)], [qw(PEXPIRE c 50)]);
poll_until(sub { !defined value('GET', 'brief') && !defined value('GET', 'c') }, 30, 'two keys to expire');
is(value('EXISTS', 'brief', 'c'), 0, 'a key whose time is over is gone');
my $off = 0;
for my $at (4_000_000_000_000 .. 4_000_000_000_299) { # a deadline that is reckoned anew is off now and then
	my @answers = $c->ask([ 'SET', 'brief', 1, 'PXAT', $at ], [ 'PEXPIRETIME', 'brief' ],
		[ 'PEXPIREAT', 'brief', $at + 1 ], [ 'PEXPIRETIME', 'brief' ]);
	$off++ if $answers[1] ne ":$at\r\n" || $answers[3] ne ':' . ($at + 1) . "\r\n";
}
is($off, 0, 'deadlines are told as they were set');
is($stats->get('a')->{status}, 'OK', 'database 0 is what the binary protocol sees');
value('SELECT', 5);
$c->ask([qw(SET five 5 PXAT 4000000000789)], [ 'SELECT', 0 ]);
is($stats->get('five')->{status}, 'NOT_FOUND', '... and the others are not');
$node->restart;
$c = Kvd::Redis->new($node->port);
is(value('PEXPIRETIME', 'a'), 4000000000123, 'PEXPIRETIME after a restart');
is(value('PEXPIRETIME', 'b'), 4000000000456, '... of a value whose deadline was changed');
value('SELECT', 5);
is(value('PEXPIRETIME', 'five'), 4000000000789, '... and of another database');

# 6. Too long: refused, and the value stays.
is(value('SETRANGE', 'five', 16_777_216, 'x'), 'ERR string exceeds maximum allowed size (proto-max-bulk-len)',
	'a value that would be too long');
is(value('SETBIT', 'five', 134_217_728, 1), 'ERR string exceeds maximum allowed size (proto-max-bulk-len)',
	'... by a bit');
is(value('GET', 'five'), 5, '... stays');
is(value('SETRANGE', 'five', 16_777_215, 'x'), 16_777_216, 'the longest value');

$node->stop;
done_testing;
