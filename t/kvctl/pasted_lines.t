#!/usr/bin/perl
#
# pasted_lines.t - what the shell does with pasted lines, open quotes, names of files and its history.
#
# Why so: a paste is written to the terminal at once, so all of its lines wait before the first one has run.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Terminal;
use Kvd::Test;

plan skip_all => 'no pseudo terminal' if !has_terminal();
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $dir = $ENV{HOME} = test_dir();
mkdir "$dir/work" and chdir "$dir/work" or die "cannot change into $dir/work: $!\n";
my $node = Kvd::Test->new('main')->init->start;
my $shell = open_shell('-p', $node->port);

sub said { my $r = $node->kvctl(@_); return "$r->{code} $r->{out}$r->{err}" }
sub script { return said({ stdin => join '', @_ }) }
sub typed { return join '', map { $shell->($_) } @_ }
# Types the lines at once, and waits until the screen ends with a prompt after this text.
sub pasted { my ($shown, @lines) = @_; return $shell->(join("\n", @lines), qr/$shown.*[>\]] \z/s) }

say_why('after a line that did not take effect');
typed('put cache:1 kept');
for my $line ('\c 127.0.0.1:' . keep_port(), '\db 16', 'select 16', '\i missing', '\dbb 1', 'gett a', 'lpush cache:1 a',
	'cas cache:1 other new', 'put none 1 --if-present', 'put p C:\new', 'set cache:1 x nx', 'setnx cache:1 x',
	'copy none cache:1', 'move none 2') {
	like(pasted('(?:left out|OK)', $line, 'del --prefix cache:', '', 'put late 1'),
		qr/^left out 2 lines of waiting input, because the line before it did not take effect/m, "$line ends a paste");
}
is(said(qw(scan --keys)), "0 cache:1\n", 'none of those lines has run');
like(pasted('\n7\r', 'get none', 'del none', 'lpop none', 'set none 1 get', 'del none', 'incr n 7'),
	qr/^7$/m, 'an absent key does not end a paste');
like(pasted('left out', 'gett', ('put late 1') x 1000), qr/left out 1000 lines/, 'a long paste is left out whole');

say_why('at a question');
like(pasted('y/N', 'flushall', 'y', 'yes'), qr/left out 2 lines.*must not answer/, 'pasted lines are no answer');
like(typed('n'), qr/nothing was done/, '... so the person gives it');
is(said(qw(scan --keys)), "0 cache:1\nn\n", '... and the keys are there');

