#!/usr/bin/perl
#
# disk.t - kvctl disk and the console show what fills a real volume, who keeps log, and what gives way next.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP qw(decode_json);
use List::Util qw(sum);
use Kvd::Browser;
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Test;
use Kvd::Volume;

use constant MB => 1 << 20;

Kvd::Volume->or_skip;
my $cluster = Kvd::Cluster->new(proxy => 0, settings => { disk_reserve => '32MB', memtable_flush_size => '2MB',
	wal_keep => 0, wal_keep_max => '32MB', history_retention => 0 });
my %volume = map { $_->name => Kvd::Volume->new($_->dir, 128) } $cluster->nodes;
$cluster->start;
my ($node, $absent) = ($cluster->wait_leader, $cluster->followers);
my $volume = $volume{ $node->name };
my $page = Kvd::Browser->missing ? undef : Kvd::Browser->new(width => 360, dark => 1);

sub rows { return map { decode_json($_) } split /\n/, $node->kvctl(qw(--format json disk), @_)->{out} }
sub parts { return map { ($_->{name} => $_->{bytes}) } grep { $_->{kind} eq 'part' } rows() }

sub says
{
	my ($pattern, $name) = @_;
	my $text;
	eval { poll_until(sub { ($text = $node->kvctl(qw(--format table disk))->{out}) =~ $pattern }, 60) };
	return like($text, $pattern, $name);
}

sub page_shows
{
	my ($selector, $pattern) = @_;
	SKIP: {
		skip(Kvd::Browser->missing, 2) if !$page;
		$page->visit('http://localhost:' . $node->port . '/');
		$page->shows($selector, $pattern, '... also in the console');
		ok($page->run('document.documentElement.scrollWidth <= 360'), '... which fits a phone');
	}
	return;
}

says(qr/\ADisk space is ample: .*^Writers are not slowed\.\nkvctl usage /ms, 'a new node has ample space');
page_shows('#disk-level', qr/\ADisk space is ample/);
is(join(' ', sort map {"$_->{node} $_->{name}"} grep { $_->{kind} eq 'volume' } rows('--all')),
	'n1 ample n2 ample n3 ample', '--all shows each node');
like($node->kvctl(qw(--format table disk --all))->{out}, qr/\A--- n1\n.*\n\n--- n2\n/s, '... under its name');

$cluster->kill9($absent);
my $name = $absent->name;
Kvd::Redis->new($node->port)->ask(map { [ SET => "k$_" => pack 'N*', map { rand 2**32 } 1 .. 25_000 ] } 1 .. 40);
is($node->kvctl(qw(checkpoint --timeout 60s))->{code}, 0, '4 MB are written while a member is away');
says(qr/^log for an absent member +\| $name +\| \d\.\d MB +\| wal_keep_max +\| next\n.*next gives up the log for an/ms,
	'it is named, and gives way next');
page_shows('#disk-kept', qr/log for an absent member: $name [\d.]+ MB wal_keep_max, gives way next/);
my %part;
poll_until(sub { %part = parts(); $part{data} > 3 * MB && $part{log} > 3 * MB }, 60, 'the data and its log');
is(sum(values %part), 128 * MB, 'the parts add up to the volume');
my $r = $node->kvctl(qw(disk --all));
like("$r->{code} $r->{err}", qr/\A3 kvctl: disk: $name: /, '--all fails for a node that is down');
is(scalar(() = $r->{out} =~ /\tvolume\t/g), 2, '... and shows the others');

# Both nodes fill up, so that neither hands the lead to the other.
my @left = map { $volume{ $_->name } } $cluster->running;
$cluster->wait_for(sub {
	$_->leave_free(20 * MB) for @left;
	return !grep { !$cluster->stats($_)->{'space.full'} } $cluster->running;
}, 60, 'full disks');
says(qr/\AThe disk is full: writes are refused/, 'a full disk');
page_shows('#disk-level', qr/\AThe disk is full/);
%part = parts();
is(sum(values %part), 128 * MB, 'the parts still add up');
cmp_ok($part{other_files}, '>', 40 * MB, '... and show the file that fills it');
like($node->kvctl('doctor')->{out}, qr/\bspace\b.*kvctl disk/, 'the doctor points to the command');
ok(poll_until(sub { $node->kvctl(qw(put k v))->{err} =~ /kvctl disk/ }, 60, 'a refusal'), '... and so does a refusal');

if ($page) {
	is_deeply([ $page->complaints ], [], 'the page has met no error');
	$page->quit;
}
$cluster->no_crashes;
$cluster->stop_node($_, 'immediate') for $cluster->running;
done_testing;
