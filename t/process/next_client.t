#!/usr/bin/perl
#
# next_client.t - a backend serves one client after the other, and none finds anything of the one before.
#
# Why so: a process that stays when its client has left makes connecting cheap, and everything it remembers dangerous: a
# half-read request, an open snapshot, an old setting would be another client's. So each client here leaves in the
# middle of something, and the next one, in the same process, must notice nothing. Limits count clients, not those who
# wait for them; a spare that is killed or stopped costs nobody a connection; a stop waits for clients, not for spares.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Time::HiRes qw(sleep time);
use Kvd::Test;
use Kvd::Proto qw(:all);

seed();

# --- 1. the same process, again and again -----------------------------------------------------------

# There may be one client, so there is one process for all of them. With a pool, a client that hesitates before
# its first byte would wait there, and get another process.
my $node = Kvd::Test->new('one')->init(max_connections => 1, reserved_connections => 2, spare_backends => 4,
	max_value_size => '100kB', pool_backends => 0)->start;
sub spares { return @{ $node->children->{spare} || [] } }

# The process that waits for the next client; there is only one.
sub waits
{
	my $pid;
	poll_until(sub { ($pid) = spares() }, 60, 'a backend that waits');
	return $pid;
}

# What a client leaves behind, and what the next one would meet.
my $value = 'v' x 100;
my $put = frame(id => 7, type => $CMD{PUT}, payload => put_payload('half', $value));
my @leave = (
	[ 'half a request', sub { $_[0]->send_bytes(substr $put, 0, length($put) - 50) } ],
	[ 'half a header', sub { $_[0]->send_bytes(substr $put, 0, 5) } ],
	[ 'a request that is too large, half of it sent', sub {
		my $large = frame(id => 8, type => $CMD{PUT}, payload => put_payload('large', 'x' x 102_401));
		$_[0]->send_bytes(substr $large, 0, 50_000);
		is($_[0]->receive->{status}, 'VALUE_TOO_LARGE', '... which is refused early');
	} ],
	[ 'answers that it has not taken', sub {
		$_[0]->send_bytes(frame(id => $_, type => $CMD{GET}, payload => get_payload('kept'))) for 1 .. 50;
	} ],
	[ 'a scan under way', sub {
		$_[0]->scan(limit => 1);
		$_[0]->send_bytes(frame(id => 9, type => $CMD{COUNT}, payload => count_payload()));
	} ],
	[ 'an error', sub { is($_[0]->call(99, '')->{status}, 'UNKNOWN_COMMAND', '... of no command') } ],
	[ 'a wrong checksum', sub { my $f = $put; substr($f, -1) = '?'; $_[0]->send_bytes($f) } ],
	[ 'a write that nobody waits for', sub { $_[0]->put('unwaited', 'x', ack => 'none') } ],
	[ 'answers of 12 MB', sub {
		$_[0]->put('large', 'x' x 100_000);
		$_[0]{trust_crc} = 1;
		is(length $_[0]->mget([ ('large') x 120 ])->{payload} > 12_000_000, 1, '... which it has taken');
	} ],
);
my $only = waits();
my $c = $node->client;
is($c->put('kept', $value)->{status}, 'OK', 'a key');
$c->close;
my $before = waits();
is($before, $only, 'the process that served it waits for the next one');
for my $case (@leave) {
	my ($what, $do) = @$case;
	my $first = $node->client;
	$do->($first);
	$first->close;
	my $pid = waits();
	is($pid, $before, "$what: the process goes on") if $what !~ /MB/; # that one may have had enough
	my ($resident, $shared) = (split / /, -r "/proc/$pid/statm" ? slurp("/proc/$pid/statm") : '0 0 0')[1, 2];
	SKIP: {
		skip 'sanitizers need memory of their own', 1 if ($ENV{KVD_BIN} || '') =~ /address|thread/;
		cmp_ok(($resident - $shared) * 4096, '<', 10_000_000, '... and has little memory for itself');
	}
	$before = $pid;

	# Nobody is known before he has said who he is.
	my $stranger = $node->client(hello => 0);
	$stranger->send_bytes(frame(id => 1, type => $CMD{GET}, payload => get_payload('kept')));
	my $a = $stranger->receive;
	is("$a->{id} $a->{status}", '1 BAD_REQUEST', '... the next client has to say HELLO');
	like($a->{text}, qr/first request must be HELLO/, '... and is told its own mistake');
	$stranger->close;
	waits();

	my $second = $node->client;
	is($second->get('kept')->{value}, $value, '... one that does reads its value');
	is($second->get('half')->{status}, 'NOT_FOUND', '... half a request was not done');
	my $s = $second->stats;
	cmp_ok($s->{'snapshot.oldest_pin'}, '>=', $s->{'log.applied'}, '... no old snapshot is held');
	is($s->{'process.backends'}, 1, '... there is one client');
	$second->close;
	waits();
}

# Who closes a connection may open the next one at once, also when there is room for one only.
# On a busy machine the backend may be held up for longer than the server waits for it: then one is refused.
my $quick = grep { eval { $node->client->get('kept')->{value} eq $value } } 1 .. 100;
cmp_ok($quick, '>=', 80, 'a hundred in quick succession');
waits();

