#!/usr/bin/perl
#
# expiries.t - a cache of single keys makes the leader scan nothing, as at a follower. Where a scan is needed, nothing
# waits for it, and no event is lost.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Gateway;
use Kvd::Production;
use Kvd::Redis;
use Kvd::StopPoint;
use Kvd::Test;

use constant KEYS => 20_000;

Kvd::Production->or_skip;
my %settings = (notify_keyspace_events => 'keyevent,generic,expired');
my $cluster = Kvd::Production->new(proxy => 0, settings => \%settings)->start;
my $gateway = Kvd::Gateway->new('gw', $cluster)->start->wait_ready;
my $writer = $gateway->redis;
$writer->ask(map { [ SET => "old:$_", 'v', EX => 100_000 ] } 1 .. KEYS);

sub scanned
{
	my $stats = run_command(kvd_bin('kvctl'), '-D', $_[0]->dir, 'stats')->{out};
	return ($stats =~ /^watch\.scanned_keys\s+(\d+)/m)[0] // die "no count: $stats";
}

sub tracking
{
	my ($redis, @options) = @_;
	answer_to($redis, @$_) for [qw(HELLO 3)], [ qw(CLIENT TRACKING ON), @options ];
	return $redis;
}

sub change_leader
{
	$cluster->administer(qw(cluster transfer), ($cluster->followers)[0]->name);
	return $cluster->wait_leader;
}

# Sends a request, and returns its answer without the invalidations before it.
sub answer_to
{
	my ($cache, @request) = @_;
	my $answer;
	$cache->send_bytes(Kvd::Redis::encoded(@request));
	do { $answer = $cache->answer } while $answer =~ /\A>/;
	return $answer;
}

sub read_two_keys
{
	my ($cache) = @_;
	answer_to($cache, @$_) for [qw(GET old:1)], [qw(GET old:2)], [qw(CLIENT TRACKING ON)];
	return;
}

# Returns a key that the cache has read while it had a deadline, however slow the machine is.
sub read_before_expiry
{
	my ($cache, $name) = @_;
	my $ms = 250;
	do {
		$ms *= 2;
		$writer->call(SET => "$name$ms", 'v', PX => $ms);
		answer_to($cache, qw(CLIENT TRACKING ON));    # This answer follows the event of that write.
	} until answer_to($cache, GET => "$name$ms") =~ /\A\$1/;
	return "$name$ms";
}

# A stall of the machine may invalidate the whole cache instead.
sub is_invalidated
{
	my ($cache, $key, $what) = @_;
	return ok(eval { 1 until $cache->answer =~ /invalidate\r\n(?:_|.*\n\Q$key\E)\r\n/s; 1 }, $what);
}

subtest 'a cache of single keys' => sub {
	my ($follower) = $cluster->followers;
	my $direct = tracking(Kvd::Redis->new($follower->port));
	read_two_keys($direct);
	cmp_ok(scanned($follower), '<=', 2, 'a follower looks only at those keys');

	my $cache = tracking($gateway->redis);
	read_two_keys($cache);
	is(scanned($cluster->leader), 0, 'a gateway makes the leader scan nothing');
	is_invalidated($cache, read_before_expiry($cache, 'old:soon'), 'an expiry invalidates a key');

	my $key = read_before_expiry($cache, 'old:soon:again');
	my %before = map { $_->name => scanned($_) } $cluster->followers;
	my $leader = change_leader();
	is_invalidated($cache, $key, '... also after a change of leader');
	read_two_keys(tracking($gateway->redis));
	is(scanned($leader), $before{ $leader->name }, '... who scans nothing either');

	my $quiet = tracking($gateway->redis, 'NOLOOP');
	answer_to($quiet, qw(GET old:3));
	$quiet->send_bytes(Kvd::Redis::encoded(qw(PEXPIRE old:3 1)));
	is_invalidated($quiet, 'old:3', 'with NOLOOP, so does a deadline that the client has set');

	answer_to($quiet, qw(GET old:5));
	my $point = Kvd::StopPoint->new(insert => 'any');
	$quiet->send_bytes(Kvd::Redis::encoded(qw(PEXPIRE old:5 1)));
	$point->wait_held;
	select undef, undef, undef, 0.01;
	$point->release;
	is_invalidated($quiet, 'old:5', '... also if it has passed before the write is in the log');
};

subtest 'while the leader scans' => sub {
	my $hold = test_dir() . '/expiry-scan.any';
	spew($hold, '');
	my $leader = $cluster->wait_leader;
	my $before = scanned($leader);
	my ($listener, $subscriber) = map { $gateway->redis } 1, 2;
	like(join('', $listener->ask([qw(SUBSCRIBE __keyevent@0__:expired __keyevent@0__:del)])), qr/subscribe/,
		'a listener for expiries subscribes');
	$listener->answer;
	cmp_ok(scanned($leader) - $before, '<', KEYS, '... before the scan ends');
	my $cache = tracking($gateway->redis, qw(BCAST PREFIX old:));
	$subscriber->ask([qw(SUBSCRIBE news)]);
	$writer->call(qw(SET old:x v PX 1));
	is_invalidated($cache, 'old:x', 'BCAST gets its invalidations');
	poll_until(sub { $writer->call(qw(SET old:x v NX)) }, 60, 'the key to expire');
	$writer->ask([qw(DEL old:x)], [qw(PUBLISH news first)], [qw(SET old:y v PX 1)]);
	is_deeply([ $subscriber->lines(1) ], ['message news first'], 'messages pass');
	poll_until(sub { !$writer->call(qw(EXISTS old:y)) }, 60, 'the key to expire');
	change_leader();
	$writer->call(qw(PUBLISH news second));
	is_deeply([ $subscriber->lines(1) ], ['message news second'], '... also at the next leader');

	unlink $hold;
	is_deeply([ $listener->lines(3) ],
		[ map {"message __keyevent\@0__:$_"} 'expired old:x', 'del old:x', 'expired old:y' ],
		'the events of keys follow after the scan, in order');
	$writer->ask([qw(DEL old:4)], [qw(PUBLISH news third)]);
	is_deeply([ $listener->lines(1), $subscriber->lines(1) ],
		[ 'message __keyevent@0__:del old:4', 'message news third' ], '... and nothing comes twice');
};

$gateway->stop;
$cluster->no_crashes;
$cluster->stop_node($_, 'fast') for $cluster->running;
done_testing;
