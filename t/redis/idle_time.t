#!/usr/bin/perl
#
# idle_time.t - OBJECT IDLETIME counts from the last use of a key in any protocol, and is never too high.
#
# Why so: programs delete the keys that are idle for long. A use that is missed makes them delete one that is needed.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;

use constant { IDLE_S => 2, UNASKED => 100_000 };

my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0, steady => 1)->start;
my ($leader, $follower) = ($cluster->leader, $cluster->followers);
my ($near, $far) = map { Kvd::Redis->new($_->port) } $leader, $follower;

sub idle { my ($key) = @_; return $near->call(qw(OBJECT IDLETIME), $key) }

# Whole seconds are counted, so a key that was used after `began` may be one more than the time since then.
sub was_used { my ($key, $began) = @_; my $idle = idle($key); return $idle < Kvd::Test::now() - $began + 1 }

sub no_touch { my ($at, @requests) = @_; return Kvd::Redis->new($at->port)->ask([qw(CLIENT NO-TOUCH ON)], @requests) }

my %USES = (
	get => sub { $near->call('GET', @_) },
	gets => sub { $near->ask([ 'GET', @_ ], [ 'GET', @_ ]) },
	set => sub { $far->call('SET', @_, 2) },
	multi => sub { $near->ask(['MULTI'], [ 'STRLEN', @_ ], ['EXEC']) },
	binary => sub { $leader->client->get(@_) },
	transaction => sub { $leader->kvctl({ stdin => "begin\nget @_\ncommit\n" }) },
	hash => sub { $far->call('HGET', @_, 'f') },
	touch => sub { no_touch($follower, [ 'TOUCH', @_ ]) },
	touch_again => sub { no_touch($follower, [qw(GET none)], [qw(CLIENT NO-TOUCH OFF)], [ 'GET', @_ ]) },
	reset => sub { no_touch($leader, ['RESET'], [ 'GET', @_ ]) },
);
my %NO_USES = (
	nothing => sub { },
	looks => sub { $near->ask(map { [ split(/ /), @_ ] } qw(TYPE TTL EXISTS), 'OBJECT ENCODING', 'OBJECT REFCOUNT') },
	scan => sub { $leader->kvctl('scan', @_) },
	near => sub { no_touch($leader, [ 'GET', @_ ], [ 'GET', @_ ]) },
	far => sub { no_touch($follower, [ 'GET', @_ ]) },
);

$near->ask((map { [ 'SET', $_, 1 ] } grep { $_ ne 'hash' } keys %USES, keys %NO_USES), [qw(HSET hash f 1)]);
$near->call(qw(SET last 1));
is_deeply([ map { $far->call('OBJECT', @$_) } [qw(REFCOUNT hash)], [qw(REFCOUNT none)], [qw(IDLETIME none)] ],
	[ 1, undef, undef ], 'REFCOUNT, and absent keys');
poll_until(sub { idle('last') > IDLE_S }, 60, 'an idle key');
for my $key (sort keys %USES) {
	my $began = Kvd::Test::now();
	$USES{$key}->($key);
	my $is_reported = $key =~ /hash|again/; # the follower serves these, and tells the leader afterwards
	ok($is_reported ? poll_until(sub { was_used($key, $began) }, 60, $key) : was_used($key, $began), "$key is a use");
}
for my $key (sort keys %NO_USES) {
	$NO_USES{$key}->($key);
	cmp_ok(idle($key), '>=', IDLE_S, "$key is none");
}

my $began = Kvd::Test::now();
$near->call(qw(GET last));
is($cluster->kvctl(qw(cluster transfer))->{code}, 0, 'another node leads');
$cluster->wait_settled;
ok(was_used('last', $began), '... and does not take a key for idle that the old leader has served');

# Nobody asks the next node before it has served many accesses.
my $node = Kvd::Test->new('busy')->init->start;
$near = Kvd::Redis->new($node->port);
$near->call(qw(MSET used 1 unused 1));
my $set = Kvd::Test::now();
$near->call('MGET', ('none') x 10_000) for 0 .. UNASKED / 10_000;
poll_until(sub { Kvd::Test::now() > $set + IDLE_S }, 60, 'two seconds');
$began = Kvd::Test::now();
$near->call(qw(GET used));
cmp_ok(idle('unused'), '>=', IDLE_S, 'the first question gets the right answer');
ok(was_used('used', $began), '... and no access was missed');
is($node->stop, 0, 'the node stops');

done_testing;
