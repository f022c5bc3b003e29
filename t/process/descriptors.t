#!/usr/bin/perl
#
# descriptors.t - programs that are started without standard input, output or error.
#
# Why so: service managers, cron jobs and `2>&-` do that. The next file or socket a program opens gets the free number,
# and what is printed or logged goes into it: log lines into the data, results to the server as if they were requests.
# So kvd runs without each of the seven combinations, logging as much as it can, on one directory that has to stay
# whole.
# KVD_SOAK=1 goes round 40 times instead of once.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Proto qw(:all);

use constant ROUNDS => $ENV{KVD_SOAK} ? 40 : 1;

my @combinations = map { my $bits = $_; [ grep { $bits & 1 << $_ } 0 .. 2 ] } 1 .. 7;
my $kvd = kvd_bin('kvd');
my $kvctl = kvd_bin('kvctl');
my $node = Kvd::Test->new('main')->init(log_level => 'debug');
my %stored;

# 1. kvd: what was stored is there after a stop, and no file is damaged.
for my $round (1 .. ROUNDS) {
	for my $closed (@combinations) {
		my $name = "round $round, kvd without @$closed";
		$node->start(closed => $closed);
		my $c = $node->client;
		for my $i (1 .. 20) {
			$stored{"$round.@$closed.$i"} = "value $i" if $c->put("$round.@$closed.$i", "value $i")->{status} eq 'OK';
		}
		$c->checkpoint if $round % 2; # files of other kinds, too
		is($node->stop, 0, "$name: stops as asked");
		my $r = run_command({ closed => [0] }, $kvd, '-D', $node->dir, '--check');
		is($r->{code}, 0, "$name: no damage") or die $r->{out} . $r->{err};
	}
}
$node->start;
my $c = $node->client;
is(scalar(keys %stored), ROUNDS * 7 * 20, 'every write was taken');
is(scalar(grep { ($c->get($_)->{value} // '') ne $stored{$_} } keys %stored), 0, '... and is there with its value');

# 2. kvctl: a result that nobody gets is an error, as with `cat >&-`; nothing but requests goes to the server.
my $before = $node->log_size;
for my $closed (@combinations) {
	my $r = run_command({ closed => $closed }, $kvctl, '-p', $node->port, 'get', '1.2.1');
	my $output = !grep { $_ == 1 } @$closed;
	is($r->{code}, $output ? 0 : 2, "kvctl get without @$closed: " . ($output ? 'done' : 'a result is lost'));
	is($r->{out}, $output ? "value 1" : '', '... it prints the value alone');
	like($r->{err}, qr/^kvctl: .*cannot write the result/, '... it says so') if !$output && !grep { $_ == 2 } @$closed;
}
my $r = run_command({ closed => [0] }, $kvctl, '-p', $node->port, 'load');
is($r->{code}, 2, 'kvctl load without standard input: an error, not an empty file');
unlike($node->log($before), qr/WARNING|ERROR|malformed/, 'the server got nothing it does not know');

# 3. A server that kvctl starts has all three, whatever kvctl lacks.
$node->stop;
for my $closed ([0], [ 0, 1, 2 ]) {
	$r = run_command({ closed => $closed }, $kvctl, 'start', '-D', $node->dir);
	is($r->{code}, (grep { $_ == 1 } @$closed) ? 2 : 0, "kvctl start without @$closed") or diag $r->{err};
	$r = run_command($kvctl, '-D', $node->dir, 'get', '1.2.1');
	is($r->{out}, "value 1", '... the server answers');
	is(run_command($kvctl, 'stop', '-D', $node->dir)->{code}, 0, '... and stops');
	is(run_command($kvd, '-D', $node->dir, '--check')->{code}, 0, '... no damage');
}

# 4. The other programs: what they print is their purpose.
for my $command ([ $kvd, '--version' ], [ $kvd, '--help' ], [ $kvd, '-D', $node->dir, '--config' ],
	[ $kvd, '-D', $node->dir, '--check' ], [ $kvctl, '--version' ], [ $kvctl, '--help' ],
	[ kvd_bin('kvbench'), '--version' ], [ kvd_bin('kvbench'), '--help' ],
	map { my $p = kvd_bin($_); ([ $p, '--version' ], [ $p, '--help' ]) } qw(kv_waldump kv_sstdump)) {
	my ($program, @arguments) = @$command;
	$program =~ s{.*/}{};
	$r = run_command({ closed => [1] }, @$command);
	isnt($r->{code}, 0, "$program $arguments[-1] without standard output fails");
	like($r->{err}, qr/^$program: cannot write the output/m, '... and says so');
}

# 5. More clients write than the WAL writer may have sockets: it does without theirs, and can still open log files.
{
	local $ENV{PATH} = "$ENV{PATH}:/usr/bin:/bin";
	my $few = Kvd::Test->new('few')->init(max_connections => 100);
	$few->start(under => [ 'sh', '-c', 'ulimit -n 64; exec "$@"', 'sh' ]);
	my @clients = map { $few->client } 1 .. 80;
	my $answered = 0;
	for my $round (1 .. 30) { # 80 x 30 KB: several log files
		$_->send_bytes(frame(id => 1000 + $round, type => $CMD{PUT}, payload => put_payload("k$round", 'x' x 1000)))
			for @clients;
		$answered += grep { $_->receive->{status} eq 'OK' } @clients;
	}
	is($answered, 80 * 30, '80 clients write, 64 descriptors a process: all are answered');
	is($few->client->stats('node.restarts')->{'node.restarts'}, 0, '... and nothing was restarted');
	is($few->stop, 0, '... and the node stops as asked');
}

# 6. A limit on the size of files is an error with a text, not the end by a signal.
{
	my $small = Kvd::Test->new('small')->init;
	$small->start(no_wait => 1, under => [ 'sh', '-c', 'ulimit -f 1000; exec "$@"', 'sh' ]);
	poll_until(sub { $small->log =~ /File too large/ }, 60, sub { 'the reason; it says ' . $small->log });
	is($small->ended, undef, 'ulimit -f: it says what is wrong and lives');
	is($small->stop, 0, '... until it is stopped');
}

done_testing;
