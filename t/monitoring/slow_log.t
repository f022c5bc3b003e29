#!/usr/bin/perl
#
# slow_log.t - the log of slow requests: who sent what, where its time went, and who may see that.
#
# Why so: no speed is judged. With a limit of 0 each request gets an entry. Elsewhere the test makes a request wait for
# a known time, so only lower bounds are asserted, and a busy machine only adds other entries.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Digest::SHA qw(sha1_hex);
use JSON::PP;
use List::Util qw(sum);
use MIME::Base64;
use Time::HiRes qw(sleep);
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::Http;
use Kvd::Pool;
use Kvd::Proto qw(:all);
use Kvd::Redis;
use Kvd::Shards;
use Kvd::StopPoint;
use Kvd::Test;

$ENV{HOME} = test_dir(); # no ~/.kvpass
$ENV{KVD_TEST_PATHS} = ''; # STATS counts the shortcuts
my $delay = $ENV{KVD_TEST_SYNC_DELAY} = test_dir() . '/delay';
my $node = Kvd::Test->new('main')->init(slow_log_length => 1024, script_timeout => '150ms')->start;
my $r = Kvd::Redis->new($node->port);

sub sync_takes
{
	my ($ms) = @_;
	open my $out, '>', "$delay.new" or die "$delay.new: $!\n";
	print $out $ms;
	close $out;
	rename "$delay.new", $delay or die "$delay: $!\n";
	return;
}
sub page { my ($of, @how) = @_; return Kvd::Http->new($of->port)->ask(GET => '/v1/slow', @how)->{body} }
sub entries { my ($of) = @_; return reverse @{ decode_json(page($of // $node))->{requests} } }

sub entry_of
{
	my ($key, $of) = @_;
	return poll_until(sub { (grep { ($_->{key} // '') eq $key } entries($of))[-1] }, 30, "an entry for $key");
}
sub address_of { my ($client) = @_; return '127.0.0.1:' . $client->{socket}->sockport }
sub limit { my ($us) = @_; return $r->ask([ qw(CONFIG SET slowlog-log-slower-than), $us ], [qw(SLOWLOG RESET)]) }

say_why('each protocol names its command and key, and no value');
is_deeply($r->call(qw(CONFIG GET slowlog-log-slower-than)), [ 'slowlog-log-slower-than', 10000 ], 'the default');
limit(0);
my ($kv, $http, $etcd) = ($node->client, Kvd::Http->new($node->port), Kvd::Etcd->new($node->port));
$r->call(qw(CLIENT SETNAME worker));
$r->ask([qw(SET r:set SECRET)], [qw(HSET r:hash SECRET SECRET)], [qw(GET r:1)],
	[qw(GET r:2)], ['MULTI'], [qw(SET r:multi SECRET)], ['EXEC'], [qw(AUTH nobody SECRET)], [qw(SECRET SECRET)]);
$kv->put('k:put', 'SECRET');
$kv->get('k:get');
$kv->mget([ 'k:mget', 'other' ]);
$kv->scan(start => 'k:scan', end => 'l');
$http->ask(PUT => '/v1/kv/h%3Aput', body => 'SECRET');
$http->ask(GET => '/h:short');
$http->ask(GET => '/v1/scan?prefix=h:scan');
$http->ask(POST => '/v1/call', body => '["LPUSH","h:call","SECRET"]', fields => ['Content-Type: application/json']);
$etcd->put('e:put', 'SECRET');
$etcd->call('kv/txn', { success => [ { request_put => { key => 'e:txn', value => 'SECRET' } } ] });
is_deeply([ map {"$_->{protocol} $_->{command} $_->{key}"} grep { defined $_->{key} } entries() ],
	[ 'redis SET r:set', 'redis HSET r:hash', 'redis GET r:1', 'redis GET r:2', 'redis SET r:multi',
		'redis EXEC r:multi', 'kvd PUT k:put', 'kvd GET k:get', 'kvd MGET k:mget', 'kvd SCAN k:scan',
		'http PUT /v1/kv h:put', 'http GET /KEY h:short', 'http GET /v1/scan h:scan', 'http LPUSH h:call',
		'etcd Put e:put', 'etcd Txn e:txn' ],
	'one entry for each request, in their order');
is("@{ entry_of('r:set') }{qw(address client)}", address_of($r) . ' worker', 'address and name of the client');
$r->ask(['MULTI'], [qw(SELECT 3)], [qw(SET r:third 1)], [qw(SELECT 0)], ['EXEC']);
is_deeply([ map { $_->{database} } grep { $_->{command} eq 'EXEC' && $_->{key} eq 'r:third' } entries() ], [3],
	'EXEC has the database of its key');
is(entry_of('k:put')->{address}, address_of($kv), '... also of the binary protocol');
is_deeply([ grep { $_->{total_us} != sum @$_{qw(cpu_us disk_us sync_us conflicts_us other_us)} } entries() ], [],
	'the parts add up');
unlike(page($node) . join('', $r->ask([qw(SLOWLOG GET -1)])) . $node->kvctl(qw(slow --count 999))->{out}, qr/SECRET/,
	'no value and no password');

say_why('SLOWLOG');
my $long = 'x' x 200;
limit(0);
$r->ask([ 'SET', $long, 'v', 'EX', 100 ]);
$kv->get('k:get');
my %words = map { ($_->[3][0] => $_) } @{ $r->call(qw(SLOWLOG GET)) };
is_deeply([ @{ $words{SET} }[ 3 .. 5 ] ],
	[ [ 'SET', 'x' x 128 . '... (72 more bytes)', '... (3 more arguments)' ], address_of($r), 'worker' ], 'an entry');
cmp_ok(abs($words{SET}[1] - time), '<', 600, '... with its time');
is_deeply($words{'kvd:GET'}[3], [qw(kvd:GET k:get)], 'one of another protocol');
$r->ask([qw(CONFIG SET slowlog-max-len 3)], (['PING']) x 5);
is($r->call(qw(SLOWLOG LEN)), 3, 'slowlog-max-len');
my @ids = map { $_->[0] } @{ $r->call(qw(SLOWLOG GET 2)) };
is_deeply(\@ids, [ $ids[0], $ids[0] - 1 ], 'the newest come first');
like(($r->ask([qw(SLOWLOG GET -2)]))[0], qr/\A-ERR count/, 'a wrong count');
like(($r->ask([qw(CONFIG SET slowlog-max-len 1025)]))[0], qr/\A-ERR.*1024/, 'too long a log');
$r->call(qw(CONFIG SET slowlog-max-len 1024));
limit(-5);
$r->call('PING');
is($r->call(qw(SLOWLOG LEN)), 0, 'a negative limit switches it off');

say_why('a slow disk: the write is blamed, and not the read that waits behind it');
limit(40_000);
$r->call(qw(LATENCY RESET));
sync_takes(60);
$r->ask([qw(SET s:first v)], [qw(SET s:second v)], [qw(GET s:read)]);
$r->call(qw(HSET s:hash f v));
$kv->put('s:kv', 'v');
$http->ask(PUT => '/v1/kv/s:http', body => 'v');
$etcd->put('s:etcd', 'v');
cmp_ok(entry_of("s:$_")->{sync_us}, '>=', 55_000, "$_: the time is the sync's") for qw(first hash kv http etcd);
is(entry_of('s:first')->{requests}, 2, 'writes that share a sync share an entry');
is_deeply([ grep { $_->{key} && $_->{key} eq 's:read' && $_->{sync_us} > 0 } entries() ], [], 'the read has no sync');
my @many = map { $node->client } 1 .. 6;
my $delegated = sub { figure($node, 'path.delegate') };
my ($before, $round) = ($delegated->(), 0);
poll_until(sub {
	$round++;
	$many[$_]->request($CMD{PUT}, put_payload("d:$round:$_", 'v')) for 0 .. $#many;
	$_->receive for @many;
	$delegated->() > $before;
}, 60, 'the WAL writer to send an answer');
is(scalar(grep { entry_of("d:$round:$_")->{sync_us} >= 40_000 } 0 .. $#many), 6, 'also if the WAL writer answers');
sync_takes(0);

my %latest = map { ($_->[0] => $_) } @{ $r->call(qw(LATENCY LATEST)) };
cmp_ok($latest{$_}[3], '>=', 55, "LATENCY LATEST has $_") for qw(command sync);
cmp_ok($r->call(qw(LATENCY HISTORY sync))->[0][1], '>=', 55, 'LATENCY HISTORY');
like($r->call(qw(LATENCY DOCTOR)), qr/^sync: \d+ latency spike.*\n.*disk is slow/m, 'LATENCY DOCTOR');
is($r->call(qw(LATENCY RESET sync unknown)), 1, 'LATENCY RESET');
is_deeply($r->call(qw(LATENCY HISTORY sync)), [], '... forgets');

say_why('waiting on purpose is not slow');
limit(0);
my $version = $kv->put('w:poll', 'v')->{version};
my %waits = (
	'w:list' => sub { $r->call(qw(BLPOP w:list 0.2)) },
	'w:poll' => sub {
		$http->ask(GET => '/v1/kv/w:poll?wait=200ms', fields => [qq(If-None-Match: "$version")])->{code} == 304
			or die "the long poll has not waited\n";
	},
);
ok(poll_until(sub { $waits{$_}->(); entry_of($_)->{total_us} < 150_000 }, 20, "$_ to count for less than it waits"),
	"$_ counts for less than it waits") for sort keys %waits;

say_why('conflicts, files and scripts');
{
	my $loser = Kvd::Redis->new($node->port);
	$loser->call('PING');
	my $point = Kvd::StopPoint->new(insert => $node->backend_of($loser));
	post($loser, [qw(APPEND c:key a)]);
	$point->wait_held;
	$kv->put('c:key', 'b');
	$point->release;
	is(value_of($loser->answer), 2, 'a transaction is repeated');
	my ($append) = grep { $_->{command} eq 'APPEND' } entries();
	cmp_ok($append->{conflicts_us}, '>', 0, '... and its first attempt counts as a conflict');
}
{
	is($r->call(qw(HSETEX c:hash EX 9000 FIELDS 1 lasts 1)), 1, 'a deadline starts the reaper');
	my $reaper = Kvd::Shards::hold($node, 'reaper');
	is($r->call(qw(HSETEX c:hash PX 50 FIELDS 1 brief 1)), 1, 'a field gets a TTL');
	my $now = sub { my $t = $r->call('TIME'); $t->[0] + $t->[1] / 1e6 };
	my $over = $now->() + 0.1;
	poll_until(sub { select undef, undef, undef, 0.05; $now->() > $over }, 30, 'the field to expire');
	my $repeated = $kv->stats->{'transaction.repeated'};
	is($r->call(qw(HSET c:hash brief 2)), 1, 'a command has it removed');
	kill 'CONT', $reaper;
	my $hset = poll_until(
		sub { $r->call('PING'); (grep { $_->{command} eq 'HSET' && ($_->{key} // '') eq 'c:hash' } entries())[0] },
		30, 'its entry');
	is("$hset->{conflicts_us} " . $kv->stats->{'transaction.repeated'}, "0 $repeated", '... which is no conflict');
}
$kv->put('f:file', 'v' x 50_000);
$kv->checkpoint;
$node->restart;
$r = Kvd::Redis->new($node->port);
$r->call(qw(GET f:file));
cmp_ok(entry_of('f:file')->{disk_us}, '>', 0, 'a read from a file');
SKIP: {
	skip 'kvd is built without Lua', 2 if !has_lua();
	limit(100_000);
	my $script = 'while true do end';
	$r->ask([ 'EVAL', $script, 1, 'report:7', 'SECRET' ]);
	is("@{ entry_of('report:7') }{qw(command script)}", 'EVAL ' . sha1_hex($script), 'a script has its digest');
	cmp_ok(entry_of('report:7')->{cpu_us}, '>=', 140_000, '... and its time is computing');
}

say_why('kvctl');
limit(0);
$r->call('GET', "\e[2J\n");
like($node->kvctl(qw(--format table slow))->{out}, qr/ cpu \d+% .*\Q@{[ address_of($r) ]}\E .*GET .*\\x1b\[2J\\n/,
	'for people, with escapes');
my ($row) = grep { $_->{command} eq 'GET' } map { decode_json($_) } split /\n/,
	$node->kvctl(qw(--format json slow))->{out};
is("@$row{qw(protocol key requests)}", "redis \e[2J\n 1", 'for programs');
limit(-1);
is($node->kvctl(qw(slow --reset))->{code}, 0, '--reset');
like($node->kvctl(qw(--format table slow))->{out}, qr/no slow request/, 'an empty log says so');

say_why('each user sees only what it may');
my %login = (app => add_user($node, 'app', '=rw'), eye => add_user($node, 'eye', '--monitor', 'open:=r'));
my %as = map { ($_ => Kvd::Redis->new($node->port)) } keys %login;
$as{$_}->call(@{ $login{$_} }) for keys %login;
limit(0);
$as{app}->ask([qw(GET open:1)], [qw(GET closed:1)]);
is(entry_of('closed:1')->{user}, 'app', 'the entry names the user');
is_deeply([ map { $_->[3][1] } grep { $_->[3][0] eq 'GET' } @{ $as{eye}->call(qw(SLOWLOG GET -1)) } ],
	[ '(hidden)', 'open:1' ], 'a monitor sees the keys that it may read');
my $seen = page($node, fields => [ 'Authorization: Basic ' . encode_base64("eye:$login{eye}[2]", '') ]);
like($seen . join('', $as{eye}->ask([qw(SLOWLOG DETAILS -1)])), qr/\A(?!.*closed).*open:1.*open:1/s, '... everywhere');
like(($as{app}->ask([ split ' ' ]))[0], qr/\A-NOPERM/, "$_ needs --monitor") for 'SLOWLOG DETAILS', 'LATENCY DOCTOR';

# The check of the password is held for 0.6 s. Returns the microseconds of its entry, and those that have really passed.
sub held_login
{
	my ($command) = @_;
	my $began = Kvd::Test::now();
	limit(0);
	my $point = Kvd::StopPoint->new(password => 'any');
	post($as{app}, $command);
	$point->wait_held;
	sleep 0.6;
	$point->release;
	$as{app}->answer;
	my $entry = poll_until(sub { (grep { $_->{command} eq 'AUTH' } entries())[0] }, 30, 'the entry of the login');
	return ($entry->{total_us}, 1e6 * (Kvd::Test::now() - $began));
}
my ($counted, $passed) = held_login([qw(AUTH app wrong)]);
cmp_ok($passed - $counted, '>=', 500_000, 'the check of a wrong password does not count as time');
cmp_ok((held_login($login{eye}))[0], '>=', 500_000, '... but that of a right one does');
$node->stop;

SKIP: {
	skip 'finding the pool backend needs Linux', 5 if $^O ne 'linux';
	say_why('pooled connections');
	my $pooled = pool_node('pool', slow_request_us => 0, slow_log_length => 1024);
	my @member = map { member($pooled, [ qw(CLIENT SETNAME), "m$_" ]) } 0, 1;
	together($pooled, map { [ $member[$_], [ 'GET', "p:$_" ] ] } 0, 1);
	$_->answer for @member;
	is("@{ entry_of(qq(p:$_), $pooled) }{qw(address client)}", address_of($member[$_]) . " m$_",
		'requests of one pipeline keep their senders') for 0, 1;
	$member[0]->call('INFO');
	Kvd::Http->new($pooled->port)->ask(GET => '/v1/scan');
	is(join(', ', map { "$_->{command} " . ($_->{client} || '-') } grep { $_->{command} =~ /INFO|scan/ }
		entries($pooled)), 'INFO m0, GET /v1/scan -', 'a borrowed request has one entry, with its sender');
	$pooled->kvctl(qw(config set slow_request_us 40000));
	wait_pooled($pooled, @member);
	sync_takes(60);
	$member[1]->call(qw(SET p:sync v));
	sync_takes(0);
	cmp_ok(entry_of('p:sync', $pooled)->{sync_us}, '>=', 55_000, 'a slow sync');
	$member[0]->call(qw(SLOWLOG RESET));
	my @lenders = map { @{ $_ // [] } } @{ $pooled->children }{qw(backend spare borrowed)}, [ $pooled->pid ];
	kill 'STOP', @lenders;
	post($member[0], [qw(INFO server)]);
	$member[1]->call('PING') for 1, 2;
	sleep 0.2;
	kill 'CONT', @lenders;
	$member[0]->answer;
	my $waited = poll_until(sub { (grep { $_->{command} eq 'INFO' } entries($pooled))[0] }, 30, 'an entry of INFO');
	cmp_ok($waited->{other_us}, '>=', 150_000, 'the wait for a borrowed backend');
	$pooled->stop;
}

say_why('a follower waits for its leader');
my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0,
	settings => { slow_request_us => 0, slow_log_length => 1024, follower_requests => 'forward' });
my $leader = $cluster->start->wait_leader;
my ($follower) = $cluster->followers;
Kvd::Redis->new($follower->port)->call(qw(SET n:redis v));
$follower->client->put('n:kv', 'v');
Kvd::Etcd->new($follower->port)->put('n:etcd', 'v');
ok(entry_of("n:$_", $follower)->{other_us} > 0 && entry_of("n:$_", $leader)->{sync_us} > 0,
	"$_: the follower has the wait, and the leader its cause") for qw(redis kv etcd);
$follower->kvctl(qw(config set follower_requests redirect));
like($follower->kvctl(qw(--format json slow --count 999))->{out}, qr/"sync_us":0,.*"n:kv"/,
	'kvctl shows the node that it asks, also if that forwards nothing');
done_testing();
