#!/usr/bin/perl
#
# cache_no_sync.t - a cache with --no-sync answers SETs before their sync, and no reader can tell (rule Z4).
#
# Why so: each sync is slowed, so a read that does not wait for the SET before it gets the old value.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Etcd;
use Kvd::Http;
use Kvd::Limits;
use Kvd::Paths;
use Kvd::Rdb qw(must);
use Kvd::Redis;

use constant { SYNC_MS => 30, LONG_SYNC_MS => 150, SETS => 200 };

my $delay = $ENV{KVD_TEST_SYNC_DELAY} = test_dir() . '/sync_delay';

sub check_node
{
	my ($node) = @_;
	my ($writer, $reader, $binary) = (Kvd::Redis->new($node->port), Kvd::Redis->new($node->port), $node->client);
	my $log = sub { $binary->stats('log.')->{"log.$_[0]"} };
	is($node->kvctl(qw(limit set c: --cache 10MB --no-sync))->{code}, 0, 'the cache is set');
	set_limit($writer, 'c:durable:', cache => 1 << 20);
	is(limit_of($writer, 'c:')->{sync}, 'no', 'the list says so');
	my $etcd = Kvd::Etcd->new($node->port);
	$etcd->put('job', 'v');
	spew($delay, SYNC_MS);

	my $syncs = $log->('flushes');
	must($writer, [ 'SET', "c:$_", $_, $_ % 2 ? qw(EX 1000) : () ]) for 1 .. SETS;
	cmp_ok($log->('flushes') - $syncs, '<', SETS * 0.9, 'SETs that follow each other share syncs');

	for ([qw(DEL c:1)], [qw(SET c:2 v PXAT 1)], [qw(SET c:new v NX)], [qw(EXPIRE c:3 0)], [qw(SET job v)],
		[qw(SET c:durable:k v)], [qw(MSET c:4 v job v)], [qw(HSET c:hash f v)], [qw(WAITAOF 1 0 0)])
	{
		must($writer, [qw(SET c:before v)]);
		my $before = $log->('inserted');
		must($writer, $_);
		cmp_ok($log->('durable'), $_->[0] eq 'WAITAOF' ? '>=' : '>', $before, "@$_ waits for the sync");
	}

	my %sees = (
		'its own GET' => sub { $writer->call('GET', $_[0]) },
		GET => sub { $reader->call('GET', $_[0]) },
		'GET after another read' => sub { (must($reader, [qw(EXISTS job)], [ 'GET', $_[0] ]))[1] },
		MGET => sub { $reader->call(qw(MGET job), $_[0])->[1] },
		'KEYS after a GET' => sub { (must($reader, [qw(GET job)], [ 'KEYS', $_[0] ]))[1][0] },
		MULTI => sub { (must($reader, ['MULTI'], [ 'GET', $_[0] ], ['EXEC']))[2][0] },
		'KEYS in a MULTI' => sub { (must($reader, ['MULTI'], [ 'KEYS', $_[0] ], ['EXEC']))[2][0][0] },
		WATCH => sub { (must($reader, [ 'WATCH', $_[0] ], ['MULTI'], [ 'GETDEL', $_[0] ], ['EXEC']))[3][0] },
		DEL => sub { $reader->call('DEL', $_[0]) && $_[0] },
		HTTP => sub { Kvd::Http->new($node->port)->ask(GET => "/v1/kv/$_[0]")->{body} },
		"etcd's API" => sub { $etcd->call('kv/range', { key => $_[0] })->{kvs}[0]{value} },
		'a deletion in steps' => sub { $binary->delete_range(start => $_[0], end => "$_[0]\0")->{deleted} && $_[0] },
		'the binary protocol' => sub { $binary->get($_[0])->{value} });
	my $serial = 0;
	for my $how (sort keys %sees) {
		my $key = 'c:seen' . ++$serial;
		must($writer, [ 'SET', $key, $key ]);
		is($sees{$how}->($key), $key, "$how sees the SET");
	}
	unlink $delay;
	$node->kvctl(qw(limit remove c:durable:));
	for my $how (sort keys %sees) {
		my $key = 'c:seen' . ++$serial;
		my $admin = set_behind_removal($node, $writer, $key);
		is($sees{$how}->($key), $key, "$how sees a SET that follows the removal of the last limit in the log");
		unlink $delay;
		$admin->answer;
	}
	must($reader, map { [ qw(KVD LIMIT 0), $_, qw(CACHE 10000000 NOSYNC) ] } qw(d: e:));
	my $admin = set_behind_removal($node, $writer, 'c:among');
	is($sees{GET}->('c:among'), 'c:among', 'GET also sees it if two other such caches remain');
	unlink $delay;
	$admin->answer;
	$node->kvctl(qw(limit set c: --cache 10MB --no-sync));
	return;
}

# The SET is answered during the sync of the removal, and gets a sync of its own. Returns the client that removes.
sub set_behind_removal
{
	my ($node, $writer, $key) = @_;
	my ($admin, $binary) = (Kvd::Redis->new($node->port), $node->client);
	must($admin, [qw(KVD LIMIT 0 c: CACHE 10000000 NOSYNC)], [qw(KVD LIMITS)]);
	spew($delay, LONG_SYNC_MS);
	my $before = $binary->stats('log.')->{'log.inserted'};
	$admin->send_bytes(Kvd::Redis::encoded(qw(KVD UNLIMIT 0 c:)));
	poll_until(sub { $binary->stats('log.')->{'log.written'} > $before }, 60, 'the sync of the removal');
	must($writer, [ 'SET', $key, $key ]);
	poll_until(sub { $binary->stats('log.')->{'log.applied'} > $before }, 60, 'the removal to be applied');
	return $admin;
}

my $node = Kvd::Test->new('main')->init->start;
subtest 'a backend for each client' => sub { check_node($node) };
subtest 'in the pool' => sub { check_node(Kvd::Paths::start($Kvd::Paths::POOLED, Kvd::Test->new('pooled')->init)) };

like($node->kvctl(qw(limit set q: --quota 1MB --no-sync))->{err}, qr/only with --cache/, 'a quota always syncs');
must(Kvd::Redis->new($node->port), [qw(SET c:gone v)], [qw(DEL c:gone)]);
$node->stop('immediate');
my $r = Kvd::Redis->new($node->start->port);
is(join(' ', $r->call(qw(EXISTS c:gone c:1)), $r->call(qw(GET c:100)), limit_of($r, 'c:')->{sync}), '0 100 no',
	'after a crash the deletions hold, and the cache is as it was');

done_testing;
