#!/usr/bin/perl
#
# reads.t - nodes of the last release serve reads beside this one, as leader and as followers.
#
# Why so: a leader of 0.7 reads under a lease, so its followers must not vote before that is over, even if it seems to
# have gone. Followers of 0.7 show no term to a pool backend, so the consensus worker has to ask them.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Release;
use Kvd::Test;

my ($old, $why) = release_programs(Kvd::Release::LAST);
plan skip_all => $why if !defined $old;

my $cluster = Kvd::Cluster->new(proxy => 0, election => 8000, settings => { pool_backends => 1 });
my ($first, @others) = $cluster->nodes;

sub restart
{
	my ($node, $bin) = @_;
	local $ENV{KVD_BIN} = $bin if defined $bin;
	$cluster->stop_node($node);
	spew($node->dir . '/kvd.hold', '');
	$cluster->start_node($node);
	return $cluster->wait_settled;
}

sub first_leads
{
	$cluster->wait_for(sub { $cluster->kvctl(qw(cluster transfer), $first->name); $cluster->wait_leader == $first }, 60,
		'the first node to lead');
	return $cluster->wait_settled;
}

# Returns how many reads have missed the write before them.
sub stale_reads
{
	my ($writer, @readers) = map { Kvd::Redis->new($_->port) } $first, $cluster->nodes;
	my $stale = 0;
	for (1 .. 100) {
		my $n = $writer->call(qw(INCR n));
		$stale += grep { $_->call(qw(GET n)) ne $n } @readers;
	}
	return $stale;
}

{
	local $ENV{KVD_BIN} = $old;
	$cluster->start;
}
restart($first);
first_leads();
is(stale_reads(), 0, 'each node serves reads while the followers run the last release');
is($first->client->get('n')->{value}, 100, '... also to libkv');

restart($first, $old);
restart($_) for @others;
first_leads();
is(stale_reads(), 0, 'each node serves reads while the leader runs the last release');

# Only the consensus worker dies. The postmaster is stopped, so a backend goes on answering while the lease lasts.
my $reader = $first->client;
$reader->put('key', 'old');
my @worker = @{ $first->children->{consensus} };
kill 'STOP', $first->pid;
$first->{stopped} = 1;
kill 'KILL', @worker;
$cluster->by_leader(sub { $_[0]->put('key', 'new') }, of => \@others);
like($reader->get('key', deadline => 100)->{status}, qr/\A(?:NOT_LEADER|TIMEOUT)\z/,
	'its followers elect no other leader before its lease is over');
$cluster->kill9($first);

done_testing;
