#!/usr/bin/perl
#
# expired_hash.t - a hash whose fields have all expired, before anybody has removed them (rule K10).
#
# Why so: Redis 8 also removes such fields later. With that work held on both servers, they must give the same answers.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Rdb qw(must);
use Kvd::Redis;
use Kvd::Shards;

my %SAME = ('EXISTS k' => ':1', 'TYPE k' => '+hash', 'TTL k' => ':-1', 'KEYS k' => '*1 $1 k', 'SET k v NX' => '$-1',
	'GET k' => '-WRONGTYPE', 'LPUSH k e' => '-WRONGTYPE', 'DEL k' => ':1', 'EXPIRE k 100' => ':1', 'HGET k f' => '$-1',
	'HGETALL k' => '*0', 'HEXISTS k f' => ':0', 'HSTRLEN k f' => ':0', 'HRANDFIELD k' => '$-1',
	'HSCAN k 0' => '*2 $1 0 *0', 'HTTL k FIELDS 1 f' => '*1 :-2', 'HPERSIST k FIELDS 1 f' => '*1 :-2');
# Redis still counts the field in these answers.
my %EXACT = ('HLEN k' => ':0', 'HDEL k f' => ':0', 'HSET k f v' => ':1');

sub answers
{
	my ($port, @commands) = @_;
	my $r = Kvd::Redis->new($port);
	return { map {
		must($r, [qw(DEL k)], [qw(HSETEX k PX 20 FIELDS 1 f v)], [qw(SET later v PX 21)]);
		poll_until(sub { !$r->call(qw(EXISTS later)) }, 60, 'the deadline');
		($_ => join ' ', split /\r\n/, ($r->ask([split]))[0] =~ s/\A(-\w+).*/$1/sr);
	} @commands };
}

my $node = Kvd::Test->new('main')->init->start;
must(Kvd::Redis->new($node->port), [qw(HSETEX lasting EX 1000 FIELDS 1 f v)]);
poll_until(sub { @{ $node->children->{reaper} // [] } }, 60, 'the reaper');
my $reaper = Kvd::Shards::hold($node, 'reaper');
is_deeply(answers($node->port, keys %SAME, keys %EXACT), { %SAME, %EXACT }, 'the key exists, and no field does');
kill 'CONT', $reaper;
is($node->stop, 0, 'the node stops');

SKIP: {
	my $port = start_redis(qw(redis8 --enable-debug-command yes)) or skip 'Redis 8 is not installed', 1;
	must(Kvd::Redis->new($port), [qw(DEBUG SET-ACTIVE-EXPIRE 0)]);
	is_deeply(answers($port, keys %SAME), \%SAME, 'so it is in Redis 8');
}

done_testing;
