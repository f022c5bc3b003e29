#!/usr/bin/perl
#
# trust.t - a gateway has no permissions of its own, and its link gives nobody more than a connection would (rules Y).
#
# Why so: anybody who reaches a node can open such a link. So half of the checks send its frames by hand.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Socket::INET;
use List::Util qw(first);
use Kvd::Gateway;
use Kvd::GatewayLink;
use Kvd::Redis;
use Kvd::Test;
use Kvd::Tls;

use constant { NOBODY => "\1", REMOTE => "\0" };

my $no_tls = tls_missing();
Kvd::Tls->new('ca')->issue('node') if !$no_tls;
my $node = Kvd::Test->new('main')->init($no_tls ? () : tls_settings('node'))->start;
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
add_user($_, "$_:=rw") for qw(red blue);
administer(qw(auth required));
my $gateway = Kvd::Gateway->new('gw', $node)->start->wait_ready;

sub client
{
	my ($user, $port) = (@_, $gateway->port);
	my $redis = Kvd::Redis->new($port);
	return $redis->call(AUTH => $user, $password{$user}) eq 'OK' ? $redis : die "$user cannot log in\n";
}

sub answer_to { my ($redis, @words) = @_; return ($redis->ask(\@words))[0] }

# An error may come before the end.
sub is_closed
{
	my ($redis) = @_;
	my $answer;
	1 while ($answer = eval { $redis->answer } // '') =~ /\A-/;
	diag $answer || $@ if $answer ne '' || $@ !~ /has ended/;
	return $answer eq '' && $@ =~ /has ended/;
}

sub new_link { return Kvd::GatewayLink->new($node->port, @_) }

subtest "the gateway's clients" => sub {
	my ($nobody, $red, $blue) = (Kvd::Redis->new($gateway->port), client('red'), client('blue'));
	like(answer_to($nobody, @$_), qr/\A-NOAUTH/, "@$_ needs a login") for [qw(GET red:k)], [qw(CLIENT LIST)], ['INFO'];
	like(answer_to($nobody, qw(AUTH red wrong)), qr/\A-WRONGPASS/, 'a wrong password');
	like(answer_to($nobody, HELLO => 3, AUTH => red => $password{red}), qr/\A%/, 'HELLO logs in, too');
	is($red->call(qw(SET red:k 1)), 'OK', 'a user writes its keys');
	like(answer_to($blue, @$_), qr/\A-NOPERM/, "another user may not @$_")
		for [qw(GET red:k)], [qw(BLPOP red:l 1)], [qw(WATCH red:k)], [qw(SUBSCRIBE red:news)], [qw(PSUBSCRIBE *d:*)],
		[qw(CONFIG SET slowlog-max-len 1)], [qw(CLIENT UNBLOCK 1)];
	unlike($blue->call(qw(CLIENT LIST)), qr/user=red/, '... nor see its connections');
	answer_to($blue, qw(CLIENT KILL USER red));
	is($red->call(qw(GET red:k)), 1, '... nor end them');
	is(client('boss')->call(qw(CONFIG SET slowlog-max-len 100)), 'OK', 'an administrator is one through the gateway');

	$red->ask([qw(PSUBSCRIBE red:*)]);
	$blue->ask([qw(SUBSCRIBE blue:news __keyspace@0__:red:k)]);
	$blue->answer;
	client('boss')->ask([qw(CONFIG SET notify-keyspace-events KA)], [qw(SET red:k 2)], [qw(PUBLISH blue:news 1)]);
	like($blue->answer, qr/blue:news/, "a subscriber hears nothing of another user's keys");
};

subtest 'a login ends' => sub {
	add_user(qw(leaver =rw));
	for my $end ([qw(user passwd leaver)], [qw(user delete leaver)]) {
		my ($idle, $subscriber, $waiter) = map { client('leaver') } 1 .. 3;
		$idle->call(qw(GET k));
		$subscriber->ask([qw(SUBSCRIBE news)]);
		$waiter->send_bytes(Kvd::Redis::encoded(qw(BLPOP jobs 0)));
		poll_until(sub { $idle->call(qw(CLIENT LIST)) =~ /flags=b/ }, 30, 'the waiter to block');
		$password{leaver} = administer(@$end);
		my $boss = client('boss');
		$boss->ask([qw(RPUSH jobs 1)], [qw(PUBLISH news 1)]);
		like($waiter->answer, qr/\A-NOPERM/, "after $end->[1], a pop is refused");
		$_->send_bytes(Kvd::Redis::encoded(qw(SET k 1))) for $idle, $waiter;
		ok(is_closed($_->[1]), "after $end->[1], $_->[0] is closed")
			for [ 'a writer', $idle ], [ 'a subscriber', $subscriber ], [ 'a waiter', $waiter ];
		is_deeply([ $boss->ask([qw(EXISTS k)], [qw(DEL jobs)]) ], [ ":0\r\n", ":1\r\n" ], '... and has done nothing');
	}
};

subtest 'a link has no permissions' => sub {
	my $link = new_link(version => 200);
	is(unpack('C', $link->status), 1, 'a later gateway is answered in this version');
	like($link->ask(NOBODY, [qw(GET red:k)])->{answers}, qr/\A-NOAUTH/, 'a frame without a login');
	my $red = $link->log_in(red => $password{red});
	is($link->ask($red, [qw(GET red:k)], id => 99)->{answers}, "\$1\r\n2\r\n", 'a frame with one');
	like($link->ask(NOBODY, [qw(GET red:k)], id => 99)->{answers}, qr/\A-NOAUTH/, '... leaves none to its successor');
	is($link->ask($red =~ s/red\z/boss/r, [qw(GET blue:k)])->{end}, 'closes', "a signature stands for no other user");
	is($link->ask(NOBODY . 'x' x 32 . 'red', [qw(GET red:k)])->{end}, 'closes', 'a made-up signature is refused');
	my $as_node = pack 'C C x2 C C a16 a*', 3, 4, 1, 4, "\12\0\0\1", 'boss';
	isnt($link->ask($as_node, [qw(GET red:k)])->{end}, 'complete', "a node's way to name a client does not work");
	like(answer_to(client('red', $node->port), qw(KVD LOGIN red), $password{red}), qr/\A-ERR only/,
		'other clients get no signature');

	for my $case ([ POSITION => 11, 'x' x 16 ], [ USES => 12, '' ], [ HOT_KEY => 15, '' ], [ WRITTEN => 13, '' ]) {
		$link = new_link();
		$link->send_frame($case->[1], 0, $case->[2]);
		is($link->ask($red, [qw(GET red:k)]), undef, "the frame $case->[0] ends the link");
	}
	is(new_link()->ask($red, [qw(GET red:k)], protocol => 1), undef, 'so does a request of another protocol');
};

subtest 'request ids belong to their user' => sub {
	my $link = new_link();
	my ($red, $blue) = map { $link->log_in($_ => $password{$_}) } qw(red blue);
	my @request = ([qw(GETSET red:k 3)], try => 'one request id');
	is($link->ask($red, @request)->{answers}, "\$1\r\n2\r\n", 'a write with an id');
	is_deeply([ @{ $link->ask($blue, @request, recall => 1) }{qw(end answers)} ], [ recalled => '' ],
		'another user recalls nothing');
	is($link->ask($red, @request, recall => 1)->{answers}, "\$1\r\n2\r\n", 'its own user gets the answer');
};

subtest 'a link claims no more than it is' => sub {
	administer(qw(auth local));
	my $link = new_link();
	is($link->ask(NOBODY, [qw(EXISTS red:k)])->{answers}, ":1\r\n", 'a local client needs no login now');
	like($link->ask(REMOTE, [qw(EXISTS red:k)])->{answers}, qr/\A-NOAUTH/, "the gateway's remote clients do");
	administer(qw(auth required));
	add_user(qw(secure =rw));
	my $secure = $link->log_in(secure => $password{secure});
	administer(qw(user set secure --tls-only));
	is($link->ask("\2" . substr($secure, 1), [qw(GET k)])->{end}, 'closes', 'a plain link cannot claim encryption');
};

subtest 'an encrypted link does not make its clients encrypted' => sub {
	plan skip_all => $no_tls // 'the address of a remote client needs Linux' if $no_tls || $^O ne 'linux';
	my $uri = 'kvs://127.0.0.1:' . $node->port . '/?sslrootcert=' . Kvd::Tls::file('ca.pem');
	my $encrypted = Kvd::Gateway->new('encrypted', $uri)->start->wait_ready;
	is(client('secure', $encrypted->port)->call(qw(EXISTS k)), 0, 'a local user with --tls-only is served');
	my $remote = IO::Socket::INET->new(LocalAddr => '127.0.0.2', PeerAddr => '127.0.0.1:' . $encrypted->port)
		or die "cannot connect: $@\n";
	print $remote Kvd::Redis::encoded(AUTH => secure => $password{secure});
	like(scalar <$remote>, qr/\A-WRONGPASS/, '... but not a remote one in plain text');
	is($encrypted->stop, 0, 'that gateway stops');
};

subtest 'bounds' => sub {
	my $link = new_link();
	my $large = [ SET => 'red:large', 'x' x 100_000 ];
	is($link->ask(NOBODY, $large)->{end}, 'closes', 'a large frame without a login is not taken');
	is($link->ask(NOBODY, ['PING'], id => 100_000)->{end}, 'busy', '... nor a high id');
	my $red = $link->log_in(red => $password{red});
	is(new_link()->ask($red, $large)->{answers}, "+OK\r\n", 'with a login it may be the first of a link');

	add_user(qw(brief =rw));
	my $vouched = new_link();
	$vouched->ask($vouched->log_in(brief => $password{brief}), [qw(GET k)]);
	is($vouched->ask(NOBODY, ['PING'], id => 100_000)->{end}, 'complete', 'a login lifts the bounds of its link');
	administer(qw(user delete brief));
	is($vouched->ask(NOBODY, ['PING'], id => 100_001)->{end}, 'busy', '... only until its user is deleted');

	# The guesses differ, because one that has failed before needs no check. They leave in one write, so that they
	# arrive together.
	$link->send_request(NOBODY, [ qw(KVD LOGIN nobody), "guess $_" ], corked => $_ < 300) for 1 .. 300;
	ok((first { $link->next_answer->{end} eq 'busy' } 1 .. 300), 'only some logins are checked at a time');
	$link = new_link();

	add_user(qw(few =rw --connections 2));
	my $few = $link->log_in(few => $password{few});
	my @answers = map { $link->send_request($few, [qw(KVD AWAIT 3000 BLPOP none 0)]) } 1 .. 20;
	like($link->next_answer->{answers}, qr/user few may have 2 connections/, "a user's limit on connections applies");
	$link->send_request($red, [qw(EXISTS red:k)], id => 500);
	1 while ($answers[0] = $link->next_answer)->{id} != 500;
	is($answers[0]{answers}, ":1\r\n", '... and leaves the others alone');
};
is($gateway->stop, 0, 'the gateway stops');
unlike($node->log, qr/PANIC|ended by signal/, 'no process of the node has crashed');
$node->stop;
done_testing;
