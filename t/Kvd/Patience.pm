package Kvd::Patience;

=head1 NAME

Kvd::Patience - the one factor for all timeouts that are not under test

=head1 DESCRIPTION

C<scaled_timeout(SECONDS)> multiplies by C<KVD_PATIENCE> of the environment (1). Suites get it from L<Kvd::Test>, whose
waits apply it by themselves, as the clients do.

=cut

use strict;
use warnings;
use Exporter 'import';

our @EXPORT = qw(scaled_timeout);

my $factor = $ENV{KVD_PATIENCE} // 1;
$factor =~ /\A[1-9]\d*\z/ or die "KVD_PATIENCE is \"$factor\": give a whole number, at least 1\n";

sub scaled_timeout { my ($seconds) = @_; return $seconds * $factor }

1;
