#!/usr/bin/perl
#
# for_people.t - what kvctl shows a person about Redis' commands, collections and leases, and what it takes from one.
#
# Why so: tables and hints are for a terminal, so each case also checks that programs get what they always got.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Terminal;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init->start;
my $c = Kvd::Redis->new($node->port);
my @kvctl = (kvd_bin('kvctl'), '-p', $node->port, '--timeout', '50s');

sub table { return $node->kvctl(qw(--format table), @_)->{out} =~ s/ +/ /gr }
sub offers { return join ' ', sort split /\n/, run_command($kvctl[0], '--complete', @kvctl[ 1, 2 ], @_)->{out} }
sub load { my ($text) = @_; return $node->kvctl({ stdin => $text }, qw(load --json)) }

say_why("Redis' commands");
like($node->kvctl(qw(hset k f v))->{err}, qr/command of Redis, so write: redis hset$/, 'one without redis gets a hint');
$c->ask([qw(XADD xre 1-1 f v)], [qw(XGROUP CREATE xre team 0)], [qw(XREADGROUP GROUP team ada STREAMS xre >)]);
is(poll_until(sub { offers(qw(redis xre)) }), 'xread xreadgroup xrevrange', 'TAB offers commands');
is(poll_until(sub { offers(qw(redis XREV)) }), 'XREVRANGE', '... in the letter case that was typed');
is(poll_until(sub { offers(qw(redis xlen xr)) }), 'xre', '... and then keys');
like(table(qw(redis XINFO GROUPS xre)), qr/\A ?name \| consumers \| pending .*\n ?team \| 1 \| 1 \| 1-1 /s,
	'maps are rows with named columns');
like(table(qw(redis XRANGE xre - +)), qr/^ ?1-1 \| \["f","v"\]$/m, 'so are the entries of a stream');
like(table(qw(redis XPENDING xre team - + 9)), qr/^ ?1-1 \| ada \| \d+ \| 1$/m, '... and pending entries');
is($node->kvctl(qw(redis XRANGE xre - +))->{out}, qq(["1-1",["f","v"]]\n), 'programs get JSON');
for my $command ([qw(BLPOP q 5)], [qw(XREAD BLOCK 5000 STREAMS xre $)]) {
	my $r = $node->kvctl('redis', @$command);
	like("$r->{code} $r->{err}", qr/\A1 .*do not block here/, "$command->[0] says why it has not waited");
}
unlike($node->kvctl(qw(redis LPOP q))->{err}, qr/block/, 'LPOP does not');

say_why('collections as people write them');
is(load('{"key":"l","type":"list","elements":[1,-2.50,"x"]}
	{"key":"h","type":"hash","elements":{"name":"Ada","born":1815}}
	{"key":"s","type":"stream","elements":[{"id":"5-0","fields":["n",7]},
		{"last_id":"5-0","max_deleted_id":"0-0","entries_added":1.0}]}')->{err}, '',
		'numbers, and a hash as an object');
is_deeply([ map { $c->call(@$_) } [qw(LRANGE l 0 -1)], [qw(HMGET h name born)], [qw(XRANGE s - +)] ],
	[ [qw(1 -2.50 x)], [qw(Ada 1815)], [ [ '5-0', [qw(n 7)] ] ] ], '... are stored as their text');
like(load('{"key":"l","type":"list","elements":[null]}')->{err}, qr/expected a string, a number or/, 'null is refused');
like(load('{"key":"l","type":"set","elements":{"a":1}}')->{err}, qr/has to be an array/, 'so is a set as an object');

SKIP: {
	skip 'no pseudo terminals', 7 if !has_terminal();
	my $screen = on_terminal({}, @kvctl, 'dump', test_dir() . '/all.tsv')->{screen};
	like($screen, qr/only JSON can hold/, 'a dump that fails');
	unlike($screen, qr/dumped: .* in /, '... does not claim to have dumped anything');

	my $override = "\xe2\x80\xae";
	$c->call('SET', "turn${override}txt.exe", $override);
	like(on_terminal({}, @kvctl, '--format', $_, qw(scan turn))->{screen} =~ s/$override/RAW/gr,
		qr/\A(?!.*RAW).*turn(?:\\xe2\\x80\\xae|\\u202e)txt/s, "$_: a right-to-left override is escaped")
		for qw(table json tsv csv);
	is($node->kvctl(qw(scan turn))->{out}, "turn${override}txt.exe\t$override\n", '... but not in a pipe');
}

say_why('size limits');
like(($c->ask([ qw(CONFIG SET), @$_ ]))[0], qr/\A-ERR .*immutable config; .*kvctl limit set/, "$_->[0] leads to them")
	for [qw(maxmemory 1gb)], [qw(maxmemory-policy allkeys-lru)];
my $starred = $node->kvctl(qw(limit set cache:* --cache 200kB));
like("$starred->{code} $starred->{err}", qr/\A2 .*\* is an ordinary character/, 'a pattern is refused');
$node->kvctl(qw(limit set cache:* --cache 200kB --yes));
is($node->kvctl(qw(limit set a-rather-long-prefix: --quota 200kB))->{err}, '', 'a prefix is not');
if (has_terminal()) {
	local @ENV{qw(COLUMNS LINES)} = (80, 24);
	my $r = on_terminal({}, 'sh', '-c', 'stty cols 80 rows 24 && exec "$@"', 'sh', @kvctl, 'limit');
	like("$r->{code} $r->{screen}",
		qr/\A0 .*^a-rather-long-prefix: \| 0 +\| quota \| yes +\| 200\.0 kB \|.*--expanded/ms,
		'a narrow window gets fewer columns, and whole numbers');
}
is($node->kvctl(qw(limit set large: --quota), $_)->{out}, "2199023255552\n", "a limit may be $_")
	for qw(2TB 2199023255552);
is($node->stop, 0, 'the node stops');

say_why('a lease of two shards');
my $shards = Kvd::Shards->new(2)->start;
$node = $shards->node('a');
wait_for_channels($shards->nodes);
my ($lease) = $node->kvctl(qw(lease grant 1h))->{out} =~ /(\w+)/;
like(table(qw(lease list)), qr/^ ?$lease \| 3600000 \| \d+ \| \| a, b\n\z/m, 'one row, with the names');
like($node->kvctl(qw(lease list))->{out}, qr/\A(?:$lease\t3600000\t\d+\t\t[12]\n){2}\z/, 'programs get one for each');
Kvd::Shards::stop($shards->nodes);
done_testing;
