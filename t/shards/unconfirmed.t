#!/usr/bin/perl
#
# unconfirmed.t - a restored shard acknowledges no write that it may have to drop (rule M19).
#
# Why so: the keys under b2 leave s2 after the backup. A restored s2 can learn that only from a shard that was not lost.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $REFUSED = qr/shard s\d was restored, and takes no writes/;
my ($secret, $folder) = map { test_dir() . "/$_" } qw(secret backups);
run_command(kvd_bin('kvd'), '--make-secret', $secret);
my ($s1, $s2, $s3) = my @nodes = map {
	Kvd::Test->new("s$_")->init(port => keep_port(), peer_port => keep_port(), peer_secret_file => $secret)->start
} 1 .. 3;

sub must { my ($r) = @_; die $r->{err} if $r->{code} != 0; return $r->{out} }
sub change { my (@words) = @_; must($s1->kvctl(@words)); Kvd::Shards::wait_moves($_) for @nodes; return }
sub put { my ($node, $key, $value) = @_; return $node->kvctl('put', $key, $value)->{err} }
sub get { my ($node, $key) = @_; return must($node->kvctl('get', $key)) }
sub ask { my ($node, @lines) = @_; return join '', Kvd::Redis->new($node->port)->ask(map { [ split / / ] } @lines) }

# A range that has arrived since the backup is served only after the search for a copy.
sub await_rejoin
{
	my ($node) = @_;
	poll_until(sub { !-e $node->dir . '/kvd.restored' }, 60, 'the rejoin');
	return poll_until(sub { ask($node, 'GET b5', 'GET d5') !~ /went back in time/ }, 60, 'the search for a copy');
}

# kvctl tries again until its time is over, which may happen in the middle of a try.
sub refusal
{
	my ($node, @words) = @_;
	my $r;
	poll_until(sub { ($r = $node->kvctl(qw(--timeout 1s), @words))->{code} == 0 || $r->{err} =~ $REFUSED }, 60,
		sub { $r->{err} });
	return $r->{err};
}

sub steps
{
	my ($node, $kind) = @_;
	return scalar(() = run_command(kvd_bin('kv_waldump'), '--ops', $node->dir)->{out} =~ /\t$kind\t/g);
}

sub restore
{
	my ($node, %settings) = @_;
	my $conf = slurp($node->dir . '/kvd.conf');
	$node->stop if $node->pid;
	run_command('rm', '-rf', $node->dir);
	must(run_command(kvd_bin('kvd'), '-D', $node->dir, '--restore', "$folder/" . $node->name));
	spew($node->dir . '/kvd.conf', $conf);
	$node->append_conf(%settings)->start;
	return get($node, $node == $s1 ? 'a' : 'b1');
}

ask($s1, 'MSET a 1 b1 1 b2 1 b3 1', 'RPUSH b2list x');
must($s1->kvctl(qw(shard add), $_->name, '127.0.0.1:' . $_->port)) for $s2, $s3;
change(qw(shard move s2 b c));
Kvd::Shards::wait_same_map(@nodes);
change('backup', $folder, '--secret-file', $secret);
change(qw(shard move s3 b2 b3));
Kvd::Shards::wait_same_map(@nodes);
$_->stop for $s1, $s3;

for my $pool (0, 2) {
	is(restore($s2, pool_backends => $pool), 1, "alone, a restored shard serves reads; $pool pool backends");
	like(ask($s2, split /; /), $REFUSED, "... and refuses $_")
		for 'SET b2 2', 'INCR b2', 'DEL b2', 'EXPIRE b2 9', 'HSET b2hash f v', 'LPOP b2list', 'MULTI; INCR b2; EXEC',
		'SREM b2set absent', 'MULTI; SREM b2set absent; EXEC';
	like(refusal($s2, split / /), $REFUSED, "... and $_") for 'put b2 2', 'del --prefix b2 --yes';
	is(ask($s2, 'GET b2', 'TTL b2', 'LLEN b2list'), "\$1\r\n1\r\n:-1\r\n:1\r\n", '... so nothing has changed');
}
like($s2->kvctl(qw(--timeout 5s doctor))->{out}, qr/was restored, and takes no writes/, 'the doctor says so');
must($s2->kvctl(qw(config set write_before_rejoin on)));
is(put($s2, b1 => 2), '', 'the operator can allow writes');
must($s2->kvctl(qw(config set write_before_rejoin off)));
poll_until(sub { ask($s2, 'SET b1 2') =~ $REFUSED }, 60, 'the setting');
$s1->start;
is(put($s2, b1 => 3), '', 'the coordinator is enough, although a third shard is down');

