#!/usr/bin/perl
#
# watchers.t - GET /v1/watchers: who watches at a node, and how far behind.
#
# Why so: an operator looks here for the client that does not read. An idle one must not look like it, and one that has
# gone must not stay listed. A monitor may see who watches, but not the names of keys.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP;
use MIME::Base64 qw(encode_base64);
use Kvd::Http;
use Kvd::Redis;
use Kvd::Test;

my $node = Kvd::Test->new('main')->init->start;
my $client = $node->client;

sub ask { return Kvd::Http->new($node->port)->ask(@_) }
sub watchers { return @{ decode_json(ask(GET => '/v1/watchers')->{body})->{watchers} } }

sub wait_watchers
{
	my ($n) = @_;
	return @{ poll_until(sub { my @all = watchers(); @all == $n && \@all }, 60, "$n watchers") };
}

sub watch
{
	my ($query, @options) = @_;
	my $http = Kvd::Http->new($node->port, receive_buffer => 4096);
	$http->send_request(GET => "/v1/watch?$query", @options);
	return $http;
}

poll_until(sub { ask(GET => '/v1/watch?prefix=&wait=1ms')->{code} == 200 }, 60, 'history to begin');
my ($idle, $stalled) = map { watch($_) } 'key=quiet', 'prefix=big/';
is(join(', ', sort map { "$_->{protocol} $_->{ranges} $_->{first} " . ($_->{single} ? 'key' : 'range') }
	wait_watchers(2)), 'http 1 big/ range, http 1 quiet key', 'what they watch');
is($client->stats->{'watch.watchers'}, 2, 'they are counted');
$client->put('big/k', 'x' x 1_000_000) for 1 .. 16;
ok(poll_until(sub {
	my ($first, $second) = wait_watchers(2);
	$first->{first} eq 'big/' && $first->{lag_bytes} > 1_000_000 && $second->{lag_bytes} == 0;
}, 60, 'the lag'), 'the one that does not read is behind, and comes first; the idle one is not');
close $_->socket for $idle, $stalled;
is(scalar(() = wait_watchers(0)), 0, 'they leave');

my $redis = Kvd::Redis->new($node->port);
$redis->send_bytes("SUBSCRIBE news\r\n");
my ($subscriber) = wait_watchers(1);
is("$subscriber->{protocol} " . ($subscriber->{channels} ? 'channels' : 'keys'), 'redis channels', 'a subscriber');
close $redis->socket;
wait_watchers(0);

my %login = map { $_->[0] => $node->kvctl(qw(user add), @$_)->{out} =~ s/\n//r } [qw(eye --monitor)], [qw(app =r)];
sub as { return (fields => [ 'Authorization: Basic ' . encode_base64("$_[0]:$login{$_[0]}", '') ]) }
my $secret = watch('key=secret', as('app'));
is(join(' ', @{ (wait_watchers(1))[0] }{qw(user first)}), 'app secret', 'an administrator sees the key');
like(ask(GET => '/v1/watchers', as('eye'))->{body}, qr/\A(?!.*secret).*"user":"app"/, 'a monitor sees only who');
is(ask(GET => '/v1/watchers', as('app'))->{code}, 403, 'others see nothing');

is($node->stop, 0, 'stop');
done_testing;
