#!/usr/bin/perl
#
# pipelines.t - short writes of collections in a pipeline share a transaction, and each still gets its own answer.
#
# Why so: clients count answers. If a shared transaction is refused or in doubt, one answer too few would shift all
# later ones. random.t compares the answers and events of pipelines that succeed.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;

use constant PUSHES => 200;

$ENV{HOME} = test_dir(); # kvctl must not find a ~/.kvpass

sub said { my ($c, @requests) = @_; return join ' ', map { /\A[:+-]?(\w*)/ } $c->ask(map { [split] } @requests) }

my $node = Kvd::Test->new('node')->init->start;
my $c = Kvd::Redis->new($node->port);
sub transactions { return $node->client->stats('transaction')->{'transaction.run'} // die "no metric\n" }

my $before = transactions();
is(said($c, map {"RPUSH q $_"} 1 .. PUSHES), join(' ', 1 .. PUSHES), 'each push is told its own length');
cmp_ok(transactions() - $before, '<=', PUSHES / 10, '... and they share transactions');
like($c->call(qw(INFO commandstats)), qr/^cmdstat_rpush:calls=${\ PUSHES }\b/m, '... but each one is counted');

is(said($c, 'SADD s a', 'SADD q a', 'ZADD z x m', 'SADD s', 'SADD s a b', 'SCARD s', 'HSET h f v', 'SREM s a b'),
	'1 WRONGTYPE ERR ERR 1 2 1 2', 'an error is the answer of one command');

my $partial = Kvd::Redis::encoded(qw(RPUSH p c));
$c->send_bytes(join '', (map { Kvd::Redis::encoded(qw(RPUSH p), $_) } qw(a b)), substr $partial, 0, -3);
is($c->answer . $c->answer, ":1\r\n:2\r\n", 'an incomplete request holds nothing back');
$c->send_bytes(substr($partial, -3) . "RPUSH p d\r\n");
is($c->answer . $c->answer, ":3\r\n:4\r\n", '... and runs when its end has come');

# With many clients at once, a backend finds the outcome of EXPIRE before the log does, and writes the key again.
my @busy = map { Kvd::Redis->new($node->port) } 1 .. 8;
my %answers;
for my $round (1 .. 100) {
	for my $request ('HSET @ f 1', 'EXPIRE @ 9000', 'HINCRBY @ f 1') {
		$busy[$_]->send_bytes($request =~ s/@/limit:$round:$_/r . "\r\n") for 0 .. $#busy;
		$answers{ "$request " . $_->answer }++ for @busy;
	}
}
is_deeply(\%answers, { map { ("$_\r\n" => 800) } 'HSET @ f 1 :1', 'EXPIRE @ 9000 :1', 'HINCRBY @ f 1 :2' },
	'on a busy node, a hash that gets a deadline is still a hash') or diag explain \%answers;

my $app = Kvd::Redis->new($node->port);
$app->call('AUTH', 'app', $node->kvctl(qw(user add app own=rw))->{out} =~ s/\n\z//r);
is(said($app, 'RPUSH own a', 'RPUSH own b', 'RPUSH q c', 'RPUSH own d'), '1 2 NOPERM 3',
	'a missing permission refuses only its command');
is($node->stop, 0, 'the node stops');

my $cluster = Kvd::Cluster->new(nodes => 2, election => 500, proxy => 0)->start;
$c = Kvd::Redis->new($cluster->wait_leader->port);
poll_until(sub { said($c, 'RPUSH q first') eq '1' }, 60, 'the first push');
$cluster->kill9($cluster->followers);
my @answers = $c->ask((map { [ qw(RPUSH q), $_ ] } 1 .. 5), ['PING']);
is(pop @answers, "+PONG\r\n", 'without a majority, the answers keep their places');
is(scalar(grep {/\A-/} @answers), 5, '... and no push is acknowledged') or diag(@answers);

done_testing;
