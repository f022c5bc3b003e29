#!/usr/bin/perl
#
# lost_region.t - a standby from its first command to the move back (doc/recovery.md), with TLS and logins.
#
# Why so: the voters die while a client writes, and the standby restarts afterwards. So it has only its disk, and no
# leader tells it that it is complete. One old voter was merely frozen, so the fence meets a running node, too.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use POSIX ();
use Kvd::Http;
use Kvd::Redis;
use Kvd::Test;
use Kvd::Tls;

plan skip_all => tls_missing() if tls_missing();

my $dir = $ENV{HOME} = test_dir();
my @port = map { keep_port() } 0 .. 4;
my @host = map { "127.0.0.1:$_/" . keep_port() } @port;
my ($parent, @frozen) = $$;
$SIG{PIPE} = 'IGNORE';

sub kvctl { return run_command({ timeout => 180 }, kvd_bin('kvctl'), @_) }
sub at { my ($n, @words) = @_; return kvctl('-D', "$dir/d$n", @words) }
sub must { my ($r) = @_; die "exit code $r->{code}: $r->{err}" if $r->{code} != 0; return $r->{out} }
sub install { my ($n, @more) = @_; return must(at($n, qw(setup install), "$dir/prod/n$n.bundle", @more)) }
sub insist { my (@words) = @_; my $r; poll_until(sub { ($r = at(@words))->{code} == 0 }, 120, sub { $r->{err} }); $r }
END { local $?; kill 'CONT', @frozen; $$ == $parent and at($_, qw(stop -m immediate)) for $parent ? 1 .. 4 : () }

