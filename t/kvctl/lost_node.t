#!/usr/bin/perl
#
# lost_node.t - kvctl waits for a node that works, gives up a silent one, and its shell continues at another member.
#
# Why so: an endless script takes as long as script_timeout says, on any machine.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Terminal;
use Kvd::Test;

plan skip_all => 'no pseudo terminal' if !has_terminal();
my $cluster = Kvd::Cluster->new(proxy => 0)->start;
my $leader = $cluster->wait_leader;
my $port = $leader->port;
sub said { my $r = run_command(kvd_bin('kvctl'), '-p', $port, @_); return "$r->{code} $r->{out}$r->{err}" }

say_why('a node that works');
said(qw(--timeout 50s config set script_timeout 6500ms));
my @endless = ('eval', 'while true do end', 0);
like(said(qw(redis --timeout 4s), @endless), qr/\A5 .*longer --timeout/, 'a time limit applies, and is named');
like(said('redis', @endless), qr/\A4 .*script_timeout/,
	'without one, kvctl waits for more than five seconds, and a late failure has its usual exit code');
like(said(qw(redis --timeout 50s eval), 'return redis.error_reply("no")', 0), qr/\A4 /, 'so has an early one');
said(qw(--timeout 50s incr n));

say_why('a node that lives, but does not work on the call');
# The backend of an earlier kvctl may still be in the list.
sub backend_of
{
	my ($pattern) = @_;
	my @pids;
	poll_until(sub { (@pids = said(qw(redis client list)) =~ /$pattern.* pid=(\d+)/g) == 1 }, 60, $pattern);
	return $pids[0];
}
my $waiting = open_shell('-p', $port);
$waiting->($_) for '\timeout default', 'echo idle';
my $backend = backend_of('name=kvctl .*cmd=(?!client)');
kill STOP => $backend;
spew(test_dir() . '/busy', "put busy 1\n" x 2_000_000);
my $busy = start_command({ stdin => test_dir() . '/busy', out => '/dev/null' }, kvd_bin('kvctl'), '-p', $port,
	'--keep-going');
like($waiting->('info server'), qr/in time/, 'a call that the node has never read is given up, beside a busy kvctl');
kill TERM => $busy;
Kvd::Test::wait_for($busy, 60);
kill CONT => $backend;
$waiting->();
if (-r "/proc/$$/stat") {
	said(qw(--timeout 50s config set script_timeout 5min));
	my $pid = start_command({}, kvd_bin('kvctl'), '-p', $port, qw(redis eval_ro), @endless[ 1, 2 ]);
	$backend = backend_of('cmd=eval_ro');
	kill STOP => $backend;
	is(Kvd::Test::wait_for($pid, 60), 5, 'so is a call whose backend is stopped');
	kill CONT => $backend;
}

say_why("a follower's idle backend at the leader hangs");
my $far = open_shell('-p', ($cluster->followers)[0]->port);
$far->($_) for '\timeout default', 'redis incr far';
my @forwards = said(qw(redis client list)) =~ /name=forward .* pid=(\d+)/g;
ok(@forwards, 'the leader has such a backend');
kill STOP => @forwards;
select undef, undef, undef, 0.2;    # A connection that has just been used is trusted.
like(eval { $far->('redis incr far') } // '', qr/\A2\n/, 'the next call gets another one');
kill CONT => @forwards;
$far->();

my ($password) = said(qw(--timeout 50s user add app =rw)) =~ /\A0 (\S+)/;
$cluster->wait_same;
my ($shell, $subscriber, $hasty) = map { open_shell('-u', "kv://app:$password\@127.0.0.1:$port/") } 1 .. 3;
$subscriber->('\timeout 5s');
$subscriber->('subscribe news', qr/listening.*message/s);
like($hasty->('\timeout default'), qr/time limit is the default/, '\timeout takes a limit back');
$hasty->('info server');

say_why('a node that falls silent');
$cluster->stop($leader);
like($hasty->('info server'), qr/does not answer|in time/, 'a command for this node is given up');
like($subscriber->(\''), qr/subscribe: no answer from \S+ in time/, 'so is a subscription');
$cluster->wait_leader(not => [$leader]);
like($shell->('incrby n 1'), qr/\A2\n\S+:$port is gone, so the shell continues at /, 'the shell says that it moves');
$cluster->cont($leader);
$_->() for $shell, $subscriber, $hasty;

say_why('a node that dies');
$leader = $cluster->wait_leader;
$port = $leader->port;
$shell = open_shell('-p', $port);
$shell->('\db 1');
$cluster->kill9($leader);
like($shell->('incr n'), qr/\A1\n.* is gone.*:$port\[1\] via \S+> \z/s, 'a write reaches another member');
like($shell->('multi') . $shell->('incr n') . $shell->('exec'), qr/QUEUED.*\n ?2\n/s, 'so does a transaction');
$shell->('\timeout 1s');
like($shell->('config set idle_timeout 7h'), qr/\Aconfig: .*\b$port\b.*\\c/, 'a command about one node fails');
$shell->();

say_why('the key of a data directory');
$cluster->start_node($leader);
$leader = $cluster->wait_leader;
$shell = open_shell('-D', $leader->dir);
$cluster->kill9($leader);
like($shell->('incr m'), qr/\A1\n.* via /s, 'a shell with -D moves, too');
$cluster->start_node($leader);
poll_until(sub { $shell->('') !~ / via |not connected/ }, 60, 'the shell to return');
like($shell->('acl whoami'), qr/\A#local\n/, '... and returns to the node where its key is valid');
$shell->();

say_why('a cluster without a leader');
$leader = $cluster->wait_leader;
my ($last, $other) = $cluster->followers;
$cluster->kill9($_) for $leader, $other;
$port = $last->port;
like(said(qw(redis incr n)), qr/\A5 /, 'a write ends at the time limit, before the node refuses it');
like(said(qw(redis llen q)), qr/\A5 /, '... and so does a read');
done_testing;
