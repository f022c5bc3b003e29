#!/usr/bin/perl
#
# upgrade_history.t - from the last release without history to this one: stores, backups, and a cluster under load.
#
# Why so: history adds an operation, a system key and a format of the manifest, and the older release stops at each of
# them. So none may appear before the last node is upgraded, also not in tables that an older node fetches or opens
# again. upgrade.t checks the feature levels themselves.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Release;

my ($old, $why) = release_programs('9151a58');
plan skip_all => $why if !defined $old;
seed();

sub with_old { my ($code) = @_; local $ENV{KVD_BIN} = $old; return $code->() }

sub begins_here
{
	my ($node, $before) = @_;
	my $c = $node->client;
	is(join(' ', map { $c->get($_)->{value} } qw(flushed logged)), 'one two', 'it has the data');
	is($c->get('logged', at => $before)->{status}, 'SNAPSHOT_GONE', 'history does not reach into the older release');
	my $version = $c->put('logged', 'three')->{version};
	$c->delete('logged');
	$c->checkpoint;
	$c = $node->restart->client;
	is($c->get('logged', at => $version)->{value}, 'three', '... but from the upgrade on');
	is(join(' ', map { $_->{value} || $_->{kind} } @{ $c->history('logged')->{events} }), 'delete three two', 'events');
	$node->stop;
	is(run_command(kvd_bin('kvd'), '-D', $node->dir, '--check')->{code}, 0, 'kvd --check');
	return;
}

my ($node, $repo) = (Kvd::Test->new('alone'), test_dir() . '/backups');
my $before = with_old(sub {
	my $c = $node->init->start->client;
	$c->put('flushed', 'one');
	$c->checkpoint;
	my $version = $c->put('logged', 'two')->{version};
	is($node->kvctl('backup', $repo)->{code}, 0, 'a backup of the older release');
	$node->stop;
	return $version;
});
subtest 'its store' => sub { begins_here($node->start, $before) };
subtest 'its backup' => sub {
	my $restored = Kvd::Test->new('restored');
	is(run_command(kvd_bin('kvd'), '-D', $restored->dir, '--restore', $repo)->{code}, 0, 'kvd --restore');
	$restored->append_conf(%Kvd::Test::SMALL);
	begins_here($restored->start, $before);
};

my $cluster = Kvd::Cluster->new(nodes => 3, election => 500, proxy => 0);
with_old(sub { $cluster->start });
my ($first, @rest) = ($cluster->followers, $cluster->wait_leader);
my $journal = $cluster->journal('upgrade', writers => 2, rate => 500, uri => 'timeout=60s');

sub replace
{
	my ($member, $start) = @_;
	$cluster->stop_node($member);
	$journal->wait_progress(mark => $journal->mark);
	$start->(sub { $cluster->start_node($member) });
	$cluster->wait_leader;
	$journal->wait_progress;
	return;
}
sub with_new { return $_[0]->() }

replace($first, \&with_new);
my $r = $first->client->history('key', read => 'local');
like("$r->{status} $r->{text}", qr/^BUSY .* history need feature level 3/, 'no history while others are older');
$cluster->wait_for(sub {
	$cluster->kvctl('cluster', 'transfer', $rest[0]->name) if $cluster->wait_leader == $first;
	return (Kvd::Redis->new($first->port)->call(qw(BLPOP list 0.01)) // '') =~ /^ERR the leader has no blocking/;
}, 60, 'BLPOP to say that the leader is older');
my $password = $cluster->kvctl(qw(user add app app:=rw))->{out} =~ s/\n\z//r;
$cluster->wait_for(sub {
	my @answers = Kvd::Redis->new($first->port)->ask([ 'AUTH', 'app', $password ], [qw(EXISTS app:k)]);
	return "@answers" eq "+OK\r\n :0\r\n";
}, 60, "an older leader to take a user's request, although the nodes have no secret");
is($first->client->checkpoint(compact => 1)->{status}, 'OK', 'this release writes tables and a manifest');
replace($first, \&with_old);
is($first->client->get('key', read => 'local')->{status}, 'NOT_FOUND', '... which the older one still opens');
replace($_, \&with_new) for $first, $rest[0];
$cluster->wait_for(sub {
	$cluster->kvctl('cluster', 'transfer', $first->name) if $cluster->wait_leader != $first;
	return Kvd::Redis->new($first->port)->call(qw(RPUSH list x)) =~ /^ERR hashes, lists.* need feature level 3/;
}, 60, 'a new leader to refuse collections');
replace($rest[1], \&with_new);
$cluster->wait_for(sub { !grep { !($cluster->stats($_) || {})->{'history.floor'} } $cluster->nodes }, 60, 'history');
my ($version) = map { my $value = $_; $cluster->by_leader(sub { $_[0]->put('key', $value) })->{version} } qw(one two);
is($_->client->get('key', at => $version, read => 'local')->{value}, 'one', $_->name . ' has it') for $cluster->nodes;
is(Kvd::Redis->new($first->port)->call(qw(RPUSH list x)), 1, 'collections are possible now');
Kvd::Redis->new($first->port)->call(qw(DEL list));
$r = $journal->finish;
is($r->{failed} + $r->{unknown}, 0, "no request failed or ended in doubt, of $r->{operations}");
$journal->verify;
$cluster->wait_same;
done_testing;
