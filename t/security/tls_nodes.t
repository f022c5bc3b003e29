#!/usr/bin/perl
#
# tls_nodes.t - nodes that share a secret encrypt what they say to each other, without certificates.
#
# Why so: data leaves a node in three ways: log to followers, requests passed on to the leader, and tables copied by a
# new member. All of it goes through proxies here that write down what they see, once with encryption and once without,
# so that it is certain that they would have seen it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Tls;

my $missing = tls_missing();
plan skip_all => $missing if defined $missing;
my $file = test_dir() . '/secret';
for my $name ($file, "$file.other") {
	my $r = run_command(kvd_bin('kvd'), '--make-secret', $name);
	die $r->{err} if $r->{code} != 0;
}

# --- settings that cannot work ------------------------------------------------------------------------------
my $alone = Kvd::Test->new('alone')->init;
Kvd::Tls->new('ca')->issue('n1');
my %with = tls_settings('n1', 'require');
for my $case ([ { peer_tls => 'require' }, qr/set peer_secret_file, too/, 'encryption without a secret' ],
	[ { %with, peer_port => keep_port(), peer_secret_file => $file, peer_tls => 'off' },
		qr/does not work with peer_tls = off/, 'nodes that may not encrypt' ],
	[ { %with, peer_port => keep_port() }, qr/in a cluster needs peer_secret_file/, 'nodes that could not talk' ])
{
	my ($settings, $why, $name) = @$case;
	my $r = $alone->start(fails => 1, args => [ map { ('-c', "$_=$settings->{$_}") } sort keys %$settings ]);
	is($r->{code}, 1, "no start: $name");
	like($r->{out}, $why, '... with the reason');
}

# --- what travels ---------------------------------------------------------------------------------------------
my $record = test_dir() . '/travels';
$ENV{KVD_PROXY_RECORD} = $record;
my $cluster = Kvd::Cluster->new(nodes => 2, spare => 1,
	settings => { peer_secret_file => $file });
my $doors = Kvd::Proxy->start(map { $_ => '127.0.0.1:' . $cluster->node($_)->{client_port} } qw(n1 n2 n3));
delete $ENV{KVD_PROXY_RECORD};
$cluster->node($_)->{settings} = { advertise_address => '127.0.0.1:' . $doors->port($_) } for qw(n1 n2 n3);
$cluster->start;

is($cluster->wait_leader->kvctl('config', 'set', 'follower_requests', 'forward')->{code}, 0, 'requests are passed on');
$_->kvctl('config', 'set', 'follower_requests', 'forward') for $cluster->followers;

my $number = 0;
# Log, a request that is passed on, and a new member's tables: how often is the value seen?
sub seen
{
	my ($wanted) = @_;
	my ($canary) = map { "canary-$_-" x 5 } ++$number;
	my $leader = $cluster->wait_leader;
	my ($follower) = $cluster->followers;
	truncate $record, 0;
	is($leader->client->put("k$number", $canary)->{status}, 'OK', 'a write at the leader');
	is($follower->client->put("f$number", $canary)->{status}, 'OK', '... and through a follower');
	my $count = sub { scalar(() = slurp($record) =~ /canary-/g) };
	$cluster->wait_for(sub { -s $record > 1000 && $count->() >= $wanted }, 60, 'something to be recorded');
	return $count->();
}
is(seen(0), 0, 'nobody sees a value on its way');

is($cluster->wait_leader->kvctl('checkpoint')->{code}, 0, 'tables');
my $new = $cluster->node('n3');
my $settings = $new->{settings};
$new->{settings} = { %$settings, peer_secret_file => '' };
$cluster->blank('n3');
my $r = $cluster->kvctl('cluster', 'add', 'n3@' . $cluster->peer_address('n3'));
like($r->{err}, qr/peer_secret_file/, 'a new node without the secret is told from one that is down');
$new->stop;
$cluster->wipe($new);
$new->{settings} = $settings;
$cluster->blank('n3');
poll_until(sub {
	$r = $cluster->kvctl('cluster', 'add', 'n3@' . $cluster->peer_address('n3'));
	return $r->{err} !~ /try again/;
}, 60, 'a leader that takes a change');
is($r->{code}, 0, 'a new member') or diag $r->{out} . $r->{err};
$cluster->joined('n3');
$cluster->wait_voters(qw(n1 n2 n3));
$cluster->wait_same;
unlike(slurp($record), qr/canary-/, '... nor what a new member gets');

# --- another secret ---------------------------------------------------------------------------------------------
my ($one) = $cluster->followers;
$cluster->stop_node($one);
my %settings = %{ $one->{settings} };
my $mark = $one->log_size;
$one->{settings} = { %settings, peer_secret_file => "$file.other" };
$cluster->start_node($one);
$cluster->wait_for(sub { $one->log($mark) =~ /does not know this cluster's secret \(peer_secret_file\)/ }, 60,
	'a word about another secret');
pass('a node with another secret is told apart');
$cluster->stop_node($one);
$one->{settings} = \%settings;
$cluster->start_node($one);

# --- off and on again, node by node, with clients at work -------------------------------------------------------------
my $journal = $cluster->journal('change', writers => 2, rate => 200, uri => 'timeout=60s');
sub everywhere
{
	my ($value) = @_;
	for my $node ($cluster->nodes) {
		$journal->wait_progress;
		my $from = $node->log_size;
		spew($node->dir . '/kvd.conf', slurp($node->dir . '/kvd.conf') =~ s/^peer_tls.*\n//mgr . "peer_tls = $value\n");
		$node->signal('HUP');
		$cluster->wait_for(sub { $node->log($from) =~ /settings reloaded/ }, 30, 'a reload');
	}
	$journal->wait_progress;
	return;
}
everywhere('prefer');
everywhere('off');
$doors->cut;
$cluster->proxy->cut;
cmp_ok(seen(10), '>=', 10, 'without encryption both values are seen');
everywhere('prefer');
everywhere('require');
is(seen(0), 0, 'nobody sees them after a change-over');
my $report = $journal->finish;
is($report->{failed} + $report->{unknown}, 0, "no request failed or ended in doubt, of $report->{operations}");
$journal->verify;

# --- an encrypted client that a follower sends to the leader ------------------------------------------------
for my $node ($cluster->nodes) {
	my $from = $node->log_size;
	$node->append_conf(tls_settings('n1'));
	$node->signal('HUP');
	$cluster->wait_for(sub { $node->log($from) =~ /settings reloaded/ }, 30, 'a reload');
	is($node->kvctl('config', 'set', 'follower_requests', 'redirect')->{code}, 0, $node->name . ' sends clients on');
}
my $leader = $cluster->wait_leader;
my ($follower) = $cluster->followers;
truncate $record, 0;
my $secure = "kvs://127.0.0.1:$follower->{client_port}/?sslrootcert=" . test_dir() . '/ca.pem';
$r = run_command(kvd_bin('kvctl'), '-u', $secure, 'put', 'sent-on', 'canary-sent-on');
is($r->{code}, 0, 'kvs:// goes on at the leader') or diag $r->{err};
is($leader->client->get('sent-on')->{value}, 'canary-sent-on', '... which has the value');
unlike(slurp($record), qr/canary-/, '... and nobody has seen it');
$cluster->stop_node($_) for $cluster->running;
done_testing;
