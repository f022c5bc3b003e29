#!/usr/bin/perl
#
# history.t - a read of the past gives what was there, or says that it is too old; whatever happened to the files since.
#
# Why so: the answer comes from three sources that are trimmed at different times: the log, the versions in the tables,
# and the marks between them. So random writes are kept in a model, and each moment is read again after flushes,
# compactions, a restart and a crash. The limits of history are then set, one after the other.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Idle;
use Kvd::Test;
use Kvd::Proto qw(:all);

use constant { KEYS => 8, WRITES => 240, PADDING => 'p' x 9000 };

seed();
my $node = Kvd::Test->new('main')->init(l0_trigger => 2, snapshot_retention => 0)->start;
my $c = $node->client;
my @keys = map {"k$_"} 1 .. KEYS;

sub set { is($c->config('set', $_)->{status}, 'OK', $_) for @_; return }
sub figure { return $c->stats->{ $_[0] } }
sub value_at { my ($key, @at) = @_; my $a = $c->get($key, @at); return $a->{value} // $a->{status} }
sub events { return map { $_->{kind} eq 'put' ? $_->{value} : $_->{kind} } @{ $c->history(@_)->{events} } }
sub text { my ($state) = @_; return join ' ', map {"$_=$state->{$_}"} sort keys %$state }

sub scan_text
{
	my $entries = eval { $c->scan_all(start => 'k', end => 'l', limit => 3, @_) } or return $@;
	return text({ map { $_->{key} => $_->{value} } @$entries });
}

# A start begins with the floor that the manifest has, and raises it a moment later. So a read counts only if the floor
# was the same before and after it.
sub value_at_floor
{
	my ($key) = @_;
	my $value;
	poll_until(sub {
		my $floor = figure('history.floor');
		$value = value_at($key, at => $floor);
		return figure('history.floor') == $floor;
	}, 60, 'the floor to stand still');
	return $value;
}

sub wait_gone
{
	my ($version, $what) = @_;
	poll_until(sub { $c->get('k1', at => $version)->{status} eq 'SNAPSHOT_GONE' }, 60, $what);
	pass($what);
	return;
}

# --- the model: { version, last version, state } of each write, and the events of each key ------------------
my (%state, @moments, %events);
my $session = $c->session_open->{session};

sub note_write
{
	my ($version, @changes) = @_;
	for my $i (0 .. $#changes) {
		my ($keys, $value) = @{ $changes[$i] };
		for my $key (grep { defined $value || exists $state{$_} } @$keys) {
			defined $value ? ($state{$key} = $value) : delete $state{$key};
			unshift @{ $events{$key} }, ($version + $i) . ':' . ($value // 'delete');
		}
	}
	push @moments, { version => $version, last => $version + $#changes, state => text(\%state) };
	return;
}

for my $n (1 .. WRITES) {
	my ($dice, $from) = (rand, int rand KEYS - 2);
	my @three = @keys[ $from .. $from + 2 ];
	if ($dice < 0.4) {
		note_write($c->put($three[0], "v$n")->{version}, [ [ $three[0] ], "v$n" ]);
	} elsif ($dice < 0.6) {
		note_write($c->delete($three[0])->{version}, [ [ $three[0] ] ]);
	} elsif ($dice < 0.65) {
		note_write($c->drop_range($three[0], "$three[2]~")->{version}, [ \@three ]);
	} else {
		my @stamp = $dice < 0.8 ? (stamp => [ $session, $n, $n ]) : ();
		note_write($c->batch([ map { op(kind => 'put', key => $_, value => "b$n") } @three ], @stamp)->{version},
			map { [ [$_], "b$n" ] } @three);
	}
	$c->put('padding', PADDING); # so that there are many marks, and several files of log
	$c->checkpoint if $n % 50 == 0;
}

sub all_events
{
	my ($key, $below, @found) = @_;
	do {
		my $page = $c->history($key, limit => 7, below => $below);
		die "HISTORY: $page->{status} $page->{text}\n" if $page->{code} != 0;
		push @found, map { "$_->{version}:" . ($_->{kind} eq 'put' ? $_->{value} : $_->{kind}) } @{ $page->{events} };
		$below = $page->{next};
	} while ($below);
	return "@found";
}

sub check_model
{
	my ($when) = @_;
	my @wrong = grep { scan_text(at => $_->{version}) ne $_->{state} } @moments;
	is(scalar @wrong, 0, "$when: each moment is as it was")
		or diag "at $wrong[0]{version}: " . scan_text(at => $wrong[0]{version}) . ", not $wrong[0]{state}";
	is(all_events($_), "@{ $events{$_} || [] }", "... and the events of $_") for @keys[ 0, 3 ];
	return;
}

check_model('at once');
cmp_ok(figure('compaction.count'), '>', 0, 'compactions have run meanwhile');
my ($batch) = grep { $_->{last} > $_->{version} } reverse @moments;
is(scan_text(at => $_), $batch->{state}, 'any version of a batch names all of it')
	for $batch->{version} + 1, $batch->{last};
is(text({ map { $_->{key} => $_->{value} } grep {$_} map {
	my $e = $c->mget([$_], at => $batch->{version})->{entries}[0]; $e && { %$e, key => $_ } } @keys }),
	$batch->{state}, 'MGET reads the past');
is($c->count_all(start => 'k', end => 'l', at => $batch->{version}), scalar split(' ', $batch->{state}), 'COUNT, too');
is(value_at('k1', at => 1), 'NOT_FOUND', 'a number below the first position is the empty store');
like($c->get('k1', at => $_)->{text}, qr/in the future/, "version $_ is refused at once") for 1 << 40, ~0;
is($c->get('k1', at => 0)->{status}, 'BAD_REQUEST', '0 is no version');
is($c->estimate(at => $batch->{version})->{status}, 'BAD_REQUEST', 'there is no estimate of the past');

$c = $node->restart->client;
check_model('after a restart');
$node->kill9('postmaster');
poll_until(sub { !grep { kill 0, $_ } @{ $node->{orphans} } }, 60, 'the children to end');
$c = $node->start->client;
check_model('after a crash');

subtest 'a snapshot inside a batch' => sub {
	set('snapshot_retention=1min');
	my ($page, $try);
	poll_until(sub {
		my $prefix = 'half' . ++$try;
		my $v = $c->batch([ map { op(kind => 'put', key => "$prefix:$_", value => 1) } 1 .. 4 ])->{version};
		$c->put('later', 1);
		$page = $c->scan(start => "$prefix:", end => "$prefix;", snapshot => $v + 2);
		return $page->{status} ne 'SNAPSHOT_GONE';
	}, 60, 'the WAL writer to know the setting');
	is(scalar @{ $page->{entries} }, 4, 'shows all of it');
	set('snapshot_retention=0');
};

subtest 'times and expiry' => sub {
	my $v = $c->put('brief', 'here', ttl => 300)->{version};
	my ($put) = @{ $c->history('brief')->{events} }[-1];
	is($put->{expires}, $put->{time} + 300, 'a put has its time and its deadline');
	poll_until(sub { (events('brief'))[0] eq 'expire' }, 60, 'HISTORY to show the expiry without a write');
	is(value_at('brief'), 'NOT_FOUND', 'the key has expired');
	$c->delete('brief');
	for (1 .. 3) { $c->batch([ map { op(kind => 'put', key => $_, value => 1) } qw(a z) ]); $c->checkpoint }
	poll_until(sub { figure('level.0.tables') < 3 }, 60, 'compactions');
	is(join(' ', events('brief')), 'expire here', 'a deletion of what has expired is no event');
	is(value_at('brief', at => $v), 'here', 'at its version it is still there');
	is($c->get('brief', at => $v)->{ttl}, 300, '... with the TTL of then');
	is(join(' ', map { value_at('brief', at_time => $put->{time} + $_) } -1, 0, 299, 300),
		'NOT_FOUND here here NOT_FOUND', 'times are exact to the millisecond');
	is(scalar(grep {$_} @{ $c->mget([ ('brief') x 3000 ], at => $v)->{entries} }), 3000, 'a long MGET keeps the time');
	like($c->get('brief', at_time => $put->{time} + 3_600_000)->{text}, qr/in the future/, 'a later time is refused');
	is(value_at('brief', at_time => 1000), 'SNAPSHOT_GONE', 'an earlier one is too old');

	$v = $c->put('quiet', 'here', ttl => 200)->{version};
	is(value_at('quiet', at => $v), 'here', 'another key');
	my $then = $c->history('quiet')->{events}[-1]{time};
	is(value_at('quiet', at_time => $then + 250), 'NOT_FOUND', 'a time after the last record waits for the clock');
};

subtest 'COMPACT' => sub {
	my ($before, $at) = @moments[ 99, 100 ];
	is($c->compact($at->{version})->{version}, $at->{version}, 'it answers with the floor');
	for my $when ('at once', 'after a restart') {
		my $r = $c->get('k1', at => $before->{version});
		is("$r->{status} $r->{detail}", "SNAPSHOT_GONE $at->{version}", "$when: what is older is refused");
		is(scan_text(at => $at->{version}), $at->{state}, '... the revision itself is there');
		$c->checkpoint;
		$c = $node->restart->client;
	}
	is($c->compact($before->{version})->{status}, 'SNAPSHOT_GONE', 'it does not go back');
	is($c->compact(1 << 40)->{status}, 'BAD_REQUEST', '... nor into the future');
	$c->put('kept', 'old');
	$c->put($_, 'secret') for qw(kept secret);
	my $deleted = $c->delete('secret')->{version};
	$c->compact($deleted);
	my $revision = figure('history.revision');
	$c->checkpoint;
	$c = $node->restart('immediate')->client;
	is(join(' ', events('secret')), 'delete secret', 'COMPACT at a deletion keeps that event, and the value before it');
	cmp_ok(figure('history.revision'), '>=', $revision, 'the revision does not fall in a crash');
	is($c->compact(0)->{status}, 'OK', 'all history ends');
	is(join(' ', events('secret')), '', 'nothing is left of a deleted key');
	is_deeply([ map {"$_->{value} $_->{time}"} @{ $c->history('kept')->{events} } ], ['secret 0'],
		'of another one its value, without a time');
};

subtest 'history_max_size' => sub {
	set('history_retention=manual', 'history_max_size=1MB');
	my $v = $c->put('k1', 'first')->{version};
	$c->put('padding', PADDING x 10) for 1 .. 45;
	my $last = $c->put('k1', 'last')->{version};
	$c->checkpoint;
	wait_gone($v, 'old writes go');
	wait_idle($node, only => 'history');
	poll_until(sub { !-e sprintf '%s/wal/%016x.kvw', $node->dir, $v >> 20 }, 60, 'their log to go');
	$c = $node->restart->client;
	is(value_at('k1', at => $v), 'SNAPSHOT_GONE', 'they do not come back with a restart');
	is(value_at('k1', at => $last - 8), 'first', 'newer ones stay');
	is(value_at_floor('k1'), 'first', 'the floor can be read');
	set('history_max_size=256MB');
};

subtest 'history yields' => sub {
	my $v = $c->put('k1', 'before')->{version};
	$c->put('k1', 'after');
	poll_until(sub { figure('snapshot.floor') > $v + 8 }, 60, 'snapshots to end');
	is(value_at('k1', at => $v), 'before', 'history outlasts snapshots');
	is($c->checkpoint(compact => 1)->{status}, 'OK', 'checkpoint --compact');
	is(value_at('k1', at => $v), 'SNAPSHOT_GONE', '... ends it');
	cmp_ok(figure('history.yields'), '>', 0, '... and counts that');
	poll_until(sub { $c->get('k1', at => figure('history.revision'))->{status} eq 'OK' }, 60, 'a valid revision');

	my $ranges = [ map { op(kind => 'delete_range', key => "r$_", value => "r$_~") } 1 .. 64 ];
	for (1 .. 2 * figure('ranges.kept_max') / 64) {
		poll_until(sub { $c->batch($ranges)->{status} eq 'OK' }, 60, 'room for range deletions');
	}
	poll_until(sub { figure('ranges.kept') < figure('ranges.kept_max') / 2 }, 60, 'history to stop yielding');
	pass('twice as many range deletions as are kept');
};

subtest 'history yields before a move would wait for it' => sub {
	my $small = Kvd::Test->new('small')->init(metadata_size => '1MB', snapshot_retention => '100ms')->start;
	my $client = $small->client;
	my $most = $client->stats('ranges')->{'ranges.kept_max'};
	my $for_moves = $most - int($most / 4) - 64;
	cmp_ok($for_moves + 1, '<', int($most / 2), 'a move needs more than half of the room');
	$client->drop_range("r$_", "r$_~") for 0 .. $for_moves;
	ok(poll_until(sub { $client->stats('ranges')->{'ranges.kept'} <= $for_moves }, 60, 'room'), '... and gets it');
	$small->stop;
};

subtest 'a full disk' => sub {
	my $v = $c->put('k1', 'before')->{version};
	$c->put('k1', 'after');
	set('disk_reserve=1024TB');
	poll_until(sub { figure('space.full') }, 60, 'the disk to count as full');
	wait_gone($v, 'history yields');
	is($c->put('k1', 'refused')->{status}, 'NO_SPACE', 'writes are refused');
	is($c->compact(0)->{status}, 'OK', '... but COMPACT is not');
	set('disk_reserve=0');
	poll_until(sub { $c->put('k1', 'again')->{code} == 0 }, 60, 'writes to be taken');
};

subtest 'history_retention' => sub {
	$c->put('k1', 'secret');
	my $v = $c->delete('k1')->{version};
	is(join(' ', (events('k1'))[ 0, 1 ]), 'delete secret', 'the last write is a deletion');
	set('history_retention=300ms');
	wait_gone($v, 'it goes although nothing else is written');
	is(join(' ', events('k1')), '', '... with the value');
	is(value_at('kept', at => figure('history.revision')), 'secret', 'the current revision stays valid');
};

done_testing;
