#!/usr/bin/perl
#
# cut_answers.t - a client keeps its connection if the link to the leader breaks in the middle of a large answer.
#
# Why so: after a lost connection, a library repeats its pipeline, and so a write would run twice.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Test;

my $LARGE = 'x' x 10_000_000;
my $UNKNOWN = qr/-ERR outcome unknown/;
# A pipeline, its answers, and those with a pool if they differ. Only the pool recalls a write.
my @CASES = (
	[ 'GET large; INCR n', qr/^(-ERR not done.*|LARGE)\n$UNKNOWN/, qr/^(-ERR not done.*|LARGE)\n1$/ ],
	[ 'INCR n; GET large', qr/^(1|$UNKNOWN.*)\nLARGE$/, qr/^1\nLARGE$/ ],
	[ 'MULTI; INCR n; GET large; EXEC', qr/^$UNKNOWN.*\z/m, qr/^\*2\r\n:1\r\n\$10000000\r\nx+\z/m ],
);

sub text_of
{
	my ($answer) = @_;
	$answer =~ s/^\$\d+\r\n|^:|\r\n\z//g;
	return $answer eq $LARGE ? 'LARGE' : substr($answer, 0, 100);
}

for my $pool (0, 2) {
	my $cluster = Kvd::Cluster->new(letter => $pool ? 'p' : 'n', all_links => 1,
		settings => { pool_backends => $pool, follower_reads => 'forward' });
	my $leader = $cluster->start->wait_leader;
	my ($follower) = $cluster->followers;
	my ($proxy, $link) = ($cluster->proxy, $follower->name . '>>' . $leader->name);
	my $redis = Kvd::Redis->new($follower->port);

	$redis->call('SET', 'large', $LARGE);
	# The SELECTs put the read into another frame than the write.
	for my $case (@CASES, $pool ? [ 'INCR n; SELECT 1; SELECT 0; GET large', qr/^1\n\+OK\n\+OK\nLARGE$/ ] : ()) {
		my ($pipeline, $expected) = @$case[ 0, $pool ? -1 : 1 ];
		my @requests = map { Kvd::Redis::encoded(split / /) } split /; /, $pipeline;
		$redis = Kvd::Redis->new($follower->port);
		$redis->ask([qw(CLIENT SETINFO LIB-NAME library)], [qw(SET n 0)]);
		my $limit = $proxy->counts($link)->{back} + 1_500_000;
		$proxy->set($link, back_limit => $limit, rate => 4e6);
		$redis->send_bytes(join '', @requests);
		poll_until(sub { $proxy->counts($link)->{back} >= $limit }, 60, 'half of the answer');
		$proxy->cut($link);
		$proxy->set($link, back_limit => 0, rate => 0);
		like(eval { join "\n", map { text_of($redis->answer) } @requests } // $@, $expected,
			"$pipeline, with $pool pool backends");
		like(eval { $redis->call(qw(GET n)) } // $@, qr/^[01]$/, '... the connection lives, and nothing ran twice');
	}
	if ($pool) {
		$redis->call(qw(SET n 0));
		$redis->send_bytes(join '', map { Kvd::Redis::encoded(split / /) } 'INCR n', ('GET large') x 3, 'INCR n');
		sleep 15;    # The pause itself is the subject: it outlasts the time for a forwarded request.
		is(join(' ', map { text_of($redis->answer) } 1 .. 5), '1 ' . 'LARGE ' x 3 . 2, 'a client may pause');
	}
	$cluster->kill9($_) for $cluster->nodes;
}
done_testing;
