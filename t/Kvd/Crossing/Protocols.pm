package Kvd::Crossing::Protocols;

=head1 NAME

Kvd::Crossing::Protocols - the protocols of the crossing test, and what it needs of each

=head1 A PROTOCOL

A protocol is an object with a C<name> and a C<family>. A new one needs a module with these methods and a row in all().

  names, keyed, everyday     all commands of the server's table; those that name keys; those that clients send most
  draw(NAME)                 a request with random arguments
  transaction(REQUESTS)      these requests in a transaction, or with transactions between them
  greeting, probes           the first requests of a step, and the last ones, which show who the client is by then
  last_request               ends a conversation
  wide(VALUE, KEYS)          lists of requests; each list changes all keys alike and at once
  large(KEY, TIMES)          lists of requests; each list reads the key so many times
  log_in(SOCKET, LOGIN), bytes(REQUEST, LOGIN, NUMBER)
  take(\BYTES, REQUEST, NUMBER)    removes one answer; undef if it is not complete; dies if it is none
  outcomes, replay           only where an answer may come later than its request: see Redis.pm

=head1 A REQUEST

  name, text            the command, and the request for people
  keys, writes          the keys that it names; whether it may change keys
  needs                 monitor, backup or admin
  compare               "access": the answer describes the node, so only a refusal is compared
  unordered, has_cursor the answer is a set; it begins with a cursor
  tolerance             by how much a number in the answer may differ
  closes, once          the server closes the connection after it; it must not be repeated
  no_mistakes           it is never sent with a word missing
  before_login          a client may send it without a login
  logs_in               the client may be another user afterwards
  any_node              the node that gets it may answer it or name another one
  whole_shard           it is about all keys of the shard that gets it
  range                 it names a range of keys, and is not passed on to another shard
  acts_as_node          from here on, the node need not pass requests on
  not_with_shards       shards may refuse it
  stays_in_shard, asks_for_redirects    from here on, requests for another shard or node may be redirected
  own_error             a pattern for the refusals that doc/reference names and Redis does not have
  not_redis, ends_redis       Redis answers otherwise, by doc/reference; the rest of the step would differ, too

=head1 AN ANSWER

C<raw> has all its bytes, and C<text> what two servers must agree on. C<kind> is one of: ok, error, login (it is needed
or has failed), denied, elsewhere (ask another node), later (try again), unknown (a write may have been done).
It is C<partial> if it covers only a part of a range. Where such an answer ends differs between servers.

=cut

use strict;
use warnings;
use Kvd::Crossing::Binary;
use Kvd::Crossing::Etcd;
use Kvd::Crossing::Http;
use Kvd::Crossing::Redis;

# The commands of the Redis protocol are read from this site.
sub all
{
	my ($site) = @_;
	my @rows = ([ 4, Kvd::Crossing::Redis->new(2, $site) ], [ 3, Kvd::Crossing::Redis->new(3, $site) ],
		[ 2, Kvd::Crossing::Binary->new ], [ 1, Kvd::Crossing::Http->new ], [ 1, Kvd::Crossing::Etcd->new ]);
	$_->[1]{weight} = $_->[0] for @rows;
	return map { $_->[1] } @rows;
}

# What became of each request that was answered.
sub outcomes
{
	my ($wire) = @_;
	my ($protocol, $requests) = @$wire{qw(protocol sent)};
	my @answers = @{ $wire->{answers} };
	splice @answers, @$requests if @answers > @$requests;
	return $protocol->can('outcomes') ? $protocol->outcomes($requests, \@answers) : @answers;
}

# What another server must get to do the same: pairs of an index (undef: not to be compared) and a request.
sub replay
{
	my ($protocol, $requests, $outcomes, $is_left_out) = @_;
	return $protocol->replay($requests, $outcomes, $is_left_out) if $protocol->can('replay');
	return map { [ $_, $requests->[$_] ] } grep { !$is_left_out->($_) } 0 .. $#$outcomes;
}

1;
