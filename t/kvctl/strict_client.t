#!/usr/bin/perl
#
# strict_client.t - the suites' client of the binary protocol refuses answers that break doc/dev/protocol.md.
#
# Why so: all suites rely on that client to notice a wrong answer. A socket pair stands for the server, so each fault
# can be written exactly.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Socket;
use Kvd::Client;
use Kvd::Proto qw(:all);

# What the client says when it sends this command twice and gets these bytes.
sub verdict
{
	my ($command, $bytes) = @_;
	socketpair my $ours, my $server, AF_UNIX, SOCK_STREAM, 0 or die "no socket pair: $!\n";
	my $client = bless { socket => $ours, in => '', next_id => 1, timeout => 60 }, 'Kvd::Client';
	$client->request($CMD{$command}, '') for 1, 2;
	syswrite $server, $bytes;
	shutdown $server, 1;
	return eval { 1 while $client->receive; 'taken' } // $@;
}

sub answer
{
	my ($command, $payload, %wrong) = @_;
	return frame(id => 1, type => $CMD{$command} + 128, payload => $payload, %wrong);
}

my $version = pack 'Q<', 7;
my $page = pack('Q<VCx3VVQ<Q<', 9, 1, 0, 1, 1, 7, 0) . 'kv';
is(verdict(PUT => answer(PUT => $version) . answer(PUT => $version, id => 2)), 'taken', 'right answers are taken');
is(verdict(SCAN => answer(SCAN => $page)), 'taken', '... and a right page');
for my $case (
	[ 'a wrong CRC', PUT => answer(PUT => $version, crc => 1), qr/wrong CRC/ ],
	[ 'answers out of order', PUT => answer(PUT => $version, id => 2), qr/request 2 instead of 1/ ],
	[ 'an answer that comes twice', PUT => answer(PUT => $version) x 2, qr/request 1 instead of 2/ ],
	[ 'another type', PUT => answer(DELETE => $version), qr/type 134/ ],
	[ 'a flag', PUT => answer(PUT => $version, flags => 1), qr/flags 1/ ],
	[ 'an unknown status', PUT => answer(PUT => $version, status => 99), qr/unknown status/ ],
	[ 'an error without its detail', PUT => answer(PUT => 'no', status => 10), qr/lacks its detail/ ],
	[ 'a byte too many', PUT => answer(PUT => "${version}x"), qr/wrong form/ ],
	[ 'too few bytes', GET => answer(GET => $version), qr/wrong form/ ],
	[ 'a cut entry', SCAN => answer(SCAN => substr $page, 0, -1), qr/ends after/ ],
	[ 'an impossible length', PUT => answer(PUT => '', length => 1 << 30), qr/answer of \d+ bytes/ ],
	[ 'bytes after the last frame', PUT => answer(PUT => $version) . 'xy', qr/within a frame/ ])
{
	my ($what, $command, $bytes, $refusal) = @$case;
	like(verdict($command, $bytes), $refusal, "it refuses $what");
}

done_testing();
