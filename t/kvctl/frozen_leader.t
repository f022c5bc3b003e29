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
use POSIX ();
use Kvd::Cluster;
use Kvd::Terminal;
use Kvd::Test;

plan skip_all => 'no pseudo terminal' if !has_terminal();
local $SIG{PIPE} = 'IGNORE';
my $cluster = Kvd::Cluster->new(proxy => 0)->start;
my $leader = $cluster->wait_leader;
my ($port, $other_port) = map { $_->port } $cluster->followers;

my %answer = ('incr n' => 1, 'get a' => 1, 'ttl a' => 'no TTL', 'redis rpush q x' => 1, 'hset h f v' => 1);
my %shell = map { $_ => open_shell('-p', $port) } keys %answer;
my $of_two = open_shell('-u', "kv://127.0.0.1:$port,127.0.0.1:$other_port/");
$_->('put a 1') for $of_two, values %shell;

# A load that is under way. Returns a function that gives it so many more records, and returns its exit code.
sub begin_load
{
	my ($name) = @_;
	my $fifo = test_dir() . "/$name";
	POSIX::mkfifo($fifo, 0600) or die "cannot make $fifo: $!\n";
	my $pid = start_command({ stdin => $fifo, out => "$fifo.out", err => "$fifo.err" }, kvd_bin('kvctl'),
		'-u', "kv://127.0.0.1:$port/?retry=yes", qw(--timeout 50s load));
	open my $input, '>', $fifo or die "cannot open $fifo: $!\n";
	my $feed = sub { syswrite $input, "$name$_\t" . 'x' x 1_000_000 . "\n" for 1 .. shift };
	$feed->(2);
	poll_until(sub { $leader->kvctl('get', "${name}1")->{code} == 0 }, 60, 'the first batch');
	return sub {
		$feed->(@_);
		close $input;
		return Kvd::Test::wait_for($pid, 120);
	};
}
my ($short_load, $long_load) = map { begin_load($_) } qw(short long);

my $all = 'kv://' . join(',', map {"127.0.0.1:$_"} $port, $leader->port, $other_port) . '/';
my @others = (
	[ 'a scan', [ '-u', $all ], 'get a', 'scan --prefix a', qr/^\W*a\W+1\b/m ],
	[ 'a count', [ '-u', $all ], 'get a', 'count --prefix a', qr/\A1\b/ ],
	[ 'a new session', [ '-p', $port ], 'get a', 'incr first', qr/\A1\n/ ],
	[ 'the request for the map', [ '-u', $all ], 'get a', 'shard', qr/\A(?!.*no answer)/s ]);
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
is($short_load->(1), 0, 'so does a pipeline that waits for a reply');
is($long_load->(10), 0, '... and one that has much to send');
$cluster->cont($leader);
$_->() for $of_two, values %shell;
done_testing;
