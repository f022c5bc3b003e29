#!/usr/bin/perl
#
# metrics.t - GET /metrics: the figures of STATS, in the two formats that programs for monitoring read.
#
# Why so: a scraper drops a whole page for one line that breaks the format, and an alert on a metric that was forgotten
# never fires. So every line is held against the rules of the formats, every figure of STATS must have a row in the
# table of metrics, and what both tell must be the same number.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Metrics;

my $node = Kvd::Test->new('main')->init->start;
my $client = $node->client;
is($client->put("key$_", 'v')->{status}, 'OK', 'a write') for 1 .. 20;
$client->get('key1');

# By the rules of the format: { name{labels} => value }; and { family => type }.
sub parse
{
	my ($page, $open) = @_;
	my (%value, %type, %help, @wrong);
	my $family = '';
	push @wrong, 'the page does not end as it should' if $page !~ ($open ? qr/\n# EOF\n\z/ : qr/[^\n]\n\z/);
	for my $line (split /\n/, $page =~ s/# EOF\n\z//r) {
		if ($line =~ /\A# HELP (\w+) \S/) {
			push @wrong, "twice: $1" if $help{$1}++;
		} elsif ($line =~ /\A# TYPE (\w+) (counter|gauge|histogram)\z/) {
			$family = $1;
			$type{$1} = $2;
			push @wrong, "no help: $1" if !$help{$1};
		} elsif ($open && $line =~ /\A# UNIT (\w+) (\w+)\z/) {
			push @wrong, "unit: $line" if $1 ne $family || $1 !~ /_$2\z/;
		} elsif ($line =~ /\A(\w+)(\{\w+="[^"\\\n]*"(?:,\w+="[^"\\\n]*")*\})? (\d+(?:\.\d+)?)\z/) {
			my ($name, $labels, $n) = ($1, $2 || '', $3);
			my $suffix = $type{$family} eq 'histogram' ? qr/_(?:bucket|sum|count)/
				: $type{$family} eq 'counter' && $open ? qr/_total/ : qr//;
			push @wrong, "not of $family: $line" if $name !~ /\A$family$suffix\z/;
			push @wrong, "a counter is called $name" if ($type{$family} eq 'counter') != ($name =~ /_total\z/ ? 1 : 0);
			push @wrong, "not a base unit: $name" if $name =~ /_(?:ns|us|ms|kb|mb)(?:_|\z)/;
			push @wrong, "twice: $line" if exists $value{"$name$labels"};
			$value{"$name$labels"} = $n;
		} else {
			push @wrong, "not of the format: $line";
		}
	}
	is_deeply(\@wrong, [], 'every line keeps the rules');
	return (\%value, \%type);
}

# 1. Both formats say the same, and what STATS says. The record that names the members may come after the first writes.
poll_until(sub { $client->stats->{'replication.level'} }, 60, 'the first configuration');
my @same = (
	[ 'log.records', 'kvd_log_records_total' ],
	[ 'command.put', 'kvd_commands_total{command="put"}' ],
	[ 'command.get', 'kvd_commands_total{command="get"}' ],
	[ 'level.0.tables', 'kvd_tables{level="0"}' ],
	[ 'memtable.active_entries', 'kvd_memtable_entries' ],
	[ 'latency.log_sync_count', 'kvd_log_sync_duration_seconds_count' ],
	[ 'latency.commit_count', 'kvd_commit_duration_seconds_count' ],
	[ 'log.inserted', 'kvd_log_position_bytes{position="inserted"}' ],
);
my ($page, $type, $stats);
# The server puts records of its own into the log: the page is read while none comes.
poll_until(sub {
	my $before = $client->stats;
	($page, $type) = scrape($node->port);
	$stats = $client->stats;
	return !grep { $before->{$_} != $stats->{$_} }
		'log.applied', 'log.flushed', 'log.flush_ns_max', map { $_->[0] } @same;
}, 60, 'a moment without a record');
is($type, 'text/plain; version=0.0.4; charset=utf-8', 'text for those who do not ask');
my ($text, $families) = parse($page, 0);
($page, $type) = scrape($node->port, 'application/openmetrics-text');
my ($open) = parse($page, 1);
is_deeply([ sort keys %$open ], [ sort keys %$text ], 'OpenMetrics has the same samples');
for my $pair (@same) {
	my ($figure, $metric) = @$pair;
	is($text->{$metric}, $stats->{$figure}, "$metric is $figure");
}
is($text->{'kvd_errors_total{code="CORRUPT"}'}, 0, 'an error that never came is there: its first one is a rise');
is($text->{'kvd_log_sync_max_seconds'} * 1e9, $stats->{'log.flush_ns_max'}, 'nanoseconds become seconds');
is($text->{kvd_is_leader}, 1, 'a node alone leads');
is($text->{kvd_log_unflushed_bytes}, $stats->{'log.applied'} - $stats->{'log.flushed'}, 'what a start would replay');
cmp_ok(abs(time - $text->{process_start_time_seconds}), '<', 600, 'the start of the server');
cmp_ok($text->{process_resident_memory_bytes}, $^O eq 'linux' ? '>' : '==', $stats->{'memory.taken'},
	'its memory is the shared one that it has taken, and that of its processes');

