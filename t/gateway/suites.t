#!/usr/bin/perl
#
# suites.t - the suites of Redis' commands, pub/sub, tracking, blocking, logins and limits pass through a gateway, too.
#
# Why so: a gateway should differ from a node only where somebody has chosen that. The file `exceptions` lists those
# places, so each further difference fails here.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;

my $TREE = "$FindBin::Bin/../..";
my %SUITES = (
	commands => [ map {"t/$_.t"} qw(redis/answers redis/expired redis/missing redis/newer redis/protocol
		redis/transactions redis/queued_commands redis/connections redis/client_states redis/clients
		collections/commands collections/keys collections/lists scripts/commands) ],
	'pub/sub and tracking' => [qw(t/watch/redis_dialogs.t t/watch/redis_pubsub.t t/watch/notifications.t)],
	blocking => ['t/collections/blocking.t'],
	logins => [qw(t/redis/acl.t t/redis/before_login.t t/security/login.t t/security/key_prefixes.t t/watch/rights.t)],
	limits => ['t/redis/size_limits.t']);

sub passes
{
	my ($module, $what, @suites) = @_;
	my $r = run_command({ timeout => 1500 }, $^X, "$TREE/src/tools/check_released", qw(-j 2 -M), $module,
		'--logs', test_dir(), $TREE, "$FindBin::Bin/exceptions", @suites);
	return is($r->{code}, 0, $what) || diag $r->{out}, $r->{err};
}

passes('Kvd::ThroughGateway', $_, @{ $SUITES{$_} }) for sort keys %SUITES;
passes('Kvd::ThroughGateway=slow', 'over a slow link', qw(t/redis/acl.t t/redis/missing.t t/watch/notifications.t));
done_testing;
