#!/usr/bin/perl
#
# advertised_address.t - nodes reach each other also where only clients reach the addresses that they advertise.
#
# Why so: behind address translation, such as a port that Docker publishes, advertise_address leads nowhere from inside.
# Here it names ports at which nobody listens. Followers need the leader's port for clients to forward and to catch up.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0);
my %outside = map { ($_->name => '127.0.0.1:' . keep_port()) } $cluster->nodes;
$_->{settings} = { advertise_address => $outside{ $_->name } } for $cluster->nodes;
$cluster->start;
my $leader = $cluster->wait_leader;
my ($near, $away) = $cluster->followers;

my $c = Kvd::Redis->new($near->port);
is($c->call(qw(SET a 1)), 'OK', 'a follower forwards a write');
is($c->call(qw(GET a)), 1, '... and a read');
is(run_command(kvd_bin('kvctl'), '-D', $near->dir, qw(put b 2))->{code}, 0, '... and what kvctl -D asks for');
is(join(':', @{ $c->call(qw(SENTINEL get-master-addr-by-name mymaster)) }), $outside{ $leader->name },
	'clients are told the advertised address');

$cluster->kill9($away);
$c->call('SET', "large$_", 'v' x 4e6) for 1 .. 25; # more than the leader's ring holds
$c->call(qw(SET last 3));
$cluster->start_node($away);
poll_until(sub { (eval { $away->client->get('last', read => 'local')->{value} } // '') eq 3 }, 120,
	'the follower to catch up');
like($away->log, qr/far behind: fetching/, 'a follower that was far behind has fetched from the leader');

done_testing;
