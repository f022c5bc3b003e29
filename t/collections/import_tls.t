#!/usr/bin/perl
#
# import_tls.t - import and export reach a Redis that demands a client certificate.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Sentinels;
use Kvd::Test;
use Kvd::Rdb;
use Kvd::Redis;
use Kvd::Tls;

delete $ENV{REDISCLI_AUTH};
my $missing = tls_missing();
plan skip_all => $missing if defined $missing;
my ($plain) = start_source();
plan skip_all => 'redis-server is not installed' if !$plain;
my $redis = Kvd::Redis->new($plain);
plan skip_all => 'redis-server was built without TLS' if !@{ $redis->call(qw(CONFIG GET tls-port)) };
my ($ca, $port) = (Kvd::Tls->new('ca'), keep_port());
$ca->issue($_) for qw(redis client);
must($redis, [qw(SET a 1)], [ qw(CONFIG SET tls-port), $port, 'tls-ca-cert-file', $ca->file('ca.pem'),
	'tls-cert-file', $ca->file('redis.pem'), 'tls-key-file', $ca->file('redis.key') ]);
my $node = Kvd::Test->new('main')->init->start;

for ([qw(import source)], [qw(export target)]) {
	my ($name, $side) = @$_;
	my @command = ($name, "rediss://127.0.0.1:$port", "--$side-ca", $ca->file('ca.pem'));
	like($node->kvctl($name, "redis://127.0.0.1:$port")->{err}, qr{TLS port, write rediss://}, "an $name without TLS");
	like($node->kvctl(@command)->{err}, qr/client certificate, add --$side-cert/, '... and one without a certificate');
	push @command, "--$side-key", $ca->file('client.key');
	like($node->kvctl(@command)->{err}, qr/needs --$side-cert/, 'a key alone is a mistake');
	my $run = $node->kvctl(@command, "--$side-cert", $ca->file('client.pem'));
	is("$run->{code} $run->{out}$run->{err}", "0 1\n", 'with both, the data is copied');
}

my $sentinel_port = keep_port();
Kvd::Sentinels->start_sentinel("tls-port $sentinel_port", "sentinel monitor shop 127.0.0.1 $port 9",
	map {"tls-$_->[0]-file " . $ca->file($_->[1])} [qw(ca-cert ca.pem)], [qw(cert redis.pem)], [qw(key redis.key)]);
my $run = $node->kvctl('import', "rediss://127.0.0.1:$sentinel_port",
	map { ("--source-$_->[0]", $ca->file($_->[1])) } [qw(ca ca.pem)], [qw(cert client.pem)], [qw(key client.key)]);
is("$run->{code} $run->{out}$run->{err}", "0 1\n", 'a sentinel and its master get the same certificate');
done_testing;
