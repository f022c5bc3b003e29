#!/usr/bin/perl
#
# expired_hash.t - fields that have expired or were renewed, before anybody has removed them (rule K10).
#
# Why so: the reaper is held. A hash without live fields must then give the answers of a key that never existed, and
# whatever copies a hash must give its live fields. The clock jumps past the deadlines.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP qw(decode_json);
use Kvd::Test;
use Kvd::Backup;
use Kvd::Clocks;
use Kvd::Compare;
use Kvd::Http;
use Kvd::Pool qw(has_answer);
use Kvd::Rdb qw(must);
use Kvd::Redis;
use Kvd::Shards;
use Kvd::StopPoint;

plan skip_all => 'the hook for clocks needs Linux' if $^O ne 'linux';
use constant { TTL => 20, MANY => 300 }; # so many deadlines do not fit into the head

my $clocks = Kvd::Clocks->new;
my $node = Kvd::Test->new('main')->init(%Kvd::Compare::EVENTS, pool_backends => 0, history_retention => '1d',
	snapshot_retention => '10min', blob_threshold => '64B');
$node->start(under => [ $clocks->under($node) ]);
my $r = Kvd::Redis->new($node->port);
must($r, [qw(HSETEX first EX 1000 FIELDS 1 f v)]);
my $reaper = Kvd::Shards::hold($node, 'reaper');

sub ask { return join ' ', map { split /\r\n/ } $r->ask(map { [split] } map { split /; / } @_) }
sub ctl { my $done = $node->kvctl(@_); return "$done->{code} $done->{out}$done->{err}" }
sub http { return Kvd::Http->new($node->port)->ask(@_) }
sub fields { my %all = @{ $r->call(HGETALL => $_[0]) }; return join ' ', map {"$_=$all{$_}"} sort keys %all }
sub version { return (ctl(history => $_[0]) =~ /\A0 (\d+)/)[0] }

sub set_fields
{
	my ($key, $ms, @fields) = @_;
	return must($r, [ HSETEX => $key, PX => $ms, FIELDS => scalar @fields, map { ($_, 1) } @fields ]);
}

# TIME does not advance log time, so the next request has to.
sub expire_hash
{
	my $now = sub { my $t = $r->call('TIME'); $t->[0] * 1000 + $t->[1] / 1000 };
	set_fields(k => 2, @_);
	my $over = $now->() + 3;
	1 while $now->() < $over;
	return;
}

my @COMMANDS = ('EXISTS k', 'TYPE k', 'TTL k', 'KEYS *', 'SCAN 0', 'DBSIZE', 'RANDOMKEY', 'GET k',
	'GET k; GET k', 'MGET k k',
	'SET k v NX', 'SET k v XX', 'SET k v GET', 'MSETNX k v', 'INCR k', 'APPEND k v', 'LPUSH k e', 'SADD k e', 'DEL k',
	'EXPIRE k 100', 'PERSIST k', 'TOUCH k', 'RENAME k x', 'COPY k x', 'MOVE k 1', 'DUMP k', 'OBJECT ENCODING k',
	'SET x 1; RENAMENX x k', 'SET x 1; COPY x k', 'SUNIONSTORE x k', 'SORT k', 'HGET k f', 'HLEN k', 'HGETALL k',
	'HRANDFIELD k', 'HSCAN k 0', 'HTTL k FIELDS 1 f', 'HPERSIST k FIELDS 1 f', 'HDEL k f', 'HSET k f v',
	'HINCRBY k f 1', 'KEYS *; HSET k f v');
my %WAYS = (
	(map { my $c = $_; ($c => sub { ask($c) }, "$c in MULTI" => sub { ask("MULTI; $c; EXEC") }) } @COMMANDS),
	'WATCH' => sub { ask('WATCH k; DEL k; MULTI; HSET k f v; EXEC') },
	(map { my $c = $_; ("kvctl $c" => sub { ctl(split / /, $c) }) } 'get k', 'scan', 'count', 'incr k', 'dump --json'),
	(map { my $c = $_; ($c => sub { http(split / /, $c)->{code} }) } 'GET /v1/kv/k', 'GET /v1/elements?key=k',
		'DELETE /v1/kv/k'),
);

sub answers
{
	my (@fields) = @_;
	return { map {
		must($r, [qw(DEL first k x)]);
		expire_hash(@fields) if @fields;
		($_ => $WAYS{$_}->() . ' ' . ask('TYPE k; TYPE x'));
	} sort keys %WAYS };
}
my $absent = answers();
is_deeply(answers('f'), $absent, 'a hash whose only field has expired is absent');
is_deeply(answers('f', 1 .. MANY), $absent, '... and so is a large one');