SKIP: {
	skip 'built without libedit', 1 if said('--version') !~ /line-editing=yes/;
	say_why('long lines and tabs');
	my $long = join '', 1000 .. 2499;
	my $paste_in_wait = sub {
		poll_until(sub { said(qw(redis info clients)) =~ /blocked_clients:1/ }, 60, 'the shell to wait');
		$shell->("put doc $long", qr/\A/);
		said(qw(redis rpush queue job));
		return $shell->(\'', qr/(?:OK|nothing was done).*> \z/s);
	};
	$shell->('blpop queue 0', qr/\n/);
	$paste_in_wait->();
	is(said(qw(get doc)), "0 $long", 'a line that is pasted while a command runs is stored whole');
	said(qw(del doc));
	typed('del --prefix cach*');
	my $is_refused = pasted('(?:OK.*OK|nothing was done)', 'y', "put doc $long") =~ /may have cut this line/;
	is(said(qw(get doc)), $is_refused ? "1 kvctl: get: no such key\n" : "0 $long",
		'one that is pasted with the answer to a question is whole, or refused');
	typed('del --prefix cach*', 'n', "put after $long");
	is(said(qw(get after)), "0 $long", 'one that is pasted after the answer is whole');
	said(qw(del doc after));
	pasted('OK', "put\ttabbed\tvalue");
	is(said(qw(get tabbed)), '0 value', 'a pasted TAB separates words');
	said(qw(del tabbed));

	say_why('control characters');
	for my $value ("\e[31mERROR\e[0m disk", "a\x1fb", "a\x1e", "ab\x08c", "8=FIX\x019=5", "a\e]0;title\a",
		"a\r\n\x01b") {
		like(pasted('(?:OK|nothing was done)', qq{put control "$value"}, 'put late 1'),
			qr/control character was pasted/, 'refused: ' . unpack 'H*', $value);
	}
	is(said(qw(scan --keys)), "0 cache:1\nn\n", 'neither these lines nor those after them have run');
	my $lines = qq{put control "l1\r\n\r\nl2"};
	script("$lines\n");
	my $of_script = said(qw(get control));
	said(qw(del control));
	pasted('OK', $lines);
	is(said(qw(get control)), $of_script, 'CR LF is stored as in a script');
	for my $keys (qq{put control "ad"\e[D\e[Dbc}, qq{put control "abx\x7fcd"}, qq{control abcd\e[1;5D\cAput }) {
		said(qw(del control));
		pasted('(?:OK|nothing was done)', $keys);
		is(said(qw(get control)), '0 abcd', 'keys that come at once still edit');
	}
	said(qw(del control));
	$shell->(q{lock door -- sh -c 'echo asks$?; read word; echo "got $word"'}, qr/asks0/);
	ok(defined $shell->("word\r", qr/got word.*> .*> \z/s), "Enter ends a line for a lock's command");
}

say_why('an open quote continues');
like(typed("eval '-- counts"), qr/:\d+'> \z/, 'the prompt shows the quote');
like(pasted('\n8\r', "\tlocal n = redis.call(\"incr\", KEYS[1])", '', "return n' 1 n"), qr/^8$/m, 'the script runs');
typed('put text "a', 'del n', 'b"');
is(said(qw(get text)) . said(qw(get n)), "0 a\ndel n\nb0 8", 'inner lines are no commands');
typed("put text 'never");
$shell->(\'INT');
like(typed('get n'), qr/\A8\n/, 'Ctrl-C gives the command up');
like(typed("put text it's"), qr/closing ' is missing/, 'a quote within a word is refused at once');
script("put text 'a\n", "# b\n", "c'\n");
is(said(qw(get text)), "0 a\n# b\nc", 'a quote continues in a script, too');
like(script("put text 'a\n", "del n\n"), qr/\A2 .*stdin:1: .*closing ' is missing/, '... and has to end there');

say_why('several commands in one line');
like(typed($_), qr/does not separate commands/, "$_ is refused") for 'del a; del n', 'del a ; del n', 'del a;del n';
like(script("del a; del none\n"), qr/\A2 .*a;: a ; does not separate/s, 'so it is in a script');
is(script("# counts\rincr n\rincr n\r"), "0 9\n10\n", 'the lines of a script may end with CR');
like(script("# was\rincr n\n", "get n\n"), qr/\A2 .*a carriage/, '... but not beside line feeds');
like(script("get n\n", "# counts\rincr n\n"), qr/\A2 10\n.*a carriage return/s, 'a stray CR is refused');

say_why('switches');
like(typed("\\x $_"), qr/is on/, "\\x $_") for qw(ON true 1);
like(typed('\x auto', '\x'), qr/takes on or off.*is off/s, 'another word changes nothing');
like(script("\\timing auto\n"), qr/\A2 .*takes on or off/s, '... also in a script');

say_why('files');
spew("$dir/commands", "incr n\n");
like(typed('\i ~/commands'), qr/\A11\n/, '\i expands ~');
typed('\o ~/result', 'get n', '\o', 'dump ~/keys.json', 'put copy --file ~/result');
is(said(qw(get copy)), "0 11\n", 'so do \o and --file');
like(script("load ~/keys.json\n"), qr/\A0 /, 'so do dump and load');
like(typed($_, 'n'), qr/no pipes.*nothing was done/s, "$_ asks") for '\o |less', 'dump >keys';
like(typed('dump cache:1', 'n'), qr/"cache:1" is a key.*nothing was done/s, 'dump asks if its file is a key');
is(join(' ', glob '*'), '', 'no file was made');
like(said(qw(dump cache:1)), qr/\A2 .*"cache:1" is a key/s, 'a script is refused');

say_why('transactions');
said(qw(redis rpush app:list a));
like(script("begin\n", "put app:a 1\n", "put app:z 2\n", "scan app:\n", "commit\n"),
	qr/\A0 .*^app:a\t1\napp:list\t\(list, 1\)\napp:z\t2\n/ms, 'a scan shows a collection');
my @many = ("begin\n", map {"put many$_ 1\n"} 1 .. 65_540);
like($node->kvctl({ stdin => join '', @many, "rollback\n" })->{err},
	qr/\A[^\n]*stdin:65538: put: .*too large to commit/, 'a script is refused at the put too many');
spew("$dir/large", 'x' x 1_000_000);
typed('begin');
my $puts = 1;
$puts++ while $puts < 100 && typed("put large$puts --file ~/large") !~ /too large to commit.*failed transaction/s;
cmp_ok($puts, '<', 100, 'a person is refused at once');
typed('rollback');

SKIP: {
	skip 'built without libedit', 1 if said('--version') !~ /line-editing=yes/;
	say_why('the history');
	my $other = open_shell('-p', $node->port);
	$other->($_) for 'redis --database 1 auth sesame', "echo 'caf\xc3\xa9 \\ two", "lines'";
	$other->(\'KILL');
	$other = open_shell('-p', $node->port);
	like($other->("\cP"), qr/^caf\xc3\xa9 \\\\ two\\nlines$/m, 'a killed shell has saved its last command');
	$other->();
	typed('get first');
	$shell->();
	my $history = slurp("$dir/.kvctl_history");
	like($history, qr/^echo.*^get\\040first$/ms, 'one shell keeps the lines of another');
	unlike($history, qr/sesame/, '... but no password');
	spew("$dir/.kvctl_history", $history . "echo\\040old\n" x 100_000 . "echo\\040newest\n");
	$shell = open_shell('-p', $node->port);
	like(typed("\cP"), qr/^newest$/m, 'a long history keeps its newest lines');
	cmp_ok(-s "$dir/.kvctl_history", '<', 600_000, '... and is shortened');
}
$shell->();
is($node->stop, 0, 'the node stops');
chdir '/' or die "cannot leave $dir: $!\n";
done_testing;
