#!/usr/bin/perl
#
# quiet_readers.t - history never passes a connected reader that has missed nothing, and how it ages for etcd's clients.
#
# Why so: a watch for changes of configuration is silent for days, and then has to work. Readers that wake every few
# seconds hide a stale position, so these get no progress.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Clocks;
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::Http;
use Kvd::Redis;
use Kvd::Watch;

$ENV{KVD_TEST_NO_PERIODIC_LOOK} = 1;
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0,
	settings => { notify_keyspace_events => 'keyspace,string' })->start;
my $leader = $cluster->wait_leader;
my ($follower, $other) = $cluster->followers;
wait_for_channels($leader, $follower);

sub ctl
{
	my ($node, @words) = @_;
	my $r = $node->kvctl(@words);
	die "kvctl @words: $r->{err}" if $r->{code};
	return $r->{out};
}

sub floor_of { return $_[0]->client->stats('history.')->{'history.floor'} }
sub etcd_at { return Kvd::Etcd->new($_[0]->port) }

# Each opens a reader of the key `cfg`, and returns a function that gives the value of its next event.
my %READERS = (
	'a binary watch' => sub {
		my $w = Kvd::Watch->start($_[0]->client, key => 'cfg', progress => 600_000);
		return sub { $w->change->{events}[0]{value} };
	},
	'an HTTP watch' => sub {
		my $http = Kvd::Http->new($_[0]->port)->send_request(GET => '/v1/watch?key=cfg&progress=10min');
		$http->head;
		return sub {
			my $text;
			do { $text = $http->chunk } until $text =~ /"value"|error/ || $text eq '';
			return $text =~ /"value":"(\w+)"/ ? $1 : $text;
		};
	},
	'an etcd watch' => sub {
		my $w = etcd_at($_[0])->watch(key => 'cfg');
		return sub { my $m = $w->next; $m->{canceled} ? 'cancelled' : $m->{events}[0]{kv}{value} };
	},
	'an observer' => sub {
		my $s = etcd_at($_[0])->stream('election/observe', { name => 'chair' });
		$s->next;
		return sub { my $m = $s->next; $m->{kv}{value} // $m->{error} };
	},
	'a subscriber' => sub {
		my $r = Kvd::Redis->new($_[0]->port);
		$r->call('SUBSCRIBE', 'news');
		return sub { my $m = value_of($r->answer); ref $m ? $m->[2] : $m };
	},
	'a subscriber of a key' => sub {
		my $r = Kvd::Redis->new($_[0]->port);
		$r->call('SUBSCRIBE', '__keyspace@0__:cfg');
		return sub { my $m = value_of($r->answer); ref $m && $m->[2] eq 'set' ? $_[0] : $m };
	},
	'a cache' => sub {
		my $r = Kvd::Redis->new($_[0]->port);
		$r->call(@$_) for [qw(HELLO 3)], [qw(CLIENT TRACKING ON BCAST PREFIX cfg)];
		$r->socket;
		return sub { my $m = $r->answer; $m =~ /\r\ncfg\r\n/ ? $_[0] : $m };
	});

subtest 'age ends no history once a follower has served a watch' => sub {
	etcd_at($follower)->watch(key => 'cfg');
	is($cluster->stats($leader)->{'history.ages'}, 0, 'at the leader');
	$cluster->wait_same;
	ctl($other, 'checkpoint');
	$cluster->stop_node($other);
	$cluster->start_node($other);
	ok(poll_until(sub { !$cluster->stats($other)->{'history.ages'} }, 60, 'the mark'),
		'and at a node that has had no call, after a restart');
	ctl($other, qw(config set history_retention 10min));
	ok(poll_until(sub { $cluster->stats($other)->{'history.ages'} }, 60, 'the setting'),
		'unless history_retention is set, even to its default');
};

my $e = etcd_at($leader);
my $chair = $e->must('election/campaign', { name => 'chair', value => 'v0', lease => $e->grant(3600) })->{leader};
my $redis = Kvd::Redis->new($leader->port);
my %readers = map { my $node = $_; map { ("$_ at " . ($node == $leader ? 'the leader' : 'a follower'),
	$READERS{$_}->($node)) } keys %READERS } $leader, $follower;

sub announce
{
	my ($value) = @_;
	$e->must('election/proclaim', { leader => $chair, value => $value });
	$redis->call(@$_) for [ 'SET', 'cfg', $value ], [ 'PUBLISH', 'news', $value ];
	return;
}

sub all_get
{
	my ($value, $text) = @_;
	is_deeply({ map { ($_ => eval { $readers{$_}->($value) } // $@) } keys %readers },
		{ map { ($_ => $value) } keys %readers }, $text);
	return;
}

sub pass_floor
{
	my ($revision, @nodes) = @_;
	poll_until(sub { !grep { floor_of($_) < $revision } @nodes }, 60, "the floor to reach $revision");
	return;
}

subtest 'connected readers' => sub {
	announce('v1');
	all_get('v1', 'all get a change');
	$e->put('other', 1);
	$e->must('kv/compaction', { revision => my $revision = $e->put('other', 2) });
	pass_floor($revision, $leader, $follower);
	announce('v2');
	all_get('v2', 'after a compaction at the current revision');

	$cluster->stop($follower);
	announce('v3');
	$e->must('kv/compaction', { revision => $e->put('other', 3) });
	$cluster->cont($follower);
	all_get('v3', 'if the compaction arrives together with the change');
	ok(etcd_at($follower)->watch(key => 'cfg', start_revision => $revision)->next->{compact_revision},
		'a new watch from before it is refused at once');

	ctl($_, qw(config set history_retention 200ms)) for $leader, $follower;
	$e->put('other', 4);
	pass_floor($e->put('other', 5), $leader, $follower);
	announce('v4');
	all_get('v4', 'after a silence of more than history_retention');
};

subtest 'renewals of leases end no revision' => sub {
	my $lease = $e->grant(3600);
	my $old = $e->put('lock', 1);
	my $revision = $e->put('lock', 2, lease => $lease);
	pass_floor($old + 1, $leader);
	poll_until(sub { $e->stream('lease/keepalive', { ID => $lease })->next;
		my $s = $leader->client->stats('history.'); $s->{'history.ms'} > 1500 || $s->{'history.floor'} > $revision },
		60, 'the revision to grow old');
	is($e->watch(key => 'lock', start_revision => $revision)->next->{events}[0]{kv}{value}, 2, 'a watch resumes there');
	is($e->call('kv/range', { key => 'lock', revision => $old })->{code}, 11, 'the one before it has ended by age');
};

subtest 'a full disk' => sub {
	my $node = Kvd::Test->new('full')->init->start;
	my $c = $node->client;
	$c->put($_, 1) for qw(a b);
	my $w = Kvd::Watch->start($node->client, prefix => 'a', progress => 600_000);
	ctl($node, qw(config set disk_reserve 1000TB));
	poll_until(sub { $c->put('c', 1)->{status} ne 'OK' }, 60, 'writes to be refused');
	my ($began, $cursor) = (time, $c->delete('a')->{version});
	$c->delete('b');
	$c->checkpoint(compact => 1);
	my $resumed = Kvd::Watch->once($c, key => 'a', cursor => $cursor);
	is($w->text, 'delete a', 'a connected watch goes on');
	SKIP: {
		skip 'the machine has taken longer than history stays', 1 if time - $began > 9;
		is($resumed->{error}{status} // $resumed->text, 'delete a', 'and a recent cursor resumes');
	}
};

subtest 'an outage that is longer than history_retention' => sub {
	plan skip_all => 'the hook for clocks needs Linux' if $^O ne 'linux';
	my $clocks = Kvd::Clocks->new;
	my @under = (under => [ $clocks->under('away') ]);
	my $node = Kvd::Test->new('away')->init->start(@under);
	my $cursor = $node->client->put('a', 1)->{version};
	$node->client->put($_, 1) for qw(b c);
	$node->stop;
	$clocks->jump(3600);
	my $began = time;
	$node->start(@under)->client->put('d', 1);
	sleep 1; # the floor is looked at ten times a second
	my $resumed = Kvd::Watch->once($node->client, key => 'a', cursor => $cursor);
	SKIP: {
		skip 'the machine has taken longer than history stays', 1 if time - $began > 13;
		like($resumed->{error}{status} // $resumed->text, qr/\Aput a/, 'a watch has time to come back');
	}
	$clocks->speed(10);
	ok(poll_until(sub { floor_of($node) > $cursor }, 60, 'the floor to rise'), '... and then history ages');
	$node->stop;
};

done_testing();
