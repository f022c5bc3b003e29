#!/usr/bin/perl
#
# redis_data.t - JSON documents come from Redis and go back: DUMP, files, import, export, trial and kvd-redis-server.
#
# Why so: Debian has no RedisJSON, so the values are made by hand. A Redis whose HSET is renamed to JSON.SET takes that
# command and replicates it as it was sent. kvd-redis-server stands for a target that can also DUMP a document.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Rdb;
use Kvd::Redis;
use Kvd::Test;
use Kvd::WayBack;

use constant { PATIENCE_S => 120, TEXT => '{"a":[0.3,2.0],"b":"x"}' };

delete $ENV{REDISCLI_AUTH};
my $node = Kvd::Test->new('main')->init->start;
my $kvd = Kvd::Redis->new($node->port);
my $file = test_dir() . '/file';

sub document { return pack('H*', '8145e25238df912c') . pack('CC', $_[0], 5) . rdb_string($_[1]) . "\0" }
sub record { my ($key, @document) = @_; return "\7" . rdb_string($key) . document(@document) }
sub verdict { my $r = $node->kvctl(@_); return "$r->{code} $r->{err}" }
sub texts { my ($client, @keys) = @_; return join ' ', map { $client->call('JSON.GET', $_) // 'none' } @keys }

my $cbor = "\xa2\x61a\xd8\x55\x48" . pack('f<2', 0.3, 2) . "\x61b\x61x";
my $deadline = "\xfc" . pack 'Q<', 4_000_000_000_000;
my $dump = rdb_file('REDIS0012', record(text => 3, '{"a": [3e-1, 2.0], "b": "x"}'), $deadline,
	record(cbor => 4, $cbor));

subtest 'DUMP and RESTORE' => sub {
	is($kvd->call(qw(RESTORE doc 0), payload("\7" . document(4, $cbor), 13)) . texts($kvd, 'doc'), 'OK' . TEXT,
		'CBOR');
	is(unpack('H*', $kvd->call(qw(DUMP doc))), unpack('H*', payload("\7" . document(3, TEXT))), 'DUMP has version 3');
	like($kvd->call(qw(RESTORE doc 0), payload("\7" . document(@$_)), 'REPLACE'), qr/\AERR Bad data format/,
		"a bad value of version $_->[0] is refused") for [ 2, '1' ], [ 3, '{' ], [ 4, "\x82\1" ];
	is(texts($kvd, 'doc'), TEXT, '... and changes nothing');
	my $long = '[' . join(',', map {"$_.5"} 1 .. 200_000) . ']';
	must($kvd, [ qw(JSON.SET long $), $long ]);
	must($kvd, [ qw(RESTORE copy 0), $kvd->call(qw(DUMP long)) ]);
	ok(texts($kvd, 'copy') eq $long, 'a large document comes back');
	must($kvd, ['FLUSHALL']);
};

subtest 'files' => sub {
	spew($file, rdb_file('REDIS0009', record(old => 2, '1'), record(good => 3, '1')));
	like(verdict('import', $file), qr/key "old": .*old format of RedisJSON, version 0 or 2/, 'an old format is named');
	spew($file, $dump . commands('JSON.SET new $ {"n":1}', 'JSON.NUMINCRBY new $.n 2', 'JSON.MSET text $.b 1 new $.m 2',
		'JSON.SET half $ [0.1] FPHA FP16', 'JSON.SET power $ 2', 'JSON.NUMPOWBY power $ 2'));
	like(verdict('import', $file, '--skip-unsupported'), qr/\A0 .*"half": .*FPHA.*"power": .*NUMPOWBY/s,
		'so is a command that kvd lacks');
	my $imported = '{"a":[0.3,2.0],"b":1} ' . TEXT . ' {"n":3,"m":2} none';
	is(texts($kvd, qw(text cbor new power)), $imported, 'a snapshot and its commands are imported');
	like(verdict('export', "$file.rdb", @$_), qr/\A2 .*JSON documents.*--for redis-8/s, "a file is refused: @$_")
		for [], [qw(--for redis-7.4)], [qw(--for valkey-9)];
	is(verdict('export', "$file.rdb", qw(--for redis-8)), '0 ', '... but not one for Redis 8');
	for my $options ([], ['--compress']) {
		must($kvd, [ qw(JSON.SET wide $), '"' . 'w' x 1000 . '"' ]);
		is(verdict('export', "$file.rdb", '--yes', @$options), '0 ', "an export @$options");
		ok(index(slurp("$file.rdb"), record(cbor => 3, TEXT)) > 0, '... has version 3') if !@$options;
		must($kvd, ['FLUSHALL']);
		verdict('import', "$file.rdb");
		is(texts($kvd, qw(text cbor new power)) . length texts($kvd, 'wide'), $imported . 1002,
			'... and is imported again');
	}
	spew($file, commands('JSON.SET cbor $ {}', 'PEXPIREAT cbor 1', 'JSON.SET cbor $.a 1'));
	like(verdict('import', $file), qr/"cbor": it is live in kvd/, 'an expired copy replaces no live document');
};

subtest 'kvd-redis-server' => sub {
	my $server = Kvd::Launcher->new($LAUNCHER);
	my @json = qw(--loadmodule /usr/lib/redis/modules/rejson.so --appendonly yes);
	like($server->refusal(qw(--loadmodule /opt/rejson.so/redisearch.so)),
		qr/loadmodule: not supported. kvd has only JSON/, 'another module is refused');
	spew("$server->{dir}/appendonly.aof", $dump . commands('JSON.SET text $.b 1'));
	$server->start(@json)->ask('JSON.SET new $ [1]');
	$server->await_log->ask('SAVE');
	$server->stop;
	for my $from (qw(dump.rdb appendonly*)) {
		my $copy = Kvd::Launcher->new($LAUNCHER);
		$server->shell("cp -r $from '$copy->{dir}'");
		is(texts($copy->start(@json[ 0, 1, 2 ], $from eq 'dump.rdb' ? 'no' : 'yes')->client, qw(text cbor new)),
			'{"a":[0.3,2.0],"b":1} ' . TEXT . ' [1]', "it loads documents, and writes them to $from");
		$copy->stop;
	}
};

subtest 'export --follow' => sub {
	my $target = Kvd::Launcher->new($LAUNCHER)->start;
	my $way = Kvd::WayBack->new($node, $target, nudge => sub { $kvd->call(qw(INCR nudges)) })->start->wait_round;
	must($kvd, [qw(JSON.SET new $.n 0.10000000149011612)], [qw(JSON.DEL wide)]);
	$way->wait_round->end('KILL');
	is(texts($target->client, qw(new wide)), '{"n":0.10000000149011612,"m":2} none', 'changes arrive');
	cmp_ok($target->client->call(qw(PEXPIRETIME cbor)), '>', 3.99e12, '... and so do TTLs');
	$target->ask('JSON.SET new $.n 0.1');
	$target->restart;
	like($way->start->wait_round->said, qr/^comparing/m, 'a comparison takes a double that Redis keeps as a float');
	$way->end('KILL');
	$target->ask('JSON.SET new $.n 0.2');
	$target->restart;
	like($way->start->verdict, qr/\A4 .*"new": its value differs/s, '... and finds another number');
	$target->stop;
};

subtest 'a running Redis' => sub {
	my ($plain) = start_source() or plan skip_all => 'redis-server is not installed';
	my $url = "redis://127.0.0.1:$plain";
	my $redis = Kvd::Redis->new($plain);
	must($redis, [qw(SET cbor own)]);
	like(verdict('export', $url, @$_), qr/\A4 .*key "cbor".*need Redis 8 or a module for JSON/s,
		"export @$_ needs the module") for [], [qw(--follow --replace)];
	is($redis->call(qw(GET cbor)), 'own', "... and leaves Redis' key alone");
	spew($file, $dump);
	like(run_command(kvd_bin('kvctl'), 'trial', $url, '--dump', $file, '--work-dir', test_dir())->{out},
		qr/\A(?!.*^problem).*\b2 keys imported/ms, 'a trial takes documents');

	my ($renamed) = start_source(qw(--rename-command HSET JSON.SET --rename-command HMSET JSON.NUMINCRBY));
	($url, $redis) = ("redis://127.0.0.1:$renamed", Kvd::Redis->new($renamed));
	is(verdict('export', $url) . $redis->call(qw(HGET cbor .)), '0 ' . TEXT, 'an export sends JSON.SET');
	must($_, ['FLUSHALL']) for $redis, $kvd;
	spew(my $said = test_dir() . '/import.log', '');
	my $pid = start_command({ out => $said, err => $said }, kvd_bin('kvctl'), '-p', $node->port, 'import',
		$url, '--follow');
	poll_until(sub { slurp($said) =~ /^following/m }, PATIENCE_S, sub { slurp($said) });
	must($redis, [ qw(JSON.SET live $), '{"n":1}' ], [qw(EXPIRE live 5000)], [qw(JSON.NUMINCRBY live $.n 2)]);
	kill 'INT', $pid;
	is(Kvd::Test::wait_for($pid, PATIENCE_S) . texts($kvd, 'live'), '0{"n":3}', 'import --follow replays the commands');
	like($kvd->call(qw(TTL live)), qr/\A[45]\d\d\d\z/, '... and restores the TTL');
};

$node->stop;
done_testing;
