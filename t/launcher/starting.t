#!/usr/bin/perl
#
# starting.t - a Redis client that meets a starting server is served when that is ready, and never gets LOADING.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Redis;
use Kvd::StopPoint;
use Kvd::Test;

use constant PASSWORD => 'a-long-secret';
use constant LONGER_THAN_HOLD => 6.5;    # seconds; a node of a cluster holds a client for five

sub connect_when_open { my ($port) = @_; return poll_until(sub { eval { Kvd::Redis->new($port) } }, 120, 'the port') }

sub sent
{
	my ($port, $request) = @_;
	my $c = connect_when_open($port);
	$c->send_bytes(Kvd::Redis::encoded(split ' ', $request));
	return $c;
}

sub line_of { my ($c) = @_; return eval { $c->line } // 'closed' }

# Its answer also shows that the postmaster has seen the clients that came before.
sub answer_to_node { my ($port) = @_; return line_of(sent($port, 'KVD LINK')) }

for my $program (Kvd::Redis::redis_program('redis7') // (), $LAUNCHER) {
	my $s = Kvd::Launcher->new($program)->spawn('--requirepass', PASSWORD);
	is(join('', connect_when_open($s->{port})->ask([ 'AUTH', PASSWORD ], [qw(SET k v)])), "+OK\r\n+OK\r\n",
		($program =~ s{.*/}{}r) . ': a harness that waits for the port can write at once');
	$s->stop;
}

my $port = keep_port();
my $node = Kvd::Test->new('alone')->init(port => $port);
my $point = Kvd::StopPoint->new(start => 'any');
$node->start(no_wait => 1);
$point->wait_held;
my %expected = ('AUTH default x' => qr/\A(?!-LOADING|closed)/, 'HELLO 3' => qr/\A%/, 'SELECT 1' => qr/\A\+OK/,
	INFO => qr/\A\$/, 'SET k v' => qr/\A\+OK/);
my %held = map { ($_ => sent($port, $_)) } keys %expected;
my $silent = Kvd::Redis->new($port);
Kvd::Redis->new($port) for 1 .. 300;    # these only check the port
like(answer_to_node($port), qr/\A-LOADING/, 'another node is told at once that this one starts');
my @crowd = map { sent($port, 'INCR n') } 1 .. 700;
select undef, undef, undef, LONGER_THAN_HOLD;
$point->release;
like(line_of($held{$_}), $expected{$_}, "$_ is answered after a long start") for sort keys %expected;
is(eval { $silent->call('PING') }, 'PONG', 'so is a client that has been silent');
is(scalar(grep { line_of($_) =~ /\A:/ } @crowd), 700, '... and each of a crowd');
(@crowd, %held) = ();

$point = Kvd::StopPoint->new(start => 'any');
kill 'KILL', @{ $node->wait_titles->children->{consensus} };
$point->wait_held;
my $c = sent($port, 'GET n');
answer_to_node($port);
$point->release;
is(eval { $c->answer }, "\$3\r\n700\r\n", 'a client also waits for the restart after a crash');

SKIP: {
	my @node_js = Kvd::Redis::node_with('ioredis') or skip 'ioredis is not installed', 1;
	my $s = Kvd::Launcher->new($LAUNCHER)->start('--requirepass', PASSWORD);
	my ($script, $out, $stop) = map { test_dir() . "/ioredis.$_" } qw(js out stop);
	spew($script, <<'END');
const [port, password, stop] = process.argv.slice(2);
const redis = new (require('ioredis'))({ host: '127.0.0.1', port, password, maxRetriesPerRequest: null });
const calls = [];
const errors = [];
redis.on('error', () => {});
redis.on('connect', () => console.log('connected'));
const timer = setInterval(async () => {
	calls.push(redis.incr('n').catch((e) => errors.push(e.message)));
	if (!require('fs').existsSync(stop)) return;
	clearInterval(timer);
	await Promise.all(calls);
	// A write that is under way when the server ends gets an error, so that the library does not repeat it.
	console.log('errors:', errors.filter((text) => !text.includes('the server closes this connection')));
	redis.disconnect();
}, 20);
END
	my $pid = start_command({ out => $out, err => "$out.err" }, @node_js, $script, $s->{port}, PASSWORD, $stop);
	poll_until(sub { $s->ask('AUTH ' . PASSWORD, 'EXISTS n') =~ /:1/ }, 60, 'a first command');
	my $server = (slurp("$s->{dir}/kvd-data/postmaster.pid") =~ /(\d+)/)[0];
	my ($consensus) = grep { slurp("/proc/$_/cmdline") =~ /consensus/ } split ' ',
		slurp("/proc/$server/task/$server/children");
	$point = Kvd::StopPoint->new(start => 'any');
	kill 'KILL', $consensus;
	$point->wait_held;
	poll_until(sub { slurp($out) =~ /connected\nconnected/ }, 60, 'ioredis to connect again');
	answer_to_node($s->{port});
	$point->release;
	$s->restart('--requirepass', PASSWORD) for 1 .. 2;
	spew($stop, '');
	Kvd::Test::wait_for($pid, 120);
	like(slurp($out), qr/^errors: \[\]/m, 'ioredis with a password gets no error from a starting server');
	$s->stop;
}

$node->stop;
$point = Kvd::StopPoint->new(start => 'any');
$node->start(no_wait => 1, args => [qw(-c redis_outage=error)]);
$point->wait_held;
like(line_of(sent($port, 'PING')), qr/\A-LOADING/, 'with redis_outage = error, a client gets the error');
$point->release;
$node->wait_ready->stop;

$point = Kvd::StopPoint->new(start => 'any');
$node->start(no_wait => 1, args => [ '-c', 'peer_port=' . keep_port() ]);
$point->wait_held;
is(line_of(sent($port, 'PING')), 'closed', 'a node of a cluster closes the client at last, so that it tries another');
$point->release;
$node->wait_ready->stop;

my $file = test_dir() . '/password';
spew($file, PASSWORD . "\n");
$node = Kvd::Test->new('first_user')
	->init(port => $port, first_auth => 'required', first_user => 'boss', first_password_file => $file);
$point = Kvd::StopPoint->new(start => 'any');
$node->start(no_wait => 1);
$point->wait_held;
$c = sent($port, 'AUTH boss ' . PASSWORD);
answer_to_node($port);
$point->release;
is(line_of($c), '+OK', 'the first user of a new server logs in');
$node->wait_ready->stop;
done_testing;
