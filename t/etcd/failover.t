#!/usr/bin/perl
#
# failover.t - transactions and watches of etcd's API while nodes are killed and cut off.
#
# Why so: a lost event or a write that is done twice shows only when a leader fails at the wrong moment. So writers
# count up by compare-and-swap through random nodes, and a watcher resumes at random nodes. Its events are the history
# against which all answers are checked. KVD_STEPS sets the number of faults.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use POSIX ();
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::Test;

use constant { WRITERS => 3, WRITES_PER_FAULT => 25 };

my $seed = seed();
my $faults = $ENV{KVD_STEPS} // ($ENV{KVD_SOAK} ? 200 : 6);
my $dir = test_dir();
my $cluster = Kvd::Cluster->new(nodes => 3, election => 500)->start;
$cluster->wait_leader;
wait_for_etcd_api($cluster->nodes);
my @ports = map { $_->port } $cluster->nodes;
$SIG{PIPE} = 'IGNORE';

sub any_node { return Kvd::Etcd->new($ports[ rand @ports ], grpc => has_grpc() && rand() < 0.5) }
sub lines { return -e "$dir/$_[0]" ? map { [split] } slurp("$dir/$_[0]") =~ /(.*)\n/g : () }
sub note_line { open my $out, '>>', "$dir/" . shift or die "cannot write: $!\n"; syswrite $out, "@_\n"; return }

# Runs $work again and again in a child, until the file "stop" exists or its parent has gone.
sub client
{
	my ($number, $work) = @_;
	my $parent = $$;
	my $pid = fork() // die "cannot fork: $!\n";
	return $pid if $pid;
	srand $seed + $number;
	eval { $work->(); 1 } or select undef, undef, undef, 0.02 until -e "$dir/stop" || getppid() != $parent;
	POSIX::_exit(0);
}

# A read must show each write that was answered before it began.
sub count_up
{
	my $e = any_node();
	my $known = -s "$dir/answered" ? (slurp("$dir/answered") =~ /(\d+) \d+\n[^\n]*\z/)[0] // 0 : 0;
	my $kv = $e->range(rand() < 0.5 ? (key => 'n/count') : prefix('n/count'))->{kvs}[0];
	note_line('stale', "$kv->{value} after $known") if $kv->{value} < $known;
	my $next = $kv->{value} + 1;
	my $r = $e->must('kv/txn', { compare => [ { key => 'n/count', target => 'MOD',
		mod_revision => $kv->{mod_revision} } ],
		success => [ map { +{ request_put => { key => $_, value => $next } } } 'n/count', 'n/of/' . $next % 7 ] });
	note_line('answered', $next, $r->{header}{revision}) if $r->{succeeded};
	return;
}

my $first = Kvd::Etcd->new($ports[0])->put('n/count', 0);
my $delivered = $first;

sub follow
{
	my $w = any_node()->watch(prefix('n/'), start_revision => $delivered + 1, prev_kv => \1);
	for (1 .. 20) {
		my $m = $w->next;
		last if defined $m->{code} || $m->{canceled};
		note_line('events', @{ $_->{kv} }{qw(key value mod_revision)}, $_->{prev_kv}{value} // 0) for @{ $m->{events} };
		$delivered = $m->{header}{revision};
		last if grep { $_->{kv}{key} eq 'n/end' } @{ $m->{events} };
	}
	$w->cancel;
	POSIX::_exit(0) if grep { $_->[0] eq 'n/end' } lines('events');
	return;
}

sub some_writes
{
	my $wanted = WRITES_PER_FAULT + (() = lines('answered'));
	return poll_until(sub { (() = lines('answered')) >= $wanted }, 120, 'writes');
}

my @writers = map { client($_, \&count_up) } 1 .. WRITERS;
my $watcher = client(0, \&follow);
for my $fault (1 .. $faults) {
	some_writes();
	my $node = $fault % 3 ? $cluster->wait_leader : ($cluster->nodes)[ rand 3 ];
	$fault % 2 ? $cluster->kill9($node) : $cluster->isolate($node);
	$cluster->wait_leader(not => [$node]);
	$fault % 2 ? $cluster->start_node($node) : $cluster->heal;
}
some_writes();
my $end = poll_until(sub { eval { Kvd::Etcd->new($cluster->wait_leader->port)->put('n/end', 0) } }, 60,
	'the last write');
waitpid $watcher, 0;
spew("$dir/stop", '');
waitpid $_, 0 for @writers;

my @events = grep { $_->[2] <= $end } lines('events');
my @counts = grep { $_->[0] eq 'n/count' } @events;
my %revision = map { @$_[ 1, 2 ] } @counts;
is_deeply([ map {"$_->[3] $_->[1]"} @counts ], [ map { $_ - 1 . " $_" } 1 .. @counts ],
	'the watcher has each increment once, in order');
is_deeply([ map { $_->[2] } grep { $_->[0] =~ m{/of/} } @events ], [ map { $_->[2] } @counts ],
	'... with the other key of its transaction');
is_deeply([ grep { $_->[1] < $end && ($revision{ $_->[0] } // 0) != $_->[1] } lines('answered') ], [],
	'each success is the write of its value, at its revision');
is_deeply([ lines('stale') ], [], 'no read has missed an answered write');
my %copy = map { @$_[ 0, 1 ] } @events;
for my $node ($cluster->nodes) {
	my $r = poll_until(sub { eval { Kvd::Etcd->new($node->port)->range(prefix('n/'), revision => $end) } }, 60,
		'a read');
	is_deeply({ map { @$_{qw(key value)} } @{ $r->{kvs} } }, \%copy,
		"the watcher's copy is what " . $node->name . ' has at that revision');
}
$cluster->wait_same;
done_testing;
