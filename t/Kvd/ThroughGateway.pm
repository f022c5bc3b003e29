package Kvd::ThroughGateway;

=head1 NAME

Kvd::ThroughGateway - makes the Redis clients of any suite connect through a gateway

=head1 SYNOPSIS

  perl -It -MKvd::ThroughGateway t/redis/answers.t
  perl -It -MKvd::ThroughGateway=slow t/redis/answers.t     # 8 Mbit/s, and a round trip of 40 ms

=head1 DESCRIPTION

Each node gets a gateway when the first L<Kvd::Redis> connects to it. A fresh gateway hides what piles up in it, so that
gateway first serves 100,000 requests, with waits and subscriptions among them. None of them changes a key. If the
node demands a login by then, they are requests that need none.
t/gateway/suites.t runs the suites in this way. A suite ends early after the test that t/gateway/exceptions names
with "the rest after".

=cut

use strict;
use warnings;
use File::Basename qw(dirname);
use Test::More ();
use Test2::API qw(test2_stack);
use Kvd::Dialogs;
use Kvd::Gateway;
use Kvd::Proxy;
use Kvd::Redis;
use Kvd::Test;

use constant { ROUNDS => 100, READS => 996 };

my ($is_slow, %gateway);

sub import
{
	my (undef, $speed) = @_;
	my ($suite) = $0 =~ m{(t/[\w/]+\.t)\z} or die "$0 is no suite\n";
	my ($last) = slurp(dirname(__FILE__) . '/../gateway/exceptions') =~ /^\s+\Q$suite\E: the rest after (.*)/m;
	$is_slow = defined $speed;
	$Kvd::Redis::way = \&gateway_port;
	$Kvd::Dialogs::deliver = \&deliver_events;
	end_after($last) if defined $last;
	return;
}

sub end_after
{
	my ($last) = @_;
	my $has_come;
	test2_stack->top->listen(sub { $has_come ||= $_[1]->can('name') && ($_[1]->name // '') eq $last });
	Test2::API::test2_add_callback_context_release(sub {
		return if !$has_come || test2_stack->all > 1;
		$has_come = 0;
		Test::More::done_testing();
		exit;
	});
	return;
}

# A gateway answers SUBSCRIBE and CLIENT TRACKING ON only when it has fetched all earlier events of their kind.
sub deliver_events
{
	my ($port) = @_;
	my $redis = Kvd::Redis->new($port);
	$redis->ask([qw(HELLO 3)], [qw(CLIENT TRACKING ON BCAST)], [qw(CLIENT TRACKING OFF)], [qw(CLIENT TRACKING ON)]);
	$redis->send_bytes(Kvd::Redis::encoded(qw(SUBSCRIBE warm:up)) . Kvd::Redis::encoded('UNSUBSCRIBE'));
	$redis->pending;
	return;
}

sub warm_up
{
	my ($gateway) = @_;
	local $Kvd::Redis::way = sub { $_[0] };
	my ($redis, $waiter) = map { $gateway->redis } 1, 2;
	my @round = (([qw(EXISTS warm:up)]) x READS, [qw(BLPOP warm:up 0.001)], [qw(SUBSCRIBE warm:up)], ['UNSUBSCRIBE'],
		['PING']);
	my $lacks_login = $redis->call(qw(EXISTS warm:up)) =~ /\ANOAUTH/;
	@round = ((['ROLE'], ['PING'], [qw(CLIENT SETNAME warm)], [qw(EXISTS warm:up)]) x (@round / 4)) if $lacks_login;
	$waiter->send_bytes(Kvd::Redis::encoded(qw(BLPOP warm:up 0)));
	# Without a login, a connection ends after login_timeout.
	($lacks_login ? $gateway->redis : $redis)->ask(@round) for 1 .. ROUNDS;
	return;
}

sub start_gateway
{
	my ($node) = @_;
	my $address = '127.0.0.1:' . $node->port;
	my $proxy = $is_slow && Kvd::Proxy->start(link => $address);
	local $ENV{KVD_TEST_PEERS} = $proxy ? "$address=127.0.0.1:" . $proxy->port('link') : '';
	my $gateway = Kvd::Gateway->new('gateway-' . $node->pid, $node)->start->wait_ready;
	warm_up($gateway);
	$proxy->set('link', rate => 1_000_000, delay => 20) if $proxy;
	return { gateway => $gateway, proxy => $proxy };
}

# A node that has started again gets a new gateway, because it may be another cluster now.
sub gateway_port
{
	my ($port) = @_;
	my ($node) = grep { defined $_->pid && (eval { $_->port } // 0) == $port } Kvd::Test::all_nodes();
	return $node ? ($gateway{ $node->pid } //= start_gateway($node))->{gateway}->port : $port;
}

1;
