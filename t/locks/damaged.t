#!/usr/bin/perl
#
# damaged.t - a lease that meets a damaged block stops neither the node nor the end of other leases.
#
# Why so: the reaper is stopped until the damage is done. So it finds no block in the cache.
#
use strict;
use warnings;
use Test::More;
use Digest::SHA qw(sha512_hex);
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Damage qw(damage_largest_table);
use Kvd::Etcd;
use Kvd::Shards;

use constant { LONG => 3600, DAMAGED => 1, FIRST => 2, LAST => 1_000_000 };

# The code fills the node, and returns what to do after the damage.
sub others_end
{
	my ($name, $share, $fill) = @_;
	my $node = Kvd::Test->new($name)->init->start;
	my $e = Kvd::Etcd->new($node->port);
	$e->grant(LONG, ID => DAMAGED);
	my $reaper = Kvd::Shards::hold($node, 'reaper');
	my $then = $fill->($e);
	damage_largest_table($node, $share);
	$then->();
	for my $first (FIRST, LAST) {
		my $id = $first - 1;
		poll_until(sub { $e->grant(2, ID => ++$id); eval { $e->put("z$id", 'v', lease => $id) } }, 60, 'a put in time');
	}
	kill 'CONT', $reaper;
	ok(poll_until(sub { !$e->range(key => 'z', range_end => '{')->{count} }, 60, 'the keys to go'), 'other leases end');
	is($node->stop, 0, 'the node has run until now');
	return $node->log;
}

sub revoked_with
{
	my ($e, %pairs) = @_;
	my @puts = map { +{ request_put => { key => $_, value => $pairs{$_}, lease => DAMAGED } } } sort keys %pairs;
	$e->must('kv/txn', { success => [ splice @puts, 0, 100 ] }) while @puts;
	return sub { like($e->call('lease/revoke', { ID => DAMAGED })->{error}, qr/damaged/, 'a revocation fails') };
}

subtest 'among the keys of a lease' => sub {
	my $log = others_end('keys', 0.6, sub { revoked_with($_[0], map { ("k$_", sha512_hex($_)) } 1000 .. 1999) });
	like($log, qr/ending leases leaves out what is damaged: .*damaged block/, 'the log tells of it');
};

subtest 'in the index of a lease' => sub {
	my $log = others_end('index', 0.25, sub { revoked_with($_[0], map { ('k' . sha512_hex($_), '') } 1000 .. 1999) });
	like($log, qr/ending leases leaves out what is damaged: .*damaged block/, 'the log tells of it');
};

subtest 'among the leases' => sub {
	others_end('leases', 0.5, sub {
		my ($e) = @_;
		$e->grant(LONG + $_, ID => $_) for 1000 .. 2499;
		return sub { like($e->call('lease/leases')->{error}, qr/damaged/, 'they cannot be listed') };
	});
};

subtest 'a start that is refused advises nothing that needs the node to run' => sub {
	my $node = Kvd::Test->new('start')->init->start->wait_config;
	Kvd::Etcd->new($node->port)->grant(LONG);
	damage_largest_table($node, 0.003);
	$node->stop;
	like(run_command({ timeout => 60 }, kvd_bin('kvd'), '-D', $node->dir)->{err},
		qr/damaged block.*empty directory.*cluster replace/, 'it has to be replaced');
};

subtest 'the walk that skips damage reads leases from value files' => sub {
	my $node = Kvd::Test->new('values')->init;
	$node->append_conf(blob_threshold => '1B');
	my $e = Kvd::Etcd->new($node->start->port);
	$e->grant(LONG);
	my $reaper = Kvd::Shards::hold($node, 'reaper');
	$e->grant(2);
	is($node->kvctl('checkpoint')->{code}, 0, 'the leases are in a table');
	kill 'CONT', $reaper;
	ok(poll_until(sub { $node->kvctl('stats')->{out} =~ /^leases\.open\s+1$/m },
		60, 'a lease to end'), 'the short one ends');
	is($node->stop, 0, 'the node has run until now');
};

done_testing;
