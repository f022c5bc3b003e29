#!/usr/bin/perl
#
# kept.t - history keeps the moment before a large deletion, and the moment of a restore that runs.
#
# Why so: a restore writes as much log as it brings back, and so do the writers after a FLUSHALL. Both exceed
# history_max_size. Each node must keep the moment, also after a restart, and must let it go in the end.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::StopPoint;
use Kvd::Clocks;
use Kvd::Cluster;
use Kvd::Idle;
use Kvd::Redis;
use Kvd::Terminal;
use Kvd::Test;
use Kvd::Undo;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my %SMALL_HISTORY = (history_max_size => '1MB', snapshot_retention => '1s');

sub write_mb
{
	my ($node, $prefix, $mb) = @_;
	my $r = Kvd::Redis->new($node->port);
	$r->call(MSET => map { ("$prefix$_", "$_" . 'x' x 16_384) } 16 * $_ .. 16 * $_ + 15) for 0 .. 4 * $mb - 1;
	return;
}

sub figure { my ($node, $name) = @_; return $node->client->stats->{$name} }

# The floor has then come as near to the version as it may.
sub wait_floor
{
	my ($node, $version) = @_;
	return poll_until(sub { figure($node, 'history.floor') > $version - 600_000 }, 60, 'the floor to rise');
}

subtest 'a large deletion' => sub {
	my $node = Kvd::Test->new('main')->init(%SMALL_HISTORY, port => keep_port())->start;
	my $redis = Kvd::Redis->new($node->port);
	fill_all_types($redis, 'app:');
	write_mb($node, 'old:', 6);
	my $before = contents($redis, 0);
	$node->client->checkpoint;
	$redis->call('FLUSHALL');
	my ($undo) = undo_commands($node);
	my ($version) = $undo =~ /--at (\d+)/;
	write_mb($node, 'new:', 3);
	wait_floor($node, $version);
	$node->restart;
	write_mb($node, 'new:', 3);
	$node->client->checkpoint;
	wait_idle($node, only => 'sweeper');
	is(run_as_printed($node, $undo)->{out}, keys(%$before) . "\n", 'it is undone after more writes and a restart');
	$node->kvctl('redis', 'DEL', map {"new:$_"} 0 .. 191);
	is_deeply(contents(Kvd::Redis->new($node->port), 0), $before, '... with all elements');
	is(figure($node, 'history.yields'), 0, 'history has not yielded');
	is($node->kvctl('config', 'set', 'disk_reserve', int(figure($node, 'space.free') * 0.8))->{code}, 0,
		'the disk becomes short');
	ok(poll_until(sub { figure($node, 'history.floor') > $version }, 60, 'the floor'), '... and history ends');
	is($node->stop, 0, 'stops');
};

subtest 'a range deletion is kept for history_retention, and no longer' => sub {
	my $node = Kvd::Test->new('brief')->init(%SMALL_HISTORY, history_retention => '100ms')->start;
	write_mb($node, 'old:', 1);
	my $version = $node->client->drop_range('old:', 'old;')->{version};
	ok(poll_until(sub { figure($node, 'history.floor') > $version }, 60, 'the floor'), 'the floor passes it');
	is($node->stop, 0, 'stops');
};

subtest 'what users can keep' => sub {
	my $node = Kvd::Test->new('users')->init(%SMALL_HISTORY)->start;
	my %as = (boss => Kvd::Redis->new($node->port));
	for ([qw(reader p=r)], [qw(writer p=rw)]) {
		chomp(my $password = $node->kvctl(qw(user add), @$_)->{out});
		($as{ $_->[0] } = Kvd::Redis->new($node->port))->call(AUTH => $_->[0], $password);
	}
	my $put = sub { $node->client->put('p', 'x')->{version} };
	my $step = sub {
		my ($user, $action, $at) = @_;
		is($as{$user}->call(qw(KVD REVERT p), $action, 'MISSING', $at, qw(p q 0))->[1], $at, "$user: $action");
	};
	my $passes = sub { my ($at) = @_; poll_until(sub { figure($node, 'history.floor') > $at }, 60, 'the floor') };
	my $read = $put->();
	$step->(reader => $_, $read) for qw(KEEP PLAN);
	write_mb($node, 'fill:', 1);
	my $kept = $put->();
	$step->(@$_, $kept) for [qw(boss KEEP)], [qw(writer KEEP)], [qw(writer RELEASE)], [qw(reader RELEASE)];
	write_mb($node, 'fill:', 17);
	ok($passes->($read), 'a user who only reads keeps nothing');
	wait_floor($node, $kept);
	cmp_ok(figure($node, 'history.floor'), '<=', $kept, 'nobody releases what another user keeps');
	$step->(@$_, $kept) for [qw(writer KEEP)], [qw(boss RELEASE)];
	ok($passes->($kept), 'a user of one prefix does not keep a log of any size');
	is($node->stop, 0, 'stops');
};

