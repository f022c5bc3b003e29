#!/usr/bin/perl
#
# http2.t - HTTP/2 and gRPC as such: independent clients, the limits, and clients that break the rules.
#
# Why so: kvd has its own HTTP/2. python3-h2 and nghttp check its answers strictly, and use Huffman strings and the
# dynamic table in their requests. Whatever a client does wrong must cost its call or its connection, and nothing else:
# a second connection is used throughout.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Etcd;
use Kvd::H2;

my $node = Kvd::Test->new('main')->init->start;
my $witness = Kvd::H2->new($node->port);
poll_until(sub { $witness->call(PUT, put_request('k', 'v'))->{status} == 0 }, 60, 'the first write');

sub connection { return Kvd::H2->new($node->port, @_) }

SKIP: {
	skip 'python3-h2 is not installed', 1 if !-x PYTHON || !-d '/usr/lib/python3/dist-packages/h2';
	subtest 'python3-h2' => sub {
		for my $case (qw(cut_at_each_byte windows_of_one window_setting table_sizes padding resets)) {
			my $r = run_command(PYTHON, "$FindBin::Bin/h2_peer.py", $node->port, $case);
			is("$r->{code} $r->{out}", "0 done\n", $case) or diag $r->{err};
		}
	};
}

SKIP: {
	skip 'nghttp is not installed', 2 if !program_path('nghttp');
	my $file = test_dir() . '/request';
	spew($file, pack 'C N/a*', 0, range_request('k'));
	my @nghttp = ('nghttp', '-d', $file, '-H', 'content-type: application/grpc', 'http://127.0.0.1:'
		. $node->port . RANGE);
	is(field(substr(run_command(@nghttp, qw(--window-bits=1 --header-table-size=0))->{out}, 5), 2, 5), 'v',
		'nghttp with a window of one byte, and no table');
	my @ends = run_command(@nghttp, qw(-nv -m 50 --continuation --padding=200))->{out} =~ /grpc-status: (\d+)/g;
	is("@ends", join(' ', (8) x 50), 'nghttp with fields of more than 16 KB');
}

subtest 'calls that are refused' => sub {
	my $c = connection();
	my $range = range_request('k');
	my $with_bytes = sub { my $id = $c->start(RANGE, undef, open => 1); $c->send_bytes($id, @_)->finish($id) };
	is($c->call(RANGE, $range, fields => $_)->{field}{':status'}, 415, "@$_")
		for [ ':method' => 'GET' ], [ 'content-type' => 'application/grpc-web' ];
	is(join(' ', @{ $c->call('/no.Such/Method%', $range) }{qw(status message)}), '12 unknown method /no.Such/Method%',
		'an unknown method');
	is($c->call(RANGE, $range, fields => [ 'grpc-timeout' => '5 days' ])->{status}, 13, 'a malformed timeout');
	is($c->call(RANGE, $range, fields => [ filler => 'x' x 17_000 ])->{status}, 8, 'fields of more than 16 KB');
	is($c->call(RANGE, undef)->{status}, 13, 'no message');
	is($with_bytes->(pack('CN', 0, 9) . 'abc', 1)->{status}, 13, 'a part of a message');
	is($with_bytes->(pack('(C N/a*)2', 0, $range, 0, $range), 1)->{status}, 12, 'two messages');
	is($with_bytes->(pack('C N/a*', 1, $range), 1)->{status}, 12, 'a compressed message');
	is(join(' ', @{ $with_bytes->(pack 'CN', 0, 2**24 + 1) }{qw(status message)}), '3 etcdserver: request is too large',
		'more than 16 MiB, before they have come');
	is($c->get('k'), 'v', 'the connection goes on');
};

