#!/usr/bin/perl
#
# cuts_and_pauses.t - ioredis, redis-py and Ruby's client at all nodes notice only a delay when a node is cut off or
# paused for up to 8 seconds. After a longer fault they may get errors, but no write is done twice without one.
#
# Why so: the libraries are unchanged, and ioredis repeats the requests of a closed connection. Each program has a
# blocked worker, so the nodes take all its connections for those of a worker. Most faults hit the leader.
#
# There are three short faults. KVD_FAULTS_SHORT and KVD_FAULTS_LONG set the numbers; KVD_SOAK=1 means 100 and 8.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(pairs shuffle);
use Time::HiRes qw(sleep);
use Kvd::Counters;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Test;

use constant {
	SHORT => $ENV{KVD_FAULTS_SHORT} // ($ENV{KVD_SOAK} ? 100 : 3),
	LONG => $ENV{KVD_FAULTS_LONG} // ($ENV{KVD_SOAK} ? 8 : 0),
};

plan skip_all => 'this suite operates nodes of kvd' if $ENV{KVD_ON_REDIS};
plan skip_all => 'kvd was built without Lua' if !has_lua();
seed();

my $cluster = Kvd::Production->new(all_links => 1, election => 1000, steady => 1)->start;
my $counters = Kvd::Counters->new;
my @started = grep {
	my $language = $_;
	$counters->start($language, { map { ("$language:" . $_->name => $cluster->redis_url($_->port)) } $cluster->nodes });
} qw(js py rb);
plan skip_all => 'the libraries are not installed: make test-deps' if !@started;
note "programs: @started";

# What others say to the node travels there on their connections, and back on its own.
sub hold
{
	my ($node, $on_links_to, $on_links_from) = @_;
	my ($name, $proxy) = ($node->name, $cluster->proxy);
	$proxy->set([ grep {/>$name\z/} $proxy->links ], hold => $on_links_to);
	return $proxy->set([ grep {/\A$name>/} $proxy->links ], hold => $on_links_from);
}

my @FAULTS = pairs(
	'hears nothing' => sub { hold(@_, qw(there back)) },
	'is cut off' => sub { hold(@_, qw(both both)) },
	'is paused' => sub { $cluster->stop(@_) },
	'is not heard' => sub { hold(@_, qw(back there)) },
);

# Of each twelve faults, eight hit the leader.
sub inflict
{
	my ($number, $seconds) = @_;
	my ($what, $fault) = @{ $FAULTS[ $number % @FAULTS ] };
	my $role = $number % 12 < 8 ? 'the leader' : 'a follower';
	my ($node) = $role eq 'the leader' ? $cluster->wait_leader : shuffle $cluster->followers;
	$fault->($node);
	sleep $seconds;
	$node->{stopped} ? $cluster->cont($node) : $cluster->heal;
	$counters->wait_for_calls;
	$cluster->wait_settled;
	return sprintf '%s %s for %.1f s', $role, $what, $seconds;
}

$counters->wait_for_calls;
for my $number (0 .. SHORT - 1) {
	my $name = inflict($number, SHORT < 10 ? 2 + rand 3 : 1 + rand 7);
	is(join('', map { $counters->take($_) } qw(wrong error)), '', "$name: no error, gap or double");
}
for my $number (0 .. LONG - 1) {
	my $name = inflict($number < @FAULTS ? $number : $number + @FAULTS, 13 + rand 12);
	is(join('', $counters->take('wrong')), '', "$name: no silent double");
	note substr $_, 0, 150 for $counters->take('error');
}

$counters->stop;
$cluster->no_crashes;
$cluster->stop_node($_) for $cluster->nodes;
done_testing;
