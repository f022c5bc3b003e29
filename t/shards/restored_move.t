#!/usr/bin/perl
#
# restored_move.t - a move begins anew when its source was restored.
#
# Why so: the target may have copied writes that came after the source's backup. If the move went on with these copies,
# a part of a transaction would be restored. A paused move copies one key at a time, which makes that moment last.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;
use Kvd::Shards;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $shards = Kvd::Shards->new(2)->start;
my ($source, $target) = $shards->nodes;
my $folder = test_dir() . '/repo';
my @keys = map { sprintf '{t3}%03d', $_ } 1 .. 100;
my $slot = Kvd::Shards::slot($keys[0]);

sub set_all { my ($value) = @_; return Kvd::Redis->new($source->port)->call('MSET', map { ($_, $value) } @keys) }
sub moves { my $r = $source->kvctl(qw(shard moves)); return $r->{code} == 0 ? $r->{out} : die $r->{err} }
sub copied { return (split /\t/, moves())[6] || 0 }

is(set_all('old'), 'OK', 'all keys are old');
Kvd::Shards::without_movers($target);
is($source->kvctl('shard', 'move', 'b', $slot)->{code}, 0, 'a move');
poll_until(sub { moves() =~ /^1\tmoving/ }, 60, 'the move to begin');
is($source->kvctl(qw(shard pause))->{code}, 0, 'it is paused');
poll_until(sub { $target->client->call($Kvd::Proto::NODE_CMD{SHARD_MAP}, "\0" x 8)->{payload} =~ /\thashed\t1\t/ },
	60, 'the target to hear of the pause');
kill 'CONT', @{ $target->children->{mover} };
poll_until(sub { copied() > 0 }, 60, 'the first key to be copied');
is($source->kvctl('backup', $folder)->{code}, 0, 'a backup');
is(set_all('new'), 'OK', 'all keys are new');
for (1, 2) {
	my $before = copied();
	poll_until(sub { copied() > $before }, 60, 'a new key to be copied');
}

$source->stop;
my $conf = slurp($source->dir . '/kvd.conf');
rename $source->dir, $source->dir . '.lost' or die "rename: $!\n";
mkdir $source->dir or die "mkdir: $!\n";
spew($source->dir . '/kvd.conf', $conf);
my $r = run_command(kvd_bin('kvd'), '-D', $source->dir, '--restore', "$folder/a");
is($r->{code}, 0, 'the source is restored') or diag $r->{err};
is($source->start->kvctl(qw(shard resume))->{code}, 0, 'the move goes on');
Kvd::Shards::wait_moves($source);
like($source->kvctl('shard')->{out}, qr/^b\t.*\b$slot-$slot\b/m, 'the target has the slot');
is_deeply(Kvd::Redis->new($target->port)->call('MGET', @keys), [ ('old') x @keys ], 'all keys are as in the backup');
$_->stop for $shards->nodes;
done_testing();
