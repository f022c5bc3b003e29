#!/usr/bin/perl
#
# client_shards.t - libkv's watch follows keys to a new shard and back, and resumes from a cursor of several pieces.
#
# Why so: the watch begins when there is no map yet. One watcher runs all the time. Another one is stopped during the
# moves, so today's map names the wrong shard for its versions. move_faults.t does the same with hashed keys and faults.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Shards;
use Kvd::Test;
use Kvd::Watcher;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my ($first, $second) = map { Kvd::Test->new($_)->init(port => keep_port())->start } qw(first second);
my $uri = 'kv://127.0.0.1:' . $first->port . '/?timeout=50s';
my @keys = qw(ka kh kn kz);
my $round = 0;

sub done
{
	my (@command) = @_;
	my $r = $first->kvctl(@command);
	die "kvctl failed: $r->{err}" if $r->{code} != 0;
	return $r->{out};
}

sub write_all { $round++; return done({ stdin => join '', map {"put $_ $round\n"} @keys }) }

sub move
{
	my ($to, @range) = @_;
	done('shard', 'move', $to, @range);
	Kvd::Shards::wait_moves($first);
	return write_all();
}

write_all();
my ($steady, $away) = map { Kvd::Watcher->start({ shards => 1 }, $_, $uri, '--prefix', 'k') } qw(steady away);
my $one = Kvd::Watcher->start({ shards => 1 }, 'one', $uri, '--prefix', 'kn');
$away->stop;

done('shard', 'add', 'second', '127.0.0.1:' . $second->port);
my ($home) = done('shard', '--format', 'tsv') =~ /\A(\S+)/;
move('second', 'kg', 'kp');
$steady->check('keys have moved to a new shard');
my $late = Kvd::Watcher->start({ shards => 1 }, 'late', $uri, '--prefix', 'k');
is(scalar $late->events, scalar @keys, 'a new watch gets the initial keys of both shards');
like($late->cursor, qr/\A\d+,6b67:\d+,6b70:\d+\z/, '... and has a cursor of three pieces');
$late->stop;

move($home, 'km', 'kp');
move('second', 'km', 'l');
$_->resume for $away, $late;
write_all();
for my $watcher ($steady, $away, $late, $one) {
	$watcher->check('after all moves');
	my %values;
	push @{ $values{ $_->[2] } }, $_->[3] for $watcher->events;
	is_deeply(\%values, { map { $_ => [ ($watcher == $late ? 2 : 1) .. $round ] } $watcher == $one ? 'kn' : @keys },
		'... it has each write once, in the order of its key');
	$watcher->stop;
}
like($one->cursor, qr/\A\d+\z/, 'the cursor of keys in one shard is a number');

my ($version) = sort { $a <=> $b } map { done('put', $_, $round) + 0 } qw(ka kh);
my $refused = $first->kvctl(qw(watch --prefix k --count 100 --from), $version);
like("$refused->{code} $refused->{err}", qr/\A[1-9].*belongs to one shard/, 'one version is no cursor for two shards');

my $out = test_dir() . '/now';
my $pid = start_command({ out => $out }, kvd_bin('kvctl'), '-u', $uri, qw(watch --prefix k --format csv --count),
	scalar @keys);
poll_until(sub { -s $out }, 60, 'the watch to begin');
write_all();
is(Kvd::Test::wait_for($pid, 60), 0, 'a watch from now');
is_deeply([ sort(slurp($out) =~ /,put,(\w+),$round\b/g) ], \@keys, '... gets the next writes of both shards');

# The changes that a shard has not delivered go with it.
$steady->resume;
$steady->check('before a shard is removed');
done('shard', 'remove', 'second');
Kvd::Shards::wait_moves($first);
write_all();
$steady->check('its keys have left');
poll_until(sub { $first->kvctl('shard', 'remove', 'second'); done('shard') !~ /^second/m }, 60,
	'the shard to be removed');
is($second->stop, 0, 'the removed shard stops');
write_all();
$steady->check('the shard is removed');
$steady->stop;
$away->resume;
is(Kvd::Test::wait_for($away->{pid}, 60), 4, 'a cursor that lies in the removed shard');
like($away->messages, qr/too old.*--initial/, '... is too old');

is($first->stop, 0, 'stop');
done_testing;
