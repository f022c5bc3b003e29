#!/usr/bin/perl
#
# libkv_truth.t - libkv neither denies a write that has happened, nor acknowledges one that has not.
#
# Why so: a script or a deletion in steps can fail after it has written. After fork(), two processes have one socket and
# one session. Without the option retry, the parent does not reconnect, so it notices a child that harms its connection.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;
use Kvd::Tls;

sub caller_says { return run_command(kvd_bin('../test/kvcaller'), @_)->{out} }
sub uri_of { my ($node, $options) = @_; return 'kv://127.0.0.1:' . $node->port . "/?timeout=60s$options" }

sub forks_ok
{
	my ($name, $node, $uri) = @_;
	$node->kvctl(qw(del child parent pipelined));
	is(caller_says($uri, '--forks'), "child: OK\nwatch: USAGE, not applied\n", "$name: no call fails after a fork");
	is(join(' ', map { $node->kvctl('get', $_)->{out} } qw(child parent pipelined)), '1 3 1',
		'... and each write is stored once');
	return;
}

my $ca = defined tls_missing() ? undef : Kvd::Tls->new('ca');
$ca->issue('n1') if $ca;
my @tls = $ca ? (tls => 'on', tls_cert_file => Kvd::Tls::file('n1.pem'), tls_key_file => Kvd::Tls::file('n1.key')) : ();
my $node = Kvd::Test->new('main')->init(@tls)->start;
forks_ok("retry=$_", $node, uri_of($node, "&retry=$_")) for qw(yes no);
forks_ok('TLS', $node, uri_of($node, '&retry=no&sslrootcert=' . $ca->pem) =~ s/^kv/kvs/r) if $ca;
is($node->stop, 0, 'stops');

my $shards = Kvd::Shards->new(2)->start;
my ($first, $second) = $shards->nodes;
forks_ok('shards', $first, uri_of($first, '&retry=yes'));

SKIP: {
	skip 'this build has no Lua', 3 if !Kvd::Redis::has_lua() || $shards->owner('orders') != $first;
	Kvd::Redis->new($first->port)->ask(map { [ SET => $_, 'v' ] } 'orders', map {"user:$_"} 1 .. 20);
	$second->stop;
	my $said = caller_says(uri_of($first, ''), '--failures');
	like($said, qr/^script: WRONG_TYPE$/m, 'a script that fails may have written');
	like($said, qr/^push: WRONG_TYPE, not applied$/m, '... but a command that fails has not');
	like($said, qr/^range: (?!OK)\w+$/m, 'a range that one of two shards has deleted is applied in part');
}
$_->stop for grep { $_->pid } $shards->nodes;
done_testing;
