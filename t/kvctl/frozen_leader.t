#!/usr/bin/perl
#
# frozen_leader.t - a shell that a follower has sent to its leader notices nothing when that leader freezes.
#
# Why so: a machine that loses power closes no connection. Each shell meets the silence with another kind of request.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Terminal;
use Kvd::Test;

plan skip_all => 'no pseudo terminal' if !has_terminal();
my $cluster = Kvd::Cluster->new(proxy => 0)->start;
my $leader = $cluster->wait_leader;
my ($port, $other_port) = map { $_->port } $cluster->followers;

my %answer = ('incr n' => 1, 'get a' => 1, 'ttl a' => 'no TTL', 'redis rpush q x' => 1, 'hset h f v' => 1);
my %shell = map { $_ => open_shell('-p', $port) } keys %answer;
my $of_two = open_shell('-u', "kv://127.0.0.1:$port,127.0.0.1:$other_port/");
$_->('put a 1') for $of_two, values %shell;

# The large file fills the socket, so its pipeline waits to send. The small one waits for a reply.
my ($small, $large) = map { test_dir() . "/$_.tsv" } qw(small large);
spew($small, "small\t1\n");
spew($large, join '', map { "large$_\t" . 'x' x 100_000 . "\n" } 1 .. 120);
my $all = 'kv://' . join(',', map {"127.0.0.1:$_"} $port, $leader->port, $other_port) . '/';
my @others = (
	[ 'a scan', [ '-u', $all ], 'get a', 'scan --prefix a', qr/^\W*a\W+1\b/m ],
	[ 'a count', [ '-u', $all ], 'get a', 'count --prefix a', qr/\A1\b/ ],
	[ 'a new session', [ '-p', $port ], 'get a', 'incr first', qr/\A1\n/ ],
	[ 'a pipeline', [ '-p', $port ], 'put a 1', "load $small", qr/loaded 1 / ],
	[ 'a full pipeline', [ '-u', $all ], 'put a 1', "load $large", qr/loaded 120 / ]);
for (@others) {
	$_->[1] = open_shell(@{ $_->[1] });
	$_->[1]->($_->[2]);
}

$cluster->stop($leader);
$cluster->wait_leader(not => [$leader]);
like($shell{$_}->($_), qr/\A$answer{$_}\n/, "$_ gets its answer") for sort keys %answer;
like($of_two->('llen q'), qr/\A1\n/, 'so does a shell with two hosts');
like($of_two->('config get port'), qr/\A$port\n/, '... and its named node stays the same');
for (@others) {
	my ($what, $shell, undef, $line, $wanted) = @$_;
	like($shell->($line), $wanted, "$what leaves the frozen leader");
	$shell->();
}
$cluster->cont($leader);
$_->() for $of_two, values %shell;
done_testing;
