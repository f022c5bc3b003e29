#!/usr/bin/perl
#
# wakeups.t - a subscriber of notifications sleeps through writes that are nothing to it, and misses none (rule W7).
#
# Why so: each instance of a program that acts on expiry subscribes, and each wake-up costs a process its turn.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Test;

use constant { WRITES => 40, PASSWORD => 'a long password' };

$ENV{KVD_TEST_NO_PERIODIC_LOOK} = 1;
my $node = Kvd::Test->new('main')->init->start;
my $c = Kvd::Redis->new($node->port);
$c->call(qw(CONFIG SET notify-keyspace-events KEA));

sub ctl
{
	my $r = run_command({ stdin => PASSWORD . "\n" }, kvd_bin('kvctl'), '-D', $node->dir, @_);
	die "kvctl @_: $r->{err}" if $r->{code};
	return;
}

sub subscriber
{
	my ($command, $name, $user) = @_;
	my $s = Kvd::Redis->new($node->port);
	$s->call('AUTH', $user, PASSWORD) if $user;
	$s->call($command, $name);
	return $s;
}

sub message { my ($s) = @_; return join ' ', map {s/^__key.*?__://r} @{ value_of($s->answer) }[ -2, -1 ] }

sub sleeps_through
{
	my (@command) = @_;
	my $wakeups = sub { $node->client->stats('wait.')->{'wait.wakeups'} };
	my $before = $wakeups->();
	$c->call(@command) for 1 .. WRITES;
	return cmp_ok($wakeups->() - $before, '<', 3, "it sleeps through @command[0, 1]");
}

for ([qw(SUBSCRIBE __keyevent@0__:expired)], [qw(PSUBSCRIBE __keyevent@*__:expired)]) {
	my $s = subscriber(@$_);
	subtest "@$_" => sub {
		sleeps_through(@$_) for [qw(SET k 1)], [qw(HINCRBY h f 1)];
		$c->call(qw(SET k 1 PX 50));
		is(message($s), 'expired k', 'a TTL of SET');
		$c->call(qw(PEXPIRE h 50));
		is(message($s), 'expired h', 'a TTL of PEXPIRE');
		$c->ask(['MULTI'], [qw(SADD old 1)], [qw(PEXPIRE old 300)], [qw(RENAME old new)], ['EXEC'], [qw(SADD new 2)]);
		is(message($s), 'expired new', 'a TTL that was renamed and kept');
		$c->call('DEL', 'new');
		my ($lease) = $node->kvctl(qw(lease grant 1h))->{out} =~ /(\w+)/;
		ctl(qw(put leased 1 --lease), $lease);
		ctl(qw(lease revoke), $lease);
		is(message($s), 'expired leased', 'the end of a lease');
	};
}

for ([qw(SUBSCRIBE __keyevent@0__:hexpired)], [qw(PSUBSCRIBE __keyevent@*__:hexpired)],
	[qw(PSUBSCRIBE __keyevent@0__:*expired)])
{
	my $s = subscriber(@$_);
	$s->call(qw(SUBSCRIBE end));
	$c->ask([qw(HSET fields stays 1)], [qw(HSETEX fields PX 1 FIELDS 1 goes 1)]);
	poll_until(sub { $c->call(qw(KVD VERIFY fields)) == 2 }, 60, 'the parts of the field to go');
	$c->call(qw(PUBLISH end now));
	is(message($s), 'hexpired fields', "@$_ hears of an expired field");
}

for my $pattern (qw(__keyspace@0__:app:*:user7 __keyspace@*__:app:1:user7 __keyspace@0__:app:?:use\r7)) {
	my $s = subscriber('PSUBSCRIBE', $pattern);
	subtest $pattern => sub {
		sleeps_through(qw(SET app:1:user8 1));
		$c->call(qw(SET app:1:user7 1));
		is(message($s), 'app:1:user7 set', 'its own key');
	};
}

subtest 'filters hide nothing from other subscriptions' => sub {
	my $s = subscriber(qw(SUBSCRIBE __keyevent@0__:expired));
	$s->call(@$_) for [qw(SUBSCRIBE __keyevent@0__:del)], [qw(PSUBSCRIBE __keyspace@0__:*[xy)];
	$c->call(@$_) for [qw(DEL app:1:user7)], [qw(SET x 1)];
	is(message($s), 'del app:1:user7', 'another event');
	is(message($s), 'x set', 'a class at the end of a pattern');
};

subtest 'keys of other users' => sub {
	ctl(qw(user add a a:=rw --password-file -));
	my $s = subscriber(qw(SUBSCRIBE __keyevent@0__:expired a));
	sleeps_through(qw(SET b:k 1 EX 1000));
	$c->call(qw(SET a:k 1 PX 50));
	is(message($s), 'expired a:k', 'its own key');
	$c->call(qw(SET b:early 1 PX 2000));
	sleeps_through(qw(SET c:k), 'x' x 1000, qw(EX 1000));
	$s->call('PING');
	ctl(qw(user grant a b:=r));
	SKIP: {
		skip 'the machine has taken longer than the TTL', 1 if !$c->call(qw(EXISTS b:early));
		is(message($s), 'expired b:early', 'a TTL from before a grant');
	}
	$c->call(qw(SET b:late 1 PX 50));
	ok(poll_until(sub { message($s) eq 'expired b:late' }, 60, 'the message'), 'a TTL from after it');
};

subtest 'listeners of all kinds sleep through what they may not read' => sub {
	ctl(qw(user add m m:=rw --password-file -));
	my @listeners = map { subscriber(@$_, 'm') } [qw(PSUBSCRIBE __keyspace@0__:z:*)],
		[qw(SUBSCRIBE __keyspace@0__:z:k)], [qw(PSUBSCRIBE *)];
	my $cache = subscriber(qw(HELLO 3 m));
	$cache->call(qw(CLIENT TRACKING ON BCAST));
	sleeps_through(@$_) for [qw(SET z:k 1)], [qw(PUBLISH z:channel 1)];
	$c->call(qw(PUBLISH m:channel own));
	is(message($listeners[2]), 'm:channel own', 'its own channel');
	$cache->send_bytes(Kvd::Redis::encoded('AUTH', 'a', PASSWORD));
	$cache->answer;
	like($cache->answer, qr/invalidate\r\n_/, 'a login as another user empties the cache');
	$c->call(qw(SET a:cached 1));
	like($cache->answer, qr/a:cached/, "... and that user's keys wake it");
	ctl(qw(user grant m z:=r));
	$c->call(qw(DEL z:k));
	is(message($_), 'z:k del', 'after a grant it gets only what follows') for @listeners[ 0, 1 ];
};

subtest 'many patterns for the same keys' => sub {
	my @patterns = map {"__keyspace\@0__:many:*:user$_"} 1 .. 1000;
	my $s = subscriber('SUBSCRIBE', 'stays');
	my $interests = sub { $c->call(qw(SET many:1:user1000 1)); $node->client->stats('wait.')->{'wait.interests'} };
	$s->send_bytes(Kvd::Redis::encoded('PSUBSCRIBE', @patterns));
	$s->answer for @patterns;
	$interests->();
	is(message($s), 'many:1:user1000 set', 'the last one gets its key');
	cmp_ok($interests->(), '<', 200, 'the notifier has few interests for them');
};

done_testing();
