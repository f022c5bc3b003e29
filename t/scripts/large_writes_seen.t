#!/usr/bin/perl
#
# large_writes_seen.t - no reader of the log or of history sees half of a write of several records (rule V6).
#
# Why so: each reader meets a complete chain and a void one, and is given positions inside of them.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(uniq);
use Kvd::Backup;
use Kvd::Etcd;
use Kvd::Large;
use Kvd::Redis;
use Kvd::Test;
use Kvd::Watch;
use Kvd::WayBack;

plan skip_all => 'kvd was built without Lua' if !has_lua();

my $node = Kvd::Test->new->init(memtable_size => '32MB', stuck_timeout => '10min')->start;
wait_for_channels($node);
my ($c, $kv, $repo) = (Kvd::Redis->new($node->port), $node->client, Kvd::Backup->new('repo'));
my $last = 'big:' . KEYS;

sub kvctl { my $r = $node->kvctl(@_); return $r->{code} == 0 ? $r->{out} : die "kvctl @_: $r->{err}" }

sub summary
{
	my ($change) = @_;
	return @{ $change->{events} } . ' of ' . join ',', uniq map { $_->{value} } @{ $change->{events} };
}

sub restored
{
	my ($from, @options) = @_;
	my $r = $from->restore(@options);
	return $r->{err} if $r->{code} != 0;
	my $state = state_of(Kvd::Redis->new($r->{node}->start->port));
	$r->{node}->stop;
	return $state;
}

$c->call(large_write());
kvctl('archive', $repo->dir, '--once');
my ($all, $one) = map { Kvd::Watch->start($node->client, @$_) } [ prefix => 'big:' ], [ key => $last ];
my $cursor = $kv->put('mark', 1)->{version};

my $held = hold_large_write($node, chain_end => each_key("redis.call('SET', key, 'void')"));
my $during = Kvd::Backup->new('during');
kvctl('backup', $during->dir);
kill 'KILL', $held->{point}->pid;
$c->call(qw(SET mark 2));
$held->{point}->release;
is(restored($during), 1, 'a backup during a large write has none of it');

is($c->call(large_write(1000)), 2, 'a write follows the void one');
my $inside = $kv->get('big:200')->{version};

subtest 'watches' => sub {
	my $change = $all->change;
	is(summary($change), KEYS . ' of 2', 'a watcher gets all of it as one change, and nothing of the void one');
	is(summary($one->change), '1 of 2', 'so does one whose key is in the last record');
	is(summary(Kvd::Watch->start($node->client, prefix => 'big:', cursor => $cursor, page_bytes => 1024)->change),
		KEYS . ' of 2', '... and one that reads history in small pages');
	like(kvctl(qw(--format json history), $last), qr/"revision": ?"?$change->{revision}\b/,
		'the history of a key names that revision');
	my $etcd = Kvd::Etcd->new($node->port)->watch(key => 'big:', range_end => 'big;', start_revision => $inside + 1);
	is(scalar(() = $etcd->events_until($kv->get($last)->{version})), KEYS - 200,
		"etcd's watch continues after a key in the middle");
};

$c->call(large_write());

subtest 'the past' => sub {
	my $values_at = sub { join ',', uniq kvctl(qw(--format tsv scan --prefix big: --at), @_) =~ /^big:\d+\t(\w+)/mg };
	is($values_at->($inside), 2, 'a read at a version within the write has all of it');
	is($values_at->($cursor + 3000), 1, 'one within the void write has none');
	kvctl('archive', $repo->dir, '--once');
	is(restored($repo, '--lsn', $inside), 1, 'a restore that ends within the write has none of it');
	is(restored($repo), 3, 'one to the end has all');
	kvctl(qw(restore --prefix big: --at), $inside);
	is(state_of($c), 2, 'an undo goes back to a whole write');
};

subtest 'subscribers' => sub {
	my ($listener, @heard) = Kvd::Redis->new($node->port);
	my ($before) = chains($node);
	$c->call(qw(CONFIG SET notify-keyspace-events EA));
	$listener->call(qw(PSUBSCRIBE *));
	$c->call(each_key("redis.call('APPEND', 'told:' .. i, 1); redis.call('PUBLISH', 'news', i)"));
	is((chains($node))[0], $before + 1, 'a large write publishes');
	$c->call(qw(SET end 1));
	push @heard, Kvd::Redis::as_line($listener->answer) until @heard && $heard[-1] =~ / end\z/;
	is_deeply([ map {/news (\d+)\z/} @heard ], [ 1 .. KEYS ], 'its messages arrive in their order');
	is_deeply([ map {/append told:(\d+)\z/} @heard ], [ 1 .. KEYS ], '... and so do its notifications');
};

subtest 'export --follow' => sub {
	my $redis = Kvd::WayBack::redis_or_skip()->start('--save', '');
	my $way = Kvd::WayBack->new($node, $redis, nudge => sub { $c->call(qw(SET nudge 1)) })->start->wait_round;
	my ($copy, %seen) = ($redis->client);
	for my $wanted (3 .. 5) {
		$c->call(large_write(1000));
		poll_until(sub { $seen{ state_of($copy) } = 1; $seen{$wanted} }, 60, 'the copy');
	}
	is(join(' ', grep {/,/} keys %seen), '', 'the copy has each write whole');
	is($way->end('INT'), 0, 'the export ends in order') or diag $way->said;
};

$node->stop;
done_testing;
