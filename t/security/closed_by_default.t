#!/usr/bin/perl
#
# closed_by_default.t - a new server lets no other machine in without a login. Nodes on a network need a secret.
#
# Why so: other suites make open servers. Here first_auth has its default. A node takes a client from 127.0.0.2 for
# another machine, and no start that names the network gets as far as listening.
#
use strict;
use warnings;
use IO::Socket::INET;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

plan skip_all => 'this system has no address 127.0.0.2'
	if !IO::Socket::INET->new(LocalAddr => '127.0.0.2', Listen => 1);
%Kvd::Test::OPEN = ();
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret);

sub from_afar
{
	my ($node, @words) = @_;
	my $socket = IO::Socket::INET->new(PeerAddr => '127.0.0.1:' . $node->port, LocalAddr => '127.0.0.2')
		or die "cannot connect: $!\n";
	print $socket Kvd::Redis::encoded(@words);
	return scalar <$socket>;
}

sub is_closed
{
	my ($node, $name) = @_;
	like(from_afar($node, qw(SET k far)), qr/\A-NOAUTH/, "$name: another machine has to log in");
	return is(Kvd::Redis->new($node->port)->call(qw(SET k near)), 'OK', '... and this one does not');
}

sub is_open { return is(from_afar($_[0], qw(SET k far)), "+OK\r\n", $_[1]) }
sub new_node { my ($name, %settings) = @_; return Kvd::Test->new($name)->init(port => keep_port(), %settings) }

sub first_start
{
	my ($name, @arguments) = @_;
	my $node = Kvd::Test->new($name);
	my $r = $node->start(fails => 1, args => [ '-p', keep_port(), @arguments ]);
	return -e $node->dir . '/kvd.control' ? "a directory was made: $r->{out}" : $r->{out};
}

subtest 'one server' => sub {
	my $node = new_node('new')->start;
	is_closed($node, 'a new server');
	$node->stop;
	is_closed($node->start, 'after a restart');
	unlike($node->log, qr/WARNING|no effect/, 'its log has no complaint');
	is($node->kvctl(qw(auth open))->{out}, "open\n", 'kvctl auth open');
	is_open($node, '... opens it');
	$node->stop;

	my $open = new_node('open')->start(args => [qw(-c first_auth=open)]);
	is_open($open, 'first_auth = open at the first start');
	$open->stop;
	is_open($open->start, '... and an existing directory keeps its mode');
	$open->stop;
};

subtest 'a cluster on loopback needs no secret' => sub {
	my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0, steady => 1)->start;
	is_closed($_, $_->name) for $cluster->nodes;
	$_->stop('immediate') for $cluster->nodes;
};

subtest 'nor do shards on loopback' => sub {
	my $shards = Kvd::Shards->new(2)->start;
	my ($first, $added) = ($shards->node('a'), new_node('added')->start);
	like($first->kvctl(qw(shard add far kvd.invalid:1))->{err}, qr/could not get in.*peer_secret_file/,
		'a shard on another machine is refused');
	is($first->kvctl('shard', @$_)->{err}, '', "shard $_->[0]")
		for [ qw(add c), '127.0.0.1:' . $added->port ], [ qw(move c), Kvd::Shards::slot('k') ];
	Kvd::Shards::wait_moves($first);
	is_closed($_, $_->name) for $shards->nodes, $added;
	ok(poll_until(sub { $first->kvctl(qw(shard remove a))->{out} =~ /no longer a shard/ }, 120, 'the removal'),
		'another shard becomes the coordinator');
	$_->stop for $shards->nodes, $added;

	my ($open, $closed) = (new_node('older', first_auth => 'open')->start, new_node('closed')->start);
	like($open->kvctl(qw(shard add b), '127.0.0.1:' . $closed->port)->{err}, qr/first_auth = open/,
		'an open server gets no shard that would keep its clients out');
	$_->stop for $open, $closed;
};

subtest 'nodes on a network' => sub {
	my @network = qw(--cluster-init -c peer_listen_addresses=192.0.2.1);
	like(first_start('bare', @network), qr/\A[^\n]*can reach peer_port.*peer_secret_file.*peer_auth = none/,
		'a peer port without a secret is refused');
	like(first_start('waived', @network, qw(-c peer_auth=none)), qr/\A[^\n]*asks for logins.*first_auth = open/,
		'with peer_auth = none, the nodes could not log in');
	like(first_start('listed', '-c', 'shards=a=192.0.2.1:1 b=192.0.2.2:1', qw(-c shard=a)),
		qr/\A[^\n]*asks for logins.*first_auth = open/, '... and neither could shards');
	like(first_start('both', qw(-c peer_auth=none -c), "peer_secret_file=$secret"), qr/contradict/,
		'peer_auth = none does not go with a secret');

	my $old = new_node('old', peer_port => keep_port(), first_auth => 'open');
	my $check = sub { run_command(kvd_bin('kvd'), '-D', $old->dir, '--check-config', map { ('-c', $_) } @_) };
	$old->start->stop;
	$old->append_conf(peer_listen_addresses => '192.0.2.1');
	like($old->start(fails => 1)->{out}, qr/can reach peer_port/, 'an existing node is refused, too');
	isnt($check->()->{code}, 0, '--check-config tells');
	is($check->($_)->{code}, 0, "... and accepts $_") for 'peer_auth=none', "peer_secret_file=$secret";
};

done_testing;
