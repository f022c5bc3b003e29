#!/usr/bin/perl
#
# files.t - contrib/monitoring fits the server that it watches.
#
# Why so: a rule on a metric that does not exist is valid, and never fires; a panel on one is empty, and looks like a
# quiet server. So every name, label and value that the files use is looked for in /metrics of a real cluster.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP;
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Metrics;

my $tree = "$FindBin::Bin/../..";
my $files = "$tree/contrib/monitoring";
my $rules = slurp("$files/kvd-alerts.yml");
my $dashboard = JSON::PP->new->utf8->decode(slurp("$files/kvd-dashboard.json"));
my @panels = @{ $dashboard->{panels} };

# 1. What two nodes show when they have served a client: { name => { label => { value => 1 } } }.
my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0)->start;
my $leader = $cluster->wait_leader;
my $c = $leader->client;
is($_->{status}, 'OK', 'a request') for $c->put('k', 'v'), $c->get('k'), $c->mget(['k']), $c->incr('n', 1),
	$c->delete('k');
$cluster->wait_for(sub { grep {/^kvd_replication_lag_seconds/} keys %{ metrics($leader->{client_port}) } }, 60,
	'the lag of the other node');
$cluster->wait_for(sub { $leader->kvctl(qw(limit set k --cache 1MB))->{code} == 0 }, 60, 'a cache');
$cluster->wait_for(sub { grep {/^kvd_limit_used_bytes/} keys %{ metrics($leader->{client_port}) } }, 60, 'its size');
my %there = (up => {}); # Prometheus makes that one
for my $sample (map { keys %{ metrics($_->{client_port}) } } $cluster->nodes) {
	my ($name, $labels) = $sample =~ /\A(\w+)(?:\{(.*)\})?\z/s;
	$there{$name} ||= {};
	$there{$name}{$1}{$2} = 1 while ($labels // '') =~ /(\w+)="([^"]*)"/g;
}

# What is wrong with a query, as far as the server tells. Labels of the scrape are not the server's.
sub misses
{
	my ($expr) = @_;
	my @wrong;
	my $names = $expr =~ s/\b(?:by|on|without|group_left)\s*\([^)]*\)//gr =~ s/"[^"]*"//gr =~ s/\{[^}]*\}//gr;
	push @wrong, "no metric $_" for grep { !$there{$_} } $names =~ /\b((?:kvd|process)_\w+|up)\b/g;
	while ($expr =~ /\b(\w+)\{([^}]*)\}/g) {
		my ($name, $selector) = ($1, $2);
		while ($selector =~ /(\w+)=~?"([^"]*)"/g) {
			my ($label, $values) = ($1, $2);
			next if $label =~ /\A(?:job|cluster|instance)\z/;
			push @wrong, map {"$name has no $label $_"} grep { !$there{$name}{$label}{$_} } split /\|/, $values;
		}
	}
	return @wrong;
}

# 2. Alerts, and the page that says what to do.
my @expr = $rules =~ /^ +expr: (?:>-\n((?: {10}.*\n)+)|(.*)\n)/mg;
@expr = grep {defined} @expr;
cmp_ok(scalar @expr, '>', 15, 'there are rules');
is_deeply([ map { misses($_) } @expr ], [], 'every metric of a rule exists');
my %alert = map { $_ => 1 } $rules =~ /alert: (\w+)/g;
my ($section) = slurp("$tree/doc/troubleshooting.md") =~ /^## Alerts\n(.*?)^## /ms;
my %said = map { $_ => 1 } map {/`(Kvd\w+)`/g} map {/^\| (.*?) \| /} split /\n/, $section;
is_deeply([ sort keys %said ], [ sort keys %alert ], 'doc/troubleshooting.md names each alert');
my @tests = glob "$files/kvd-alerts-test*.yml";
my %tested = map { $_ => 1 } map { slurp($_) =~ /alertname: (\w+)\n/g } @tests;
is_deeply([ sort keys %tested ], [ sort keys %alert ], '... and each has a test in which it fires');

# 3. The dashboard.
my @queries = map { $_->{expr} } map { @{ $_->{targets} || [] } } @panels;
cmp_ok(scalar @queries, '>', 20, 'there are panels');
is_deeply([ map { misses($_) } @queries, $dashboard->{annotations}{list}[0]{target}{expr} ], [],
	'every metric of a panel exists');
is_deeply([ grep { /\b(?:rate|increase)\(/ && !/\[\$__rate_interval\]/ } @queries ], [], 'rates follow the zoom');
is_deeply([ grep { !/cluster=~"\$cluster", instance=~"\$instance"/ } @queries ], [], 'every panel follows the choice');
my %variable = map { $_->{name} => $_ } @{ $dashboard->{templating}{list} };
is($variable{datasource}{type}, 'datasource', 'the data source is chosen');
like($variable{$_}{query}{query}, qr/\Alabel_values\(kvd_build_info.*, $_\)\z/, "$_ is chosen")
	for qw(cluster instance);
is_deeply([ grep { $_->{type} ne 'row' && $_->{datasource}{uid} ne '${datasource}' } @panels ], [],
	'... by every panel');
is($dashboard->{uid}, 'kvd-overview', 'its address stays');
my (%id, %place, @clash);
for my $p (@panels) {
	my $at = $p->{gridPos};
	push @clash, "id of $p->{title}" if $id{ $p->{id} }++;
	for my $x ($at->{x} .. $at->{x} + $at->{w} - 1) {
		push @clash, "place of $p->{title}"
			if grep { $place{"$x,$_"}++ || $x > 23 } $at->{y} .. $at->{y} + $at->{h} - 1;
	}
}
is_deeply(\@clash, [], 'no two panels share an id or a place');

# 4. What Prometheus' own tool says, where it is installed.
SKIP: {
	skip 'no promtool here', 4 if !grep { -x "$_/promtool" } split /:/, $ENV{PATH};
	my @plain = map { s/'/''/gr =~ s/\$__rate_interval/1m/gr } @queries;
	spew(test_dir() . '/panels.yml', join '', "groups:\n  - name: panels\n    rules:\n",
		map {"      - expr: '$_'\n        record: panel\n"} @plain);
	spew(test_dir() . "/$_", slurp("$files/$_")) for qw(prometheus.yml kvd-alerts.yml);
	spew(test_dir() . '/kvd.token', "kvd_token\n");
	for my $command ([ qw(check config), test_dir() . '/prometheus.yml' ], [ qw(check rules), "$files/kvd-alerts.yml" ],
		[ qw(test rules), @tests ], [ qw(check rules --lint=none), test_dir() . '/panels.yml' ]) {
		my $r = run_command('promtool', @$command);
		is($r->{code}, 0, "promtool @$command[0, 1]") or diag $r->{out}, $r->{err};
	}
}

done_testing;
