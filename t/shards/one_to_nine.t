#!/usr/bin/perl
#
# one_to_nine.t - doc/shards.md, "From one machine to nine", is typed as it stands there.
#
# Why so: whoever grows does it once, with data that matters, and has nothing but this page. Each machine is a folder
# and an address of this one.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;

plan skip_all => 'only Linux has all of 127.0.0.0/8' if $^O ne 'linux';
my $net = sprintf '127.%d.%d', 2 + $$ / 250 % 250, 1 + $$ % 250;
my ($text) = slurp("$FindBin::Bin/../../doc/shards.md") =~ /^## From one machine to nine\n(.*?)^## /ms
	or die "no such chapter\n";
my @blocks = $text =~ /((?:^    .*\n)+)/mg;

# Others on this machine may use the usual ports.
my $port = $ENV{KVD_PORT} = keep_port();
$ENV{PATH} = kvd_bin('') . ":$ENV{PATH}";
$ENV{"KVD_$_->[0]"} = $_->[1]
	for [ MEMTABLE_SIZE => '32MB' ], [ METADATA_SIZE => '4MB' ], [ BLOCK_CACHE_SIZE => '8MB' ];
my $dir = test_dir();
my @machines = map {"$dir/m$_"} 1 .. 9;
my %exported = map { $_ => '' } @machines;
mkdir $_ or die "$_: $!\n" for @machines;

END {
	my $code = $?;
	run_command(kvd_bin('kvctl'), 'stop', '-D', "$_/data", '-m', 'immediate') for grep { -d "$_/data" } @machines;
	$? = $code;
}

# The commands of a block, on the machine whose node it makes, or on the first.
sub type
{
	my ($block, %instead) = @_;
	$block =~ s/\b(\Q$_\E)(?!\d)/<$instead{$_}>/g for sort keys %instead;
	$block =~ s/<(\S*?)>/$1/g;
	$block =~ s/10\.0\.0\./$net./g;
	$block =~ s/\b([78])400\b/$port + 1000 * ($1 - 7)/eg;
	my ($n) = $block =~ /node_name=n(\d)/;
	my $machine = $machines[ ($n || 1) - 1 ];
	if ($block =~ /^ *\w+ = /m) {
		open my $conf, '>>', "$machine/data/kvd.conf" or die "kvd.conf: $!\n";
		print $conf $block =~ s{/path/to/}{$machine/}r;
		close $conf;
		return;
	}
	run_command('cp', "$machines[0]/secret", "$machine/secret") if $machine ne $machines[0];
	$block =~ s/\\\n//g;
	for my $command ($block =~ /^ +(.*?)(?: +#.*)?$/mg) {
		my $r = run_command({ timeout => 120 }, 'sh', '-c', "cd $machine && $exported{$machine}$command");
		$exported{$machine} .= "$command && " if $command =~ /\Aexport /;
		is($r->{code}, 0, $command =~ s/ +/ /gr) or diag $r->{out}, $r->{err};
	}
	return;
}

sub up
{
	my ($n, $of) = @_;
	poll_until(sub {
		my $r = run_command(qw(kvctl -h), "$net.$n", qw(cluster --format tsv));
		return $of == grep {/\t(?:leader|follower)\t/} split /\n/, $r->{out};
	}, 60, "a cluster of $of at machine $n");
	return;
}

my ($join) = grep {/node_name=n2/} @blocks;
my ($first) = grep {/node_name=n4/} @blocks;
my ($shard) = grep {/shard add/} @blocks;
ok($join && $first && $shard, 'the chapter has what is repeated');
for my $block (@blocks) {
	type($block);
	if ($block eq $join) {
		type($join, n2 => 'n3', '10.0.0.2' => '10.0.0.3');
		up(1, 3);
	} elsif ($block eq $first) {
		type($join, n2 => "n$_", '10.0.0.2' => "10.0.0.$_", '10.0.0.1' => '10.0.0.4') for 5, 6;
		up(4, 3);
	}
}

sub settled
{
	poll_until(sub {
		my $r = run_command(qw(kvctl -h), "$net.1", qw(shard moves --format tsv));
		return $r->{code} == 0 && $r->{out} eq '';
	}, 60, 'the moves');
	return;
}
settled();
type($first, n4 => 'n7', '10.0.0.4' => '10.0.0.7');
type($join, n2 => "n$_", '10.0.0.2' => "10.0.0.$_", '10.0.0.1' => '10.0.0.7') for 8, 9;
up(7, 3);
type($shard, s2 => 's3', '10.0.0.4' => '10.0.0.7');
settled();
my $r = run_command(qw(kvctl -h), "$net.9", qw(shard --format tsv));
is(scalar(() = $r->{out} =~ /^s[123]\t3\t3\t/mg), 3, 'three shards of three nodes') or diag $r->{out}, $r->{err};
is(run_command(qw(kvctl -h), "$net.$_", qw(get hello))->{out}, 'world', "machine $_ has the first key") for 1, 5, 9;
done_testing;
