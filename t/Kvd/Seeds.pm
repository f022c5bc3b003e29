package Kvd::Seeds;

=head1 NAME

Kvd::Seeds - the fixed seeds of the suites, from the file F<t/seeds>

=head1 DESCRIPTION

C<rows> returns a hash for each row, with C<suite>, its C<path>, C<seed> and C<variables>. C<usual> is set if the suite
uses this row by itself. C<usual_seed(PATH)> is the seed of such a row, or 1.

=cut

use strict;
use warnings;
use Cwd qw(abs_path);
use File::Basename qw(dirname);

my $root = abs_path(dirname(__FILE__) . '/../..');

sub rows
{
	open my $in, '<', "$root/t/seeds" or die "cannot read $root/t/seeds: $!\n";
	my %has_usual;
	return map {
		my ($suite, $seed, @variables) = split;
		+{ suite => $suite, path => "$root/$suite", seed => $seed, variables => \@variables,
			usual => !@variables && !$has_usual{$suite}++ };
	} grep { /\S/ && !/\A#/ } <$in>;
}

sub usual_seed
{
	my $path = abs_path($_[0]) // '';
	my ($row) = grep { $_->{usual} && $_->{path} eq $path } rows();
	return $row ? $row->{seed} : 1;
}

1;
