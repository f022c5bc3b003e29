#!/usr/bin/perl
#
# one_member.t - a node that has a peer port and no other member passes a drill.
#
# Why so: without a peer port a backend hashes the contents. With one the checker does, as in any cluster.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Backup;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main');
$node->start(args => [ '--cluster-init', '-p', keep_port(), '-c', 'peer_port=' . keep_port() ]);
is($node->kvctl(qw(put a 1))->{code}, 0, 'a key');

like($node->kvctl(qw(cluster check))->{out}, qr/1 of 1 nodes hold the same \d+ entries, hash [0-9a-f]{16}/,
	'the check tells the hash');
my $backups = Kvd::Backup->new('repo');
my $r = $node->kvctl('backup', $backups->dir, '--drill', test_dir() . '/drill');
is("$r->{code} $r->{err}", '0 ', 'the drill passes');
like($r->{out}, qr/^[0-9a-f]{16}$/m, '... and has compared the contents');
$node->stop;
done_testing();
