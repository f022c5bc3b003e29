#!/usr/bin/perl
#
# lease_moves.t - keys stay on their leases when they move to another shard.
#
# Why so: the target has never heard of the lease. If it does not come along, its keys stay for ever, and so does a
# lock. And a lock whose waiters are on two shards would have two holders.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Http;
use Kvd::Leases;
use Kvd::Shards;
use Kvd::Test;

my ($source, $target) = map { Kvd::Test->new($_)->init(port => keep_port())->start } qw(source target);
my ($here, $there) = map { Kvd::Leases->new($_) } $source, $target;

sub shard { return $source->kvctl('shard', @_) }
sub open_at { return $_[0]->client->stats('leases.open')->{'leases.open'} }

my $long = $here->grant('1h');
$here->put($_, $_, $long) for qw(a1 m1 m2);
is(shard('add', 's2', '127.0.0.1:' . $target->port)->{code}, 0, 'a server with leases gets a second shard');

my $r = shard('move', 's2', 'lock:{job}/5', 'm');
like($r->{err}, qr/lock/, 'a range cannot begin among the waiters of a lock');
isnt($r->{code}, 0, '... and nothing moves');

$here->brief('m3', '4s');
is(shard('move', 's2', 'lock:{job}/', 'n')->{code}, 0, 'it can begin before them');
Kvd::Shards::wait_moves($source);
poll_until(sub { $there->left($long) }, 60, 'the lease to arrive');
is_deeply($there->keys($long), [qw(m1 m2)], 'the keys that moved are on the lease at the target');
is_deeply($here->keys($long), ['a1'], '... and the other one at the source');
is($there->renew($long), 'OK', 'the target renews it');
ok(poll_until(sub { !$there->has('m3') }, 60, 'the key to go'), 'a lease that nobody renews ends at the target');

is($here->revoke($long), 'OK', 'the source revokes its lease');
ok(!$here->has('a1') && $there->has('m1'), '... which deletes its own keys only');
is($there->revoke($long), 'OK', 'so does the target');
ok(!$there->has('m1') && !$there->has('m2'), '... and the keys that moved are gone');
ok(poll_until(sub { open_at($source) + open_at($target) == 0 }, 60, 'the leases to end'), 'no lease is left');

sub http { return Kvd::Http->new($_[0]->port)->ask($_[1], "/v1/$_[2]", $_[1] eq 'POST' ? (body => '') : ()) }
sub grant_for { return (http($source, POST => "lease?ttl=1h&$_[0]")->{body} =~ /"id":"(\w+)"/)[0] }

my %id = map { ($_ => grant_for($_)) } qw(lock=b lock=b2 lock=c key=lock:%7Bb%7Dx);
http($source, DELETE => "lease/$id{'lock=b2'}?lock=b2");
shard('move', 's2', 'lock:{b', 'lock:{c');
Kvd::Shards::wait_moves($source);
poll_until(sub { http($target, GET => 'lock/b')->{code} == 404 }, 60, 'the lock to arrive');
is(http($target, POST => "lease/$id{$_}?$_")->{code}, 200, "a lease without keys has moved with $_")
	for qw(lock=b key=lock:%7Bb%7Dx);
is(http($target, POST => "lock/b?lease=$id{'lock=b'}")->{code}, 200, '... and takes the lock there');
is(http($target, GET => "lease/$id{$_}")->{code}, 410, "the lease for $_ has not moved") for qw(lock=b2 lock=c);

# The even cut would lie among these keys.
my $waiters = join '', map { sprintf "lock:{big}/%04d\t%s\n", $_, 'x' x 400 } 1 .. 1500;
my $others = join '', map { sprintf "b%04d\t%s\n", $_, 'x' x 400 } 1 .. 300;
is($source->kvctl({ stdin => $others . $waiters }, 'load', '-')->{code}, 0, 'a lock with many waiters');
is(shard('rebalance')->{code}, 0, 'the shards are made even');
Kvd::Shards::wait_moves($source);
my $ranges = shard('--format', 'tsv')->{out};
unlike($ranges, qr/lock:\{big}\/\d/, 'no range begins among the waiters');
note $ranges;

done_testing();