sub redis
{
	my $c = Kvd::Redis->new($port[ $_[0] ]);
	my $answer = $c->call(qw(AUTH admin), slurp("$dir/prod/client/admin.password") =~ s/\n//r);
	return $answer eq 'OK' ? $c : die "$answer\n";
}

sub wait_for_roles
{
	my ($n, $wanted) = @_;
	my $roles;
	my $look = sub { $roles = join ' ', sort(at($n, 'cluster')->{out} =~ /^n\d\t(\w+)\t\d+\t(?:up|streaming)\t/mg) };
	return poll_until(sub { $look->() eq $wanted }, 120, sub {"$wanted, not $roles"});
}

sub members_of_etcd
{
	return Kvd::Http->new($port[ $_[0] ])->ask(POST => '/v3/cluster/member/list', body => '{}')->{body};
}

sub freeze
{
	my ($postmaster) = slurp("$dir/d$_[0]/postmaster.pid") =~ /\A(\d+)/;
	kill 'STOP', $postmaster;
	my @children = run_command(qw(ps -A -o pid= -o ppid=))->{out} =~ /^\s*(\d+)\s+$postmaster$/mg;
	kill 'STOP', @children;
	return ($postmaster, @children);
}

# Writes at node $n while $event happens. Returns the keys that had so many further copies.
sub keys_written_during
{
	my ($n, $copies, $event) = @_;
	my $file = "$dir/written$copies";
	my $await_more = sub { my $size = -s $file; poll_until(sub { -s $file > $size + 50 }, 120, 'writes') };
	spew($file, "\n");
	my $writer = fork // die "cannot fork: $!\n";
	if (!$writer) {
		Kvd::Test::die_with_parent($parent);
		open my $out, '>>', $file or POSIX::_exit(1);
		eval {
			my $c = redis($n);
			for my $key (map {"k$copies.$_"} 1 .. 100_000) {
				my $answers = join ' ', map { value_of($_) } $c->ask([ 'SET', $key, 1 ], [ 'WAIT', $copies, 5000 ]);
				syswrite $out, "$key\n" if $answers =~ /\AOK (\d)\z/ && $1 >= $copies;
			}
		};
		POSIX::_exit(0);
	}
	$await_more->();
	$event->($await_more);
	kill 'KILL', $writer;
	waitpid $writer, 0;
	return split ' ', slurp($file);
}

must(kvctl(qw(setup new), "$dir/prod", @host[ 1 .. 3 ],
	map { ('-c', $_) } qw(memory=256MB wal_segment_size=4MB wal_spare_segments=1 election_timeout=2s)));
is(kvctl(qw(setup add --standby), "$dir/prod", $host[4])->{err}, '', 'a standby makes no even number of voters');
install($_) for 1 .. 3;
like(install(4), qr/as a standby/, 'it joins');
wait_for_roles(1, 'follower follower leader standby');
my $c = poll_until(sub { eval { redis(4) } }, 120, 'a login');
is(join(' ', map { $c->call(split) } 'SET k v', 'GET k', 'WAIT 3 60000'), 'OK v 3', 'it serves, and WAIT counts it');
insist(1, qw(cluster transfer n1));
my $listed = join ' ', redis(1)->ask(['ROLE'], [qw(INFO replication)], [qw(SENTINEL REPLICAS mymaster)]),
	members_of_etcd(1);
is(join(' ', map { scalar(() = $listed =~ /\b$port[$_]\b/g) > 3 ? $_ : $listed =~ /\b$port[$_]\b/ ? '?' : () } 2 .. 4),
	'2 3', 'the clients of a voter are not told of it');
must(at(4, 'backup', "$dir/backups"));
my ($id) = slurp(glob "$dir/backups/backups/*/BACKUP") =~ /^node\t(\d+)/m;
like(members_of_etcd(4), qr/"$id","name":"n4"/, 'a backup on its machine is copied from it');
my $r = at(4, qw(setup promote --yes));
like("$r->{code} $r->{err}", qr/\A4 .*still leads/, 'a promotion is refused while a leader answers');
like(at(2, qw(setup promote --yes))->{err}, qr/no standby/, '... and on a voter');

must(at($_, 'stop')) for 3, 4;
insist(1, qw(put k w));
ok(poll_until(sub { at(1, 'doctor')->{out} =~ /standby n4 is \d+ s behind/ }, 120, 'a finding'),
	'two voters commit without it, and the doctor tells its lag');
must(at($_, 'start')) for 4, 3;

say_why('The region is lost.');
my @confirmed = keys_written_during(1, 3, sub { kill 'KILL', freeze(1), freeze(2); @frozen = freeze(3) });
must(at(4, 'restart'));
is(redis(4)->call(qw(GET k)), 'w', 'the standby takes logins and reads, also after a restart');
$r = at(4, qw(setup promote));
like("$r->{code} $r->{out}$r->{err}", qr/\A2 .* is \d+ s old.*nothing was changed/s, 'promote tells the age, and asks');
note must(at(4, qw(setup promote --yes)));
is(redis(4)->call('EXISTS', @confirmed), scalar @confirmed, 'each write that WAIT has confirmed is there');
is(redis(4)->call(qw(SET k new)), 'OK', 'it takes writes');

say_why('The old voters come back.');
kill 'CONT', splice @frozen;
ok(poll_until(sub { -e "$dir/d3/kvd.fenced" && !-e "$dir/d3/postmaster.pid" }, 120, 'n3 to stop'),
	'one that runs stops');
like(at(1, 'start')->{err}, qr/fenced, because the standby n4 was promoted/, 'one that starts does not serve');
must(at(4, 'stop'));
must(at(2, 'start'));
ok(poll_until(sub { at(1, 'start')->{err} =~ /fenced/ && -e "$dir/d2/kvd.fenced" }, 120, 'the notice at n2'),
	'a fenced node tells one that cannot reach the standby');
poll_until(sub { !-e "$dir/d2/postmaster.pid" }, 120, 'n2 to stop');
must(at(4, 'start'));
rename "$dir/d$_/kvd.fenced", "$dir/d$_/kvd.unfenced" and must(at($_, 'start')) for 1, 2;
like(insist(1, qw(get k))->{out}, qr/\Aw$/, 'without the fence, they have their data');
must(at($_, 'stop')) for 1, 2;
insist(4, qw(put k newer));
like(at(1, qw(setup install), "$dir/prod/n1.bundle")->{err}, qr/former member.*move the directory away/,
	'an installation refuses a directory of the old cluster');
ok(!-e "$dir/d1/postmaster.pid", '... and does not start it');

say_why('The move back. The three start at the same time, and must not found a cluster.');
rename "$dir/d$_", "$dir/old$_" and install($_, '--no-start') and must(at($_, 'start')) for 1 .. 3;
my @written = keys_written_during(4, 0, sub {
	install($_) for 1 .. 3;
	wait_for_roles(4, 'follower follower follower leader');
	insist(4, qw(cluster transfer n1));
	$_[0]->();
	insist(1, qw(cluster demote n4));
	$_[0]->();
});
ok(wait_for_roles(1, 'follower follower leader standby'), 'n4 is a standby again');
is(redis(1)->call('EXISTS', @confirmed, @written), @confirmed + @written, '... and no write is lost');
insist(1, qw(cluster promote n4));
ok(wait_for_roles(1, 'follower follower follower leader'), 'cluster promote makes it a voter');
done_testing;
