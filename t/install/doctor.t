#!/usr/bin/perl
#
# doctor.t - kvctl doctor works through TLS and a login, its commands mend, and it says what it could not ask.
#
# Why so: test_checklist.c has the bounds of each rule. Checks that depend on the test's machine are skipped here.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use File::Basename qw(dirname);
use HTTP::Tiny;
use JSON::PP qw(decode_json);
use Kvd::Preload;
use Kvd::Shards;
use Kvd::Test;
use Kvd::Tls;

plan skip_all => tls_missing() if tls_missing();
plan skip_all => 'several loopback addresses need Linux' if $^O ne 'linux';

my $dir = $ENV{HOME} = test_dir();
$ENV{PATH} = dirname(kvd_bin('kvctl')) . ":$ENV{PATH}";
my @skip = map { ('--skip', $_) } qw(disks space system);
my $parent = $$;

sub kvctl { return run_command(kvd_bin('kvctl'), @_) }
sub stop_all { kvctl(qw(stop -m immediate -D), $_) for glob "$dir/d[0-9]"; return }
END { local $?; stop_all() if $parent && $$ == $parent }

# Waits for the exit code and the findings. Returns the findings.
sub finds
{
	my ($wanted, $name, @options) = @_;
	my ($got, @found);
	my $matches = sub {
		my $r = kvctl(qw(--format json doctor), @skip, @options);
		@found = map { decode_json($_) } split /\n/, $r->{out};
		return ($got = join '; ', $r->{code}, map {"@$_{qw(severity check where)}"} @found) eq $wanted;
	};
	eval { poll_until($matches, 60) };
	is($got, $wanted, $name) or diag explain \@found;
	return @found;
}

sub mend
{
	my ($finding) = @_;
	my $line = $finding->{fix} =~ s{FOLDER}{$dir/new/machine/backups}r =~ s/NAME/app/r;
	my $r = run_command('sh', '-ec', $line);
	return is($r->{code}, 0, $line) || diag $r->{err};
}

{
	my @host = map { "127.0.0.$_:" . keep_port() } 1 .. 3;
	kvctl(qw(setup new), "$dir/prod", (map { "$_/" . keep_port() } @host), qw(-c follower_requests=auto),
		map { ('-c', $_) } qw(memory=256MB wal_segment_size=4MB wal_spare_segments=1 election_timeout=3s));
	kvctl(qw(setup install), "$dir/prod/n$_.bundle", '-D', "$dir/d$_") for 1 .. 3;
	local @ENV{qw(KVD_HOST KVD_USER KVD_SSLROOTCERT KVD_PASSWORD_FILE)} =
		($host[1], 'admin', map {"$dir/prod/client/$_"} qw(ca.pem admin.password));
	poll_until(sub { 3 == (() = kvctl('cluster')->{out} =~ /\t(?:leader|follower)\t/g) }, 120, 'three voters');
	mend(finds('1; warning backups cluster', 'a new cluster lacks only a backup'));
	kvctl('-h', $host[0], qw(config set feature_level hold));
	finds('0', 'all are mended, and one node may hold the feature level');
	is(kvctl(qw(doctor --skip votes))->{code}, 2, 'an unknown check is refused');

	spew("$dir/app", kvctl(qw(user add app =rw))->{out});
	chmod 0600, "$dir/app";
	my $as_app = sub { local @ENV{qw(KVD_USER KVD_PASSWORD_FILE)} = ('app', "$dir/app"); finds(@_) };
	mend($as_app->('4; unchecked nodes cluster', 'a missing permission'));
	$as_app->('0', 'a monitor can check everything');

	poll_until(sub { kvctl(qw(cluster transfer n1)); kvctl('cluster')->{out} =~ /^n1\t.*\bleader\t/m },
		60, 'n1 to lead');
	{
		local $ENV{KVD_HOST} = join ',', reverse @host;
		like(kvctl(qw(--format table cluster))->{out}, qr/as seen by n1/, 'of several hosts, cluster asks the leader');
		like(kvctl(qw(--format table slow))->{err}, qr/ask the leader: kvctl -h/,
			'a command about one node asks the first one');
		like(kvctl('-h', "$host[2],$host[1]", qw(--format table cluster))->{out}, qr/as seen by n3/,
			'without the leader, the first one answers');
	}
	{
		delete local $ENV{KVD_SSLROOTCERT};
		like(run_command(preload('many_addresses'), kvd_bin('kvctl'), qw(--timeout 60s put k v))->{err},
			qr/is the leader: .*only encrypted/, 'a plain client at a local follower learns that the leader wants TLS');
	}

	kvctl(qw(stop -D), "$dir/d3");
	finds('1; problem nodes cluster; unchecked nodes n3', 'a node is down');
	like(kvctl(qw(--format table doctor))->{out},
		qr/^  node n3 is down.*\n  \$ kvctl start -D DATA_DIR .*^2 nodes checked/ms, '... as people read it');
	stop_all();
}

my $shards = Kvd::Shards->new(2, redis_clients => 'plain')->start;
my ($here, $there) = $shards->nodes;
my @at = ('-p', $here->port, map { ('--skip', $_) } qw(voters backups logins tls secret settings));
my $name = $there->kvctl(qw(config get node_name))->{out} =~ s/\n//r;
$there->append_conf(audit_log => "$dir/logs/audit");
$there->kvctl(qw(config reload));
my ($audit) = finds("1; problem audit b/$name", "another shard's audit log cannot be written", @at);
like($audit->{fix}, qr/kvctl reload -D DATA_DIR/, '... and the fix needs no service');
my $url = 'http://127.0.0.1:' . $there->port . '/v1/status';
my $status = decode_json(HTTP::Tiny->new(no_proxy => '127.0.0.1')->get($url)->{content});
is($status->{warning}, $audit->{text}, '... as the console says, too');
is((grep { $_->{check} eq 'audit' } @{ $status->{findings} })[0]{fix}, $audit->{fix}, '... with the same fix');
ok(poll_until(sub { $there->log =~ /ERROR: +audit_log: cannot write/ }), '... and the log');
mkdir "$dir/logs";
finds('0', 'now it can', @at);
$there->stop;
finds('4; unchecked nodes b', 'a shard that does not answer', @at);
done_testing;
