#!/usr/bin/perl
#
# shares.t - no user can take all of a table that the users share (rule P7).
#
# Why so: the usual cause is an accident, such as a program that never unsubscribes, or that puts its values into the
# text of a script. The other users must not notice.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;

my $node = Kvd::Test->new('main')->init(script_store_size => '1MB')->start;
my %password = map { $_ => $node->kvctl(qw(user add), $_, '=rw', '--script')->{out} =~ /(\S+)/ } qw(greedy modest);

sub client
{
	my ($user) = @_;
	my $c = Kvd::Redis->new($node->port);
	$c->call('AUTH', $user, $password{$user}) eq 'OK' or die "$user cannot log in\n";
	return $c;
}

# Subscribe to groups of n names until that is refused. Returns how many it has got.
sub subscribe_all
{
	my ($c, $n, $name) = @_;
	for my $group (0 .. 99) {
		$c->send_bytes(Kvd::Redis::encoded('SUBSCRIBE', map { $name . ($group * $n + $_) } 1 .. $n));
		return $group * $n if ($c->pending)[0] =~ /\A-ERR/;
	}
	die "subscriptions have no limit\n";
}

for my $case ([ 'bytes', 1, 'c' x 65_000, 32 ], [ 'number', 4096, 'c', 65_536 ]) {
	my ($what, $n, $name, $most) = @$case;
	my ($greedy, $modest) = map { client($_) } qw(greedy modest);
	is(subscribe_all($greedy, $n, $name), $most, "subscriptions of a user are limited by their $what");
	like(client('greedy')->call('SUBSCRIBE', "$name!"), qr/\AERR .* a user half/, '... also on another connection');
	is_deeply($modest->call('SUBSCRIBE', "$name!"), [ 'subscribe', "$name!", 1 ], '... and another user subscribes');
	$_->call('RESET') for $greedy, $modest;
}
like($node->log, qr/a subscription of the user "greedy" was refused/, 'the log names the user');

{
	my ($greedy, $modest) = map { client($_) } qw(greedy modest);
	$modest->call('MSET', map { ("key$_", 1) } 10_001 .. 27_000);
	my ($cursor, $first) = @{ $modest->call(qw(SCAN 0 COUNT 6000)) };
	my ($same, $at) = (client('modest'), 0);
	do { $at = $same->call('SCAN', $at, qw(COUNT 1))->[0] } while $at;
	$greedy->ask(([qw(SCAN 0 COUNT 1)]) x 1000) for 1 .. 17;
	is($modest->call('SCAN', $cursor, qw(COUNT 6000))->[1][0], 'key16001', 'a SCAN goes on after 34,000 other pages');

	$greedy->call(qw(CLIENT SETNAME theirs));
	$same->call(qw(CLIENT SETNAME ours));
	is_deeply([ $modest->call(qw(CLIENT LIST)) =~ / name=(\w+)/g ], ['ours'], 'CLIENT LIST shows a user its own');
}

is($node->stop, 0, 'stop');
done_testing;
