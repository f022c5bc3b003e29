package Kvd::Preload;

=head1 NAME

Kvd::Preload - run a program with one function of the C library replaced

=head1 SYNOPSIS

  use Kvd::Preload;
  run_command(preload('failing_fork'), kvd_bin('kvctl'), ...);

=head1 DESCRIPTION

C<preload(NAME)> compiles F<src/test/preload/NAME.c> and returns the start of a command that loads it. More
variables of the environment may follow, then the program or another such start. It needs Linux.

=cut

use strict;
use warnings;
use Exporter 'import';
use File::Basename qw(dirname);
use Kvd::Test;

our @EXPORT = qw(preload);

sub preload
{
	my ($name) = @_;
	my $library = test_dir() . "/$name.so";
	my $source = dirname(__FILE__) . "/../../src/test/preload/$name.c";
	my $r = run_command('cc', '-shared', '-fPIC', '-o', $library, $source, '-ldl');
	die "cannot compile $name.c: $r->{err}" if $r->{code} != 0;
	return ('sh', '-c', 'exec env LD_PRELOAD="$0${LD_PRELOAD:+:$LD_PRELOAD}" "$@"', $library,
		'ASAN_OPTIONS=' . ($ENV{ASAN_OPTIONS} // '') . ':verify_asan_link_order=0');
}

1;
