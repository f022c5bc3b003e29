#!/usr/bin/perl
#
# slow_link.t - while a link of 8 Mbit/s with a round trip of 40 ms delivers bytes, its requests wait (rule O9).
#
# Why so: each case needs longer than the ten seconds of a request. They run at the same time, on separate links.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Gateway;
use Kvd::Proxy;
use Kvd::Redis;
use Kvd::Test;

use constant { LARGE => 'v' x 14_000_000 };

my $node = Kvd::Test->new('main')->init(max_value_size => '16MB')->start;
my $direct = Kvd::Redis->new($node->port);
my $address = '127.0.0.1:' . $node->port;
my @cases = qw(medium_jobs small_jobs large_job large_value small_values thin_link);
my $network = Kvd::Proxy->start(map { $_ => $address } @cases);
my %gateway;
for my $case (@cases) {
	local $ENV{KVD_TEST_PEERS} = "$address=127.0.0.1:" . $network->port($case);
	$gateway{$case} = Kvd::Gateway->new($case, $node)->start->wait_ready;
	$network->set($case, rate => 1_000_000, delay => 20);
}

$network->set('thin_link', rate => 40_000, window => 65536);

sub sent
{
	my ($case, @words) = @_;
	my $redis = $gateway{$case}->redis;
	$redis->send_bytes(Kvd::Redis::encoded(@words));
	return $redis;
}

sub failures
{
	my ($good, @clients) = @_;
	return [ map { substr $_, 0, 200 } grep { !/$good/ } map { $_->answer } @clients ];
}

$direct->call(RPUSH => medium => 'm' x 200_000) for 1 .. 130;
$direct->call(RPUSH => small => ('s' x 30_000) x 100) for 1 .. 5;
$direct->call(RPUSH => large => LARGE);
my @medium = map { sent(medium_jobs => qw(LPOP medium)) } 1 .. 130;
my @small = map { sent(small_jobs => qw(LPOP small)) } 1 .. 500;
my $worker = sent(large_job => qw(BLPOP large 0));
my $writer = sent(large_value => SET => value => LARGE);
my $patient = sent(thin_link => RPUSH => thin => 't' x 500_000);
my @writers = map { sent(small_values => RPUSH => written => 'w' x 60_000) } 1 .. 250;

is_deeply(failures(qr/\A\$200000\r\n/, @medium), [], 'many workers get their jobs of 200 kB');
is_deeply(failures(qr/\A\$30000\r\n/, @small), [], '... and those of 30 kB');
is_deeply(failures(qr/\$14000000\r\n/, $worker), [], 'a worker gets a job of 14 MB');
is($writer->answer, "+OK\r\n", 'a value of 14 MB is stored');
cmp_ok($network->counts('large_value')->{there}, '<', 2 * length LARGE, '... and is sent only once');
is_deeply(failures(qr/\A:/, @writers), [], 'many writers push 60 kB each');
is($direct->call(qw(LLEN written)), 250, '... once');
is($patient->answer, ":1\r\n", 'a write also arrives on a far slower link');
$_->stop for values %gateway;
$node->stop;
done_testing;
