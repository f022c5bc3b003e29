#!/usr/bin/perl
#
# lost_shards.t - two shards lose their region, and continue on their standbys (doc/recovery.md).
#
# Why so: the voters are frozen, because lost machines refuse no connection. They just do not answer.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Tls;

plan skip_all => tls_missing() if tls_missing();

my $dir = $ENV{HOME} = test_dir();
my @nodes = qw(a/n1 a/n2 a/n3 a/n4 b/n1 b/n2 b/n3);
my %address = map { $_ => '127.0.0.1:' . keep_port() } @nodes;
my %host = map { $_ => "$address{$_}/" . keep_port() } @nodes;
my @small = map { ('-c', $_) } qw(memory=256MB wal_segment_size=4MB wal_spare_segments=1 election_timeout=1500ms);
my @frozen;

sub kvctl { return run_command({ timeout => 180 }, kvd_bin('kvctl'), @_) }
sub on { my ($node, @words) = @_; return kvctl('-D', "$dir/$node", @words) }
sub must { my ($r) = @_; die "exit code $r->{code}: $r->{err}" if $r->{code} != 0; return $r->{out} }
sub insist { my (@words) = @_; my $r; poll_until(sub { ($r = ask(@words))->{code} == 0 }, 120, sub { $r->{err} }); $r }
END { local $?; kill 'CONT', @frozen; on($_, qw(stop -m immediate)) for @nodes }

sub ask
{
	my ($node, @words) = @_;
	local @ENV{qw(KVD_USER KVD_SSLROOTCERT KVD_PASSWORD_FILE)} =
		('admin', map {"$dir/a/client/$_"} qw(ca.pem admin.password));
	return kvctl('-h', $address{$node}, @words);
}

# Only the leader knows the state of a standby, and any voter may have been elected.
sub await_standby
{
	my ($shard, $name) = @_;
	my $views;
	return poll_until(sub {
		$views = join '', map { ask("$shard/$_", 'cluster')->{out} } $shard eq 'a' ? qw(n1 n2 n3) : 'n1';
		return $views =~ /^$name\tstandby\t\d+\tstreaming\t0\t0\t/m;
	}, 120, sub {"the standby $name: $views"});
}

must(kvctl(qw(setup new), "$dir/a", @host{qw(a/n1 a/n2 a/n3)}, @small));
must(kvctl(qw(setup new), "$dir/b", $host{'b/n1'}, '--shard-of', "$dir/a", @small));
must(kvctl(qw(setup add --standby), "$dir/a", $host{'a/n4'}));
must(kvctl(qw(setup add --standby), "$dir/b", @host{qw(b/n2 b/n3)}));
must(on($_, qw(setup install), "$dir/$_.bundle")) for @nodes;
await_standby(@$_) for [qw(a n4)], [qw(b n2)], [qw(b n3)];
unlike(ask('b/n1', 'doctor')->{out}, qr/stale_reads/, 'the doctor accepts the settings of a standby');
like(ask(qw(b/n1 cluster transfer n2))->{err}, qr/cluster promote n2 first/, 'a standby cannot lead');
insist(qw(a/n1 put), $_, "old $_") for qw(k z);
insist(qw(a/n1 shard add s2), $address{'b/n1'});
insist(qw(a/n1 shard move s2 --prefix z));
poll_until(sub { insist(qw(a/n1 shard moves))->{out} eq '' }, 120, 'the move');
await_standby(@$_) for [qw(a n4)], [qw(b n2)];

say_why('The region is lost.');
for my $node (qw(a/n1 a/n2 a/n3 b/n1)) {
	my ($postmaster) = slurp("$dir/$node/postmaster.pid") =~ /\A(\d+)/;
	kill 'STOP', $postmaster;
	push @frozen, $postmaster, run_command(qw(ps -A -o pid= -o ppid=))->{out} =~ /^\s*(\d+)\s+$postmaster$/mg;
}
kill 'STOP', @frozen;
my @standbys = ("s1=$address{'a/n4'}", "s2=$address{'b/n2'}");
is(on(qw(a/n4 setup promote --yes), @standbys)->{err}, '', 'voters that have just fallen silent count as lost');
like(on(qw(b/n2 restart))->{out}, qr/takes 1 of its 1 nodes: 0 can/, 'standbys are no part of a majority');
like(on(qw(b/n2 doctor --timeout 2s))->{out}, qr/recovery\.md/, 'the doctor names the page');
my $r = on(qw(b/n2 setup promote --yes));
like("$r->{code} $r->{out}$r->{err}", qr/\A2 .*add s1=HOST.*promote s2=HOST/s, 'a shard needs the new addresses');
like($r->{out}, qr/n3 is a standby, too/, 'a second standby is pointed out');
like(on(qw(b/n2 setup promote --yes s3=127.0.0.1:1), @standbys)->{err}, qr/nothing was changed/, 'an unknown shard');
must(on(qw(b/n2 setup promote --yes), @standbys));

for my $node (qw(a/n4 b/n2)) {
	is(insist($node, 'get', $_)->{out}, "old $_", "$node finds $_") for qw(k z);
}
insist(qw(b/n2 shard move s2 --prefix k));
is(insist(qw(a/n4 get k))->{out}, 'old k', 'keys move between the promoted shards');
done_testing;
