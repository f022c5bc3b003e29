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
use List::Util qw(min);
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

# A request may also borrow a backend because the machine has delayed it, or has dropped its file from memory. So this
# returns 'pooled' if any of several tries stays in the pool.
sub where
{
	my ($node, $c, $expected, @requests) = @_;
	for (1 .. 20) {
		my $before = figure($node, 'pool.left.budget');
		return 'wrong' if join('', $c->ask(@requests)) ne $expected;
		return 'pooled' if figure($node, 'pool.left.budget') == $before;
	}
	return 'borrowed';
}

sub where_get { my ($node, $c, $key) = @_; return where($node, $c, answer_for($key), [ GET => $key ]) }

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
my $gateway = Kvd::Gateway->new('gateway', $node)->start->wait_ready;

subtest 'an answer is made once' => sub {
	$c->call(RPUSH => 'list', (substr $text, 0, 10_000) x 40);
	my $range = Kvd::Redis::encoded((substr $text, 0, 10_000) x 40);
	for my $way ([ 'at a node', $c ], [ 'through a gateway', $gateway->redis ]) {
		my ($name, $client) = @$way;
		is(join(' ', map { where_get($node, $client, $_) } qw(medium large larger huge)),
			'pooled pooled pooled borrowed', "$name, GET borrows a backend only from 4 MB on");
		is(where($node, $client, $range, [qw(LRANGE list 0 -1)]), 'pooled', '... and so does LRANGE');
		is(where($node, $client, answer_for('large') x 3, ([qw(GET large)]) x 3), 'pooled', '... and a pipeline');
		is(where($node, $client, "*2\r\n" . answer_for('larger') x 2, [qw(MGET larger larger)]),
			'borrowed', 'the values of an MGET count together');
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
			my @wrong = grep { join('', $client->ask(@$_[ 1 .. $#$_ ])) ne $_->[0] } @cases;
			is(join(' ', map { $_->[1][0] } @wrong), '', "a $key one, " . ($client == $c ? 'direct' : 'forwarded'));
		}
	}
};
$gateway->stop;

subtest 'the memory of answers' => sub {
	plan skip_all => 'only glibc is told to keep memory'
		if !$is_measurable || slurp('/proc/' . $node->pid . '/maps') !~ /libc\.so\.6/;
	my $own = fill(pool_node('reuse'));
	my ($pid, @readers) = (pool_pid($own), map { member($own) } 1 .. 16);
	my $round = sub {
		my $before = faults_of($pid);
		post($_, [qw(GET large)]) for @readers;
		$_->answer for @readers;
		return faults_of($pid) - $before;
	};
	# The memory goes back after a pause, which a busy machine can cause at any time. So the best round counts.
	my $least = $round->();
	my $has_reused = sub { ($least = min($least, $round->())) < MB / PAGE_BYTES };
	ok(eval { poll_until($has_reused, 60, 'a round without new pages') }, 'is used again')
		or diag "each round has taken at least $least new pages";
	ok(eval { poll_until(sub { private_mb($pid) < 8 }, 60, 'less memory') }, '... and goes back after a rest');
	$own->stop;
};

subtest 'clients that do not read, and user_memory' => sub {
	my @login = add_user($node, 'deaf', '=rw');
	is($node->kvctl(qw(config set user_memory 40MB))->{code}, 0, 'a user may have 40 MB');
	poll_until(sub { $node->kvctl(qw(config get user_memory))->{out} =~ /40/ }, 60, 'the new limit');
	my @deaf = deaf_clients($node, 4, 'larger', @login);
	my $same_user = member($node, @login);
	is(where_get($node, $same_user, 'larger'), 'borrowed', 'beyond a quarter of that, its answers leave the pool');
	is(where_get($node, $c, 'larger'), 'pooled', '... but not those of another user');
	push @deaf, deaf_clients($node, 16, 'larger', @login);
	poll_until(sub { $node->log =~ /user "deaf" that reads no answer/ }, 120, 'a client to be closed');
	close $_->socket for @deaf;
	ok(eval { poll_until(sub { where_get($node, $same_user, 'larger') eq 'pooled' }, 60, 'room') },
		'when its clients are closed, the pool makes them again');
};
$node->stop;

subtest 'clients that do not read, in a small container' => sub {
	plan skip_all => 'the memory of processes is not known' if !$is_measurable;
	my $container = Kvd::Container->new(256);
	local %Kvd::Test::SMALL = (port => 0, wal_segment_size => '8MB', disk_reserve => '64MB', pool_backends => 1,
		client_timeout => '1h', user_memory => '4GB');
	my $small = fill(Kvd::Test->new('small')->init->start(under => [ $container->under ]));
	my ($pid, $reader) = (pool_pid($small), member($small));
	my @deaf = map { [ 'large', $_ ] } deaf_clients($small, 120, 'large');
	is(where_get($small, $reader, 'larger'), 'borrowed', 'beside unread answers, larger ones leave the pool');
	push @deaf, map { [ 'larger', $_ ] } deaf_clients($small, 6, 'larger');
	$container->sample($small);
	cmp_ok(private_mb($pid), '<', 48, 'the pool backend keeps only a part of 138 MB in memory');
	cmp_ok($container->peak_mb, '<', 256, '... and the node stays within its limit');
	is(scalar(grep { $_->[1]->answer eq answer_for($_->[0]) } @deaf[ 0, 1, 118 .. 121 ]), 6, 'late readers get all');
	close $_->[1]->socket for @deaf;
	is($small->stop, 0, 'the node stops');
};
done_testing;