# --- 2. limits count clients ------------------------------------------------------------------------

$c = $node->client;
sub refusal { return eval { $node->client; 'served' } || $@ }
like(refusal(), qr/\ATOO_MANY_CONNECTIONS: .*max_connections/, 'a second client is refused');
my $admin = $node->client(admin => 1);
is($admin->stats('process.')->{'process.backends'}, 2, 'an administrator gets in, and sees two clients');
is($admin->config('set', 'max_value_size=1000B')->{status}, 'OK', 'a setting is changed meanwhile');
$c->close;
waits();
$c = $node->client;
is($c->{value_max}, 1000, 'the next client is told the new setting');
is($c->put('kept', 'x' x 1001)->{status}, 'VALUE_TOO_LARGE', '... which holds for it');
$admin->close;
$c->close;
waits();
is($node->client->stats('node.restarts')->{'node.restarts'}, 0, 'no restart in all this');
is($node->stop, 0, 'stop');

# --- 3. spares that are killed or stopped -------------------------------------------------------------

$node = Kvd::Test->new('many')->init(spare_backends => 3)->start;
my $watcher = $node->client;
$watcher->put('kept', $value);
# A new process touches large pages ahead: the first client's requests would wait for that, page after page.
SKIP: {
	my $large = $watcher->stats('memory.')->{'memory.large'} || 0;
	poll_until(sub { spares() > 0 }, 60, 'a backend that waits');
	my ($pid) = spares();
	skip 'small pages, or another system', 1 if !$large || !-r "/proc/$pid/stat";
	my $faults = (split / /, slurp("/proc/$pid/stat") =~ s/\A.*\) //sr)[7];
	cmp_ok($faults, '>=', $large / 2097152 / 2, 'one that waits has touched the memory already');
}
# With throughput scheduling, a single client would wait for a tick at each step on a busy machine.
SKIP: {
	skip 'another system', 1 if !-r "/proc/$$/stat";
	my $alone = Kvd::Test->new('alone')->init(spare_backends => 0)->start;
	my $client = $alone->client;
	$client->put('k', 'v') for 1 .. 200;
	my ($pid) = @{ $alone->children->{backend} };
	my ($its, $mine) = map { (split / /, slurp("/proc/$_/stat") =~ s/\A.*\) //sr)[38] } $pid, $$; # proc(5): policy
	is($its, $mine, 'the backend of a single client has the usual scheduling');
	undef $client;
	$alone->stop;
}
my ($served, $cut) = (0, 0);
for my $round (1 .. 15) {
	poll_until(sub { spares() > 0 }, 60, 'a backend that waits');
	my @all = spares();
	my $victim = $all[ rand @all ];
	kill 'KILL', $victim;
	# The victim's client is cut off; any other is served, at the latest when all look again, after a second.
	my $found = eval { $node->client->get('kept')->{value} };
	$found = '' if !defined $found;
	$found eq $value ? $served++ : $cut++;
}
is($served + $cut, 15, "15 clients while spares are killed: $served served, $cut cut off, none forgotten");
cmp_ok($served, '>=', 8, 'most are served');
my @stopped = spares();
kill 'STOP', @stopped;
is($node->client->get('kept')->{value}, $value, 'spares that stand still hold up nobody for long');
kill 'CONT', @stopped;
is($watcher->get('kept')->{value}, $value, 'who was connected has noticed nothing');
is($watcher->stats('node.restarts')->{'node.restarts'}, 0, '... nor was there a restart');
poll_until(sub { $watcher->stats('process.')->{'process.waiting'} == 3 }, 60, 'as many to wait as are wanted');

# --- 4. how many wait ---------------------------------------------------------------------------------

my @crowd = map { $node->client } 1 .. 20;
is($watcher->stats('process.')->{'process.backends'}, 21, 'each client has a process');
$_->close for @crowd;
poll_until(sub { $watcher->stats('process.')->{'process.waiting'} == 3 }, 60, 'those that are too many to end');
pass('when many have left, no more wait than are wanted');
my $s = $watcher->stats('process.');
cmp_ok($s->{'process.reused'}, '>', 0, 'reuse is counted');
cmp_ok($s->{'process.started'}, '>=', 21, '... and so are new processes');
is($watcher->config('set', 'spare_backends=0')->{status}, 'OK', 'none is wanted');
poll_until(sub { !spares() }, 60, 'all that wait to end');
is($node->client->get('kept')->{value}, $value, 'a client gets a process of its own');
is($watcher->config('reset', 'spare_backends')->{status}, 'OK', 'some are wanted again');
poll_until(sub { spares() > 0 }, 60, 'backends that wait');

# --- 5. a stop waits for clients only ------------------------------------------------------------------

kill 'TERM', $node->pid;
poll_until(sub { !spares() }, 60, 'the spares to end');
is($watcher->get('kept')->{value}, $value, 'smart stop: who is connected is served');
like(refusal(), $^O eq 'linux' ? qr/cannot connect/ : qr/\ASHUTTING_DOWN: /, '... a new client is refused');
$watcher->close;
is($node->wait_end(30), 0, '... and the server stops when the last one has left');

done_testing;
