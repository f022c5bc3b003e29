#!/usr/bin/perl
#
# escapes.t - keys, values and files cannot put formulas into a spreadsheet or commands into a terminal.
#
# Why so: each way that prints a user's text gets ESC and U+009B, the two beginnings of a terminal's commands. What is
# escaped is also loaded again, because the escapes must not change what the output means.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Terminal;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init->start;
my $dir = test_dir();
my @kvctl = (kvd_bin('kvctl'), '-p', $node->port, '--timeout', '50s');
my ($ESC, $CSI) = ("\e[31m", "\xc2\x9b31m");
my $CONTROL = qr/\e\[31m|\xc2\x9b/;
my %data = (c1 => $CSI, escape => $ESC, formula => '=1+1', number => '-5', spaces => ' a ');
my $client = $node->client;
$client->put($_, $data{$_}) for sort keys %data;

sub loads_back
{
	my ($text, $format) = @_;
	$client->drop_range('', undef);
	is($node->kvctl({ stdin => $text }, 'load', "--$format")->{err}, '', '... load takes it');
	is_deeply({ map { $_->{key} => $_->{value} } @{ $client->scan_all } }, \%data, '... and stores the same bytes');
	return;
}

my $csv = $node->kvctl('scan', '--format', 'csv')->{out};
is($csv, qq(key,value\nc1,$CSI\nescape,"{""base64"":""G1szMW0=""}"\nformula,'=1+1\nnumber,-5\nspaces," a "\n),
	'scan --format csv writes no formula and no ESC');
is($node->kvctl('dump', '--csv')->{out}, "\xef\xbb\xbf$csv", '... as dump does');
loads_back($csv, 'csv');
is($node->kvctl('scan', 'c1')->{out}, "c1\t$CSI\n", 'a pipe gets UTF-8 as it is');
is($node->kvctl('get', 'escape')->{out}, $ESC, '... and a value byte for byte');

spew("$dir/member.json", qq({"\\u001b[31m":1}\n));
spew("$dir/twice.csv", "key,$CSI,$CSI\n");
for my $command ([ @kvctl, 'load', "$dir/member.json" ], [ @kvctl, 'load', "$dir/twice.csv", '--header' ],
	[ @kvctl, 'load', "$dir/$ESC" ], [ @kvctl, $ESC ], [ @kvctl, 'get', "--$ESC" ], [ @kvctl, 'config', 'get', $ESC ],
	[ kvd_bin('kv_waldump'), "$dir/$ESC" ], [ kvd_bin('kv_waldump'), "--$ESC" ],
	[ kvd_bin('kv_sstdump'), 'scan', "$dir/$ESC" ])
{
	my $err = run_command(@$command)->{err};
	ok($err =~ /\\x1b|\\xc2\\x9b/ && $err !~ $CONTROL, 'a message escapes what it quotes') or diag $err;
}
$client->delete($CSI);
like($node->kvctl('load', "$dir/a\nb")->{err}, qr/\A[^\n]*a\\nb[^\n]*\n\z/, 'a failure stays on one line');

SKIP: {
	skip 'no pseudo terminal', 1 if !has_terminal();
	for my $format (qw(json tsv csv)) {
		for my $command ([ 'scan', '--format', $format ], [ 'dump', "--$format" ]) {
			my $screen = on_terminal({}, @kvctl, @$command)->{screen};
			ok($screen =~ /9b31m/ && $screen !~ $CONTROL, "@$command on a terminal") or diag $screen;
			loads_back($screen, $format) if $format ne 'csv';
		}
	}
	$client->put($CSI, $CSI);
	$client->checkpoint;
	$node->stop;
	for my $tool ([ 'kv_waldump', '--ops' ], [ 'kv_sstdump', 'scan' ]) {
		my $screen = on_terminal({}, kvd_bin($tool->[0]), $tool->[1], $node->dir, '--json')->{screen};
		ok($screen =~ /9b31m/ && $screen !~ $CONTROL, "$tool->[0] --json on a terminal") or diag $screen;
	}
}

done_testing();
