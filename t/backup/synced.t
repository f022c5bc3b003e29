#!/usr/bin/perl
#
# synced.t - when a tool exits with 0, each file that it has kept is synced, and so is the file's name.
#
# Why so: the page cache hides a missing sync from every test that only reads the files again.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Etcd;
use Kvd::Syncs;
use Kvd::Test;
use Kvd::Tls;
use MIME::Base64;

my $dir = $ENV{HOME} = test_dir();
my $node = Kvd::Test->new('main')->init->start;
my ($kvd, $kvctl) = map { kvd_bin($_) } qw(kvd kvctl);
my @at_node = ($kvctl, '-p', $node->port);

sub syncs
{
	my ($what, $path, @command) = @_;
	my $r = run_command(noting_syncs(), @command);
	die "$what exits with $r->{code}: $r->{err}" if $r->{code} != 0;
	return is(join("\n", unsynced($path)), '', "$what syncs what it keeps");
}

sub put
{
	my ($key, $value) = @_;
	return $node->client->put($key, $value)->{status} eq 'OK' || die "cannot write $key\n";
}

sub add_table_and_log
{
	my ($name) = @_;
	put("$name/large", 'v' x 200_000);
	$node->kvctl('checkpoint')->{code} == 0 or die "cannot make a table\n";
	return put("$name/logged", 'v');
}

my $backups = "$dir/new/parents/backups";
for my $which (qw(first second)) {
	add_table_and_log($which);
	syncs("a $which backup", "$dir/new", @at_node, 'backup', $backups);
}
for my $which (qw(new continued)) {
	put($which, 'v');
	syncs("a $which archive", $backups, @at_node, 'archive', $backups, '--once');
}
syncs('a restore', "$dir/restored", $kvd, '-D', "$dir/restored", '--restore', $backups);

my ($snapshot, $bytes) = (Kvd::Etcd->new($node->port)->stream('maintenance/snapshot', {}), '');
until (defined((my $part = $snapshot->next)->{code})) {
	$bytes .= decode_base64($part->{blob} // '');
}
spew("$dir/snapshot", $bytes);
syncs("a snapshot's restore", "$dir/unpacked", $kvd, '-D', "$dir/unpacked", '--restore', "$dir/snapshot");

syncs("a $_ dump", "$dir/all.json", @at_node, 'dump', "$dir/all.json") for qw(first second);
syncs('an export', "$dir/dump.rdb", @at_node, 'export', "$dir/dump.rdb");
syncs('--make-secret', "$dir/secret", $kvd, '--make-secret', "$dir/secret");
syncs('--init-only', "$dir/empty", $kvd, '-D', "$dir/empty", '--init-only');

SKIP: {
	skip tls_missing(), 3 if tls_missing();
	my @hosts = map { '127.0.0.1:' . keep_port() . '/' . keep_port() } 1, 2;
	syncs('setup new', "$dir/cluster", $kvctl, qw(setup new), "$dir/cluster", $hosts[0]);
	syncs('setup add', "$dir/cluster", $kvctl, qw(setup add), "$dir/cluster", $hosts[1]);
	syncs('setup install', "$dir/n1", $kvctl, '-D', "$dir/n1", qw(setup install --no-start), "$dir/cluster/n1.bundle");
}
done_testing;
