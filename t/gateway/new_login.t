#!/usr/bin/perl
#
# new_login.t - a subscriber that changes its login stays subscribed, at a gateway and at a node of another shard.
#
# Why so: both fetch messages for all subscribers of one login together. Messages are published before and after each
# AUTH without a wait for their delivery, and their numbers show a gap or a double.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Gateway;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Test;

use constant { ROUNDS => 30 };

Kvd::Production->or_skip;
my $first = Kvd::Production->new(nodes => 1, proxy => 0)->start;
my $second = Kvd::Cluster->new(nodes => 1, letter => 'b', proxy => 0);
$second->{settings} = { (map { $first->admit($_->port) } $second->nodes), %{ $second->{settings} } };
$second->start;
$first->add_user(@$_) for [qw(red =rw)], [qw(blue =rw)], [qw(narrow a:=rw)];
$first->administer(qw(put a:first 1));    # A cluster without keys would be divided by slots.
$first->administer(qw(shard add s2), '127.0.0.1:' . ($second->nodes)[0]->port);
$first->administer(qw(shard move s2 m y));
poll_until(sub { my $r = $first->kvctl(qw(shard moves)); $r->{code} == 0 && $r->{out} eq '' }, 120, 'the move');

my $gateway = Kvd::Gateway->new('gw', $first)->start->wait_ready;
my $publisher = $gateway->redis;
my %connect = ('a gateway' => sub { $gateway->redis }, 'a node' => sub { Kvd::Redis->new(($first->nodes)[0]->port) });

sub send_auth { my ($c, $user) = @_; $c->send_bytes(Kvd::Redis::encoded(AUTH => $user, $first->password($user))) }
sub publish { my ($n) = @_; return $publisher->ask([ PUBLISH => 'a:news', $n ], [ SPUBLISH => 'x:news', $n ]) }

sub new_subscriber
{
	my ($where, $user) = @_;
	my $subscriber = $connect{$where}->();
	$subscriber->ask([ HELLO => 3, AUTH => $user, $first->password($user) ], [qw(SUBSCRIBE a:news)],
		[qw(SSUBSCRIBE x:news)]);
	return $subscriber;
}

# Reads until each channel has brought the message `last`. Returns the messages by channel, and under '' any failure.
sub messages_until
{
	my ($subscriber, $last, @channels) = @_;
	my %got;
	while (grep { ($got{$_} // '') !~ / $last\z/ } @channels) {
		my $answer = eval { $subscriber->answer } // "-$@";
		return { %got, '' => $answer } if $answer =~ /\A-/;
		$got{$1} .= " $2" if $answer =~ /message\r\n\$\d+\r\n(\S+)\r\n\$\d+\r\n(\S+)\r\n\z/;
	}
	return \%got;
}

for my $where (sort keys %connect) {
	my ($changer, $stayer) = map { new_subscriber($where, $_) } qw(red blue);
	local $SIG{PIPE} = 'IGNORE';
	for my $n (1 .. ROUNDS) {
		eval { send_auth($changer, $n % 2 ? 'blue' : 'red') };
		publish($n);
	}
	publish('end');
	my %all = map { $_ => join ' ', '', 1 .. ROUNDS, 'end' } qw(a:news x:news);
	is_deeply(messages_until($changer, 'end', keys %all), \%all, "at $where, each message comes once");
	is_deeply(messages_until($stayer, 'end', keys %all), \%all, '... also to a subscriber of the other login');

	my $subscriber = new_subscriber($where, 'red');
	is(($subscriber->ask([ AUTH => narrow => $first->password('narrow') ]))[0], "+OK\r\n", 'a narrower login');
	$subscriber->ask(['PING']);
	publish($_) for 1 .. ROUNDS;
	is_deeply(messages_until($subscriber, ROUNDS, 'a:news'), { 'a:news' => join ' ', '', 1 .. ROUNDS },
		'... gets only its own messages');
}

subtest 'a narrower login applies at once, also while the answers after it wait' => sub {
	my ($changer, $stayer) = map { new_subscriber('a gateway', 'red') } 1 .. 2;
	$publisher->call(SET => 'a:large', 'v' x 900_000);
	$changer->send_bytes(Kvd::Redis::encoded(AUTH => narrow => $first->password('narrow'))
			. Kvd::Redis::encoded(qw(GET a:large)) x 12);
	$changer->answer;
	publish('late');
	messages_until($stayer, 'late', qw(a:news x:news));
	publish('end');
	is_deeply(messages_until($changer, 'end', 'a:news'), { 'a:news' => ' late end' }, 'it gets only its own messages');
};

is($gateway->stop, 0, 'the gateway stops');
for my $cluster ($first, $second) {
	$cluster->no_crashes;
	$cluster->stop_node($_, 'fast') for $cluster->running;
}
done_testing;
