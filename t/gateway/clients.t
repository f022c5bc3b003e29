#!/usr/bin/perl
#
# clients.t - operators and dashboards see the programs behind all gateways, as far as they may, and can close them.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Gateway;
use Kvd::Http;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Test;

Kvd::Production->or_skip;
my $cluster = Kvd::Production->new(proxy => 0)->start;
$cluster->add_user(qw(other other:=rw));
my ($here, $there) = map { Kvd::Gateway->new($_, $cluster)->start->wait_ready } qw(here there);

sub named
{
	my ($gateway, $user, $name) = @_;
	my $redis = $gateway->redis($user);
	$redis->call(qw(CLIENT SETNAME), $name);
	return $redis;
}

sub names_at { my ($redis) = @_; return join ' ', sort $redis->call(qw(CLIENT LIST)) =~ / name=(\S+)/g }

sub sees
{
	my ($redis, $wanted, $what) = @_;
	eval { poll_until(sub { names_at($redis) eq $wanted }, 60, $what) };
	return is(names_at($redis), $wanted, $what);
}

sub is_closed { my ($redis) = @_; return poll_until(sub { !eval { $redis->call('PING') } }, 60, 'the close') }
sub kvctl_at { my ($node, @words) = @_; return run_command(kvd_bin('kvctl'), '-D', $node->dir, @words) }

my ($dashboard, $boss) = (named($here, app => 'dashboard'), named($here, boss => 'boss'));
my ($worker, $stranger) = (named($there, app => 'worker'), named($there, other => 'stranger'));
my $id = $worker->call(qw(CLIENT ID));
sees($dashboard, 'dashboard worker', 'a user sees its connections at all gateways, each once');
sees($stranger, 'stranger', '... and no others');
sees($boss, 'boss dashboard stranger worker', 'an administrator sees all');
like($boss->call(qw(CLIENT LIST ID), $id), qr/\Aid=$id addr=127\.\S+:\d+ name=worker .* user=app /,
	'... with id and user');
like(($boss->ask(['MULTI'], [qw(CLIENT LIST)], ['EXEC']))[-1], qr/name=boss/, 'a transaction lists, too');

for my $node ($cluster->wait_leader, ($cluster->followers)[0]) {
	my $name = $node->name;
	ok(poll_until(sub { kvctl_at($node, 'clients')->{out} =~ /^$id\tapp\t.*\tworker\t.*\tgateway$/m },
		60, 'the worker'), "kvctl clients shows it at $name");
	sees(Kvd::Redis->new($node->port), 'dashboard worker', '... and so does CLIENT LIST');
	ok(poll_until(sub { kvctl_at($node, 'top')->{out} =~ /$id +app /m }, 60, 'the worker'), '... and so does top');
	ok(poll_until(sub { Kvd::Http->new($node->port)->ask(GET => '/v1/clients')->{body} =~ /"id":$id,"user":"app"/ },
		60, 'the worker'), '... and the list of the console');
}

subtest 'closing' => sub {
	my ($follower) = $cluster->followers;
	my %close = (
		kvctl => sub { kvctl_at($follower, qw(clients kill), @_)->{code} == 0 },
		HTTP => sub { Kvd::Http->new($follower->port)->ask(DELETE => "/v1/clients/$_[0]")->{code} == 200 },
		'kvctl at the leader' => sub { kvctl_at($cluster->leader, qw(clients kill), @_)->{code} == 0 },
		'its user at another gateway' => sub { $dashboard->call(qw(CLIENT KILL ID), @_) eq '1' },
		'an administrator at another gateway' => sub { $boss->call(qw(CLIENT KILL ID), @_) eq '1' });
	for my $who (sort keys %close) {
		my $victim = named($there, app => 'victim');
		my $victim_id = $victim->call(qw(CLIENT ID));
		poll_until(sub { $close{$who}->($victim_id) || !eval { $victim->call('PING') } },
			60, "$who to find the connection");
		ok(is_closed($victim), "$who closes a connection");
	}
	my $victim = named($there, app => 'victim');
	my $path = '/v1/clients/' . $victim->call(qw(CLIENT ID));
	my $code;
	poll_until(sub { ($code = Kvd::Http->new($cluster->leader->port)->ask(DELETE => $path)->{code}) !~ /^40/ },
		60, 'the list');
	is($code, 200, 'the leader waits for the close, also where it cannot park the asker');
	like(($stranger->ask([ qw(CLIENT KILL ID), $id ]))[0], qr/\A-NOPERM/, 'another user does not');
	like((named($here, other => 'x')->ask([qw(CLIENT KILL USER app)]))[0], qr/\A-NOPERM/, '... at any gateway');
	sees($dashboard, 'dashboard worker', 'closed connections leave the list');
};

