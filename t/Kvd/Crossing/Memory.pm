package Kvd::Crossing::Memory;

# Runs a step whose few bytes ask for hundreds of megabytes, and watches the memory of all backends of the site.

use strict;
use warnings;
use List::Util qw(max);
use Kvd::Test;
use Kvd::Crossing::Rules;
use Kvd::Crossing::Visit;

use constant {
	VALUE_BYTES => 4 << 20,
	BOUND_MB => 220, # the answers of a transaction may take 128 MB; a step asks for 320 MB
};

# The most memory that a process has had for itself, in MB. It is 0 if the process has gone.
sub peak_mb
{
	my ($pid) = @_;
	my %kb = (eval { slurp("/proc/$pid/status") } // '') =~ /^(VmHWM|RssShmem|RssFile):\s*(\d+)/mg;
	return keys %kb == 3 ? ($kb{VmHWM} - $kb{RssShmem} - $kb{RssFile}) >> 10 : 0;
}

sub backends { my ($site) = @_; return map { @{ $_->children->{backend} || [] } } $site->nodes }

sub run
{
	my ($world, $step) = @_;
	my $site = $world->{sites}{ $step->{way}{site} };
	$site->contents->ask([ 'SELECT', 0 ], [ 'SET', $step->{key}, 'x' x VALUE_BYTES ]);
	my %before = map { ($_ => peak_mb($_)) } backends($site);
	my $wire = Kvd::Crossing::Visit::connect_to($site, $step->{way}, $step, tls => $step->{tls}, brief => 1);
	$wire->post(@{ $step->{requests} })->wait_answers;
	my $peak = max 0, map { my $mb = peak_mb($_); $mb > ($before{$_} // 0) ? $mb : () } backends($site);
	$wire->finish;
	$site->contents->ask([ 'DEL', $step->{key} ]);
	my $is_sanitized = kvd_bin('kvd') =~ /address|thread/; # sanitizers keep freed memory
	return (Kvd::Crossing::Rules::one_answer_each($step, { wire => $wire, outcomes => [] }),
		$peak <= BOUND_MB || $is_sanitized ? () : { rule => 'the memory of a backend is bounded', got => "$peak MB",
			request => $step->{requests}[0], wanted => 'at most ' . BOUND_MB . ' MB' });
}

1;
