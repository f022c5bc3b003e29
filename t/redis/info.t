#!/usr/bin/perl
#
# info.t - INFO gives each user the sections that it may see.
#
# Why so: libraries send INFO when they connect, with the application's rights, and dashboards send it with the right
# monitor alone. Neither may be refused, and neither may learn more than its rights allow.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;

my $node = Kvd::Test->new('main')->init->start;
my %rights = (boss => '--admin', mon => '--monitor', app => 'app:=rw', reader => '=r');
my %as;
for my $user (sort keys %rights) {
	my $added = $node->kvctl('user', 'add', $user, $rights{$user});
	is($added->{code}, 0, "user $user");
	my ($password) = $added->{out} =~ /(\S+)/;
	$as{$user} = Kvd::Redis->new($node->port);
	is($as{$user}->call('AUTH', $user, $password), 'OK', '... logs in');
}
is($node->kvctl(qw(auth required))->{code}, 0, 'auth required');
$as{boss}->call(qw(MSET app:1 v other v));

sub sections { my ($text) = @_; return join ' ', $text =~ /^# (\w+)\r$/mg }

my %info = map { $_ => $as{$_}->call('INFO') } keys %as;
is(sections($info{mon}), 'Server Clients Memory Persistence Stats Replication CPU Modules Errorstats Cluster Keyspace',
	'a monitor gets all');
unlike($info{$_}, qr/^db0/m, "$_ gets no number of keys") for qw(mon app);
like($info{$_}, qr/^db0:keys=2,/m, "$_ does") for qw(boss reader);
is(sections($info{app}), 'Server Memory Persistence Replication Modules Cluster Keyspace',
	'any user gets some sections');
like($info{app}, qr/^redis_version:.*^maxmemory_policy:noeviction.*^loading:0.*^role:master/ms,
	'... with what libraries look for');
unlike($info{app}, qr/used_memory/, '... and without metrics');
like($as{app}->call(qw(INFO stats)), qr/\ANOPERM .* monitor/, 'a section that it names is refused');
like(Kvd::Redis->new($node->port)->call('INFO'), qr/\ANOAUTH/, 'nothing without a login');

sub lookups { return join ' ', $as{mon}->call(qw(INFO stats)) =~ /^keyspace_hits:(\d+)\r\nkeyspace_misses:(\d+)\r$/m }
is(lookups(), '0 0', 'writes are no lookups');
$as{app}->call(qw(GET app:1));
$as{app}->call(qw(GET app:2));
$as{app}->call(qw(GET other));
is(lookups(), '1 1', 'GET is a hit or a miss, unless it is refused');
$as{boss}->ask([qw(GET other)], [qw(GET no)], [qw(MGET app:1 other no)], [qw(EXISTS other no)], [qw(TTL other)]);
is(lookups(), '6 4', 'pipelines, MGET, EXISTS and TTL of other clients add to them');
$as{boss}->ask([qw(HSET h f v)], [qw(HSET h g v)], [qw(RPUSH l a)], [qw(LPOP l)], [qw(LPOP l)], [qw(ZADD z 1 a)]);
is(lookups(), '6 4', 'changes of collections do not');
$as{boss}->ask([qw(HGET h f)], [qw(LLEN l)]);
is(lookups(), '7 5', '... but their reads do');

is($node->stop, 0, 'stop');
done_testing;
