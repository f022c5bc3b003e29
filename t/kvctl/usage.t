#!/usr/bin/perl
#
# usage.t - an operator finds what fills the disk, which keys are hot, and who still uses a password.
#
# Why so: each answer is spread over databases, shards or nodes. So the suite asks where the data is not.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Gateway;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret);

sub redis { return Kvd::Redis->new($_[0]->port) }
sub rows { my ($node, @words) = @_; return map { [ split /\t/, $_, -1 ] } split /\n/, $node->kvctl(@words)->{out} }
sub listed { return join ', ', map {"@$_[ 0, 1, 2, 4 ]"} @_ }

subtest 'one node' => sub {
	my $node = Kvd::Test->new('one')->init->start;
	my $r = redis($node);
	$r->ask(map { [ 'ZADD', 'ranking:all', $_, "member$_" . 'x' x 200 ] } 1 .. 3000);
	$r->ask([ 'SET', 'report', 'x' x 100_000 ], [ 'SET', 'file/a', 'x' x 2_000_000 ], [qw(SET gone:a 1 PX 1)]);
	$r->ask([qw(SELECT 2)], map { [ 'SET', 'session:' . ($_ % 4 ? 'web' : 'app') . ":$_", 'x' x 100 ] } 1000 .. 2999);
	for my $where ('in memory', 'in tables') {
		my @rows = rows($node, qw(usage --limit 3));
		is(listed(@rows), 'total  2003 , prefix 0 1 file/, prefix 0 1 ranking:, prefix 2 2000 session:, '
				. 'key 0 1 file/a, key 0 1 ranking:all, key 0 1 report', "the largest prefixes and keys $where");
		is("$rows[3][3] $rows[6][3]", 2000 * 116 . ' 100006', '... with the exact bytes of strings');
		ok($rows[5][3] > 600_000 && $rows[5][3] < 2_000_000,
			'... and an estimate for a collection') or diag $rows[5][3];
		ok(abs($rows[4][3] - 2_000_000) < 100_000, '... and for a string in chunks') or diag $rows[4][3];
		$node->kvctl(qw(checkpoint --compact));
	}
	is(listed((rows($node, qw(usage session: --limit 2)))[ 0 .. 2 ]),
		'total  2000 session:, prefix 2 1500 session:web:, prefix 2 500 session:app:',
			'a prefix goes one step further');
	is((rows($node, qw(usage --database 0)))[0][2], 3, 'one database');
	$r->ask([qw(SELECT 3)], map { [ 'MSET', map { ("id$_:", 1) } $_ * 1000 .. $_ * 1000 + 999 ] } 1 .. 40);
	is(listed((rows($node, qw(usage --limit 1)))[ 0, 1 ]), 'total  42003 , prefix 0 1 file/',
		'more prefixes than are kept');

	my @first = rows($node, 'backup', test_dir() . '/backup');
	is($first[0][6], $first[0][4], 'all bytes of a first backup are new');
	$r->call('SET', 'logged', 'x' x 300_000);
	my @second = rows($node, 'backup', test_dir() . '/backup');
	ok($second[0][6] > 300_000 && $second[0][6] < $second[0][4], 'of the next one, its log is');
	$node->stop;
};

subtest 'collections whose elements differ much in size' => sub {
	my $node = Kvd::Test->new('sizes')->init->start;
	my %size = (jobs => [ 10, 1_000_000 ], notes => [ 3000, 100 ], texts => [ 300, 3000 ]);
	my $r = redis($node);
	for my $key (keys %size) {
		$r->ask(map { [ RPUSH => $key, 'x' x $size{$key}[1] ] } 1 .. $size{$key}[0]);
	}
	$node->kvctl(qw(checkpoint --compact));
	my %bytes = map { @$_[ 4, 3 ] } grep { $_->[0] eq 'key' } rows($node, 'usage');
	for my $key (sort keys %size) {
		my $ratio = $bytes{$key} / ($size{$key}[0] * $size{$key}[1]);
		ok($ratio >= 1 && $ratio < 1.5, "$key has its own bytes") or diag $bytes{$key};
	}
	$node->stop;
};

