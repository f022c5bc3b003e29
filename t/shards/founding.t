#!/usr/bin/perl
#
# founding.t - several shards from configuration: the settings, the founding, and the map that every node gives.
#
# Why so: all nodes get the same list and must come to the same map without asking each other. What a directory was
# founded as stays, whatever the settings say later.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Proto qw(:all);
use Kvd::Shards;

sub map_of
{
	my ($node) = @_;
	my $r = $node->client->call($CMD{SHARDS}, '');
	return $r->{status} eq 'OK' ? $r->{payload} : $r->{status};
}

# The map changes once for each shard, to note that it has run.
sub wait_for_notes
{
	my (@nodes) = @_;
	return poll_until(sub { !grep { unpack('x8 Q<', map_of($_)) != 1 + @nodes } @nodes }, 60, 'the same map');
}

# --- settings --------------------------------------------------------------------------------------

sub refused
{
	my ($like, @settings) = @_;
	my $r = run_command(kvd_bin('kvd'), '-D', test_dir() . '/refused', (map { ('-c', $_) } @settings), '--init-only');
	is($r->{code}, 1, "refused: @settings");
	like($r->{err}, $like, '... with the reason');
	ok(!-e test_dir() . '/refused/kvd.control', '... and no data directory is made');
}

refused(qr/shard is not: it says which of them this node belongs to/, 'shards=a=h:1 b=h:2');
refused(qr/shard is c, which shards does not name/, 'shards=a=h:1 b=h:2', 'shard=c');
refused(qr/names the shard a twice/, 'shards=a=h:1 a=h:2', 'shard=a');
refused(qr/"h", an address of a, is not host:port/, 'shards=a=h b=h:2', 'shard=a');
refused(qr/shards is not: it names all shards/, 'shard=a');
refused(qr/Use placement = hashed/, 'shards=a=h:1 b=h:2', 'shard=a', 'placement=ordered');

# --- three shards ----------------------------------------------------------------------------------

my $shards = Kvd::Shards->new(3)->start;
my @nodes = $shards->nodes;
wait_for_notes(@nodes);
my @maps = map { map_of($_) } @nodes;
is(unpack('v', $maps[$_]), $_ + 1, "node of shard $_ knows its own shard") for 0 .. 2;
is(substr($maps[$_], 8), substr($maps[0], 8), "... and has the same map as the others") for 1, 2;
my ($version, $placement, $zero, $count, $ranges) = unpack 'x8 Q< C C v V', $maps[0];
is("$version $placement $zero $count $ranges", '4 1 0 3 3', 'three shards, hashed, three ranges');

my $r = $nodes[1]->kvctl('shard', '--format', 'tsv');
is($r->{code}, 0, 'kvctl shard') or diag $r->{err};
my @rows = map { [ split /\t/ ] } split /\n/, $r->{out};
is_deeply([ map { [ @$_[ 0 .. 5 ] ] } @rows ],
	[ map { [ $_->[0], 1, 1, '127.0.0.1:' . $shards->node($_->[0])->port, @$_[ 1, 2 ] ] }
		[ a => 5461, '0-5460' ], [ b => 5461, '5461-10921' ], [ c => 5462, '10922-16383' ] ],
	'... names shards, nodes, leaders and slots');

# A directory keeps what it was founded as.
is($nodes[0]->stop, 0, 'stop');
$nodes[0]->append_conf(shards => 'x=127.0.0.1:1', shard => 'x')->start;
is(map_of($nodes[0]), $maps[0], 'settings that come later change nothing');
$nodes[0]->kill9('walwriter');
$nodes[0]->wait_restart(1);
is(map_of($nodes[0]), $maps[0], 'the map is there after a crash');

$r = $nodes[2]->client->call($CMD{SHARDS}, 'x');
is($r->{status}, 'BAD_REQUEST', 'SHARDS has no payload');

# --- one shard -------------------------------------------------------------------------------------

my $alone = Kvd::Test->new('alone')->init->start;
is(map_of($alone), "\0" x 24, 'a server of its own has no map');
is($alone->kvctl('put', 'k', 'v')->{code}, 0, 'put');
is($alone->stop, 0, 'stop');
$alone->append_conf(shards => 'x=127.0.0.1:1', shard => 'x')->start;
is($alone->kvctl('get', 'k')->{out}, 'v', 'an existing directory does not become a shard by settings');
is(map_of($alone), "\0" x 24, '... and has no map');
like($alone->kvctl('shard', '--format', 'table')->{out}, qr/one shard, which has all keys/, 'kvctl shard says so');

is($_->stop, 0, 'stop') for @nodes, $alone;

# --- make shards -----------------------------------------------------------------------------------
{
	my $log = test_dir() . '/tool.log';
	local $ENV{TMPDIR} = test_dir();
	local $ENV{KVD_BIN} = $ENV{KVD_BIN} || "$FindBin::Bin/../../build/bin";
	my $pid = start_command({ out => $log, err => $log }, "$FindBin::Bin/../../src/tools/cluster", '-s', 2);
	poll_until(sub { -e $log && slurp($log) =~ /2 nodes are ready.*Ctrl-C stops/s }, 60, 'make shards');
	my ($port) = slurp($log) =~ /-p (\d+) shard/;
	$r = run_command(kvd_bin('kvctl'), '-p', $port, 'shard', '--format', 'tsv');
	like($r->{out}, qr/\Aa\t1\t1\t.*\nb\t1\t1\t.*\n\z/, 'make shards: both serve');
	kill 'INT', $pid;
	poll_until(sub { waitpid($pid, 1) == $pid }, 60, 'its end');
	is_deeply([ glob test_dir() . '/kvd-cluster.*' ], [], '... and the directory is removed');
}

done_testing;