say_why('A restored coordinator knows no more than the shard.');
$s2->stop;
restore($_) for $s1, $s2;
Kvd::Shards::wait_same_map($s1, $s2);
like(ask($_, 'SET b2 4'), $REFUSED, 'a write at ' . $_->name) for $s1, $s2;
like(refusal($s1, qw(shard move s1 b2 b3)), $REFUSED, 'a move');

say_why('The next leader has not been restored itself.');
my $peer = keep_port();
my $next = Kvd::Test->new('next');
must(run_command(kvd_bin('kvd'), '-D', $next->dir, qw(--join --init-only), map { ('-c', $_) } 'node_name=next',
	"peer_port=$peer", "peer_secret_file=$secret", 'port=' . keep_port(), qw(memory=256MB wal_spare_segments=1)));
$next->start(no_wait => 1);
poll_until(sub { $next->log =~ /^waiting to be added/m }, 60, 'the new node');
must($s2->kvctl(qw(cluster add), "next\@127.0.0.1:$peer"));
$next->wait_ready;
poll_until(sub { $s2->kvctl(qw(cluster transfer next))->{code} == 0 }, 60, 'the transfer');
like(ask($_, 'SET b2 5'), $REFUSED, 'a write at ' . $_->name) for $next, $s2;
$s3->start;
is(put($next, b2 => 6), '', 'with all shards, a write succeeds');
is(get($s3, 'b2'), 6, '... in the shard that has the range');
await_rejoin($_) for $s1, $s2, $next;
$next->stop;
restore($s2);
await_rejoin($s2);

say_why('Only the target knows that a move has ended.');
my %before = map { $_ => steps($s3, $_) } qw(coming own);
my @mover = Kvd::Shards::hold($s3, 'mover');
must($s1->kvctl(qw(shard move s3 b3 b4)));
poll_until(sub { steps($s3, 'coming') > $before{coming} }, 60, 'the move to begin');
my @mapper = Kvd::Shards::hold($s3, 'mapper');
kill 'CONT', @mover;
poll_until(sub { steps($s3, 'own') > $before{own} }, 60, 'the handover');
is(put($s3, b3 => 7), '', 'the target takes writes');
restore($s2);
await_rejoin($s2);
is(ask($s2, 'INCR b3'), ":8\r\n", 'the restored source does not take the range back');
kill 'CONT', @mapper;
Kvd::Shards::wait_moves($_) for @nodes;

say_why("The coordinator's backup has no address that is still right, and lacks a shard.");
for my $node ($s2, $s3) {
	my $port = keep_port();
	$node->append_conf(port => $port)->restart;
	poll_until(sub { $s1->kvctl(qw(--timeout 2s shard))->{out} =~ /:$port\b/ }, 60, 'the new address');
}
my $s4 = Kvd::Test->new('s4')->init(port => keep_port(), peer_secret_file => $secret)->start;
push @nodes, $s4;
change(qw(shard add s4), '127.0.0.1:' . $s4->port);
change(qw(shard move s4 d e));
change(qw(shard move s1 b5 b6));
is(put($s4, d => 1), '', 'a key in the new shard');
Kvd::Shards::wait_same_map(@nodes);
restore($s1);
await_rejoin($s1);
is(ask($s1, 'INCR d', 'INCR b5'), ":2\r\n:1\r\n", 'it learns which ranges have left and arrived');

say_why('Only the source knows of a move, and the coordinator finds it by shard_addresses.');
Kvd::Shards::wait_same_map(@nodes);
@mapper = map { Kvd::Shards::hold($_, 'mapper') } $s2, $s3, $s4;
must($s1->kvctl(qw(shard move s1 d5 d6)));
Kvd::Shards::wait_moves($s1);
restore($s1, shard_addresses => 's4=127.0.0.1:' . $s4->port);
await_rejoin($s1);
kill 'CONT', @mapper;
is(ask($s1, 'INCR d', 'INCR d5'), ":3\r\n:1\r\n", 'each range has an owner');

say_why('All older shards return to a time without the new one.');
my $addresses = join ' ', map { $_->name . '=127.0.0.1:' . $_->port } $s2, $s3;
$_->stop for @nodes;
restore($s1, shard_addresses => $addresses);
my $logged = $s4->log_size;
$s4->append_conf(follower_requests => 'redirect')->start;    # as for a client that routes by the earlier map
poll_until(sub { $s4->log($logged) =~ /older than this shard/ }, 90, 'the new shard to report');
restore($_, shard_addresses => $addresses) for $s2, $s3;
await_rejoin($_) for $s1, $s2, $s3;
is(ask($s1, 'INCR b2'), ":2\r\n", 'its later map takes no keys from them');
poll_until(sub { $s4->log =~ /serves nothing/ }, 60, 'the new shard to notice');
like($s4->client->put(d => 5)->{payload}, qr/the map does not list this shard/, 'it is no second owner of its range');
$_->stop for @nodes;
done_testing;
