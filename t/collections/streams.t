#!/usr/bin/perl
#
# streams.t - what the random comparison leaves out of streams: the clock, trims with "~", and kvd's own limits.
#
# Why so: ids and idle times come from the leader's clock, and the step of a trim from Redis' parameters. So no other
# server gives the same answers. Pending entries have to outlive a crash, which Redis does not promise either.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;

use constant HIGHEST => '18446744073709551615';

my $node = Kvd::Test->new('main')->init(max_value_size => '100000B')->start;
my $c = Kvd::Redis->new($node->port);

sub call { return $c->call(split / /, $_[0]) }
sub fill { my ($key, $n, $value) = @_; return $c->ask(([ 'XADD', $key, '1-*', 'f', $value ]) x $n) }

my $before = time;
my @ids = map { value_of($_) } $c->ask(([qw(XADD clock * f v)]) x 50);
cmp_ok(abs($ids[0] =~ s/-.*//r / 1000 - $before), '<', 120, 'the id * is the time');
is_deeply([ map { $_->[0] } @{ call('XRANGE clock - +') } ], \@ids, '... and each entry has its own');
call('XADD clock 99999999999999-' . HIGHEST . ' f v');
like(call('XADD clock 99999999999999-* f v'), qr/equal or smaller/, 'a millisecond may be full');
is(call('XADD clock * f v'), '100000000000000-0', 'ids rise also if the clock is behind');
call('XADD clock ' . HIGHEST . '-' . HIGHEST . ' f v');
like(call('XADD clock * f v'), qr/exhausted the last possible ID/, '... up to the last one');

fill('capped', 1050, 'v');
is(call('XTRIM capped MAXLEN ~ 951'), 0, 'a trim with ~ removes no part of a step');
is(call('XTRIM capped MAXLEN ~ 950'), 100, '... but a whole one');
is(call('XTRIM capped MAXLEN ~ 0 LIMIT 250'), 200, '... and stops at its limit');
is(call('XTRIM capped MINID ~ 1-799'), 400, '... also by id');
is(call('CONFIG SET stream-node-max-entries 7'), 'OK', 'the step is a parameter');
is(call('XTRIM capped MAXLEN ~ 340'), 7, '... which counts');
fill('large', 10, 'v' x 2000);
is(call('XTRIM large MAXLEN ~ 5'), 4, 'large entries make smaller steps');

like($c->call(qw(XADD large 9 f), 'v' x 60_000, 'g', 'v' x 60_000), qr/\AERR .*max/, 'an entry is one value');
call('XGROUP CREATE capped g 0');
my $long = 'n' x 1025;
for my $words ([ qw(XGROUP CREATE capped), $long, 0 ], [ qw(XREADGROUP GROUP g), $long, qw(STREAMS capped >) ]) {
	is($c->call(@$words), 'ERR the name of a group or a consumer has at most 1024 bytes', "$words->[0]: a long name");
}
my $name = 'c' x 1024;
is(scalar @{ call("XREADGROUP GROUP g $name STREAMS capped >")->[0][1] }, 343, 'the longest name gets all entries');
poll_until(sub { @{ call('XPENDING capped g IDLE 20 - + 1') } }, 60, 'an entry to be idle');
is(call('XAUTOCLAIM capped g bob 20 0 COUNT 3 JUSTID')->[0], '1-710', 'entries that are idle can be claimed');

my $all = call('XINFO STREAM capped FULL COUNT 0');
$node->stop('immediate');
$c = Kvd::Redis->new($node->start->port);
call('CONFIG SET stream-node-max-entries 7');
is_deeply(call('XINFO STREAM capped FULL COUNT 0'), $all, 'entries, groups and pending entries outlive a crash');
is($node->stop, 0, 'the node stops');

done_testing;
