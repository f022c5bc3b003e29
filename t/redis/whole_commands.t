#!/usr/bin/perl
#
# whole_commands.t - a command takes effect whole or not at all, and WATCH notices every change.
#
# Why so: a refusal or a change of users must not fall between two keys of one DEL.
# A key that is absent at WATCH and at EXEC may have been there, and have been read, in between.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use POSIX ();
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;

$ENV{HOME} = test_dir(); # no ~/.kvpass
my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret);
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, settings => { peer_secret_file => $secret })
	->start;
my $leader = $cluster->wait_leader;
my ($follower) = $cluster->followers;
sub ctl { return run_command(kvd_bin('kvctl'), '-D', $leader->dir, @_) }
my $password = ctl(qw(user add app app:=rw))->{out} =~ s/\n//r;
my $other = Kvd::Redis->new($leader->port);

for my $node ($leader, $follower) {
	my $where = $node == $leader ? 'leader' : 'follower';
	my $c = Kvd::Redis->new($node->port);
	poll_until(sub { $c->call('AUTH', 'app', $password) eq 'OK' }, 60, 'the node to know the user');
	$c->call(qw(MSET app:1 a app:2 b));
	like($c->call(qw(DEL app:1 other)), qr/\ANOPERM /, "$where: DEL with a forbidden key is refused");
	like($c->call('UNLINK', 'app:1', (map {"app:x$_"} 1 .. 70_000), 'other'), qr/\ANOPERM /, '... also a long one');
	is($c->call(qw(EXISTS app:1)), 1, '... and deletes nothing');
	is($c->call('DEL', 'app:1', 'app:1', (map {"app:x$_"} 1 .. 70_000), 'app:2'), 2, 'more keys than a record holds');

	like($c->call(qw(WATCH other)), qr/\ANOPERM /, "$where: WATCH of a forbidden key") for 1, 2;
	is($c->call(qw(WATCH app:1)), 'OK', '... does not stand in the way of the next one');
	$c->call('UNWATCH');
	for my $case ([ 'nothing', ["OK"] ], [ 'a key that came and went', undef, [qw(GETDEL app:job)] ],
		[ 'the same, written to a table', undef, [qw(DEL app:job)], ['SAVE'] ]) {
		my ($what, $wanted, @ends) = @$case;
		$c->call(qw(WATCH app:job));
		$other->call(qw(SET app:job 17)) if @ends;
		$c->call(qw(GET app:job));
		$other->ask(@ends, [qw(SET app:else 1)]);
		is_deeply(value_of(($c->ask(['MULTI'], [qw(SET app:taken 17)], ['EXEC']))[-1]), $wanted,
			"$where: EXEC after $what");
	}
}

say_why('users change while keys are deleted: the log refuses what was checked before, and it is written again');
my @keys = map {"{t}$_"} 1 .. 2000;
my $pid = fork // die "fork: $!";
if (!$pid) {
	ctl('user', 'add', "u$_", '--no-password') for 1 .. 40;
	$other->call(qw(SET over 1));
	POSIX::_exit(0);
}
my ($writer, $reader) = map { Kvd::Redis->new($leader->port) } 1, 2;
my %seen;
for (my $round = 0; $round < 20_000 && !$reader->call(qw(EXISTS over)); $round++) {
	$writer->call('MSET', map { ($_, 1) } @keys);
	$writer->send_bytes(Kvd::Redis::encoded('DEL', @keys));
	$seen{ $reader->call('EXISTS', @keys) }++ for 1 .. 3;
	$seen{ value_of($writer->answer) }++;
}
waitpid $pid, 0;
is_deeply([ grep { $_ ne '0' && $_ ne '2000' } keys %seen ], [], 'nobody sees a part of a DEL');

say_why('as in Redis');
is_deeply([ map { value_of($_) } $other->ask(['MULTI'], ['SAVE'], ['DISCARD']) ],
	[ 'OK', 'ERR Command not allowed inside a transaction', 'OK' ], 'SAVE is refused in MULTI');
like($other->call('CONFIG|GET', 'x', 'y'), qr/\AERR unknown command 'CONFIG\|GET'/, 'a name with a bar is unknown');

done_testing;
