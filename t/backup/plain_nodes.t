#!/usr/bin/perl
#
# plain_nodes.t - a backup by the cluster's secret says how to reach nodes that do not encrypt.
#
# Why so: with --secret-file kvctl cannot read the node's setting peer_tls, as it does with -D.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Backup;
use Kvd::Release;
use Kvd::Tls;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret);
my $node = Kvd::Test->new('main')->init(peer_secret_file => $secret, peer_tls => 'off')->start;
my $backups = Kvd::Backup->new('repo');

for my $job (['backup'], [ 'archive', '--once' ]) {
	my @command = (@$job, $backups->dir, '--secret-file', $secret);
	$node->kvctl(qw(incr n));
	my $r = $node->kvctl(@command);
	SKIP: {
		skip 'this build has no TLS', 1 if defined Kvd::Tls::tls_missing();
		like("$r->{code} $r->{err}", qr/\A3 .*KVD_PEER_TLS=off/, "$job->[0] names the setting");
	}
	local $ENV{KVD_PEER_TLS} = 'off';
	$r = $node->kvctl(@command);
	is("$r->{code} $r->{err}", '0 ', '... and works with it');
}
my $restored = $backups->restore->{node}->start;
is($restored->kvctl(qw(get n))->{out}, 2, 'both are restored');
$_->stop for $node, $restored;

SKIP: {
	my ($programs, $why) = release_programs('9151a58');
	skip $why, 1 if !defined $programs;
	my $old = do {
		local $ENV{KVD_BIN} = $programs;
		Kvd::Test->new('old')->init(peer_secret_file => $secret, peer_tls => 'off')->start;
	};
	local $ENV{KVD_PEER_TLS} = 'off';
	my $r = $old->kvctl('backup', test_dir() . '/of-old', '--secret-file', $secret);
	is("$r->{code} $r->{err}", '0 ', 'the secret works with a node of an older release, too');
	$old->stop;
}
done_testing();
