#!/usr/bin/perl
#
# ways.t - a JSON document in kvctl, HTTP, libkv and etcd's API, in history, backups and caches, and across shards.
#
# Why so: these parts carry a document as a collection with one element, and each has its own table of types. The text
# has escapes and an integer that no double holds, so any way that prints it anew would show.
#
use strict;
use warnings;
use Test::More;
use JSON::PP;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Backup;
use Kvd::Etcd;
use Kvd::Gateway;
use Kvd::Http;
use Kvd::Redis;

$ENV{ 'KVD_' . uc } = $Kvd::Test::SMALL{$_}
	for qw(block_cache_size memtable_size memtable_count wal_buffers metadata_size);
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';

my $text = '{"z":9007199254740993,"a":["\"\\\\\n",1.0]}';
my $quoted = JSON::PP->new->allow_nonref->encode($text);
my $node = Kvd::Test->new('main')->init(port => keep_port())->start;
my $r = Kvd::Redis->new($node->port);
$r->call(qw(JSON.SET doc $ {"old":true}));
$r->call(qw(JSON.SET doc $), $text);

sub output { my $done = $node->kvctl(@_); return $done->{code} == 0 ? $done->{out} : "failed: $done->{err}" }

sub load
{
	my ($records) = @_;
	my $path = test_dir() . '/records.json';
	open my $out, '>', $path or die "cannot write $path: $!\n";
	print {$out} $records;
	close $out or die "cannot write $path: $!\n";
	return output('load', $path);
}

is(output(qw(get doc)), "$text\n", 'kvctl get');
is(output(qw(scan doc)), "doc\t(ReJSON-RL, 1)\n", 'kvctl scan');
like(output(qw(watch doc --initial --count 1)), qr/\tput\tdoc\t\(ReJSON-RL, 1\)\n/, 'kvctl watch');
is(output(qw(-q watch doc --initial --count 1 -- cat)), $text, '... gives its command the text');
is(output(qw(verify doc)), "0\n", 'kvctl verify');
my $dump = output(qw(dump --json --prefix doc));
is($dump, qq({"key":"doc","type":"ReJSON-RL","elements":[$quoted]}\n), 'kvctl dump');
load($dump =~ s/doc/loaded/r . '{"key":"written","type":"ReJSON-RL","elements":[{"n": 1e1}]}');
is_deeply($r->call(qw(JSON.MGET loaded written .)), [ $text, '{"n":10.0}' ], 'kvctl load');
for ([ '"{"' => 'invalid JSON' ], [ '1,2' => 'one element' ]) {
	my ($elements, $why) = @$_;
	like(load(qq({"key":"first","value":"v"}\n{"key":"bad","type":"ReJSON-RL","elements":[$elements]})),
		qr/\Afailed: .*$why/s, "... refuses [$elements]");
	is($r->call(qw(EXISTS first)), 0, '... before it stores a record');
}

like(run_command(kvd_bin('../test/kvcaller'), 'kv://127.0.0.1:' . $node->port, 'doc')->{out},
	qr/\AReJSON-RL 1 \(\Q$text\E,/, 'libkv');
my $http = Kvd::Http->new($node->port);
like($http->ask(GET => '/v1/elements/doc')->{body}, qr/"elements":\[\Q$quoted\E\],"collection":"ReJSON-RL"/, 'HTTP');
like($http->ask(GET => '/v1/kv/doc')->{body}, qr/this key is a JSON document/, '... does not take it for a string');
my $seen = Kvd::Etcd->new($node->port)->get('doc');
is("$seen->{key}:" . ($seen->{value} // ''), 'doc:', "etcd's API shows the key without a value");

my ($first) = output(qw(history doc)) =~ /^(\d+).*\n\z/m;
is(output(qw(get doc --at), $first), qq({"old":true}\n), 'history');
my $backups = Kvd::Backup->new('repo');
like(output('backup', $backups->dir, '--drill', test_dir() . '/copy', '--format', 'table'),
	qr/exactly what the server has/, 'a backup and its drill');
output(qw(restore --prefix doc --at), $first, '--yes');
is($r->call(qw(JSON.GET doc)), '{"old":true}', 'undo');
output('restore', $backups->dir, qw(--prefix doc --replace));
is($r->call(qw(JSON.GET doc)), $text, 'a restore from the backup');

my $large = '["' . 'x' x 30_000 . '",1]';
output(qw(limit set quota: --quota 100kB));
my $n = 0;
poll_until(sub { $r->call('JSON.SET', 'quota:' . ++$n, '$', $large) =~ /\AOOM/ }, 60, 'a full quota');
is($r->call(qw(JSON.ARRPOP quota:1)), 1, 'a full quota refuses documents, and lets them shrink');

# --- shards -------------------------------------------------------------------------------------------

my $second = Kvd::Test->new('second')->init(port => keep_port())->start;
$r->call(qw(JSON.SET wide $), $large);
output(qw(shard add s2), '127.0.0.1:' . $second->port);
unlike(output(qw(shard move s2 --prefix w)), qr/\Afailed/, 'documents move to another shard');
poll_until(sub { output(qw(shard moves)) !~ /s2/ }, 60, 'the end of the move');
my $gateway = Kvd::Gateway->new('gateway', $node)->start->wait_ready;
for my $way ([ 'a shard', Kvd::Redis->new($second->port) ], [ 'a gateway', $gateway->redis ]) {
	my ($name, $client) = @$way;
	is($client->call(qw(JSON.SET written $.z 1)), 'OK', "$name changes a document that has moved");
	is_deeply($client->call(qw(JSON.MGET written doc wide no), '$["z",1]'),
		[ '[1]', '[9007199254740993]', '[1]', undef ], '... and JSON.MGET reads from both shards');
}
like($r->call(qw(JSON.MSET doc $ 1 wide $ 1)), qr/\ACROSSSLOT/, 'JSON.MSET needs one shard');

is($_->stop, 0, 'stops') for $gateway, $second, $node;
is(run_command(kvd_bin('kvd'), '--check', '-D', $_->dir)->{code}, 0, 'the files are sound') for $node, $second;
done_testing;
