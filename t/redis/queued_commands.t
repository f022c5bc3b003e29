#!/usr/bin/perl
#
# queued_commands.t - what waits in MULTI cannot change who the client is, on a follower or on the leader.
#
# Why so: a follower forwards a transaction on a connection that has proved the cluster's secret. A command about the
# connection that traveled there would act with a node's identity. So each command of the table is queued on a follower.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;

$ENV{HOME} = test_dir(); # no ~/.kvpass
my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret);
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, settings => { peer_secret_file => $secret })
	->start;
my $leader = $cluster->wait_leader;
my ($follower) = $cluster->followers;

sub ctl { return run_command(kvd_bin('kvctl'), '-D', $leader->dir, @_) }
my %password = map { ($_->[0] => ctl('user', 'add', @$_)->{out} =~ s/\n//r) } [qw(app app:=rw)], [qw(boss --admin)];
ctl(qw(put hidden canary));
is(ctl(qw(auth required))->{code}, 0, 'all have to log in');
poll_until(sub { Kvd::Redis->new($follower->port)->call(qw(GET hidden)) =~ /\ANOAUTH/ }, 60, 'the follower to know');

sub as
{
	my ($user, $node) = @_;
	my $c = Kvd::Redis->new($node->port);
	$c->call('AUTH', $user, $password{$user}) eq 'OK' or die "$user cannot log in\n";
	return $c;
}
sub says { my ($c, @requests) = @_; return join ' ', map { shown($_) } $c->ask(@requests) }

my $refused = '+OK\r\n -ERR Command not allowed inside a transaction\r\n'
	. ' -EXECABORT Transaction discarded because of previous errors.\r\n';
for my $node ($follower, $leader) {
	my $where = $node == $leader ? 'leader' : 'follower';
	my $c = as('app', $node);
	for my $request ([ qw(KVD AUTH), "\x03\x04\0\0" . "\0" x 18 . 'boss' ], [qw(KVD PASSED)], [qw(CLIENT REPLY OFF)],
		[ 'AUTH', 'boss', $password{boss} ]) {
		is(says($c, ['MULTI'], $request, ['EXEC']), $refused, "$where: @$request[0, 1] is refused in MULTI");
		like($c->call(qw(GET hidden)), qr/\ANOPERM user app /, '... and the client is who it was');
	}
	my $id = $c->call(qw(CLIENT ID));
	is(says($c, ['MULTI'], [qw(SET app:1 a)], [qw(CLIENT SETNAME mine)], [qw(SELECT 1)], [qw(CLIENT ID)],
			[qw(GET app:1)], [qw(SELECT 99)], ['EXEC']) =~ s/.* \*6/*6/r,
		'*6\r\n+OK\r\n+OK\r\n+OK\r\n:' . $id . '\r\n$-1\r\n-ERR DB index is out of range\r\n',
		"$where: commands about the connection are answered in their places");
	is($c->call(qw(CLIENT GETNAME)), 'mine', '... and act on this connection');
	like($c->call(qw(CLIENT INFO)), qr/ db=1 /, '... as SELECT does');

	my $guard = qr/ERR the last SELECT was refused/;
	like($c->call(qw(GET app:1)), $guard, "$where: a SELECT that is refused in MULTI leaves no database");
	for my $select ([qw(SELECT 16)], [ 'SELECT', '' ], ['SELECT']) {
		my @on_keys = (([qw(GET app:1)]) x 2, [qw(DEL app:1)], [qw(WATCH app:1)], [qw(BLPOP app:l 1)], ['FLUSHDB']);
		my @answers = $c->ask([qw(SELECT 0)], [qw(SET app:1 a)], $select, [qw(SCRIPT EXISTS x)], @on_keys);
		is(join('', map { /$guard/ ? 'g' : substr $_, 0, 1 } @answers), '++-*gggggg', "... as does '@$select'");
	}
	like(says($c, ['MULTI'], [qw(DEL app:1)], ['EXEC']), qr/$guard.*EXECABORT/, '... also for a transaction');
	like(says($c, [qw(SELECT 0)], ['MULTI'], [qw(SELECT 16)], [qw(DEL app:1)], [qw(SELECT 0)], ['EXEC']), $guard,
		'... and within one');
	is($c->call(qw(GET app:1)), 'a', '... until a SELECT succeeds');

	my @boss = ('AUTH', 'boss', $password{boss});
	like($c->call(@$_), qr/\A(?:ERR|WRONGPASS) /, "$where: $_->[0] is refused")
		for [qw(AUTH default wrong)], [qw(HELLO 3 SETNAME other AUTH app wrong)], [ 'HELLO', 3, @boss, 'x' ],
		[ 'HELLO', 3, @boss, 'SETNAME', 'a b' ];
	like($c->call(qw(CLIENT SETNAME), 'x' x 300), qr/has 300 bytes, and at most 256/, '... as is a long name');
	like($c->call(qw(CLIENT INFO)), qr/ name=mine .* user=app .*resp=2/, '... and the connection is as it was');
	is($c->call(qw(GET app:1)), 'a', '... and works');
}

say_why('each command of the table, with arguments that name the administrator');
my @names = map { ($_->[0], map { $_->[0] } @{ $_->[9] }) } @{ as('boss', $leader)->call('COMMAND') };
cmp_ok(scalar @names, '>', 100, 'the server lists its commands');
my @wrong;
for my $name (grep { !/\A(?:quit|reset|hello|multi|exec|discard)\z/ } @names) {
	my $c = as('app', $follower);
	for my $args ([], ["\x03\x04\0\0" . "\0" x 18 . 'boss'], [ 'boss', $password{boss} ]) {
		$c->ask(['MULTI'], [ split(/\|/, $name), @$args ], ['EXEC'], [qw(SELECT 0)]);
		my ($near, $far) = map { value_of($_) // 'null' } $c->ask([qw(ACL WHOAMI)], [qw(GET hidden)]);
		push @wrong, "$name: $near, $far" if $near ne 'app' || $far !~ /\ANOPERM user app /;
	}
}
is_deeply(\@wrong, [], 'the leader takes the client for whom the follower does');

say_why('a port that is closed to Redis clients opens only for a node that proves itself');
my $alone = Kvd::Test->new('alone')->init(protocols => 'http')->start;
is(ctl(qw(config set protocols http))->{code}, 0, 'the leader closes its port');
is(ctl(qw(auth open))->{code}, 0, '... and asks for no login');
poll_until(sub { Kvd::Redis->new($leader->port)->call('PING') =~ /switched off/ }, 60, 'the port to close');
for my $node ($leader, $alone) {
	for my $requests ([ [qw(SET sneak 1)] ], [ [qw(GET hidden)], [qw(GET hidden)] ]) {
		my $c = Kvd::Redis->new($node->port);
		$c->send_bytes(join '', map { Kvd::Redis::encoded(@$_) } [qw(KVD PASSED)], @$requests);
		my $answer = $c->answer;
		$answer = $c->answer if $answer =~ /\A\+/;
		like($answer, qr/\A-ERR .* switched off/, $node->name . ": KVD PASSED does not open it for $requests->[0][0]");
	}
}
is(as('boss', $follower)->call(qw(GET hidden)), 'canary', 'a follower still forwards');

done_testing;
