#!/usr/bin/perl
#
# first_start.t - a shard of the list `shards` that has lost its directories does not serve as an empty one.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Proto qw(:all);
use Kvd::Redis;
use Kvd::Shards;

my ($LOST, $WAITS) = (qr/has run before/, qr/wait_for_shards is on/);
my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret);

sub answer
{
	my ($node, $key) = @_;
	my $r = $node->client->get($key, read => 'local');
	return "$r->{status} " . ($r->{value} // $r->{text} // '');
}

sub comes_to_answer
{
	my ($node, $key, $like, $name) = @_;
	my $answer;
	eval { poll_until(sub { ($answer = answer($node, $key)) =~ $like }, 60) };
	return like($answer, $like, $name);
}

# With wait_for_shards, a node serves only when the map notes that all shards have run.
sub wait_for_notes
{
	my (@nodes) = @_;
	for my $value (qw(on off)) {
		$_->kvctl(qw(config set wait_for_shards), $value)->{code} == 0 or die "config set failed\n" for @nodes;
		Kvd::Shards::wait_founded(@nodes);
	}
	return;
}

sub lose_directory
{
	my ($node, %more) = @_;
	my $settings = slurp($node->dir . '/kvd.conf');
	run_command('rm', '-rf', $node->dir);
	mkdir $node->dir, 0700;
	spew($node->dir . '/kvd.conf', $settings);
	return $node->append_conf(first_user => 'admin', first_password_file => $secret, %more);
}

sub has_user
{
	my ($node) = @_;
	return scalar grep { $_ eq 'app' } @{ Kvd::Redis->new($node->port)->call(qw(ACL USERS)) };
}

sub accept_loss
{
	my ($node) = @_;
	poll_until(sub { unlink $node->dir . '/kvd.copy' }, 60, 'kvd.copy');
	return;
}

sub remove_all
{
	my (@nodes) = @_;
	$_->stop for @nodes;
	run_command('rm', '-rf', map { $_->dir } @nodes);
	return;
}

subtest 'with wait_for_shards' => sub {
	my $shards = Kvd::Shards->new(3, peer_secret_file => $secret, wait_for_shards => 'on');
	my ($one, $two, $three) = my @nodes = $shards->nodes;
	my %key = map { $_ => $shards->key_of($_->name) } @nodes;
	my $start_two = sub {
		my %logged = map { $_ => $_->log_size } $one, $two;
		$_->start for $one, $two;
		for my $node ($one, $two) {
			poll_until(sub { answer($node, $key{$node}) && $node->log($logged{$node}) =~ /it waits for shard c/ }, 60);
			like(answer($node, $key{$node}), $WAITS, $node->name . ' waits');
			is($node->client->put($key{$node}, 'w')->{status}, 'STARTING', '... and takes no write');
		}
	};
	$start_two->();
	$three->start;
	is($_->kvctl('put', $key{$_}, 'v')->{code}, 0, $_->name . ' serves when all have started') for @nodes;
	is($one->kvctl(qw(user add app =rw))->{code}, 0, 'a user');
	poll_until(sub { has_user($three) }, 60, 'the user');
	$_->stop for @nodes;
	for my $node (@nodes) {
		is(answer($node->start, $key{$node}), 'OK v', 'a later start does not wait');
		$node->stop;
	}

	lose_directory($_) for $one, $two;
	$start_two->();
	$three->start;
	comes_to_answer($_, $key{$_}, $LOST, 'two lost shards do not confirm each other') for $one, $two;
	ok(has_user($three), 'the third keeps its users');
	local @ENV{qw(KVD_USER KVD_PASSWORD_FILE)} = ('app', $secret);
	like($two->kvctl(qw(--timeout 1s get), $key{$two})->{err}, $LOST, 'a login hears of the loss');
	remove_all(@nodes);
};

subtest 'without it' => sub {
	my $shards = Kvd::Shards->new(2, peer_secret_file => $secret);
	is($shards->node('a')->start->kvctl('put', $shards->key_of('a'), 'v')->{code}, 0, 'a new shard serves alone');
	$shards->node('b')->start;
	wait_for_notes($shards->nodes);
	is($shards->node('a')->kvctl(qw(user add app =rw))->{code}, 0, 'a user');

	for my $names ([qw(b a)], [qw(a b)]) {
		my ($lost, $other) = map { $shards->node($_) } @$names;
		my $key = $shards->key_of($lost->name);
		for my $addresses ('', $shards->list) {
			$lost->stop;
			lose_directory($lost, shard_addresses => $addresses)->start;
			comes_to_answer($lost, $key, $LOST, "an empty directory is not shard $names->[0] (addresses '$addresses')");
			$_->stop for $other, $lost;
			Kvd::Shards::wait_founded(lose_directory($lost)->start);
			$other->start;
			comes_to_answer($lost, $key, $LOST, '... also if the other shard starts later');
			ok(has_user($other), '... which keeps its users');
		}
		$lost->stop;
		like($lost->start->kvctl('put', $key, 'v')->{err}, qr/restore a backup.*remove kvd\.copy/s, 'it gives advice');
		accept_loss($lost);
		ok(poll_until(sub { $other->kvctl('put', $key, 'v')->{code} == 0 }, 60), '... which lets it continue');
		poll_until(sub { has_user($lost) }, 60, 'the users') if $lost->name eq 'b';
	}
	remove_all($shards->nodes);
};

subtest 'a coordinator of three nodes' => sub {
	my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, steady => 1);
	my ($port, $key) = (keep_port(), 'b');    # the key is in shard a
	my $list = 'a=' . join(',', map {"127.0.0.1:$_->{client_port}"} $cluster->nodes) . " b=127.0.0.1:$port";
	my %settings = (shards => $list, peer_secret_file => $secret);
	my $other = Kvd::Test->new('b')->init(%settings, port => $port, shard => 'b')->start;
	my $elect_another = sub {
		my ($next) = $cluster->followers;
		is($cluster->wait_leader->kvctl(qw(cluster transfer), $next->name)->{code}, 0, 'another leader');
		return $next;
	};
	$_->{settings} = { %settings, shard => 'a' } for $cluster->nodes;
	$cluster->start->wait_leader;
	wait_for_notes($other, $cluster->nodes);
	$other->stop;
	remove_all($cluster->nodes);
	$_->{was_started} = 0 for $cluster->nodes;

	Kvd::Shards::wait_founded($cluster->start->wait_leader);
	my $leader = $elect_another->();
	poll_until(sub { unpack('x8 Q<', $leader->client->call($CMD{SHARDS}, '')->{payload}) > 1 }, 60, 'a second map');
	$other->start;
	comes_to_answer($_, $key, $LOST, $_->name . ' refuses, although the map has changed') for $cluster->nodes;
	poll_until(sub { -e $leader->dir . '/kvd.copy' }, 60, 'kvd.copy');
	$other->stop;
	$leader = $elect_another->();
	like(answer($leader, $key), $LOST, 'the next leader knows of the loss');
	$other->start;
	accept_loss($leader);
	comes_to_answer($_, $key, qr/\ANOT_FOUND/, $_->name . ' serves when the loss is accepted') for $cluster->nodes;
	$_->stop for $other, $cluster->nodes;
};

done_testing;