sub some_prefixes
{
	my ($placement) = @_;
	my $node = Kvd::Test->new($placement)->init(placement => $placement, peer_secret_file => $secret)->start;
	redis($node)->ask(map { [ 'SET', $_, 1 ] } qw(a other:1 z:1), map {"page:$_"} 100 .. 299);
	my $password = $node->kvctl(qw(user add team page:=r page:1= page:19=r z=r))->{out} =~ s/\n//r;
	local @ENV{qw(KVD_USER KVD_PASSWORD)} = (team => $password);
	is(listed((rows($node, 'usage'))[ 0 .. 2 ]), 'total  111 , prefix 0 110 page:, prefix 0 1 z:', 'sees only those');
	is((rows($node, qw(usage page:1)))[0][2], 10, '... also below a prefix');
	$node->stop;
	return;
}
subtest("a user of some prefixes, with $_ keys", \&some_prefixes, $_) for qw(ordered hashed);

subtest 'shards' => sub {
	my $shards = Kvd::Shards->new(2)->start;
	my ($here, $there) = $shards->nodes;
	my ($large, $r) = ($shards->key_of('b'), redis($here));
	$r->call('SET', "page:$_", 'x' x 100) for 100 .. 299;
	$r->call('SET', $large, 'x' x 10_000);
	is(listed(rows($here, qw(usage --limit 1))), "total  201 , prefix 0 200 page:, key 0 1 $large",
		'a prefix is summed over the shards');
	$r = redis($there);
	$r->call('GET', $large) for 1 .. 200;
	is((rows($here, qw(hotkeys --limit 1)))[0][0], $large, "hotkeys has another shard's key");
	$there->stop;
	like($here->kvctl('usage')->{err}, qr/another shard/, 'a shard that is down fails the command');
	$here->stop;
};

subtest 'a cluster' => sub {
	my $cluster = Kvd::Cluster->new(proxy => 0, settings => { peer_secret_file => $secret })->start;
	my ($leader, $follower, $other) = ($cluster->wait_leader, $cluster->followers);
	my $r = redis($leader);
	$r->call(qw(INCR visits)) for 1 .. 100;
	is((rows($follower, 'hotkeys'))[0][0], 'visits', 'hotkeys asks the leader by itself');
	is((rows($follower, 'usage'))[0][2], 1, '... and so does usage');

	my $old = $leader->kvctl(qw(user add app =rw))->{out} =~ s/\n//r;
	my $new = $leader->kvctl(qw(user passwd app --add))->{out} =~ s/\n//r;
	my $last_used = sub { (rows($leader, qw(user show app)))[0][6] };
	like($last_used->(), qr/\Anew: not in the last \d+s, old: not in the last \d+s\z/, 'two passwords that are unused');
	$cluster->wait_settled;
	my $forgotten = redis($follower);
	$forgotten->call(AUTH => app => $old);
	like($last_used->(), qr/\Anew: not in .*, old: now\z/, 'a login at another node shows');
	my $gateway = Kvd::Gateway->new('gw', $cluster)->start->wait_ready;
	$gateway->redis(undef)->ask([ AUTH => app => $new ], [qw(GET k)]);
	is($last_used->(), 'new: now, old: now', '... and one behind a gateway');
	$gateway->stop;
	ok(poll_until(sub { $last_used->() =~ /\Anew: \d+s ago, old: now\z/ }, 60, 'the use to age'),
		'a connection uses its password while it is open');
	for ([ app => $new ], [ boss => $leader->kvctl(qw(user add boss --admin))->{out} =~ s/\n//r ]) {
		local @ENV{qw(KVD_USER KVD_PASSWORD)} = @$_;
		my $shown = $leader->kvctl(qw(--format json user show))->{out};
		like($shown, $_->[0] eq 'boss' ? qr/"last_used":"[^"]/ : qr/"connections":"any"\}/,
			"user show without a name, as $_->[0]");
	}
	$cluster->stop_node($other);
	like($last_used->(), qr/; unknown at ${\ $other->name}\z/, 'a node that does not answer is named');
};
done_testing;
