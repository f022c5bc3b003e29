#!/usr/bin/perl
#
# events.t - a plain Redis client gets the messages, notifications and invalidations of all shards.
#
# Why so: the listeners connect to a follower of the production set-up before there are shards, and stay while it grows
# and shrinks. The third shard has no pool, so that relays carry events from it and to it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Production;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

Kvd::Production->or_skip;
my $cluster = Kvd::Production->new(election => 2000)->start;
my ($home) = $cluster->followers;
$cluster->add_user(qw(narrow m:open=r));
wait_for_channels($home);

sub on
{
	my ($node, @requests) = @_;
	my $c = Kvd::Redis->new($node->port);
	$c->call(split / /) for @requests;
	return $c;
}

sub login { return "AUTH $_[0] " . $cluster->password($_[0]) }
sub pending { return [ sort map { Kvd::Redis::as_line($_) =~ s/.*__://r } $_[0]->pending ] }
sub move { $cluster->administer(qw(shard move), @_); return Kvd::Shards::wait_moves($home) }

sub add_shard
{
	my ($name, @settings) = @_;
	my $port = keep_port();
	my $node = Kvd::Test->new($name)->init(port => $port, $cluster->admit($port), @settings)->start;
	$cluster->administer(qw(shard add), $name, "127.0.0.1:$port");
	return $node;
}

on($home, login('boss'), 'CONFIG SET notify-keyspace-events KA');
my $c = on($home, map {"SET $_:1 old"} qw(a m x));
my $notified = on($home, 'PSUBSCRIBE __keyspace@0__:*');
my $narrow = on($home, login('narrow'), 'PSUBSCRIBE __keyspace@0__:*');
my $early = on($home, 'SSUBSCRIBE m:news');
my $tracker = on($home, 'HELLO 3', 'CLIENT TRACKING ON', 'GET m:1');
my $broadcast = on($home, 'HELLO 3', 'CLIENT TRACKING ON BCAST PREFIX x:');

my ($second, $third) = (add_shard('s2'), add_shard('s3', pool_backends => 0));
move(qw(s2 m n));
my $mapper = Kvd::Shards::hold($second, 'mapper');
move(qw(s3 x y));
my $stale = on($second, 'MULTI');
$stale->call(has_lua() ? ('EVAL', 'return redis.call("GET", KEYS[1])', 1) : 'GET', 'x:1');
my $borrowed = sub { $cluster->wait_leader->client->stats->{'pool.left.request'} };
my $before = $borrowed->();
$stale->send_bytes(Kvd::Redis::encoded('EXEC'));
poll_until(sub { !has_lua() || $borrowed->() > $before }, 60, 'the old shard to get the transaction');
kill 'CONT', $mapper;
is_deeply([ $stale->lines(1) ], ['old'], 'a transaction that an old map has sent astray finds its shard');
is_deeply(pending($_), [], 'new shards and moves make no events') for $notified, $early, $tracker, $broadcast;

$c->call('SET', $_, 'new') for qw(a:1 m:1 m:open x:1);
is_deeply(pending($notified), [ map {"$_ set"} qw(a:1 m:1 m:open x:1) ], 'notifications come from all shards');
is_deeply(pending($narrow), ['m:open set'], '... for the keys that the user may read');
is_deeply([ $tracker->lines(1) ], ['invalidate m:1'], 'a key stays tracked when it moves');
is_deeply([ $broadcast->lines(1) ], ['invalidate x:1'], 'BCAST covers other shards');
is($tracker->call(qw(GET m:1)), 'new', 'a key of another shard is read');
is_deeply(pending($tracker), [], '... and may be cached');
$c->call(qw(PEXPIRE m:1 500));
is_deeply([ $tracker->lines(1) ], ['invalidate m:1'], '... until it changes');
is_deeply([ map {s/.*__://r} $notified->lines(2) ], [ 'm:1 expire', 'm:1 expired' ], 'expiry is reported');

for my $node (has_lua() ? ($home, $second, $third) : ()) {
	my $caching = on($node, 'HELLO 3', 'CLIENT TRACKING ON');
	for my $prefix (qw(a m x)) {
		my @script = ('EVAL', 'return redis.call("GET", ARGV[1])', 1, "$prefix:named");
		for my $requests ([ [ @script, "$prefix:1" ] ], [ ['MULTI'], [ @script, "$prefix:1" ], ['EXEC'] ]) {
			$caching->send_bytes(join '', map { Kvd::Redis::encoded(@$_) } @$requests);
			$caching->answer for @$requests;
			is_deeply(pending($caching), ['invalidate null'],
				$node->name . ", $prefix, $requests->[0][0]: a script that reads an unnamed key is not cached");
		}
		next if $node == $third || $prefix eq 'x';
		$caching->call(@script, "$prefix:named");
		is_deeply(pending($caching), [], '... but one that names it is');
	}
	$caching->socket->close;
}

my $of_database = on($home, 'SUBSCRIBE __keyspace@1__:a');
move(qw(s2 y), '');
on($home, 'SELECT 1', 'SET a 1');
is_deeply(pending($of_database), ['a set'], 'a database in another shard notifies, too');

$c->call(qw(SPUBLISH m:news before));
my @late = map { on($_, 'SSUBSCRIBE m:news') } $home, $second, $third;
is_deeply(pending($early), ['smessage m:news before'], 'a shard channel has moved under its subscriber');
is_deeply(pending($_), [], 'a new subscriber gets no earlier message') for @late;

$cluster->add_user(qw(sender m:=w));
for my $node ($home, $second, $third) {
	my $sender = on($node, login('sender'));
	ok(eval { poll_until(sub { $sender->call(qw(SPUBLISH m:news counted)) eq '4' }, 60) },
		'SPUBLISH counts the subscribers of all shards');
}
pending($_) for $early, @late;

my @plain = map { on($_, 'SUBSCRIBE news') } $home, $second, $third;
is($c->call(qw(PUBLISH news 1)), 3, 'PUBLISH counts the subscribers of all shards');
is_deeply(on($_)->call(qw(PUBSUB NUMSUB news none news)), [qw(news 3 none 0 news 3)], 'so does PUBSUB')
	for $home, $third;
is_deeply($c->call(qw(PUBSUB SHARDCHANNELS)), ['m:news'], '... which names a channel once');
is(on($second)->call(qw(PUBSUB NUMPAT)), 1, '... and a pattern');
is((on($second)->ask(['MULTI'], [qw(PUBSUB NUMPAT)], ['EXEC']))[-1], "*1\r\n:0\r\n", 'in MULTI it counts one shard');
is_deeply(on($second, login('narrow'), 'KVD PASSED')->call(qw(KVD CENSUS 0)), [], 'a census keeps to permissions');

my @sent;
for my $to (qw(s1 s2)) {
	$cluster->administer(qw(shard move), $to, qw(m n));
	poll_until(sub {
		for (1 .. 10) {
			$c->call(qw(SPUBLISH m:news), scalar @sent);
			push @sent, 'smessage m:news ' . @sent;
		}
		return $cluster->administer(qw(shard moves --format csv)) !~ /^\d/m;
	}, 60, 'the move');
}
is_deeply([ sort $_->lines(scalar @sent), @{ pending($_) } ], [ sort @sent ], 'moves lose and double no message')
	for $early, @late;

my $distant = on($second, 'SSUBSCRIBE a:news');
my ($heir) = grep { $_ != $home } $cluster->followers;
$c->call(qw(SPUBLISH a:news 1));
$cluster->administer(qr/leads already/, qw(cluster transfer), $heir->name);
$c->call(qw(SPUBLISH a:news 2));
is_deeply(pending($distant), [ map {"smessage a:news $_"} 1, 2 ], 'nor does a new leader of the other shard');

$_->socket->close for $distant, @late, @plain;
poll_until(sub { $cluster->kvctl(qw(shard remove s2))->{out} =~ /no longer a shard/ }, 120, 's2 to go');
$c->call(qw(SET m:2 back));
is_deeply([ map {s/.*__://r} $notified->lines(1) ], ['m:2 set'], 'a subscriber outlasts a shard');

my $old_login = login('sender');
$cluster->rotate_password('sender');
ok(eval { poll_until(sub { on($second)->call(split / /, $old_login) =~ /\AWRONGPASS/ }, 60) },
	'a removed shard learns that a password has ended');
is(on($second)->call(split / /, login('sender')), 'OK', '... and the new one');

is(on($home, login('boss'))->call('FLUSHDB'), 'OK', 'a flush');
like(($broadcast->lines(1))[0], qr/\Ainvalidate/, '... invalidates');
is_deeply(pending($notified), [], '... and makes no notifications');

# Each shard tells of the flush in its own time, but before its later writes.
$broadcast->send_bytes(Kvd::Redis::encoded(qw(CLIENT TRACKING ON BCAST PREFIX a:)));
1 until ($broadcast->lines(1))[0] eq 'OK';
for my $prefix (qw(a: x:)) {
	for my $key (map {"${prefix}last$_"} 1 .. 9) {
		my $told;
		$c->call('SET', $key, 1);
		$notified->lines(1);
		do { ($told) = $broadcast->lines(1) } until $told =~ /$key|null/;
		last if $told ne 'invalidate null'; # which may stand for this key, too
	}
}
$third->stop;
like(on($home)->call(qw(SSUBSCRIBE x:news)), qr/\ACLUSTERDOWN .* shard s3/, 'with a shard down, nobody subscribes');
like($notified->answer, qr/\A-CLUSTERDOWN .* shard s3/, '... a subscriber is told');
is_deeply([ $broadcast->lines(1) ], ['invalidate null'], '... and caches are emptied');
is($c->call(qw(SPUBLISH a:quiet 1)), 0, 'SPUBLISH goes on');
$_->stop for $second, $cluster->nodes;
done_testing;
