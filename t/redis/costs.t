#!/usr/bin/perl
#
# costs.t - a command whose cost in Redis does not depend on the size of the data has no growing counts here.
#
# Why so: the sizes are a hundredfold apart, so a factor of three leaves room for the depth of a tree. Work in the
# background adds to the counters now and then, so the cheapest of several requests counts.
#
use strict;
use warnings;
use List::Util qw(min sum);
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..", "$FindBin::Bin/../../contrib/kvbench";
use CommandCosts;
use Kvd::Redis;
use Kvd::Test;

$ENV{KVD_TEST_NO_SAMPLES} = 1; # This suite counts reads.

use constant { SMALL => 300, LARGE => 30_000, FACTOR => 3, SAMPLES => 4, BLOCKS_OF_LOOKUP => 6 };

my %GROWS = (
	dbsize => 'it counts exactly, because a counter would need a read for each SET',
	randomkey => 'it bisects the keys, so its cost grows with the logarithm of their number',
	(map { ($_ => 'the key of a collection is in the keys of its parts, so they are copied') }
		qw(rename renamenx move swapdb)),
);
my %SLACK = ('bytes of log' => 1500, parts => 20, blocks => 60, 'bytes from files' => 32_768);

$ENV{KVD_TEST_PATHS} = 'unlimited'; # a request that is put back reads twice
$ENV{KVD_TEST_TYPE_LIMITS} = 128;   # The small collections are not packed, so both sizes have the same form.
my @nodes = map { Kvd::Test->new("size$_")->init(pool_backends => 1, block_cache_size => '64MB')->start } SMALL, LARGE;
wait_for_channels(@nodes);

my %has_row = map { ($_->{command} => 1) } @CommandCosts::ROWS;
my @lacking = grep { my $name = $_; !$has_row{$name} && !grep { $name =~ $_ } keys %CommandCosts::WITHOUT_ROW }
	map { $_->[0] } grep { $_->[3] || grep {/\A(?:readonly|write|movablekeys)\z/} @{ $_->[2] } }
	map { ($_, @{ $_->[9] }) } @{ Kvd::Redis->new($nodes[0]->port)->call('COMMAND') };
is("@lacking", '', 'contrib/kvbench/CommandCosts.pm has a row for each command that touches data');

sub counts
{
	my ($side) = @_;
	my %stats = %{ $side->{stats}->stats };
	return { 'bytes of log' => $stats{'log.bytes'},
		parts => sum(@stats{qw(collection.parts_read collection.parts_written)}),
		blocks => sum(@stats{qw(cache.hits cache.misses cache.bypassed)}),
		'bytes from files' =>
			sum 0, map { (eval { slurp("/proc/$_/io") } // '') =~ /^rchar: (\d+)/ } @{ $side->{pids} } };
}

sub cheapest
{
	my ($side, $row) = @_;
	my @samples = map {
		$side->{client}->run($row, 1, sub {
			my $before = counts($side);
			$_[0]->();
			my $after = counts($side);
			return { map { ($_ => $after->{$_} - $before->{$_}) } keys %SLACK };
		});
	} 1 .. ($GROWS{ $row->{command} } ? 1 : SAMPLES);
	return { map { my $name = $_; ($name => min map { $_->{$name} } @samples) } keys %SLACK };
}

my $has_lua = has_lua();
my @sides = map {
	my $client = CommandCosts->new($_->port, $_->name =~ /(\d+)/)->fill($has_lua);
	$client->call('SAVE');
	my $children = $_->children;
	delete $children->{compactor};    # It samples tables at times of its own.
	+{ client => $client, stats => $_->client, pids => [ map {@$_} values %$children ] };
} @nodes;
for my $row (grep { !$_->{grows} && ($has_lua || $_->{command} !~ /\A(?:eval|fcall)/) } @CommandCosts::ROWS) {
	my ($small, $large) = map { cheapest($_, $row) } @sides;
	$large->{blocks} -= BLOCKS_OF_LOOKUP * $large->{parts};
	my @grown = map {"$_: $small->{$_}, then $large->{$_}"}
		grep { $large->{$_} > FACTOR * $small->{$_} + $SLACK{$_} } sort keys %SLACK;
	my ($request, $reason) = ($row->{request} =~ tr/#/N/r, $GROWS{ $row->{command} });
	$reason ? ok(scalar @grown, "$request grows: $reason") : is("@grown", '', $request);
}
done_testing;
