#!/usr/bin/perl
#
# safe_moves.t - no promotion loses a key that WAIT had confirmed before a move (rule M20).
#
# Why so: the member that continues for the target is stopped, or is far behind, while the range moves. So it has
# nothing of the range, or half of it, and the source has long handed it over.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Redis qw(value_of);
use Kvd::Shards;
use Kvd::Story::Set;
use Kvd::Test;
use Kvd::Tls;

use constant KEYS => 3000;

my ($set, $s1, $s2, $serial);
my @READS = ([ 'MGET', map {"zone:$_"} 1 .. KEYS ], [qw(HGETALL zone:hash)], [qw(LRANGE zone:list 0 -1)],
	[qw(EXPIRETIME zone:ttl)], [qw(BITCOUNT zone:bits)]);

sub ask { my ($shard, @words) = @_; return scalar value_of(($set->ask($shard, \@words))[0] // "-no answer\r\n") }
sub doctor { return $set->kvctl($_[0], qw(doctor --timeout 5s))->{out} }
sub steps { return scalar(() = run_command(kvd_bin('kv_waldump'), '--ops', $_[0]->dir)->{out} =~ /\t$_[1]\t/g) }
sub kept { return ($set->must($_[0], qw(stats shard.kept_ranges)) =~ /(\d+)$/)[0] }
sub move { $set->must($s1, qw(shard move), @_, qw(--prefix zone: --force)); return }

sub contents
{
	my $text;
	poll_until(sub { ($text = join '', $set->ask($s1, @READS)) =~ /\A\*/ && $text !~ /^-/m }, 60,
		sub { substr $text, 0, 300 });
	return $text;
}

sub confirm
{
	my ($shard, $key) = @_;
	my $others = (() = Kvd::Story::Set::members($shard)) - 1;
	return poll_until(sub { ($set->ask($shard, [ 'SET', $key, 1 ], [ 'WAIT', $others, 1000 ]))[1] eq ":$others\r\n" },
		60, 'WAIT');
}

sub begin
{
	my ($is_production) = @_;
	$set->end if $set;
	$set = Kvd::Story::Set->new(++$serial, $is_production);
	$set->start_shards(($s1, $s2) = map { $set->{shard}{$_} = $set->new_shard($_, wal_keep => '64MB') } qw(s1 s2));
	$set->add_standby($_) for $is_production ? () : ($s1, $s2);
	$set->must($s1, qw(put a 1));
	$set->ask($s1, (map { [ 'SET', "zone:$_", "$_" x 300 ] } 1 .. KEYS), [ 'HSET', 'zone:hash', 1 .. 2000 ],
		[ 'RPUSH', 'zone:list', 1 .. 2000 ], [qw(SET zone:ttl v EXAT 4000000000)], [qw(SETBIT zone:bits 4000000 1)]);
	$set->must($s1, qw(shard add s2), Kvd::Story::Set::address($s2->{voters}[0]));
	$set->must($s1, qw(shard move s2 y z));
	Kvd::Shards::wait_moves($s1->{voters}[0]);
	confirm($s1, 'a');
	confirm($s2, 'y');
	poll_until(sub { kept($s1) == 0 }, 60, 'the source to delete its copy');
	return contents();
}

sub promote
{
	my (@shards) = @_;
	Kvd::Cluster->kill9($_) for grep { $_->pid } map { Kvd::Story::Set::members($_) } @shards;
	@$_{qw(voters standby)} = ([ $set->laggard($_) ], undef) for @shards;
	for my $node (map { $_->{voters}[0] } @shards) {
		delete $node->{settings}{cluster_members};
		$node->{settings}{shard_addresses} = join ' ',
			map { "$_->{name}=" . Kvd::Story::Set::addresses($_) } $set->shards;
		my $r = run_command(kvd_bin('kvd'), '-D', $node->dir, Kvd::Story::Set::options($node),
			qw(--recover-alone --yes));
		die $r->{err} if $r->{code} != 0;
	}
	return;
}

subtest 'both shards lose their voters, and the standby of the target has half of the copy' => sub {
	my $before = begin();
	my ($target, $standby) = ($s2->{voters}[0], $s2->{standby});
	my $mover = Kvd::Shards::hold($target, 'mover');
	my $begun = steps($target, 'coming');
	$set->must($s1, qw(shard move s2 --prefix zone: --force --no-wait));
	poll_until(sub { steps($target, 'coming') > $begun }, 60, 'the move to begin');
	$set->must($s1, qw(shard pause));
	poll_until(sub { $target->client->call($Kvd::Proto::NODE_CMD{SHARD_MAP}, "\0" x 8)->{payload} =~ /ed\t1\t/ }, 60,
		'the pause');
	my $copied = steps($standby, 'copy');
	kill 'CONT', $mover;
	poll_until(sub { steps($standby, 'copy') > $copied + 1 }, 60, 'some pages');
	$standby->stop;
	$set->must($s1, qw(shard resume));
	Kvd::Shards::wait_moves($s1->{voters}[0]);
	pass('a stopped standby does not stop the move');
	confirm($s1, 'a');
	promote($s1, $s2);
	$set->start_shards($s2, $s1);
	ok(contents() eq $before, 'all keys are there, with their types and deadlines');
	unlike(doctor($s1), qr/keys are missing/, 'the doctor reports no loss');
	poll_until(sub { kept($s1) == 0 }, 60, 'the source to delete its copy');
	is(ask($s2, 'DBSIZE'), KEYS + 6, '... and no key is counted twice');
};

subtest 'a stopped standby makes the source keep its copy, which says so' => sub {
	my $before = begin();
	$s2->{standby}->stop;
	move('s2');
	$set->must($s1, qw(shard move s1 --prefix zone: --force --no-wait));
	poll_until(sub { $set->must($s1, qw(shard moves)) =~ /a standby or follower .* lacks the range/ }, 60,
		'the reason');
	like(poll_until(sub { (doctor($s1) =~ /(.*still take space.*)/)[0] }, 60, 'the finding'),
		qr/n3 of shard s2 does not have them.*cluster remove n3/, 'the doctor names the member and the way out');
	is(kept($s1), 1, 'the range does not move back over the copy');
	$set->must($s2, qw(cluster remove n3));
	Kvd::Shards::wait_moves($s1->{voters}[0]);
	ok(contents() eq $before, 'without that member it does');

	$s1->{standby}->stop;
	$set->must($s1, qw(shard move s1 y z));
	Kvd::Shards::wait_moves($s1->{voters}[0]);
	like($set->kvctl($s1, qw(shard remove s2))->{err}, qr/cannot be removed yet.*n3 of shard s1/,
		'nor can the source leave');
	Kvd::Story::Set::start($s1->{standby});
	like($set->must($s1, qw(shard remove s2)), qr/no longer a shard/, '... until the standby has caught up');
};

subtest 'the shard with the copy is silent at first' => sub {
	begin();
	my $s3 = $set->{shard}{s3} = $set->new_shard('s3');
	$set->start_shards($s3);
	$set->must($s1, qw(shard add s3), Kvd::Story::Set::addresses($s3));
	move('s3');
	is(ask($s1, qw(SET zone:1 newer)), 'OK', 'a key changes on the way');
	my $before = contents();
	$s2->{standby}->stop;
	move('s2');
	$s3->{voters}[0]->stop;
	promote($s2);
	$set->start_shards($s2);
	poll_until(sub { ask($s2, qw(SET y 2)) eq 'OK' }, 60, 'a write');
	like(ask($s2, @$_), qr/getting a range back/, "$_->[0] is refused meanwhile")
		for [qw(GET zone:1)], [qw(SET zone:1 x)];
	like($set->kvctl($s2, qw(scan --prefix zone: --timeout 2s))->{err}, qr/getting a range back|in time/,
		'... and a scan');
	my $http = Kvd::Http->new($s2->{voters}[0]->port);
	poll_until(sub { $http->ask(GET => '/v1/status')->{body} =~ /shard s3 may have a copy/ }, 60, 'the finding');
	$set->start_shards($s3);
	ok(contents() eq $before, 'the range is not served empty, but copied when that shard is back');
};

subtest 'a range leaves and returns while the standby is stopped' => sub {
	begin();
	$s1->{standby}->stop;
	move('s2');
	is(ask($s2, qw(SET zone:1 newer)), 'OK', 'a key changes at the other shard');
	confirm($s2, 'y');
	my $before = contents();
	move('s1');
	promote($s1);
	$set->start_shards($s1);
	poll_until(sub { ask($s1, qw(SET a 2)) eq 'OK' }, 60, 'a write');
	ok(contents() eq $before, 'the standby does not serve its own, older copy');
};

subtest 'a voter that was down continues alone, with TLS and logins' => sub {
	plan skip_all => tls_missing() // 'this needs Linux' if tls_missing() || $^O ne 'linux';
	my $before = begin(1);
	$set->laggard($s2)->stop;
	move('s2');
	promote($s2);
	$set->start_shards($s2);
	ok(contents() eq $before, 'all keys are there');
};

$set->end;
done_testing;