# The server keeps a moment for 300 s, unless somebody renews it.
subtest 'a restore that takes long' => sub {
	plan skip_all => 'needs Linux and pseudo terminals' if $^O ne 'linux' || !has_terminal();
	my $clocks = Kvd::Clocks->new;
	my $node = Kvd::Test->new('slow')->init(%SMALL_HISTORY, stuck_timeout => '10min');
	$node->start(under => [ $clocks->under ]);
	my $redis = Kvd::Redis->new($node->port);
	my $steps = sub { ($redis->call(INFO => 'commandstats') =~ /kvd\|revert:calls=(\d+)/)[0] };
	my $time_passes = sub {
		$clocks->jump(200);
		write_mb($node, 'fill:', 3);
		wait_floor($node, $_[0]);
		wait_idle($node, only => 'compaction');
	};
	my $delete_list = sub {
		write_mb($node, 'fill:', 1);
		$redis->call(RPUSH => 'list', 1 .. 1100); # A packed list would have no parts to copy.
		my $version = $node->client->put('last', 'x')->{version};
		$redis->call(DEL => 'list');
		return $version;
	};
	my $version = $delete_list->();
	my $own = Kvd::Redis->new($node->port);
	$own->call('PING');
	my $point = Kvd::StopPoint->new(revert => 'any');
	$own->send_bytes(Kvd::Redis::encoded(qw(KVD REVERT list WRITE MISSING), $version, 'list', 'lisu', 0));
	$point->wait_held;
	$clocks->jump(200);
	$point->release;
	is(value_of($own->answer)->[2][0], 1, 'a step takes 200 s');
	$time_passes->($version);
	is($node->kvctl('get', 'last', '--at', $version)->{out}, 'x', '... and its copy has renewed the moment');

	$own->call(qw(KVD REVERT list RELEASE MISSING), $version, 'list', 'lisu', 0);
	$version = $delete_list->();
	my $think = sub {
		my $before = $steps->();
		$clocks->jump(200);
		ok(eval { poll_until(sub { $steps->() >= $before + 2 }, 30) }, 'kvctl renews the moment while it asks');
		$time_passes->($version);
		return "y\n";
	};
	my $r = on_terminal({ answer => $think }, $clocks->under, kvd_bin('kvctl'), '-p', $node->port, '--timeout', '1h',
		qw(restore --missing --prefix list --at), $version);
	like($r->{screen}, qr/OK \(1 restored\)/, '... so a yes after 400 s restores');
	is($node->stop, 0, 'stops');
};

subtest 'a restore, through a follower and a change of leader' => sub {
	my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, settings => \%SMALL_HISTORY)->start;
	my $leader = $cluster->wait_leader;
	my ($follower, $next) = $cluster->followers;
	write_mb($leader, 'old:', 4);
	my $version = $leader->client->put('last', 'x')->{version};
	Kvd::Redis->new($leader->port)->call(DEL => map {"old:$_"} 0 .. 255);
	is(Kvd::Redis->new($leader->port)->call(qw(KVD REVERT), "\0", qw(KEEP MISSING), $version, '', '', 0)->[0], '',
		'it begins');
	write_mb($leader, 'new:', 2);
	wait_floor($next, $version);
	is($leader->kvctl('cluster', 'transfer', $next->name)->{code}, 0, 'another node leads');
	my $r = $follower->kvctl('restore', '--at', $version, '--missing');
	is($r->{out}, "256\n", 'it writes four times history_max_size') or diag $r->{err};
	ok(poll_until(sub { figure($_, 'history.floor') > $version }, 60, 'the floor'), $_->name . ' lets the moment go')
		for $cluster->nodes;
	is($_->stop, 0, $_->name . ' stops') for $cluster->nodes;
};

done_testing;
