#!/usr/bin/perl
#
# plain_text.t - a node that does not encrypt what it says to other nodes logs that at each start.
#
# Why so: nothing else shows it, since such a cluster works. t/install/build.t has the build without TLS.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Tls;

my $missing = tls_missing();
plan skip_all => $missing if defined $missing;

my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret);
my $node = Kvd::Test->new('main')->init;
my $peers = 'peer_port=' . keep_port();

sub start_with
{
	my (@settings) = @_;
	my $from = $node->log_size;
	$node->start(args => [ map { ('-c', $_) } @settings ])->stop;
	return $node->log($from);
}

unlike(start_with(), qr/plain text/, 'a single server has no other nodes');
unlike(start_with($peers, "peer_secret_file=$secret"), qr/plain text/, 'nodes with a secret encrypt');
like(start_with($peers, "peer_secret_file=$secret", 'peer_tls=off'), qr/WARNING: .*in plain text: peer_tls is off/,
	'... unless that is turned off');
like(start_with($peers), qr/LOG: .*in plain text: it has no peer_secret_file/, 'without a secret, on one machine');

done_testing();
