#!/usr/bin/perl
#
# followers.t - Redis clients know one address: any node serves them, and goes on when leaders change.
#
# Why so: the protocol has no way to tell where the leader is, and plain clients never ask again. So a follower passes
# requests on, and nothing of a client may depend on who leads: not its database, nor MULTI, nor the keys it watches.
# What a lost leader may have done is never sent again. An increment that came twice is worse than an error.
#
use strict;
use warnings;
use POSIX ();
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;

seed();

# Has something come for this node's clients that nobody has read? Linux tells.
sub unread
{
	my ($node) = @_;
	my $port = sprintf '%04X', $node->port;
	return grep { /^\s*\d+: \w+:$port \w+:\w+ 01 \w+:(?!0{8})/ } split /\n/, slurp('/proc/net/tcp');
}

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, steady => 1, election => 1500)->start;
my $leader = $cluster->wait_leader;
my ($near, $other) = $cluster->followers;

sub on { my ($node) = @_; return Kvd::Redis->new($node->port) }

# What is answered to requests, which are words separated by blanks.
sub said
{
	my ($c, @requests) = @_;
	my @answers = map { value_of($_) } $c->ask(map { ref $_ ? $_ : [ split / / ] } @requests);
	return join ' ', map { ref $_ ? '[' . join(',', map { $_ // 'null' } @$_) . ']' : $_ // 'null' } @answers;
}

# 1. As if it were the leader.
my $c = on($near);
my $l = on($leader);
is(said($c, 'SET k v', 'GET k', 'PING', 'INCR n', 'GET n', 'GET no', 'DEL k k'), 'OK v PONG 1 1 null 1',
	'a pipeline, in order');
is(said($l, 'GET n'), '1', '... and it was the leader who did it');
is(said($c, 'SELECT 3', 'SET k three', 'SELECT 0', 'GET k', 'SELECT 3', 'GET k', 'SELECT 0'),
	'OK OK OK null OK three OK', 'databases');
said($c, 'HELLO 3');
is(($c->ask([qw(GET no)]))[0], "_\r\n", 'RESP3');
said($c, 'HELLO 2');
is(($c->ask([qw(GET no)]))[0], "\$-1\r\n", '... and back');
like(said($c, 'SET k v foo'), qr/syntax error/, 'errors of the leader');
my $big = join '', map { chr rand 256 } 1 .. 3_000_000;
is(said($c, [ SET => 'big', $big ]), 'OK', 'a large value there');
ok(said($c, 'GET big') eq $big, '... and back');
SKIP: {
	skip 'no status of processes on this system', 1 if !-r '/proc/self/status';
	my $peak = sub { (slurp('/proc/' . $near->backend_of($c) . '/status') =~ /^VmPeak:\s+(\d+)/m)[0] / 1024 };
	my $before = $peak->();
	$c->send_bytes(Kvd::Redis::encoded(qw(GET big)) x 40);
	is(scalar(grep { length($c->answer) > length $big } 1 .. 40), 40, '... forty times');
	skip 'the sanitizers keep freed memory', 1 if ($ENV{KVD_BUILD} // '') =~ /address/;
	cmp_ok($peak->() - $before, '<', 40, '... of which no node keeps all');
}
my @many = map { [ 'INCR', 'many' ] } 1 .. 3000;
is(said($c, @many), join(' ', 1 .. 3000), '3000 increments in a pipeline, once each');

# 2. Transactions.
is(said($c, 'MULTI', 'INCR n', 'GET n', 'EXEC'), 'OK QUEUED QUEUED [2,2]', 'MULTI');
is(said($c, 'MULTI', 'SELECT 3', 'GET k', 'EXEC', 'GET k', 'SELECT 0'),
	'OK QUEUED QUEUED [OK,three] three OK',
	'SELECT in it counts afterwards');
is(said($c, 'WATCH n no', 'MULTI', 'SET n 10', 'EXEC'), 'OK OK QUEUED [OK]', 'WATCH, unchanged');
is(said($c, 'WATCH n no'), 'OK', 'WATCH');
is(said($l, 'SET no w'), 'OK', '... changed elsewhere');
is(said($c, 'MULTI', 'SET n 11', 'EXEC', 'GET n'), 'OK QUEUED null 10', '... nothing is done');

# 3. Who leads?
my $port = $leader->port;
like(said($c, 'INFO replication'), qr/^role:slave\r\nmaster_host:127\.0\.0\.1\r\nmaster_port:$port\r/m, 'INFO');
like(said($l, 'INFO replication'), qr/^role:master\r\nconnected_slaves:2\r/m, '... of the leader');
is(said($c, 'SENTINEL get-master-addr-by-name x'), "[127.0.0.1,$port]", 'SENTINEL');
is(said($l, 'SET w 1', 'WAIT 2 60000'), 'OK 2', 'WAIT');
is(said($c, 'WAIT 2 60000'), '2', '... through a follower');

my $admin = $leader->client;
is($admin->config(set => 'protocols=http')->{status}, 'OK', 'the leader speaks to no Redis client');
poll_until(sub { said(on($leader), 'PING') =~ /switched off/ }, 60, 'protocols=http');
is(said(on($near), 'GET n'), '10', '... but a follower may still ask it for its clients');
is($admin->config(set => 'protocols=http,redis')->{status}, 'OK', 'back');

# 4. The leader dies. What it had watched counts at the next one.
is(said($c, 'WATCH w'), 'OK', 'WATCH before the leader dies');
my $late = on($near);
is(said($late, 'SET late 1'), 'OK', 'somebody else');
my @backends = @{ $leader->children->{pool} };
kill 'STOP', @backends;
poll_until(sub { !grep { slurp("/proc/$_/stat") !~ /\) T / } @backends }, 60, 'them to stand still');
$late->send_bytes(Kvd::Redis::encoded(qw(INCR late)));
poll_until(sub { unread($leader) }, 60, 'the increment to have left');
$cluster->kill9($leader);
is($late->answer, ":2\r\n", 'a write that has left, and has done nothing, is sent again');
is(said($late, 'GET late'), '2', '... and takes effect once');
like(said($c, 'GET n'), qr/\A10\z/, 'a read waits for the next leader');
is(said($c, 'MULTI', 'SET n 12', 'GET n', 'EXEC'), 'OK QUEUED QUEUED [OK,12]',
	'... where the watched keys are unchanged');
$cluster->start_node($leader);

# 5. Leaders change under increments, on purpose and by force: what was answered was done, once.
my $stop = test_dir() . '/stop';

# Increments at this node until the file is there: how many were done, are in doubt, were refused, and why the last.
sub increments
{
	my ($node) = @_;
	my ($c, $done, $unknown, $refused, $why) = (undef, 0, 0, 0, '');
	while (!-e $stop) {
		$c ||= eval { on($node) } || next;
		my @answers;
		eval {
			$c->send_bytes(join '', map { Kvd::Redis::encoded('INCR', 'sum') } 1 .. 50);
			push @answers, $c->answer for 1 .. 50;
		} or $c = undef;
		$unknown += 50 - @answers; # its node was killed
		for (@answers) {
			if (/\A:/) { $done++ }
			elsif (/\A-ERR outcome unknown: /) { $unknown++ }
			elsif (!/\A-LOADING /) { $refused++, $why = $_ } # that is said at the door
		}
	}
	return "$done $unknown $refused $why";
}

my @from;
for my $node ($cluster->nodes) {
	my $pid = open(my $from, '-|') // die "cannot fork: $!\n";
	if (!$pid) {
		syswrite STDOUT, increments($node);
		POSIX::_exit(0);
	}
	push @from, $from;
}
for my $round (1 .. 6) {
	my $now = $cluster->wait_leader;
	if ($round == 3) {
		$cluster->kill9($now);
		$cluster->wait_leader;
		$cluster->start_node($now);
	} else {
		is($cluster->kvctl(qw(cluster transfer))->{code}, 0, 'another node leads');
	}
}
spew($stop, '');
my ($done, $unknown, $refused) = (0, 0, 0);
for my $from (@from) {
	my ($d, $u, $r, $why) = split / /, do { local $/; <$from> }, 4;
	$done += $d;
	$unknown += $u;
	$refused += $r;
	diag("refused: $why") if $r;
}
my $sum = said(on($near), 'GET sum');
note "$done done, $unknown unknown, the sum is $sum";
cmp_ok($sum, '>=', $done, 'no increment is lost');
cmp_ok($sum, '<=', $done + $unknown, '... and none was done twice');
is($refused, 0, '... and none was refused');

# 6. Followers that may not pass on say so.
sub read_only
{
	my ($follower) = $cluster->followers;
	my ($flag) = said(on($follower), 'INFO replication') =~ /^slave_read_only:(\d)/m;
	return ($flag // 'none') . ' ' . said(on($follower), 'CONFIG GET *-read-only');
}
$cluster->wait_for(sub { read_only() eq '0 [replica-read-only,no,slave-read-only,no]' }, 60, 'a writable follower');
pass('a follower that forwards is not read-only');
$cluster->wait_for(sub {
	my @set = map {
		eval { $_->client->config(set => 'follower_requests=redirect')->{rows}[0][1] } // ''
	} $cluster->nodes;
	return !grep { $_ ne 'redirect' } @set;
}, 60, 'follower_requests = redirect');
$cluster->wait_for(sub {
	my ($follower) = $cluster->followers;
	return said(on($follower), 'GET n') eq q(READONLY You can't write against a read only replica.);
}, 60, 'READONLY');
pass('follower_requests = redirect');
$cluster->wait_for(sub { read_only() eq '1 [replica-read-only,yes,slave-read-only,yes]' }, 60, 'a read-only follower');
pass('... and INFO and CONFIG tell it');
$cluster->no_crashes;
done_testing;
