#!/usr/bin/perl
#
# files.t - files as people save them, through the shipped programs: the right value is stored, or nothing.
#
# Why so: the parsers have unit tests for each rule. Here is what lies between them and the server: which form a name or
# an option means, standard input, what is stored when a file is refused, scripts for the shell, kvd.conf.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init(port => keep_port());
my $conf = slurp($node->dir . '/kvd.conf');
spew($node->dir . '/kvd.conf', "\xef\xbb\xbf" . ($conf =~ s/\r?\n/\r\n/gr) . "log_file = \"kvd #1.log\"\r\n");
$node->start;
ok(-e $node->dir . '/kvd #1.log', 'kvd.conf with a byte-order mark, CRLF and a value in quotes');
my $dir = test_dir();

# What is stored after a load, as "key=value" lines, and what load said.
sub load
{
	my ($name, $text, @options) = @_;
	$node->kvctl('del', '--prefix', '');
	spew("$dir/$name", $text);
	my $r = $node->kvctl('load', "$dir/$name", @options);
	(my $stored = $node->kvctl('scan')->{out}) =~ s/\t/=/g;
	return ($stored, $r);
}

my $table = "name;price;color\r\napple;1,50;red\r\n\"pear \"\"X\"\"\";007;\r\n";
for (
	[ 'a.csv', "apple,red\npear,\"a, b\"\n", [], "apple=red\npear=a, b\n" ],
	[ 'a.CSV', $table, [], qq(apple={"price":"1,50","color":"red"}\npear "X"={"price":"007","color":""}\n) ],
	[ 'a.csv', $table, [qw(--key price --value name)], qq(007=pear "X"\n1,50=apple\n) ],
	[ 'a.txt', "apple|red\n", [qw(--delimiter |)], "apple=red\n" ],
	[ 'a.tsv', "a\t\"x \"\"y\"\"\"\r\n", ['--csv'], "a=x \"y\"\n" ],
	[ 'a.tsv', "a\t\"x \"\"y\"\"\"\r\n", ['--tsv'], "a=\"x \"\"y\"\"\"\n" ],
	[ 'a.txt', "\xff\xfea\0\t\0\xe4\0\r\0\n\0", [], "a=\xc3\xa4\n" ],
	[ 'a.csv', "a,J\xfcrgen", [qw(--encoding windows-1252)], "a=J\xc3\xbcrgen\n" ],
	[ 'a.JSONL', qq([{"key":"a","value":1.50},\r\n{"key":7,"value":{"b": [1]}}]), [], "7={\"b\":[1]}\na=1.50\n" ],
) {
	my ($name, $text, $options, $want) = @$_;
	my ($stored, $r) = load($name, $text, @$options);
	is($stored, $want, "$name @$options") or diag $r->{err};
	is($r->{code}, 0, '... exit code');
}

say_why('what is refused names line, cause and cure; nothing of the line is stored');
for (
	[ 'a.csv', "a,1\nb;2\nc,3\n", [], 'a=1', qr/a\.csv:2: 1 cell, but 2 columns/ ],
	[ 'a.csv', "Name,Price\na,1\nb,2\n", [], '', qr/a\.csv:1: is this row a heading\? Use --header .* --no-header/ ],
	[ 'a.tsv', "a\t1\nb\tC:\\new\\table\n", [], 'a=1', qr/a\.tsv:2: the value looks like a path.*write each \\ twice/ ],
	[ 'a.tsv', "\x1f\x8b\x08\0\0\0", [], '', qr/a\.tsv: this is not text but compressed by gzip/ ],
	[ 'a.json', "{\n\"key\":\"a\",\n\"value\":null}", [], '', qr/a\.json:3: null is not a value/ ],
) {
	my ($name, $text, $options, $want, $why) = @$_;
	my ($stored, $r) = load($name, $text, @$options);
	is($r->{code}, 2, "$name is refused");
	like($r->{err}, $why, '... with the reason');
	is($stored, $want eq '' ? '' : "$want\n", '... and only what stands before is stored');
}
like($node->kvctl('load', $dir)->{err}, qr/^kvctl: load: cannot open "\Q$dir\E": Is a directory$/, 'a directory');
is($node->kvctl('load', '--json', '--header', "$dir/a.csv")->{code}, 2, 'options of another form');

