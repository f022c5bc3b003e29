#!/usr/bin/perl
#
# raised_versions.t - versions rise when a range comes from a shard whose log is longer.
#
# Why so: clients use versions as fencing tokens, and compare by them. So all doors have to tell the same version, a
# condition has to mean what the client was told, and no version may be told that the write does not have.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Http;
use Kvd::Proto qw(:all);
use Kvd::Redis;
use Kvd::Shards;

use constant FAR => 5_000_000_000_000; # what the other shard's log has come to

my $delay = test_dir() . '/sync_delay';
local $ENV{KVD_TEST_SYNC_DELAY} = $delay;
my $shards = Kvd::Shards->new(2)->start;
my $node = $shards->node('b');
Kvd::Shards::without_movers($node);
my $c = $node->client(forwarded => 1);
my $mover = $node->client(forwarded => 1);
my $tag = '{' . $shards->key_of('b') . '}';
my ($key, $other, $late) = map {"$tag$_"} qw(a b c);
my %range = (start => $tag, end => "$tag~");

# A range comes from shard 1, by move 1.
my %move = (other => 1, move => 1, slots => [ 1000, 3000 ]);
sub step { my ($kind, %o) = @_; return Kvd::Shards::step($mover, $kind, %move, %o) }

my $old = $c->put($key, 'old')->{version};
$c->put($other, 'old');
my $scan = $c->scan(%range, limit => 1);
my $coming = step('COMING');
is($coming->{state}, 'COMING', 'a range comes');
is(step('OWN', version => FAR)->{state}, 'COMING', 'versions here are too low for it');
$move{attempt} = $coming->{attempt};

# --- no version is told early ------------------------------------------------------------------------------
my $watcher = $node->client;
my @clients = map { $node->client(forwarded => 1) } 1 .. 4;

# Of all clients at once: the versions that they are told.
sub put_all
{
	my @ids = map { $_->request($CMD{PUT}, put_payload($late, 'x')) } @clients;
	return map { unpack 'Q<', $clients[$_]->answer($ids[$_], $CMD{PUT})->{payload} } 0 .. $#clients;
}
spew($delay, "20\n");
put_all() for 1 .. 10; # the WAL writer gets to know the clients whose answers it will send
step('NEWBASE');
my $end = $watcher->stats->{'log.inserted'};
spew($delay, "500\n"); # so that writes meet a flush that is under way
my $base = $mover->request($NODE_CMD{SHARD_STEP}, pack('Cx3V', 1, 0)
		. pack('CCvQ<5', 6, 0, 1, 1, $move{attempt}, 0, FAR, 0) . "\2" . pack('n', 1000) . "\2" . pack('n', 3000));
poll_until(sub { $watcher->stats->{'log.inserted'} > $end }, 20, 'BASE to be in the log');
my %told = map { $_ => 1 } put_all();
$mover->answer($base, $NODE_CMD{SHARD_STEP});
unlink $delay;
ok($told{ $c->get($late)->{version} }, 'the version of the last write was told to its client');
is(scalar(grep { $_ > FAR } keys %told), 4, 'all are above those of the other shard');
is(step('OWN', version => FAR)->{state}, 'OWNED', 'now the range is taken');

# --- one version at every door -----------------------------------------------------------------------------
is($c->get($key)->{version}, $old, 'what was written before keeps its version');
my $new = $c->put($key, 'new')->{version};
cmp_ok($new, '>', FAR, 'a write has a version above those of the other shard');
is($c->get($key)->{version}, $new, 'GET');
is($c->mget([$key])->{entries}[0]{version}, $new, 'MGET');
my ($entry) = grep { $_->{key} eq $key } @{ $c->scan(%range)->{entries} };
is($entry->{version}, $new, 'SCAN');
my $http = Kvd::Http->new($node->port);
is($http->ask('GET', "/v1/kv/$key")->{field}{etag}, qq("$new"), 'HTTP');
like($http->ask('GET', "/v1/scan?prefix=$tag")->{body}, qr/"version":"$new"/, 'a scan by HTTP');
like($node->kvctl('get', '--with-version', $key)->{out}, qr/\b$new\b/, 'kvctl');

# --- conditions are by what clients were told --------------------------------------------------------------
my $failed = $c->put($key, 'x', if => 'version', expect => $old);
is("$failed->{status} $failed->{detail}", "CONDITION_FAILED $new", 'an older version does not do');
$failed = $c->put($key, 'x', if => 'version', expect => $new & 0xffffffff);
is($failed->{status}, 'CONDITION_FAILED', '... nor a position');
my $next = $c->put($key, 'newer', if => 'version', expect => $new);
is($next->{status}, 'OK', 'the right one does');
cmp_ok($next->{version}, '>', $new, '... and the next one is higher');
my @match = (fields => [qq(If-Match: "$next->{version}")]);
is($http->ask('PUT', "/v1/kv/$key", body => 'by HTTP', @match)->{code}, 204, 'If-Match');
my $redis = Kvd::Redis->new($node->port);
$redis->call('WATCH', $key);
$redis->call('MULTI');
$redis->call('SET', $key, 'by Redis');
is_deeply($redis->call('EXEC'), ['OK'], 'WATCH finds that nobody has changed the key');

# --- versions and snapshots that come back -----------------------------------------------------------------
$new = $c->put($key, 'newest')->{version};
is($c->get($key, at_least => $new)->{value}, 'newest', 'at_least');
is($c->get($key, at_least => $new, read => 'local')->{value}, 'newest', '... of a local read');
is($c->get($key, at_least => FAR * 2, read => 'local')->{status}, 'OK', 'a version of another shard is not waited for');
is($c->scan(Kvd::Client::behind($scan, %range))->{status}, 'OK', 'a scan goes on that began before');
my $page = $c->scan(%range, limit => 1);
cmp_ok($page->{snapshot}, '>', $new, 'a snapshot is above the versions that it shows');
$c->put($_, 'after the page') for $key, $other, $late;
my @rest = map { $_->{value} } @{ $c->scan(Kvd::Client::behind($page, %range))->{entries} };
is(scalar(grep { $_ eq 'after the page' } @rest), 0, 'the next page is of the same moment');
my $session = $c->session_open->{session};
is($c->put($key, 'stamped', stamp => [ $session, 1, 1 ])->{version},
	$c->put($key, 'stamped', stamp => [ $session, 1, 1 ])->{version}, 'a copy of a write is told the same version');

# --- after a crash -----------------------------------------------------------------------------------------
$new = $c->get($key)->{version};
$node->kill9('walwriter');
$node->wait_restart(1);
$c = $node->client(forwarded => 1);
is($c->get($key)->{version}, $new, 'the same after a crash');
cmp_ok($c->put($key, 'again')->{version}, '>', $new, '... and they go on rising');

Kvd::Shards::stop($shards->nodes);
done_testing;
