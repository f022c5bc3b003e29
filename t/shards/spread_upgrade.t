#!/usr/bin/perl
#
# spread_upgrade.t - rebalances while the shards run different releases, and the map that the last release has left.
#
# Why so: an older shard knows no rules, and rejects the new kinds of joins. Each release is the coordinator shard once.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Release;
use Kvd::Shards;
use Kvd::Test;

my ($old, $why) = release_programs('2575051d');
plan skip_all => $why if !defined $old;
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';

my ($first, $second);

sub shard
{
	my (@words) = @_;
	my $r = $first->kvctl('shard', @words);
	is($r->{code}, 0, "shard @words") or diag $r->{err};
	Kvd::Shards::wait_moves($first);
	return $r->{out};
}

sub call { my (@words) = @_; return scalar Kvd::Redis->new($first->port)->call(@words) }
sub moved { return (Kvd::Redis->new($second->port)->call(qw(INFO keyspace local)) =~ /db0:keys=(\d+)/)[0] // 0 }

sub start
{
	my ($name) = @_;
	local $ENV{KVD_BIN} = $old;
	($first, $second) = map { Kvd::Test->new("$name$_")->init(port => keep_port())->start } 1, 2;
	Kvd::Redis->new($first->port)->ask(map { [ 'SET', "page:$_", 'v' x 1000 ] } 1 .. 1000);
	return shard(qw(add s2), '127.0.0.1:' . $second->port);
}

sub upgrade { my ($node) = @_; $node->restart; return Kvd::Shards::wait_founded($node) }

start('held');
$first->append_conf(feature_level => 'hold');
upgrade($first);
call(qw(MSET a 1 z 2));
like(shard('rebalance'), qr/assumed: spread 'page:'/, 'below level 6, rules are assumed');
cmp_ok(abs(moved() - 500), '<', 100, '... keys move');
is(shard('spread'), '', '... and nothing is stored');
like($first->kvctl(qw(shard spread page:))->{err}, qr/feature level 6/, 'a declaration needs that level');
shard(qw(gather page:));
is(moved(), 0, '... but gather does not');
shard(qw(remove s1));
like(shard('pins'), qr/^a\tz\tused$/m, 'the older shard has taken over the joins');
Kvd::Shards::stop($first, $second);

start('map');
upgrade($second);
shard('rebalance');
call(qw(MSET y 1 z 2));
like(shard('pins'), qr/^y\tz\tused$/m, 'an older coordinator shard reads the joins of a newer one');
shard(qw(rebalance --dry-run));
unlike($first->kvctl(qw(doctor --format tsv))->{out}, qr/\tshards\t/, '... and the doctor does without its tables');
my $before = moved();
upgrade($first);
like($first->kvctl('doctor')->{out}, qr/gather --rest/, 'after the upgrade, the doctor finds the scattered rest');
is(moved(), $before, '... and nothing has moved');
shard(qw(spread page:));
shard(qw(gather --rest));
is(call(qw(MSET a 1 z 2)), 'OK', 'the rest is united');
cmp_ok(abs(moved() - $before), '<=', 2, '... and the bulk has stayed');
Kvd::Shards::stop($first, $second);
done_testing;
