#!/usr/bin/perl
#
# silent_machine.t - programs leave a node that falls silent: behind the manual's HAProxy, behind a Service of
# Kubernetes, and by Sentinel. Planned stops behind HAProxy double no write.
#
# Why so: a frozen node closes nothing, and TCP never gives it up. A Service is imitated by an HAProxy that checks as
# the Helm chart's readiness probe does, and keeps the connections of a node that fails it.
#
# There is one planned stop, or ten with KVD_SOAK=1.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP ();
use List::Util qw(max);
use Kvd::Counters;
use Kvd::HAProxy;
use Kvd::Http;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Test;

use constant { PING_S => 1, UNKNOWN_AFTER_S => 12 };

Kvd::HAProxy->or_skip;
plan skip_all => 'this suite operates nodes of kvd' if $ENV{KVD_ON_REDIS};
plan skip_all => 'kvd was built without Lua' if !has_lua();
plan skip_all => 'the libraries are not installed: make test-deps' if !node_with('ioredis') || !python_with('redis');

my $cluster = Kvd::Production->new(proxy => 0, election => 2000, steady => 1)->start;
my @ports = map { $_->port } $cluster->wait_leader, $cluster->followers;
my $recipe = Kvd::HAProxy->start(ports => \@ports, balance => 'first');
my $service = Kvd::HAProxy->start(ports => \@ports, balance => 'first', as_service => 1);
$_->wait_up(@ports) for $recipe, $service;

my %printed = slurp("$FindBin::Bin/../../doc/connecting.md") =~ m{^(?://|#) timeouts\.(js|py)\n(.*?)^```}msg;
my %timeouts = map { ($_ => test_dir() . "/timeouts.$_") } qw(js py);
spew($timeouts{$_}, $printed{$_}) for qw(js py);

# A slow machine would stretch a measured time, so the 16 seconds are checked by adding up the timeouts.
my %probe = Kvd::HAProxy::chart_probe();
my $leaves_service = $probe{periodSeconds} + $probe{failureThreshold} * max(@probe{qw(periodSeconds timeoutSeconds)});
for my $language (qw(js py)) {
	my ($answer, @connect) = map { $language eq 'js' ? $_ / 1000 : $_ } $printed{$language} =~ /: ([\d.]+)/g;
	cmp_ok(PING_S + $answer + max(@connect), '<', 16, "$language: the manual's timeouts add up to less than 16 s");
	cmp_ok($answer, '>', UNKNOWN_AFTER_S, '... but outlast the wait for "outcome unknown"');
	cmp_ok($leaves_service, '<', $answer, '... and the time in which a silent pod leaves the Service');
}

my %login = (username => 'app', password => $cluster->password('app'));
my %by_sentinel = (sentinels => [ map { { host => '127.0.0.1', port => 0 + $_ } } @ports ], name => 'mymaster', %login,
	tls => {}, sentinelUsername => 'app', sentinelPassword => $login{password}, sentinelTLS => {},
	enableTLSForSentinelMode => JSON::PP::true);
my %target = (haproxy => $cluster->redis_url($recipe->port), service => $cluster->redis_url($service->port),
	sentinel => \%by_sentinel);

sub targets
{
	my ($kinds, @ways) = @_;
	return { map { my $way = $_; map { ("$way:$_" => $target{$way}) } @$kinds } @ways };
}

my $counters = Kvd::Counters->new;
$counters->start(js => targets([qw(js subscriber)], 'haproxy'), every => 0.05);
$counters->start(js => targets([qw(js subscriber)], qw(service sentinel)), every => 0.05, options => $timeouts{js});
$counters->start(py => targets(['py'], 'haproxy'), every => 0.05);
$counters->start(py => targets(['py'], qw(service sentinel)), every => 0.05, options => $timeouts{py});
$counters->wait_for_calls;

my ($silent, $since) = ($cluster->wait_leader, Kvd::Test::now());
$cluster->stop($silent);
for my $way (qw(haproxy service sentinel)) {
	ok(eval { $counters->wait_for_calls(qr/\A$way:/); 1 }, "$way: the programs leave a silent node") or diag $@;
	note sprintf 'they had all continued after %.1f s', Kvd::Test::now() - $since;
}
$counters->stop;
$cluster->kill9($silent);
$cluster->start_node($silent);
$cluster->wait_settled;
$recipe->wait_up(@ports);

$counters = Kvd::Counters->new;
$counters->start(js => targets([ 1 .. 20 ], 'haproxy'), every => 0.001);
for my $stop (1 .. ($ENV{KVD_SOAK} ? 10 : 1)) {
	$counters->wait_for_calls;
	my ($used) = grep { $recipe->stats =~ /^kvd,at${\ $_->port},\d+,\d+,[1-9]/m } $cluster->nodes;
	$cluster->administer(qr/already/, qw(cluster transfer), $used->name) if $stop % 2;
	$cluster->stop_node($used);
	$counters->wait_for_calls;
	is(join('', map { $counters->take($_) } qw(wrong error)), '', "planned stop $stop: no error, gap or double");
	$cluster->start_node($used);
	$cluster->wait_settled;
	$recipe->wait_up(@ports);
}
$_->stop for $counters, $recipe, $service;

my ($last, @others) = $cluster->nodes;
$cluster->stop_node($_) for @others;
sub readyz { my ($query) = @_; return Kvd::Http->new($last->port)->ask(GET => "/readyz$query")->{code} }
poll_until(sub { readyz('') == 503 }, 60, 'a node without a leader to fail /readyz');
is(readyz('?exclude=space&unready=404'), 404, 'with the parameter, a node that is not ready answers 404');
is(readyz('?exclude=leader&exclude=data&unready=404'), 200, '... and one that is ready 200');
$cluster->stop_node($last);
done_testing;
