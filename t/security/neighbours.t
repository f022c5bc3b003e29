#!/usr/bin/perl
#
# neighbours.t - a user of one prefix changes neither which keys of another stay together, nor what that one has cached.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret);
my ($ordered, $first, $second) =
	map { Kvd::Test->new($_)->init(port => keep_port(), peer_secret_file => $secret)->start } qw(ordered first second);

sub kvctl
{
	my ($node, @words) = @_;
	my $r = $node->kvctl(@words);
	die "kvctl @words: $r->{err}" if $r->{code} != 0;
	return $r->{out};
}

sub new_user
{
	my ($node, $name) = @_;
	my $password = kvctl($node, qw(user add), $name, "team:$name:=rw", '--script') =~ s/\n\z//r;
	my $c = Kvd::Redis->new($node->port);
	is($c->call('AUTH', $name, $password), 'OK', "$name logs in");
	return $c;
}

my ($ann, $bob) = map { new_user($ordered, $_) } qw(ann bob);
$ann->ask(map { [split] } 'EVAL return 2 x:a y:a', 'RPOPLPUSH team:ann:l x:a',
	'MULTI', 'SUNION team:ann:s y:a', 'EXEC');
is(kvctl($ordered, qw(shard pins)), '', 'forbidden keys are not joined');

$bob->call(qw(MSET team:bob:job:1 1 team:bob:queue:mail 1));
for my $initial ('a' .. 'z') {
	$ann->ask(map { [ 'MSET', "team:ann:$initial$_:x", 1, "team:ann:$initial$_:y", 1 ] } 'aa' .. 'zz');
}
is(scalar(grep {/^team:bob:job:/} split /\n/, kvctl($ordered, qw(shard pins))), 1, 'many joins displace no other user');

kvctl($first, qw(shard add s2), '127.0.0.1:' . $second->port);
kvctl($first, qw(shard move s2), Kvd::Shards::slot('{far}'));
Kvd::Shards::wait_moves($first);
$bob = new_user($first, 'bob');
$bob->call(split) for 'HELLO 3', 'CLIENT TRACKING ON BCAST';
for my $tag (qw({near} {far})) {
	kvctl($first, qw(del --yes --prefix), "team:ann:$tag");
	kvctl($first, 'put', "team:bob:$tag", 1);
	is_deeply([ $bob->lines(1) ], ["invalidate team:bob:$tag"], "$tag: a neighbour's range deletion leaves the cache");
	kvctl($first, qw(del --yes --prefix), "team:bob:$tag");
	is_deeply([ $bob->lines(1) ], ['invalidate null'], '... and one of its own keys empties it');
}
$ordered->stop;
Kvd::Shards::stop($first, $second);
done_testing;
