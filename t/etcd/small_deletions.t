#!/usr/bin/perl
#
# small_deletions.t - a request that deletes a few keys does not use up the range deletions.
#
# Why so: a node keeps only 1,024 range deletions. At that limit it refuses them, and history yields for all keys.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use POSIX ();
use Kvd::Etcd;
use Kvd::Redis;
use Kvd::Test;

my $node = Kvd::Test->new('main')->init->start;
my $e = Kvd::Etcd->new($node->port);
my $redis = Kvd::Redis->new($node->port);

sub range_deletions { return $node->client->stats('ranges.')->{'ranges.applied'} }
sub count { return $e->range(prefix($_[0]), count_only => \1)->{count} // 0 }

# Runs in a process of its own, and fails if a call does.
sub client
{
	my ($times, $call) = @_;
	my $pid = fork // die "cannot fork: $!\n";
	return $pid if $pid;
	my $own = Kvd::Etcd->new($node->port);
	POSIX::_exit(eval { $call->($own, $_) for 1 .. $times; 1 } ? 0 : do { print STDERR $@; 1 });
}

my @pids = map {
	my $prefix = $_;
	(client(150, sub { $_[0]->del($prefix, prefix($prefix)) }),
		map { my $key = "$prefix$_"; client(300, sub { $_[0]->put($key, $_[1]) }) } 1 .. 3);
} qw(a/ b/ c/);
is(scalar(grep { waitpid($_, 0); $? != 0 } @pids), 0, 'deletions of prefixes race with puts, and no call fails');
is(range_deletions(), 0, '... without a range deletion');

my $delete = { request_delete_range => { prefix('few/') } };
for my $case ([ 'a large value', { key => 'large', value => 'x' x 5_000_000 } ],
	[ 'many puts', map { +{ key => "many/$_" } } 1 .. 17_000 ]) {
	my ($name, @puts) = @$case;
	my $before = range_deletions();
	$e->put_all('few/1' => 1, 'few/2' => 2);
	$e->must('kv/txn', { success => [ (map { +{ request_put => $_ } } @puts), $delete ] });
	is(count('few/') . ' ' . (range_deletions() - $before), '0 0', "a Txn with $name deletes a small range key by key");
}
my $before = range_deletions();
$e->del('many/', prefix('many/'));
is(count('many/') . ' ' . (range_deletions() - $before), '0 1', 'a large range is one range deletion');

is(scalar(grep { ($redis->ask(['MULTI'], ['FLUSHALL'], ['EXEC']))[-1] ne "*1\r\n+OK\r\n" } 1 .. 100), 0,
	'FLUSHALL in MULTI works many times');
cmp_ok(range_deletions(), '<', 512, '... and leaves most range deletions to others');
$redis->call(qw(HSET hash f v));
my @answers = $redis->ask(['MULTI'], [qw(SET early 1)], ['FLUSHALL'], [qw(SET late 1)], ['EXEC']);
is_deeply([ $answers[-1], $redis->call(qw(KEYS *)) ], [ "*3\r\n" . "+OK\r\n" x 3, ['late'] ],
	'key by key it has the same effect');

done_testing();
