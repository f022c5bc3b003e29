#!/usr/bin/perl
#
# wrong_states.t - a time before all shards ran, and a version that is no log position, are refused.
#
# Why so: both lie within the log of the shard's own folder.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Backup;
use Kvd::Shards;
use Kvd::Test;
use Time::HiRes qw(time);

my $shards = Kvd::Shards->new(2);
my ($first, $second) = $shards->nodes;
my $folder = test_dir() . '/repo';

$first->start;
poll_until(sub { $first->client->stats('shard.')->{'shard.id'} }, 60, 'the first shard to be founded');
my $alone = int(time) + 1.001;
poll_until(sub { time > $alone }, 60, 'the next second');
$second->start;
Kvd::Shards::wait_founded($first, $second);
is($first->kvctl('archive', $folder, '--once')->{code}, 0, 'an archive');
my ($from) = Kvd::Backup->new('repo/a')->restore('--time', "\@$alone")->{err} =~ /What can: .*from (.+?) to /;
ok($from, 'a time at which only one shard ran is refused');
is(Kvd::Backup->new("repo/$_")->restore('--time', $from // 'none')->{code}, 0, '... the advice works') for qw(a b);

my $key = $shards->key_of('a');
$first->client->put($key, 'x' x 50_000);
$first->kvctl(qw(shard move b), Kvd::Shards::slot($key));
Kvd::Shards::wait_moves($first);
$second->client->put($key, 'a mistake');
is($first->kvctl('archive', $folder, '--once')->{code}, 0, 'an archive after a move');
my $of_second = Kvd::Backup->new('repo/b');
my ($last) = $of_second->restore(qw(--anyway --lsn), 1 << 50)->{err} =~ /to (\d+)\./;
like($of_second->restore(qw(--anyway --lsn), $last)->{err}, qr/nothing was restored: .*Use --time/,
	'a number that is a position but not its version is refused');
is($first->kvctl('backup', $folder, '--drill', test_dir() . '/drill')->{code}, 0, 'a drill still passes');
$_->stop for $shards->nodes;

my ($single, $added) = map { Kvd::Test->new($_)->init(port => keep_port())->start } qw(single added);
$single->client->put('key', 'value');
my $before = int(time) + 1.001;
poll_until(sub { time > $before }, 60, 'the next second');
$single->kvctl(qw(shard add s2), '127.0.0.1:' . $added->port);
$single->kvctl('backup', test_dir() . '/grown');
is(Kvd::Backup->new('grown/s1')->restore('--time', "\@$before")->{code}, 0, 'a server that ran alone is restored so');
$_->stop for $single, $added;

# No set says here that the second server has joined the first, because the first had no backup.
my ($elder, $joiner) = map { Kvd::Test->new($_)->init(port => keep_port())->start } qw(elder joiner);
$elder->client->put('k', 'v');
my $unjoined = int(time) + 1.001;
poll_until(sub { time > $unjoined }, 60, 'the next second');
is($elder->kvctl(qw(shard add joiner), '127.0.0.1:' . $joiner->port)->{code}, 0, 'a shard joins');
$elder->stop;
$joiner->kvctl('backup', test_dir() . '/half');
$elder->start;
my $refused = $elder->kvctl('restore', test_dir() . '/half', qw(--prefix k --as r --time), "\@$unjoined");
like($refused->{err}, qr/cannot be restored: some of its keys are in no shard's backups/,
	'its empty past is not taken for the store');
is($refused->{code}, 1, '... and the exit code is that of absent keys, as in 0.6');
$_->stop for $elder, $joiner;
done_testing;
