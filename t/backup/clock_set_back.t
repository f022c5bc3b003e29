#!/usr/bin/perl
#
# clock_set_back.t - after the server's clock was set back, --list names only times that can be restored.
#
# Why so: the list does not read all of the log, as a restore does, so the two turn log time into wall time apart.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Time::HiRes qw(time);
use Time::Local qw(timegm);
use Kvd::Test;
use Kvd::Backup;
use Kvd::Clocks;

plan skip_all => 'the hook for clocks needs Linux' if $^O ne 'linux';
$ENV{TZ} = 'UTC';
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $clocks = Kvd::Clocks->new;
$clocks->wrong('main', 3600);
my $node = Kvd::Test->new('main')->init->start(under => [ $clocks->under('main') ]);
my ($archived, $plain) = map { Kvd::Backup->new($_) } qw(archived plain);

sub must { my $r = $node->kvctl(@_); die "kvctl @_: $r->{err}" if $r->{code} != 0; return $r->{out} }

# Restores both ends of each period, and gives the last end in seconds.
sub listed_end
{
	my ($repo, $what) = @_;
	my @times = must('backup', $repo->dir, qw(--list --format table)) =~ /from (.*) to (.*) can be restored/g;
	is($repo->restore('--time', $_)->{err}, '', "$what: $_ is restored") for @times;
	my ($year, $month, $day, $hour, $minute, $second) = $times[-1] =~ /(\d+)/g;
	return timegm($second, $minute, $hour, $day, $month - 1, $year);
}

must(qw(put k before));
must('backup', $_->dir) for $archived, $plain;
$clocks->wrong('main', 0);
poll_until(sub { must(qw(put k after)); abs($node->client->stats->{'clock.offset_ms'}) > 3e6 }, 60, 'the correction');
must('archive', $archived->dir, '--once');
listed_end($archived, 'before a new backup');

must('checkpoint');
my $began = int time;
must('backup', $_->dir) for $archived, $plain;
must(qw(put k last));
must('archive', $archived->dir, '--once');
for ([ $archived, 'with an archive' ], [ $plain, 'without one' ]) {
	my $end = listed_end(@$_);
	ok($end >= $began && $end <= time, '... and the list ends at the right time');
}
$node->stop;
done_testing();
