#!/usr/bin/perl
#
# costly_patterns.t - a subscriber with costly patterns holds up nobody, and still gets each message in its order.
#
# Why so: the long channels are those of keyspace notifications, because a PUBLISH would first match the patterns
# itself. No time is measured: the neighbour has its answers while minutes of matching are left.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use IO::Select;
use lib "$FindBin::Bin/..";
use Kvd::Gateway;
use Kvd::Pool;
use Kvd::Redis;
use Kvd::Test;

my $node = pool_node('main', notify_keyspace_events => 'keyspace,string');
wait_for_channels($node);
my $gateway = Kvd::Gateway->new('gw', $node)->start(qw(-c user_memory=16MB))->wait_ready;
my $writer = Kvd::Redis->new($node->port);
my ($space, $long) = ('__keyspace@0__:', 'a' x 60_000);

sub speaks { return scalar IO::Select->new($_[0]->socket)->can_read(scaled_timeout(30)) }
sub costly { return "$space*" . 'a' x 990 . "$_[0]*" }

# Returns the next answers, without lengths and with each run of the letter a as one A.
sub heard
{
	my ($on, $n) = @_;
	my @answers = map { (eval { $on->answer } // 'closed') =~ s/a{9,}/A/gr =~ s/\Q$space\E/K:/gr } 1 .. $n;
	return [ map { join ' ', grep { !/\A[*\$]/ } split /\r\n/ } @answers ];
}

sub subscriber
{
	my ($port, @patterns) = @_;
	my $on = Kvd::Redis->new($port);
	$on->send_bytes(Kvd::Redis::encoded(SUBSCRIBE => "$space${long}b", 'plain')
			. Kvd::Redis::encoded(PSUBSCRIBE => @patterns));
	$on->answer for 1 .. 2 + @patterns;
	return $on;
}

for my $way ([ node => $node->port ], [ gateway => $gateway->port ]) {
	my ($name, $port) = @$way;
	my $on = subscriber($port, costly('b'), costly('c'), "$space*");
	my @expected = ('message K:Ab set', 'pmessage K:*Ab* K:Ab set', 'pmessage K:* K:Ab set', 'message plain hello',
		'pmessage K:* K:short set');
	my @writes = ([ SET => "${long}b", 1 ], [qw(PUBLISH plain hello)], [qw(SET short 1)]);

	$writer->call(@$_) for @writes;
	is_deeply(heard($on, 5), \@expected, "$name: messages arrive in their order");
	$writer->call(@$_) for @writes;
	$on->send_bytes(Kvd::Redis::encoded(PUNSUBSCRIBE => costly('b')));
	is_deeply(heard($on, 6), [ @expected, 'punsubscribe K:*Ab* :4' ], "$name: ... and before a pattern ends");
	close $on->socket;

	$on = subscriber($port, map { costly("c$_") } 1 .. 1500);
	my $neighbour = Kvd::Redis->new($port);
	$writer->send_bytes(Kvd::Redis::encoded(SET => "${long}b", 1));
	ok(speaks($on), "$name: the matching has begun, and pauses") or die "it hangs\n";
	is_deeply(heard($on, 1), ['message K:Ab set'], "$name: ... without an error");
	$writer->answer;
	$on->send_bytes(Kvd::Redis::encoded('PING'));
	is($neighbour->call(INCR => $name), $_, "$name: a neighbour is served") for 1 .. 3;
	ok(!has_answer($on), "$name: ... while the subscriber is neither done nor closed");
	close $on->socket;
}

my $behind = subscriber($gateway->port, map { costly("c$_") } 1 .. 1500);
$writer->call(SET => "${long}b", 1);
$behind->answer;
$writer->call(PUBLISH => 'plain', 'x' x 900_000) for 1 .. 25;
like(speaks($behind) && $behind->answer, qr/\A-.*user_memory/, 'the waiting messages count for user_memory');
$gateway->stop;
is($node->stop, 0, 'the node stops');
done_testing;
