#!/usr/bin/perl
#
# revoked_at_once.t - once "revoked" is answered, nothing more is written with that right, whoever leads.
#
# Why so: a right is judged before a write enters the log, so a write may be on its way when the right goes; and a new
# leader may take writes before it has applied that a right went. So clients write all the time, by any node, while the
# right is taken away, leaders change and are killed. What the keys hold right after the answer they must hold for good.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use POSIX qw(_exit);
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Proto qw(:all);
use Kvd::Shards;

use constant { ROUNDS => $ENV{KVD_SOAK} ? 100 : 3, WRITERS => 4, REFUSALS => 5 };

seed();
$ENV{HOME} = test_dir(); # no ~/.kvpass
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, steady => 1, election => 1000)->start;

sub ctl { return run_command(kvd_bin('kvctl'), '-u', $cluster->uri . '?timeout=60s', @_) }

my $r = ctl('user', 'add', 'app');
is($r->{code}, 0, 'a user') or diag $r->{err};
chomp(my $password = $r->{out});
# The password is hashed here, once for all writers.
$cluster->by_leader(sub { $_[0]->log_in('app', $password); return { code => 0, status => 'OK' } });

for my $node ($cluster->nodes) {
	$r = run_command(kvd_bin('kvctl'), '-D', $node->dir, 'user', 'set', 'app', '--enable');
	is($r->{code}, 0, 'the key in the directory of ' . $node->name . ' is enough, whoever leads') or diag $r->{err};
	$r = run_command(kvd_bin('kvctl'), '-D', $node->dir, 'put', 'a', 'b');
	is($r->{code}, 0, '... for keys, too') or diag $r->{err};
}

# --- a new leader that has not applied the change when it is elected ------------------------------------------------
{
	is(ctl('user', 'grant', 'app', 'late=rw')->{code}, 0, 'a right');
	my $leader = $cluster->wait_leader;
	my ($next) = $cluster->followers;
	my $c = poll_until(sub { eval { $next->client(user => 'app', password => $password) } }, 60, 'the user to arrive');
	poll_until(sub { $c->get('late', read => 'local')->{status} eq 'NOT_FOUND' }, 30, 'the follower to know it');
	my $replay = Kvd::Shards::hold($next, 'replay');
	is(ctl('user', 'grant', 'app', 'late=')->{code}, 0, '... is taken away while a follower applies nothing');
	is($c->get('late', read => 'local')->{status}, 'NOT_FOUND', '... which reads its own copy by the old one');
	like($next->kvctl(qw(user show app))->{out}, qr/\Aapp\t(?!.*late=rw)/, '... but has the leader show the user');
	is(ctl('cluster', 'transfer', $next->name)->{code}, 0, '... until it leads');
	poll_until(sub { (($cluster->stats($next) || {})->{'replication.role'} // 0) == 2 }, 30, 'the new leader');
	my $write = $c->request($CMD{PUT}, put_payload('late', 1)); # it waits until the node has applied what was before
	kill 'CONT', $replay;
	is($c->answer($write, $CMD{PUT})->{status}, 'DENIED', '... where it refuses a write that it had allowed before');
}

# --- writers: each counts in a key of its own, and notes each refusal with a byte in a file ---------------------------
my @ports = map { $_->port } $cluster->nodes;
my @refused = map { test_dir() . "/refused.$_" } 1 .. WRITERS;
spew($_, '') for @refused;

sub write_for_ever
{
	my ($i) = @_;
	open my $note, '>>', $refused[ $i - 1 ] or _exit(1);
	my ($c, $n) = (undef, 0);
	while (1) {
		$c ||= eval { Kvd::Client->new(port => $ports[ rand @ports ], user => 'app', password => $password) };
		my $a = $c && eval { $c->put("app:$i", ++$n) };
		syswrite $note, '.' if $a && $a->{status} eq 'DENIED';
		undef $c if !$a || ($a->{status} ne 'OK' && $a->{status} ne 'DENIED');
		select undef, undef, undef, $a && $a->{status} eq 'OK' ? 0 : 0.005;
	}
}
my @writers;
for my $i (1 .. WRITERS) {
	my $pid = fork // die "fork: $!\n";
	if ($pid == 0) {
		srand $i;
		write_for_ever($i);
	}
	push @writers, $pid;
}
END { kill 'KILL', @writers if @writers }

sub held
{
	return join ' ', map {
		my $key = "app:$_";
		$cluster->by_leader(sub {
			my $a = $_[0]->get($key);
			return $a->{status} eq 'NOT_FOUND' ? { code => 0, status => 'OK', value => '' } : $a;
		})->{value};
	} 1 .. WRITERS;
}

for my $round (1 .. ROUNDS) {
	my $what = (qw(nothing transfer kill))[ $round % 3 ];
	my $before = held();
	is(ctl('user', 'grant', 'app', 'app:=rw')->{code}, 0, "round $round: the right is given");
	poll_until(sub { held() ne $before }, 60, 'writes');

	my $leader = $cluster->wait_leader;
	my $trouble = $what eq 'transfer' ? fork // die "fork: $!\n" : 0;
	if ($what eq 'transfer' && $trouble == 0) {
		exec kvd_bin('kvctl'), '-u', $cluster->uri, 'cluster', 'transfer' or _exit(1);
	}
	$cluster->kill9($leader) if $what eq 'kill';
	# Said again after a doubt, it promises the same.
	poll_until(sub { ctl('user', 'grant', 'app', 'app:=')->{code} == 0 }, 60, 'the right to be taken away');
	my $held = held();
	my @seen = map { -s $_ } @refused;
	poll_until(sub { !grep { (-s $refused[$_]) < $seen[$_] + REFUSALS } 0 .. WRITERS - 1 }, 60, 'refusals');
	is(held(), $held, "... and taken away ($what): nothing is written any more");
	waitpid $trouble, 0 if $trouble;
	$cluster->start_node($leader) if $what eq 'kill';
}
kill 'KILL', splice @writers;
$cluster->wait_same;
is($cluster->stop_node($_), 0, 'stop') for $cluster->nodes;
done_testing;
