#!/usr/bin/perl
#
# channels.t - grants for channels decide wherever a message is published or delivered.
#
# Why so: a node, a follower, a gateway and another shard each check a message at another place. Messages arrive in
# order, so one that must arrive shows that the earlier ones were withheld.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Gateway;
use Kvd::Http;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

$ENV{HOME} = test_dir();    # no ~/.kvpass
my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret);
my %password;
my @settings = (peer_secret_file => $secret, notify_keyspace_events => 'keyspace,keyevent,string');

my %USERS = (
	old => [qw(app:=rw)],
	careful => [qw(=rw --deny keys --deny sort)],
	added => [qw(app:=rw &news:=r)],
	sessions => [qw(app:=rw &=rw --script)],
	no_channels => [qw(=rw &= &open=rw --script)],
	bus => [qw(&news:=rw &news:secret=)],
	events => [qw(app:=r &= &__keyevent@0__:=r)],
	member => [qw(--group bus)]);

sub administer
{
	my ($node, @words) = @_;
	my $r;
	poll_until(sub { ($r = run_command(kvd_bin('kvctl'), '-D', $node->dir, @words))->{code} == 0 }, 60,
		sub {"kvctl @words: $r->{err}"});
	return $r->{out};
}

sub add_users
{
	my ($node) = @_;
	$password{$_} = administer($node, qw(user add), $_, @{ $USERS{$_} }) =~ s/\n//r for sort keys %USERS;
	return;
}

sub connect_as
{
	my ($server, $user) = @_;
	my $c;
	poll_until(sub { ($c = Kvd::Redis->new($server->port))->call(AUTH => $user, $password{$user}) eq 'OK' }, 60, $user);
	return $c;
}

sub listener
{
	my ($server, $user, $request) = @_;
	my $c = connect_as($server, $user);
	my ($answer) = $c->ask([ split ' ', $request ]);
	return $answer =~ /\A\*3/ ? $c : die "$user: $request: $answer";
}

sub next_message { my ($c) = @_; return join ' ', (split ' ', ($c->lines(1))[0])[ -2, -1 ] }

# $server is where the users connect, and $node takes the administrator's commands.
sub check
{
	my ($server, $node) = @_;
	my $boss = Kvd::Redis->new($node->port);
	connect_as($server, 'sessions');
	for (
		[ old => 'PUBLISH app:1 m', 'SUBSCRIBE app:1', '!SUBSCRIBE news:1', 'PSUBSCRIBE __key*' ],
		[ added => 'PUBLISH app:1 m', 'PSUBSCRIBE app:*', 'PSUBSCRIBE news:*', '!PUBLISH news:1 m', '!GET news:1',
			'!PSUBSCRIBE new*' ],
		[ sessions => 'PUBLISH any m', 'SPUBLISH any m', 'PSUBSCRIBE a*', 'PUBSUB NUMSUB any', '!GET any' ],
		[ no_channels => 'GET any', 'PUBLISH open m', '!PUBLISH any m', '!SPUBLISH any m', '!SUBSCRIBE any',
			'!SSUBSCRIBE any', '!PUBSUB NUMSUB any', '!PSUBSCRIBE __key*', '!SUBSCRIBE __keyevent@0__:set' ],
		[ bus => 'PUBLISH news:1 m', 'CONFIG GET databases', '!CONFIG GET dir', 'PSUBSCRIBE news:a*',
			'!PSUBSCRIBE news:*', '!SUBSCRIBE news:secret' ],
		[ careful => 'SCAN 0', '!KEYS *', '!SORT l', 'SORT_RO l' ],
		[ member => 'PUBLISH news:1 m', '!PUBLISH app:1 m' ])
	{
		my ($user, @requests) = @$_;
		for (@requests) {
			my ($denied, $request) = /\A(!?)(.*)/;
			like((connect_as($server, $user)->ask([ split ' ', $request ]))[0], $denied ? qr/\A-NOPERM/ : qr/\A[^-]/,
				"$user: $_");
		}
	}
	like((connect_as($server, 'no_channels')->ask(['MULTI'], [qw(PUBLISH any m)], ['EXEC']))[-1], qr/NOPERM/,
		'a transaction is checked');
	if (has_lua()) {
		my @script = ('EVAL', 'return redis.call("PUBLISH", "any", "m")', 0);
		like((connect_as($server, 'no_channels')->ask(\@script))[0], qr/\A-.*may not write this channel/,
			'so is a script');
		like((connect_as($server, 'sessions')->ask(\@script))[0], qr/\A:/, '... which needs no key for a channel');
	}

	my $news = listener($server, bus => 'SUBSCRIBE news:1');
	is(connect_as($server, 'member')->call(qw(PUBLISH news:1 first)), 1, 'a user without keys counts as a subscriber');
	is(next_message($news), 'news:1 first', '... and gets the message');
	for my $channel (qw(news:a news:b news:c)) {
		my $c = listener($server, bus => "SSUBSCRIBE $channel");
		$boss->call(SPUBLISH => $channel, 'm');
		is(next_message($c), "$channel m", '... also on a shard channel');
	}
	$news->ask([qw(SUBSCRIBE news:2)]);
	administer($node, qw(user grant bus &news:1=));
	$boss->ask([qw(PUBLISH news:1 withheld)], [qw(PUBLISH news:2 last)]);
	is(next_message($news), 'news:2 last', 'a subscription loses what is taken from its user');
	administer($node, qw(user revoke bus &news:1));

	my $events = listener($server, events => 'SUBSCRIBE __keyevent@0__:set');
	$boss->call(SET => $_, 1) for '{app:}other', 'app:';
	is(next_message($events), '__keyevent@0__:set app:', 'a notification needs its key, too');
	$events->ask([qw(SUBSCRIBE __keyevent@0__:append)]);
	administer($node, qw(user grant events &__keyevent@0__:set=));
	$boss->call($_, 'app:', 1) for qw(SET APPEND);
	is(next_message($events), '__keyevent@0__:append app:', '... and its channel');
	my $all = listener($server, events => 'PSUBSCRIBE *');
	$boss->call($_, 'app:', 1) for qw(SET APPEND);
	is(next_message($all), '__keyevent@0__:append app:', 'a pattern hears a change on its open channels alone');
	administer($node, qw(user revoke events &__keyevent@0__:set));
	return;
}

my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0, settings => {@settings})->start;
my ($leader, $follower) = ($cluster->wait_leader, $cluster->followers);
add_users($leader);
like(administer($leader, qw(user show added)), qr/\tapp:=rw &news:=r\t/, 'kvctl shows a grant for channels');
like(Kvd::Redis->new($leader->port)->call(qw(ACL LIST))->[1], qr/ ~app:\* &app:\* &news:\* /,
	'... and so does ACL LIST');
like(Kvd::Http->new($leader->port)->ask(GET => '/v1/users')->{body},
	qr/"channels":\[\{"prefix":"news:".*"denied":\["keys","sort"/, '... and the list of the console');
subtest leader => \&check, $leader, $leader;
subtest follower => \&check, $follower, $leader;
subtest gateway => \&check, Kvd::Gateway->new('gw', $cluster)->start->wait_ready, $leader;

my $shards = Kvd::Shards->new(2, @settings)->start;
add_users($shards->node('a'));
subtest 'a shard' => \&check, $shards->node('b'), $shards->node('a');
subtest 'a gateway of shards' => \&check, Kvd::Gateway->new('gw2', $shards)->start->wait_ready, $shards->node('a');
done_testing;
