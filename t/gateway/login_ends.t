#!/usr/bin/perl
#
# login_ends.t - the end of a login has the same effect through a gateway as on a direct connection (rule Y2).
#
# Why so: a gateway has no users, and answers many commands itself. So a client in each state is opened twice, at the
# node and at the gateway, and what the two receive is compared. Errors are compared by their first word.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Gateway;
use Kvd::Redis;
use Kvd::Test;

my $node = Kvd::Test->new('main')->init->start;
my %password;

sub administer
{
	my $r = run_command(kvd_bin('kvctl'), '-D', $node->dir, @_);
	return $r->{code} == 0 ? $r->{out} =~ s/\n\z//r : die "kvctl @_: $r->{err}";
}

sub add_user
{
	my ($user, @permissions) = @_;
	administer(qw(user add), $user, @permissions);
	return $password{$user} = administer(qw(user passwd), $user);
}

add_user(qw(boss --admin));
administer(qw(auth required));
my $gateway = Kvd::Gateway->new('gw', $node)->start->wait_ready;

sub client
{
	my ($user, $server, @requests) = @_;
	my $redis = Kvd::Redis->new($server->port);
	my @answers = $redis->ask([ AUTH => $user, $password{$user} ], map { [ split / / ] } @requests);
	return (grep {/\A-/} @answers) ? die "$user cannot prepare: @answers" : $redis;
}

sub next_event
{
	my ($redis) = @_;
	my $answer = eval { $redis->answer } // return $@ =~ /has ended|reset by peer/ ? 'closed' : "nothing: $@";
	return next_event($redis) if $answer eq ">2\r\n\$10\r\ninvalidate\r\n_\r\n";    # A stall may empty a cache.
	return $answer =~ /\A-(\w+)/ ? $1 : Kvd::Redis::as_line($answer);
}

# Sends each step as a request, and returns what comes for it. For the step "-", nothing is sent.
sub events
{
	my ($redis, @steps) = @_;
	local $SIG{PIPE} = 'IGNORE';
	return join ', ',
		map { $redis->send_bytes(Kvd::Redis::encoded(split / /)) if $_ ne '-'; next_event($redis) } @steps;
}

# Takes the steps with both clients. It stops at the first difference, because an event may never come after that.
sub compare
{
	my ($what, $pair, @steps) = @_;
	my (@direct, @through);
	for my $step (@steps) {
		push @direct, events($pair->[0], $step);
		push @through, events($pair->[1], $step);
		last if $direct[-1] ne $through[-1];
	}
	return is("@through", "@direct", "$what: @direct");
}

# Each state has its name, the requests that lead to it, and the steps after the end of the login.
my @states = (
	[ 'an idle client that reads', [], ['GET k'] ],
	[ 'an idle client that selects', [], [ 'PING', 'SELECT 1' ] ],
	[ 'an idle client that lists connections', [], ['CLIENT LIST'] ],
	[ 'an idle client that subscribes', [], [ 'SUBSCRIBE news', 'PING', 'GET k' ] ],
	[ 'an idle client that begins to track', ['HELLO 3'], ['CLIENT TRACKING ON'] ],
	[ 'a tracking client', [ 'HELLO 3', 'CLIENT TRACKING ON', 'GET k' ], [qw(- -)] ],
	[ 'a client that tracks a prefix', [ 'HELLO 3', 'CLIENT TRACKING ON BCAST' ], [qw(- -)] ],
	[ 'a subscriber', ['SUBSCRIBE news'], [qw(- -)] ],
	[ 'a client in MULTI that queues', ['MULTI'], ['SET k 1'] ],
	[ 'a client in MULTI that executes', [ 'WATCH k', 'MULTI', 'SET k 1' ], ['EXEC'] ],
	[ 'a client that logs in again', [], [ 'AUTH leaver wrong', 'SELECT 1' ] ],
);

sub open_twice { my @requests = @_; return [ map { client('leaver', $_, @requests) } $node, $gateway ] }

sub wait_for_waiters
{
	my ($server, $n) = @_;
	my $boss = client('leaver', $server);
	return poll_until(sub { (() = $boss->call(qw(CLIENT LIST)) =~ /flags=b/g) == $n }, 30, 'the waiters to block');
}

for my $end ([qw(user passwd leaver)], [qw(user set leaver --disable)], [qw(user delete leaver)]) {
	subtest "@$end" => sub {
		add_user(qw(leaver =rw));
		my @pairs = map { open_twice(@{ $_->[1] }) } @states;
		my @waiters = map { open_twice() } 1, 2;
		$_->send_bytes(Kvd::Redis::encoded(qw(BLPOP jobs 0))) for map {@$_} @waiters;
		wait_for_waiters($_, 2) for $node, $gateway;
		my ($killer, $victim) = map { client('leaver', $gateway) } 1, 2;
		my $id = $victim->call(qw(CLIENT ID));

		administer(@$end);
		is(events($killer, "CLIENT KILL ID $id"), 'closed', 'CLIENT KILL closes only its sender');
		is(events($victim, 'PING'), 'PONG', '... and not the connection that it names');

		# The answer to this login tells the gateway of the change, which it would otherwise learn within a second.
		my $boss = client('boss', $gateway);
		compare($states[$_][0], $pairs[$_], @{ $states[$_][2] }) for 0 .. $#states;
		$boss->call(qw(RPUSH jobs 1));
		compare('a blocked client', $_, '-', 'GET k') for @waiters;
		is(events($boss, 'EXISTS k', 'DEL jobs'), '0, 1', 'none of them has done anything');
		administer(qw(user delete leaver)) if $end->[1] ne 'delete';
	};
}

subtest 'a change that leaves the login valid' => sub {
	add_user(qw(stayer =rw));
	my ($queuer, $subscriber) = map { client('stayer', $gateway, @$_) } [ 'WATCH k', 'MULTI' ], ['SUBSCRIBE news'];
	add_user(qw(other =r));
	client('boss', $gateway, 'PUBLISH news hello');
	is(events($queuer, 'INCR n', 'INCR n', 'EXEC'), 'QUEUED, QUEUED, 1 2', 'a MULTI goes on');
	is(events($subscriber, '-'), 'message news hello', 'so does a subscriber');
};

subtest 'a command that the user may not run is refused when it is queued' => sub {
	add_user(qw(leaver =rw --monitor));
	for my $commands (['CONFIG SET slowlog-max-len 7'], [ 'FCALL f 1 k', 'FCALL f 1 k' ], ['SLOWLOG RESET'],
		[ 'CONFIG GET maxmemory', 'ACL USERS' ]) {
		compare("@$commands", open_twice('MULTI', 'SET refused 1'), @$commands, 'EXEC', 'EXISTS refused');
	}
	compare('with the permission', open_twice('MULTI'), 'MODULE LIST', 'MODULE LIST', 'EXEC');

	my $queuer = client('leaver', $gateway, 'MULTI', 'SET refused 1', 'MODULE LIST');
	administer(qw(user revoke leaver --monitor));
	is(events($queuer, 'EXEC', 'EXISTS refused'), 'NOPERM, 0', 'the node checks again at EXEC');
};
is($gateway->stop, 0, 'the gateway stops');
$node->stop;
done_testing;
