#!/usr/bin/perl
#
# refusals.t - a member, a shard or a server of a release before 0.7 is refused, with the way to upgrade.
#
# Why so: somebody will upgrade node by node without reading the manual. That must lose nothing, and say what to do.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Release;
use Kvd::Shards;
use Kvd::Test;

my ($old, $why) = refused_programs();
plan skip_all => $why if !defined $old;
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';

my $ADVICE = qr/it runs kvd 0\.6, and this one needs 0\.7 or later: upgrade each older node: all at once/;

sub with_old { my ($code) = @_; local $ENV{KVD_BIN} = $old; return $code->() }

sub comes_to_log
{
	my ($node, $pattern, $name) = @_;
	return ok(poll_until(sub { $node->log =~ $pattern }, 60, sub { "$name; the log is:\n" . $node->log }), $name);
}

subtest 'a server' => sub {
	my $node = with_old(sub { Kvd::Test->new('alone')->init->start });
	$node->client->put('key', 'old');
	my $r = $node->kvctl(qw(put key new));
	like("$r->{code} $r->{err}", qr/\A[34] .*needs the kvctl or libkv of its own release.*$ADVICE/, 'kvctl refuses it');
	is($node->restart->kvctl(qw(get key))->{out}, 'old', '... and has changed nothing');
	$node->stop;
};

subtest 'members' => sub {
	my $cluster = Kvd::Cluster->new(spare => 1, proxy => 0);
	with_old(sub { $cluster->start });
	my ($first, @rest) = ($cluster->followers, $cluster->wait_leader);
	$cluster->stop_node($first);
	$cluster->start_node($first, no_wait => 1);
	comes_to_log($first, $ADVICE, 'the first new node refuses the others');
	comes_to_log($rest[1], qr/is too old for kvd .*: upgrade each older node/, '... and tells them why');
	is($cluster->by_leader(sub { $_[0]->put('key', 'old') }, of => \@rest)->{status}, 'OK', 'they keep serving');
	$first->wait_ready;
	like($first->kvctl(qw(doctor --format tsv))->{out}, qr/is down: .*kvd 0\.6.*apt install .*upgrading\.md/,
		'the doctor advises their upgrade');
	is($first->client->get('key', read => 'local')->{status}, 'NOT_FOUND', 'it takes no log from them');

	$cluster->stop_node($_) for @rest;
	$cluster->start_node($_, no_wait => 1) for @rest;
	$_->wait_ready for @rest;
	$cluster->wait_settled;
	is($first->client->get('key', read => 'local')->{value}, 'old', 'after their upgrade, it has their writes');

	my $blank = with_old(sub { $cluster->blank('n4') });
	like($cluster->kvctl(qw(cluster add), 'n4@' . $cluster->peer_address($blank))->{err}, $ADVICE,
		'such a node cannot be added');
	$blank->stop;
	$cluster->stop_node($_) for $cluster->nodes;
};

subtest 'shards' => sub {
	my $shards = with_old(sub { Kvd::Shards->new(2)->start });
	my ($older, $newer) = $shards->nodes;
	my $key = $shards->key_of('a');
	$older->client->put($key, 'old');
	$newer->restart;
	comes_to_log($newer, $ADVICE, 'a new shard refuses its coordinator');
	$older->restart;
	Kvd::Shards::wait_founded($_) for $older, $newer;
	is($newer->kvctl(qw(shard move b), join '-', (Kvd::Shards::slot($key)) x 2)->{code}, 0, 'until that is upgraded');
	Kvd::Shards::wait_moves($older);
	is($newer->client->get($key)->{value}, 'old', '... and then takes keys from it');

	my $third = with_old(sub { Kvd::Test->new('third')->init(port => keep_port())->start });
	like($older->kvctl(qw(shard add c), '127.0.0.1:' . $third->port)->{err}, $ADVICE, 'such a shard cannot be added');
	$_->stop for $third, $older, $newer;
};
done_testing;
