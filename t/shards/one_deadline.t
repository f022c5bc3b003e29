#!/usr/bin/perl
#
# one_deadline.t - a pipeline waits only once for a shard that is down, and so do the pops of a connection.
#
# Why so: no time is measured. A pipeline writes a marker after its first wait, and the shard starts when the markers
# are there. So a later request that waited again would be served, and not refused. Pops that each waited for the whole
# time would outlast the test's patience.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use POSIX ();
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

use constant POPS => 8;

sub client { return Kvd::Redis->new($_[0]->port) }

my $shards = Kvd::Shards->new(3, redis_clients => 'plain');
$shards->node('c')->append_conf(pool_backends => 0);
my ($pooled, $down, $unpooled) = $shards->start->nodes;
my ($far, $jobs) = map { $shards->key_of($_) } qw(b a);
my $watcher = client($pooled);
$watcher->call('RPUSH', $jobs, ('job') x (2 * POPS));
$down->stop;

my (@pipelines, @workers);
for my $node ($pooled, $unpooled) {
	my ($near, $padding) = ($shards->key_of($node->name), 'x' x 100_003);
	my @ways = ([ [ 'GET', $far ] ], [ [ 'MGET', $near, $far ] ], [ [ 'WATCH', $far ] ]);
	for my $first (@ways) {
		my ($c, $marker) = (client($node), $shards->key_of($node->name));
		my @later = ((map {@$_} @ways), ['UNWATCH'], ['MULTI'], [ 'SET', $far, 1 ], ['EXEC'],
			([ 'SET', $far, $padding ]) x 20);
		my $bytes = join '', map { Kvd::Redis::encoded(@$_) } @$first, [ 'SET', $marker, 1 ], @later;
		my $pid = fork // die "cannot fork: $!\n";
		if ($pid == 0) { # The server reads no further while it waits.
			$c->send_bytes($bytes);
			POSIX::_exit(0);
		}
		push @pipelines, { client => $c, marker => $marker, writer => $pid, requests => 2 + @later,
			name => "at @{[ $node->name ]}, after $first->[0][0]" };
	}
	push @workers, client($node);
	$workers[-1]->send_bytes(Kvd::Redis::encoded('BLPOP', $far, $jobs, 0) x POPS);
}
poll_until(sub { $watcher->call('LLEN', $jobs) == 0 }, 60, 'the pops, which need no key of the shard that is down');
like($_->answer, qr/\njob\r/, 'a pop takes a later key') for @workers;
poll_until(sub { $watcher->call('EXISTS', $_->{marker}) }, 60, 'the first wait to end') for @pipelines;
$down->start;
for my $p (@pipelines) {
	is(join('', map { $p->{client}->answer =~ /\A-ERR not done: .* shard / ? '-' : '+' } 1 .. $p->{requests}),
		'-+---+++-' . '-' x 20, "$p->{name}, all requests for the shard are refused");
	waitpid $p->{writer}, 0;
	is($p->{client}->call('EXISTS', $far), 0, '... have done nothing, and the next pipeline has its whole time');
}
$_->stop for $shards->nodes;
done_testing;
