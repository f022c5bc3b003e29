#!/usr/bin/perl
#
# second_loss.t - a recovery meets a second misfortune, or a wrong command, and still loses nothing further.
#
# Why so: a stopped standby makes the source of a move keep its copy. That copy is the only one once the target is lost.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Redis qw(value_of);
use Kvd::Shards;
use Kvd::StopPoint;
use Kvd::Story::Set;
use Kvd::Test;

my ($set, $s1, $s2, $s3, $serial);

sub ask { my ($shard, @words) = @_; return scalar value_of(($set->ask($shard, \@words))[0] // "-no answer\r\n") }
sub await { my ($wanted, @request) = @_; return poll_until(sub { (ask(@request) // '') eq $wanted }, 60, $request[1]) }
sub doctor { return $set->kvctl($s1, qw(doctor --timeout 5s))->{out} }
sub move { $set->must($s1, qw(shard move), $_[0], '--prefix', $_[1] // 'm:', '--force'); return }
sub lose { Kvd::Cluster->kill9($_) for grep { $_->pid } map { Kvd::Story::Set::members($_) } @_; return }
sub library { return "#!lua name=$_[0]\nredis.register_function('$_[0]', function() return $_[1] end)" }
sub token { return $set->must($s1, qw(lock job --wait 30s sh -c), 'echo $KVD_LOCK_TOKEN') =~ s/\s+//gr }

sub begin
{
	$set->end if $set;
	$set = Kvd::Story::Set->new(++$serial, 0);
	$set->start_shards(($s1, $s2, $s3) = map { $set->{shard}{$_} = $set->new_shard($_) } qw(s1 s2 s3));
	ask($s1, qw(MSET a old m:1 old p:1 old));
	$set->must($s1, qw(shard add), $_->{name}, Kvd::Story::Set::addresses($_)) for $s2, $s3;
	return move('s2', 'p:');
}

sub back_up
{
	my $folder = $set->dir . '/backups';
	$set->must($s1, 'backup', $folder, '--secret-file', $set->secret_file);
	return $folder;
}

sub must_run { my $r = run_command(kvd_bin('kvd'), '-D', @_); die $r->{err} if $r->{code} != 0; return }

# Without a folder, the directory stays empty.
sub replace
{
	my ($shard, $folder) = @_;
	lose($shard);
	$shard->{voters} = [ $set->new_node($shard->{name}, $shard->{voters}[0]{place}) ];
	must_run($shard->{voters}[0]->dir, '--restore', "$folder/$shard->{name}") if $folder;
	return $shard;
}

# Afterwards only s3 has m:, and the standby of s2 has all else.
sub leave_only_copy
{
	begin();
	$set->add_standby($s2);
	move('s3');
	poll_until(sub { ($set->ask($s2, [qw(SET p:2 v)], [qw(WAIT 1 1000)]))[1] eq ":1\r\n" }, 60, 'WAIT');
	$s2->{standby}->stop;
	move('s2');
	return lose($s2);
}

sub promote
{
	my ($shard) = @_;
	my $node = $shard->{standby};
	@$shard{qw(voters standby)} = ([$node], undef);
	must_run($node->dir, Kvd::Story::Set::options($node), qw(--recover-alone --yes));
	return $set->start_shards($shard);
}

# Returns a function that waits for the end of the watch, and gives its output.
sub start_watch
{
	my ($prefix) = @_;
	my $file = $set->dir . "/watch-$prefix";
	my $pid = start_command({ out => $file, err => $file }, kvd_bin('kvctl'), '-p', $s1->{voters}[0]->port,
		qw(watch --initial --prefix), $prefix);
	poll_until(sub { -s $file }, 60, 'the initial keys');
	return sub { Kvd::Test::wait_for($pid, 60) // kill 'KILL', $pid; return slurp($file) };
}

subtest 'the shard with the only copy is down' => sub {
	leave_only_copy();
	$s3->{voters}[0]->stop;
	like($set->kvctl($s1, qw(shard remove s3))->{err}, qr/only copy .* s2, which does not answer/, 'it is not removed');
	promote($s2);
	await('OK', $s2, qw(SET p:2 new));
	poll_until(sub { $set->kvctl($s1, qw(shard remove s3))->{err} =~ /only copy .* s2, which waits/ }, 60, 'a refusal');
	like($set->must($s1, qw(shard remove s3 --force --dry-run)), qr/s2 waits for a copy/, '--force names the risk');
	like(ask($s2, 'FLUSHALL'), qr/getting a range back|could be reached/, 'a flush is refused');
	is(ask($s2, qw(GET p:2)), 'new', '... and deletes nothing there');
	like($set->kvctl($s1, qw(shard move s1 --prefix m: --timeout 3s))->{err}, qr/getting a range back|in time/,
		'a move does not take the range for empty');
	$set->start_shards($s3);
	await('old', $s2, qw(GET m:1));
};

subtest 'a shard is given up while a copy of one range is left' => sub {
	leave_only_copy();
	like($set->must($s1, qw(shard remove s2 --force --yes)),
		qr/go back .*: "m:" to "m;"\. All keys .* lost: "p:" to "p;"/,
		'the command tells the two ranges apart');
	await('old', $s1, qw(GET m:1));
	is(ask($s1, qw(EXISTS p:1)), 0, 'the copy is used, and the other range is empty');

	lose($s1);
	$s2->{standby} = undef;
	$set->start_shards($s2);
	like(ask($s2, qw(SET p:1 lost)), qr/does not list this shard/, 'started again, the shard takes no write');
};

subtest 'fencing tokens keep rising' => sub {
	begin();
	move('s2', 'lock:');
	my @tokens = token();
	$set->start_shards(replace($s2));
	$set->must($s2, qw(shard rejoin s2 --yes), Kvd::Story::Set::addresses($s1));
	await('OK', $s2, qw(SET p:1 new));
	push @tokens, token();
	lose($s2);
	$set->must($s1, qw(shard remove s2 --force --yes));
	push @tokens, token();
	ok($tokens[0] < $tokens[1] && $tokens[1] < $tokens[2], "after a rejoin, and after giving up: @tokens");
};

subtest 'tokens keep rising when they are far ahead already' => sub {
	begin();
	move('s3');
	lose($s3);
	$set->must($s1, qw(shard remove s3 --force --yes));
	$set->add_standby($s2);
	poll_until(sub { ($set->ask($s2, [qw(SET p:2 v)], [qw(WAIT 1 1000)]))[1] eq ":1\r\n" }, 60, 'WAIT');
	$s2->{standby}->stop;
	move('s2', 'lock:');
	ask($s2, qw(SET p:large), 'x' x 200_000);
	my @tokens = token();
	lose($s2);
	promote($s2);
	push @tokens, token();
	cmp_ok($tokens[1], '>', $tokens[0], 'after the promotion of a standby that has missed the move');
	for (1, 2) {
		$set->start_shards(replace($s2, back_up()));
		await('OK', $s2, qw(SET p:1 new));
	}
	push @tokens, token();
	lose($s2);
	$set->must($s1, qw(shard remove s2 --force --yes));
	cmp_ok(token(), '>', $tokens[2], 'after giving up a shard that was restored twice');
};

subtest 'a shard is given up behind cut links' => sub {
	begin();
	my ($ended, $living) = map { $set->must($s1, qw(lease grant 1h)) =~ s/\s+//gr } 1, 2;
	$set->must($s1, qw(put m:ended v --lease), $ended);
	$set->must($s1, qw(put m:living v --lease), $living);
	$set->add_standby($s2);
	$s2->{standby}->stop;
	move('s2');
	$set->must($s1, qw(lease revoke), $ended);
	my @watches = map { start_watch($_) } 'm:', 'p:';
	$set->cut(@$_) for [qw(s1 s2)], [qw(s2 s1)], [qw(s2 s3)];
	$set->must($s1, qw(shard remove s2 --force --yes));
	await('old', $s1, qw(GET m:1));
	is_deeply(ask($s1, qw(MGET m:ended m:living)), [ undef, 'v' ], 'the kept copy has no key of an ended lease');
	$set->heal;
	like($_->(), qr/from before the loss of a shard/, 'a watch there ends') for @watches;
};

subtest 'a restored shard, a later backup, and newer functions' => sub {
	begin();
	ask($s1, qw(FUNCTION LOAD), library('f', 1));
	my $folder = back_up();
	my ($good) = $set->must($s1, 'backup', $folder, '--list') =~ /(\d{8}T\d{6}Z)/;
	ask($s1, qw(FUNCTION LOAD REPLACE), library(@$_)) for [ f => 2 ], [ g => 3 ];
	move('s2');
	poll_until(sub { $set->must($s1, qw(stats shard.kept_ranges)) =~ /\b0$/ }, 60, 'the source to delete its copy');
	$set->start_shards(replace($s2, $folder));
	await('OK', $s2, qw(SET p:2 new));
	is(join(' ', map { ask($s2, 'FCALL', $_, 1, 'p:1') } qw(f g)), '2 3', 'it runs the newest functions');
	poll_until(sub { doctor() =~ /keys are missing.*backups from before \d{4}-/ }, 60, 'the finding');
	back_up();
	ask($s1, qw(DEL a));
	like($set->kvctl($s1, 'restore', $folder, qw(--missing --prefix), '')->{err}, qr/in this backup, keys are missing/,
		'a backup that lacks the keys says so');
	like(ask($s1, qw(GET a)) . doctor(), qr/\Aold.*keys are missing/s, '... and its other keys do not end the finding');
	move('s1', $_) for 'm:', 'p:';
	like($set->kvctl($s1, qw(shard remove s2))->{err}, qr/only shard s2 knows/, '... nor does a removal');
	$set->must($s1, 'restore', $folder, qw(--missing --prefix m: --backup), $good);
	unlike(doctor(), qr/keys are missing/, 'the earlier backup does');
};

subtest 'only the source knows of a move, and has deleted its copy' => sub {
	begin();
	move('s3');
	my $folder = back_up();
	my $mapper = Kvd::Shards::hold($s3->{voters}[0], 'mapper');
	$set->must($s1, qw(shard move s2 m: m;));
	poll_until(sub { $s2->{voters}[0]->log =~ /move 3: this shard has the range/ }, 60, 'the move');
	replace($_, $folder) for $s1, $s2;
	kill 'CONT', $mapper;
	$set->start_shards($s2, $s1);
	await('OK', $s1, qw(SET m:2 new));
	like(doctor(), qr/keys are missing.*"m:"/, 'the range has an owner again, and the loss is reported');
	poll_until(sub { $set->kvctl($s1, qw(shard move --dry-run s2 m: m;))->{err} =~ /has this range/ }, 60,
		'the coordinator to learn of the move');
};

subtest 'the source of a move is lost, and rejoins empty' => sub {
	begin();
	ask($s2, qw(SET p:2), 'v' x 100_000);
	my $point = Kvd::StopPoint->new(handover => $s3->{voters}[0]->children->{mover}[0]);
	$set->must($s1, qw(shard move s3 p: p;));
	$point->wait_held;
	$set->start_shards(replace($s2));
	$set->must($s2, qw(shard rejoin s2 --yes), Kvd::Story::Set::addresses($s1));
	await('OK', $s2, qw(SET p:3 new));
	$point->release;
	Kvd::Shards::wait_moves($s1->{voters}[0]);
	is(ask($s3, qw(GET p:3)), 'new', 'the move starts over, and ends');
};

$set->end;
done_testing;
