#!/usr/bin/perl
#
# older_server.t - where a node of release 0.4 cannot do what today's kvctl asks, kvctl says so.
#
# Why so: that release refuses such requests with texts that point to another cause, such as a missing secret.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Release;
use Kvd::Test;

my ($old, $why) = release_programs('851ecb87');
plan skip_all => $why if !defined $old;
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';

my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret);
my ($older, $newer, $alone) = map { Kvd::Test->new($_) } qw(older newer alone);
$newer->init(peer_secret_file => $secret)->start;
{
	local $ENV{KVD_BIN} = $old;
	$older->init(peer_secret_file => $secret)->start;
	$alone->init->start;
}

sub said { my ($node, $words) = @_; my $r = $node->kvctl(split ' ', $words); return "$r->{code} $r->{out}$r->{err}" }
my $too_old = qr/\A4 kvctl: [^\n]*: this needs kvd 0\.5, but a node runs an older release[^\n]*\n\z/;

said($older, 'put k zero');
like(said($older, "$_ --database 1"), $too_old, "$_ in database 1") for 'get k', 'put k v', 'incr k', 'del k',
	'del --prefix k';
is(said($older, 'get k'), '0 zero', 'database 0 is unchanged');
like(said($alone, 'shard rejoin s2 127.0.0.1:' . $older->port), $too_old, 'shard rejoin, without a secret');

like(said($older, 'shard add s2 127.0.0.1:' . $newer->port), qr/\A0 /, 'the coordinator is older than the other shard');
like(said($older, $_), $too_old, $_) for 'shard dismiss', 'shard remove s2 --force';
like(said($newer, 'shard remove s2 --force'), $too_old, '... also through the newer shard');
like(said($older, 'shard remove s3'), qr/there is no shard s3/, 'other refusals keep their text');

like(said($older, 'config set --all release_memory off'), qr/\A4 s2\/.*s1\/\S+ was missed: it runs an older release/s,
	'config --all names the node that lacks a setting');
is(said($newer, 'config get release_memory'), "0 off\n", '... and changes the others');
$_->stop for $older, $newer, $alone;
done_testing;
