#!/usr/bin/perl
#
# changes.t - adding, moving and removing leave no key unreadable and no move stuck, and say what is left to do.
#
# Why so: these changes run in the background. What they cannot do has to be refused when it is asked for, and a script
# that waits for them must not go on too early.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Proto qw(%NODE_CMD);
use Kvd::Shards;

use constant ACTION_MOVE => 4;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';

my ($first, $second) = map { Kvd::Test->new($_)->init(port => keep_port())->start } qw(first second);
my @add = (qw(shard add s2), '127.0.0.1:' . $second->port);
$first->kvctl(qw(put key value));
is($first->kvctl(@add)->{code}, 0, 'a second shard');

say_why('a move says why it waits, also if its target is down and cannot tell');
$second->stop;
is($first->kvctl(qw(shard move s2 x y))->{code}, 0, 'the second shard is to get a range');
poll_until(sub { $first->kvctl(qw(shard moves))->{out} =~ /cannot reach shard s2$/m }, 60, 'the reason');
$second->start;
Kvd::Shards::wait_moves($first);

say_why('the moves of a shard that is removed are listed from the first moment on');
is($first->kvctl(qw(shard move s2 k l))->{code}, 0, 'the second shard gets a range');
Kvd::Shards::wait_moves($first);
is($first->kvctl(qw(shard pause))->{code}, 0, 'nothing is planned while moves are paused');
is($first->kvctl(qw(shard remove s2))->{code}, 0, 'remove');
like($first->kvctl(qw(shard moves))->{out}, qr/^\tplanning\ts2\t/, 'the list names the shard');
is($first->kvctl(qw(shard resume))->{code}, 0, 'resume');
Kvd::Shards::wait_moves($first);
like($first->kvctl(qw(shard remove s2))->{out}, qr/no longer a shard/, 'when the list is empty, so is the shard');
is($first->kvctl(qw(get key))->{out}, 'value', 'its key is back');
$_->stop for $first, $second;

say_why('a move that the table of ranges has no room for');
my $shards = Kvd::Shards->new(2)->start;
my $home = $shards->node('a');
my $client = $home->client;
sub move { return $client->call($NODE_CMD{SHARD_MAP}, pack('Cx7(v/a)3', ACTION_MOVE, @_, '')) }
is($home->kvctl(qw(shard pause))->{code}, 0, 'moves wait');
is(scalar(grep { move(b => 2 * $_ - 1)->{status} eq 'OK' } 1 .. 511), 511, '511 single slots make 1,024 ranges');
like(move(b => 1023)->{text}, qr/more than 1024 ranges/, 'the next one is refused');
is(move(a => '8192-16383')->{status}, 'OK', 'a move that cuts no range is taken');
is($home->kvctl(qw(shard cancel 0-1))->{code}, 0, 'one is cancelled');
is(move(b => 1023)->{status}, 'OK', '... which makes room');
like($home->kvctl(qw(shard cancel), '')->{err}, qr/empty, so all moves/, 'an empty argument is refused');
$_->stop for $shards->nodes;
done_testing();
