#!/usr/bin/perl
#
# older_data.t - what an earlier release has stored in a form of its own gets today's meaning.
#
# Why so: fixtures.t compares keys. But rules, maps, histories and the times of consumers can be whole and still be
# misread, and that shows only when they are used.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use File::Path qw(remove_tree);
use List::Util qw(sum);
use Kvd::Clocks;
use Kvd::Fixture;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;
use Kvd::Tls;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
$ENV{HOME} = test_dir(); # kvctl must not find a ~/.kvpass

sub must { my ($r) = @_; return $r->{code} == 0 ? $r->{out} : die "exit code $r->{code}: $r->{err}" }
sub shard { my ($node, @words) = @_; return must($node->kvctl('shard', @words)) }
sub call { my ($node, @words) = @_; return scalar Kvd::Redis->new($node->port)->call(@words) }
sub ask { my ($node, @lines) = @_; return join '', Kvd::Redis->new($node->port)->ask(map { [split] } @lines) }
sub shards_of { return Kvd::Fixture->new(@_)->start_shards->nodes }

# Uses two keys together, and tells whether a rebalance would still cut their prefix.
sub cuts_after_join
{
	my ($node, @keys) = @_;
	ask($node, 'MULTI', (map {"APPEND $_ x"} @keys), 'EXEC') !~ /^-/m or die "cannot use @keys together\n";
	return shard($node, qw(rebalance --dry-run)) =~ /\twaiting\t/ ? 'cuts' : 'leaves';
}

subtest 'spread rules of 0.4 and 0.5' => sub {
	my @joined = qw(rq:job:1 rq:queue:mail);
	my @nodes = my ($first) = shards_of('0.4-rule');
	is(cuts_after_join($first, @joined), 'cuts', 'a rule that 0.4 has forced stays forced');
	is(cuts_after_join($first->restart, @joined), 'cuts', '... also after a restart');
	shard($first, qw(gather --force), $_) for 'rq:job:', 'rq:queue:';
	for my $prefix ('rq:', 'new:') {
		shard($first, 'spread', $prefix);
		ask($first, map { "SET ${prefix}log:$_ " . 'v' x 200 } 1 .. 2000);
		is(cuts_after_join($first, map {"${prefix}log:$_"} 1, 2), 'leaves', "... unlike today's rule for $prefix");
	}
	$_->stop for @nodes;

	@nodes = shards_of('0.5-rule');
	is(cuts_after_join($nodes[0], @joined), 'leaves', 'a rule that 0.5 has not forced stays so');
	$_->stop for @nodes;
};

subtest 'a rule of 0.4 after starts without a majority' => sub {
	my $cluster = Kvd::Fixture->new('0.4-loggedrule')->cluster(election => 1000, steady => 1);
	for my $node (($cluster->nodes) x 2) {
		$cluster->start_node($node, no_wait => 1);
		$node->wait_ready;
		$cluster->stop_node($node);
	}
	is(join(' ', map { Kvd::Fixture::level_of($_) } $cluster->nodes), '8 8 8', 'each has risen without a leader');
	my ($leader, $second) = ($cluster->start->wait_leader, Kvd::Test->new('second')->init(port => keep_port())->start);
	Kvd::Fixture::wait_addresses($cluster);
	shard($leader, qw(add s2), '127.0.0.1:' . $second->port);
	is(cuts_after_join($leader, qw(rq:job:1 rq:queue:mail)), 'cuts', 'stays forced');
	$cluster->stop_node($_) for $cluster->nodes;
	$second->stop;
};

