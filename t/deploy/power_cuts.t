#!/usr/bin/perl
#
# power_cuts.t - no acknowledged write is lost when the disks under one node, or under all three, lose their caches.
#
# Why so: here the real kernel and ext4 are between kvd and the disk. Each second cut is with wal_direct = off.
# kvd-redis-server may lose its last writes, but keeps a prefix with all that WAITAOF has confirmed.
# The control runs kvd under eatmydata, which leaves its syncs out: if that loses nothing, the cuts prove nothing.
# kvctl journal writes all the time, on a disk that is never cut. It must report a loss in the control alone.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Guest;
use Kvd::Test;
use Kvd::VolatileDisk;

use constant { CUTS => $ENV{KVD_SOAK} ? 40 : 4, WRITERS => 3 };

seed();
my @disks = map { Kvd::VolatileDisk->start("d$_") } 0 .. 2;
my @devices = qw(/dev/vdc /dev/vdd /dev/vde);
my $guest = Kvd::Guest->start(drives => [ map { $_->drive } @disks ]);
$guest->must('cp /input/bin/* /usr/bin/', map { ("mkdir /d$_", "mkfs.ext4 -q -J size=16 $devices[$_]") } 0 .. 2);

sub start_launcher
{
	my ($site) = @_;
	$guest->must("mount -o noinit_itable $devices[0] /d0", "mkdir -p /d0/$site->{name}",
		'systemd-run -q -G -u node0 -p KillSignal=KILL -E KVD_MEMORY=256MB -E KVD_WAL_SEGMENT_SIZE=4MB '
			. "kvd-redis-server --dir /d0/$site->{name} --port 7400 --appendonly yes --appendfsync everysec");
	return $guest->until('systemctl -q is-active node0 || exit 0', 'redis-cli -p 7400 PING | grep PONG') ne '';
}

# Returns whether the first node gets ready.
sub start_nodes
{
	my ($site, $cut) = @_;
	my @nodes = @{ $site->{nodes} };
	my %settings = (%Kvd::Guest::SETTINGS, wal_direct => $cut % 2 ? 'on' : 'off', election_timeout => '2s',
		@nodes > 1 ? (cluster_members => join ',', map {"n$_\@127.0.0.1:840$_"} @nodes) : ());
	my $settings = join ' ', map {"-c $_=$settings{$_}"} sort keys %settings;
	return start_launcher($site) if $site->{is_launcher};
	$guest->must(map {
		("mount -o noinit_itable $devices[$_] /d$_", "systemd-run -q -G -u node$_ -p KillSignal=KILL $site->{under} "
			. "kvd -D /d$_/$site->{name} -p 740$_ -c node_name=n$_ $settings")
	} @nodes);
	return $guest->until('systemctl -q is-active node0 || exit 0', 'curl -f localhost:7400/readyz') ne '';
}

sub stop_nodes
{
	my ($site) = @_;
	return $guest->until(map { ("systemctl stop node$_ || true", "! mountpoint -q /d$_ || umount /d$_") }
		@{ $site->{nodes} });
}

# Returns the number of acknowledged elements of each list. A writer stops counting at its first error.
sub write_until_cut
{
	my ($site, $cut) = @_;
	my @cut = @disks[ @{ $site->{nodes} } ];
	my @lists = map {"$site->{name}.$cut.$_"} 1 .. WRITERS;
	$guest->must(map {
		"(seq -f 'RPUSH $_ %g' 3000 | redis-cli -p 7400 2>&1 | sed -u '/^[0-9]/!Q') >$_ 2>/dev/null &"
	} @lists);
	$guest->until("grep -qx 50 $lists[0]");
	$guest->must('redis-cli -p 7400 WAITAOF 1 0 0') if $site->{is_launcher};
	$guest->must('kvctl checkpoint >/dev/null 2>&1 &') if !$site->{under};    # without syncs it ruins the directory
	$guest->must('sleep ' . rand 0.5);
	$_->cut for @cut;
	poll_until(sub { (grep { $_->is_dead } @cut) > @cut / 2 }, 120, 'the disks to fail');
	stop_nodes($site);
	$guest->until('! pidof redis-cli');    # it would send its remaining writes to the next server
	$_->restore_power for @cut;
	return map { ($_ => 0 + ($guest->must("tail -n 1 $_") || 0)) } @lists;
}

