#!/usr/bin/perl
#
# admin_key.t - kvctl -D changes users and shards from any node, and never hides a password that it has set.
#
# Why so: admin.key is valid only at its own node, but a change of users goes to every shard. If it stops after the
# first shard, the old password is gone. Whoever is not shown the new one is then locked out.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;

my $secret = test_dir() . '/secret';
is(run_command(kvd_bin('kvd'), '--make-secret', $secret)->{code}, 0, 'a secret');
my @nodes = map { Kvd::Test->new($_)->init(port => keep_port(), peer_secret_file => $secret)->start } qw(n1 n2);
my ($n1, $n2) = @nodes;

sub by_key { my ($node, @args) = @_; return run_command(kvd_bin('kvctl'), '-D', $node->dir, @args) }
sub logs_in { my ($node, $password) = @_; return Kvd::Redis->new($node->port)->call('AUTH', 'boss', $password) eq 'OK' }

is(by_key($n1, 'user', 'add', 'boss', '--admin')->{code}, 0, 'an administrator');
is(by_key($n1, 'auth', 'required')->{code}, 0, 'everybody has to log in');
is(by_key($n1, 'shard', 'add', 's2', '127.0.0.1:' . $n2->port)->{code}, 0, 'a second shard');
poll_until(sub { by_key($n2, 'auth')->{out} eq "required\n" }, 60, 's2 to have the users');

for my $node (@nodes) {
	my $name = $node->name;
	my $r = by_key($node, 'user', 'passwd', 'boss');
	is($r->{code}, 0, "$name: a new password") or diag $r->{err};
	chomp $r->{out};
	ok(logs_in($_, $r->{out}), '... is valid at once at ' . $_->name) for @nodes;
	like(by_key($node, 'token', 'add', 'boss')->{out}, qr/\Akvd_\w+\n\z/, "$name: a token");
	is(by_key($node, 'shard', $_)->{code}, 0, "$name: shard $_") for qw(pause resume);
}
like(by_key($n2, 'get', 'k')->{err}, qr/admin\.key is valid only at its own node/, 'a key of another shard: the cause');

is($n2->stop, 0, 'the second shard stops');
my $r = by_key($n1, '--timeout', '1s', 'user', 'passwd', 'boss');
is($r->{code}, 5, 'a change that only the first shard confirms is not reported as refused');
like($r->{err}, qr/the first shard has made the change/, '... and says so');
chomp $r->{out};
ok(logs_in($n1, $r->{out}), '... and shows the new password');
like(by_key($n1, '--timeout', '1s', 'token', 'add', 'boss')->{out}, qr/\Akvd_\w+\n\z/, '... or token');
$n2->start;
poll_until(sub { logs_in($n2, $r->{out}) }, 60, 's2 to copy the password');
is($_->stop, 0, 'stop') for @nodes;
done_testing;
