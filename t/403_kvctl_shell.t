#!/usr/bin/perl
#
# 403_kvctl_shell.t - the interactive shell, on a terminal of its own.
#
# Why so: what a person types goes through the terminal, the line editor and signals, none of which a pipe has. The test
# opens a pseudo terminal (Linux), types, and waits for what must appear; nothing depends on how long things take.
#
use strict;
use warnings;
use Test::More;
use Cwd qw(abs_path);
use FindBin;
use lib $FindBin::Bin;
use Kvd::Test;
use POSIX ();
use Time::HiRes qw(time);

use constant { TIOCSCTTY => 0x540E, TIOCSWINSZ => 0x5414 };

my ($tty, $name) = open_terminal() or plan skip_all => 'no pseudo terminal';

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init(port => keep_port())->start;
my $home = test_dir();

# On the terminal, with these variables and no locale, as in a container; its process.
sub start_shell
{
	my (%env) = @_;
	my $pid = fork;
	die $! if !defined $pid;
	if ($pid == 0) {
		Kvd::Test::die_with_parent(getppid);
		POSIX::setsid();
		open my $side, '+<', $name or POSIX::_exit(126);
		ioctl $side, TIOCSCTTY, 0;
		POSIX::dup2(fileno $side, $_) for 0 .. 2;
		delete @ENV{qw(LANG LC_ALL LC_CTYPE)};
		%ENV = (%ENV, HOME => $home, TERM => 'dumb', %env);
		$ENV{ASAN_OPTIONS} = 'detect_leaks=0'; # libedit keeps the names of functions added to it
		my $kvctl = abs_path(kvd_bin('kvctl'));
		chdir $home or POSIX::_exit(126);
		exec $kvctl, '-p', $node->port, '--timeout', '50s' or POSIX::_exit(127);
	}
	# Until the shell has it open, reading the other side fails.
	poll_until(sub { open my $try, '+<', $name }, 60, 'the terminal');
	return $pid;
}

my $shell = start_shell();

my $seen = '';
my $r;

# Until the pattern appears in what came since the last call; what came.
sub expect
{
	my ($pattern, $what) = @_;
	my $until = time + 60;
	while ($seen !~ $pattern) {
		my $bits = '';
		vec($bits, fileno $tty, 1) = 1;
		if (select($bits, undef, undef, 0.1) > 0) {
			my $n = sysread $tty, my $more, 65536;
			last if !defined $n && !$!{EINTR} && !$!{EIO};
			$seen .= $more if $n;
		}
		last if time > $until;
	}
	my $ok = $seen =~ $pattern;
	my $text = $seen;
	$seen = $ok ? substr $seen, $+[0] : '';
	ok($ok, $what) or diag "saw: $text";
	return $text;
}

sub type { my ($text) = @_; syswrite $tty, $text; return }

my $port = $node->port;
# A cancelled command leaves the shell not connected until the next one.
my $prompt = qr/127\.0\.0\.1:$port(?: not connected)?> /;

expect(qr/connected to 127\.0\.0\.1:$port, kvd.*?$prompt/s, 'greeting and prompt');
type("put k \"a b\\x00\"\n");
expect(qr/OK \(version \d+\).*?$prompt/s, 'put');
type("get k\n");
expect(qr/\na b\\x00\r\n.*?$prompt/s, 'get, with escapes');
type("get nope\n");
expect(qr/get: .*?(no such key|not found).*?$prompt/s, 'an absent key does not end the shell');
type("\\timing\n");
expect(qr/timing is on.*?$prompt/s, '\timing');
type("\\format json\n");
expect(qr/format is json.*?$prompt/s, '\format');
type("get k\n");
expect(qr/\{"key":"k","value":"a b\\u0000"\}\r\ntime: .*?$prompt/s, 'JSON and the time');
type("\\format table\n\\x\n");
expect(qr/expanded display is on.*?$prompt/s, '\x');
type("scan k\n");
expect(qr/-\[ 1 \]-\r\nkey\s+\| k\r\nvalue \| a b.*?$prompt/s, 'expanded rows');

say_why('Ctrl-C takes the line, or ends the command, and never the shell');
type("count\n");
expect(qr/\n\d+\r\n.*?$prompt/s, 'count');
type("\\watch 50ms\n");
expect(qr/-- \d{4}-.*?-- \d{4}-.*?-- \d{4}-/s, '\watch repeats');
type("\x03");
expect($prompt, 'Ctrl-C ends it');
type("half a line");
expect(qr/half a line/, 'a line is begun');
type("\x03");
expect($prompt, 'Ctrl-C takes it away');

