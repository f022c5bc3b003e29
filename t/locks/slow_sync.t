#!/usr/bin/perl
#
# slow_sync.t - a sync that takes longer than a TTL ends no lease whose client renews it (rule E6).
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Etcd;
use Kvd::Http;
use Kvd::Test;

use constant { TTL_S => 8, SYNC_MS => 12_000, RENEW => '/v1/lease/0000000000000001' };

my $delay = $ENV{KVD_TEST_SYNC_DELAY} = test_dir() . '/sync_delay';
my $node = Kvd::Test->new->init->start;
Kvd::Etcd::wait_for_etcd_api($node);
# The consensus worker repeats renewals, but not while it syncs the members of a new cluster.
poll_until(sub { -e $node->dir . '/kvd.members' }, 60, 'the first configuration');
my $etcd = Kvd::Etcd->new($node->port);
my $has_etcdctl = Kvd::Etcd::program_path('etcdctl');

sub exists_key { my ($key) = @_; return $node->client->get($key)->{status} eq 'OK' }

my %id = (http => 1, etcdctl => 2, abandoned => 3);
for my $key (sort keys %id) {
	$etcd->call('lease/grant', { ID => $id{$key}, TTL => TTL_S });
	$etcd->put($key, 'v', lease => $id{$key});
}
my $out = test_dir() . '/etcdctl.out';
spew($out, '');
my $keeper = $has_etcdctl && start_command({ out => $out, err => $out },
	Kvd::Etcd::etcdctl_command($node->port, 'lease', 'keep-alive', $id{etcdctl}));
poll_until(sub { -s $out }, 60, 'the first renewal') if $keeper;

say_why('One sync is slow. Other writes move log time on meanwhile.');
spew($delay, SYNC_MS . "\n");
my $http = Kvd::Http->new($node->port)->send_request(POST => RENEW, body => '');
my ($writer, $answered) = ($node->client, '');
for (1 .. 60 * 5) {
	$writer->put('other', 'v', ack => 'none');
	vec($answered, fileno $http->socket, 1) = 1;
	last if select $answered, undef, undef, 0.2;
	unlink $delay if $_ == 25;
}
is($http->head->{code}, 200, 'the renewal by HTTP is answered after the sync');
poll_until(sub { !exists_key('abandoned') }, 60, 'the end of the lease that nobody renews');
ok(exists_key('http'), 'its lease lives on, unlike the one that nobody renews');
is(Kvd::Http->new($node->port)->ask(POST => RENEW, body => '')->{code}, 200, 'and can be renewed');

SKIP: {
	skip 'etcdctl is not installed', 3 if !$keeper;
	ok(exists_key('etcdctl'), 'the lease of etcdctl lives on');
	is(Kvd::Test::wait_for($keeper, 0), undef, 'and etcdctl has not given it up') or diag slurp($out);
	like(slurp($out), qr/TTL\([1-5]\)/, 'meanwhile it was promised only what the lease had left');
	kill 'KILL', $keeper;
}

done_testing;
