#!/usr/bin/perl
#
# closed_port.t - a follower that cannot reach the leader's port for clients is not ready, and the doctor says why.
#
# Why so: Raft has another port, and notices nothing. No client sends a request, and one follower has no pool.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Http;
use Kvd::Production;
use Kvd::Test;

Kvd::Production->or_skip;
my $cluster = Kvd::Production->new(all_links => 1, settings => { pool_backends => 3 })->start;
my ($leader, @followers) = ($cluster->leader, $cluster->followers);
$cluster->stop_node($followers[1]);
$followers[1]{settings}{pool_backends} = 0;
$cluster->start_node($followers[1]);
$cluster->wait_settled;
my ($port, @links) = ($leader->port, map { $_->name . '>>' . $leader->name } @followers);

sub readiness { my ($node, $query) = @_; return Kvd::Http->new($node->port)->ask(GET => '/readyz' . ($query // '')) }

sub wait_code
{
	my ($code, $name) = @_;
	return ok(poll_until(sub { !grep { readiness($_)->{code} != $code } @followers }, 60, "code $code"), $name);
}

$cluster->proxy->set(\@links, state => 'blocked');
my $report = $cluster->kvctl('doctor')->{out};
like($report, qr/$_\b.*cannot forward requests.* port $port\b/, "the doctor names $_ and the port")
	for map { $_->name } @followers;
for my $node (@followers) {
	my $answer = readiness($node);
	like("$answer->{code} $answer->{body}", qr/\A503 .*\[-\]leader .*port for clients/s, $node->name . ' is not ready');
	is(readiness($node, '?exclude=leader')->{code}, 200, '... unless that check is left out');
}
is(readiness($leader)->{code}, 200, 'the leader is ready');

$cluster->heal;
wait_code(200, 'with the port open, the followers are ready');
unlike($cluster->kvctl('doctor')->{out}, qr/cannot forward/, '... and the finding is gone');
$cluster->proxy->set(\@links, state => 'reset');
wait_code(503, 'a port that resets connections counts as closed');

$cluster->no_crashes;
done_testing;
