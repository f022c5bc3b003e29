#!/usr/bin/perl
#
# clients.t - libkv and kvctl with several shards: one connection for the program, each key at its shard.
#
# Why so: a server refuses what is another shard's, so that an answer shows that the client found the way. What spans
# several shards is put together by the client, and has to be whole.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Proto qw(:all);
use Kvd::Shards;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $shards = Kvd::Shards->new(3)->start;
my ($first) = $shards->nodes;

sub ctl { return $first->kvctl(@_) }
sub script { my @lines = @_; return ctl({ stdin => join("\n", @lines, '') }) }

say_why('any node will do: libkv asks the shard that has the key');
my @keys = map { $shards->key_of($_) } ($shards->names) x 3;
my $r = script(map {"put $_ v-$_"} @keys);
is($r->{code}, 0, 'keys of all shards are written') or diag $r->{err};
for my $node ($shards->nodes) {
	is($node->kvctl('get', $keys[1])->{out}, "v-$keys[1]", 'any node leads to a key');
}
$r = ctl('get', @keys);
is($r->{out}, join('', map {"$_\tv-$_\n"} @keys), 'several keys come in the order of the request') or diag $r->{err};
is(ctl('incr', $shards->key_of('b'), 5)->{out}, "5\n", 'incr');
is(ctl('del', $keys[2])->{code}, 0, 'del');
is(ctl('get', $keys[2])->{code}, 1, '... and it is gone');

say_why('what happens at once is in one shard');
my ($a, $b) = ($shards->key_of('a'), $shards->key_of('b'));
$r = script('begin', "put $a 1", "put $b 1", 'commit');
like($r->{err}, qr/\{tag\} can be written at once; nothing was done/, 'a transaction over two shards is refused');
is(ctl('get', $a)->{code}, 1, '... as a whole');
$r = script('begin', 'put {u}1 x', 'incr {u}2 3', 'get {u}1 {u}2', 'commit');
is($r->{code}, 0, 'keys with one tag are together') or diag $r->{err};
is(ctl('get', '{u}1', '{u}2')->{out}, "{u}1\tx\n{u}2\t3\n", '... and written');

say_why('ranges are put together from all shards');
my $n = 2000;
my $file = test_dir() . '/records.tsv';
spew($file, join '', map {"r$_\t$_\n"} 1 .. $n);
$r = ctl('load', $file);
is($r->{code}, 0, 'load') or diag $r->{err};
is(ctl('count', '--prefix', 'r')->{out}, "$n\n", 'count');
$r = ctl('scan', '--prefix', 'r', '--format', 'tsv');
my @lines = sort split /\n/, $r->{out};
is_deeply(\@lines, [ sort map {"r$_\t$_"} 1 .. $n ], 'a scan has each key once') or diag $r->{err};
is(ctl('scan', '--prefix', '{u}', '--format', 'tsv')->{out}, "{u}1\tx\n{u}2\t3\n", 'with one tag it is in order');
my ($size) = ctl('size', 'r1', '--format', 'tsv')->{out} =~ /^(\d+)/;
my $exact = grep {/^1/} 1 .. $n;
cmp_ok(abs($size - $exact), '<', $n / 10, "a range is estimated: $size keys, there are $exact");
is(ctl('size', 'none', '--format', 'tsv')->{out} =~ /^(\d+)/ && $1, 0, '... or that it is empty');
is(ctl('del', '--prefix', 'r1', '--yes')->{code}, 0, 'a range is deleted');
is(ctl('count', '--prefix', 'r')->{out}, ($n - grep(/^1/, 1 .. $n)) . "\n", '... and nothing else');

say_why('a shard that restarts is waited for');
my $owner = $shards->node('c');
my $key = $shards->key_of('c');
is(ctl('put', $key, 'before')->{code}, 0, 'put');
$owner->kill9('walwriter');
is(ctl('get', $key)->{out}, 'before', 'its key is read as soon as it is back');

say_why('a slot that moves is followed, although no map says so yet');
my $tag = $shards->key_of('b');
my $slot = Kvd::Shards::slot($tag);
Kvd::Shards::without_movers($shards->node('c'));

# The move from b to c, step by step.
my %move = (move => 1000, slots => [ $slot, $slot + 1 ]);
my ($from, $to) = map { $shards->node($_)->client(forwarded => 1) } qw(b c);
$move{attempt} = Kvd::Shards::step($to, 'COMING', %move, other => 2)->{attempt};
my $early = $to->get("{$tag}1");
is("$early->{status} $early->{detail}", 'WRONG_SHARD 999', 'before it has come its shard sends back, by an older move');
my $gone;
do { # a freeze may end by itself
	Kvd::Shards::step($from, 'OUT', %move, other => 3);
	my $frozen = Kvd::Shards::step($from, 'FREEZE', %move, other => 3);
	$gone = Kvd::Shards::step($from, 'GONE', %move, other => 3, position => $frozen->{freeze});
} while $gone->{state} ne 'GONE';
is(Kvd::Shards::step($to, 'OWN', %move, other => 2)->{state}, 'OWNED', 'it is taken');
$r = script("put {$tag}1 x", "incr {$tag}2 3", "get {$tag}1 {$tag}2");
is($r->{code}, 0, 'its keys are written and read') or diag $r->{err};
is($from->get("{$tag}1")->{status}, 'WRONG_SHARD', '... not at the old shard');
is($to->get("{$tag}1")->{value}, 'x', '... but at the new one');
is(ctl('scan', '--prefix', "{$tag}", '--format', 'tsv')->{out}, "{$tag}1\tx\n{$tag}2\t3\n", '... and scanned');

Kvd::Shards::stop($shards->nodes);
done_testing;
