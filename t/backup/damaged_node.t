#!/usr/bin/perl
#
# damaged_node.t - backups and archives of a cluster succeed although a follower has a damaged file.
#
# Why so: the other follower is stopped, so the damaged one is the only follower that kvctl could choose. The damaged
# block has only clients' keys, because the node soon reads its own keys into the cache, where damage goes unnoticed.
#
use strict;
use warnings;
use Digest::SHA qw(sha512_hex);
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Damage;
use Kvd::Shards;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, steady => 1, election => 2000)->start;
my $leader = $cluster->wait_leader;
my ($bad, $other) = $cluster->followers;
$leader->kvctl({ stdin => join '', map { "k$_\t" . sha512_hex($_) . "\n" } 1000 .. 1999 }, 'load');
$cluster->wait_settled;
damage_largest_table($bad);
my $compactor = Kvd::Shards::hold($bad, 'compactor'); # so the table stays

my $r = $bad->kvctl('backup', test_dir() . '/named', '--node', $bad->name);
like("$r->{code} $r->{err}", qr/\A4 .*on the node \S+:${\ $bad->port}\b.*cluster repair/, 'it cannot be copied');
is($cluster->stats($bad)->{'replication.damaged'}, 1, 'the node knows that now, although no read has met the damage');
$r = $bad->kvctl('backup', test_dir() . '/asked');
like("$r->{code} $r->{err}", qr/\A0 .*warning: .*damaged/, 'unless it is named, kvctl goes on with the leader');
is($bad->kvctl('backup', test_dir() . '/asked', '--verify')->{code}, 0, '... and that backup is whole');

isnt($bad->kvctl(qw(scan --local))->{code}, 0, 'a read meets the damage');
$other->stop;
$cluster->wait_for(sub {
	my $rows = $cluster->members or return;
	return $rows->{ $bad->name }{trouble} =~ /damaged/ && $rows->{ $other->name }{state} eq 'down';
}, 60, 'the leader to know of both');
$r = $leader->kvctl('backup', test_dir() . '/known');
is("$r->{code} $r->{err}", '0 ', 'a follower that is known to be damaged is not chosen');
kill 'CONT', $compactor;
$cluster->stop_node($_) for $cluster->running;

say_why('both followers have damage in old log, which they read from the file after a restart');
$cluster = Kvd::Cluster->new(letter => 'm', nodes => 3, proxy => 0, steady => 1, election => 2000)->start;
$leader = $cluster->wait_leader;
my ($archive, $marker) = (test_dir() . '/archive', 'a value to look for in the log');
is($leader->kvctl('archive', $archive, '--once')->{code}, 0, 'an archive');
$leader->client->put('logged', $marker);
$leader->client->put("filler$_", 'x' x 100_000) for 1 .. 3;
for my $follower ($cluster->followers) {
	$cluster->wait_settled;
	is($follower->kvctl('checkpoint')->{code}, 0, 'a start does not need that log');
	$cluster->stop_node($follower);
	my ($log) = grep { index(slurp($_), $marker) >= 0 } glob $follower->dir . '/wal/*.kvw';
	open my $file, '+<:raw', $log or die "$log: $!\n";
	sysseek $file, index(slurp($log), $marker), 0;
	syswrite $file, 'X';
	close $file;
	$cluster->start_node($follower);
}
$cluster->wait_settled;
$cluster->wait_for(sub { 2 <= grep { $_->{state} eq 'streaming' } values %{ $cluster->members // {} } },
	60, 'both to be in step');
$r = $leader->kvctl('archive', $archive, '--once');
like("$r->{code} $r->{err}", qr/\A0 .*cannot give its log, so the leader is asked.*damaged/, 'the archive goes on');
is($leader->kvctl('backup', $archive, '--verify')->{code}, 0, '... and is whole');
done_testing();
