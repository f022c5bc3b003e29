#!/usr/bin/perl
#
# recovery_page.t - each command in the table of doc/recovery.md runs as it is printed, and has the promised result.
#
# The clusters are those of kvctl setup, with TLS and logins. A command gets -D in place of sudo.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use File::Path qw(remove_tree);
use Kvd::Http;
use Kvd::Redis;
use Kvd::Test;
use Kvd::Tls;

plan skip_all => tls_missing() if tls_missing();

my $dir = $ENV{HOME} = test_dir();
my %commands;
for my $row (grep {/\A\|.*`/} split /\n/, slurp("$FindBin::Bin/../../doc/recovery.md") =~ s/^## A node.*//msr) {
	my (undef, $what, $type) = split /\s*\|\s*/, $row;
	$commands{ $what =~ s/\[(.*)\]\(.*\)/$1/r } = [ $type =~ /`(.*?)`/g ];
}
my @small = map { ('-c', $_) } qw(memory=256MB wal_segment_size=4MB wal_spare_segments=1 election_timeout=1500ms);
my (%address, %word, %typed, $backups);

sub kvctl { return run_command({ timeout => 180 }, kvd_bin('kvctl'), @_) }
sub must { my ($r) = @_; die "exit code $r->{code}: $r->{err}" if $r->{code} != 0; return $r->{out} }
sub on { my ($node, @words) = @_; return kvctl('-D', "$dir/$node", @words) }
sub install { must(on($_, qw(setup install), "$dir/$_.bundle")) for @_; return }
sub host { my ($node) = @_; return ($address{$node} = '127.0.0.1:' . keep_port()) . '/' . keep_port() }
sub lose { on($_, qw(stop -m immediate)) and remove_tree("$dir/$_") for @_; return }
END { local $?; on($_, qw(stop -m immediate)) for keys %address }

sub as_admin
{
	my ($node, @words) = @_;
	my $folder = $node =~ s/\d?\/.*//r;
	local @ENV{qw(KVD_USER KVD_SSLROOTCERT KVD_PASSWORD_FILE)} =
		('admin', map {"$dir/$folder/client/$_"} qw(ca.pem admin.password));
	return kvctl('-h', $address{$node}, @words);
}

sub insist
{
	my (@words) = @_;
	my $r;
	poll_until(sub { ($r = as_admin(@words))->{code} <= 1 }, 120, sub {"@words: $r->{err}"});
	return $r->{out};
}

sub values_at { my ($node, @keys) = @_; return join ' ', map { insist($node, 'get', $_) || '-' } @keys }
sub problems { return join "\n", grep {/^problem\tshards/} split /\n/, as_admin($_[0], 'doctor')->{out} }

# Runs the commands of a row for this node.
sub type
{
	my ($row, $node) = @_;
	my $folder = $node =~ s/\/.*//r;
	for my $command (@{ $commands{$row} // die "the page has no row '$row'\n" }) {
		my ($is_local, $line) = $command =~ /\A(sudo )?(.*)/;
		$line =~ s/\b(BACKUPS|OTHER|FAR\d|PREFIX)\b/$word{$1}/g;
		my %path = (DIR => "$dir/$node", prod => "$dir/$folder");
		my ($program, @words) = map { $path{$_} // $_ } split ' ', $line;
		s/\A(?=n\d\.bundle)/$dir\/$folder\// for @words;
		my $r = $program eq 'kvd' ? run_command(kvd_bin('kvd'), @words)
			: $is_local ? on($node, @words, $line =~ /promote/ ? '--yes' : ())
			: $words[0] eq 'setup' ? kvctl(@words) : as_admin($node, qw(--timeout 60s), @words,
				$line =~ /rejoin|--force/ ? '--yes' : ());
		is($r->{code}, 0, "$row: $command") or diag $r->{err};
	}
	$typed{$row} = 1;
	return;
}

sub back_up { return insist($_[0], 'backup', $word{BACKUPS} = "$dir/backups" . ++$backups) }

sub await_members
{
	my ($node, $count) = @_;
	my $table;
	return poll_until(sub { (() = ($table = insist($node, 'cluster')) =~ /\t(?:streaming|up)\t/g) == $count }, 120,
		sub {$table});
}

sub make_shards
{
	my ($name, $has_standbys) = @_;
	must(kvctl(qw(setup new), "$dir/$name", host("$name/n1"), @small));
	must(kvctl(qw(setup new), "$dir/${name}2", host("${name}2/n1"), '--shard-of', "$dir/$name", @small));
	install("$name/n1", "${name}2/n1");
	for my $folder ($has_standbys ? ($name, "${name}2") : ()) {
		must(kvctl(qw(setup add --standby), "$dir/$folder", host("$folder/n2")));
		install("$folder/n2");
	}
	insist("$name/n1", 'put', $_, "old-$_") for qw(a m:1 z:1);
	back_up("$name/n1");
	$word{BEFORE} = $word{BACKUPS};
	insist("$name/n1", qw(shard add s2), $address{"${name}2/n1"});
	return insist("$name/n1", qw(shard move s2 --prefix z:));
}

subtest 'one cluster' => sub {
	must(kvctl(qw(setup new), "$dir/one", (map { host("one/n$_") } 1 .. 3), @small));
	install(map {"one/n$_"} 1 .. 3);
	insist(qw(one/n1 put a 1));
	back_up('one/n1');
	lose('one/n3');
	type('a node', 'one/n3');
	insist(qw(one/n3 put b 2));
	poll_until(sub { on(qw(one/n1 get b --local))->{out} eq '2' }, 60, 'n1 to have the write');
	lose('one/n3');
	must(on($_, 'stop')) for qw(one/n2 one/n1);
	type('a majority', 'one/n1');
	must(on(qw(one/n1 start)));
	is(values_at(qw(one/n1 a b)), '1 2', 'the voter has all keys');
	on(qw(one/n2 start --wait 5s));
	ok(eval { poll_until(sub { -e "$dir/one/n2/kvd.fenced" }, 60) }, 'a voter that returns after all is fenced');
	lose(qw(one/n1 one/n2));
	type('all nodes', 'one/n1');
	is(values_at(qw(one/n1 a b)), '1 -', 'the backup has its keys');
	must(kvctl(qw(setup add --standby), "$dir/one", host('one/n4')));
	install('one/n4');
	await_members('one/n1', 2);
	poll_until(sub { on(qw(one/n4 get a --local))->{out} eq '1' }, 60, 'the standby to have the data');
	lose('one/n1');
	type('a region', 'one/n4');
	is(values_at(qw(one/n4 a)), '1', 'the standby has them');
	lose('one/n4');
};

subtest 'shards with standbys' => sub {
	make_shards('far', 1);
	@word{qw(FAR1 FAR2)} = @address{qw(far/n2 far2/n2)};
	poll_until(sub { insist($_, 'cluster') =~ /standby\t\d+\tstreaming\t0\t/ }, 60, 'the standby')
		for qw(far/n1 far2/n1);
	lose(qw(far/n1 far2/n1));
	type('a region with shards', $_) for qw(far2/n2 far/n2);
	is(values_at(qw(far/n2 a z:1)), 'old-a old-z:1', 'both have their keys');
	lose(qw(far/n2 far2/n2));
};

subtest 'shards' => sub {
	make_shards('set');
	back_up('set/n1');
	insist(qw(set/n1 shard move s2 --prefix m:));
	insist(qw(set/n1 shard move s2 --prefix p: --force));
	insist(qw(set/n1 put a new));
	lose('set2/n1');
	type('a shard', 'set2/n1');
	is(values_at(qw(set/n1 a m:1 p:1 z:1)), 'new - - old-z:1', 'ranges that came after the backup are empty');
	like(problems('set/n1'), qr/keys are missing.*"m:" to "m;".*"p:".*restore FOLDER --missing/,
		'the doctor names them');
	must(on(qw(set2/n1 restart)));
	like(on(qw(set2/n1 stats shard.problems))->{out}, qr/\t1$/, '... also after a restart, and to the alert');
	$word{PREFIX} = 'm:';
	type('a range, as the doctor says', 'set/n1');
	is(values_at(qw(set/n1 m:1)), 'old-m:1', 'the keys are back');
	like(problems('set/n1'), qr/this range empty: "p:"/, 'only the other range is still a problem');
	type('a range without a backup', 'set/n1');
	is(problems('set/n1'), '', '... and now none is');

	lose('set/n1');
	type('the coordinator', 'set/n1');
	insist(qw(set/n1 put b 1));
	is(values_at(qw(set/n1 a m:1 z:1)), 'old-a old-m:1 old-z:1', 'the coordinator finds the ranges that have left');

	say_why('The backup is from before the first shard add.');
	insist(qw(set/n1 put z:1 new));
	lose('set/n1');
	must(on(qw(set/n1 setup install), "$dir/set/n1.bundle", '--restore', $word{BEFORE}));
	poll_until(sub { problems('set/n1') =~ /no shard.*shard rejoin/ }, 60, 'the other shard to report');
	like(as_admin(qw(set/n1 --timeout 1s put z:1 second))->{err}, qr/shard rejoin/, 'it is no second owner');
	like(as_admin(qw(set/n1 shard rejoin s2), $address{'set2/n1'})->{err}, qr/has keys/, 'it cannot be another shard');
	like(insist(qw(set/n1 shard rejoin --dry-run s1), $address{'set2/n1'}), qr/would be shard s1.*drops/, 'a dry run');
	like(as_admin(qw(set/n1 shard rejoin s1), $address{'set2/n1'})->{err}, qr/drops.*add --yes/, 'a script is refused');
	insist(qw(set/n1 shard rejoin s1 --yes), $address{'set2/n1'});
	insist(qw(set/n1 put b 1));
	is(values_at(qw(set/n1 a z:1)), 'old-a new', 'it keeps its own keys, and the other shard its newer ones');

	lose('set/n1');
	$word{OTHER} = $address{'set2/n1'};
	type('the coordinator without a backup', 'set/n1');
	insist(qw(set/n1 put b 2));
	is(values_at(qw(set/n1 a b z:1)), '- 2 new', 'only its own keys are lost');

	lose('set2/n1');
	type('a shard without a backup', 'set/n1');
	is(values_at(qw(set/n1 b z:1)), '2 -', 'its range is served empty');
};

is_deeply([ sort keys %typed ], [ sort keys %commands ], 'each row was tried');
done_testing;
