#!/usr/bin/perl
#
# upgrade_hold.t - feature_level = hold keeps the way back to the older release open, until the operator confirms.
#
# Why so: the way back has to work after real use. So this release writes tables, value files, users and settings
# before the older one gets the directory again.
#
use strict;
use warnings;
use Test::More;
use JSON::PP qw(decode_json);
use POSIX qw(strftime);
use Time::HiRes qw(time);
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Rdb;
use Kvd::Redis;
use Kvd::Release;

my ($old, $why) = release_programs('9151a58');
plan skip_all => $why if !defined $old;
my ($last) = release_programs('895a344e');

my ($version) = run_command(kvd_bin('kvd'), '--version')->{out} =~ /^kvd (\S+)/;
my $large = 'v' x 5000;

# The older release refuses a setting that it does not know in kvd.conf, but not in the environment.
sub holding { my ($code) = @_; local $ENV{KVD_FEATURE_LEVEL} = 'hold'; return $code->() }
sub with { my ($bin, $code) = @_; local $ENV{KVD_BIN} = $bin; return $code->() }

sub table { return $_[0]->kvctl(qw(--format table cluster))->{out} }
sub level { return $_[0]->client->stats->{'replication.level'} }
sub rows { return map { decode_json($_) } split /\n/, $_[0]->kvctl(qw(--format json cluster))->{out} }
sub releases { return join ', ', map { join ' ', map { $_ // '-' } @$_{qw(name version level holds)} } rows($_[0]) }

# All that level 2 allows, and a try of what it does not.
sub work
{
	my ($node) = @_;
	my $redis = Kvd::Redis->new($node->port);
	my @commands = ([ 'SET', 'large', $large ], [qw(EXPIRE large 5000)], [qw(MSET a 1 b 2 gone:1 3)], [qw(INCR a)],
		[qw(RENAME b c)], [qw(SET ttl x EX 5000)], [qw(SELECT 1)], [qw(SET other y)], [qw(SELECT 2)], [qw(SET z z)],
		['FLUSHDB'], [qw(SELECT 0)], [qw(WATCH a)], ['MULTI'], [qw(APPEND c 2)], ['EXEC']);
	is(join('', grep {/^-/} $redis->ask(@commands)), '', 'commands of level 2 work');
	like($redis->call(@$_), qr/feature level 3, but this cluster has level 2: finish its upgrade/, "$_->[0] waits")
		for [qw(HSET h f v)], [qw(PUBLISH channel text)];
	like($node->kvctl(qw(lock job true))->{err}, qr/^kvctl: lock: locks, .* need feature level 3/, 'so does a lock');
	$redis->call('EVAL', 'return redis.call("SET", KEYS[1], "lua")', 1, 'script');
	for my $command ([qw(del --prefix gone:)], [qw(user add app app:=rw)], [qw(token add app)],
		[qw(config set l0_trigger 5)], [qw(checkpoint --compact)], [qw(put logged late)], [qw(cluster check)])
	{
		my $r = $node->kvctl(@$command);
		is($r->{code}, 0, "kvctl @$command") or diag $r->{err};
	}
	return;
}

sub has_the_work
{
	my ($node, $name) = @_;
	my $redis = Kvd::Redis->new($node->port);
	is_deeply($redis->call(qw(MGET first large a b c gone:1 logged)), [ 'old', $large, 2, undef, 22, undef, 'late' ],
		$name);
	cmp_ok($redis->call(qw(TTL large)), '>', 4000, '... with TTLs');
	like($node->kvctl(qw(user list))->{out}, qr/^app\t/m, '... and users');
	return;
}

subtest 'a single server' => sub {
	my ($node, $repo) = (Kvd::Test->new('alone'), test_dir() . '/backups');
	my $old_kvctl = sub { my @args = @_; with($old, sub { $node->kvctl(@args) }) };
	with($old, sub { $node->init->start->client->put('first', 'old'); $node->stop });
	holding(sub { $node->start });
	like($node->log, qr/hold keeps the feature level at 2.*kvctl cluster upgrade/, 'the log says how to go on');
	like(table($node), qr/^feature level 2\nThe level does not rise .* on node1\.\nTo raise it to 8/m, 'kvctl');
	work($node);
	$node->kill9('postmaster');
	holding(sub { $node->start->stop });
	is(run_command("$old/kvd", '-D', $node->dir, '--check')->{code}, 0, 'the older kvd --check');
	holding(sub { with($old, sub { $node->start }) });
	has_the_work($node, 'the older release has all data');
	$node->stop;

	my $delay = test_dir() . '/sync_delay';
	holding(sub { local $ENV{KVD_TEST_SYNC_DELAY} = $delay; $node->start });
	is($old_kvctl->('backup', $repo)->{code}, 0, 'the older kvctl makes backups while the level is held');
	like($node->kvctl(qw(cluster upgrade --dry-run))->{out}, qr/would raise the feature level from 2 to 8/, 'dry run');
	is(level($node), 2, '... which changes nothing');
	$node->client->put('moment', 'before');
	my $second = int(time) + 1;
	poll_until(sub { time > $second + 0.1 }, 30, 'the next second');
	spew($delay, "100\n");
	like($node->kvctl(qw(cluster upgrade))->{out}, qr/raised .* from 2 to 8\. Backups .* new kvctl/, 'confirmed');
	is(Kvd::Redis->new($node->port)->call(qw(HSET h f v)), 1, 'a hash can be stored at once');
	spew($delay, "0\n");
	is($node->client->stats->{'pool.sleeps'}, 0, '... and the pool has not slept until history began');
	like($node->kvctl(qw(cluster upgrade))->{out}, qr/is 8 already/, 'a second confirmation does no harm');
	like(table($node), qr/\| \Q$version\E\n.*^feature level 8\n\z/ms, 'kvctl cluster has version and level');

	like($old_kvctl->('backup', $repo)->{err}, qr/use a newer kvctl/, 'the older kvctl makes no more backups');
	is($old_kvctl->('archive', $repo, '--once')->{code}, 0, 'an older archive goes on after the rise');
	my ($back, $on) = map { Kvd::Test->new($_) } qw(back on);
	my $r = run_command("$old/kvd", '-D', $back->dir, '--restore', $repo, '--time',
		strftime('%Y-%m-%dT%H:%M:%SZ', gmtime $second));
	is($r->{code}, 0, 'the older release restores it up to a time before the rise') or diag $r->{err};
	with($old, sub { $back->append_conf(%Kvd::Test::SMALL); $back->start });
	is($back->client->get('moment')->{value}, 'before', '... with the writes until then');
	$back->stop;
	is(run_command(kvd_bin('kvd'), '-D', $on->dir, '--restore', $repo)->{code}, 0, 'this release restores all of it');
	$on->append_conf(%Kvd::Test::SMALL);
	is(Kvd::Redis->new($on->start->port)->call(qw(HGET h f)), 'v', '... with the hash');
	$on->stop;

	my ($newer) = $node->kvctl('backup', $repo)->{out} =~ /\A(\S+)/;
	my @again = ("$old/kvd", '-D', test_dir() . '/back_again', '--restore', $repo, '--time',
		strftime('%Y-%m-%dT%H:%M:%SZ', gmtime $second));
	like(run_command(@again)->{err}, qr/backups\/\Q$newer\E.*use a newer/, 'a newer backup stops the older release');
	rename "$repo/backups/$newer", test_dir() . '/newer' or die "cannot move the backup: $!\n";
	is(run_command(@again)->{code}, 0, '... until it is moved out of the folder');

	$node->stop;
	like(with($old, sub { $node->start(fails => 1) })->{out}, qr/use a newer kvd/, 'now there is no way back');
};

sub refuses_import
{
	my ($node, $name) = @_;
	my ($path, $redis) = (test_dir() . '/timed.rdb', Kvd::Redis->new($node->port));
	spew($path, Kvd::Rdb::rdb_file('REDIS0012', "\0\5plain\1v", "\x18\5timed" . pack('Q<', 4e12) . "\1\1\1f\1v"));
	like($node->kvctl('import', $path)->{err}, qr/key "timed": it has fields with TTLs, .* finish the upgrade/,
		"$name: an import names the hash with TTLs of fields");
	is($redis->call(qw(EXISTS plain timed)), 0, '... and stores nothing');
	is($node->kvctl('import', $path, '--skip-unsupported')->{code}, 0, '... or leaves it out');
	is($redis->call(qw(DEL plain timed)), 1, '... and stores the rest');
	return;
}

subtest 'a server of the last release' => sub {
	my $node = Kvd::Test->new('last');
	my $ask = sub { Kvd::Redis->new($node->port)->call(@_) };
	with($last, sub { $node->init->start });
	$ask->(qw(HSET h f v g w));
	refuses_import($node, 'the last release');
	$node->stop;
	holding(sub { $node->start });
	refuses_import($node, 'a held level');
	like($ask->(qw(HEXPIRE h 1000 FIELDS 1 f)), qr/fields need feature level 4, but this cluster has level 3/, 'waits');
	like($node->kvctl(qw(user add tenant --confined))->{err}, qr/need feature level 5/, 'so does a confined user');
	my $timed = Kvd::Rdb::payload("\x18" . pack('Q<', 4e12) . "\1\1\1f\1v", 12);
	like($ask->(qw(RESTORE timed 0), $timed), qr/\AERR TTLs of hash fields need feature level 4/,
		'so does a dumped hash with such a TTL');
	is($ask->(qw(HGETDEL h FIELDS 1 g))->[0], 'w', 'newer commands of level 3 work');
	$node->stop;
	with($last, sub { $node->start });
	is("@{ $ask->(qw(HGETALL h)) }", 'f v', 'the last release opens the directory again');
	$node->stop;
	$node->start;
	like(table($node), qr/^feature level 3\nThe level does not rise/m, 'a start without the variable keeps the hold');
	$node->stop;
	$node->start(args => [qw(-c feature_level=auto)]);
	poll_until(sub { level($node) == 8 }, 60, 'the level to rise');
	is($ask->(qw(HEXPIRE h 1000 FIELDS 1 f))->[0], 1, 'without the hold, a field gets its TTL');
	$node->stop;
	like(with($last, sub { $node->start(fails => 1) })->{out}, qr/format 8, this kvd knows 3/, 'there is no way back');
};

subtest 'a new directory has nothing to go back to' => sub {
	my $node = Kvd::Test->new('new');
	holding(sub { $node->init->start });
	is(level($node), 8, 'it begins at the newest level');
	is($node->kvctl(qw(redis HSET h f v))->{code}, 0, 'a hash');
	$node->stop;
};

my $cluster = Kvd::Cluster->new(nodes => 3, election => 500, proxy => 0);
with($old, sub { $cluster->start });
my ($n1, $n2, $n3) = $cluster->nodes;
my $new = $ENV{KVD_BIN} // kvd_bin('kvd') =~ s{/kvd\z}{}r;

sub replace
{
	my ($node, $bin) = @_;
	$cluster->stop_node($node);
	with($bin, sub { $cluster->start_node($node) });
	$cluster->wait_settled;
	return;
}

sub lead
{
	my ($node) = @_;
	$cluster->wait_for(sub { $cluster->kvctl('cluster', 'transfer', $node->name); $cluster->wait_leader == $node }, 60,
		$node->name . ' to lead');
	$cluster->wait_settled;
	return;
}

sub shows
{
	my ($node, $wanted, $name) = @_;
	eval { poll_until(sub { releases($node) eq $wanted }, 30, $name) };
	return is(releases($node), $wanted, $name);
}

# A leader looks at the level once in each election timeout, so two of them have to pass.
sub level_stays
{
	my ($name) = @_;
	my $until = time + 1.2;
	poll_until(sub { time > $until }, 30, 'two election timeouts');
	$cluster->by_leader(sub { $_[0]->put('tick', 'tock') });
	return is(join(' ', map { level($_) } $cluster->nodes), '2 2 2', $name);
}

subtest 'older nodes in the cluster' => sub {
	$cluster->by_leader(sub { $_[0]->put('first', 'old') });
	holding(sub { replace($n1, $new) });
	lead($n2);
	shows($_, "n1 $version 8 1, n2 0.1.0 2 0, n3 0.1.0 2 0", 'versions as ' . $_->name . ' tells them') for $n1, $n2;
	like(table($n2), qr/^feature level 2; it can become 8 when .* Not yet: n2, n3\nThe level .* on n1\./m,
		'its text');
	like($n2->kvctl(qw(cluster upgrade))->{err}, qr/older release: upgrade all nodes first/, 'it cannot confirm');
	my $status = decode_json(Kvd::Http->new($n1->port)->ask(GET => '/v1/status')->{body});
	is(join(', ', $status->{level}, map {"$_->{version} $_->{level} $_->{holds}"} @{ $status->{members} }),
		"2, $version 8 1, 0.1.0 2 0, 0.1.0 2 0", '/v1/status');
	lead($n1);
	like($n1->kvctl(qw(cluster upgrade))->{err}, qr/stays 2: n2 runs an older release/, 'a new leader names the node');
};

subtest 'one follower holds the cluster' => sub {
	replace($n2, $last);
	replace($n3, $new);
	lead($n2);
	level_stays('under a leader of the last release, which knows no hold');
	shows($n3, "n1 $version 8 1, n2 0.2.0 3 0, n3 $version 8 0", 'versions');
	replace($n2, $new);
	lead($n3);
	level_stays('under a leader of this release');
	work($n3);
	$cluster->wait_settled;
	is($_->client->checkpoint(compact => 1)->{status}, 'OK', $_->name . ' writes tables') for $n1, $n2;
	replace($_, $old) for $n3, $n2, $n1;
	has_the_work($cluster->wait_leader, 'all nodes are back at the older release');
	$cluster->wait_same;
};

subtest 'a change of the setting confirms' => sub {
	unlink $n1->dir . '/kvd.hold' or die "n1 has not remembered its hold: $!\n";
	$n2->append_conf(feature_level => 'hold');
	replace($_, $new) for $n2, $n1, $n3;
	lead($n1);
	$cluster->stop_node($n3);
	shows($n1, "n1 $version 8 0, n2 $version 8 1, n3  - -", 'nothing is known of a node that is down');
	like($n1->kvctl(qw(cluster upgrade))->{err}, qr/stays 2: n3 is not connected/, 'it keeps the level down');
	$cluster->start_node($n3);
	$cluster->wait_settled;
	is($n2->kvctl(qw(config set feature_level auto))->{code}, 0, 'the follower gives up its hold');
	$cluster->wait_for(sub { !grep { level($_) != 8 } $cluster->nodes }, 60, 'the level to rise');
	is(Kvd::Redis->new($n1->port)->call(qw(HSET h f v)), 1, 'the cluster takes a hash');
};

subtest 'the command confirms for all nodes' => sub {
	$cluster->stop_node($_) for $cluster->nodes;
	$cluster = Kvd::Cluster->new(nodes => 2, election => 500, proxy => 0, letter => 'm');
	with($old, sub { $cluster->start });
	holding(sub { replace($_, $new) for $cluster->nodes });
	my ($follower) = $cluster->followers;
	like($follower->kvctl(qw(cluster upgrade))->{out}, qr/raised the feature level from 2 to 8/, 'at a follower');
	$cluster->wait_for(sub { !grep { level($_) != 8 } $cluster->nodes }, 60, 'the level to rise');
	is($cluster->kvctl(qw(lock job true))->{code}, 0, 'a lock');
};
done_testing;
