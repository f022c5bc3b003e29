#!/usr/bin/perl
#
# without_secret.t - a user's permissions hold through a follower, also if the nodes have no secret.
#
# Why so: such a follower is an anonymous client of its leader, and those may do everything. So it names the user, which
# must only take permissions away. Any client can name a user in this way, so that must never replace a login.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use MIME::Base64 qw(encode_base64);
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Proto qw(:all);
use Kvd::Redis;
use Kvd::Test;

$ENV{HOME} = test_dir(); # kvctl must not find a ~/.kvpass

sub add_user { my ($node, @words) = @_; return ($words[0], $node->kvctl(qw(user add), @words)->{out} =~ s/\n\z//r) }

my %settings = (follower_requests => 'forward');
my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0, settings => \%settings)->start;
my ($leader, $follower) = ($cluster->wait_leader, $cluster->followers);
wait_for_channels($cluster->nodes);
my @app = add_user($leader, qw(app app:=rw --from 127.0.0.0/8));
my @other = add_user($leader, qw(other other:=rw));
$cluster->wait_settled;

my ($anybody, $redis) = map { Kvd::Redis->new($follower->port) } 1, 2;
is($anybody->call(qw(RPUSH other:jobs 1 2)), 2, 'a client without a login may do everything');
$redis->call('AUTH', @app);
is($redis->call(qw(SET app:k v)), 'OK', 'a user may write its keys');
like($redis->call(split / /), qr/\ANOPERM /, "... but not $_")
	for 'SET other:k v', 'LRANGE other:jobs 0 -1', 'BLPOP other:jobs 0', 'FLUSHALL';
like(($redis->ask(['MULTI'], [qw(LPOP other:jobs)], ['EXEC']))[2], qr/\A-NOPERM /, '... also in MULTI');
$redis->send_bytes(Kvd::Redis::encoded(qw(BLPOP app:jobs 0)));
poll_until(sub { $anybody->call(qw(INFO clients)) =~ /^blocked_clients:1\r/m }, 60, 'the user to wait');
$anybody->call(qw(RPUSH app:jobs 1));
is_deeply([ $redis->lines(1) ], ['app:jobs 1'], 'it waits for its own list');
$redis->call('AUTH', @other);
is($redis->call(qw(LPOP other:jobs)), 1, 'the next user of the connection has its own permissions');
like($redis->call(qw(GET app:k)), qr/\ANOPERM /, '... and no others');
$redis->call('RESET');
is($redis->call(qw(EXISTS app:k other:jobs)), 2, 'after RESET the connection is anonymous again');

my $binary = $follower->client(user => $app[0], password => $app[1]);
is(join(' ', map { $binary->put($_, 'v')->{status} } qw(app:k other:k)), 'OK DENIED', 'the binary protocol');
my $http = Kvd::Http->new($follower->port);
my $login = 'Authorization: Basic ' . encode_base64(join(':', @app), '');
is(join(' ', map { $http->ask(GET => "/v1/kv/$_", fields => [$login])->{code} } qw(app:k other:k)), '200 403', 'HTTP');
is($http->ask(GET => '/v1/kv/other:k')->{code}, 404, '... and its next request without a login');
is($leader->kvctl(qw(user set app --disable))->{code}, 0, 'the user is disabled');
is($binary->put('app:k', 'v')->{status}, 'DENIED', '... at once');
$cluster->stop_node($_) for $cluster->nodes;

say_why('a client that only names a user has not logged in');
my $node = Kvd::Test->new('alone')->init->start;
my @boss = add_user($node, qw(boss --admin));
my $step_3 = sub { pack('CCx2CCa16', 3, 4, 1, 4, "\x0a\0\0\1") . $_[0] . "\0" x 34 };
my @named = map { $node->client } 1, 2;
is($named[$_]->call($NODE_CMD{AUTH}, $step_3->(('boss', '#local')[$_]))->{status}, 'OK', 'it names one') for 0, 1;
is($node->kvctl(qw(auth required))->{code}, 0, 'everybody has to log in');
is($_->put('k', 'v')->{status}, 'LOGIN_NEEDED', '... and so has that client') for @named;
$named[0]->call($NODE_CMD{AUTH}, $step_3->('boss'));
is($named[0]->put('k', 'v')->{status}, 'LOGIN_NEEDED', '... also if it names the user again');
my $logged_in = $node->client(user => $boss[0], password => $boss[1]);
is($logged_in->call($NODE_CMD{AUTH}, $step_3->('#local'))->{status}, 'FOREIGN', 'a user cannot take another name');
is($node->stop, 0, 'the node stops');
done_testing;
