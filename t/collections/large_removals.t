#!/usr/bin/perl
#
# large_removals.t - a command that removes a range or a count of elements needs no memory for each of them.
#
# Why so: command_memory is so low that it cannot hold the changes of 24,000 elements.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Test;

use constant { N => 50_000, GONE => 24_000 };

my $node = Kvd::Test->new->init(command_memory => '8MB')->start;
wait_for_channels($node);
my $c = Kvd::Redis->new($node->port);

sub member { my ($i) = @_; return sprintf 'member:%011d', $i }
sub temporary_bytes { return $node->client->stats->{'txn.temporary_bytes'} }

# The members arrive in another order than that of their scores, so a removal moves many of the others.
sub fill
{
	my ($command, $words_of) = @_;
	my @order = map { $_ * 7919 % N } 0 .. N - 1;
	$c->call($command, "\L$command", map { $words_of->($_) } splice @order, 0, 1000) while @order;
	return;
}

sub restart_with
{
	my @settings = @_;
	$node->stop;
	wait_for_channels($node->start(args => [ map { (-c => $_) } @settings ]));
	$c = Kvd::Redis->new($node->port);
	return;
}

sub copy_of { my ($key) = @_; return $c->call(COPY => $key, 'c', 'REPLACE') == 1 || die "cannot copy $key\n" }

sub list_of { my ($answer) = @_; return ref $answer ? @$answer : $answer }

sub has_members
{
	my ($key, $what, @numbers) = @_;
	my @found = map { list_of($c->call(ZRANGE => $key, $_ * 10_000, $_ * 10_000 + 9999)) } 0 .. N / 10_000;
	my @scores = map { list_of($c->call(ZMSCORE => $key, map { member($_) } $_ * 10_000 .. $_ * 10_000 + 9999)) }
		0 .. N / 10_000 - 1;
	return ok("@found" eq join(' ', map { member($_) } @numbers) && @numbers == grep({defined} @scores), $what);
}

fill(ZADD => sub { ($_[0], member($_[0])) });
copy_of('zadd');
is($c->call(qw(ZREMRANGEBYSCORE c -inf), '(' . GONE), GONE, 'ZREMRANGEBYSCORE removes more than fits into memory');
cmp_ok(temporary_bytes(), '>', 0, '... by temporary files');
has_members(c => '... and leaves the other members', GONE .. N - 1);
copy_of('zadd');
is($c->call(qw(ZREMRANGEBYRANK c 10), N - 11), N - 20, 'ZREMRANGEBYRANK leaves only a few');
has_members(c => '... which are written as a new collection', 0 .. 9, N - 10 .. N - 1);
copy_of('zadd');
is(scalar @{ $c->call(qw(ZPOPMAX c), GONE) }, 2 * GONE, 'ZPOPMAX takes a large count');

say_why('later commands of the transaction see the removal');
copy_of('zadd');
my @answers = $c->ask(['MULTI'], [ qw(ZREMRANGEBYRANK c 0), GONE - 1 ], [ ZSCORE => c => member(5) ],
	[ ZADD => c => 5, member(5) ], [ qw(ZREMRANGEBYSCORE c), GONE, GONE + 9999 ], [ ZSCORE => c => member(N - 1) ],
	[qw(COPY c d)], ['EXEC']);
is_deeply(value_of($answers[-1]), [ GONE, undef, 1, 10_000, N - 1, 1 ], 'a MULTI removes, reads, adds and copies');
has_members($_ => "... and $_ has what is left", 5, GONE + 10_000 .. N - 1) for qw(c d);
copy_of('zadd');
@answers = $c->ask(['MULTI'], [ ZADD => c => N, 'late' ], [ qw(ZREMRANGEBYRANK c 0), GONE - 1 ], [qw(ZREM c late)],
	[qw(ZSCAN c 0 MATCH late COUNT 10)], ['EXEC']);
is_deeply(value_of($answers[-1])->[3][1], [], 'a member that was added before such a removal can be removed after it');

say_why('the other types');
restart_with('command_memory=4MB');
for (my $i = 0; $i < N; $i += 1000) { $c->call(ZADD => lex => map { (0, member($_)) } $i .. $i + 999) }
is($c->call(qw(ZREMRANGEBYLEX lex -), '(' . member(GONE)), GONE, 'ZREMRANGEBYLEX');
fill(SADD => \&member);
my %popped = map { ($_ => 1) } @{ $c->call(SPOP => sadd => GONE) };
is(keys(%popped) . ' ' . $c->call(qw(SCARD sadd)), GONE . ' ' . (N - GONE), 'SPOP');
fill(RPUSH => sub { $_[0] % 2 ? 'odd' : member($_[0]) });
is($c->call(qw(LREM rpush 0 odd)), N / 2, 'LREM');
is(scalar @{ $c->call(LPOP => rpush => GONE) }, GONE, '... and LPOP, after it has split the list');
is($c->call(qw(LTRIM rpush -10 -1)) . $c->call(qw(LLEN rpush)), 'OK10', '... and LTRIM');
for (my $i = 0; $i < N; $i += 1000) { $c->ask(map { [ XADD => stream => "$_-1", f => $_ ] } $i .. $i + 999) }
for my $group (qw(one two three)) {
	$c->call(XGROUP => CREATE => stream => $group, 0);
	$c->call(qw(XREADGROUP GROUP), $group, qw(worker COUNT 2000 STREAMS stream >)) for 1 .. N / 2000;
}
is($c->call(qw(XGROUP DELCONSUMER stream one worker)), N, 'XGROUP DELCONSUMER');
is($c->call(qw(XGROUP DESTROY stream two)), 1, 'XGROUP DESTROY');
is($c->call(qw(XTRIM stream MAXLEN), N - GONE, 'DELREF'), GONE, 'XTRIM with the pending entries');
is($c->call(qw(XTRIM stream MINID), N - 10), N - GONE - 10, 'XTRIM');
is(scalar @{ $c->call(qw(XAUTOCLAIM stream three other 0 0 COUNT), N, 'JUSTID')->[2] }, N - GONE - 10, 'XAUTOCLAIM');

is($node->kvctl(verify => $_)->{code}, 0, "the structure of $_ is sound") for qw(c d lex sadd rpush stream);

say_why('without room for temporary files');
restart_with('disk_reserve=1000GB', 'command_memory=4MB');
like($c->call(qw(ZREMRANGEBYSCORE zadd -inf), N - 10), qr/\(command_memory\).* raise that setting/,
	'the refusal says what to do');
is($c->call(qw(ZCARD zadd)), N, '... and nothing has changed');
done_testing();
