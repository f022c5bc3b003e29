#!/usr/bin/perl
#
# idle_memory.t - a connection does not keep the memory of its largest command.
#
# Why so: a short request can take much memory, and each connection of a pool comes to run it some day.
#
use strict;
use warnings;
use List::Util qw(max);
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;

plan skip_all => 'it needs /proc' if !-r "/proc/$$/smaps_rollup";
plan skip_all => 'the sanitizers keep freed memory' if slurp(kvd_bin('kvd')) =~ /__[at]san_init/;
plan skip_all => 'a build with assertions does not count its blocks' if ($ENV{CPPFLAGS} // '') =~ /KV_DEBUG/;
my $node = Kvd::Test->new('main')->init(client_timeout => '1h')->start;
my $filler = Kvd::Redis->new($node->port);
$filler->call('SADD', 's', map { $_ . 'm' x 2000 } $_ * 1000 .. $_ * 1000 + 999) for 1 .. 6;

my $lua = 'local t = {} for i = 1, 6000 do t[i] = string.rep("x", 2000) .. i end return #t';
for my $case (
	[ 'is silent', [qw(ZUNIONSTORE z 1 s)] ],
	[ 'sends PING', [qw(SORT s ALPHA LIMIT 0 1)] ],
	[ 'waits in BLPOP', [qw(SUNIONSTORE t s)] ],
	[ 'has left', [qw(ZUNIONSTORE z 1 s)] ],
	has_lua() ? [ 'is silent', [ 'EVAL', $lua, 0 ] ] : ()
) {
	my ($then, $command) = @$case;
	my $c = Kvd::Redis->new($node->port);
	$c->call('PING');
	$c->call(@$command) for 1 .. 2;
	$c->send_bytes(Kvd::Redis::encoded(qw(BLPOP nothing 0))) if $then =~ /BLPOP/;
	close $c->socket if $then eq 'has left';
	my $kb;
	my $small = sub {
		$c->call('PING') if $then eq 'sends PING';
		$kb = max(map { (eval { slurp("/proc/$_/smaps_rollup") } // '') =~ /^Anonymous: +(\d+)/m }
			map { @{ $_ // [] } } @{ $node->children }{qw(pool borrowed backend spare)});
		return $kb < 3000;
	};
	ok(eval { poll_until($small, 30) }, "after $command->[0], a client that $then")
		or diag "a process has $kb kB";
}

is($node->stop, 0, 'stop');
done_testing;
