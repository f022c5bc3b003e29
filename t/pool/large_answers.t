#!/usr/bin/perl
#
# large_answers.t - a pool backend makes a large answer itself, in memory that it reuses, while there is room for it.
#
# Why so: a borrowed backend would make the answer a second time. But clients that do not read leave their answers in
# the pool backend, so user_memory and the memory of a container have to hold (rule P10).
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(first min);
use Kvd::Container;
use Kvd::Gateway;
use Kvd::Pool;
use Kvd::Redis;
use Kvd::Test;

use constant { MB => 1 << 20, PAGE_BYTES => 4096 };

plan skip_all => 'finding the pool backend needs Linux' if $^O ne 'linux';
my $is_measurable = -r "/proc/$$/task/$$/children" && kvd_bin('kvd') !~ /address|thread/;
my $text = join '', map { sprintf '%15d,', $_ } 1 .. 5 * MB / 16;
my %SIZES = (medium => 300_000, large => 1_000_000, larger => 3_000_000, huge => 5_000_000);

sub value { my ($key) = @_; return substr $text, 0, $SIZES{$key} }
sub answer_for { my ($key) = @_; return "\$$SIZES{$key}\r\n" . value($key) . "\r\n" }

sub fill
{
	my ($node) = @_;
	my $c = Kvd::Redis->new($node->port);
	$c->call(SET => $_, value($_)) for sort keys %SIZES;
	return $node;
}

# Checks that the requests get the answer, and that they are 'pooled' or 'borrowed'. A request also borrows a backend if
# the machine delays it, or has dropped its file from memory. So it has further tries.
sub is_made
{
	my ($where, $name, $node, $c, $expected, @requests) = @_;
	my $got;
	my $try = sub {
		my $before = figure($node, 'pool.left.budget');
		return $got = 'wrong' if join('', $c->ask(@requests)) ne $expected;
		$got = figure($node, 'pool.left.budget') == $before ? 'pooled' : 'borrowed';
		return $got eq $where || $where eq 'borrowed';
	};
	eval { poll_until($try, 30, $name) } or diag $@;
	return is($got, $where, $name);
}

sub get { my ($key) = @_; return (answer_for($key), [ GET => $key ]) }

# Returns clients that have each asked for the key, and have got only the beginning of the answer.
sub deaf_clients
{
	my ($node, $count, $key, @login) = @_;
	return map {
		my $c = narrow_client($node);
		$c->ask(['PING'], @login);
		post($c, [ GET => $key ]);
		poll_until(sub { has_answer($c) }, 120, 'the answer to begin');
		$c;
	} 1 .. $count;
}

sub faults_of { my ($pid) = @_; return (slurp("/proc/$pid/stat") =~ /\) (?:\S+ ){7}(\d+)/)[0] }
sub private_mb { my ($pid) = @_; return (slurp("/proc/$pid/status") =~ /^RssAnon:\s*(\d+)/m)[0] >> 10 }

my $node = fill(pool_node('main', client_timeout => '1h'));
my $c = member($node);
my $has_glibc = slurp('/proc/' . $node->pid . '/maps') =~ /libc\.so\.6/;
my $gateway = Kvd::Gateway->new('gateway', $node)->start->wait_ready;

subtest 'an answer is made once' => sub {
	$c->call(RPUSH => 'list', (substr $text, 0, 10_000) x 40);
	my $range = Kvd::Redis::encoded((substr $text, 0, 10_000) x 40);
	for my $way ([ 'at a node', $c ], [ 'through a gateway', $gateway->redis ]) {
		my ($name, $client) = @$way;
		my @at = ($node, $client);
		is_made(pooled => "$name, a GET of $SIZES{$_} bytes stays in the pool", @at, get($_)) for qw(medium larger);
		is_made(pooled => '... and so does LRANGE', @at, $range, [qw(LRANGE list 0 -1)]);
		is_made(pooled => '... and a pipeline', @at, answer_for('large') x 5, ([qw(GET large)]) x 5);
		is_made(borrowed => 'more than 4 MB borrow a backend', @at, get('huge'));
		is_made(borrowed => '... also in several values', @at, "*2\r\n" . answer_for('larger') x 2,
			[qw(MGET larger larger)]);
	}
};

