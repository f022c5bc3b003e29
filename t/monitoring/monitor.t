#!/usr/bin/perl
#
# monitor.t - MONITOR, and the statistics by command.
#
# Why so: after the requests a last one is sent, whose line ends the reading. So no test waits for silence.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use List::Util ();
use lib "$FindBin::Bin/..";
use Kvd::Etcd;
use Kvd::Http;
use Kvd::Pool;
use Kvd::Redis;
use Kvd::StopPoint;
use Kvd::Test;

$ENV{HOME} = test_dir(); # no ~/.kvpass
my $node = Kvd::Test->new('main')->init(client_timeout => '600s')->start;
my $r = Kvd::Redis->new($node->port);

sub monitor
{
	my ($of, @first) = @_;
	my $m = Kvd::Redis->new($of->port);
	$m->ask(@first) if @first;
	$m->send_bytes(Kvd::Redis::encoded('MONITOR'));
	$m->answer eq "+OK\r\n" or die "MONITOR is refused\n";
	return $m;
}

# The lines up to that of a last request, without their times.
sub lines_of
{
	my ($m, $sender) = @_;
	my @lines;
	$sender->call(qw(GET open:end));
	for (;;) {
		my $answer = $m->answer;
		my ($line) = $answer =~ /\A\+\d+\.\d{6} (\[\d+ \S+\] .*)\r\n\z/ or die "this is no line of MONITOR: $answer";
		return @lines if $line =~ /"open:end"/;
		push @lines, $line;
	}
}
sub words_of { return map {s/\A\[.*?\] //r} lines_of(@_) }
sub address_of { my ($client) = @_; return '127.0.0.1:' . $client->{socket}->sockport }

say_why('the requests of all protocols');
my ($kv, $http, $etcd) = ($node->client, Kvd::Http->new($node->port), Kvd::Etcd->new($node->port));
my $m = monitor($node);
$r->ask([ 'set', 'k', "a \"b\"\r\n\\\x92" ], [qw(GET a)], [qw(GET b)], [qw(SADD s 1)], [qw(SADD s 2)]);
$kv->get('k');
$kv->put('binary', 'v');
$http->ask(GET => '/v1/kv/web');
$etcd->put('etcd', 'v');
is_deeply([ words_of($m, $r) ],
	[ '"set" "k" "a \"b\"\r\n\\\\\x92"', '"GET" "a"', '"GET" "b"', '"SADD" "s" "1"', '"SADD" "s" "2"', '"kvd:GET" "k"',
		'"kvd:PUT" "binary"', '"http:GET /v1/kv" "web"', '"etcd:Put" "etcd"' ], 'each once, in order, and as text');
$r->ask([qw(SELECT 2)], ['PING'], [qw(SELECT 0)]);
is((lines_of($m, $r))[1], '[2 ' . address_of($r) . '] "PING"', 'database and address');
sub databases_of { return join ' ', map {/\A\[(\d+) /} lines_of(@_) }
$r->ask([qw(SELECT 2)], [qw(SELECT 99)], [qw(SELECT 0)]);
is(databases_of($m, $r), '2 2 0', 'SELECT shows the database that it selects');
$r->ask(['MULTI'], [qw(GET a)], [qw(SELECT 3)], [qw(GET a)], ['EXEC'], ['MULTI'], [qw(SELECT 4)], ['DISCARD'],
	[qw(GET a)], [qw(SELECT 0)]);
is(databases_of($m, $r), '0 0 3 3 3 3 4 3 3 0', 'a command in MULTI shows the database in which it will run');
$r->ask([ 'MSET', 'large', 'v' x 10_000, 'more', 'v' ]);
like((words_of($m, $r))[0], qr/\A"MSET" "large" "v+\.\.\. \(\d+ more bytes\)" "more" "v"\z/,
	'a long word is cut, and hides no later one');
$r->call('MGET', 1 .. 1000);
like((words_of($m, $r))[0], qr/\A"MGET" "1" .* "\.\.\. \(\d+ more arguments\)"\z/, 'a long request is cut');
SKIP: {
	skip 'kvd is built without Lua', 3 if !has_lua();
	$r->call('EVAL', "return redis.call('get', KEYS[1])", 1, 'a');
	is((lines_of($m, $r))[1], '[0 lua] "get" "a"', 'what a script calls');
	my $point = Kvd::StopPoint->new(insert => $node->backend_of($r));
	post($r, [ 'EVAL', "return redis.call('set', 'copy', redis.call('get', 'k'), 'get')", 0 ]);
	$point->wait_held;
	$kv->put('k', 'newer');
	$point->release;
	$r->answer;
	is($r->call(qw(GET copy)), 'newer', 'a script is repeated after a conflict');
	is_deeply([ grep {s/\A\[0 lua\] //} lines_of($m, $r) ], [ '"get" "k"', '"set" "copy" "newer" "get"' ],
		'... and shows only its last attempt');
}
my $blocked = Kvd::Redis->new($node->port);
post($blocked, [qw(BLPOP never 0)]);
like($m->answer, qr/"BLPOP" "never" "0"/, 'a request that waits is shown when it comes');
undef $blocked;

say_why('passwords and permissions');
my %login = (eye => add_user($node, 'eye', '--monitor', 'open:=r'), app => add_user($node, 'app', '=rw'));
my $app = Kvd::Redis->new($node->port);
$app->ask($login{app}, [ 'HELLO', 2, @{ $login{app} } ]);
$node->client(user => 'app', password => $login{app}[2])->ping;
my $all = join "\n", words_of($m, $r);
like($all, qr/^"AUTH" "\(redacted\)"\n"HELLO" "\(redacted\)"$/m, 'logins are shown');
unlike($all, qr/\Q$login{$_}[2]\E/, "... without the password of $_") for qw(eye app);
like(($app->ask(['MONITOR']))[0], qr/\A-NOPERM/, 'MONITOR needs --monitor');
my $eye = monitor($node, $login{eye});
$app->ask([qw(SET open:1 value)], [qw(GET closed:1)], [qw(MGET open:1 closed:1)], [qw(ECHO value)]);
$kv->get('closed:1');
is_deeply([ words_of($eye, $r) ],
	[ '"SET" "open:1" "(hidden)"', '"GET" "(hidden)"', '"MGET" "open:1" "(hidden)"', '"ECHO" "(hidden)"',
		'"kvd:GET" "(hidden)"' ], 'without read access to all keys, only a readable first key is shown');
$node->kvctl(qw(user revoke eye --monitor));
ok(poll_until(sub { $eye->answer =~ /\A-NOPERM/ }), 'a monitor ends with its permission');
$m->send_bytes(Kvd::Redis::encoded('RESET'));
ok(poll_until(sub { $m->answer eq "+RESET\r\n" }), 'RESET');
$r->call('PING');
is(($m->ask([qw(ECHO next)]))[0], "\$4\r\nnext\r\n", '... ends it');

say_why('a monitor that does not read');
$m = narrow_member($node);
post($m, ['MONITOR']);
$m->answer;
is(scalar(grep { $_ eq "\$-1\r\n" } $r->ask(([ 'GET', 'x' x 900 ]) x 4000)), 4000, 'others are served');
ok(List::Util::any(sub { $m->answer =~ /requests are missing/ }, 1 .. 4000), 'it learns that it has missed some');
like($m->answer, qr/"GET" "x{900}"/, '... and goes on');
undef $m;

say_why('commandstats');
sub stats_of
{
	my ($c, $command) = @_;
	my ($line) = $c->call(qw(INFO commandstats)) =~ /^cmdstat_$command:(\S+)/m;
	return { split /[=,]/, $line // '' };
}
sub counts_of { return join ' ', @{ stats_of(@_) }{qw(calls rejected_calls failed_calls)} }
$r->ask([qw(SET text abc)], [qw(CONFIG RESETSTAT)], [qw(INCR text)], [qw(SET n 1)], [qw(INCR n)], [qw(GET s)],
	[qw(GET n)], ['GET'], [qw(LPUSH q 1)], [qw(LPUSH text 1)], ['MULTI'], [qw(HSET text f v)], ['EXEC'],
	[qw(BLPOP never 0.2)]);
$app->ask([qw(SLOWLOG LEN)]);
is(counts_of($r, 'incr'), '2 0 1', 'a write fails after later ones have begun');
is(counts_of($r, 'set'), '1 0 0', '... which have not failed');
is(counts_of($r, 'get'), '2 1 1', 'a wrong type fails, and wrong arguments are rejected');
is(counts_of($r, 'lpush'), '2 0 1', 'commands that share a transaction');
is(counts_of($r, 'hset') . ', ' . counts_of($r, 'exec'), '1 0 1, 1 0 0', 'a command in MULTI');
is(counts_of($r, 'slowlog\|len'), '0 1 0', 'a denied command is rejected');
cmp_ok(stats_of($r, $_)->{usec}, '>', 0, "$_ has its time") for qw(incr lpush hset);
$r->ask((['PING']) x 5000);
my (undef, $histogram) = @{ $r->call(qw(LATENCY HISTOGRAM ping nothing)) };
ok($histogram->[1] > 4800 && $histogram->[1] < 5200, 'the sample of LATENCY HISTOGRAM stands for all calls')
	or diag $histogram->[1];
is($histogram->[3][-1], $histogram->[1], '... and its buckets add up');
like($r->call(qw(INFO latencystats)), qr/^latency_percentiles_usec_ping:p50=\d+\.\d+,p99=/m, 'latencystats');
$node->stop;

SKIP: {
	skip 'finding the pool backend needs Linux, and the script needs Lua', 3 if $^O ne 'linux' || !has_lua();
	say_why('pooled connections');
	my $pooled = pool_node('pool');
	my @member = map { member($pooled) } 0, 1;
	$m = monitor($pooled);
	together($pooled, map { [ $member[$_], [ 'GET', "p:$_" ] ] } 0, 1);
	$_->answer for @member;
	is_deeply([ sort grep {/"GET"/} lines_of($m, $member[0]) ],
		[ sort map { '[0 ' . address_of($member[$_]) . qq(] "GET" "p:$_") } 0, 1 ], 'each line has its sender');
	$member[1]->call('EVAL', 'for i = 1, 5e6 do end', 0);
	is(scalar(grep {/"EVAL"/} lines_of($m, $member[0])), 1, 'a request that the pool puts back is shown once');
	is(counts_of($member[0], 'eval'), '1 0 0', '... and counted once');
	$pooled->stop;
}
done_testing();
