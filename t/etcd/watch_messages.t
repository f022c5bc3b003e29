#!/usr/bin/perl
#
# watch_messages.t - how the events of etcd's watches are divided into messages, and the bound on their keys.
#
# Why so: programs that were written for etcd read only the first event of a message, or resume after its header.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Etcd;
use Kvd::Redis;
use Kvd::Test;

$ENV{KVD_TEST_NO_PERIODIC_LOOK} = 1;
my $node = Kvd::Test->new('main')->init->start;
my $e = Kvd::Etcd->new($node->port);
my $redis = Kvd::Redis->new($node->port);

sub values_in { return join '+', map { $_->{kv}{value} // $_->{type} } @{ $_[0]{events} } }

my $first = $e->put('k/a', 'old');
$e->put('k/b', 'older');
my $current = $e->put('other', 1);
my $w = $e->watch(prefix('k/'), start_revision => $first);
cmp_ok($w->{created}{header}{revision}, '<', $first, 'who resumes after the header of `created` misses nothing');
my $past = $w->next;
is(values_in($past), 'old+older', 'the past comes in one message');
is($past->{header}{revision}, $current, '... with the current revision');

$redis->ask([qw(SET k/a 1)], [qw(MSET k/a 2 k/b 3)], [qw(SET k/a 4)]);
$w->events_until($e->put('k/end', 5));
is(join(' ', map { values_in($_) } @{ $w->{messages} }), '1 2+3 4 5', 'later revisions have a message each');

SKIP: {
	skip 'python3-etcd3 is not installed', 2 if !has_grpc();
	my $stream = Kvd::Etcd->new($node->port, grpc => 1)->stream('watch');
	my $create = sub { $stream->send({ create_request => { key => sprintf('%05d', $_[0]) x 12_000 } })->next };
	my ($n, $answer) = (0);
	$n++ while $n < 300 && !($answer = $create->($n))->{canceled};
	like("$n " . ($answer->{cancel_reason} // ''), qr/\A279 .*at most 16 MiB/, 'the keys of a connection are bounded');
	$stream->send({ cancel_request => { watch_id => 1 } })->next;
	ok(!$create->($n)->{canceled}, 'a cancelled watch gives its part back');
}

done_testing();
