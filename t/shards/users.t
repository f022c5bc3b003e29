#!/usr/bin/perl
#
# users.t - all shards know the same users, and ask for logins alike.
#
# Why so: a set whose second shard lets everybody in has no users at all. Each shard keeps them in a log of its own.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Proto qw(:all);
use Kvd::Shards;

my $secret = test_dir() . '/secret';
is(run_command(kvd_bin('kvd'), '--make-secret', $secret)->{code}, 0, 'a secret');
my ($n1, $n2) = map { Kvd::Test->new($_)->init(port => keep_port(), peer_secret_file => $secret)->start } qw(n1 n2);
is($n1->kvctl('shard', 'add', 's2', '127.0.0.1:' . $n2->port)->{code}, 0, 'two shards');

my $password = test_dir() . '/password';
spew($password, "longpassword1\n");
chmod 0600, $password;

sub users { return join ' ', map { (split /\t/)[0] } split /\n/, $_[0]->kvctl(@_[ 1 .. $#_ ], 'user', 'list')->{out} }

# What a node has itself: libkv would ask the home.
sub strangers { return $_[0]->client(forwarded => 1)->call($CMD{STATS}, '')->{status} }

is($n2->kvctl('user', 'add', $_, '--admin', '--password-file', $password)->{code}, 0, "add $_ through s2")
	for qw(ann bob);
is(users($n1), 'ann bob', 'the home has them');
is($n2->kvctl('user', 'del', 'bob')->{code}, 0, 'one is deleted');
is(strangers($n2), 'OK', 'nobody has to log in yet');
is($n1->kvctl('auth', 'required')->{code}, 0, 'everybody has to log in now');
is(strangers($n1), 'LOGIN_NEEDED', '... at the home');
poll_until(sub { strangers($n2) eq 'LOGIN_NEEDED' }, 60, 's2 to ask for logins');
pass('... and at the other shard');
for my $node ($n1, $n2) {
	my $uri = 'kv://ann:longpassword1@127.0.0.1:' . $node->port;
	for my $key (qw(k1 k2 k3)) {
		my $r = run_command(kvd_bin('kvctl'), '-u', $uri, 'put', $key, 'v');
		is($r->{code}, 0, $node->name . ": ann writes $key") or diag $r->{err};
	}
}
my $as_ann = 'kv://ann:longpassword1@127.0.0.1:' . $n1->port;
my @shards = split /\n/, run_command(kvd_bin('kvctl'), '-u', $as_ann, 'shard', '--format', 'tsv')->{out};
is_deeply([ map { (split /\t/)[2] } @shards ], [ 1, 1 ], 'kvctl shard logs in to the nodes of both');
my $backup = run_command(kvd_bin('kvctl'), '-u', $as_ann, 'backup', test_dir() . '/backup', '--secret-file', $secret);
is($backup->{code}, 0, '... and so does a backup') or diag $backup->{err};
is($_->stop, 0, 'stop') for $n1, $n2;

# A new shard has the users before it is in the map: a server without users serves everybody.
my ($n3, $n4) = map { Kvd::Test->new($_) } qw(n3 n4);
$_->init(port => $_->{client_port} = keep_port(), peer_secret_file => $secret) for $n3, $n4;
my $links = Kvd::Shards::links($n3, $n4);
$links->set('n4>n3', state => 'blocked'); # The new shard cannot fetch the users.
$_->start for $n3, $n4;
is($n3->kvctl('user', 'add', 'ann', '--admin', '--password-file', $password)->{code}, 0, 'a server has a user');
is($n3->kvctl('auth', 'required')->{code}, 0, '... and asks for logins');
$as_ann = 'kv://ann:longpassword1@127.0.0.1:' . $n3->port;
sub by_ann { return run_command(kvd_bin('kvctl'), '-u', $as_ann, @_) }
is(by_ann('shard', 'add', 's2', '127.0.0.1:' . $n4->port)->{code}, 0, 'a second shard');
is(strangers($n4), 'LOGIN_NEEDED', 's2 has been given the users');
$links->heal;
poll_until(sub { by_ann('shard', 'remove', 's1')->{code} == 0 }, 60, 's2 to have the users');
is(strangers($n4), 'LOGIN_NEEDED', 'the next home asks for logins');
is($_->stop, 0, 'stop') for $n3, $n4;

# Without a secret shards do not tell each other of users: nothing could move any more.
my ($n5, $n6, $n7) = map { Kvd::Test->new($_)->init(port => keep_port())->start } qw(n5 n6 n7);
my @ann = ('user', 'add', 'ann', '--password-file', $password);
my @s2 = ('shard', 'add', 's2', '127.0.0.1:' . $n6->port);
is($n6->kvctl(@ann)->{code}, 0, 'a server without a secret has a user');
like($n6->kvctl('shard', 'add', 's2', '127.0.0.1:' . $n5->port)->{err}, qr/peer_secret_file/, '... and gets no shard');
like($n5->kvctl(@s2)->{err}, qr/has its own login mode or users/, '... nor becomes one of a server without users');
is($n5->kvctl(qw(shard add s2), '127.0.0.1:' . $n7->port)->{code}, 0, 'one without users gets one') or diag $n5->log;
like($n5->kvctl(@ann)->{err}, qr/peer_secret_file/, '... and then no users');
is($_->stop, 0, 'stop') for $n5, $n6, $n7;
done_testing;
