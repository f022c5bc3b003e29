#!/usr/bin/perl
#
# partial_output.t - output that leaves out elements or TTLs says so, and load does not store a summary as a value.
#
# Why so: people undo a deletion with "scan --at | load". Scripts list keys with scan, so its rows and its exit code
# stay as they are.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init->start;
$node->kvctl(qw(redis HSET app:h a 1));
$node->kvctl(qw(redis HSET app:h b 2));
$node->kvctl(qw(redis RPUSH app:l x));
chomp(my $version = $node->kvctl(qw(put app:s v --ttl 1h))->{out});

my $elements = qr/\A[^\n]*warning: key "app:h": it is a hash.*dump --json.*\n\z/;
for my $case (
	[ 'scan app:', $elements ],
	[ '--format csv scan app:', $elements ],
	[ '--format raw scan app:', $elements ],
	[ 'history app:h', $elements ],
	[ 'watch app:h --initial --count 1', $elements ],
	[ '-q watch app:h --initial --count 1 -- true', $elements ],
	[ 'get app:h', qr/it is a hash.*put would store/ ],
	[ "scan app:s --at $version", qr/TTLs.*--with-version/ ],
	map { [ $_, qr/\A\z/ ] } 'scan app: --keys', '--format json scan app:', '--format table scan app:', 'scan app:s',
	'--format tsv get app:h', 'dump --json --prefix app:',
	)
{
	my $r = $node->kvctl(split / /, $case->[0]);
	ok($r->{code} == 0 && $r->{err} =~ $case->[1], $case->[0]) or diag "$r->{code} $r->{err}";
}

$node->kvctl(qw(redis FLUSHALL));
my %saved = map { ($_ => $node->kvctl('--format', $_, qw(scan app: --at), $version)->{out}) } qw(tsv csv);
is($saved{tsv}, "app:h\t(hash, 2)\napp:l\t(list, 1)\napp:s\tv\n", 'the rows name the collections');
for my $load ([ $saved{tsv} ], [ $saved{csv}, '--csv' ]) {
	my ($text, @options) = @$load;
	my $r = $node->kvctl({ stdin => $text }, 'load', @options);
	like("$r->{code} $r->{err}", qr/\A2 .*in place of a collection/, "load @options refuses a summary");
	is($node->kvctl('count')->{out}, "0\n", '... and does not store it');
}
for my $load ([ $saved{tsv}, '--tsv' ], [ $saved{csv}, qw(--value value) ]) {
	my ($text, @options) = @$load;
	my $r = $node->kvctl({ stdin => $text }, 'load', @options);
	is("$r->{code} $r->{err}", '0 ', "load @options takes it");
}
for my $options ([], ['--csv']) {
	my $dump = $node->kvctl('dump', @$options)->{out};
	$node->kvctl(qw(redis FLUSHALL));
	$node->kvctl({ stdin => $dump }, 'load', @$options);
	is($node->kvctl(qw(get app:h))->{out}, '(hash, 2)', "a string of that form survives dump @$options and load");
}
$node->stop;
done_testing();