say_why('whoever deletes everything, or much, is asked');
type("put k1 1\n");
expect(qr/OK.*?$prompt/s, 'a second key');
type("del --prefix k\n");
expect(qr/OK \(version.*?$prompt/s, 'few keys: no question');
type("put k1 1\nput k2 1\n");
expect(qr/OK.*?OK.*?$prompt/s, 'two keys');
type("del --prefix \"\"\n");
expect(qr/deletes everything, 2 keys\. Go on\? \[y\/N\] /, 'everything: the question');
type("\n");
expect(qr/del: nothing was deleted\r\n.*?$prompt/s, 'no answer is a no');
type("del --range \"\" \"\"\n");
expect(qr/Go on\? \[y\/N\] /, 'the question');
type("\x03");
expect(qr/nothing was deleted\r\n.*?$prompt/s, 'Ctrl-C is a no');
type("count\n");
expect(qr/\n2\r\n.*?$prompt/s, 'all are there');
spew("$home/many", join '', map { "many$_\t1\n" } 1 .. 1001);
type("load $home/many\n");
expect(qr/1,001 records.*?$prompt/s, 'many keys');
type("del --prefix many --yes\n");
expect(qr/OK \(version.*?$prompt/s, '--yes: no question');
type("load $home/many\ndel --prefix many\n");
expect(qr/This deletes (more than 1000|about \d+) keys\. Go on\? \[y\/N\] /, 'many: the question');
type("y\n");
expect(qr/OK \(version.*?$prompt/s, 'yes');

say_why('what is typed is what is stored, or it is refused: no locale is set here');
type("put u J\xc3\xbcrgen\xe6\x97\xa5\n");
expect(qr/OK.*?$prompt/s, 'UTF-8');
is($node->kvctl('get', 'u')->{out}, "J\xc3\xbcrgen\xe6\x97\xa5", 'is stored as it is');
type("put u2 J\xfcrgen\n");
expect(qr/(nothing was done|OK).*?$prompt/s, 'a byte that is no character');
like($node->kvctl('get', 'u2')->{out}, qr/\A(J\xfcrgen)?\z/, 'is refused, or stored');
type("put p C:\\new\\table\n");
expect(qr/C:\\new\\table: outside of quotes .*?$prompt/s, 'a path without quotes is asked about');
is($node->kvctl('get', 'p')->{code}, 1, 'and not stored');
type("put p 'C:\\new\\table'\n");
expect(qr/OK.*?$prompt/s, 'with quotes');
is($node->kvctl('get', 'p')->{out}, 'C:\\new\\table', 'it is stored as typed');
type("put p {\"a\":1}\n");
expect(qr/\{"a":1\}: quotes within a word .*?$prompt/s, 'JSON without quotes around it is asked about');
is($node->kvctl('get', 'p')->{out}, 'C:\\new\\table', 'and not stored');
type("put p '{\"a\":1}'\n");
expect(qr/OK.*?$prompt/s, 'with quotes');
is($node->kvctl('get', 'p')->{out}, '{"a":1}', 'it is stored as typed');
type("put p 5;\n");
expect(qr/5;: a line does not end with ; here.*?$prompt/s, 'the end of SQL is asked about');
is($node->kvctl('get', 'p')->{out}, '{"a":1}', 'and nothing is stored');
type("put soon x --ttl 5\n");
expect(qr/--ttl: 5 needs a unit.*?$prompt/s, 'a time without a unit is refused');
$r = $node->kvctl({ stdin => "put p C:\\new\n" });
like("$r->{code} $r->{err}", qr/^2 kvctl: stdin:1: C:\\new: outside of quotes/, 'a script has the same grammar');

say_why('a table is cut to the window, never wrapped');
my $size = pack 'S4', 10, 40, 0, 0; # struct winsize
ioctl $tty, TIOCSWINSZ, $size or die $!;
$node->kvctl('put', "wide$_", "\xe6\x97\xa5" . 'x' x 50) for 1, 2;
type("\\x off\nscan wide --with-version\n");
expect(qr/expanded display is off/, '\x off');
my $shown = expect(qr/\(cut to the window; \\x shows everything\).*?$prompt/s, 'it says so');
my ($row) = $shown =~ /^(wide1 .*?)\r$/m;
utf8::decode($row);
like($row, qr/^wide1 \| \x{65e5}x+\x{2026} \| \d+ \| $/, 'the widest column is cut');
cmp_ok(length($row) + 1, '<=', 40, 'a row fits into the window');
type("\\x\nscan wide --limit 1\n");
expect(qr/value \| \xe6\x97\xa5x{50}\r\n.*?$prompt/s, 'with \x it is whole');
type("\\x\n");
expect(qr/display is off.*?$prompt/s, '\x off');

say_why('scripts and files from within the shell');
spew("$home/script", "put s 1\nincr s 41\n");
type("\\i $home/script\n");
expect(qr/\n42\r\n.*?$prompt/s, '\i');
type("\\o $home/result\n");
expect($prompt, '\o');
type("get s\n");
expect($prompt, 'a command');
type("\\o\n");
expect($prompt, '\o ends');
like(slurp("$home/result"), qr/^42$/m, 'its result is in the file');
type("\\conninfo\n");
expect(qr/role leader.*?$prompt/s, '\conninfo');
type("\\help put\n");
expect(qr/put - store a value.*?$prompt/s, '\help');
type("\\?\n");
expect(qr/\\conninfo.*?\\watch.*?$prompt/s, '\?');

say_why('the prompt tells whether a transaction is open, and whether it can still be committed');
type("begin\nincr s\n");
expect(qr/\n43\r\n.*?127\.0\.0\.1:$port transaction> /s, 'open');
type("cas s 1 2\n");
expect(qr/condition did not hold; the transaction can only be rolled back.*?:$port failed transaction> /s, 'failed');
type("rollback\n");
expect($prompt, 'over');
type("beg\t");
expect(qr/begin /, 'TAB knows the command');
type("\nget nope\nincr s 0\ncommit\n");
expect(qr/OK \(version \d+\).*?$prompt/s, 'an absent key is no failure');

# Without libedit TAB is a character like any other.
SKIP: {
	skip 'built without libedit', 27 if !-e "$home/.kvctl_history";
	say_why('TAB writes what the word may become, in quotes if need be; in pasted text it is a character');
	$node->kvctl('put', $_, "<$_>") for 'tab:one', 'tab:other', 'tab two', "tab\"\\";
	mkdir "$home/in" or die $!;
	spew("$home/in/a file", "tab:loaded\tyes\n");
	# What is typed before TAB, what appears then, and what is typed behind it to see what became of the line.
	# Each line must fit into the window: libedit prints no blank at the end of a row. So the path is a relative one.
	for (
		[ 'get tab:on', qr/get tab:one /, "\n", qr/<tab:one>/ ],
		[ 'get tab:o', qr/tab:one +tab:other/, "ther\n", qr/<tab:other>/ ],
		[ 'get "tab t', qr/get "tab two" /, "\n", qr/<tab two>/ ],
		[ "get 'tab\"", qr/get "tab\\"\\\\" /, "\n", qr/<tab"\\\\>/ ],
		[ 'load "in/a f', qr{load "in/a file" }, "\n", qr/1 record/ ],
		[ 'scan tab:l --ke', qr/--keys +--keep-going/, "ys\n", qr/tab:loaded/ ],
		[ '\\fo', qr/\\format /, "table\n", qr/format is table/ ],
	) {
		my ($typed, $shown, $more, $result) = @$_;
		type($typed);
		expect(qr/\Q$typed\E/, "typed: $typed");
		type("\t");
		expect($shown, '... TAB');
		type($more);
		expect(qr/$result.*?$prompt/s, '... and Enter');
	}
	type("tab:one\e[1;5D\e[1;5Dget \n");
	expect(qr/<tab:one>.*?$prompt/s, 'Ctrl-Left goes back by a word');
	type("put pasted \"a\tb\"\n");
	expect(qr/OK.*?$prompt/s, 'a pasted TAB');
	is($node->kvctl('get', 'pasted')->{out}, "a\tb", 'is stored');
}

say_why('the server goes and comes back: the shell shows it and connects by itself');
$node->stop;
type("\n");
expect(qr/127\.0\.0\.1:$port not connected> /, 'the prompt says so');
$node->start;
type("get s\n");
expect(qr/\n42|value \| 42/, 'the next command connects');
expect(qr/127\.0\.0\.1:$port> /, 'connected again');
type("\\q\n");
poll_until(sub { waitpid($shell, 1) == $shell }, 60, 'the shell to end');
is($?, 0, '\q ends it');
SKIP: {
	skip 'built without libedit', 2 if !-e "$home/.kvctl_history";
	is((stat "$home/.kvctl_history")[2] & 07777, 0600, 'the history is private');
	like(slurp("$home/.kvctl_history"), qr/conninfo/, 'and holds what was typed');
}

say_why('history in a link is left alone; long results go through PAGER');
unlink "$home/.kvctl_history";
spew("$home/elsewhere", "mine\n");
chmod 0644, "$home/elsewhere" or die $!;
symlink 'elsewhere', "$home/.kvctl_history" or die $!;
$seen = '';
$shell = start_shell(TERM => 'vt100', PAGER => 'sed s/^/paged:/');
expect($prompt, 'a second shell');
$node->kvctl('put', "row$_", $_) for 1 .. 9;
type("scan row\n");
expect(qr/paged:key .*paged:row9 .*paged:\(9 rows\).*?$prompt/s, 'longer than the window: the pager has it');
type("scan row --limit 2\n");
$shown = expect(qr/\(2 rows\).*?$prompt/s, 'a short one');
unlike($shown, qr/paged:/, 'does not need it');
$node->kvctl('put', 'long', 'x' x 9000);
type("get long\n");
expect(qr/paged:x{9000}\r\n.*?$prompt/s, 'nor does a long value flood the window');
type("\\q\n");
poll_until(sub { waitpid($shell, 1) == $shell }, 60, 'the shell to end');
ok(-l "$home/.kvctl_history", 'the link is there');
is((stat "$home/elsewhere")[2] & 07777, 0644, 'its file has the mode it had');
is(slurp("$home/elsewhere"), "mine\n", 'and what was in it');
is($node->stop, 0, 'the node stops');
done_testing;
