#!/usr/bin/perl
#
# receipts.t - only its own user gets the stored answer of a forwarded write, even if another one knows the ticket.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Test;

my $node = Kvd::Test->new('main')->init(max_value_size => '16MB')->start;
wait_for_channels($node);

sub client_of
{
	my ($user) = @_;
	my ($password) = $node->kvctl(qw(user add), $user, "$user:=rw")->{out} =~ /(\S+)/;
	my $c = Kvd::Redis->new($node->port);
	$c->call(@$_) eq 'OK' or die "@$_ has failed\n" for [ AUTH => $user, $password ], [qw(KVD PASSED)];
	return $c;
}

sub said { my ($c, $request) = @_; return join '', $c->ask([ split ' ', $request ]) }

my %client = map { $_ => client_of($_) } qw(ann bob an anna);
my %ticket = (step => 1 x 48, pop => 2 x 48);
said($client{ann}, 'RPUSH ann:l first second third');
like(said($client{ann}, "KVD STEP $ticket{step} LPOP ann:l"), qr/first/, 'a step runs');
like(said($client{ann}, "KVD TRY FIRST$ticket{pop} BLPOP ann:l 1"), qr/second/, 'a pop runs');
for my $user (qw(bob an anna)) {
	for my $what (sort keys %ticket) {
		like(said($client{$user}, $_), qr/\A-NOPERM [^\n]*\n\z/, "$user does not get the answer of ann's $what")
			for "KVD STEP $ticket{$what} LPOP $user:l", "KVD RECALL $ticket{$what} BLPOP $user:l 1";
	}
}
is(said($client{ann}, "KVD STEP $ticket{step} LPOP ann:l"), "*1\r\n\$5\r\nfirst\r\n", 'its own user does');
is_deeply($client{ann}->call(qw(KVD RECALL), $ticket{pop}, qw(BLPOP ann:l 1)), [qw(ann:l second)], '... for both');

my ($job, $ticket) = ('j' x 15_000_000, 3 x 48);
$client{ann}->call(RPUSH => 'ann:jobs', $job);
my $moved = said($client{ann}, "KVD TRY FIRST$ticket BLMOVE ann:jobs ann:taken LEFT LEFT 1");
ok(length $moved > length $job, 'a large job is moved');
ok($client{ann}->call(qw(KVD RECALL), $ticket, qw(BLMOVE ann:jobs ann:taken LEFT LEFT 1)) eq $job, '... and recalled');
$node->stop;

my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0)->start;
for my $member ($cluster->wait_leader, $cluster->followers) {
	my $c = Kvd::Redis->new($member->port);
	like(said($c, "KVD $_"), qr/\A-ERR only the nodes/, "no node takes a client for a node: KVD $_")
		for "STEP $ticket{step} SET k v", 'BATCH ALL 3 SET k v', 'PART x DEL k';
}
$cluster->stop_node($_) for $cluster->running;
done_testing;
