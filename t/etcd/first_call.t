#!/usr/bin/perl
#
# first_call.t - only a call that is served turns off the expiry of history (rule H7).
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::Http;
use Kvd::Shards;
use Kvd::StopPoint;
use Kvd::Test;

my $dir = $ENV{HOME} = test_dir();
run_command(kvd_bin('kvd'), '--make-secret', "$dir/secret");
my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0, steady => 1,
	settings => { peer_secret_file => "$dir/secret" })->start;
my ($leader, $follower) = ($cluster->wait_leader, $cluster->followers);

sub admin { my $node = shift; return run_command(kvd_bin('kvctl'), '-D', $node->dir, @_)->{out} =~ s/\n\z//r }
sub ages { return join ' ', map { admin($_, qw(stats history.ages)) =~ /(\d)\s*\z/ } $leader, $follower }

poll_until(sub { $leader->kvctl(qw(lease grant 1h))->{code} == 0 }, 60, 'the cluster to keep history');
admin($leader, @$_) for [qw(user add boss --admin)], [qw(user add app app/=r)], [qw(auth required)];
my $token = admin($leader, qw(token add app));
for my $node ($leader, $follower) {
	my $app = Kvd::Etcd->new($node->port, token => $token);
	poll_until(sub { ($app->call('kv/put', { key => 'k' })->{code} // 0) == 7 }, 60, 'the user');
	is($app->call(@$_)->{code}, 7, "$_->[0] is refused")
		for [ 'kv/range', { key => 'k' } ], [ 'kv/range', { key => 'k', range_end => 'l' } ],
		[ 'lease/grant', { TTL => 5 } ];
	ok($app->watch(key => 'k')->{created}{canceled}, 'so is a watch');
	is(ages(), '1 1', 'history still expires');
}
my $app = Kvd::Etcd->new($follower->port, token => $token);
# A second call would prove nothing, because a new cluster may log its members at any moment.
my ($end_of_log) = admin($leader, qw(stats log.inserted)) =~ /(\d+)\s*\z/;
cmp_ok($app->must('kv/range', { key => 'app/a', range_end => 'app/b' })->{header}{revision}, '>=', $end_of_log,
	'the mark precedes the first call that is served');
ok(poll_until(sub { ages() eq '0 0' }, 60, 'the mark'), 'history no longer expires');

say_why('the mark is applied just after the call has read once more');
$cluster->stop_node($_) for $cluster->nodes;
$cluster = Kvd::Cluster->new(nodes => 2, letter => 'm', proxy => 0)->start;
($leader, $follower) = ($cluster->wait_leader, $cluster->followers);
poll_until(sub { $leader->kvctl(qw(lease grant 1h))->{code} == 0 }, 60, 'the cluster to keep history');
my $operator = $leader->client;
$end_of_log = $operator->stats->{'log.inserted'};
my $point = Kvd::StopPoint->new('history-mark' => 'any');
my $http = Kvd::Http->new($leader->port)->send_request(POST => '/v3/kv/range', body => '{"key":"aw=="}');
$point->wait_held;
my $walwriter = Kvd::Shards::hold($follower, 'walwriter');
$point->advance;
kill 'CONT', $walwriter;
my $marked = $operator->stats->{'log.inserted'};
poll_until(sub { $operator->stats->{'log.applied'} >= $marked }, 60, 'the mark');
$point->release;
my ($revision) = $http->answer->{body} =~ /"revision":"(\d+)"/;
cmp_ok($revision, '>=', $end_of_log, 'the call has the revision of the mark');
done_testing;
