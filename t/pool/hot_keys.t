#!/usr/bin/perl
#
# hot_keys.t - seven pool backends need hardly more attempts for transactions on a hot key than one does.
#
# Why so: a few CPUs overlap only a few transactions. With the word slow-body each one sleeps before its check, so all
# overlap. With the word unlimited, a busy machine does not send them to borrowed backends.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Load;
use Kvd::Production;
use Kvd::Redis;
use Kvd::StopPoint;
use Kvd::Test;

use constant { POOL_BACKENDS => 7, CLIENTS => 56, ROUNDS => 50, ATTEMPTS => 1.10 };

Kvd::Production->or_skip;
plan skip_all => 'kvd is built without Lua' if !has_lua();
$SIG{PIPE} = 'IGNORE';

sub node_with_words
{
	my ($name, $words) = @_;
	local $ENV{KVD_TEST_PATHS} = $words;
	return Kvd::Test->new($name)->init(pool_backends => POOL_BACKENDS)->start;
}

sub clients_at { my ($node) = @_; return map { Kvd::Redis->new($node->port) } 1 .. CLIENTS }

# Returns by how much each metric has risen for each round of a client.
sub rise
{
	my ($stats, $rounds, @loops) = @_;
	my $before = $stats->();
	my @errors = run_loops(sub { $_[0]{rounds} < $rounds }, @loops);
	die "a request of the load has failed: $errors[0]" if @errors;
	my $after = $stats->();
	my @names = grep {/\A(?:transaction|script|path)\./} keys %$after;
	return { map { ($_ => ($after->{$_} - $before->{$_}) / ($rounds * @loops)) } @names };
}

sub few_attempts
{
	my ($attempts, $name) = @_;
	note sprintf '%.3f', $attempts;
	return ok($attempts >= 1 && $attempts <= ATTEMPTS, $name) || diag "each has taken $attempts attempts";
}

sub counting { my ($key) = @_; return (['MULTI'], [ INCR => $key ], [ EXPIRE => $key, 9000 ], ['EXEC']) }
my $SCRIPT = [ EVAL => q{redis.call('hincrby', KEYS[1], 'n', 1) for i = 1, 20000 do end}, 1, 'hash' ];

# A name, the requests of a round, and the request that counts the rounds.
my @LOADS = (
	[ MULTI => [ counting('counter') ], [qw(GET counter)] ],
	[ ZINCRBY => [ [qw(ZINCRBY ranks 1 member)] ], [qw(ZSCORE ranks member)] ],
	[ XADD => [ [qw(XADD stream * field value)] ], [qw(XLEN stream)] ],
	[ 'a script' => [$SCRIPT], [qw(HGET hash n)] ],
);

sub try_loads
{
	my ($where, $stats, @clients) = @_;
	for (@LOADS) {
		my ($name, $requests, $count) = @$_;
		my $rise = rise($stats, ROUNDS, map { loop_of($_, @$requests) } @clients);
		few_attempts($rise->{'transaction.attempts'}, "$where: attempts for $name");
		is($clients[0]->call(@$count), ROUNDS * CLIENTS, '... and each takes effect once');
	}
	my $rise = rise($stats, ROUNDS,
		map { loop_of($clients[$_], $_ % 2 ? [qw(LPUSH jobs job)] : [qw(BRPOP jobs 0)]) } 0 .. $#clients);
	few_attempts($rise->{'transaction.attempts'} / $rise->{'transaction.run'}, "$where: attempts for LPUSH and BRPOP");
	is($clients[0]->call(qw(LLEN jobs)), 0, '... and each job is taken');
	return;
}

my $node = node_with_words(without => 'slow-body unlimited no-conflict-queue');
my $stats = sub { $node->client->stats };
my $rise = rise($stats, 10, map { loop_of($_, $SCRIPT) } clients_at($node));
note sprintf '%.3f', $rise->{'transaction.attempts'};
cmp_ok($rise->{'transaction.attempts'}, '>', ATTEMPTS, 'without the conflict queue, attempts are in vain');
is($rise->{'transaction.attempts'}, $rise->{'script.run'}, '... and each is counted');
is($rise->{'transaction.run'}, 1, '... but each transaction once');
cmp_ok(1 + $rise->{'transaction.repeated'}, '>', $rise->{'script.run'} / ATTEMPTS, '... and the others as repeated');
is($rise->{'path.conflict_queue'}, 0, '... and none in the queue');
$node->stop;

$node = node_with_words(quick => 'unlimited');
few_attempts(rise($stats, ROUNDS, map { loop_of($_, $SCRIPT) } clients_at($node))->{'script.run'},
	'runs of a script that does not sleep');
$node->stop;

$node = node_with_words(slow => 'slow-body unlimited');
my @clients = clients_at($node);
my @apart = (0 .. $#clients);
is(rise($stats, 10, map { loop_of($clients[$_], counting("own:$_")) } @apart)->{'path.conflict_queue'}, 0,
	'transactions on different keys do not enter the queue');
try_loads('one node', $stats, @clients);
rise($stats, ROUNDS, map { loop_of($clients[$_], counting("own:$_")) } @apart);
is(rise($stats, 10, map { loop_of($clients[$_], counting("own:$_")) } @apart)->{'path.conflict_queue'}, 0,
	'... and they leave the queue after the conflicts');

say_why('a head that is held or dead is replaced, so the others still use the queue');
# A new connection could meet the pool backend that is held.
my $observer = $node->client;
$stats = sub { $observer->stats };
for my $fate (qw(held killed)) {
	my $pid = $node->backend_of($clients[0]);
	my ($its_client, @others) = ($clients[0], grep { $node->backend_of($_) != $pid } @clients);
	my $point = Kvd::StopPoint->new('conflict-queue' => $pid);
	poll_until(sub {
		$its_client->send_bytes(Kvd::Redis::encoded(@$SCRIPT) x 50);
		rise($stats, 1, map { loop_of($_, $SCRIPT) } @others);
		return $point->is_held;
	}, 60, 'the pool backend to become the head');
	kill 'KILL', $pid if $fate eq 'killed';
	$rise = rise($stats, 10, map { loop_of($_, $SCRIPT) } @others);
	cmp_ok($rise->{'path.conflict_queue'}, '>', 0, "the head is $fate");
	$point->release;
	@clients = @others;
}
is($node->stop, 0, 'the node stops');

$ENV{KVD_TEST_PATHS} = 'slow-body unlimited';
my $cluster = Kvd::Production->new(proxy => 0, steady => 1, election => 20_000,
	settings => { pool_backends => POOL_BACKENDS })->start;
my $leader = $cluster->wait_leader;
try_loads('through a follower', sub { $cluster->stats($leader) }, clients_at(($cluster->followers)[0]));
$cluster->no_crashes;
done_testing;
