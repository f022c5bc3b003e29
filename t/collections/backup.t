#!/usr/bin/perl
#
# backup.t - collections come back from a backup: all of them, or those with a prefix.
#
# Why so: a backup copies tables and log without knowing what a part is, and one collection here has its parts in both.
# A restore by prefix goes through the protocol instead. With --replace, its deletion must come before the first piece.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Backup;
use Kvd::Parts;
use Kvd::Redis;
use Kvd::Test;

$ENV{ 'KVD_' . uc } = $Kvd::Test::SMALL{$_}
	for qw(block_cache_size memtable_size memtable_count wal_buffers metadata_size);
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $backups = Kvd::Backup->new('repo');
my $node = Kvd::Test->new('main')->init->start;
my $r = Kvd::Redis->new($node->port);

sub has_all
{
	my ($redis, $prefix, $what) = @_;
	is_deeply([ map { contents($redis, "$prefix$_") } @TYPES, 'long' ],
		[ (map { expected($_, 300) } @TYPES), expected('list', 12_000) ], $what);
	cmp_ok($redis->call('TTL', "${prefix}set"), '>', 3000, '... with the TTL');
	is($redis->call('GET', "${prefix}plain"), 'x', '... and the string');
	return;
}

fill($r, $_, "app:$_", 200) for @TYPES;
$node->client->checkpoint;
fill($r, $_, "app:$_", 300, 201) for @TYPES;
fill($r, 'list', 'app:long', 12_000);
$r->call(qw(SET app:timed y EX 3600));
$r->call(@$_) for [qw(EXPIRE app:set 3600)], [qw(SET app:plain x)], [qw(XGROUP CREATE app:stream readers 7-0)];
$r->call(@$_) for [qw(EXPIRE app:long 3600)], map { [ 'PEXPIREAT', "app:$_", '9223372036854775807' ] } qw(plain hash);
my %deadline = map { $_ => $r->call('PEXPIRETIME', "app:$_") } qw(long timed);
my $done = $node->kvctl('backup', $backups->dir, '--drill', test_dir() . '/copy', '--format', 'table');
like($done->{out}, qr/exactly what the server has/, 'a backup and its drill') or diag $done->{err};
$r->call(@$_) for [qw(DEL app:hash app:long)], [qw(RPUSH app:list later)], [qw(SADD app:new x)];

$done = $node->kvctl('restore', $backups->dir, qw(--prefix app: --as old:));
is($done->{out}, "8\n", 'under another prefix') or diag $done->{err};
has_all($r, 'old:', '... as they were');
cmp_ok(abs($r->call('PEXPIRETIME', "old:$_") - $deadline{$_}), '<', 5000, "... $_ with its deadline")
	for qw(long timed);
is($r->call(qw(GET old:timed)), 'y', '... and its value');
like($r->call('PEXPIRETIME', "old:$_"), qr/\A922337203685\d{7}\z/, '... and the latest one') for qw(plain hash);
is({ @{ $r->call(qw(XINFO GROUPS old:stream))->[0] } }->{'last-delivered-id'}, '7-0', '... and the consumer group');
is($node->kvctl('restore', $backups->dir, qw(--prefix app: --replace))->{code}, 0, 'in their place');
has_all($r, 'app:', '... as they were');
is($r->call(qw(EXISTS app:new)), 0, '... and nothing else');
$node->stop;

my $restored = $backups->restore->{node}->start;
has_all(Kvd::Redis->new($restored->port), 'app:', 'the whole backup');
$restored->stop;
done_testing;
