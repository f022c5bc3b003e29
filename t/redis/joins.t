#!/usr/bin/perl
#
# joins.t - a mixed pipeline shares a transaction, and nobody can tell: no client, subscriber or watcher.
#
# Why so: a transaction has each key once, in the order of its first use. The reference gets each request by itself.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Test;
use Kvd::Watch;

$ENV{HOME} = test_dir(); # kvctl must not find a ~/.kvpass

# ? is one of a few keys. A write of a collection ends with a read, because watchers get neighbouring ones merged.
my @STEPS = (
	'HSET h? f# v, EXPIRE h? 1000', 'HSET u# f v, EXPIRE u# 1000, GET s?, INCR n?', 'RPUSH l? #, LLEN l?',
	'LPOP l?, TYPE l?', 'ZADD z # m#, ZCARD z', 'GETSET s? #', 'GETSET s? #', 'SET s? #', 'SET s? # EX 1000',
	'GETDEL s?', 'INCR n?', 'INCR l?', 'APPEND s? 1', 'GET s?', 'GET n?', 'GET h?', 'EXISTS l?', 'HLEN h?',
	'SETNX s? #', 'PERSIST h?',
	'EXPIRE s? 1000', 'EXPIRE n? 1000 NX', 'SADD t# a, EXPIRE t# -1', 'SADD s? a, EXPIRE s? never', 'GETEX s? PERSIST',
);

