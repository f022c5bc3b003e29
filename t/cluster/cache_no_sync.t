#!/usr/bin/perl
#
# cache_no_sync.t - SETs that were answered before their sync, when the lead moves or fails to (rule Z4).
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Rdb qw(must);
use Kvd::Redis;
use Kvd::Shards;

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, steady => 1)->start;
my ($old, @followers) = ($cluster->leader, $cluster->followers);
my ($direct, $forwarded, $jobs, $reader) = map { Kvd::Redis->new($_->port) } $old, $followers[1], $old, $old;
poll_until(sub { ($direct->ask([qw(KVD LIMIT 0 c: CACHE 1000000 NOSYNC)]))[0] =~ /\A\+/ }, 60, 'the feature level');
$cluster->wait_settled;

say_why('The new leader does not know which SETs the old one has answered.');
must($_, [qw(SET c:k 1)], [qw(WAIT 1 0)], [qw(SET c:k 2)]) for $direct, $forwarded;
must($jobs, [qw(SET job 1)]);
poll_until(sub { $old->kvctl(qw(cluster transfer), $followers[0]->name)->{code} == 0 }, 60, 'the handover');
$cluster->wait_settled;
for ([ $direct, [qw(WAIT 1 0)], 'the old leader' ], [ $forwarded, [qw(WAITAOF 1 1 0)], 'a follower' ]) {
	my ($r, $wait, $where) = @$_;
	like(($r->ask($wait))[0], qr/\A-ERR outcome unknown: there was an election/, "$wait->[0] at $where fails");
	like(($r->ask([qw(SET c:k 2)], [qw(WAIT 1 0)]))[1], qr/\A:[12]\r\n/, '... and confirms the SET that is sent again');
}
like(($jobs->ask([qw(WAIT 1 0)]))[0], qr/\A:[12]\r\n/, 'a connection without such SETs gets no error');

say_why('A follower that does not know a cache yet could not fail WAIT, so it gets no early answer.');
{
	my ($behind, $other) = $cluster->followers;
	my ($known, $unknown) = map { Kvd::Redis->new($behind->port) } 1, 2;
	must($_, [qw(SET job 2)]) for $known, $unknown;
	my @held = Kvd::Shards::hold($behind, 'consensus');
	must(Kvd::Redis->new($followers[0]->port), [qw(KVD LIMIT 0 new: CACHE 1000000 NOSYNC)]);
	push @held, Kvd::Shards::hold($other, 'consensus');
	$unknown->send_bytes(Kvd::Redis::encoded(qw(SET new:k v)));
	ok(!IO::Select->new($unknown->socket)->can_read(0.2), 'the SET waits for a majority');
	is($known->call(qw(SET c:k 2)), 'OK', '... unlike one in a cache that the follower knows');
	kill CONT => @held;
	is($unknown->answer, "+OK\r\n", '... and is answered then');
	$cluster->wait_settled;
}

say_why('No follower can sync, so the handover fails, and the SET is neither committed nor lost.');
my $leader = $cluster->wait_leader;
$direct = Kvd::Redis->new($leader->port);
$reader = Kvd::Redis->new($leader->port);
must($_, [qw(GET c:k)]) for $direct, $reader;
my @writers = map { @{ $_->children->{walwriter} } } $cluster->followers;
is(kill(STOP => @writers), 2, 'the log writers of the followers are stopped');
must($direct, [qw(SET c:pending v)]);
note 'transfer: exit code ' . $leader->kvctl(qw(cluster transfer))->{code};
$reader->send_bytes(Kvd::Redis::encoded(qw(GET c:pending)));
IO::Select->new($reader->socket)->can_read(0.2); # a read that does not wait is answered by then
kill CONT => @writers;
my $first = $reader->answer;
$cluster->wait_settled;
my $final = ($reader->ask([qw(GET c:pending)]))[0];
ok($first eq $final || $first =~ /\A-/, 'a read does not miss a SET that survives') or diag "$first, then $final";

say_why('A follower does not hear that its leader has lost the lead and won it back.');
$leader = $cluster->wait_leader;
my ($deaf, $other) = $cluster->followers;
$forwarded = Kvd::Redis->new($deaf->port);
must($forwarded, [qw(SET c:k 3)], [qw(WAIT 2 0)], [qw(SET c:k 4)]);
my $worker = $deaf->children->{consensus}[0];
is(kill(STOP => $worker), 1, 'its consensus worker is stopped');
for my $next ($other, $leader) {
	$cluster->wait_for(sub {
		return 1 if $cluster->wait_leader(not => [$deaf]) == $next;
		$cluster->leader->kvctl(qw(cluster transfer), $next->name);
		return 0;
	}, 60, 'the handover to ' . $next->name);
}
must(Kvd::Redis->new($leader->port), [qw(CLIENT KILL TYPE normal)]); # the leader's own backend would know of the SET
like(($forwarded->ask([qw(WAIT 1 0)]))[0], qr/\A-ERR outcome unknown: there was an election/, 'WAIT fails');
kill CONT => $worker;

my $node = Kvd::Redis->new($other->port);
must($node, [qw(KVD PASSED)]);
like(($node->ask($_))[0], qr/\A-(MASTERDOWN|READONLY) /, "a follower refuses a forwarded @$_")
	for [qw(WAIT 1 0)], [qw(KVD TERM)];

done_testing;
