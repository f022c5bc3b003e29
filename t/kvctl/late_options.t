#!/usr/bin/perl
#
# late_options.t - an option of kvctl is never the data of a Redis command in silence, and a Lua comment is no option.
#
# Why so: a refusal has to come before the command, so each case also looks at what is stored.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Terminal;
use Kvd::Test;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init->start;
my @kvctl = (kvd_bin('kvctl'), '-p', $node->port, '--timeout', '50s');
sub said { my $r = $node->kvctl(@_); return "$r->{code} $r->{out}$r->{err}" }
sub take_list { my $out = $node->kvctl(qw(redis lrange q 0 -1))->{out}; said(qw(del q)); return $out =~ tr/\n/ /r }

say_why('a script is refused');
for my $late (qw(--database --database=2 --ttl --yes --format --timeout=9s -p -p7401 -x --help)) {
	my ($name) = $late =~ /\A(--\w+|-\w)/;
	like(said(qw(redis rpush q a), $late), qr/\A2 .*rpush takes $name as data/, "$late is refused");
	is(take_list(), '', '... and nothing is stored');
}
like(said({ stdin => "redis rpush q --database 2\n" }), qr/\A2 .*stdin:1: redis: nothing was/, 'so it is in a script');
like(said(qw(redis rpush q -- --ttl)), qr/\A2 .*and also the -- before it/, 'a late -- does not help');
for my $words ([qw(-- rpush q)], [qw(rpush -- q)]) {
	is(said('redis', @$words, '--ttl') . take_list(), "0 1\n--ttl ", "redis @$words says that data follows");
}
is(said(qw(redis rpush q -1 -inf - -- --other), '--ttl 1h'), "0 6\n", 'other words are data');
take_list();
is(said(qw(redis rpush --database 2 q a)) . said(qw(count --database 2)), "0 1\n0 1\n", 'an early option counts');
is(said(qw(lock job sh -c), 'exit 0', '--ttl'), '0 ', 'the command of lock has options of its own');
like(said(qw(-e redis echo a\n)), qr/\A2 .*would ignore --escapes/, '-e is not ignored');

say_why('a Lua file may begin with a comment');
for my $comment ("-- counts\n", "--counts\n", "--[[ counts ]]", "--a=b\n", "--\r\n", "---------\n") {
	is(said(qw(redis eval), "${comment}return 7", 0), "0 7\n", 'it runs: ' . $comment =~ s/\s+\z//r);
}
like(said(qw(redis script load), "-- counts\nreturn 7"), qr/\A0 \w{40}\n\z/, 'SCRIPT LOAD takes it, too');
said('put', 'note', '- buy milk');
is(said(qw(get note)), '0 - buy milk', 'no other command takes such a text for an option');
like(said(qw(put note x), '--if-value=- buy milk'), qr/\A0 \d+\n\z/, 'the value of an option may have a space');

say_why('an option that has its value or a line end in the same word is refused, as with "$OPTIONS" in a script');
for my $word ('--database 2', '--databse 2', "--database\n2", "--database\t2", "--dry-run\r", "--dry-run\n", '-q ') {
	my $shown = $word =~ s/\s/_/gr;
	said(qw(put job keep));
	like(said(@$_), qr/\A2 /, "$_->[0] refuses $shown")
		for [ qw(del job), $word ], [ qw(redis del), $word, 'job' ], [ qw(put job), $word ];
	is(said(qw(get job)), '0 keep', '... and the key stays');
}

say_why('a key is not taken for an address with a password');
my $key = 'user:ada@example.com';
said(qw(redis rpush), $key, 'a');
like(said('scan', $key), qr/\Q$key\E is a list|"\Q$key\E"/, 'a warning names the key');
like(said(qw(dump --prefix), $key), qr/key "\Q$key\E"/, 'so does an error');
my $r = said({ stdin => "app:sesame\@db1\nscan user:\n" }, '--keep-going');
like($r, qr/app:\*\*\*\@db1.*\Q$key\E/s, 'an address is hidden only during its own command');
unlike(run_command($kvctl[0], @$_)->{err}, qr/sesame/, "@$_ hides the password")
	for [qw(get k -h app:sesame@db1)], [qw(get k --url=app:sesame@db1)], [qw(--url=app:sesame@db1)],
	[qw(get k -p app:sesame@db1)];

SKIP: {
	skip 'no pseudo terminal', 1 if !has_terminal();
	say_why('a person is stopped');
	said(qw(put job keep));
	like(on_terminal({ answer => "yarn build\n" }, @kvctl, qw(del --prefix j*))->{screen},
		qr/not a wildcard.*nothing was done/s, 'a command line asks about a doubt');
	like(on_terminal({ ahead => "make\ny\n" }, @kvctl, qw(del --prefix j*))->{screen},
		qr/left out 1 line.*nothing was done/s, '... and leaves out the rest of a paste');
	is(on_terminal({ ahead => "y\n", answer => "n\n" }, @kvctl, qw(del --prefix j*))->{code}, 0,
		'... but takes a yes that a script has typed ahead');
	my $shell = open_shell('-p', $node->port);
	like($shell->($_), qr/nothing was done, because .* as data/, "the shell refuses $_")
		for 'redis del job --database 2', 'hset job name Ada --ttl 1h', 'hset job name Ada --TTL 1h',
		map {"unlink job $_ 2"} qw(--databse --db --Database);
	is(said(qw(get job)), '0 keep', 'the key is still there');
	like($shell->('rpush -- q --ttl'), qr/\A1\n/, 'the way that the message names works');
	like($shell->('redis --timeout 60s ping'), qr/\\timeout/, 'an option of the program leads to its \command');
	$shell->();
}
is($node->stop, 0, 'the node stops');
done_testing;