# The leader logs the answer of a forwarded write. From 1 MB on, it needs a borrowed backend for that, but finds out
# only when the write is ready.
subtest 'a write with a large answer is done once' => sub {
	for my $client ($c, $gateway->redis) {
		for my $key (qw(medium larger)) {
			my $answer = answer_for($key);
			$c->ask([qw(DEL queue n)], [ RPUSH => 'queue', (value($key)) x 2, 'last' ], [ SET => 'k', value($key) ]);
			my @cases = (
				[ $answer, [qw(LPOP queue)] ],
				[ "*2\r\n\$5\r\nqueue\r\n$answer", [qw(BLPOP queue 0)] ],
				[ "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n$answer:1\r\n", ['MULTI'], [qw(GET k)], [qw(INCR n)], ['EXEC'] ],
				[ ":2\r\n$answer:3\r\n", [qw(INCR n)], [qw(GETDEL k)], [qw(INCR n)] ],
				[ ":1\r\n:0\r\n", [qw(LLEN queue)], [qw(EXISTS k)] ],
			);
			my $wrong = first { join('', eval { $client->ask(@$_[ 1 .. $#$_ ]) }) ne $_->[0] } @cases;
			is($wrong && $wrong->[1][0], undef, "a $key one, " . ($client == $c ? 'direct' : 'forwarded'));
		}
	}
};
$_->stop for $gateway, $node;

subtest 'the memory of answers' => sub {
	plan skip_all => 'only glibc is told to keep memory' if !$is_measurable || !$has_glibc;
	my $own = fill(pool_node('reuse'));
	my ($pid, @readers) = (pool_pid($own), map { member($own) } 1 .. 16);
	my $round = sub {
		my $before = faults_of($pid);
		together($own, map { [ $_, [qw(GET large)] ] } @readers);
		$_->answer for @readers;
		return faults_of($pid) - $before;
	};
	# The memory goes back after a pause, which a busy machine can cause at any time. So the best round counts.
	my $least = $round->();
	my $has_reused = sub { ($least = min($least, $round->())) < MB / PAGE_BYTES };
	ok(eval { poll_until($has_reused, 60, 'a round without new pages') }, 'is used again')
		or diag "each round has taken at least $least new pages";
	ok(eval { poll_until(sub { private_mb($pid) < 12 }, 60, 'less memory') }, '... and goes back after a rest');
	$own->stop;
};

subtest 'clients that do not read, and user_memory' => sub {
	my $node = fill(pool_node('users', client_timeout => '1h', user_memory => '40MB'));
	my $c = member($node);
	my @login = add_user($node, 'deaf', '=rw');
	my @deaf = deaf_clients($node, 4, 'larger', @login);
	my $same_user = member($node, @login);
	is_made(borrowed => 'beyond a quarter of that, its answers leave the pool', $node, $same_user, get('larger'));
	is_made(pooled => '... but not those of another user', $node, $c, get('larger'));
	push @deaf, deaf_clients($node, 16, 'larger', @login);
	poll_until(sub { $node->log =~ /user "deaf" that reads no answer/ }, 120, 'a client to be closed');
	close $_->socket for @deaf;
	is_made(pooled => 'when its clients are closed, the pool makes them again', $node, $same_user, get('larger'));
	$node->stop;
};

subtest 'clients that do not read, in a small container' => sub {
	plan skip_all => 'the memory of processes is not known' if !$is_measurable;
	my $container = Kvd::Container->new(256);
	local %Kvd::Test::SMALL = (port => 0, wal_segment_size => '8MB', disk_reserve => '64MB', pool_backends => 1,
		client_timeout => '1h', user_memory => '4GB');
	my $small = fill(Kvd::Test->new('small')->init->start(under => [ $container->under ]));
	my ($pid, $reader) = (pool_pid($small), member($small));
	my @deaf = map { [ 'large', $_ ] } deaf_clients($small, 120, 'large');
	is_made(borrowed => 'beside unread answers, larger ones leave the pool', $small, $reader, get('larger'));
	push @deaf, map { [ 'larger', $_ ] } deaf_clients($small, 6, 'larger');
	$container->sample($small);
	cmp_ok(private_mb($pid), '<', 48, 'the pool backend keeps only a part of 138 MB in memory');
	cmp_ok($container->peak_mb, '<', 256, '... and the node stays within its limit');
	is(scalar(grep { $_->[1]->answer eq answer_for($_->[0]) } @deaf[ 0, 1, 118 .. 121 ]), 6, 'late readers get all');
	close $_->[1]->socket for @deaf;
	is($small->stop, 0, 'the node stops');
};
done_testing;
