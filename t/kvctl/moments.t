#!/usr/bin/perl
#
# moments.t - what a restore does with the ID of a backup as its time, and with an hour that occurs twice.
#
# Why so: test_timepoint.c has the spellings. Only the program shows that an ID finds its backup, and that a person is
# asked. The repeated hour lies before the backup, so the refusal shows which of the two moments was taken.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Terminal;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init->start;
my $folder = test_dir() . '/folder';
$node->client->put('k', 'first');
is($node->kvctl('backup', $folder)->{code}, 0, 'a backup');
my ($id) = map {m{(\d{8}T\d{6}Z)\z}} glob "$folder/backups/*";
$node->client->put('k', 'second');
is($node->kvctl('backup', $folder)->{code}, 0, 'a newer one');
$node->stop;

my $copy = Kvd::Test->new('copy');
my $r = run_command(kvd_bin('kvd'), '-D', $copy->dir, '--restore', $folder, '--time', $id);
is($r->{code}, 0, 'the ID of a backup is a time') or diag $r->{err};
$copy->append_conf(%Kvd::Test::SMALL);
is($copy->start->client->get('k')->{value}, 'first', '... and means that backup');
$copy->stop;

$ENV{TZ} = 'CET-1CEST,M3.5.0,M10.5.0/3';
my @restore = (kvd_bin('kvd'), '-D', test_dir() . '/none', '--restore', $folder, '--time', '2020-10-25 02:30');
my $refused = qr/(?:\.000)? (CES?T) cannot be restored/;
$r = run_command(@restore);
like($r->{err}, qr/the clocks show 2020-10-25 02:30 twice: write/, 'a script is refused in a repeated hour');
unlike($r->{err}, $refused, '... and gets neither moment');
SKIP: {
	skip 'no pseudo terminal', 3 if !has_terminal();
	is((on_terminal({ answer => "1\n" }, @restore)->{screen} =~ $refused)[0], 'CEST', 'a person chooses the earlier');
	is((on_terminal({ answer => "2\n" }, @restore)->{screen} =~ $refused)[0], 'CET', '... or the later');
	like(on_terminal({ answer => "\n" }, @restore)->{screen}, qr/no time was chosen/, '... or neither');
}

done_testing();
