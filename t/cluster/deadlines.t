#!/usr/bin/perl
#
# deadlines.t - while a fault lasts, each request is answered by the deadline that the manual promises.
#
# Why so: other suites end a fault after an election or two, so a request that waits for ever passes there. These faults
# do not end. Each has a cluster of its own in the production set-up, and all requests wait at the same time. Further
# clients keep arriving, because one that waits must not hold up another.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use Kvd::Http;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Test;

# GRACE_S is the second that a forwarding node adds, and time for a busy machine.
use constant { GRACE_S => 5, WAVES => 3, WAVE_S => 2, NO_LEADER_S => 10, REQUEST_S => 30, SCRIPT_S => 5 };

Kvd::Production->or_skip;
$SIG{PIPE} = 'IGNORE';

my $REFUSAL = qr/\A-(?:MASTERDOWN|TRYAGAIN|ERR outcome unknown)/;

# `follower` is the deadline at a follower, if it is shorter there.
my @REQUESTS = (
	{ redis => [qw(GET k)], deadline => REQUEST_S, follower => NO_LEADER_S, answer => $REFUSAL },
	{ redis => [qw(SET k new)], deadline => REQUEST_S, follower => NO_LEADER_S, answer => $REFUSAL },
	{ redis => [qw(LPUSH list x)], deadline => REQUEST_S + SCRIPT_S, answer => $REFUSAL },
	{ redis => [qw(BLPOP list 1)], deadline => REQUEST_S + SCRIPT_S, answer => qr/$REFUSAL|\A\*-1/ },
	{ redis => [qw(CONFIG SET slowlog-max-len 7)], is_admin => 1, deadline => REQUEST_S, follower => NO_LEADER_S,
		answer => $REFUSAL },
	{ redis => [qw(PING)], deadline => 0, answer => qr/\A\+PONG/ },
	{ http => [ GET => '/v1/kv/k?forward' ], deadline => REQUEST_S, answer => qr/\A50[34]/ },
	{ http => [ PUT => '/v1/kv/k?forward=2s', body => 'new' ], deadline => REQUEST_S, follower => 2,
		answer => qr/\A(?:50[34]|500 .*OUTCOME_UNKNOWN)/ },
	{ http => [ GET => '/v1/kv/k?freshness=local' ], deadline => 0, answer => qr/\A200 old\z/ },
);

# By default, a client that happens to have the address of one in BLPOP would be closed instead of refused.
my %OPTIONS = (proxy => 0, steady => 1, settings => { redis_outage => 'error' });

# Each fault gets the cluster, the node of the clients, and the other two. No read succeeds without a majority.
# The leader resigns after an election timeout. That is longer than GRACE_S, so a deadline that begins again is noticed.
my @FAULTS = (
	{ name => 'a follower, the others are killed', run => sub { $_[0]->kill9($_) for @_[ 2, 3 ] } },
	{ name => 'a follower, the others are paused', run => sub { $_[0]->stop($_) for @_[ 2, 3 ] } },
	{ name => 'the leader, the others are paused', run => sub { $_[0]->stop($_) for @_[ 2, 3 ] }, leader => 1,
		election => 8000 },
);

my $letter = 'a';
for my $fault (@FAULTS) {
	my $cluster = Kvd::Production->new(letter => $letter++, election => $fault->{election}, %OPTIONS)->start;
	my @nodes = ($cluster->wait_leader, $cluster->followers);
	is(Kvd::Redis->new($nodes[0]->port)->call(qw(SET k old)), 'OK', 'a write before the fault');
	$cluster->wait_settled;
	@$fault{qw(cluster nodes)} = ($cluster, [ $fault->{leader} ? @nodes : reverse @nodes ]);
}

my $sockets = IO::Select->new;
my @sent;
my $looked = 0; # An answer is as late as the last look without it, because this suite may be busy in between.

sub send_wave
{
	my ($fault) = @_;
	for my $kind (@REQUESTS) {
		my $client = ($kind->{redis} ? 'Kvd::Redis' : 'Kvd::Http')->new($fault->{nodes}[0]->port);
		$client->call(AUTH => boss => $fault->{cluster}->password('boss')) if $kind->{is_admin};
		$kind->{redis} ? $client->send_bytes(Kvd::Redis::encoded(@{ $kind->{redis} }))
			: $client->send_request(@{ $kind->{http} });
		push @sent, { %$kind, fault => $fault, client => $client, at => Kvd::Test::now() };
		$sockets->add([ $client->socket, $sent[-1] ]);
		take_answers(0);
	}
	return;
}

sub take_answers
{
	my ($seconds) = @_;
	my $until = Kvd::Test::now() + $seconds;
	do {
		my $now = Kvd::Test::now();
		for my $ready ($sockets->can_read($seconds && 0.1)) {
			my $request = $ready->[1];
			my $answer = $request->{client}->answer;
			$request->{got} = ref $answer ? "$answer->{code} $answer->{body}" : $answer;
			$request->{took} = $looked > $request->{at} ? $looked - $request->{at} : 0;
			$sockets->remove($ready);
		}
		$looked = $now;
	} while ($sockets->count && Kvd::Test::now() < $until);
	return;
}

for my $wave (1 .. WAVES) {
	for my $fault (@FAULTS) {
		$fault->{run}->($fault->{cluster}, @{ $fault->{nodes} }) if $wave == 1;
		send_wave($fault);
	}
	take_answers(WAVE_S);
}
take_answers(REQUEST_S + SCRIPT_S + GRACE_S);

for my $request (@sent) {
	my $deadline = !$request->{fault}{leader} && $request->{follower} || $request->{deadline};
	like($request->{got}, $request->{answer}, "$request->{fault}{name}: @{ $request->{redis} // $request->{http} }");
	cmp_ok($request->{took} // 'inf', '<=', $deadline + GRACE_S, "... within $deadline s");
	note sprintf 'it took %.1f s', $request->{took} // 'inf';
}
for my $fault (@FAULTS) {
	my $admin = Kvd::Redis->new($fault->{nodes}[0]->port);
	$admin->call(AUTH => boss => $fault->{cluster}->password('boss'));
	my $began = Kvd::Test::now();
	like($_, qr/$REFUSAL|\A-ERR not done/, "$fault->{name}: CONFIG SET in a pipeline")
		for $admin->ask(map { [ qw(CONFIG SET slowlog-max-len), $_ ] } 1 .. 2);
	cmp_ok(Kvd::Test::now() - $began, '<=', NO_LEADER_S + GRACE_S, '... which waits only once');
}
for my $cluster (map { $_->{cluster} } @FAULTS) {
	$cluster->no_crashes;
	$cluster->kill9($_) for grep { $_->pid } $cluster->nodes;
}
done_testing;
