#!/usr/bin/perl
#
# least_rights.t - each command of kvctl, and kvbench, works with the least right that doc/users.md names for it.
#
# Why so: a tool often asks the server for more than its task, such as the status of the cluster. An administrator never
# notices that. So each command runs as the weakest user who should be allowed, and has to succeed without a warning; as
# a user with less it has to be refused. The suites in t/backup do the same for backup, archive and restore.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Rdb qw(rdb_file);
use Kvd::Shards;

delete @ENV{ grep {/^KVD_(?:USER|PASSWORD)/} keys %ENV };
$ENV{HOME} = test_dir(); # no ~/.kvpass
my $secret = test_dir() . '/secret';
is(run_command(kvd_bin('kvd'), '--make-secret', $secret)->{code}, 0, 'a secret for the nodes');

my %rights = (none => [], r => ['app:=r'], w => ['app:=w'], rw => ['app:=rw'], all_r => ['=r'], all_w => ['=w'],
	all_rw => ['=rw'], monitor => ['--monitor'], most => [qw(=rw --monitor --backup)], admin => ['--admin'],
	locks => ['lock:{app-=rw']);
my %weaker = (none => [], r => ['w'], w => ['r'], rw => [qw(r w)], all_r => ['rw'], all_w => ['rw'],
	all_rw => ['all_r'], monitor => ['all_rw'], admin => ['most'], locks => ['rw']);

my $all_three = qr/\A(?=.*one)(?=.*two)(?=.*three)/s; # hashed keys come in any order

# The least right, the command, what it prints, and what it reads. In this order each finds the keys that it needs.
my @commands = (
	[ w => 'put app:1 one', qr/\A\d+$/ ],
	[ w => 'put app:2 two --ttl 1h', qr/\A\d+$/ ],
	[ rw => 'put app:3 three --if-absent', qr/\A\d+$/ ],
	[ r => 'get app:1', qr/\Aone\z/ ],
	[ r => 'get app:2 --with-version', qr/two/ ],
	[ rw => 'persist app:2', qr/\A\d+$/ ],
	[ rw => 'expire app:2 1h', qr/\A\d+$/ ],
	[ r => 'ttl app:2', qr/\A\d+$/ ],
	[ r => 'mget app:1 app:2 app:3', $all_three ],
	[ r => 'scan app:', $all_three ],
	[ r => 'scan app: --reverse --keys --limit 2', qr/\A(?:app:\d\n){2}\z/ ],
	[ r => 'count app:', qr/\A3$/ ],
	[ r => 'count app: --estimate', qr/\d/ ],
	[ r => 'size app:', qr/\d/ ],
	[ none => 'usage', qr/\Atotal\t\t0\t0\t\n\z/ ],
	[ r => 'dump --json --prefix app: -q', $all_three ],
	[ all_r => 'dump --json -q', $all_three ],
	[ all_r => 'size', qr/\d/ ],
	[ r => 'history app:1', qr/\tput\t.*one/ ],
	[ r => 'watch app:1 --initial --count 1', qr/\tput\tapp:1\tone/ ],
	[ w => 'lease grant 1min', qr/\A\w+$/ ],
	[ none => 'lease list', qr/\A\z/ ],
	[ locks => 'lock app-job echo held', qr/\Aheld$/ ],
	[ admin => 'history --compact now', qr/./ ],
	[ rw => 'incr app:n 5', qr/\A5$/ ],
	[ rw => 'cas app:1 one uno', qr/\A\d+$/ ],
	[ rw => '', qr/^6$/m, "begin\nincr app:n\ncommit\n" ],
	[ r => '', qr/uno/, "begin\nget app:1\ncommit\n" ],
	[ w => '', qr/^0$/m, "begin\nput app:t x\ncommit\n" ],
	[ r => '', qr/uno/, "begin\nget app:1\nrollback\n" ],
	[ w => 'load -q', qr/\A\d*\s*\z/, "app:l1\ta\napp:l2\tb\napp:l3\tc\n" ],
	[ rw => 'redis RPUSH app:q a b', qr/\A2$/ ],
	[ r => 'redis LLEN app:q', qr/\A2$/ ],
	[ r => '--format tsv get app:q', qr/\Aa\nb$/ ],
	[ r => 'verify app:q', qr/\A0$/ ],
	[ r => 'dump --json --prefix app:q', qr/"elements":\["a","b"\]/ ],
	[ rw => 'load --json -q', qr/\A\z/, '{"key":"app:q","type":"set","elements":["a"]}' ],
	[ w => 'import -', qr/\A1$/, rdb_file('REDIS0010', "\0\5app:q\1v") ],
	[ rw => 'import -', qr/\A1$/, rdb_file('REDIS0010', "\1\5app:q\1\1v") ],
	[ r => 'export - --prefix app: -q', qr/\AREDIS.*app:q/s ],
	[ rw => 'del app:q', qr/\A1$/ ],
	[ rw => 'del app:2', qr/\A1$/ ],
	[ rw => 'delete app:3 app:n', qr/\A2$/ ],
	[ rw => 'del --prefix app:l --count', qr/\A3$/ ],
	[ w => 'del --prefix app:{tag}', qr/\d/ ],
	[ none => 'ping', qr/\d/ ],
	[ none => 'auth', qr/\Arequired$/ ],
	[ none => 'user show', qr/\Anone\t/ ],
	[ none => 'help put', qr/usage/ ],
	[ none => 'clients', qr/\tnone\t/ ],
	[ none => 'top --once', qr/\bnone\b/ ],
	[ none => 'hotkeys', qr/\A\z/ ],
	[ monitor => 'slow', qr/\A/ ],
	[ monitor => 'stats', qr/process\.backends/ ],
	[ monitor => 'disk', qr/other_programs/ ],
	[ monitor => 'config', qr/max_connections/ ],
	[ monitor => 'config get max_connections', qr/\A16384$/ ],
	[ monitor => 'cluster', qr/leader/ ],
	[ monitor => 'cluster check', qr/./ ],
	[ admin => 'config set client_timeout 1min', qr/./ ],
	[ admin => 'config reset client_timeout', qr/./ ],
	[ admin => 'config reload', qr/\A/ ],
	[ admin => 'limit set other: --quota 1MB', qr/\A/ ],
	[ monitor => 'limit', qr/\A/ ],
	[ admin => 'limit remove other:', qr/\A/ ],
	[ admin => 'checkpoint', qr/\d/ ],
	[ admin => 'user list', qr/^monitor\t/m ],
	[ admin => 'user add another', qr/\A\S{24}$/ ],
	[ admin => 'token add another -q', qr/\Akvd_/ ],
	[ admin => 'token list', qr/\tanother\t/ ],
	[ admin => 'user del another', qr/another/ ],
	[ admin => 'auth required', qr/required/ ],
);
my @with_followers = ([ w => 'del --prefix app:', qr/\d/ ], [ admin => 'cluster transfer --dry-run', qr/./ ]);
my @with_shards = (
	[ rw => 'del --prefix app:', qr/\d/ ],
	[ none => 'shard', qr/^a\t1\t1\t.*^b\t1\t1\t/ms ],
	[ monitor => 'shard moves', qr/\A/ ],
	[ admin => 'shard move a 16000 --dry-run', qr/./ ],
	[ admin => 'shard pause', qr/./ ],
);
my @bench = ([ all_w => 'fillseq' ], [ all_r => 'readrandom' ], [ all_r => 'seekrandom' ], [ all_rw => 'f' ]);

