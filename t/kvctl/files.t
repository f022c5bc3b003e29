#!/usr/bin/perl
#
# files.t - files as people save them, through the shipped programs: the right value is stored, or nothing.
#
# Why so: the parsers have unit tests for each rule. Here is what lies between them and the server: which form a name or
# an option means, what is stored when a file is refused, and what a dump would lose. text_files.t has other files.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Rdb;
use Kvd::Redis;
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
	$node->kvctl('del', '--prefix', '', '--yes');
	spew("$dir/$name", $text);
	my $r = $node->kvctl('load', "$dir/$name", @options);
	(my $stored = $node->kvctl('scan')->{out}) =~ s/\t/=/g;
	return ($stored, $r);
}

my $table = "name;price;color\r\napple;1,50;red\r\n\"pear \"\"X\"\"\";007;\r\n";
for (
	[ 'a.csv', "apple,red\npear,\"a, b\"\n", ['--no-header'], "apple=red\npear=a, b\n" ],
	[ 'a.CSV', $table, [qw(--key name)],
		qq(apple={"price":"1,50","color":"red"}\npear "X"={"price":"007","color":""}\n) ],
	[ 'a.csv', $table, [qw(--key price --value name)], qq(007=pear "X"\n1,50=apple\n) ],
	[ 'a.txt', "apple|red\n", [qw(--delimiter | --no-header)], "apple=red\n" ],
	[ 'a.tsv', "a\t\"x \"\"y\"\"\"\r\n", ['--no-header'], "a=x \"y\"\n" ],
	[ 'a.tsv', "a\t\"x \"\"y\"\"\"\r\n", ['--tsv'], "a=\"x \"\"y\"\"\"\n" ],
	[ 'a.txt', "\xff\xfea\0\t\0\xe4\0\r\0\n\0", ['--tsv'], "a=\xc3\xa4\n" ],
	[ 'a.csv', "key,value\na,J\xfcrgen", [qw(--encoding windows-1252)], "a=J\xc3\xbcrgen\n" ],
	[ 'a.tsv', "\xff\xfe\t\xfc\n", [qw(--encoding bytes)], "\xff\xfe=\xfc\n" ],
	[ 'a.csv', "key\tvalue\ra\tx, y\r", [], "a=x, y\n" ],
	[ 'a.JSONL', qq([{"key":"a","value":1.50},\r\n{"key":7,"value":{"b": [1]}}]), [], "7={\"b\":[1]}\na=1.50\n" ],
) {
	my ($name, $text, $options, $want) = @$_;
	my ($stored, $r) = load($name, $text, @$options);
	is($stored, $want, "$name @$options") or diag $r->{err};
	is($r->{code}, 0, '... exit code');
}

say_why('what is refused names line, cause and cure; nothing of the file is stored');
for (
	[ 'a.csv', "key,value\na,1\nb;2\n", [], qr/a\.csv:3: 1 cell, but 2 columns/ ],
	[ 'a.csv', "sku,name\na,x\nb,y\n", [], qr/a\.csv:1: is this row a heading\? Use --header .* --no-header/ ],
	[ 'a.csv', $table, ['--header'], qr/a\.csv:1: which of the 3 columns has the key\? Use --key NAME/ ],
	[ 'a.tsv', "a\t1\nb\tC:\\new\\table\n", [], qr/a\.tsv:2: the value looks like a path.*write each \\ twice/ ],
	[ 'a.tsv', "a\t1\nb\tJ\xfcrgen\n", [], qr/a\.tsv:2: a byte is not UTF-8 text.*--encoding NAME/s ],
	[ 'a.tsv', "a\0\t\0b\0", [], qr/a\.tsv:1: a zero byte is not UTF-8 text.*utf-16le/s ],
	[ 'a.tsv', "\x1f\x8b\x08\0\0\0", [], qr/a\.tsv:1: .*Unpack a compressed file/s ],
	[ 'a.tsv', "a\t1\n", [qw(--database 1 --ack none)], qr/--ack works in database 0 only/ ],
	[ 'a.json', "{\n\"key\":\"a\",\n\"value\":null}", [], qr/a\.json:3: null is not a value/ ],
	[ 'a.json', qq({"key":"a","value":1}\n{"key":"l","type":"list","elements":[]}), [], qr/:2: a list without.*--yes/ ],
) {
	my ($name, $text, $options, $why) = @$_;
	my ($stored, $r) = load($name, $text, @$options);
	is($r->{code}, 2, "$name is refused");
	like($r->{err}, $why, '... with the reason');
	is($stored, '', '... and nothing is stored');
}
is($node->kvctl('load', "$dir/a.json", '--yes')->{out}, "1\n", '--yes leaves an empty collection out');
like($node->kvctl('load', $dir)->{err}, qr/^kvctl: load: cannot open "\Q$dir\E": Is a directory$/, 'a directory');
is($node->kvctl('load', '--json', '--header', "$dir/a.csv")->{code}, 2, 'options of another form');

