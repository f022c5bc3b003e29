#!/usr/bin/perl
#
# prometheus.t - Prometheus itself watches a cluster: every panel of the dashboard has data, and alerts come and go.
#
# Why so: a query may be valid and name only what exists, and still join nothing with nothing: an empty panel, an alert
# that never comes. A minute of the rules lasts 0.3 s here. After how many of them an alert comes is in
# kvd-alerts-test.yml.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP;
use Kvd::Cluster;
use Kvd::Metrics;
use Kvd::Test;

plan skip_all => 'prometheus is not installed' if !grep { -x "$_/prometheus" } split /:/, $ENV{PATH};

use constant MINUTE_MS => 300;
my $files = "$FindBin::Bin/../../contrib/monitoring";
my $dir = test_dir();
my $json = JSON::PP->new->utf8;

# 1. Three nodes, and the files as a user has them, but for addresses and time.
my $cluster = Kvd::Cluster->new(nodes => 3, election => 500, proxy => 0)->start;
my $leader = $cluster->wait_leader;
my $targets = join ', ', map {"'127.0.0.1:$_->{client_port}'"} $cluster->nodes;
my %minutes = (s => 1 / 60, m => 1, h => 60);
my $rules = slurp("$files/kvd-alerts.yml")
	=~ s/(\[|for: |offset )(\d+)([smh])\b/$1 . $2 * $minutes{$3} * MINUTE_MS . 'ms'/ger;
# Seconds that are compared with seconds.
$rules =~ s/(leaderless_seconds_total\S+ >|lag_seconds >) (\d+)/"$1 " . $2 * MINUTE_MS \/ 60000/ge;
spew("$dir/kvd-alerts.yml", $rules);
my $config = slurp("$files/prometheus.yml") =~ s/_interval: \K15s/200ms/gr =~ s/targets: \[\K[^]]*/$targets/r;
spew("$dir/prometheus.yml", $config);
$cluster->kvctl(qw(user add prometheus --monitor --no-password));
spew("$dir/kvd.token", $cluster->kvctl(qw(token add prometheus))->{out});
my $port = keep_port();
my $prometheus = start_command({ out => "$dir/prometheus.log", err => "$dir/prometheus.log" }, 'prometheus',
	"--config.file=$dir/prometheus.yml", "--storage.tsdb.path=$dir/series", "--web.listen-address=127.0.0.1:$port");
END { my $code = $?; kill 'KILL', $prometheus if $prometheus; $? = $code }

sub ask
{
	my ($path) = @_;
	my ($text) = eval { page($port, "/api/v1/$path") } or return undef;
	$text =~ s/\A[^{]*//; # it may come in chunks
	return $json->decode($text =~ s/\r\n[0-9a-f]+\r\n//gr)->{data};
}

sub query
{
	my ($expr) = @_;
	my $data = ask('query?query=' . $expr =~ s/([^\w.-])/sprintf '%%%02X', ord $1/ger) or return ();
	return @{ $data->{result} };
}

# 2. Panels, as they are when somebody looks at all nodes.
my @panels;
for my $panel (@{ $json->decode(slurp("$files/kvd-dashboard.json"))->{panels} }) {
	push @panels, map { [ $panel->{title}, $_->{expr} =~ s/\$(?:cluster|instance)/.*/gr =~ s/\$__rate_interval/5s/gr ] }
		@{ $panel->{targets} || [] };
}
cmp_ok(scalar @panels, '>', 30, 'there are panels');
$cluster->wait_for(sub { $leader->kvctl(qw(limit set k --cache 100MB))->{code} == 0 }, 60, 'a cache');
my $n = 0;
my $archive = start_command({}, kvd_bin('kvctl'), '-p', $leader->port, 'archive', "$dir/backups");
$cluster->wait_for(sub {
	my $c = $leader->client;
	$n++;
	$c->put("k$n", 'v' x 100);
	$c->get($_) for "k$n", 'missing';
	$leader->kvctl('checkpoint') if $n == 1;
	@panels = grep { !query($_->[1]) } @panels;
	return !@panels;
}, 60, sub { 'data for ' . join '; ', map {"$_->[0]: $_->[1]"} @panels });
pass('every panel has data');
kill 'KILL', $archive;

# 3. Alerts.
sub firing
{
	my $alerts = (ask('alerts') || {})->{alerts} || [];
	return { map { $_->{labels}{alertname} => $_ } grep { $_->{state} eq 'firing' } @$alerts };
}

sub fires
{
	my ($name, $why) = @_;
	my $alert;
	$cluster->wait_for(sub { $alert = firing()->{$name} }, 60, "$name; there are only " . join ' ', keys %{ firing() });
	unlike($json->encode($alert->{annotations}), qr/no value|%!|error/, "$name fires: $why") or diag explain $alert;
	return;
}

$leader->kvctl('config', 'set', 'disk_reserve', '1000TB');
fires('KvdWritesRefused', 'a disk is full');
$leader->kvctl('config', 'reset', 'disk_reserve');
my ($dead, $last) = $cluster->followers;
$last->kill9('walwriter');
fires('KvdCrashed', 'a process ended');
$cluster->kill9($dead);
fires('KvdNodeDown', 'a node is stopped');
$cluster->kill9($last);
fires($_, 'two of three are stopped') for qw(KvdNoMajority KvdNoLeader);
$cluster->start_node($_, no_wait => 1) for $dead, $last;
$_->wait_ready for $dead, $last;
$cluster->wait_for(sub { !%{ firing() } }, 60, sub { 'the end of ' . join ' ', keys %{ firing() } });
pass('all alerts end');
done_testing;
