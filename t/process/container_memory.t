#!/usr/bin/perl
#
# container_memory.t - several large writes at once keep a node within the memory of its container (rule P10).
#
# Why so: the node has the default settings, and first gets so much data that its shared memory is in use. With
# KVD_MEMBERS=1000000, the removal has the size that the manual names.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use IO::Select;
use lib "$FindBin::Bin/..";
use Kvd::Container;
use Kvd::Proto qw(:all);
use Kvd::Redis;
use Kvd::Test;

plan skip_all => 'kvd was built without Lua' if !has_lua();
plan skip_all => 'the memory of processes is not known'
	if !-r "/proc/$$/task/$$/children" || kvd_bin('kvd') =~ /address|thread/;

my $MEMBERS = $ENV{KVD_MEMBERS} // 200_000;
my $REFUSED = qr/\A-ERR .*(?:\((?:command|user|script)_memory\)|lower the setting memory)/;
my ($container, $node);

sub sent
{
	my (@requests) = @_;
	my $c = Kvd::Redis->new($node->port);
	$c->send_bytes(join '', map { Kvd::Redis::encoded(@$_) } @requests);
	return $c;
}

# Samples the memory until each connection has an answer.
sub answers_of
{
	my (@clients) = @_;
	my $waiting = IO::Select->new(map { $_->socket } @clients);
	for (my $until = Kvd::Test::now() + scaled_timeout(600); $waiting->count && Kvd::Test::now() < $until;) {
		$container->sample($node);
		$waiting->remove($waiting->can_read(0.01));
	}
	return map { eval { $_->answer } // "no answer: $@" } @clients;
}

sub values_script
{
	my ($prefix, $values) = @_;
	my $text = "for i = 1, $values do redis.call('SET', '$prefix:' .. i, ARGV[1]) end return 1";
	return [ EVAL => $text, 0, 'v' x 10_000 ];
}

sub queued_sets
{
	my ($prefix, $sets) = @_;
	my $c = sent(['MULTI'], map { [ SET => "$prefix:$_", $_ ] } 1 .. $sets);
	$c->need(5 + 9 * $sets); # "+OK" and each "+QUEUED"
	$c->{in} = '';
	return $c;
}

sub remove_range
{
	my ($c) = @_;
	my $fill = "for i = ARGV[1], ARGV[1] + 9999 do redis.call('ZADD', 'z', i, string.format('member:%011d', i)) end";
	$c->call(EVAL => $fill, 0, $_ * 10_000) for 0 .. 2 * $MEMBERS / 10_000;
	my ($answer) = answers_of(sent([ qw(ZREMRANGEBYSCORE z -inf), "($MEMBERS" ]));
	is($answer, ":$MEMBERS\r\n", "ZREMRANGEBYSCORE removes $MEMBERS members");
	is($c->call(qw(ZCARD z)), $MEMBERS + 10_000, '... and leaves the others');
	return;
}

# Each answer is too small to be refused or to move to a file, but there are many.
sub many_readers
{
	my ($c) = @_;
	$c->call(HSET => 'h', map { ("field:$_" => 'v' x 200) } $_ * 1000 .. $_ * 1000 + 999) for 0 .. 9;
	my ($answer) = $c->ask([qw(HGETALL h)]);
	my @readers = map { sent(([qw(HGETALL h)]) x 3) } 1 .. 45;
	my %left = map { $_->socket => 3 * length $answer } @readers;
	my $waiting = IO::Select->new(map { $_->socket } @readers);
	for (my $until = Kvd::Test::now() + scaled_timeout(600); $waiting->count && Kvd::Test::now() < $until;) {
		for my $socket ($waiting->can_read(1)) {
			my $got = sysread $socket, my $bytes, 1 << 20;
			$left{$socket} -= $got // 0;
			$waiting->remove($socket) if !$got || $left{$socket} <= 0 || $bytes =~ /^-ERR/m;
		}
	}
	is(scalar(grep {$_} values %left), 0, '45 clients at once read a hash of 2 MB three times');
	return;
}

# The disk counts as full, and the answers wait for clients that do not read yet.
sub slow_readers_on_a_full_disk
{
	my ($c) = @_;
	my $value = 'v' x 8e6;
	$c->call(SET => 'large', $value);
	my ($free_kb) = run_command('df', '-Pk', $node->dir)->{out} =~ /\n\S+ +\d+ +\d+ +(\d+)/;
	my $reserve_mb = int($free_kb / 1024 * 1.5);
	return say_why('no reserve can be as large as this disk') if $reserve_mb > 1e9;
	is($node->kvctl(qw(config set disk_reserve), "${reserve_mb}MB")->{code}, 0, 'the disk counts as full');
	poll_until(sub { ($c->ask([qw(SET small 1)]))[0] =~ /\A-/ }, 60, 'writes are refused');
	my @readers = map { sent([qw(GET large)]) } 1 .. 8;
	my $waiting = IO::Select->new(map { $_->socket } @readers);
	poll_until(sub { $container->sample($node); @readers == (() = $waiting->can_read(0)) }, 120, 'the answers begin');
	is(scalar(grep { (eval { $_->answer } // '') eq "\$8000000\r\n$value\r\n" } @readers),
		8, 'eight slow clients read 8 MB each from a full disk');
	return;
}

# Sends the same bytes on each connection, a piece at a time, so that all requests are under way together.
sub send_to_all
{
	my ($bytes, @clients) = @_;
	for my $piece (unpack '(a65536)*', $bytes) {
		$_->send_bytes($piece) for @clients;
		$container->sample($node);
	}
	return;
}

# Each client has a process of its own, and no request is large.
sub many_medium_requests
{
	$container = Kvd::Container->new(256);
	local %Kvd::Test::SMALL = (port => 0, wal_segment_size => '8MB', disk_reserve => '64MB', pool_backends => 0,
		script_timeout => '5min', client_timeout => '5min');
	$node = Kvd::Test->new('crowd')->init->start(under => [ $container->under ]);
	answers_of(sent(values_script("old$_", 1000))) for 1 .. 12;

	my @writers = map { $node->client } 1 .. 100;
	send_to_all(frame(id => 9, type => $CMD{PUT}, payload => put_payload('medium', 'v' x 900_000)), @writers);
	my $written = grep { $container->sample($node); eval { $_->receive->{status} eq 'OK' } } @writers;
	ok($written == 100 && $container->peak_mb < 256, '100 clients of the binary protocol at once put 900 kB each')
		or return diag "$written have written, and the peak was ", $container->peak_mb;
	$_->close for @writers;
	poll_until(sub { $node->client->stats->{'process.backends'} < 10 }, 60, 'the connections end');

	my $heap = 'local t = {} for i = 1, 2500 do t[i] = ("x"):rep(900) .. i end for i = 1, 1e6 do end return 1';
	my @callers = map { Kvd::Redis->new($node->port) } 1 .. 100;
	$_->call('PING') for @callers;
	send_to_all(Kvd::Redis::encoded(EVAL => $heap, 0), @callers);
	my @answers = answers_of(@callers);
	my @wrong = grep { !/\A:1\r|$REFUSED/ } @answers;
	ok(!@wrong && $container->peak_mb < 256,
		'100 scripts of 2.5 MB wait for each other, or their refusal names a setting')
		or diag @wrong;
	note 'the peak was ', $container->peak_mb;
	$node->stop;
	return;
}

for my $mb (256, 512, 1024) {
	$container = Kvd::Container->new($mb);
	say_why("$mb MB, in " . ($container->is_real ? 'a control group' : 'a simulated limit'));
	local %Kvd::Test::SMALL = (port => 0, wal_segment_size => '8MB', disk_reserve => '64MB',
		script_timeout => '5min');
	$node = Kvd::Test->new("in$mb")->init->start(under => [ $container->under ]);
	wait_for_channels($node);
	my $c = Kvd::Redis->new($node->port);
	answers_of(sent(values_script("old$_", 1000))) for 1 .. 12;
	many_readers($c) if $mb == 256;

	# Each script has two thirds of command_memory, so user_memory has room for both.
	my $values = $mb == 256 ? 4000 : $mb * 10;
	my $before = $container->peak_mb;
	is_deeply([ answers_of(map { sent(values_script($_, $values)) } qw(a b)) ], [ (":1\r\n") x 2 ],
		"two scripts at once set $values values of 10 kB each");
	is($c->call(EXISTS => "a:$values", "b:$values"), 2, '... which are there');

	my @queued = map { queued_sets("m$_", 120_000) } 1 .. 3;
	$_->send_bytes(Kvd::Redis::encoded('EXEC')) for @queued;
	my $heap = 'local t = {} for i = 1, 40 do t[i] = string.char(i):rep(1e6) end for i = 1, 1e7 do end return 1';
	my @answers = answers_of(@queued, map { sent([ EVAL => $heap, 0 ]) } 1 .. 3);
	is(scalar(grep { !/\A(?:\*120000|:1)\r|$REFUSED/ } @answers), 0,
		'three MULTIs and three scripts of 40 MB at once succeed, or their refusal names a setting')
		or diag map {/\A(.*\n)/} @answers;
	is($c->call(EXISTS => map {"m$_:120000"} 1 .. 3), scalar(grep {/\A\*/} @answers), '... and refusals write nothing');
	my $alone = queued_sets('alone', 200_000);
	$alone->send_bytes(Kvd::Redis::encoded('EXEC'));
	like(substr((answers_of($alone))[0], 0, 200), qr/\A\*200000\r/, 'a MULTI of 200,000 SETs fits');

	remove_range($c) if $mb == 256;
	slow_readers_on_a_full_disk($c) if $mb == 256;
	cmp_ok($container->peak_mb, '<', $mb, "the peak of memory stays below $mb MB");
	note "the peak was $before MB before the large writes, and then ", $container->peak_mb;
	unlike($node->log, qr/signal 9|was killed/, '... and the system has ended no process');
	is_deeply([ glob $node->dir . '/kvd.temp.*' ], [], 'no temporary file is left');
	$node->stop;
}
many_medium_requests();
done_testing();