# 2. Histograms are cumulative, and the last bucket has all.
my @histograms = map { my $name = $_; map { [ $name, /\A\Q$name\E_count(.*)\z/s ? $1 : () ] } sort keys %$open }
	grep { $families->{$_} eq 'histogram' } sort keys %$families;
for my $case (grep { defined $_->[1] } @histograms) {
	my ($name, $labels) = @$case;
	my ($before, $le) = (0, 0);
	my $rising = 1;
	my $inside = $labels =~ s/\A\{(.*)\}\z/$1,/r;
	while ($page =~ /^${name}_bucket\{\Q$inside\Ele="([^"]+)"\} (\d+)$/mg) {
		$rising &&= $2 >= $before && ($1 eq '+Inf' || $1 > $le);
		($le, $before) = ($1, $2);
	}
	ok($rising, "$name$labels rises");
	is("$le $before", "+Inf " . $open->{"${name}_count$labels"}, '... to all');
	my $mean = $text->{"${name}_sum$labels"} / ($text->{"${name}_count$labels"} || 1);
	my ($figure) = $labels =~ /command="(\w+)"/ ? $1 : $name =~ /kvd_(\w+)_duration_seconds/;
	cmp_ok($mean, '<=', $stats->{"latency.${figure}_ns_max"} / 1e9 + 1e-9, '... and its sum is in seconds');
}

# 3. No figure was forgotten.
my $table = slurp("$FindBin::Bin/../../src/backend/http/metric_table.c");
my @rows = map { s/\\\*/.+/r } map {quotemeta} $table =~ /^\t(?:GAUGE|COUNTER|NO_METRIC)\("([^"]+)"/mg;
my @forgotten = grep { my $f = $_; !grep { $f =~ /\A$_\z/ } @rows } sort keys %$stats;
is_deeply(\@forgotten, [], 'every figure of STATS has a row in metric_table.c');

# 4. Prometheus' own tool has no complaint, where it is installed.
SKIP: {
	skip 'no promtool here', 1 if !grep { -x "$_/promtool" } split /:/, $ENV{PATH};
	my $r = run_command({ stdin => (scrape($node->port))[0] }, 'promtool', 'check', 'metrics');
	is("$r->{code} $r->{out}$r->{err}", '0 ', 'promtool check metrics');
}

SKIP: {
	my $parse = 'import sys; from prometheus_client.openmetrics.parser import text_string_to_metric_families as parse; '
		. 'print(len(list(parse(sys.stdin.read()))))';
	skip 'no Python with prometheus_client here', 1
		if run_command('sh', '-c', 'python3 -c "import prometheus_client.openmetrics.parser"')->{code} != 0;
	my $r = run_command({ stdin => $page }, 'python3', '-c', $parse);
	is("$r->{code} $r->{out}", '0 ' . keys(%$families) . "\n", 'the strict parser of OpenMetrics takes the page')
		or diag $r->{err};
}

# 5. Who gets which format.
my $prometheus = 'application/openmetrics-text;version=1.0.0;q=0.8,text/plain;version=0.0.4;q=0.5,*/*;q=0.1';
for my $case (
	[ $prometheus, 1 ],
	[ 'text/plain;version=0.0.4, application/openmetrics-text; version=1.0.0; q=0.75', 0 ],
	[ 'application/openmetrics-text; version=0.0.1', 0 ],
	[ 'application/openmetrics-text;q=0', 0 ],
	[ 'application/openmetrics-text;q=0.5, */*;q=0.8', 0 ],
	[ 'text/*;q=0.2, application/openmetrics-text;q=0.3', 1 ],
	[ 'text/html, */*;q=0.8', 0 ],
) {
	my ($accept, $wanted) = @$case;
	my (undef, $got) = scrape($node->port, $accept);
	is($got =~ /openmetrics/ ? 1 : 0, $wanted, "Accept: $accept");
}
is($node->stop, 0, 'stop');

done_testing;
