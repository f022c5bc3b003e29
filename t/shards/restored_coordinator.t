#!/usr/bin/perl
#
# restored_coordinator.t - a coordinator that is restored while the others run keeps the rules that fit their map.
#
# Why so: all shards copy its rules for prefixes. Those of its backup know nothing of a prefix that was divided later.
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
my ($secret, $folder) = map { test_dir() . "/$_" } qw(secret backups);
run_command(kvd_bin('kvd'), '--make-secret', $secret);
my ($coordinator, $other) = my @nodes =
	map { Kvd::Test->new("s$_")->init(port => keep_port(), peer_secret_file => $secret)->start } 1, 2;

sub run
{
	my $r = $coordinator->kvctl(@_);
	is($r->{code}, 0, "@_") or diag $r->{err};
	Kvd::Shards::wait_moves($_) for @nodes;
	return;
}

sub ask
{
	my ($node, @command) = @_;
	my $redis = Kvd::Redis->new($node->port);
	$redis->call(qw(SELECT 1));
	my $answer = $redis->call(@command);
	return ref $answer ? "@$answer" : $answer;
}

is(ask($coordinator, qw(MSET m:a 1 m:z 2)), 'OK', 'two keys');
run(qw(shard add s2), '127.0.0.1:' . $other->port);
run(qw(user add early =rw));
run('backup', $folder, '--secret-file', $secret);
run(qw(user add late =rw));
run(qw(shard spread m: --independent --database 1));
run(qw(shard move s2 --prefix m:z --database 1));
is(ask($other, qw(MSET m:a 1 m:z 2)), 'OK', 'they are written in two shards');

$coordinator->stop;
my $settings = slurp($coordinator->dir . '/kvd.conf');
rename $coordinator->dir, $coordinator->dir . '.lost' or die "rename: $!\n";
is(run_command(kvd_bin('kvd'), '-D', $coordinator->dir, '--restore', "$folder/s1")->{code}, 0, 'a restore');
spew($coordinator->dir . '/kvd.conf', $settings);
$coordinator->start;
poll_until(sub { ask($other, qw(ACL USERS)) !~ /late/ }, 60, 'the other shard to copy from the coordinator');
for my $node (@nodes) {
	like(ask($node, qw(ACL USERS)), qr/early/, $node->name . ' has the users of the backup');
	is(ask($node, qw(MSET m:a 3 m:z 4)), 'OK', '... and still writes the keys together');
	is(ask($node, 'DBSIZE'), 2, '... and counts both');
}
$_->stop for @nodes;
done_testing;
