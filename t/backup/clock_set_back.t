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

my $WARNING = qr/\Akvd: warning: the server's clocks were set later.*\n/;

sub must { my $r = $node->kvctl(@_); die "kvctl @_: $r->{err}" if $r->{code} != 0; return $r->{out} }

# Restores both ends of each period, and gives the last end in seconds.
sub listed_end
{
	my ($repo, $what) = @_;
	my @times = must('backup', $repo->dir, qw(--list --format table)) =~ /from (.*) to (.*) can be restored/g;
	is($repo->restore('--time', $_)->{err} =~ s/$WARNING//r, '', "$what: $_ is restored") for @times;
	my ($year, $month, $day, $hour, $minute, $second) = $times[-1] =~ /(\d+)/g;
	return timegm($second, $minute, $hour, $day, $month - 1, $year);
}

# A new offset is in force a moment before it is in the log.
sub archive_steps
{
	my ($steps) = @_;
	return poll_until(sub {
		must('archive', $archived->dir, '--once');
		$steps <= map { slurp($_) =~ /clock_offset/g } glob $archived->dir . '/log/*.kvl';
	}, 60, 'the step in the archive');
}

must(qw(put k before));
must('backup', $_->dir) for $archived, $plain;
my $before = time;
$clocks->wrong('main', 0);
poll_until(sub { must(qw(put k after)); abs($node->client->stats->{'clock.offset_ms'}) > 3e6 }, 60, 'the correction');
archive_steps(1);
like($node->kvctl(qw(get k --at), sprintf '@%.3f', $before)->{err}, qr/ambiguous, because the clocks were set back/,
	'--at refuses a time before the step');
like($archived->restore('--time', sprintf '@%.3f', $before + 3600)->{err}, $WARNING, '--time warns of it');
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

sub read_now { return $node->kvctl(qw(get k --at), sprintf '@%.3f', $clocks->now + $_[0]) }
$clocks->jump(100);
is(read_now(-50)->{out}, 'last', '--at takes a time after the step');
$clocks->wrong('main', -90);
poll_until(sub { must(qw(put k again)); $node->client->stats->{'clock.offset_ms'} > 3_650_000 }, 60, 'another step');
archive_steps(2);
$clocks->jump(10);
like(read_now(-95)->{err}, qr/ambiguous/, '... unless the clock has shown it twice');

say_why('A restore refuses that time, too, and names both states.');
must(qw(put k end));
must('archive', $archived->dir, '--once');
my @twice = ('--time', sprintf '@%.3f', $clocks->now - 95);
for my $when ('in the archive', 'before a backup') {
	my $refused = $archived->restore(@twice);
	isnt($refused->{code}, 0, "a step $when: the time is refused");
	my @nodes = map { $archived->restore('--lsn', $_)->{node}->start } $refused->{err} =~ /--lsn (\d+)/g;
	is(join(' ', map { $_->kvctl(qw(get k))->{out} } @nodes), 'last again', '... and the advice works');
	$_->stop for @nodes;
	must('backup', $_->dir) for $archived, $plain;
}
like($plain->restore(@twice)->{err}, qr/ambiguous.*--lsn \d/, 'so it is without an archive');
$node->stop;
done_testing();
