#!/usr/bin/perl
#
# binary.t - leases, attributes and locks in the binary protocol, as doc/dev/protocol-leases.md has them.
#
# Why so: a lock is right only if it is fair, if each wait ends for the right reason, and if a repeated request does no
# harm. In etcd, a waiter got a lock after its lease had ended, and another one went on waiting with a dead lease.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Locks;
use Kvd::Proto qw(:all);
use Kvd::Shards;
use Kvd::Test;

$ENV{KVD_TEST_NO_PERIODIC_LOOK} = 1; # the look that a waiter takes each second would hide a lost wake-up

use constant HOUR => 3_600_000;

my $node = Kvd::Test->new('main')->init->start;
my $c = $node->client;

sub grant { return lease($c, 'grant', ttl => $_[0] // HOUR)->{leases}[0]{id} }
sub status { return lock_call($c, @_)->{status} }
sub fenced
{
	return $c->batch([ op(kind => 'check', key => $_[0]{key}, if => 'created', expect => $_[0]{token}) ])->{status};
}

# A connection whose acquire is under way.
sub waiter
{
	my (%o) = @_;
	my $before = @{ line($c, $o{name}) };
	my $client = $node->client;
	$client->request($CMD{LOCK}, lock_payload('acquire', deadline => 600_000, %o));
	await_line($c, $o{name}, $before + 1);
	return $client;
}

subtest 'leases' => sub {
	my $id = grant();
	is(lease($c, 'grant', id => 5, ttl => HOUR)->{status}, 'OK', 'a client may choose the id') for 1, 2;
	is(lease($c, 'grant', id => 5, ttl => 2 * HOUR)->{status}, 'CONDITION_FAILED', '... but not that of another lease');
	is(lease($c, 'grant', ttl => 999)->{status}, 'BAD_REQUEST', 'a TTL is at least a second');
	is_deeply([ map { [ @$_{qw(id status ttl)} ] } @{ lease($c, 'renew', id => 5, rest => pack 'Q<*', 6,
		$id)->{leases} } ],
		[ [ 5, 0, HOUR ], [ 6, $CODE{LEASE_GONE}, 0 ], [ $id, 0, HOUR ] ],
			'one request renews several, each with its outcome');
	is(lease($c, 'renew', id => 5, rest => pack 'Q<*', 1 .. 4096)->{status}, 'BATCH_TOO_LARGE', '... up to 4,096');
	is_deeply([ map { $_->{id} } @{ lease($c, 'list')->{leases} } ], [ 5, $id ], 'the list has both');
	is_deeply([ map { $_->{id} } @{ lease($c, 'list', id => 5)->{leases} } ], [$id], '... and goes on after an id');

	my @keys = map { sprintf '%s%03d', 'k' x 1000, $_ } 1 .. 300;
	is($c->batch([ map { op(kind => 'put', key => $_, lease => $id) } @keys ])->{status}, 'OK',
		'a batch puts keys on a lease');
	my $first = lease($c, 'show', id => $id);
	my $second = lease($c, 'show', id => $id, rest => $first->{keys}[-1]);
	is_deeply([ $first->{more}, $second->{more}, map { @{ $_->{keys} } } $first, $second ], [ 1, 0, @keys ],
		'show has them in pages');
	is(lease($c, 'revoke', id => $id)->{status}, 'OK', 'the lease is revoked');
	is($c->count_all, 0, '... and its keys are gone with the answer');
	is(lease($c, $_, id => $id)->{status}, 'LEASE_GONE', "$_ says so") for qw(revoke show);
	is($c->put('k', 'v', lease => $id)->{status}, 'LEASE_GONE', '... and so does a put');
};

subtest 'attributes' => sub {
	my $read = sub { [ unpack 'Q<x8Q<4a*', $c->call($CMD{GET}, get_payload($_[0], attributes => 1))->{payload} ] };
	my $plain = $c->put('plain', 'p')->{version};
	is_deeply($read->('plain'), [ $plain, $plain, $plain, 1, 0, 'p' ], 'a plain put has the defaults');
	my $created = $c->put('a', 'one', counted => 1)->{version};
	my $revision = $c->batch([ op(kind => 'delete', key => 'x'),
		op(kind => 'put', key => 'a', value => 'two', lease => 5) ])->{version};
	my $entry = pack('Q<6', $revision + 1, 0, $revision, $created, 2, 5);
	is_deeply($read->('a'), [ $revision + 1, $revision, $created, 2, 5, 'two' ],
		'GET gives revision, created, counter and lease');
	is(substr($c->call($CMD{MGET}, mget_payload([qw(a x)], attributes => 1))->{payload}, 24), "${entry}two"
		. "\0" x 56, 'so does MGET');
	is(substr($c->call($CMD{SCAN}, scan_payload(start => 'a', end => 'b', attributes => 1))->{payload}, 24),
		"${entry}atwo", '... and SCAN');
	is(fenced({ key => 'a', token => $created }), 'OK', 'the condition created holds');
	is(fenced({ key => $_, token => $revision + 1 }), 'CONDITION_FAILED', "... but not with another number, of $_")
		for qw(a x);
	is($c->put('a', 'v', %$_)->{status}, 'BAD_REQUEST', 'refused: ' . join ' ', %$_)
		for { lease => 0 }, { lease => 5, ttl => 1000 }, { lease => 5, keep_ttl => 1 }, { lease => 5, ack => 'none' };
	is($c->delete('a', counted => 1)->{status}, 'BAD_REQUEST', 'only a put is counted');
};

subtest 'one holder' => sub {
	my ($one, $two) = (grant(), grant());
	$c->put('lock:{one}/0', 'no lease');
	is(status('holder', name => 'one'), 'NOT_FOUND', 'a key without a lease does not count');
	my $held = lock_call($c, 'try', name => 'one', lease => $one, number => 7, value => 'first');
	is($held->{key}, sprintf('lock:{one}/%016x-7', $one), 'try takes a free lock');
	is(lock_call($c, $_, name => 'one', lease => $one, number => 7)->{token}, $held->{token},
		"a repeated $_ has the same token")
		for qw(try acquire join);
	is(status('try', name => 'one', lease => $_), 'CONDITION_FAILED', 'another lease or number does not get it')
		for $one, $two;
	is(scalar @{ line($c, 'one') }, 1, '... and leaves no key');

	my $late = lock_call($c, 'acquire', name => 'one', lease => $two, deadline => 500, value => 'second');
	is($late->{status}, 'TIMEOUT', 'a wait ends at its deadline');
	my $place = await_line($c, 'one', 2)->[1];
	is($late->{detail}, $place->{token}, '... and keeps its place') if $late->{detail};
	is(status('proclaim', name => 'one', lease => $two, value => 'x'), 'CONDITION_FAILED', 'a waiter cannot proclaim');
	is(status('proclaim', name => 'one', lease => $one, number => 7, value => 'v' x 5000), 'OK', 'the holder can');
	is_deeply([ @{ lock_call($c, 'holder', name => 'one') }{qw(token value)} ], [ $held->{token}, 'v' x 5000 ],
		'... and keeps its token');

	status('release', name => 'one', lease => $one, number => 7, token => $held->{token} - 1);
	is(fenced($held), 'OK', 'a release with an older token releases nothing');
	is(status('release', name => 'one', lease => $one, number => 7, token => $held->{token}), 'OK',
		'a release may be repeated') for 1, 2;
	is(fenced($held), 'CONDITION_FAILED', 'the old token is refused');
	is(lock_call($c, 'acquire', name => 'one', lease => $two, token => $place->{token})->{position}, 0,
		'the waiter has the lock');
	is(status('acquire', name => 'one', lease => $one, number => 7, token => $held->{token}), 'NOT_FOUND',
		'a wait with a token joins no line');
};

subtest 'fairness' => sub {
	my @leases = map { lease($c, 'grant', id => $_,
		ttl => HOUR)->{leases}[0]{id} } reverse 101 .. 108; # against the order of keys
	my @tokens = lock_call($c, 'acquire', name => 'fair', lease => $leases[0])->{token};
	my @waiters = (undef, map { waiter(name => 'fair', lease => $_) } @leases[ 1 .. $#leases ]);
	status('release', name => 'fair', lease => $leases[3]);
	is($waiters[3]->receive->{status}, 'NOT_FOUND', 'a waiter whose key is deleted is told');
	for my $i (1, 2, 4 .. 7) {
		status('release', name => 'fair', lease => line($c, 'fair')->[0]{lease});
		push @tokens, lock_answer($waiters[$i]->receive)->{token};
		is(lock_call($c, 'holder', name => 'fair')->{lease}, $leases[$i], "waiter $i is next");
	}
	is_deeply(\@tokens, [ sort { $a <=> $b } @tokens ], 'the tokens rise');
};

subtest 'leases end' => sub {
	my ($holder, $revoked, $last) = (grant(), grant(), grant());
	status('acquire', name => 'end', lease => $holder);
	my @waiters = map { waiter(name => 'end', lease => $_) } $revoked, $last;
	lease($c, 'revoke', id => $revoked);
	is($waiters[0]->receive->{status}, 'LEASE_GONE', 'a waiter whose lease is revoked stops waiting');
	is(status('acquire', name => 'end', lease => grant(1000), deadline => 60_000), 'LEASE_GONE',
		'... and so does one whose lease expires');
	is(lock_call($c, 'holder', name => 'end')->{lease}, $holder, 'the holder keeps the lock');
	$waiters[1]->request($CMD{PING}, 'x');
	lease($c, 'revoke', id => $holder);
	is_deeply([ map { $waiters[1]->receive->{status} } 1, 2 ], [qw(OK OK)], 'the end of its lease hands the lock on');

	# Without the reaper, a lease is over while its key is still there.
	my $brief = poll_until(sub { my $id = grant(1000); status('join', name => 'end', lease => $id) eq 'OK' && $id }, 60,
		'a waiter');
	my $reaper = Kvd::Shards::hold($node, 'reaper');
	status('release', name => 'end', lease => $last);
	poll_until(sub { $c->put('time', 'passes'); lease($c, 'show', id => $brief)->{status} eq 'LEASE_GONE' }, 60,
		'the lease to be over');
	is(status('acquire', name => 'end', lease => $brief), 'LEASE_GONE',
		'the first in the line does not get the lock with a lease that is over');
	kill 'CONT', $reaper;
};

subtest 'late copies' => sub {
	my ($lease, $other, $session) = (grant(), grant(), $c->session_open->{session});
	my @join = ('join', name => 'late', lease => $lease, stamp => [ $session, 1, 1 ]);
	my $token = lock_call($c, @join)->{token};
	is(lock_call($c, @join)->{token}, $token, 'a copy of a stamped join finds its place');
	my @try = ('try', name => 'late', lease => $other, stamp => [ $session, 2, 1 ]);
	is(status(@try), 'CONDITION_FAILED', 'a stamped try fails');
	status('release', name => 'late', lease => $lease, token => $token);
	isnt(status(@$_), 'OK', "a copy of the $_->[0] comes after the release") for \@join, \@try;
	is_deeply(line($c, 'late'), [], '... and leaves no key');
};

subtest 'lists' => sub {
	my $lease = grant();
	my @names = map { sprintf 'many%s%03d', '-' x 900, $_ } 1 .. 200;
	$c->batch([ map { op(kind => 'put', key => $_, value => 'v' x 200, lease => $lease) } map { ("lock:{$_}/a",
		"lock:{$_}/b") } @names ]);
	my $first = lock_call($c, 'list', name => 'many');
	my $second = lock_call($c, 'list', name => 'many', value => $first->{places}[-1]{key} =~ /\{(.*)\}/);
	is_deeply([ $first->{more}, $second->{more} ], [ 1, 0 ], 'a long list has pages');
	is_deeply([ map {"$_->{key} $_->{position} $_->{value}"} map { @{ $_->{places} } } $first, $second ],
		[ map { ("lock:{$_}/a 0 " . 'v' x 100, "lock:{$_}/b 1 " . 'v' x 100) } @names ],
			'... with whole lines, and short values');
};

subtest 'mistakes' => sub {
	my $lease = grant();
	is(status('try', name => 'n' x 1000, lease => $lease), 'OK', 'a name may have 1,000 bytes');
	is(status('try', name => $_, lease => $lease), 'BAD_REQUEST', 'a bad name of ' . length() . ' bytes')
		for '', 'a}b', 'n' x 1001;
	is(status(@$_, name => 'm'), 'BAD_REQUEST', "refused: @$_")
		for ['try'], [ 'holder', lease => 1 ], [ 'try', lease => 1, token => 1 ];
	is(status('try', name => 'm', lease => 6), 'LEASE_GONE', 'a lease that never was');
	for my $case ([ LOCK => lock_payload('holder', name => 'm') ], [ LEASE => lease_payload('list', key => 'k') ]) {
		my ($command, $whole) = @$case;
		my @broken = ("\x07" . substr($whole, 1), "${whole}x", map { substr $whole, 0, $_ } 0 .. length($whole) - 1);
		is_deeply([ grep { $_ ne 'BAD_REQUEST' } map { $c->call($CMD{$command}, $_)->{status} } @broken ], [],
			"malformed requests $command");
	}
};

my $waiting = waiter(name => 'fair', lease => grant());
$c->close;
$node->signal('TERM');
is($waiting->receive->{status}, 'SHUTTING_DOWN', 'an orderly stop ends a wait');
$waiting->close;
is($node->wait_end(60), 0, '... and the server');

done_testing();