sub start_journal
{
	my ($site) = @_;
	my $file = "$site->{name}.journal";
	my $uri = 'kv://' . join(',', map {"127.0.0.1:740$_"} @{ $site->{nodes} }) . '/?timeout=60s';
	$guest->must('sync', "(kvctl -u $uri --format table journal --rate 50 $file & echo \$! >$file.pid; set +e; "
		. "wait \$!; echo exit code \$?) >$file.out 2>&1 &");
	return $guest->until("test \$(wc -l <$file) -gt 20");
}

# Returns what it has printed. After a loss it has ended by itself.
sub end_journal
{
	my ($site) = @_;
	my $file = "$site->{name}.journal";
	$guest->must("grep -q '^exit code' $file.out || kill \$(cat $file.pid) || true");
	my $report = $guest->until("grep -q '^exit code' $file.out", "cat $file.out");
	note $report;
	return $report;
}

# Returns how many writes were acknowledged, how many of them are lost, and the report of the journal.
sub try_cuts
{
	my (%site) = @_;
	my ($runs, $all, $lost, %acknowledged) = (start_nodes(\%site, 0), 0, 0);
	die "the first start has failed\n" if !$runs;
	start_journal(\%site);
	for my $cut (1 .. $site{cuts}) {
		%acknowledged = (%acknowledged, write_until_cut(\%site, $cut));
		$runs = start_nodes(\%site, $cut) or last;
	}
	for my $list (sort keys %acknowledged) {
		my @stored = $runs ? split /\n/, $guest->must("redis-cli -p 7400 LRANGE $list 0 -1") : ();
		$all += $acknowledged{$list};
		$lost += grep { ($stored[ $_ - 1 ] // '') ne $_ } 1 .. $acknowledged{$list};
	}
	like($guest->until('kvctl --timeout 60s cluster check | grep "3 of 3"'), qr/3 of 3/, 'the replicas agree')
		if @{ $site{nodes} } > 1;
	my $report = end_journal(\%site);
	stop_nodes(\%site);
	return ($all, $lost, $report);
}

# The first list of each cut had 50 elements before WAITAOF. That only the last second is lost, kvmodel checks.
sub try_launcher
{
	my %site = (name => 'launcher', nodes => [0], is_launcher => 1);
	start_nodes(\%site, 0) or die "the first start has failed\n";
	for my $cut (1 .. CUTS) {
		my %acknowledged = write_until_cut(\%site, $cut);
		ok(start_nodes(\%site, $cut), "kvd-redis-server starts after cut $cut") or last;
		for my $list (sort keys %acknowledged) {
			my @stored = grep {length} split /\n/, $guest->must("redis-cli -p 7400 LRANGE $list 0 -1");
			is("@stored", join(' ', 1 .. @stored), '... with the first ' . @stored . " of $acknowledged{$list} writes");
			cmp_ok(0 + @stored, '>=', 50, '... and all that WAITAOF has confirmed') if $list =~ /\.1\z/;
		}
	}
	return stop_nodes(\%site);
}

for my $nodes ([0], [ 0 .. 2 ]) {
	my ($all, $lost, $report) = try_cuts(name => 'of' . @$nodes, nodes => $nodes, cuts => CUTS, under => '');
	is($lost, 0, sprintf '%d node(s), %d cuts: none of %d writes is lost', 0 + @$nodes, CUTS, $all)
		or diag $guest->must('journalctl -n 30 -u node0');
	like($report, qr/no answer for .* and all are there.*^exit code 0/ms, '... as kvctl journal says, too');
}
try_launcher();
my ($all, $lost, $report) = try_cuts(name => 'control', nodes => [0], cuts => 1, under => 'eatmydata');
cmp_ok($lost, '>', 0, "the control loses $lost of $all");
like($report, qr/^missing: kvd:journal:.* LOST.*^exit code 1/ms, '... and kvctl journal reports a loss');
$guest->stop;
done_testing;
