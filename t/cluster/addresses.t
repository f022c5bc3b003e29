#!/usr/bin/perl
#
# addresses.t - how nodes find each other when their names are not answered for, and when they have moved.
#
# Why so: machines get new addresses, and name servers die together with machines. Neither may cost a leader, and a node
# that knows one member has to find all of them. Names are "localhost", whose look-ups KVD_TEST_LOOKUP delays.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Time::HiRes qw(time sleep);
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Etcd;

use constant { ELECTION_MS => 400 };

seed();

subtest 'a name server that does not answer, and a dead node' => sub {
	my $delay = test_dir() . '/lookup';
	local $ENV{KVD_TEST_LOOKUP} = $delay;
	my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, election => ELECTION_MS, host => 'localhost')->start;
	is($cluster->by_leader(sub { $_[0]->put('before', 1) })->{status}, 'OK', 'three nodes that know names only');
	spew($delay, "3600000\n");
	my ($dead) = $cluster->followers;
	$cluster->kill9($dead);
	my ($until, $n, @failed) = (time + 8 * ELECTION_MS / 1000, 0);
	while (time < $until || $n < 10) {
		my $r = $cluster->kvctl('put', 'k' . ++$n, $n, '--timeout', '20s');
		push @failed, $r->{err} if $r->{code} != 0;
		last if @failed;
	}
	is("@failed", '', "all of $n writes are done while look-ups hang");
	$cluster->start_node($dead);
	$cluster->wait_same; # it knows nobody's number, but sees where they connect from
	unlink $delay;
	is($cluster->stop_node($_, 'fast'), 0, $_->name . ' stops') for $cluster->nodes;
	$cluster->wipe($_) for $cluster->nodes;
};

# A name with an empty label fails without a question to any name server.
subtest 'clients cannot resolve the name that the leader advertises' => sub {
	my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, letter => 'a',
		settings => { advertise_address => 'no..name' })->start;
	my @hosts = map { '127.0.0.1:' . $_->port } $cluster->followers, $cluster->leader;
	my $kvctl = sub { run_command(kvd_bin('kvctl'), '-u', @_) };
	my $all = 'kv://' . join(',', @hosts) . '/?timeout=30s';
	wait_for_etcd_api($cluster->nodes);
	ok(eval { Kvd::Etcd->new(($cluster->followers)[0]->port)->put('call', 1) }, "a follower forwards etcd's calls");
	spew(my $file = test_dir() . '/rows', "a\t1\n");
	is($kvctl->("$all&retry=no", qw(put k v))->{err}, '', 'a write finds the leader among the other hosts');
	is($kvctl->($all, @$_)->{err}, '', "so does $_->[0]")
		for [qw(del k)], [ 'load', $file, '-q' ], [ 'backup', test_dir() . '/backups' ], [qw(lock l -- true)];
	ok(poll_until(sub { $kvctl->("kv://$hosts[0]/?timeout=500ms", qw(put k v))->{err}
		=~ /is the leader, .* cannot resolve "no\.\.name"/ }), 'with a follower alone, the error names the cause');
	$cluster->stop_node($_) for $cluster->nodes;
};

# --- nodes that have moved ---------------------------------------------------------------------------

# Does the log of each node name them all? Addresses stand there as they are written.
sub recorded
{
	my ($cluster) = @_;
	my @logs = map { slurp($_->dir . '/wal/0000000000000001.kvw') } $cluster->nodes;
	my @addresses = map { $cluster->peer_address($_) } $cluster->nodes;
	return !grep { my $log = $_; grep { index($log, $_) < 0 } @addresses } @logs;
}

# The leader has them all, in step, and under their new addresses, which are recorded.
sub all_found
{
	my ($cluster, $what) = @_;
	my $m;
	$cluster->wait_for(sub {
		$m = $cluster->members or return 0;
		return 3 == (grep { $m->{$_}{peer_address} eq $cluster->peer_address($_) &&
				$m->{$_}{state} =~ /\A(?:up|streaming)\z/ } keys %$m) && recorded($cluster);
	}, $cluster->patience, sub { "$what; " . join ' ', map {"$_ $m->{$_}{peer_address} $m->{$_}{state}"} keys %$m });
	return pass($what);
}

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, election => ELECTION_MS)->start;
is($cluster->by_leader(sub { $_[0]->put('first', 1) })->{status}, 'OK', 'three nodes');
my $list = $cluster->member_list;
$_->{list} = $list for $cluster->nodes; # nobody tells them where the others go

subtest 'one moves' => sub {
	my ($moved) = $cluster->followers;
	$cluster->stop_node($moved);
	is($cluster->by_leader(sub { $_[0]->put('second', 2) })->{status}, 'OK', 'a write without it');
	my $was = $cluster->peer_address($moved);
	$cluster->wait_for(sub {
		return (($cluster->members || {})->{ $moved->name } || {})->{trouble} =~ /\A\Q$was\E: .*refused/;
	}, 30, 'the leader to say where it looks');
	pass('who is away is said to be away from its old address');
	$cluster->move($moved);
	my $before = $moved->log_size;
	$cluster->start_node($moved);
	all_found($cluster, 'it is found under its new address, which is recorded');
	like($moved->log($before), qr/this node has moved: .*\Q$was\E/, 'its own log says so');
};

subtest 'two at once, the leader one of them' => sub {
	my @moved = ($cluster->wait_leader, ($cluster->followers)[0]);
	$cluster->stop_node($_) for @moved;
	$cluster->move($_) for @moved;
	$cluster->start_node($_, no_wait => 1) for @moved;
	$_->wait_ready for @moved;
	all_found($cluster, 'they find each other through the third');
};

subtest 'all of them, to other machines' => sub {
	$cluster->stop_node($_) for $cluster->nodes;
	my $n = 1;
	$cluster->move($_, '127.0.0.' . ++$n) for $cluster->nodes;
	my ($knows) = $cluster->nodes;
	$knows->{list} = undef; # cluster_members as it is now
	$cluster->start_node($_, no_wait => 1) for $cluster->nodes;
	$_->wait_ready for $cluster->nodes;
	all_found($cluster, 'one that knows where the others are is enough');
	is($cluster->by_leader(sub { $_[0]->get('second') })->{value}, '2', 'nothing is lost');
	$cluster->stop_node($_) for $cluster->nodes;
	unlink $_->dir . '/kvd.moved' for $cluster->nodes;
	$_->{list} = $list for $cluster->nodes;
	$cluster->start_node($_, no_wait => 1) for $cluster->nodes;
	all_found($cluster, 'afterwards nobody needs the list');
	$cluster->wait_same;
};

subtest 'they exchange their addresses' => sub {
	my @nodes = $cluster->nodes;
	$cluster->stop_node($_) for @nodes;
	my @port = map { $_->{peer_port} } @nodes;
	my @host = map { $_->{host} } @nodes;
	($nodes[$_]{peer_port}, $nodes[$_]{host}) = ($port[ $_ - 1 ], $host[ $_ - 1 ]) for 0 .. $#nodes;
	$cluster->start_node($_, no_wait => 1) for @nodes;
	$_->wait_ready for @nodes;
	all_found($cluster, 'who is met by mistake is known from then on');
	is($cluster->by_leader(sub { $_[0]->get('first') })->{value}, '1', 'nothing is lost');
	unlike($_->log, qr/cluster replace/, $_->name . ' does not take anybody for a lost disk') for @nodes;
};

is($cluster->stop_node($_, 'fast'), 0, $_->name . ' stops') for $cluster->nodes;
done_testing;
