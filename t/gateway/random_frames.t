#!/usr/bin/perl
#
# random_frames.t - damaged frames on a gateway's link crash nothing, and reach no key of another user.
#
# Why so: fuzz_gateway_frames.c tries the decoders. What a node does with frames that decode, in an order that no
# gateway would send, shows only in a running node.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::GatewayLink;
use Kvd::Redis;
use Kvd::Test;

use constant { FRAMES => $ENV{KVD_SOAK} ? 1_000_000 : 10_000, SECRET => 'a value of blue' };

my $node = Kvd::Test->new('node')->init->start;
sub administer
{
	my $r = run_command(kvd_bin('kvctl'), '-D', $node->dir, @_);
	return $r->{code} == 0 ? $r->{out} =~ s/\n\z//r : die "kvctl @_: $r->{err}";
}
administer(qw(user add boss --admin));
administer(qw(user add red red:=rw));
my $password = administer(qw(user passwd red));
administer(qw(put blue:k), SECRET);
administer(qw(auth required));
my $red = Kvd::GatewayLink->new($node->port)->log_in(red => $password);
srand seed();
$SIG{PIPE} = 'IGNORE';

sub one_of { return $_[ rand @_ ] }
sub random_bytes { return join '', map { chr one_of(0, 1, 255, int rand 256) } 1 .. rand $_[0] }

my @COMMANDS = map { [split] } ('GET blue:k', 'SET blue:k x', 'DEL blue:k', 'GET red:k', 'SET red:k x', 'RPUSH red:l x',
	'RENAME blue:k red:k', 'KEYS *', 'MULTI', 'EXEC', 'WATCH red:k', 'SUBSCRIBE red:news', 'BLPOP red:none 0.01',
	'KVD AWAIT 10 BLPOP red:none 0', 'KVD TRY FIRST BLPOP red:l 0', 'KVD CHANGES x 0 0', 'KVD LISTEN 0 blue:news',
	'KVD LISTEN CHECK 0 red:news', 'KVD BATCH ALL 2 GET blue:k', 'KVD PART GET blue:k', "KVD VERSIONS \1blue:k",
	'KVD LINK', 'HELLO 3', 'RESET', 'QUIT');

# Returns the kind and the payload of a request.
sub random_request
{
	my $kind = one_of(map { Kvd::GatewayLink->$_ } qw(REQUEST REQUEST IDENTIFIED RECALL));
	my $sender = one_of($red, $red, $red, Kvd::GatewayLink::LOCAL);
	my $context = rand() < 0.9 ? pack 'C C C Q< v v', one_of(2, 3), 0, 0, 0, 0, 0 : random_bytes(30);
	my $try = $kind == Kvd::GatewayLink::REQUEST ? '' : pack 'a16 Q< V4', int rand 20, one_of(0, 1, ~0), 0, 0, 0, 0;
	return $kind, $try . pack('Q< Q< C v V', 0, 0, Kvd::GatewayLink::REDIS, length $sender, length $context)
		. $sender . $context . join '', map { Kvd::Redis::encoded(@{ one_of(@COMMANDS) }) } 0 .. rand 3;
}

sub damaged
{
	my ($bytes) = @_;
	substr $bytes, rand length $bytes, one_of(0, 1, 1, 8), random_bytes(3) if rand() < 0.15;
	return $bytes;
}

my ($link, $received, $answered) = (undef, '', 0);
for my $number (1 .. FRAMES) {
	my ($kind, $payload) = rand() < 0.93 ? random_request() : (int rand 24, random_bytes(20));
	my $id = rand() < 0.1 ? one_of(1, 2, 2**32 + 1, 2**17, ~0) : 10 + $number % 100;
	$link //= Kvd::GatewayLink->new($node->port);
	$link->send_frame($kind, $id, damaged($payload));
	# A damaged request may never be answered. This frame is, unless the link has ended.
	$link->send_frame(Kvd::GatewayLink::STATUS, 0, '');
	my $frame;
	while (($frame = $link->next_frame) && $frame->{kind} != Kvd::GatewayLink::STATUS) {
		$received .= $frame->{payload};
		$answered++;
	}
	undef $link if !$frame;
}
cmp_ok($answered, '>', FRAMES / 10, 'many frames are answered');
like($received, qr/$_/, "... some with $_") for qw(NOAUTH NOPERM OK);
ok(index($received, SECRET) < 0, "no answer has another user's value");
is(administer(qw(get blue:k)), SECRET, '... which is unchanged');
unlike($node->log, qr/PANIC|ended by signal|Sanitizer|runtime error/, 'no process has crashed');
is($node->stop, 0, 'the node stops');
done_testing;
