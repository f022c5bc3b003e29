#!/usr/bin/perl
#
# copies.t - a copy of a shard never acts as its living original, and replaces one that has stopped.
#
# Why so: a restored, copied or recovered directory claims to be the same shard as its original. If the map named both
# in turn, clients would lose acknowledged writes. But the same steps are the recovery of a lost shard, which must work.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Proto qw(%NODE_CMD);
use Kvd::Redis;
use Kvd::Shards;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $shards = Kvd::Shards->new(2)->start;
my ($home, $other) = $shards->nodes;
my %key = map { $_ => $shards->key_of($_) } $shards->names;
my $folder = test_dir() . '/repo';

sub restored
{
	my ($name, $shard, %settings) = @_;
	my $node = Kvd::Test->new($name);
	run_command('rm', '-rf', $node->dir);
	mkdir $node->dir or die "mkdir: $!\n";
	$node->append_conf(%Kvd::Test::SMALL, port => keep_port(), %settings);
	my $r = run_command(kvd_bin('kvd'), '-D', $node->dir, '--restore', "$folder/$shard");
	die "restore of $shard: $r->{err}" if $r->{code} != 0;
	$node->{advice} = $r->{out};
	return $node;
}

sub logs { my ($node, $text) = @_; return eval { poll_until(sub { $node->log =~ $text }, 30); 1 } }

