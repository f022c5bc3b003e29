#!/usr/bin/perl
#
# start_lines.t - the log names the version, the address, and how the last run has ended.
#
# Why so: with log_file, an operator never sees the standard output.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;

my $file = test_dir() . '/server.log';
my $node = Kvd::Test->new('main')->init(log_file => $file);

sub log_of_start
{
	unlink $file;
	$node->start;
	return slurp($file);
}

my ($version) = run_command(kvd_bin('kvd'), '--version')->{out} =~ /([\d.]+)/;
my $log = log_of_start();
like($log, qr/starting kvd \Q$version\E, .*accepting clients on 127\.0\.0\.1, port ${\ $node->port}$/ms, 'a start');
unlike($log, qr/last run/, 'a new directory has had no run');
$node->kill9('postmaster');
like(log_of_start(), qr/the last run did not stop in order: it was killed/, 'after a kill');
$node->stop('immediate');
like(log_of_start(), qr/the last run did not stop in order: .*immediate stop/, 'after an immediate stop');
$node->stop;
like(log_of_start(), qr/the last run stopped in order/, 'after a stop');
$node->stop;

my $tree = "$FindBin::Bin/../..";
like(slurp("$tree/doc/install.md"), qr/^\| [^|]*`$_`/m, "doc/install.md lists the process $_")
	for slurp("$tree/src/postmaster/launch.c") =~ /\[PROC_\w+\] = \{ "(\w+)"/g;
done_testing;
