#!/usr/bin/perl
#
# expired.t - a command does the same with a key that has expired as with one that never was.
#
# Why so: the store still has the old value and its deadline. A command that takes an absent key for an empty one must
# neither show that value, nor give its own write that deadline.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Test;

my $node = Kvd::Test->new('main')->init->start;
my $c = Kvd::Redis->new($node->port);
my $n = 0;

for my $command ('APPEND x', 'SETRANGE 1 x', 'SETBIT 1 1', 'BITFIELD INCRBY u8 0 1', 'INCR', 'INCRBYFLOAT 0.5',
	'SET x KEEPTTL', 'GETRANGE 0 -1', 'GETBIT 2', 'BITCOUNT', 'BITPOS 1', 'BITFIELD_RO GET u8 0', 'STRLEN', 'PTTL')
{
	my ($name, @rest) = split ' ', $command;
	for my $multi (0, 1) {
		my ($expired, $never) = map { 'k' . $n++ } 1 .. 2;
		$c->call('SET', $expired, '123', 'PX', 1);
		poll_until(sub { !$c->call('EXISTS', $expired) }, 30, 'the key to expire');
		my @answers = map {
			my @ask = [ $name, $_, @rest ];
			[ $c->ask($multi ? (['MULTI'], @ask, ['EXEC']) : @ask, [ 'GET', $_ ], [ 'PTTL', $_ ]) ];
		} $expired, $never;
		is_deeply($answers[0], $answers[1], $command . ($multi ? ' in MULTI' : ''));
	}
}

done_testing();
