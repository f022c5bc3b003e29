#!/usr/bin/perl
#
# not_damage.t - --verify does not call a sound file damaged because it cannot read it.
#
# Why so: it tells the operator to remove damaged files.
#
use strict;
use warnings;
use Test::More;
use Digest::SHA qw(sha256_hex);
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;

my $node = Kvd::Test->new('main')->init->start;
my $folder = test_dir() . '/backups';
$node->client->put('a', 1);
$node->client->checkpoint;
is($node->kvctl('backup', $folder)->{code}, 0, 'a backup');
is($node->stop, 0, 'stops');

sub fails_with
{
	my ($wanted, $name, @under) = @_;
	my $r = run_command(@under, kvd_bin('kvctl'), 'backup', $folder, '--verify');
	is($r->{code}, 2, $name);
	like($r->{err}, $wanted, '... the message says why');
	return unlike("$r->{out}$r->{err}", qr/Remove/, '... and does not ask to remove it');
}

SKIP: {
	my @under = $> == 0 ? ('setpriv', '--bounding-set=-dac_override,-dac_read_search', '--inh-caps=-all') : ();
	my ($table) = glob "$folder/files/*.kvt";
	chmod 0, $table;
	my $is_refused = run_command('env', @under, 'sh', '-c', '! cat "$0"', $table)->{code} == 0;
	skip 'this user can read every file', 3 if !$is_refused;
	fails_with(qr/Permission denied/, 'a file that this user may not read', @under);
}
chmod 0600, glob "$folder/files/*.kvt";

my ($path) = glob "$folder/backups/*/BACKUP";
my $text = slurp($path) =~ s/^sum\t.*\n//mr =~ s/\A(\D+)\d+/${1}99/r;
spew($path, $text . "sum\t" . sha256_hex($text) . "\n");
fails_with(qr/format 99.*use a newer one/, 'a backup of a newer release');

done_testing;
