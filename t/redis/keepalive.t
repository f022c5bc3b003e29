#!/usr/bin/perl
#
# keepalive.t - tcp_keepalive sets the timer of new connections. Linux shows that timer in /proc/net/tcp.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use POSIX ();
use Kvd::Test;
use Kvd::Redis;

plan skip_all => 'this system has no /proc/net/tcp' if !-r '/proc/net/tcp';
my $node = Kvd::Test->new('main')->init->start;

# Seconds until the first keepalive of a new connection; 0 if it has no such timer.
sub timer
{
	my $c = Kvd::Redis->new($node->port);
	my ($port) = $c->call(qw(CLIENT INFO)) =~ /\baddr=\S+:(\d+)/;
	my $ends = sprintf ':%04X \w+:%04X 01', $node->port, $port;
	my ($kind, $ticks);
	poll_until(sub {
		local @ARGV = grep { -r } '/proc/net/tcp', '/proc/net/tcp6';
		($kind, $ticks) = join('', <<>>) =~ /$ends \S+ (0[02]):(\w+)/; # 01: the answer is not acknowledged yet
		return defined $kind;
	}, 30, 'the connection to be idle');
	return $kind == 2 ? hex($ticks) / POSIX::sysconf(POSIX::_SC_CLK_TCK) : 0;
}

my $admin = Kvd::Redis->new($node->port);
is_deeply($admin->call(qw(CONFIG GET tcp-keepalive)), [ 'tcp-keepalive', 300 ], 'the default is that of Redis');
is(POSIX::ceil(timer() / 100), 3, '... and a connection has it');
for my $seconds (900, 0) {
	is($admin->call(qw(CONFIG SET tcp-keepalive), $seconds), 'OK', "CONFIG SET tcp-keepalive $seconds");
	ok(eval { poll_until(sub { POSIX::ceil(timer() / 100) == $seconds / 100 }, 30, 'the new timer'); 1 },
		'... holds for new connections');
}

done_testing();