subtest 'large requests' => sub {
	my $c = connection();
	$c->put('large', 'x' x 3_000_000);
	is(length $c->get('large'), 3_000_000, 'a value that is larger than the windows');
	my @ids = map { $c->start(PUT, undef, open => 1) } 1 .. 5;
	$c->send_bytes($_, pack('CN', 0, 2**24) . 'x' x 15_000_000) for @ids;
	is($c->finish($ids[-1])->{reset}, 7, 'beyond 64 MB of unfinished requests: REFUSED_STREAM');
	ok(!grep({ $c->has_ended($_) } @ids[ 0 .. 3 ]), '... only for the last one');
	is($c->get('k'), 'v', 'the connection goes on');
};

subtest 'many streams' => sub {
	my $c = connection();
	my $block = Kvd::H2::block(RANGE);
	$c->frame(1, 4, 2 * $_ + 1, $block) for 0 .. 65_536;
	$c->ping;
	is(join(' ', map { $c->{stream}{$_}{reset} // 'open' } 131_071, 131_073), 'open 7', 'stream 65,537 is refused');
	$c->cancel(1)->{next_id} = 131_075;
	is($c->get('k'), 'v', 'another one is served once there is room');
};

subtest 'many watches' => sub {
	my $c = connection();
	my $id = $c->start(WATCH, undef, open => 1);
	$c->send_bytes($id, pack('C N/a*', 0, watch_request('k')) x 65_537);
	$c->message($id) for 1 .. 65_536;
	like(field($c->message($id), 6), qr/at most 65536 watches/, 'watch 65,537 is refused');
	is($c->get('k'), 'v', 'the connection goes on');
};

my $block = Kvd::H2::block(RANGE);
for my $case (
	[ 'a frame of more than 16 KB', 6, [ 0, 0, 1, 'x' x 16_385 ] ],
	[ 'DATA on a stream that has not begun', 1, [ 0, 0, 5, 'x' ] ],
	[ 'a stream with an even number', 1, [ 1, 4, 2, $block ] ],
	[ 'an entry that the table does not have', 9, [ 1, 4, 1, "\xff\x10" ] ],
	[ 'a PING inside a header block', 1, [ 1, 0, 1, $block ], [ 6, 0, 0, '12345678' ] ],
	[ 'a header block without end', 11, [ 1, 0, 1, $block ], ([ 9, 0, 1, 'x' x 16_000 ]) x 50 ],
	[ 'a window beyond 2^31', 3, [ 8, 0, 0, pack 'N', 2**31 - 1 ] ],
	[ 'a push', 1, [ 5, 4, 1, pack 'N', 2 ] ])
{
	my ($name, $code, @frames) = @$case;
	my $c = connection();
	$c->frame(@$_) for @frames;
	is($c->closed && $c->goaway->[1], $code, "$name: GOAWAY $code");
}

subtest 'floods' => sub {
	my $c = connection();
	$c->frame(6, 0, 0, '12345678')->frame(4, 0, 0, '') for 1 .. 20_000;
	is($c->flush && $witness->get('k'), 'v', 'others are served while PINGs and SETTINGS are not read');
	is($c->wait_for(sub { $c->{pongs} == 20_000 })->{pongs}, 20_000, 'each PING is answered');
	$c->frame(3, 0, $c->start($_ % 2 ? (PUT, put_request('flood', $_)) : (WATCH, watch_request('k'))), pack 'N', 8)
		for 1 .. 4000;
	is($c->get('k'), 'v', 'the connection survives calls that are reset at once');
	my $kv = $node->client;
	ok(poll_until(sub { $kv->stats('etcd.')->{'etcd.streams'} == 0 }, 60, 'the calls to end'), 'none is left');
};

my $logged = $node->log_size;
close IO::Socket::INET->new('127.0.0.1:' . $node->port) for 1 .. 5;
close connection()->flush->{socket};
is($witness->get('k'), 'v', 'the first connection has noticed nothing');
$node->stop;
unlike($node->log($logged), qr/backend/, 'connections that are dropped at once are not logged');
unlike($node->log, qr/WARNING|crash/, 'no process has crashed');

done_testing;
