#!/usr/bin/perl
#
# history_nodes.t - history on followers, after fetched tables, a restore and --recover-alone, and with shards.
#
# Why so: in each of these cases a node has keys whose past it lacks. It must say so, instead of answering from what it
# happens to have. And versions of lost writes must never be given again, or old cursors would skip changes.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Time::HiRes ();
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Shards;

sub value_at { my ($c, $key, @at) = @_; my $a = $c->get($key, @at); return $a->{value} // $a->{status} }
sub events { return join ' ', map {"$_->{version}:$_->{time}:$_->{kind}:$_->{value}"} @{ $_[0]{events} } }

my $cluster = Kvd::Cluster->new(nodes => 3, election => 500, proxy => 0,
	settings => { wal_keep_max => '1MB', history_max_size => '1MB', follower_requests => 'forward' })->start;
sub put { my @args = @_; return $cluster->by_leader(sub { $_[0]->put(@args) })->{version} }

my ($one, $two) = map { put('key', $_) } qw(one two);
my ($late, $other) = $cluster->followers;

subtest 'followers' => sub {
	my $c = $late->client;
	my $expected = events($cluster->by_leader(sub { $_[0]->history('key') }));
	is(value_at($c, 'key', at => $two, read => 'local'), 'two', 'a follower waits for the version');
	is(value_at($c, 'key', at => $one, read => $_), 'one', "a $_ read of the past") for qw(local linearizable);
	is(events($c->history('key', read => $_)), $expected, "the same events, $_") for qw(local linearizable);
	is($c->compact($two)->{status}, 'OK', 'COMPACT is forwarded');
	$cluster->wait_same;
	is(value_at($_->client, 'key', at => $one, read => 'local'), 'SNAPSHOT_GONE', $_->name . ' refuses what is older')
		for $cluster->nodes;
};

subtest 'fetched tables' => sub {
	$cluster->stop_node($late);
	put('padding', 'p' x 100_000) for 1 .. 45;
	my $missed = put('key', 'missed');
	put('key', 'newer');
	$cluster->wait_same;
	for my $node ($cluster->running) {
		$node->client->checkpoint;
		poll_until(sub { !-e $node->dir . '/wal/0000000000000001.kvw' }, 60, 'the old log to go');
		$cluster->stop_node($node); # its memory has that log, too
		$cluster->start_node($node);
	}
	$cluster->wait_leader;
	$cluster->start_node($late);
	$cluster->wait_for(sub { $late->log =~ /restarting the node with the tables/ }, 60, 'tables to be fetched');
	my $after = put('key', 'after');
	put('key', 'last');
	$cluster->wait_same;
	is(value_at($other->client, 'key', at => $missed, read => 'local'), 'missed', 'a node that was there has the past');
	is(value_at($late->client, 'key', at => $missed, read => 'local'), 'SNAPSHOT_GONE', 'the one with new tables not');
	is(value_at($late->client, 'key', at => $cluster->stats($late)->{'history.revision'}, read => 'local'), 'last',
		'... but it keeps history from there on');
};

my $time_of_lost;

sub begins_anew
{
	my ($node, $before, $lost) = @_;
	my $c = $node->client;
	is(value_at($c, 'key'), 'last', 'it has the data');
	is(value_at($c, 'key', at => $_), 'SNAPSHOT_GONE', "version $_ is too old") for $before, $lost;
	like($node->kvctl('get', 'key', '--at', "\@$time_of_lost")->{err}, qr/restored or recovered|nothing is known/,
		'... and so is its time');
	my $new = $c->put('key', 'new')->{version};
	cmp_ok($new, '>', $lost + 2**39, 'versions have jumped');
	is(value_at($c, 'key', at => $c->stats->{'history.floor'}), 'last', 'history begins at the jump');
	is(join(' ', map { $_->{value} } @{ $c->history('key')->{events} }), 'new last', '... for a key, too');
	my $moment = Time::HiRes::time() * 1000;
	is($c->checkpoint->{status}, 'OK', 'the compaction worker runs, which looks for backups');
	is("@{ $c->stats }{qw(backup.last_ms backup.archive_seen_ms)}", '0 0', "the old cluster's do not count");
	$node->kvctl('backup', $node->dir . '.backups');
	cmp_ok($c->stats->{'backup.last_ms'}, '>', $moment - 1, 'its own backup counts at once');
	$node->stop;
	$node->start;
	ok(poll_until(sub { $node->client->stats->{'backup.last_ms'} }, 60, 'the backup'), '... and after a restart');
	$node->stop;
	return;
}

my $archive =
	start_command({}, kvd_bin('kvctl'), '-p', $cluster->wait_leader->port, 'archive', test_dir() . '/archive');
poll_until(sub { $cluster->stats($late)->{'backup.archived_ms'} }, 120, 'an archive');
kill 'TERM', $archive;
waitpid $archive, 0;
my $before = put('key', 'last');
$cluster->wait_same;
my $repo = test_dir() . '/backups';
is($cluster->kvctl('backup', $repo)->{code}, 0, 'a backup');
$cluster->stop_node($late);
my $lost = put('key', 'lost');
$time_of_lost = sprintf '%.3f', Time::HiRes::time();
$cluster->stop_node($_) for $cluster->running;

subtest 'a restore' => sub {
	my $node = Kvd::Test->new('restored');
	my $r = run_command(kvd_bin('kvd'), '-D', $node->dir, '--restore', $repo);
	is($r->{code}, 0, 'kvd --restore') or diag $r->{err};
	$node->append_conf(%Kvd::Test::SMALL);
	begins_anew($node->start, $before, $lost);
};

subtest '--recover-alone' => sub {
	my @recover = (kvd_bin('kvd'), '-D', $late->dir, '--recover-alone', '--yes');
	my $blocked = $late->dir . '/kvd.members.tmp'; # so it fails after the jump
	mkdir $blocked or die "cannot make $blocked: $!\n";
	isnt(run_command(@recover)->{code}, 0, 'it is cut off');
	rmdir $blocked or die "cannot remove $blocked: $!\n";
	my $r = run_command(@recover);
	is($r->{code}, 0, '... and done again') or diag $r->{err};
	$cluster->start_node($late);
	begins_anew($late->wait_ready, $before, $lost);
};

subtest 'shards' => sub {
	my $shards = Kvd::Shards->new(2)->start;
	my ($old, $new) = $shards->nodes;
	my ($key, $there) = map { $shards->key_of($_) } qw(a b);
	my $first = $old->client->put($key, 'first')->{version};
	my $elsewhere = $new->client->put($there, 'there')->{version};
	$old->client->put($key, 'second');
	my $time = (sort { $b <=> $a } map { $old->client->history($_)->{events}[0]{time} } $key, $there)[0];
	my $unix = sprintf '@%d.%03d', $time / 1000, $time % 1000;
	is(value_at($new->client, $key, at => $first), 'first', 'another shard forwards a read of the past');
	is($old->kvctl('get', $there, '--at', $elsewhere)->{out}, 'there', 'kvctl finds the shard');
	is($old->kvctl('count', '--at', $unix)->{out}, "2\n", 'a time is good for all shards');
	like($old->kvctl(@$_, '--at', $first)->{err}, qr/a revision belongs to one shard/, "a version is not: @$_")
		for ['scan'], ['count'], [ 'get', $key, $there ];

	my $slot = Kvd::Shards::slot($key);
	is($old->kvctl('shard', 'move', 'b', "$slot-$slot")->{code}, 0, 'the key moves');
	Kvd::Shards::wait_moves($old);
	my $third = $new->client->put($key, 'third')->{version};
	$new->client->put($key, 'fourth');
	is(value_at($new->client, $key, at_time => $time), 'SNAPSHOT_GONE', 'its new shard lacks what was before');
	like($new->kvctl('get', $key, '--at', $first)->{err}, qr/have moved to this shard/, '... and says why');
	is(value_at($_->client, $key, at => $third), 'third', 'later versions are found from ' . $_->name) for $old, $new;
	is(join(' ', $old->kvctl('history', $key)->{out} =~ /(\w+)$/mg), 'fourth third second',
		'events begin with its arrival');
	is($old->kvctl('history', '--compact', 'now')->{code}, 0, '--compact now');
	is(value_at($new->client, $key, at => $third), 'SNAPSHOT_GONE', '... reaches the other shard');

	is($old->kvctl(qw(shard remove a))->{code}, 0, 'the higher id becomes the first of the map');
	Kvd::Shards::wait_moves($new);
	my $floor = sub { $old->client->stats('history.')->{'history.floor'} };
	my $before = $floor->();
	is($new->kvctl('history', '--compact', 'now')->{code}, 0, '--compact now');
	ok(poll_until(sub { $floor->() > $before }, 30), '... still reaches the lower id');
	$_->stop for $old, $new;
};

done_testing;
