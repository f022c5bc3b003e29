#!/usr/bin/perl
#
# hidden_names.t - the place where a scan goes on tells nothing of keys that the client may not read.
#
# Why so: where keys are hashed, a walk over one prefix passes the keys of all others. It pauses after a fixed number of
# entries, so that many deleted keys of another prefix make it pause among them. A SCAN cursor names a key, too.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Proto qw(:all);
use Kvd::Redis;
use Kvd::Shards;

$ENV{HOME} = test_dir(); # no ~/.kvpass
sub user
{
	my ($node, @words) = @_;
	my $r = run_command(kvd_bin('kvctl'), '-D', $node->dir, qw(user add), @words);
	die "user add: $r->{err}" if $r->{code} != 0;
	return ($words[0], $r->{out} =~ s/\n//r);
}
sub redis
{
	my ($node, @login) = @_;
	my $c = Kvd::Redis->new($node->port);
	$c->call('AUTH', @login) eq 'OK' or die "cannot log in\n" if @login;
	return $c;
}
sub scan_all
{
	my ($c, @options) = @_;
	my ($cursor, @keys) = (0);
	do {
		my $page = $c->call('SCAN', $cursor, @options);
		die "SCAN: $page\n" if !ref $page;
		$cursor = $page->[0];
		push @keys, @{ $page->[1] };
	} while $cursor;
	return [ sort @keys ];
}

my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret);
my $hashed = Kvd::Shards->new(1, snapshot_retention => '1h', peer_secret_file => $secret)->start->node('a');
my @m = user($hashed, 'm', 'm:=rw');
my @own = sort map {"m:$_"} 1 .. 300;
my $admin = redis($hashed);
$admin->call('SET', $_, 1) for @own;
for my $prefix ('{z}after:', 'a{b}private:') { # on both sides of m: in their slots
	for my $part (1 .. 5) {
		my $r = $hashed->client->batch([ map { op(kind => 'delete', key => "$prefix$part.$_") } 1 .. 55_000 ]);
		die "batch: $r->{status}\n" if $r->{status} ne 'OK';
	}
}
my $c = $hashed->client(user => $m[0], password => $m[1]);
for my $case ([ 'SCAN', 0 ], [ 'SCAN', 1 ], [ 'COUNT', 0 ]) {
	my ($command, $reverse) = @$case;
	my ($from, $found, @told) = ('', 0);
	for (1 .. 1000) {
		my $flags = 16 | $reverse | ($from ne '' && !$reverse ? 8 : 0);
		my $range = pack('Q<V5', 0, 0, 0, $flags, 2, 2) . 'm:m;' . pack('vv', 0, 16383);
		my $r = $c->call($CMD{$command}, read_prefix() . $range . $from);
		die "$command: $r->{status} $r->{text}\n" if $r->{status} ne 'OK';
		push @told, $r->{payload} =~ /(private|after)/;
		my ($n, $more) = unpack $command eq 'SCAN' ? 'x8VC' : 'x8Q<C', $r->{payload};
		$found += $n;
		last if !$more || @told;
		($from) = $r->{payload} =~ /(m:\d+)\z/ or die "no place where to go on\n";
	}
	is("@told", '', "$command" . ($reverse ? ' in reverse' : '') . ' names no key of others');
	is($found, 300, '... and finds all of the range');
}

say_why('a user lists its own prefix by the Redis protocol, too');
my $m = redis($hashed, @m);
is_deeply([ sort @{ $m->call(qw(KEYS m:*)) } ], \@own, 'KEYS');
is_deeply(scan_all($m, qw(MATCH m:* COUNT 7)), \@own, 'SCAN');
is_deeply($m->call(qw(KEYS m:7)), ['m:7'], 'one key');
like($m->call(qw(KEYS *)), qr/\ANOPERM /, '... but not all keys');

say_why('a cursor belongs to the user who got it');
my $node = Kvd::Test->new('plain')->init->start;
my @app = user($node, 'app', 'hr:=r');
my @outsider = user($node, 'outsider', 'x:=r');
$admin = redis($node);
$admin->call('MSET', map { ("hr:$_", 1) } qw(alice bob mallory));
my $cursor = $admin->call(qw(SCAN 0 COUNT 2))->[0];
is_deeply(redis($node)->call('SCAN', $cursor), [ 0, ['hr:mallory'] ], 'its owner goes on, on any connection');
is_deeply(redis($node, @app)->call('SCAN', $cursor, qw(MATCH hr:*)), [ 0, [ map {"hr:$_"} qw(alice bob mallory) ] ],
	'another user begins anew');
like(redis($node, @outsider)->call('SCAN', $cursor, 'MATCH', $_), qr/\ANOPERM /, "$_ is refused")
	for 'hr:mallorx*', 'hr:mallory*';

done_testing;
