#!/usr/bin/perl
#
# orphans.t - the children of a killed postmaster end, whatever they do at that moment (rule P4).
#
# Linux kills them. `make posix` runs this suite on the fallback, where each child has to notice it by itself.
# The clients stay connected, and the followers are stopped, so nothing else ends a backend.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Test;

local $SIG{PIPE} = 'IGNORE';
my $cluster =
	Kvd::Cluster->new(nodes => 3, election => 1500, proxy => 0, settings => { client_timeout => '1h' })->start;
my $node = $cluster->wait_leader;
my @followers = grep { $_ != $node } $cluster->nodes;

my %client;
for my $name ('is idle', 'keeps asking', 'has subscribed', 'waits for a list', 'does not read', 'waits for a commit') {
	$client{$name} = Kvd::Redis->new($node->port);
	$client{$name}->call('PING');
}
sub post { my ($name, @words) = @_; return $client{$name}->send_bytes(Kvd::Redis::encoded(@words)) }

is($client{'is idle'}->call(SET => large => 'x' x 1_000_000), 'OK', 'a large value is stored');
$client{'has subscribed'}->call(qw(SUBSCRIBE news));
post('waits for a list', qw(BLPOP jobs 0));
post('does not read', qw(GET large)) for 1 .. 50;
poll_until(sub { $client{'is idle'}->call(qw(INFO clients)) =~ /^blocked_clients:1\b/m }, 60, 'BLPOP to wait');
$cluster->stop($_) for @followers;
post('waits for a commit', qw(SET late 1));
$client{'keeps asking'}->call('PING') for 1 .. 100;
$node->kill9('postmaster');

sub living
{
	eval { $client{'keeps asking'}->call('PING') };
	my $all = Kvd::Test::processes();
	return grep { $all->{$_} } @{ $node->{orphans} };
}
eval { poll_until(sub { !living() }, 60, 'the children to end') };
my @left = living();
is(scalar @left, 0, 'no child is left');
kill 'KILL', @left;

$cluster->cont($_) for @followers;
$cluster->start_node($node);
$cluster->wait_leader;
is(length Kvd::Redis->new($node->port)->call(qw(GET large)), 1_000_000, 'the node starts again and serves');

done_testing();