# The address that a node's own map has for a shard.
sub address_of
{
	my ($shard, $node) = @_;
	my $map = $node->client->call($NODE_CMD{SHARD_MAP}, "\0" x 8);
	return ($map->{payload} // '') =~ /^\Q$shard\E\t.*\t(\S+)$/m ? $1 : '';
}

sub address { my ($node) = @_; return '127.0.0.1:' . $node->port }

sub map_names
{
	my ($asked, $shard, $node) = @_;
	return eval { poll_until(sub { address_of($shard, $asked) eq address($node) }, 30); 1 };
}

sub is_copy
{
	my ($copy, $shard, $original) = @_;
	my $at = address($original);
	ok(logs($copy, qr/copy of shard $shard, which runs at \Q$at\E/), $copy->name . ' says that it is a copy');
	like($copy->client->put($key{$shard}, 'lost')->{text}, qr/is a copy/, '... and refuses writes');
	like($copy->client->get($key{$shard})->{text}, qr/is a copy/, '... and reads');
	my $r = $copy->kvctl('put', $key{$shard}, 'lost');
	like($r->{err}, qr/is a copy.*kvd\.apart/s, '... and tells kvctl what to do');
	is($original->kvctl('get', $key{$shard})->{out}, 'live', '... and the original has its value');
	return;
}

sub put_all
{
	my ($node, $value) = @_;
	is($node->kvctl('put', $key{$_}, $value)->{code}, 0, "shard $_ takes the value $value") for sort keys %key;
	return;
}

put_all($home, 'saved');
is($home->kvctl('backup', $folder)->{code}, 0, 'a backup');
put_all($home, 'live');

say_why('restored beside the running shard');
my $copy = restored('copy-of-b', 'b')->start;
like($copy->{advice}, qr/--apart/, 'the restore names --apart');
is_copy($copy, 'b', $other);
is(address_of('b', $home), address($other), 'the map names the original');
like(Kvd::Redis->new($copy->port)->call('GET', $key{a}) // '', qr/is a copy/, 'it forwards nothing to other shards');
like(run_command('curl', '-s', '-w', '%{http_code}', address($copy) . '/readyz')->{out}, qr/503\z/, 'it is not ready')
	if grep { -x "$_/curl" } split /:/, $ENV{PATH};
$copy->stop;
rename $copy->dir . '/kvd.copy', $copy->dir . '/kvd.apart';
is($copy->start->kvctl('get', $key{b})->{out}, 'saved', 'the advice shows its data');
$copy->stop;

say_why('a copy of the home');
$copy = restored('copy-of-a', 'a')->start;
is_copy($copy, 'a', $home);
like($copy->kvctl(qw(shard move b 0-9))->{err}, qr/is a copy/, 'it changes no map');
is(address_of('a', $other), address($home), 'the other shard still knows the original');
$copy->stop;

say_why('a copy of the directory of a stopped node');
$other->stop;
$copy = Kvd::Test->new('plain-copy');
run_command('cp', '-r', $other->dir, $copy->dir);
$other->start;
is_copy($copy->append_conf(port => keep_port())->start, 'b', $other);
is(address_of('b', $home), address($other), 'the map names the original');
$copy->stop;

say_why('all shards are restored on other addresses, beside the running ones');
my %port = map { $_ => keep_port() } $shards->names;
my $list = join ' ', map {"$_=127.0.0.1:$port{$_}"} $shards->names;
my @set = map { restored("moved-$_", $_, port => $port{$_}, shard_addresses => $list)->start } $shards->names;
is($set[1]->kvctl('get', $key{$_})->{out}, 'saved', "the new set has the key of $_") for $shards->names;
put_all($set[0], 'separate');
is($set[0]->kvctl(qw(shard move a 16000-16383))->{code}, 0, 'a move in the new set');
Kvd::Shards::wait_moves($set[0]);
is($home->kvctl('get', $key{$_})->{out}, 'live', "the old set keeps the key of $_") for $shards->names;
is(address_of('a', $other), address($home), '... and its map');
$_->stop for @set;

say_why('an original that hangs is waited for; one that has stopped is replaced');
my @frozen = ($other->pid, map {@$_} values %{ $other->children });
kill 'STOP', @frozen;
my $second = restored('second-b', 'b')->start;
ok(logs($second, qr/shard b may still run at/), 'the restored shard waits');
is($second->client->put($key{b}, 'lost')->{status}, 'STARTING', '... and serves nothing');
kill 'CONT', @frozen;
is_copy($second, 'b', $other);
is($home->kvctl('shard', 'move', 'a', Kvd::Shards::slot($key{b}))->{code}, 0, 'a slot leaves the original');
is($home->kvctl('shard', 'move', 'b', Kvd::Shards::slot($key{a}))->{code}, 0, 'another one arrives');
Kvd::Shards::wait_moves($home);
$other->stop;
unlink $second->dir . '/kvd.copy';
ok(map_names($home, 'b', $second), 'the advice makes the copy the shard');
is($second->client->get($key{b})->{value}, 'live', 'a slot that has left since the backup keeps its newest value');
ok(logs($second, qr/moved to this shard after the backup/), 'it says that the other slot is empty');
put_all($home, 'live');

say_why('the original comes back');
%key = (a => $key{b}, b => $key{a});
is_copy($other->start, 'b', $second);
is(address_of('b', $home), address($second), 'the map keeps the new one');
$other->stop;

say_why('the home is lost, and restored on another address');
$folder = test_dir() . '/later';
my $new_home;
poll_until(sub { # a moment right after a move is not restored
	$home->kvctl('put', $_, 'live') for values %key;
	$home->kvctl('backup', $folder);
	$new_home = eval { restored('second-a', 'a') };
}, 60, sub {"a backup that restores: $@"});
$home->stop;
$new_home->start;
ok(map_names($second, 'a', $new_home), 'the other shard hears of it');
is($second->kvctl('get', $key{a})->{out}, 'live', 'its keys are served');
is_copy($home->start, 'a', $new_home);
$_->stop for $home, $new_home, $second;

say_why('a node is recovered alone although the majority of its shard lives');
my ($links, %cluster) = Kvd::Shards::clusters(a => 1, b => 3);
my $first = $cluster{a}->wait_leader;
$cluster{b}->wait_leader;
my ($alone) = $cluster{b}->followers;
%key = map { $_ => $shards->key_of($_) } $shards->names;
put_all($first, 'live');
$cluster{b}->stop_node($alone);
is(run_command(kvd_bin('kvd'), '-D', $alone->dir, '--recover-alone', '--yes')->{code}, 0, '--recover-alone');
$cluster{b}->start_node($alone);
ok(logs($alone, qr/copy of shard b/), 'it says that it is a copy');
like($alone->client->put($key{b}, 'lost')->{text}, qr/is a copy/, '... and refuses writes');
$cluster{b}->stop_node($_) for grep { $_ != $alone } $cluster{b}->running;
unlink $alone->dir . '/kvd.copy';
ok(map_names($first, 'b', $alone), 'without the majority it is the shard');
put_all($first, 'again');
done_testing();