my $server = { map { ($_ => Kvd::Redis->new($node->port)) } qw(admin listener) };
ask('DEL k');
$server->{listener}->call('PSUBSCRIBE', $_) for '__keyspace@*', 'end';
for my $write ('HSET k a 1', 'MULTI; KEYS *; HSET k a 1; EXEC', 'SET k v NX') {
	expire_hash('f');
	ask($write, 'DEL k');
	like(Kvd::Compare::events_of($server)->{'__keyspace@0__:k'}, qr/\A hset hexpire hexpired del h?set del\z/,
		"$write tells subscribers of the expiry once");
}
undef $server;

say_why('"some" has expired, renewed and lasting fields, "all" only a renewed one, and "none" only expired ones.');
ask('FLUSHALL');
set_fields(some => 1000 * TTL, 1 .. MANY / 2, 'renewed', MANY / 2 + 1 .. MANY);
set_fields($_ => 1000 * TTL, 'renewed') for qw(all none);
ask('EXPIRE none 9000; HSET some a 1 b 1 c 1');
my $before = version('some');
ask(map {"HSETEX $_ EX 9000 FIELDS 1 renewed 2"} qw(some all));
$clocks->jump(TTL + 1);
ask('SET later 1; DEL later');
my $LIVE = 'a=1 b=1 c=1 renewed=2';
is(fields('some'), $LIVE, 'HGETALL');
for my $count (1, 2, 3, 9, -2, -50) {
	my @drawn = @{ $r->call(qw(HRANDFIELD some), $count) };
	my %distinct = map { ($_ => 1) } @drawn;
	is(scalar(grep {/[a-z]/} $count > 0 ? keys %distinct : @drawn), $count > 4 ? 4 : abs $count, "HRANDFIELD $count");
}
my ($page, @paged);
for (1 .. 4) {
	$page = decode_json(http(GET => '/v1/elements?key=some&limit=1' . ($page ? "&cursor=$page->{next}" : ''))->{body});
	push @paged, map {"$_->{field}=$_->{value}"} @{ $page->{elements} };
}
is(join(' ', sort(@paged), $page->{count}, $page->{next} // 'end'), "$LIVE 4 end", 'pages of elements');
for my $options ([], ['--local'], [ '--at', version('later') ]) {
	is(join(' ', ctl(qw(dump --json), @$options) =~ /"(?:key|field)":"(\w+)"/g), 'all renewed some renewed a b c',
		"kvctl dump @$options[ 0 .. !!@$options - 1 ]");
}
is(scalar(() = ctl(qw(dump --json --at), $before) =~ /"field"/g), MANY + 6, 'the past has the fields that lived then');

my ($file, $backups) = (test_dir() . '/keys.rdb', Kvd::Backup->new('backups'));
ctl('export', $file, qw(--for redis-7.4));
ctl('backup', $backups->dir);
for my $copy ('COPY some x', 'COPY some y; RENAME y x', 'COPY some x DB 1; SELECT 1; MOVE x 0; SELECT 0',
	'SWAPDB 0 1; SELECT 1; COPY some x; SELECT 0; SWAPDB 0 1') {
	ask($copy);
	is(fields('x') . ' ' . ask('DEL x; DBSIZE'), "$LIVE :1 :2", $copy);
}
must($r, [ qw(RESTORE x 0), $r->call(qw(DUMP some)) ]);
is(fields('x') . ' ' . ask('DEL x'), "$LIVE :1", 'DUMP and RESTORE');

ask('HSET some a 5 added 1');
like(ctl(qw(restore --yes --at), $before), qr/\A0 .*\b2 .*(expired|deadline)/s, 'an undo counts two hashes as expired');
is(join(', ', map { fields($_) } qw(some all none)), "$LIVE, renewed=2, ", '... and leaves renewed fields alone');
like(ask('HTTL some FIELDS 1 renewed; KVD VERIFY some'), qr/\A\*1 :8\d{3} :\d+\z/, '... with their deadlines');
is(ask('HDEL some a b c renewed 300; EXISTS some'), ':4 :0', 'a hash goes with its last live field');

sub has_live_fields
{
	return is(join(', ', ask('DBSIZE'), map { fields($_) } qw(some all)), ":2, $LIVE, renewed=2", $_[0]);
}
ask('FLUSHALL');
ctl('import', $file);
has_live_fields('export and import');

say_why('A transaction has read a field as live, and a reader finds it expired before the record is inserted.');
my $writer = Kvd::Redis->new($node->port);
$writer->call('PING');
set_fields(some => 1000 * TTL, 'late');
my $point = Kvd::StopPoint->new(insert => $node->backend_of($writer));
$writer->send_bytes(Kvd::Redis::encoded(qw(HPERSIST some FIELDS 1 late)));
$point->wait_held;
$clocks->jump(TTL + 1);
is(ask('HEXISTS some late'), ':0', 'the field is gone');
$point->release;
like($writer->answer . ask('HEXISTS some late'), qr/\A(\*1\r\n:-2|-TRYAGAIN .*)\r\n:0\z/, '... and does not come back');

say_why('Fields expire between WATCH and EXEC, and nobody removes them.');
ask('HSET k stays 1');
set_fields(k => 1000 * TTL * $_, "f$_") for 1 .. 9;
ctl('checkpoint'); # the head goes to a value file
for my $which ('the first', 'a further') {
	ask('WATCH k');
	$clocks->jump(TTL + 1);
	is(ask('MULTI; SET x 1; EXEC'), '+OK +QUEUED *-1', "WATCH notices $which one");
}
ask('WATCH k');
my $deadline_ms = $r->call(qw(HPEXPIRETIME k FIELDS 1 f3))->[0];
$clocks->jump($r->call(qw(HPTTL k FIELDS 1 f3))->[0] / 1000);
# The node's clock may be slewing, and then falls short of the jump by up to 50 ms.
poll_until(sub { my ($s, $us) = @{ $r->call('TIME') }; $s * 1000 + int($us / 1000) > $deadline_ms }, 60,
	'the deadline');
is(ask('MULTI; HINCRBY k f3 1; EXEC'), '+OK +QUEUED *-1', '... at once if the transaction names it');
is(ask('WATCH k; MULTI; HINCRBY k f3 1; EXEC'), '+OK +OK +QUEUED *1 :1', '... and the next try commits');

say_why('A plain write has found a hash live, and a reader finds it expired before the record is inserted.');
for my $write ('SET k v XX', 'SET k v NX', 'SET k v KEEPTTL', 'EXPIRE k 100', 'DEL k') {
	ask('DEL k');
	my $expected = ask($write, 'TTL k');
	ask('DEL k');
	set_fields(k => 1000 * TTL, 'f');
	ask('EXPIRE k 9000');
	$point = Kvd::StopPoint->new(insert => $node->backend_of($writer));
	$writer->send_bytes(Kvd::Redis::encoded(split / /, $write));
	$point->wait_held;
	$clocks->jump(TTL + 1);
	my $exists = ask('EXISTS k');
	$point->release;
	is(join(' ', $exists, $writer->answer =~ s/\r\n//r, ask('TTL k')), ":0 $expected", $write);
}

# Before each insertion of the script's record, a field expires and $meanwhile runs.
sub rewrite_fields
{
	my ($meanwhile) = @_;
	my $script = q{for _, f in ipairs(redis.call('HKEYS', KEYS[1])) do
		redis.call('HDEL', KEYS[1], f) redis.call('HSET', KEYS[1], f, 2) end return 1};
	must($r, [qw(DEL k)], map { [ qw(HSETEX k PX), 250 * $_, qw(FIELDS 1), "tick$_", 1 ] } 1 .. MANY);
	$point = Kvd::StopPoint->new(insert => $node->backend_of($writer));
	$writer->send_bytes(Kvd::Redis::encoded(EVAL => $script, 1, 'k'));
	for (1 .. MANY) {
		poll_until(sub { $point->is_held || has_answer($writer) }, 60, 'the next run');
		last if has_answer($writer);
		$clocks->jump(0.3);
		$meanwhile->();
		spew($point->{path}, ''); # as advance(), but this may be its last stop
		unlink "$point->{path}.held";
	}
	$point->release;
	return $writer->answer;
}

say_why('During each run of a script, another field expires that it has read.');
my $seen;
like(rewrite_fields(sub { $seen = $r->call(qw(HLEN k)) }), qr/\A-TRYAGAIN fields of a hash .* expired/,
	'beside a reader it is refused, with the cause');
cmp_ok($r->call(qw(HLEN k)), '<=', $seen, '... and no field comes back');
is(rewrite_fields(sub { }), ":1\r\n", 'it commits if nobody has seen the expiry');
kill 'CONT', $reaper;
is($node->stop, 0, 'the node stops');

$node = $backups->restore->{node};
$r = Kvd::Redis->new($node->start(under => [ $clocks->under($node) ])->port);
has_live_fields('a backup');
is(ask('SET none v KEEPTTL; TTL none'), '+OK :-1', 'KEEPTTL finds no TTL on an expired hash');
$node->stop;
done_testing;
