#!/usr/bin/perl
#
# long_poll.t - a GET with `wait` answers when its key changes, on any node, and whichever process is killed meanwhile.
#
# Why so: a lost wake-up only makes an answer late, and the look that each sleeper takes after a second would hide it.
# So that look is switched off, and the requests wait longer than the test's client does.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use MIME::Base64;
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Shards;
use Kvd::Tls;

$ENV{KVD_TEST_NO_PERIODIC_LOOK} = 1;
my %patient = (client_timeout => '10min');

sub figure { my ($node, $name) = @_; return $node->client->stats->{$name} }
sub await_waiters
{
	my ($node, $n) = @_;
	return poll_until(sub { figure($node, 'wait.waiters') == $n }, 60, "$n waiters");
}
sub ask
{
	my ($node, $method, $target, $body, @fields) = @_;
	return Kvd::Http->new($node->port)->ask($method, "/v1/kv/$target", body => $body, fields => \@fields);
}
# Returns the header with which a request waits for the next change.
sub put { my ($node, @put) = @_; return 'If-None-Match: ' . ask($node, PUT => @put)->{field}{etag} }
sub start_poll
{
	my ($node, $target, @fields) = @_;
	$target .= ($target =~ /\?/ ? '&' : '?') . 'wait=10min';
	return Kvd::Http->new($node->port)->send_request(GET => "/v1/kv/$target", fields => \@fields);
}
# The only waiter of its node.
sub waiting
{
	my ($node) = @_;
	await_waiters($node, 0);
	my $http = start_poll(@_);
	await_waiters($node, 1);
	return $http;
}
sub said { my ($r) = @_; return $r->{code} == 200 ? $r->{body} : $r->{code} }
sub ctl
{
	my ($node, @words) = @_;
	my $r = run_command(kvd_bin('kvctl'), '-D', $node->dir, @words);
	die "kvctl @words: $r->{err}" if $r->{code} != 0;
	return $r->{out} =~ s/\n\z//r;
}

# 1. What ends a wait.
my $tls = !tls_missing();
Kvd::Tls->new('ca')->issue('node') if $tls;
my $node = Kvd::Test->new('main')
	->init(%patient, port => keep_port(), $tls ? tls_settings('node') : ())->start;
my $http = waiting($node, 'k');
put($node, 'other', 'x');
my $seen = put($node, 'k', 'one');
is(said($http->answer), 'one', 'a wait for a key to exist');
is(said(start_poll($node, 'k', 'If-None-Match: "1"')->answer), 'one', 'another version is answered at once');
is(ask($node, GET => 'k?wait=20ms', undef, $seen)->{code}, 304, 'the time is over: 304');
is(ask($node, GET => 'none?wait=20ms')->{code}, 404, '... or 404');
is(ask($node, @$_)->{code}, 400, "@$_ is refused")
	for [ GET => 'k?wait' ], [ GET => 'k?wait=5' ], [ GET => 'k?wait=11min' ], [ DELETE => 'k?wait=1s' ];

$http = waiting($node, 'k', $seen);
is(ask($node, PUT => 'k', 'no', 'If-Match: "1"')->{code}, 412, 'a write whose condition fails');
$http->send_request(GET => '/other');
$seen = put($node, 'k', 'one');
is('If-None-Match: ' . $http->answer->{field}{etag}, $seen, '... ends no wait, and the same value written again does');
is(said($http->answer), 'x', 'a request that came meanwhile is answered afterwards');
$http = waiting($node, 'k', 'If-None-Match: *');
Kvd::Http->new($node->port)->ask(DELETE => '/v1/scan?start=j&end=l');
is(said($http->answer), 404, 'a range deletion');
my $timed = figure($node, 'latency.get_count');
$seen = put($node, 'k?ttl=1200ms', 'brief');
is(said(start_poll($node, 'k', $seen)->answer), 404, 'expiry while nobody writes');
ok(figure($node, 'latency.get_count') == $timed || figure($node, 'latency.get_ns_max') < 1e9,
	'... and the wait is no latency');

# 2. Clients and processes that go.
close waiting($node, 'gone')->socket;
ok(await_waiters($node, 0), 'a client that leaves takes its interest along');
SKIP: {
	skip 'TLS is not available', 2 if !$tls;
	$http = Kvd::Http->new(Kvd::Tls::tunnel($node->port, 'ca'))->send_request(GET => '/secret?wait=10min');
	await_waiters($node, 1);
	$http->send_request(GET => '/never?wait=10min');
	put($node, 'secret', 's');
	is(said($http->answer), 's', 'a wait over TLS');
	close $http->socket;
	ok(await_waiters($node, 0), '... and its client leaves');
}
$http = waiting($node, 'killed');
poll_until(sub { figure($node, 'wait.interests') == 1 }, 60, 'an interest');
kill 'KILL', $node->backend_of($http);
ok(poll_until(sub { figure($node, 'wait.interests') == 0 }, 60, 'no interest') && await_waiters($node, 0),
	'the interest of a killed backend is withdrawn');
