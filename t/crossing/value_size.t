#!/usr/bin/perl
#
# value_size.t - no command of any protocol stores a value or an element above max_value_size.
#
# Why so: each protocol checks the size when it parses a request, so a new command can forget it. The commands are
# drawn as in crossing.t, but every value is too large.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Crossing::Data;
use Kvd::Crossing::Draw;
use Kvd::Crossing::Identities;
use Kvd::Crossing::Protocols;
use Kvd::Crossing::Setup;
use Kvd::Crossing::Visit;
use Kvd::Crossing::Ways;

use constant { MAX_BYTES => 2000, REQUESTS => 10, SEED => 1 };

$ENV{HOME} = test_dir(); # kvctl must not find a ~/.kvpass
$SIG{PIPE} = 'IGNORE';
my $settings = { %{ Kvd::Crossing::Setup::common_settings() }, max_value_size => MAX_BYTES . 'B' };
my $site = Kvd::Crossing::Setup::single($settings, 'single')->settle;
my %step = (way => $Kvd::Crossing::Ways::PLAINEST, identity => Kvd::Crossing::Identities::named('administrator'),
	wrapping => {}, choice => 0);

# The names of the commands that store this value. The keys are read after each request, before the next can delete it.
sub storing
{
	my ($protocol, $value) = @_;
	local $Kvd::Crossing::Data::ONLY_VALUE = $value;
	return grep {
		Kvd::Crossing::Draw::start(SEED . " $_");
		my $name = $_;
		grep {
			my $step = { %step, protocol => $protocol, requests => [ $protocol->greeting, $_ ] };
			Kvd::Crossing::Data::prepare_step($step);
			my $contents = Kvd::Crossing::Visit::crossed($site, $step)->{contents};
			index(Kvd::Crossing::Contents::describe($contents, keys %$contents), $value) >= 0;
		} grep { $_->{writes} } map { $protocol->draw($name) } 1 .. REQUESTS;
	} $protocol->keyed;
}

my %seen;
for my $protocol (grep { !$seen{ $_->{family} }++ } Kvd::Crossing::Protocols::all($site)) {
	my @storing = storing($protocol, 'x' x MAX_BYTES);
	ok(scalar @storing, "$protocol->{name}: values of the full size are stored") and note "@storing";
	is(join(' ', storing($protocol, 'x' x (MAX_BYTES + 1))), '', '... and no larger one');
}
is($_->stop, 0, 'stops') for $site->nodes;
done_testing;