say_why('what dump writes for spreadsheets comes back, and a spreadsheet computes none of it');
my %value = (
	formula => '=HYPERLINK("http://example.com")', plus => '+49 30 1', marked => "'=1", tis => "'tis", number => '-5',
	lines => "a\r\nb\n", bytes => "\0\xff", base64 => '{"base64":"AA=="}',
	empty => '', comma => 'a;b,c', "\xc3\xa4" => "\xc3\xb6",
);
$node->kvctl('del', '--prefix', '', '--yes');
$node->kvctl({ stdin => $value{$_} }, 'put', '-x', $_) for keys %value;
my $before = $node->kvctl('dump')->{out};
is($node->kvctl('dump', "$dir/all.Csv")->{code}, 0, 'dump to a .csv');
my $csv = slurp("$dir/all.Csv");
my $named = $node->kvctl('dump', "$dir/all.tsv.GZ");
like("$named->{code} $named->{err}", qr/\A2 kvctl: dump: .*GZ is plain text: to compress.*--yes/, 'a name that lies');
is($node->kvctl('--format', 'csv', 'dump')->{out}, $csv, '--format csv gives the same');
is($node->kvctl('dump', '--csv')->{out}, $csv, '--csv, too');
like($csv, qr/\A\xef\xbb\xbfkey,value\n/, 'it begins with a byte-order mark and a heading');
like($csv, qr/^formula,"'=HYPERLINK\(""http/m, 'a formula is marked');
unlike($csv, qr/(?:^|,)"?[=+\@\t\r]/m, '... and so is all that looks like one');
$node->kvctl('del', '--prefix', '', '--yes');
is($node->kvctl('load', "$dir/all.Csv")->{out}, keys(%value) . "\n", 'load it');
is($node->kvctl('dump')->{out}, $before, 'the same bytes');

is($node->kvctl('dump', '--delimiter', ';', "$dir/all.csv")->{code}, 0, 'with semicolons');
like(slurp("$dir/all.csv"), qr/\A\xef\xbb\xbfkey;value\n.*^number;-5\n/ms, '... for spreadsheets that want them');
$node->kvctl('del', '--prefix', '', '--yes');
is($node->kvctl('load', "$dir/all.csv")->{out}, keys(%value) . "\n", 'load it');
is($node->kvctl('dump')->{out}, $before, 'the same bytes');

like($before, qr/^bytes\t\\x00\\xff$/m, 'a tab-separated dump is UTF-8 text, whatever the bytes are');

say_why('a dump is a true copy, or it is refused and leaves the old file');
sub ctl { my $r = $node->kvctl(@_); return "$r->{code} $r->{out}$r->{err}" }
my $lease = $node->kvctl(qw(lease grant 1h))->{out} =~ s/\n//r;
for my $case (
	[ [qw(put k v --ttl 1h)], 'tsv', qr/"k": it has a TTL.*--json/, '--strings-only' ],
	[ [qw(put k v --ttl 1h)], 'csv', qr/"k": it has a TTL.*--json/, '--strings-only' ],
	[ [qw(redis RPUSH k v)], 'csv', qr/"k": it is a list.*--json/, '--strings-only' ],
	[ [ qw(put k v --lease), $lease ], 'json', qr/"k": it is on a lease/, '--skip-leased' ],
	[ [qw(redis --database 15 SET k v)], 'json', qr/database 15 has keys/, '--database', 0 ],
) {
	my ($write, $form, $why, @options) = @$case;
	ctl(@$_) for [qw(redis FLUSHALL)], [qw(put a 1)], $write;
	spew("$dir/copy.$form", 'old');
	like(ctl('dump', "$dir/copy.$form", '--yes'), qr/\A2 .*$why.*@options/, "@$write[ 0 .. 3 ], as $form");
	is(slurp("$dir/copy.$form"), 'old', '... leaves the old file');
	like(ctl('dump', "$dir/copy.$form", @options), qr/\A0 [12]\n\z/, "... and @options accepts the loss");
}
like(ctl(qw(dump --prefix k)), qr/\A2 .*database 15/, 'other databases count for a range, too');
is(ctl(qw(dump --prefix a)), "0 a\t1\n", '... if they have keys in it');

say_why('a JSON dump has deadlines, so a later load revives no key');
ctl(@$_) for [qw(redis FLUSHALL)], [qw(put s v --ttl 1h)];
must(Kvd::Redis->new($node->port), [ qw(RPUSH l), ('x' x 200_000) x 3 ], [qw(EXPIRE l 3600)]);
my $timed = $node->kvctl(qw(dump --json))->{out};
is(scalar(() = $timed =~ /"expires_ms":\d+/g), 3, 'each record has one, also both of a large list');
ctl(qw(redis FLUSHALL));
my ($stored) = load('timed.json', $timed =~ s/(?<="expires_ms":)\d+/1000/gr);
is($stored, '', 'no part of an expired key is loaded');
load('timed.json', $timed =~ s/(?<="expires_ms":)\d+/4000000000000/gr);
is(ctl(qw(redis PEXPIRETIME l)) . ctl(qw(redis LLEN l)), "0 4000000000000\n0 3\n", 'a live key keeps its deadline');

is($node->stop, 0, 'the node stops');
done_testing;