my @polls = map { start_poll($node, 'many' . $_ % 4) } 0 .. 18;
await_waiters($node, 19);
for my $i (0 .. 3) {
	my $notifier = poll_until(sub { ($node->children->{notifier} || [])->[0] }, 60, 'a notifier');
	kill 'STOP', $notifier;
	put($node, "many$i", $i) if $i % 2 == 0;
	cmp_ok(figure($node, 'wait.lag_bytes'), '>', 0, 'a stopped notifier lags, and holds no writer up') if $i == 0;
	kill 'KILL', $notifier;
	poll_until(sub { !Kvd::Test::is_alive($notifier) }, 60, 'its end');
	if ($i % 2 == 1) {
		poll_until(sub { $node->children->{notifier} }, 60, 'the next one');
		await_waiters($node, 19 - 5 * $i);
		put($node, "many$i", $i);
	}
	is_deeply([ grep { said($polls[$_]->answer) ne $i } grep { $_ % 4 == $i } 0 .. $#polls ], [],
		'all are woken by a write ' . ($i % 2 ? 'after' : 'before') . ' the start of a new notifier');
}
is(figure($node, 'node.restarts'), 0, 'the node has not restarted');

# 3. Permissions are checked again, and a stop does not wait.
ctl($node, qw(user add boss --admin));
my $login = 'Authorization: Basic ' . encode_base64('app:' . ctl($node, qw(user add app app:=r)), '');
is(said(start_poll($node, 'hidden', $login)->answer), 403, 'a key that the user may not read');
$http = waiting($node, 'app:1', $login);
ctl($node, qw(user revoke app app:));
is(said($http->answer), 403, 'a permission is revoked during the wait');
for my $mode (qw(smart fast)) {
	$node->start if !$node->pid;
	$http = waiting($node, 'never');
	is($node->stop($mode), 0, "a $mode stop");
	like(join(' ', @{ $http->answer }{qw(code body)}), qr/\A503 .*SHUTTING_DOWN/, '... ends the wait');
}

# 4. Followers.
my $cluster = Kvd::Cluster->new(nodes => 3, steady => 1, election => 1500, settings => \%patient);
my $leader = $cluster->start->wait_leader;
my ($follower) = $cluster->followers;
like(start_poll($follower, 'k')->answer->{field}{location}, qr{/v1/kv/k\?wait=10min\z}, 'a follower redirects');
for my $option (qw(freshness=local forward)) {
	$http = waiting($follower, "$option?$option");
	is(figure($leader, 'wait.waiters'), 0, "$option: the follower waits");
	put($leader, "$option?ttl=1h", 'v');
	is(said($http->answer), 'v', '... for a write');
	$seen = put($leader, "$option?ttl=300ms", 'w');
	is(said(start_poll($follower, "$option?$option&at_least=" . $seen =~ tr/0-9//cdr, $seen)->answer), 404,
		'... and for expiry');
}
my @waits = (waiting($follower, 'moved?forward'), waiting($leader, 'moved'));
poll_until(sub { $cluster->kvctl(qw(cluster transfer), $follower->name); $cluster->wait_leader == $follower }, 60,
	'a transfer');
like($waits[1]->answer->{code}, qr/\A(307|503)\z/, 'a leader that steps down sends its waiter away');
put($follower, 'moved', 'v');
is(said($waits[0]->answer), 'v', 'a forwarded wait survives the change of leader');
my %cut = (leader => $follower, follower => $leader);
my %wait = map { ($_ => waiting($cut{$_}, 'never?freshness=local')) } keys %cut;
$cluster->isolate($_) for values %cut;
like(join(' ', @{ $wait{$_}->answer }{qw(code body)}), qr/\A(307|503) .*NOT_LEADER/, "a $_ that is cut off says so")
	for sort keys %cut;
$cluster->no_crashes;
$_->stop('immediate') for $cluster->nodes;

# 5. Shards: b gets the keys from "m" on.
my ($first, $second) = map { Kvd::Test->new($_)->init(%patient, port => keep_port())->start } qw(a b);
put($first, 'a', 'so that keys are ordered');
ctl($first, qw(shard add b), '127.0.0.1:' . $second->port);
@waits = map { start_poll($first, $_) } 'x1', 'x1?forward';
await_waiters($first, 2);
ctl($first, qw(shard move b m), '', '--yes');
is($waits[0]->answer->{field}{location}, 'http://127.0.0.1:' . $second->port . '/v1/kv/x1?wait=10min',
	'a wait is redirected when its key moves');
poll_until(sub { figure($second, 'wait.waiters') == 1 }, 60, 'the other shard to wait');
is(ask($first, GET => 'x2?forward&wait=1200ms')->{code}, 404, 'a forwarded wait ends when its time is over');
$seen = put($second, 'x1', 'v');
is(said($waits[1]->answer), 'v', '... and follows its key to another shard');
close start_poll($first, 'x1?forward', $seen)->socket;
ok(await_waiters($first, 0) && await_waiters($second, 0), '... until its client leaves');
$http = waiting($first, 'x1?forward', $seen);
await_waiters($second, 1);
is($first->stop('fast'), 0, '... or its node stops');
is(said($http->answer), 503, '... which says so');

done_testing;