say_why('what dump writes for spreadsheets comes back, and a spreadsheet computes none of it');
my %value = (
	formula => '=HYPERLINK("http://example.com")', plus => '+49 30 1', marked => "'=1", tis => "'tis", number => '-5',
	lines => "a\r\nb\n", bytes => "\0\xff", base64 => '{"base64":"AA=="}',
	empty => '', comma => 'a;b,c', "\xc3\xa4" => "\xc3\xb6",
);
$node->kvctl('del', '--prefix', '');
$node->kvctl({ stdin => $value{$_} }, 'put', '-x', $_) for keys %value;
my $before = $node->kvctl('dump')->{out};
is($node->kvctl('dump', "$dir/all.Csv")->{code}, 0, 'dump to a .csv');
my $csv = slurp("$dir/all.Csv");
my $named = $node->kvctl('dump', "$dir/all.tsv.GZ");
like("$named->{code} $named->{err}", qr/\A0 kvctl: dump: warning: .*GZ is plain text: to compress/, 'a name that lies');
is($node->kvctl('--format', 'csv', 'dump')->{out}, $csv, '--format csv gives the same');
is($node->kvctl('dump', '--csv')->{out}, $csv, '--csv, too');
like($csv, qr/\A\xef\xbb\xbfkey,value\n/, 'it begins with a byte-order mark and a heading');
like($csv, qr/^formula,"'=HYPERLINK\(""http/m, 'a formula is marked');
unlike($csv, qr/(?:^|,)"?[=+\@\t\r]/m, '... and so is all that looks like one');
$node->kvctl('del', '--prefix', '');
is($node->kvctl('load', "$dir/all.Csv")->{out}, keys(%value) . "\n", 'load it');
is($node->kvctl('dump')->{out}, $before, 'the same bytes');

is($node->kvctl('dump', '--delimiter', ';', "$dir/all.csv")->{code}, 0, 'with semicolons');
like(slurp("$dir/all.csv"), qr/\A\xef\xbb\xbfkey;value\n.*^number;-5\n/ms, '... for spreadsheets that want them');
$node->kvctl('del', '--prefix', '');
is($node->kvctl('load', "$dir/all.csv")->{out}, keys(%value) . "\n", 'load it');
is($node->kvctl('dump')->{out}, $before, 'the same bytes');

say_why('on a terminal load says what it has guessed, and how far it is');
SKIP: {
	my ($terminal, $name) = open_terminal();
	skip 'no pseudo terminal here', 3 if !$terminal;
	for ([ "Fruit,Color\napple,red\n",
			qr/the first row is stored as a record; if it names the columns, use --header\r\n/ ],
		[ "price,name,color\n1,apple,red\n", qr/the key is column "price", the value a JSON object of the others/ ]) {
		spew("$dir/told.csv", $_->[0]);
		my $pid = start_command({ err => $name }, kvd_bin('kvctl'), '-p', $node->port, 'load', "$dir/told.csv");
		my $said = '';
		my $done = sub { sysread $terminal, $said, 1000, length $said; return $said =~ /loaded: .* in / };
		poll_until($done, 60, 'the end of a load');
		like($said, $_->[1], 'what it has guessed');
		is(Kvd::Test::wait_for($pid, 60), 0, '... and goes on');
	}
}

say_why('scripts for the shell, as Windows saves them');
spew("$dir/script", "\xef\xbb\xbfput s \"x y\"\r\n\r\nget s\r\n");
like($node->kvctl({ stdin => slurp("$dir/script") })->{out}, qr/^\d+\nx y\n\z/, 'from standard input');
like($node->kvctl({ stdin => "\\i $dir/script\n" })->{out}, qr/^\d+\nx y\n\z/, 'by \i');

is($node->stop, 0, 'the node stops');
done_testing;
