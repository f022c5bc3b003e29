#!/usr/bin/perl
#
# memory_limit.t - a gateway that cannot write temporary files stays within its memory limit.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use Kvd::Gateway;
use Kvd::Redis;
use Kvd::Test;

use constant { LIMIT_MB => 128, CLIENTS => 200, MB => 1 << 20 };

plan skip_all => 'the system does not tell the peak of a process' if !-e "/proc/$$/status";
plan skip_all => 'the sanitizers keep freed memory' if kvd_bin('kvd') =~ /address|thread/;
# With this user_memory, only the gateway closes clients that do not read.
my $node = Kvd::Test->new('main')->init->append_conf(user_memory => '4GB')->start;
my $direct = Kvd::Redis->new($node->port);

# Runs a case with clients of a new gateway, whose working directory has been removed.
sub stays_within_limit
{
	my ($name, $case) = @_;
	subtest $name => sub {
		local $ENV{KVD_TEST_MEMORY} = LIMIT_MB * MB;
		my $gateway = Kvd::Gateway->new('gw', $node)
			->under('sh', '-c', 'mkdir "$0" && cd "$0" && rmdir "$0" && exec "$@"', test_dir() . '/gone')
			->start('-cclient_timeout=1h')->wait_ready;
		$case->(map { $gateway->redis } 1 .. CLIENTS);
		my %kb = slurp('/proc/' . $gateway->pid . '/status') =~ /^(VmHWM|RssFile):\s*(\d+)/mg;
		my $peak_mb = ($kb{VmHWM} - $kb{RssFile}) >> 10;
		note "the peak is $peak_mb MB";
		cmp_ok($peak_mb, '<', LIMIT_MB, 'the gateway stays within its limit');
		is($gateway->redis->call('PING'), 'PONG', '... and still serves');
		$gateway->stop;
	};
	return;
}

# Returns how many clients get this answer. With a limit, the others may have been closed for reading too late.
sub count_answers
{
	my ($expected, @clients) = @_;
	my ($right, $wrong) = (0, 0);
	my %got = map { $_->socket => 0 } @clients;
	my $select = IO::Select->new(map { $_->socket } @clients);
	while ($select->count) {
		my @ready = $select->can_read(120) or die 'no answer comes';
		for my $socket (@ready) {
			my $n = sysread $socket, my $bytes, MB;
			$wrong++ if $n && $bytes ne substr $expected, $got{$socket}, $n;
			$got{$socket} += $n // 0;
			$right++ if $got{$socket} == length $expected;
			$select->remove($socket) if !$n || $got{$socket} >= length $expected;
		}
	}
	is($wrong, 0, 'no client gets a wrong byte');
	return $right;
}

sub send_to_all
{
	my ($request, @clients) = @_;
	my %sent = map { $_->socket => 0 } @clients;
	my $select = IO::Select->new(map { $_->socket } @clients);
	$_->blocking(0) for $select->handles;
	while ($select->count) {
		my @ready = $select->can_write(120) or die 'the gateway takes nothing';
		for my $socket (@ready) {
			$sent{$socket} += syswrite($socket, $request, 65536, $sent{$socket}) // ($!{EAGAIN} ? 0 : die "send: $!");
			$select->remove($socket) if $sent{$socket} == length $request;
		}
	}
	return;
}

sub closed_clients { return scalar(() = slurp(test_dir() . '/gw.log') =~ /that reads no answer/g) }

# Asks until so many of the clients are closed. On a stalled machine, the first requests may end with short errors.
sub ask_without_reading
{
	my ($closed, @deaf) = @_;
	my ($enough, $asked) = (closed_clients() + $closed, 0);
	local $SIG{PIPE} = 'IGNORE';
	poll_until(sub {
		if (time >= $asked + 15) {
			syswrite $_->socket, Kvd::Redis::encoded(qw(GET large)) x 4 for @deaf;
			$asked = time;
		}
		return closed_clients() >= $enough;
	}, 120, 'the gateway to close clients');
	return;
}

my $text = join '', map { sprintf '%15d,', $_ } 1 .. MB / 4;

stays_within_limit 'a message of 1 MB for many subscribers' => sub {
	my $large = substr $text, 0, MB;
	$_->ask([qw(SUBSCRIBE news)]) for @_;
	$direct->ask([ PUBLISH => news => $large ], [qw(PUBLISH news small)]);
	my $messages = join '', map { Kvd::Redis::encoded(message => news => $_) } $large, 'small';
	is(count_answers($messages, @_), CLIENTS, 'all get it, and the next one');
};

stays_within_limit 'many SETs of 900 kB' => sub {
	send_to_all(Kvd::Redis::encoded(SET => 'k', substr $text, 0, 900_000), @_);
	is(count_answers("+OK\r\n", @_), CLIENTS, 'all are done');
};

stays_within_limit 'many GETs of 900 kB' => sub {
	send_to_all(Kvd::Redis::encoded(qw(GET k)), @_);
	note count_answers("\$900000\r\n" . substr($text, 0, 900_000) . "\r\n", @_), ' have their answers';
};

stays_within_limit 'large answers for clients that do not read' => sub {
	my ($reader, @deaf) = @_;
	$direct->call(SET => 'large', $text);
	ask_without_reading(20, @deaf[ 0 .. 99 ]);
	is($reader->call(qw(STRLEN large)), length $text, 'another client is served');
};

stays_within_limit 'the unread answers of another user' => sub {
	my ($slow, @deaf) = @_;
	$node->kvctl(qw(user add slow --admin));
	is($slow->call(AUTH => slow => $node->kvctl(qw(user passwd slow))->{out} =~ s/\s//gr), 'OK', 'a user logs in');
	send_to_all(Kvd::Redis::encoded(qw(GET large)) x 3, $slow);
	IO::Select->new($slow->socket)->can_read(120);
	ask_without_reading(10, @deaf[ 0 .. 99 ]);
	close $_->socket for @deaf;
	is(count_answers(join('', ('$' . length($text) . "\r\n$text\r\n") x 3), $slow), 1, 'do not close its slow reader');
};

subtest 'TERM with a client that never reads' => sub {
	my $gateway = Kvd::Gateway->new('gw', $node)->start('-cclient_timeout=1h')->wait_ready;
	my $deaf = $gateway->redis;
	send_to_all(Kvd::Redis::encoded(qw(GET large)) x 8, $deaf);
	IO::Select->new($deaf->socket)->can_read(120);
	is(eval { $gateway->stop('TERM') }, 0, 'does not wait for client_timeout');
};

stays_within_limit 'large requests behind blocking commands' => sub {
	my @workers = @_[ 0 .. 19 ];
	my $sets = Kvd::Redis::encoded(SET => 'k', substr $text, 0, 500_000) x 20;
	send_to_all(Kvd::Redis::encoded(qw(BLPOP none 2)) . $sets, @workers);
	is(count_answers("*-1\r\n" . "+OK\r\n" x 20, @workers), 20, 'all are done');
};
$node->stop;
done_testing;