# These need no login, or are tested with the backups, in doctor.t and in journal.t.
my @elsewhere = qw(start stop restart reload status setup backup archive restore doctor trial journal);
my %tested = map { $_ => 1 } @elsewhere,
	map { ($_->[1] || $_->[3]) =~ /^(\w+)/mg } @commands, @with_followers, @with_shards;
is(join(' ', grep { !$tested{$_} } run_command(kvd_bin('kvctl'), 'help')->{out} =~ /^  ([a-z]+)  /mg), '',
	'each command of kvctl has a case');

my %password;

sub run_as
{
	my ($user, $stdin, $program, @args) = @_;
	local @ENV{qw(KVD_USER KVD_PASSWORD)} = ($user, $password{$user});
	return run_command({ stdin => $stdin }, kvd_bin($program), @args);
}

sub make_users
{
	my ($home, @others) = @_;
	my $admin = sub {
		my $r = run_command(kvd_bin('kvctl'), '-D', $home->dir, '--timeout', '60s', @_);
		die "kvctl @_: $r->{err}" if $r->{code} != 0;
		return $r->{out} =~ s/\n//r;
	};
	$password{$_} = $admin->('user', 'add', $_, @{ $rights{$_} }) for sort keys %rights;
	$admin->(qw(auth required));
	for my $node (@others) {
		poll_until(sub { $node->client->get('k', read => 'local')->{status} eq 'LOGIN_NEEDED' }, 60, 'logins');
	}
	return;
}

# scan and count go on with the part that may be read, and warn of that. Here that part is empty.
sub is_refused
{
	my ($command, $r) = @_;
	return $r->{code} == 4 || $command =~ /\A(?:scan|count)/ && $r->{out} =~ /\A0?\s*\z/ && $r->{err} ne '';
}

sub check_commands
{
	my ($where, $node, @cases) = @_;
	for my $case (@cases) {
		my ($least, $command, $prints, $stdin) = @$case;
		my @run = ($stdin, 'kvctl', '-p', $node->port, '--timeout', '60s', split ' ', $command);
		my @allowed = grep { !is_refused($command, run_as($_, @run)) } @{ $weaker{$least} };
		my $r = run_as($least, @run);
		my $name = $command || $stdin =~ s/\n/; /gr;
		ok($r->{code} == 0 && $r->{err} eq '' && $r->{out} =~ $prints && !@allowed, "$where: $name needs $least")
			or diag "not refused: @allowed; exit code $r->{code}: $r->{out}$r->{err}";
	}
	return;
}

my $node = Kvd::Test->new('alone')->init->start;
make_users($node);
check_commands('alone', $node, @commands);
for my $case (@bench) {
	my ($least, $workload) = @$case;
	my @run = (undef, 'kvbench', '-p', $node->port, qw(-c 2 -n 20 -r 20), $workload);
	is_deeply([ map { run_as($_, @run)->{code} } @{ $weaker{$least} }, $least ], [ 4, 0 ],
		"kvbench $workload needs $least");
}
$node->stop;

my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0,
	settings => { peer_secret_file => $secret })->start;
my $leader = $cluster->wait_leader;
my ($follower) = $cluster->followers;
make_users($leader, $follower);
check_commands('at a follower', $follower, @commands, @with_followers);
$cluster->stop_node($_) for $cluster->running;

my $shards = Kvd::Shards->new(2, peer_secret_file => $secret)->start;
make_users($shards->nodes);
# With hashed keys, only a user who may read all keys can leave out the prefix of usage.
check_commands('with shards', $shards->node('b'), (grep { $_->[1] ne 'usage' } @commands), @with_shards);
like(run_as(all_r => undef, 'kvctl', '-p', $shards->node('b')->port, 'shard')->{out}, qr/\A(?:.*\t\d+\t\d+\n){2}\z/,
	'with shards: a user who may read all keys also sees the keys and bytes of each');
$_->stop for $shards->nodes;
done_testing();
