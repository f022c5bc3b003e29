#!/usr/bin/perl
#
# peer_secret_change.t - a running cluster gets a secret, then another one, and no request fails; nothing but its
# file holds it.
#
# Why so: what needs a pause is put off for ever, and a secret that stands in a log or a core is none. Nodes are changed
# one at a time, while clients write; a restart in each state has all connections made anew in it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Memory;
use Kvd::Cluster;
use Kvd::Proto qw(:all);

seed();

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0)->start;
my $leader = $cluster->wait_leader;
my $journal = $cluster->journal('change', writers => 2, rate => 300, uri => 'timeout=60s');
$journal->wait_progress;

my $file = test_dir() . '/secret';
my @secret = map {
	my $r = run_command(kvd_bin('kvd'), '--make-secret', "$file.$_");
	die $r->{err} if $r->{code} != 0;
	slurp("$file.$_");
} 0, 1;

sub reload
{
	my ($node) = @_;
	my $mark = $node->log_size;
	$node->signal('HUP');
	$cluster->wait_for(sub { $node->log($mark) =~ /settings reloaded/ }, 30, 'a reload of ' . $node->name);
	unlike($node->log($mark), qr/stays as it was/, $node->name . ' takes it');
	return;
}

# On each node in turn, with clients at work.
sub everywhere
{
	my ($what, $change, $then) = @_;
	note $what;
	for my $node ($cluster->nodes) {
		$change->($node);
		reload($node);
		$journal->wait_progress;
	}
	$then->() if $then;
	my ($again) = $cluster->followers;
	$cluster->stop_node($again);
	$cluster->start_node($again);
	$cluster->wait_leader;
	$journal->wait_progress;
	return;
}

# What a stranger gets who says that it is this node.
sub stranger
{
	my ($node) = @_;
	my $c = $node->client;
	my $member = substr $c->call($CMD{HELLO}, hello_payload())->{payload}, 32, 24;
	return $c->call($NODE_CMD{SNAPSHOT_OPEN}, $member . "\0" x 8)->{status};
}

sub spew_secret
{
	my ($node, $text) = @_;
	my $path = $node->dir . '.secret';
	spew($path, $text);
	chmod 0600, $path;
	return $path;
}

my %conf = map { $_->name => slurp($_->dir . '/kvd.conf') } $cluster->nodes;
is(stranger($leader), 'OK', 'without a secret everybody gets tables');
everywhere('prefer', sub {
	my ($node) = @_;
	my $path = spew_secret($node, $secret[0]);
	spew($node->dir . '/kvd.conf', $conf{ $node->name } . "peer_secret_file = '$path'\npeer_auth = prefer\n");
});
is(stranger($leader), 'OK', 'peer_auth = prefer refuses nobody yet');
my $connected = $leader->log_size;
everywhere('require', sub {
	my ($node) = @_;
	spew($node->dir . '/kvd.conf', $conf{ $node->name } . "peer_secret_file = '" . $node->dir . ".secret'\n");
}, sub {
	$cluster->wait_for(sub { $leader->log($connected) =~ /connected to node/ }, 30, 'a connection with proofs');
	pass('a connection that was made without proofs ends, and is made anew');
});
is(stranger($_), 'FOREIGN', $_->name . ' gives a stranger nothing any more') for $cluster->nodes;

everywhere('both secrets', sub { spew_secret($_[0], $secret[0] . $secret[1]) });
everywhere('the new one first', sub { spew_secret($_[0], $secret[1] . $secret[0]) });
everywhere('the new one alone', sub { spew_secret($_[0], $secret[1]) });

my ($node) = $cluster->followers;
my $mark = $node->log_size;
spew_secret($node, 'lost');
$node->signal('HUP');
$cluster->wait_for(sub { $node->log($mark) =~ /the secret of the cluster stays as it was: .*line 1/ }, 30, 'a word');
is(stranger($node), 'FOREIGN', 'a damaged file opens nothing');
$journal->wait_progress;
spew_secret($node, $secret[1]);
reload($node);

# --- where it is not ------------------------------------------------------------------------------------

my @texts = map { my $hex = substr $_, 0, 64; ($hex, pack 'H*', $hex) } @secret;
SKIP: {
	my @found = map { in_core($_, @texts) } map { ($_->pid, Kvd::Cluster::all_pids($_)) } $cluster->nodes;
	skip 'the memory of processes cannot be read here', 2 if !@found || grep { !defined $_ } @found;
	is(scalar(grep {$_} @found), 0, 'no core of ' . @found . ' processes would hold a secret');
	is(in_core($leader->pid, 'peer_secret_file'), 1, '... though this would find what is there');
}
my $report = $journal->finish;
is($report->{failed} + $report->{unknown}, 0, "no request failed or ended in doubt, of $report->{operations}");
$journal->verify;
$cluster->wait_same;
$cluster->stop_node($_) for $cluster->running;
my @files = map { my $dir = $_->dir; ($_->log_file, glob "$dir/* $dir/wal/* $dir/tables/*") } $cluster->nodes;
my @holding = grep { my $text = -f $_ ? slurp($_) : ''; grep { index($text, $_) >= 0 } @texts } @files;
is("@holding", '', 'no log and no file of ' . @files . ' holds a secret');
done_testing();
