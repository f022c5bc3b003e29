#!/usr/bin/perl
#
# restored_port.t - the command that kvd --restore prints starts the server on the port that was asked for.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;

my ($dir, $port) = (test_dir(), keep_port());
my $node = Kvd::Test->new('main')->init->start;
$node->kvctl(qw(put k v));
is($node->kvctl('backup', "$dir/backups")->{code}, 0, 'a backup');
like($node->kvctl('help', $_)->{out}, qr/\[-p PORT\]/, "help $_ names -p") for qw(start restart);
$node->stop;

sub restore { return run_command(kvd_bin('kvd'), '--restore', "$dir/backups", '-D', @_)->{out} }
like(restore("$dir/with", '-p', $port), qr{kvctl start -D \S+/with -p $port  # }, 'the start has the port');
like(restore("$dir/without"), qr{kvctl start -D \S+/without\n}, '... only if one was given');
done_testing;
