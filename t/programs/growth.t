#!/usr/bin/perl
#
# growth.t - twelve programs notice nothing while their server grows to three shards, is rebalanced, and shrinks to one.
#
# Why so: the programs have plain clients, no tags and no pins, and they never rest. Other data, ten times as large as
# theirs, lies between their keys, so the rebalance has to cut there. It might leave their keys where they are, so the
# new shards get most of the weight. KVD_SOAK=1 makes the new shards clusters, too.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(sum uniq);
use Kvd::Production;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Steady;
use Kvd::Test;

use constant { PAGES => 3000, PAGE_BYTES => 600 };

Kvd::Production->or_skip;
plan skip_all => 'this suite operates nodes of kvd' if $ENV{KVD_ON_REDIS};
plan skip_all => 'kvd was built without Lua' if !has_lua();

my @OTHER_DATA = qw(article: item: page: track: view:);
my $cluster = Kvd::Production->new(proxy => 0)->start;
my @followers = $cluster->followers;
my $c = Kvd::Redis->new($followers[0]->port);
my @running;
my $pages = 0; # under each prefix of the other data

sub shard
{
	my (@words) = @_;
	my $r = $cluster->kvctl(qw(--timeout 120s shard), @words);
	is($r->{code}, 0, "shard @words") or diag $r->{err};
	note $r->{out}, $r->{err};
	Kvd::Shards::wait_moves($cluster->wait_leader);
	return check_running("... $words[0]", @running);
}

sub add_shard
{
	my ($name, $letter) = @_;
	my $new = Kvd::Cluster->new(nodes => $ENV{KVD_SOAK} ? 3 : 1, letter => $letter, proxy => 0);
	$_->{settings} = { $cluster->admit($_->port) } for $new->nodes;
	shard('add', $name, '127.0.0.1:' . $new->start->wait_leader->port, qw(--weight 300));
	return $new;
}

sub bytes_of { my (@keys) = @_; return sum map { value_of($_) // 0 } $c->ask(map { [ qw(MEMORY USAGE), $_ ] } @keys) }

sub add_pages_up_to
{
	my ($last) = @_;
	return if $last <= $pages;
	for my $prefix (@OTHER_DATA) {
		$c->ask(map { [ 'SET', "$prefix$_", pack 'N*', map { rand 2**32 } 1 .. PAGE_BYTES / 4 ] } $pages + 1 .. $last);
	}
	$pages = $last;
	return;
}

sub check_other_data
{
	my ($when) = @_;
	return is(sum(map { scalar @{ $c->call('KEYS', "$_*") } } @OTHER_DATA), $pages * @OTHER_DATA, "all is there $when");
}

seed();
wait_for_channels($cluster->nodes);
add_pages_up_to(PAGES);
push @running, Kvd::Steady->of_kind($_, $cluster, name => $_, port => $followers[ @running % 2 ]->port)
	for Kvd::Steady->kinds;
check_running('the start', @running);

my @new = (add_shard('s2', 'p'), add_shard('s3', 'q'));
my $is_other = join '|', @OTHER_DATA;
# The programs' data grows with time, so a slow machine needs more of the other data.
my $theirs = bytes_of('none', grep { !/\A(?:$is_other)/ } @{ $c->call(qw(KEYS *)) });
add_pages_up_to(1 + int 10 * $theirs / (PAGE_BYTES * @OTHER_DATA));
shard('rebalance');
check_other_data('after the rebalance');
for my $shard (@new) {
	my ($keys) = Kvd::Redis->new($shard->wait_leader->port)->call(qw(INFO keyspace local)) =~ /db0:keys=(\d+)/;
	cmp_ok($keys, '>', $pages, 'a new shard has its part of the keys');
}
shard('remove', $_) for qw(s2 s2 s3 s3);
check_other_data('in the one shard that is left');

drain(grep { $_->{queue} } @running);
for my $program (@running) {
	is(join("\n", uniq $program->said('error'), $program->log =~ /^.*(?:ERR|Error|MOVED|CROSSSLOT).*/mg), '',
		sprintf '%s gets no error in %d calls', $program->name, scalar $program->said('ok'));
	is(join(' ', $program->jobs_not_done, $program->jobs_done_twice), '', '... and runs each job once')
		if $program->{queue};
	$program->stop;
}
for my $shard ($cluster, @new) {
	$shard->no_crashes;
	$shard->stop_node($_) for $shard->running;
}
done_testing;
