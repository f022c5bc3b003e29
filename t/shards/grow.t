#!/usr/bin/perl
#
# grow.t - one server grows to three shards and shrinks to one again, while clients write.
#
# Why so: this is what shards are for. Nobody may notice: each write that was acknowledged is there once, whichever node
# is asked. Hashed and ordered keys go the same way, so the same story is told of both.
#
use strict;
use warnings;
use feature 'state';
use POSIX qw(mkfifo);
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Proto qw(:all);
use Kvd::Redis;
use Kvd::Shards;

use constant KEYS => 1500;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';

sub at { return '127.0.0.1:' . $_[0]->port }

sub shard
{
	my ($node, @command) = @_;
	my $r = $node->kvctl('shard', @command);
	is($r->{code}, 0, "shard @command") or diag "$r->{out}$r->{err}";
	return $r->{out};
}

# Rows of kvctl shard: name => keys (an estimate).
sub keys_of
{
	my ($node) = @_;
	return map { (split /\t/)[ 0, 6 ] } split /\n/, $node->kvctl('shard', '--format', 'tsv')->{out};
}

# A shell of kvctl that has read the map, and asks nothing more for now. The result gives it a last command, and
# returns what it says to that.
sub resting_shell
{
	my ($node) = @_;
	state $shells = 0;
	my $base = test_dir() . '/shell' . ++$shells;
	mkfifo("$base.in", 0600) or die "$base.in: $!\n";
	my $pid = start_command({ stdin => "$base.in", out => "$base.out", err => "$base.out" },
		kvd_bin('kvctl'), '-u', 'kv://' . at($node) . '?timeout=30s');
	open my $in, '>', "$base.in" or die "$base.in: $!\n";
	syswrite $in, "count\n";
	my $before = poll_until(sub { -s "$base.out" }, 60, 'the shell to count');
	return sub {
		syswrite $in, "$_[0]\n";
		close $in;
		waitpid $pid, 0;
		return substr slurp("$base.out"), $before;
	};
}

for my $kind (qw(hashed ordered)) {
	my ($n1, $n2, $n3) = map { Kvd::Test->new("$kind$_")->init(port => keep_port())->start } 1 .. 3;
	my $value = 'x' x 400;
	my $load = sub {
		my ($from, $to) = @_;
		my $r = $n1->kvctl({ stdin => join '', map { sprintf "key%05d\t$_$value\n", $_ } $from .. $to }, 'load', '-');
		is($r->{code}, 0, "load $from to $to") or diag $r->{err};
		return;
	};
	my $all_there = sub {
		my ($n) = @_;
		for my $node ($n1, $n2, $n3) {
			my $r = $node->kvctl('scan', '--format', 'tsv');
			my %found;
			$found{$_}++ for map { (split /\t/)[0] } split /\n/, $r->{out};
			is(scalar(keys %found), $n, "$kind: all keys through " . $node->name) or diag $r->{err};
			is((grep { $_ > 1 } values %found) + 0, 0, '... each once');
		}
		return;
	};

	$load->(1, KEYS) if $kind eq 'ordered';    # an empty server's keys would be hashed
	like(shard($n1, 'add', 's2', at($n2)), qr/s2 is a shard now/, "$kind: a second shard");
	$load->(1, KEYS) if $kind eq 'hashed';
	shard($n2, 'rebalance');
	$load->(KEYS + 1, KEYS + 300);             # while it moves
	Kvd::Shards::wait_moves($n1);
	my %keys = keys_of($n1);
	ok($keys{s1} > KEYS / 4 && $keys{s2} > KEYS / 4, "$kind: both have about the same") or diag explain \%keys;

	shard($n2, 'add', 's3', at($n3), '--weight', 50);
	# Clients that know no shards do not notice, whichever node they are connected to.
	my @clients = map { [ Kvd::Redis->new($_->port), $_->client ] } $n1, $n2, $n3;
	my ($i, %wrong) = (0);
	shard($n3, 'rebalance');
	do {
		for my $pair (@clients, @clients, @clients) {
			my $key = sprintf 'key%05d', ++$i * 7 % KEYS + 1;
			my $said = $pair->[0]->call('SET', $key, $value);
			$wrong{$said}++ if $said ne 'OK';
			$said = $pair->[1]->put($key, $value)->{status};
			$wrong{$said}++ if $said ne 'OK';
		}
	} while ($n1->kvctl('shard', 'moves')->{out} ne '');
	is_deeply(\%wrong, {}, "$kind: each of $i writes of others was done");
	Kvd::Shards::wait_moves($n1);
	%keys = keys_of($n1);
	ok($keys{s3} > KEYS / 10 && $keys{s3} < $keys{s1} && $keys{s3} < $keys{s2}, '... and the third one its share')
		or diag explain \%keys;
	$all_there->(KEYS + 300);

	my @some = map { sprintf 'key%05d', 30 * $_ } 1 .. 60;
	my @asked = ('count', "mget @some", join "\n", map {"get $_"} @some);
	my @shells = map { resting_shell($n1) } @asked;
	like(shard($n1, 'remove', 's2'), qr/goes to the other shards/, "$kind: one leaves");
	poll_until(sub { my %now = keys_of($n1); !$now{s2} }, 120, 's2 to be empty');
	Kvd::Shards::wait_moves($n1);
	like(shard($n1, 'remove', 's2'), qr/s2 is no longer a shard/, '... for good');
	is($n2->stop, 0, '... and is stopped');
	like($n3->kvctl('get', sprintf 'key%05d', $_)->{out}, qr/\A(?:$_)?$value\z/, "key $_ is there")
		for 1, KEYS / 2, KEYS + 300;
	is($n1->kvctl('count')->{out}, KEYS + 300 . "\n", 'no key is missing');
	for my $command (@asked) {
		my $wanted = $n1->kvctl({ stdin => "$command\n" })->{out};
		my ($name) = $command =~ /(\w+)/;
		ok($wanted ne '' && shift(@shells)->($command) eq $wanted, "a client that has the old map: $name");
	}

	like(shard($n3, 'remove', 's1'), qr/s3 keeps the map .* data of s1 goes/, "$kind: the first server goes, too");
	poll_until(sub { my %now = keys_of($n3); !$now{s1} }, 120, 's1 to be empty');
	Kvd::Shards::wait_moves($n3);
	my $said = shard($n3, 'remove', 's1');
	like($said, qr/s1 is no longer a shard/, '... for good');
	like($said, qr/wait \d+ min before you stop them: \d+ clients?/,
		'... but clients may ask it what became of their writes');
	is($n1->stop, 0, '... and is stopped');
	is($n3->kvctl('count')->{out}, KEYS + 300 . "\n", 'all keys are with the one that is left');
	is($n3->stop, 0, 'stop');
}
done_testing;
