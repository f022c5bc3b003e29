#!/usr/bin/perl
#
# outage.t - a gateway that does not reach the leader closes its programs' connections, and says why.
#
# Why so: a library reconnects after a close, but a worker exits after an error. At a gateway, even the login on the new
# connection needs the leader. Only the ways to the leader's port for clients are cut here, also those of the followers.
# So the other nodes still report a majority, but cannot act as a proxy.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Gateway;
use Kvd::Production;
use Kvd::Proxy;
use Kvd::Redis;
use Kvd::Test;

Kvd::Production->or_skip;
my $cluster = Kvd::Production->new(all_links => 1)->start;
my $leader = $cluster->wait_leader;
my $address = '127.0.0.1:' . $leader->port;
my $proxy = Kvd::Proxy->start(link => $address);
my $gateway = Kvd::Gateway->new('gw', $cluster);
{
	local $ENV{KVD_TEST_PEERS} = "$address=127.0.0.1:" . $proxy->port('link');
	$gateway->start('-clogin_timeout=60s')->wait_ready;    # By default, this would end a login at the same time.
}

my %client = map { ($_ => $gateway->redis) } qw(write message lpop zpopmin);
$client{$_} = $gateway->redis(undef) for qw(auth hello);
my %request = (write => [qw(INCR n)], message => [qw(PUBLISH news 1)], lpop => [qw(LPOP list)],
	zpopmin => [qw(ZPOPMIN zset)],
	auth => [ qw(AUTH app), $cluster->password('app') ], hello => [ qw(HELLO 3 AUTH app), $cluster->password('app') ]);
sub answer_to { my ($name) = @_; return eval { $client{$name}->answer } // 'closed' }

$client{write}->call(qw(BLPOP none 0.001));
$client{write}->ask([qw(RPUSH list job)], [qw(ZADD zset 1 job)]);
$cluster->proxy->set($_->name . '>>' . $leader->name, state => 'blocked') for $cluster->followers;
my $direct = Kvd::Redis->new($leader->port);
$proxy->set('link', hold => 'back');
$client{$_}->send_bytes(Kvd::Redis::encoded(@{ $request{$_} })) for qw(lpop zpopmin auth hello message write);
poll_until(sub { $direct->call(qw(EXISTS list zset)) == 0 }, 60, 'the pops to be done');
$proxy->set('link', state => 'blocked');
$proxy->cut('link');
is(answer_to('auth'), 'closed', 'a login gets no error');
is(answer_to('hello'), 'closed', '... nor does one by HELLO');
is(answer_to('message'), 'closed', '... nor a connection that only publishes');
like(answer_to('write'), qr/\A-ERR outcome unknown/, 'a write in doubt is still reported');

my $why = qr/other nodes follow the leader at \Q$address\E, but it does not answer this gateway/;
like($gateway->page('/readyz')->{body}, $why, '/readyz names the leader that is out of reach');
ok(eval { poll_until(sub { $gateway->log =~ /WARNING: .*$why/ }, 30); 1 }, '... and so does the log');

$_->heal for $proxy, $cluster->proxy;
is(answer_to('lpop'), "\$3\r\njob\r\n", 'a pop has waited for its lost answer');
like(answer_to('zpopmin'), qr/\A\*2\r\n\$3\r\njob/, '... also that of a sorted set');
is($gateway->wait_ready->redis->call(qw(INCR later)), 1, 'then programs continue');

$gateway->stop;
$cluster->no_crashes;
$cluster->stop_node($_, 'fast') for $cluster->running;
done_testing;