sub listed_connection
{
	my ($gateway, $name) = @_;
	my $redis = named($gateway, app => $name);
	poll_until(sub { names_at($boss) =~ /\b$name\b/ }, 60, 'the connection to be listed');
	return ($redis, $redis->call(qw(CLIENT ID)));
}

subtest 'closing while the leader changes' => sub {
	my ($victim, $victim_id) = listed_connection($there, 'victim');
	kill STOP => $there->pid;
	isnt($boss->call(qw(CLIENT KILL ID), $victim_id), 1, 'nothing succeeds before the gateway has closed it');
	kill CONT => $there->pid;

	my ($second, $second_id) = listed_connection($there, 'second');
	kill STOP => $there->pid;
	$boss->send_bytes(Kvd::Redis::encoded(qw(CLIENT KILL ID), $second_id));
	$cluster->administer(qw(cluster transfer), ($cluster->followers)[0]->name);
	kill CONT => $there->pid;
	my $answer = $boss->answer;
	note $answer;
	ok($answer ne ":1\r\n" || is_closed($second), 'a success is not lost');
	close $_->socket for $victim, $second;
	$cluster->wait_leader;
};

subtest 'connections without a valid login' => sub {
	my $patient = Kvd::Gateway->new('patient', $cluster)->start('-clogin_timeout=10min')->wait_ready;
	$cluster->add_user(qw(former former:=rw));
	my ($former, $guest) = (named($patient, former => 'former'), named($patient, undef, 'guest'));
	my @silent = map { $patient->redis(undef) } 1 .. 40;
	$cluster->administer(qw(user passwd former));
	sees($dashboard, 'dashboard worker', 'are hidden from other users');
	my $without_user = sub { $boss->call(qw(CLIENT LIST)) =~ /^id=(\d+) \S+ name=(\S*) .* user=default /mg };
	ok(eval { poll_until(sub { (() = $without_user->()) == 2 * 42 }, 60, 'all') }, 'are listed at another gateway');
	my %id_of = reverse $without_user->();
	for ([ former => $former ], [ guest => $guest ]) {
		my ($name, $redis) = @$_;
		poll_until(sub { $boss->call(qw(CLIENT KILL ID), $id_of{$name}); !eval { $redis->call('PING') } }, 60, $name);
	}
	sees($boss, 'boss dashboard stranger worker', '... and can be closed');
	$patient->stop;
};

subtest 'CLIENT UNBLOCK' => sub {
	my $waiter = $here->redis;
	my $waiter_id = $waiter->call(qw(CLIENT ID));
	$waiter->send_bytes(Kvd::Redis::encoded(qw(BLPOP none 0)));
	ok(poll_until(sub { kvctl_at($cluster->leader, 'clients')->{out} =~ /^$waiter_id\t.*\tblpop\tchange\t/m },
		60, 'it'), 'a blocked worker waits for a change');
	like(($dashboard->ask([ qw(CLIENT UNBLOCK), $waiter_id ]))[0], qr/\A-NOPERM/, 'is for administrators');
	poll_until(sub { $boss->call(qw(CLIENT UNBLOCK), $waiter_id) eq '1' }, 60, 'the client to wait');
	is($waiter->answer, "*-1\r\n", '... who can use it');
};

my $last_use = sub { Kvd::Redis->new($cluster->leader->port)->ask([ AUTH => boss => $cluster->password('boss') ],
	[qw(KVD PASSWORDS other)]) };
my $use_before = join '', $last_use->();
ok(poll_until(sub { join('', $last_use->()) ne $use_before }, 60, 'a use'), 'an idle connection uses its password');

$cluster->administer(qw(cluster transfer), ($cluster->followers)[0]->name);
sees($dashboard, 'dashboard worker', 'the next leader learns of all connections');
my @many = map { $there->redis('other') } 1 .. 600;
ok(poll_until(sub { (() = $boss->call(qw(CLIENT LIST)) =~ / user=other /g) == 601 }, 60, 'all'), 'so it does of many');
is($boss->call(qw(CLIENT KILL USER app)), 2, 'an administrator closes a user at all gateways');
ok(is_closed($_), '... and the connection ends') for $worker, $dashboard;
is($there->stop('TERM'), 0, 'a gateway stops');
sees($boss, 'boss', '... and its connections leave the list');

my $older = named($here, app => 'older');
my $newer = $here->redis(undef);
$newer->call(AUTH => app => $cluster->administer(qw(user passwd app --add)) =~ s/\s//gr);
sees($newer, 'older', 'a user sees its connections with another password');
$here->stop;
$cluster->no_crashes;
$cluster->stop_node($_, 'fast') for $cluster->running;
done_testing;