sub requests
{
	my ($n, @steps) = @_;
	return map { [ split / /, s/\?/int rand 4/ger ] } map { split /, /, $steps[ rand @steps ] =~ s/#/$_/gr } 1 .. $n;
}

sub rise
{
	my ($node, $name, $code) = @_;
	my $before = $node->client->stats->{$name};
	$code->();
	return $node->client->stats->{$name} - $before;
}

# { answers, notifications, events } of these requests, sent so many at a time.
sub observe
{
	my ($node, $at_once, @requests) = @_;
	my ($c, $listener) = map { Kvd::Redis->new($node->port) } 1 .. 2;
	$c->call(qw(CONFIG SET notify-keyspace-events EA));
	$listener->call(qw(PSUBSCRIBE __keyevent*));
	my $watch = Kvd::Watch->start($node->client, prefix => '');
	my (@answers, @heard, @events);
	push @answers, $c->ask(splice @requests, 0, $at_once) while @requests;
	$c->call(qw(SET end 1));
	push @heard, Kvd::Redis::as_line($listener->answer) until @heard && $heard[-1] =~ / end\z/;
	push @events, join ', ', map { join ' ', @$_{qw(key kind value count)}, $_->{deadline} ? 'ttl' : () }
		@{ $watch->change->{events} } until @events && $events[-1] =~ /\Aend /;
	return { answers => \@answers, notifications => \@heard, events => \@events };
}

srand 1;
my @mixed = requests(500, @STEPS);
my @merging = requests(200, @STEPS, ('HSET h? g# v', 'RPUSH l? a, RPUSH l0 b, EXPIRE l0 1000') x 5,
	'RPUSH m# a, RPUSH m# b, SADD o# a');
$ENV{KVD_TEST_PATHS} = 'strict';
my $reference = Kvd::Test->new('reference')->init->start;
my @expected = map { observe($reference, 1, @$_) } \@mixed, \@merging;

sub check
{
	my ($where, $node, $leader) = @_;
	my ($mixed, $merged) = map { observe($node, 50, @$_) } \@mixed, \@merging;
	is_deeply($mixed->{$_}, $expected[0]{$_}, "$where: the same $_") for qw(answers notifications events);
	is_deeply($merged->{$_}, $expected[1]{$_}, "$where: the same $_ where writes merge") for qw(answers notifications);
	cmp_ok($leader->client->stats->{'saving.mixed_join'}, '>', 30, '... and the joins are counted');

	my $c = Kvd::Redis->new($node->port);
	for my $step ('HSET a# f v, EXPIRE a# 1000, GET b#, INCR c#', 'GETSET d# v') {
		cmp_ok(rise($leader, 'write.records', sub { $c->ask(requests(48, $step)) }), '<=', 10, "$where: $step");
	}
	# The write of q would overtake that of r. If the join went on, it would be refused, and each write would run alone.
	my @overtaking = (requests(1, 'GETSET p v, GET q, GETSET r v, GETSET q v'), requests(48, 'GETSET e# v'));
	cmp_ok(rise($leader, 'write.records', sub { $c->ask(@overtaking) }), '<=', 10, "$where: a join ends in time");
	$c->ask([qw(XGROUP CREATE x g 0 MKSTREAM)], requests(100, 'XADD x 1-# f v'));
	my ($began, @got) = Kvd::Test::now();
	my $read = sub { @got = $c->ask(requests(100, 'XREADGROUP GROUP g c COUNT 1 STREAMS x >')) };
	my $syncs = rise($leader, 'log.flushes', $read);
	is_deeply([ map { Kvd::Redis::as_line($_) } @got ], [ map {"x 1-$_ f v"} 1 .. 100 ], "$where: XREADGROUP");
	# The WAL writer also syncs every 20 ms by itself.
	return cmp_ok($syncs, '<=', 5 + (Kvd::Test::now() - $began) / 0.02, '... shares its syncs');
}

my $app = Kvd::Redis->new($reference->port);
$app->call('AUTH', 'app', $reference->kvctl(qw(user add app own=rw seen=r))->{out} =~ s/\n\z//r);
for my $refused ('GET other', 'INCR seen', 'EXPIRE seen 10') {
	$app->call(qw(DEL own own2));
	is(join(' ', map {/\A.(\w*)/} $app->ask(requests(1, "HSET own f v, $refused, INCR own2"))),
		'1 NOPERM 1', "$refused is refused alone");
}
$reference->stop;

my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0, steady => 1)->start;
my $leader = $cluster->wait_leader;
check('through a follower', $cluster->followers, $leader);
$cluster->stop_node($_) for $cluster->running;

my $node = Kvd::Test->new('pooled')->init->start;
check('one node', $node, $node);

my $writer = Kvd::Redis->new($node->port);
$writer->call(qw(HSET past:large), map { ("f$_", 'old') } 1 .. 300);
$writer->call(qw(MSET past:a old past:b old));
my $watch = Kvd::Watch->start($node->client, prefix => 'past:');
$writer->ask(requests(1, 'GETSET past:a new, HSET past:large f1 new, EXPIRE past:large 1000, SET past:b new'));
my @versions;
push @versions, map { $_->{version} } @{ $watch->change->{events} } while @versions < 4;
sub changed_at { return scalar(() = $node->kvctl(qw(dump --json --prefix past: --at), @_)->{out} =~ /"new"/g) }
is(join(' ', map { changed_at($_ - 1) } @versions), '0 1 2 2', 'history has the state before each command');
is(join(' ', map { changed_at($_) } @versions), '1 2 2 3', '... and after it');

my $tracker = Kvd::Redis->new($node->port);
$tracker->ask([qw(HELLO 3)], [qw(CLIENT TRACKING ON)]);
$tracker->ask(requests(1, 'HSET first f v, GET cached, HSET second f v'));
$tracker->ask([qw(GET later)]);
$writer->call(SET => $_, 1) for qw(cached later);
like($tracker->answer, qr/invalidate.*cached/s, 'a read between two writes is tracked');

sub mixes_in
{
	my ($database) = @_;
	$writer->call(SELECT => $database);
	return rise($node, 'saving.mixed_join', sub { $writer->ask(requests(20, 'GETSET limited:# v')) });
}
is($node->kvctl(qw(limit set limited: --cache 1MB --database 1))->{code}, 0, 'database 1 gets a size limit');
is(mixes_in(1), 0, 'keys under a size limit are not joined');
ok(mixes_in(0), '... but the same names in another database are');
$node->stop;

$ENV{KVD_TEST_PATHS} = 'no-ahead';
$node = Kvd::Test->new('conditions')->init(pool_backends => 0)->start;
is_deeply(observe($node, 50, @mixed), $expected[0], 'records with conditions');
$node->stop;
done_testing;
