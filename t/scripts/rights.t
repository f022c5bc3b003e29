#!/usr/bin/perl
#
# rights.t - scripts need the permission `script`, and then read and write only what their caller may.
#
# Why so: a script finds its keys while it runs, and on the leader, whichever node the user has logged in to. So the
# forbidden keys here are not named in the request, the scripts try to catch the refusal, and a follower forwards.
#
use strict;
use warnings;
use Digest::SHA qw(sha1_hex);
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;

plan skip_all => 'kvd was built without Lua' if !has_lua();
$ENV{HOME} = test_dir(); # no ~/.kvpass
my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret);
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0,
	settings => { peer_secret_file => $secret, script_timeout => '1min' })->start;
my ($leader, $follower) = ($cluster->wait_leader, $cluster->followers);
wait_for_channels($cluster->nodes);
my %grants = (boss => ['--admin'], app => [qw(app:=rw shown:=r --script)], other => ['--script'], plain => ['app:=rw']);
my %password = map { ($_ => $leader->kvctl(qw(user add), $_, @{ $grants{$_} })->{out} =~ s/\n//r) } keys %grants;
like($leader->kvctl(qw(user show app))->{out}, qr/\bscript\b/, 'kvctl shows the permission');
$cluster->wait_settled;

sub log_in
{
	my ($user, $c) = @_;
	$c //= Kvd::Redis->new($follower->port);
	$c->call('AUTH', $user, $password{$user}) eq 'OK' or die "$user cannot log in\n";
	return $c;
}
my ($boss, $app, $other, $plain) = map { log_in($_) } qw(boss app other plain);
$boss->call(qw(MSET secret hidden shown:k seen));

say_why('without the permission');
my $text = 'return redis.call("get", ARGV[1])';
my $library = "#!lua name=lib\nlocal last redis.register_function('get', function(_, args) local before = last "
	. "last = redis.call('get', args[1]) return {last, before} end)";
$boss->ask([ qw(SCRIPT LOAD), $text ], [ qw(FUNCTION LOAD), $library ]);
like($plain->call(@$_), qr/\ANOPERM .* permission script/, "@$_[ 0, 1 ]" =~ s/ return.*//r)
	for [ 'EVAL', $text, 0, 'app:k' ], [ 'EVALSHA', sha1_hex($text), 0, 'app:k' ], [ qw(SCRIPT LOAD), $text ],
	[qw(FCALL get 0 app:k)], [qw(FUNCTION LIST)];
is($plain->call(qw(SCRIPT FLUSH)), 'OK', 'SCRIPT FLUSH is accepted, as it always was');
is_deeply($app->call(qw(SCRIPT EXISTS), sha1_hex($text)), [1], '... and deletes nothing');
$app->call(qw(SCRIPT FLUSH));
is_deeply($app->call(qw(SCRIPT EXISTS), sha1_hex($text)), [0], 'with the permission script, it deletes');
$app->call(qw(SCRIPT LOAD), $text);
my $release = 'if redis.call("get",KEYS[1]) == ARGV[1]  then return redis.call("del",KEYS[1]) else return 0 end';
is_deeply([ map { value_of($_) } $plain->ask([qw(SET app:lock me)], [ qw(SCRIPT LOAD), $release ],
	[ 'EVALSHA', sha1_hex($release), qw(1 app:lock me) ]) ], [ 'OK', sha1_hex($release), 1 ], 'a lock script works');
is($plain->call(qw(KVD SCRIPTS SCRIPT LOAD), "$release  "), sha1_hex("$release  "), '... also for one shard');

say_why('with it');
is($app->call('EVALSHA', sha1_hex($text), 0, 'shown:k'), 'seen', 'a script reads what its caller may');
for my $command ('"get", "secret"', '"exists", "secret"', '"set", "secret", 1', '"del", "shown:k"', '"keys", "*"',
	'"flushall"', '"publish", "secret", 1', '"rename", "secret", "app:k"') {
	like($app->call('EVAL', "redis.call('set', 'app:first', 1) return {pcall(redis.pcall, $command)}", 0),
		qr/\ANOPERM/, "... and is refused for $command");
}
is_deeply($boss->call(qw(MGET app:first secret shown:k)), [ undef, 'hidden', 'seen' ], '... with nothing written');
is_deeply($app->call('EVAL', 'local may = redis.acl_check_cmd '
	. 'return {may("get", "shown:k"), may("set", "shown:k", 1), may("mget", "app:k", "secret"), may("save")}', 0),
	[ 1, undef, undef, undef ], 'redis.acl_check_cmd() tells that');
like($app->call(@$_), qr/\ANOPERM .* admin/, "$_->[1] of a library is for administrators")
	for [ qw(FUNCTION LOAD REPLACE), $library ], [qw(FUNCTION DELETE lib)], [qw(FUNCTION FLUSH)],
	[qw(KVD SCRIPTS FUNCTION DELETE lib)];

say_why("a library's variables do not pass from one user to the next (CVE-2025-46818)");
for my $node ($leader, $follower) {
	my $c = log_in('boss', Kvd::Redis->new($node->port));
	ok(poll_until(sub { "@{ $c->call(qw(FCALL get 0 secret)) }" eq 'hidden hidden' }, 60), 'they last for a user');
	like("@{ log_in('app', $c)->call(qw(FCALL get 0 shown:k)) }", qr/\Aseen( seen)?\z/, '... until the next login');
}
my @calls = map { ([ log_in('boss'), 'secret' ], [ log_in('app'), 'shown:k' ]) } 1 .. 15;
is(scalar(grep { "@{ $_->[0]->call(qw(FCALL get 0), $_->[1]) }" !~ /\A(hidden|seen)( \1)?\z/ } @calls), 0,
	'... nor for the next client of a process');

say_why('SCRIPT KILL');
for my $killer ([ 'the same user', log_in('app') ], [ 'an administrator', $boss ]) {
	my @refused;
	$app->send_bytes(Kvd::Redis::encoded('EVAL', 'while true do end', 0));
	poll_until(sub { push @refused, $other->call(qw(SCRIPT KILL)); $killer->[1]->call(qw(SCRIPT KILL)) eq 'OK' });
	like($app->answer, qr/killed/, "$killer->[0] ends a script");
	is(scalar(grep { !/\ANOTBUSY/ } @refused), 0, '... and another user does not');
}

is($leader->kvctl(qw(user revoke app --script))->{code}, 0, 'the permission is revoked');
like($app->call('EVALSHA', sha1_hex($text), 0, 'shown:k'), qr/\ANOPERM/, '... also for a compiled script');

$cluster->stop_node($_) for $cluster->running;
done_testing;
