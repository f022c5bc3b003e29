package Kvd::Failovers::Proof;

=head1 NAME

Kvd::Failovers::Proof - takes L<Kvd::Failovers::Clients> through the faults of L<Kvd::Failovers>

=head1 DESCRIPTION

C<prove_exactly_once(sharded =E<gt> 0)> makes each fault once. These variables change that:

  KVD_FAILOVERS=N       N faults; 0 tries the clients alone. KVD_SOAK=1 means 200
  KVD_FAULTS=PATTERN    only the faults whose names match
  KVD_CLIENTS=PATTERN   only the clients whose names match; the subscriber needs the publisher

=cut

use strict;
use warnings;
use Exporter 'import';
use List::Util qw(shuffle);
use Test::More;
use Kvd::Failovers;
use Kvd::Failovers::Clients;
use Kvd::Production;
use Kvd::Test;

our @EXPORT = qw(prove_exactly_once);

use constant { ELECTION_MS => 600, FAILED_FAULTS_MAX => 10 };

sub chosen_faults
{
	my @sorts = grep { $_ =~ ($ENV{KVD_FAULTS} // '.') } Kvd::Failovers->faults
		or die "no fault matches KVD_FAULTS\n";
	my $count = $ENV{KVD_FAILOVERS} // ($ENV{KVD_SOAK} ? 200 : @sorts);
	my @faults = @sorts;
	push @faults, shuffle @sorts while @faults < $count;
	return @faults[ 0 .. $count - 1 ];
}

sub check_answers
{
	my ($clients, $when) = @_;
	$clients->wait_progress;
	my @failures = $clients->new_failures;
	return ok(!@failures, "$when: each answer is right") || diag join "\n", @failures;
}

sub prove_exactly_once
{
	my (%o) = @_;
	Kvd::Production->or_skip;
	seed();
	local $SIG{PIPE} = 'IGNORE';
	my @faults = chosen_faults();
	my $site = Kvd::Failovers->start(%o, election => ELECTION_MS);
	my $clients = Kvd::Failovers::Clients->start($site, $ENV{KVD_CLIENTS});
	check_answers($clients, 'without a fault');
	my $failed = 0;
	for my $fault (@faults) {
		my $began = Kvd::Test::now();
		eval { $site->inflict($fault, sub { $clients->at_entry->wait_progress }); 1 } or die "$fault: $@";
		last if !check_answers($clients, $fault) && ++$failed == FAILED_FAULTS_MAX;
		note sprintf '... after %.1f s', Kvd::Test::now() - $began;
	}
	check_answers($clients, 'afterwards');
	if (@faults >= (() = Kvd::Failovers->faults) && !$ENV{KVD_FAULTS} && !$ENV{KVD_CLIENTS}) {
		my %count = map { ($_ => $site->outcomes($_)) } qw(found repeated unknown);
		ok($count{$_}, "the entry counts outcomes as $_") and note $count{$_} for qw(found repeated);
		is($count{unknown}, 0, '... and none as unknown');
	}
	$clients->stop;
	note 'steps: ', $clients->summary;
	return $site->stop;
}

1;