subtest 'a map that 0.3 has rebalanced' => sub {
	my @nodes = my ($first, $second) = shards_of('0.3-scattered');
	my $moved = sub { (call($second, qw(INFO keyspace local)) =~ /db0:keys=(\d+)/)[0] // 0 };
	my $before = $moved->();
	cmp_ok(abs($before - 500), '<', 100, 'the keys stay divided');
	like($first->kvctl('doctor')->{out}, qr/gather --rest/, 'the doctor finds the scattered rest');
	shard($first, @$_) for [qw(spread page:)], [qw(gather --rest)];
	Kvd::Shards::wait_moves($first);
	is(call($first, qw(MSET a 1 z 2)), 'OK', 'the rest is united');
	cmp_ok(abs($moved->() - $before), '<=', 2, '... and the bulk has stayed');
	$_->stop for @nodes;
};

subtest 'shards that have no record of their first start' => sub {
	my $fixture = Kvd::Fixture->new('0.3-early-slots');
	my @nodes = $fixture->start_shards->nodes;
	is($_->kvctl('put', $fixture->shards->key_of($_->name), 'v')->{err}, '', $_->name . ' serves') for @nodes;

	my $added = Kvd::Test->new('added')->init(port => keep_port(), peer_secret_file => $nodes[0]->dir . '/secret');
	is(ask($nodes[0], 'SELECT 1') =~ s/ .*//sr, '-ERR', 'they keep database 0 alone');
	is($nodes[0]->kvctl(qw(shard add c), '127.0.0.1:' . $added->start->port)->{err}, '', '... and take a new shard');
	$_->stop for $added, @nodes;
};

subtest "a coordinator's backup of 0.4 is older than the other shard" => sub {
	my $fixture = Kvd::Fixture->new('0.4-outdated');
	my ($first, $second) = $fixture->start_shards->nodes;
	my $settings = slurp($first->dir . '/kvd.conf');
	my $state = sub { join ' ', ask(@_, 'ACL USERS') =~ /(ann|eve)/g, must($_[0]->kvctl(qw(stats limit.))) =~ /(z:)/ };
	$first->stop;
	remove_tree($first->dir);
	must(run_command(kvd_bin('kvd'), '-D', $first->dir, '--restore', $fixture->dir . '/backup/s1'));
	spew($first->dir . '/kvd.conf', $settings);
	must($first->start->kvctl(qw(put a 2)));
	is($state->($first), 'ann', 'the coordinator takes writes only with the newer users and limits');
	like(shard($first, 'spread'), qr/^r:/, '... and rules');

	# A later change that reaches the other shard shows that the copier has run since the restore.
	must($first->kvctl(qw(limit set other: --quota 1MB)));
	poll_until(sub { $second->kvctl(qw(stats limit.))->{out} =~ /other:/ }, 60, 'a later change');
	is($state->($second) . ' ' . call($second, 'EXISTS', map {"z:$_"} 1 .. 1000), 'ann 1000', 'the other keeps all');
	$_->stop for $first, $second;
};

subtest 'bundles of 0.4' => sub {
	plan skip_all => tls_missing() if tls_missing();
	my ($fixture, $clocks) = (Kvd::Fixture->new('0.4-bundles'), Kvd::Clocks->new);
	$clocks->wrong('then', $fixture->fact('time') - time); # The certificates last for two years.
	for my $name (qw(n1 n3)) {
		my ($bundle, $dir) = map { $fixture->dir . $_ } "/bundles/$name.bundle", "/$name";
		must(run_command($clocks->under('then'), kvd_bin('kvctl'), '-D', $dir, qw(setup install --no-start), $bundle));
		is(join(' ', slurp("$dir/setup/founding") =~ /(n\d@[\d.]+)/g), 'n4@127.0.0.4',
			"$name finds the standby between the voters");
	}
};

sub history_begins_now
{
	my ($node, $what) = @_;
	my $c = $node->client;
	my $before = $c->get('r2:key7')->{version};
	is($c->get('r2:key7', at => $before)->{status}, 'SNAPSHOT_GONE', "in $what, history does not reach into 0.1");
	my $version = $c->put('r2:key7', 'new')->{version};
	$c->delete('r2:key7');
	$c->checkpoint;
	$c = $node->restart->client;
	is($c->get('r2:key7', at => $version)->{value}, 'new', '... but from the upgrade on');
	is(join(', ', map { $_->{value} || $_->{kind} } @{ $c->history('r2:key7')->{events} }), 'delete, new, value 7',
		'... and ends with the old value');
	$node->stop;
	return is(run_command(kvd_bin('kvd'), '-D', $node->dir, '--check')->{code}, 0, 'kvd --check');
}

subtest 'a release without history' => sub {
	history_begins_now(Kvd::Fixture->new('0.1-store')->node->start, 'a store');
	history_begins_now(Kvd::Fixture->new('0.1-backup')->backup->restore->{node}->start, 'a backup');
};

subtest 'a consumer of 0.2 has one time' => sub {
	my $node = Kvd::Fixture->new('0.2-store')->node->start;
	my $times = sub {
		my %group = @{ { @{ call($node, qw(XINFO STREAM r3:jobs FULL)) } }->{groups}[0] };
		return [ @{ { @{ $group{consumers}[0] } } }{qw(seen-time active-time)} ];
	};
	my ($seen, $active) = @{ $times->() };
	is($active, $seen, 'it was active when it was seen');
	ask($node, map {"XREADGROUP GROUP workers $_ STREAMS r3:jobs >"} qw(other anna));
	my $now = $times->();
	ok($now->[0] != $seen && $now->[1] == $seen, 'after a read that finds nothing, it has two times');
	$node->restart;
	is_deeply($times->(), $now, '... also after a restart');
	$node->stop;
};

subtest 'a sorted set of 0.5' => sub {
	local $ENV{KVD_TEST_PATHS} = 'strict';
	my $node = Kvd::Fixture->new('0.5-store')->node->start;
	ask($node, map { ("ZADD r3:zset300 1000$_ new$_", 'ZPOPMIN r3:zset300') } 10 .. 29);
	ok(sum(values %{ $node->client->stats('saving.zset') }), 'becomes lazy');
	is_deeply(call($node, qw(ZRANGE r3:zset300 0 -1)), [ (map {"z$_"} 21 .. 300), map {"new$_"} 10 .. 29 ],
		'... has the right members');
	unlike(ask($node, 'KVD VERIFY r3:zset300'), qr/^-/, '... and is sound');
	$node->stop;
};
done_testing;
