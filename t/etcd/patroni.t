#!/usr/bin/perl
#
# patroni.t - a pair of PostgreSQL servers under Patroni fails over.
#
# Why so: Patroni uses only the JSON gateway, follows the URLs of MemberList, and logs in after it has asked for those.
# Its leader is killed, so only the end of its lease lets the other one take over.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use File::Temp;
use JSON::PP;
use Kvd::Etcd;
use Kvd::Test;

my ($bin) = reverse map {s{/initdb\z}{}r} glob '/usr/lib/postgresql/*/bin/initdb';
plan skip_all => 'Patroni or PostgreSQL is not installed' if !program_path('patroni') || !$bin;
$ENV{HOME} = test_dir(); # no ~/.kvpass

# PostgreSQL refuses to run as root, and another user may not reach the build directory.
my $dir = File::Temp->newdir('kvd-patroni-XXXXXX', TMPDIR => 1);
my @as_user;
if ($> == 0) {
	my ($uid, $gid) = (getpwnam 'nobody')[ 2, 3 ];
	chown $uid, $gid, $dir;
	@as_user = ('setpriv', "--reuid=$uid", "--regid=$gid", '--clear-groups', '--pdeathsig=KILL', 'env', '-C', "$dir",
		"HOME=$dir");
}

my $port = keep_port();
my $node = Kvd::Test->new('main')->init(etcd_port => $port)->start;
chomp(my $password = run_command(kvd_bin('kvctl'), '-D', $node->dir, qw(user add patroni /service/=rw))->{out});
is(run_command(kvd_bin('kvctl'), '-D', $node->dir, @$_)->{code}, 0, "@$_")
	for [qw(user add boss --admin)], [qw(auth required)];
my $e = Kvd::Etcd->new($port);
$e->{token} = $e->must('auth/authenticate', { name => 'patroni', password => $password })->{token};
my %member;

sub start_member
{
	my ($name) = @_;
	my ($api, $postgres) = map { '127.0.0.1:' . keep_port() } 1, 2;
	spew("$dir/$name.yml", encode_json({
		scope => 'pair', name => $name, watchdog => { mode => 'off' },
		restapi => { listen => $api, connect_address => $api },
		etcd3 => { hosts => "127.0.0.1:$port", username => 'patroni', password => $password },
		bootstrap => { dcs => { ttl => 20, loop_wait => 1, retry_timeout => 9 },
			initdb => [ 'no-sync', { auth => 'trust' } ] },
		postgresql => { listen => $postgres, connect_address => $postgres, data_dir => "$dir/$name", bin_dir => $bin,
			pgpass => "$dir/$name.pgpass",
			authentication => { map { ($_ => { username => 'postgres' }) } qw(superuser replication) },
			parameters => { unix_socket_directories => "$dir", fsync => 'off', shared_buffers => '8MB' } } }));
	chmod 0644, "$dir/$name.yml";
	my $log = test_dir() . "/$name.log";
	$member{$name} = { address => $postgres, pid => start_command({ out => $log, err => $log }, @as_user, 'patroni',
		"$dir/$name.yml") };
	return;
}

sub kill_member
{
	my ($name) = @_;
	my $pid = (delete $member{$name})->{pid};
	kill 'KILL', $pid;
	waitpid $pid, 0;
	run_command(@as_user, "$bin/pg_ctl", '-D', "$dir/$name", qw(stop -m immediate));
	return;
}
END { local $?; kill_member($_) for keys %member }

sub sql
{
	return run_command("$bin/psql", '-XqAt', "postgresql://postgres\@$member{ $_[0] }{address}/postgres", '-c', $_[1]);
}

sub leader { return ($e->get('/service/pair/leader') // {})->{value} // '' }
sub eventually { my ($what, $code) = @_; return ok(poll_until($code, 180, $what), $what) }
sub answers { my ($name, $query, $wanted) = @_; return sub { sleep 1; sql($name, $query)->{out} eq "$wanted\n" } }

start_member('one');
eventually('the first member leads', sub { leader() eq 'one' });
eventually('... and takes writes', answers('one', 'create table t as select 7 as n; table t', 7));
start_member('two');
eventually('the second one follows', answers('two', 'select n, pg_is_in_recovery() from t', '7|t'));
is(leader(), 'one', '... and leaves the lead alone');
kill_member('one');
eventually("it leads when the first one's lease has ended", sub { leader() eq 'two' });
eventually('... and takes writes', answers('two', 'insert into t values (8); select sum(n) from t', 15));
unlike(slurp(test_dir() . '/two.log'), qr/etcd.*(?:error|fail)|(?:error|fail).*etcd/i,
	'Patroni has had no trouble with its store');
kill_member('two');
is($node->stop, 0, 'the node stops');
done_testing;
