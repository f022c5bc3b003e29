#!/usr/bin/perl
#
# 111_large_values.t - large values lie apart from their keys, survive what keys survive, and their space comes back.
#
# Why so: a key is in one file, its value in another, and both have to be there after a restart, a kill -9 and a
# compaction; a value file that is gone, or damaged, must not show as another value. Sizes are those around the
# threshold, a shared block and what is read past the cache. Then the same keys are overwritten, many times what the
# disk is to hold in the end, and nobody asks for a compaction.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib $FindBin::Bin;
use Kvd::Test;
use Kvd::Proto qw(:all);
use Kvd::Proxy;

use constant { KEYS => 2000, VALUE => 4096, ROUNDS => 20 };

my $kvd = kvd_bin('kvd');
my $node = Kvd::Test->new('main')->init(memtable_size => '32MB', table_size => '2MB', l0_trigger => 2,
	snapshot_retention => '0', history_retention => 0)->start;
my $c = $node->client(timeout => 30);
my @sizes = (0, 1, 1023, 1024, 1025, 2048, 4095, 4096, 4097, 100_000, 1_000_000);

sub value { my ($size, $round) = @_; return substr(sprintf('%d-%d.', $size, $round) x ($size / 4 + 1), 0, $size) }
sub values_dir { my @files = glob $node->dir . '/values/*.kvv'; return @files }
sub figure { my ($name) = @_; return $c->stats($name)->{$name} }

sub check_all
{
	my ($round, $when) = @_;
	$c = $node->client(timeout => 30);
	is_deeply([ grep { $c->get("size $_")->{value} ne value($_, $round) } @sizes ], [], "every size, $when");
	my $all = $c->scan(start => 'size ', end => 'size!', page => 8 << 20);
	is(scalar(grep { $_->{value} eq value($_->{key} =~ /(\d+)/, $round) } @{ $all->{entries} }), scalar @sizes,
		'... by a scan');
	my $back = $c->scan(start => 'size ', end => 'size!', page => 8 << 20, reverse => 1);
	is_deeply([ reverse @{ $back->{entries} } ], $all->{entries}, '... and a scan backward');
	my $mget = $c->mget([ map { "size $_" } @sizes[ 0 .. 9 ] ]);
	is(scalar(grep { $mget->{entries}[$_]{value} eq value($sizes[$_], $round) } 0 .. 9), 10, '... and at once');
	return;
}

# --- what is put apart, and comes back --------------------------------------------------------------

$c->put("size $_", value($_, 1)) for @sizes;
is($c->checkpoint->{code}, 0, 'written out');
is(scalar(values_dir()), 1, 'one value file');
my $apart = 0;
$apart += $_ for grep { $_ >= 1024 } @sizes;
is(figure('values.live_bytes'), $apart, 'what has the size is in it, and no more');
check_all(1, 'from value files');
$node->stop;
$node->start;
check_all(1, 'after a restart');
$node->kill9('postmaster');
$node->start;
check_all(1, 'after kill -9');
$c->put("size $_", value($_, 2)) for @sizes;
is($c->checkpoint(compact => 1)->{code}, 0, 'overwritten and compacted');
check_all(2, 'of the second round');
is($c->count(start => 'size ', end => 'size!')->{count}, scalar @sizes, 'COUNT');
# The first compaction may have come before snapshots of the first round were let go.
poll_until(sub {
	values_dir() == 1 && figure('values.files') == 1 || ($c->checkpoint(compact => 1)->{code} == 0 ? 0 : die);
}, 60, 'the first file to go');
is(figure('values.live_bytes'), $apart, '... its values are dead');

# --- the setting ------------------------------------------------------------------------------------

is($c->config('set', 'blob_threshold=0')->{status}, 'OK', 'off');
is($node->stop, 0, 'stopped'); # each process reads its settings when it is told to, or starts
$node->start;
$c = $node->client;
$c->put('inline', value(50_000, 1));
is($c->checkpoint->{code}, 0, 'written out');
is(figure('values.live_bytes'), $apart, '... with its key');
is($c->get('inline')->{value}, value(50_000, 1), '... and there');
is($c->config('set', 'blob_threshold=1kB')->{status}, 'OK', 'on again');

# --- a file that is gone, or damaged ----------------------------------------------------------------

$node->stop;
my ($file) = values_dir();
my $bytes = slurp($file);
my $name = $file =~ s{.*/}{}r;
unlink $file;
my $r = run_command({ timeout => 60 }, $kvd, '-D', $node->dir);
isnt($r->{code}, 0, 'a value file is missing: no start');
like($r->{out} . $r->{err} . $node->log, qr/\Q$name\E.*missing/, '... it is named');
spew($file, $bytes);
substr(my $flipped = $bytes, 500_000, 1) ^= "\x01";
spew($file, $flipped);
$node->start;
$c = $node->client(timeout => 30);
my %told = map { $_ => $c->get("size $_") } @sizes;
my @wrong = grep { $told{$_}{code} == 0 && $told{$_}{value} ne value($_, 2) } @sizes;
is_deeply(\@wrong, [], 'one bit flipped: no wrong value');
is_deeply([ map { $told{$_}{status} } grep { $told{$_}{code} != 0 } @sizes ], ['CORRUPT'], '... one is refused');
$node->stop;
$r = run_command({ timeout => 60 }, $kvd, '-D', $node->dir, '--check');
is($r->{code}, 3, '... and --check finds it');
like($r->{out} . $r->{err}, qr/\Q$name\E/, '... by its name');
spew($file, $bytes);
spew($node->dir . '/values/ffffffffffffff00.kvv', 'nobody names this one');
spew($node->dir . '/values/ffffffffffffff01.kvv.tmp', 'half of one');
$node->start;
check_all(2, 'mended');
ok(poll_until(sub { 1 == (() = glob $node->dir . '/values/*') }, 60, 'orphans to go'), 'what nobody names has gone');

# --- new deadlines, whose values come back into memory: no more at once than a record may have --------

my @big = map {"big $_"} 1 .. 4;
sub touch { my ($key, $ttl) = @_; return op(kind => 'touch', key => $key, ttl => $ttl) }
$c->put($_, value(6_000_000, 1)) for @big;
is($c->checkpoint->{code}, 0, 'four values of 6 MB are written out');
is($c->batch([ map { touch($_, 1000_000) } @big ])->{status}, 'BATCH_TOO_LARGE', 'too much for one batch');
is(join(',', map { $c->get($_)->{ttl} } @big), '0,0,0,0', '... of which nothing was done');
my @sent = map { frame(id => $_, type => $CMD{BATCH}, payload => batch_payload([ touch($big[$_], 1000_000) ])) } 0 .. 3;
$c->send_bytes(join '', @sent);
is(join(',', map { $c->answer($_, $CMD{BATCH})->{status} } 0 .. 3), 'OK,OK,OK,OK', 'but not for one packet');
is(scalar(grep { my $e = $c->get($_); $e->{ttl} > 900_000 && $e->{value} eq value(6_000_000, 1) } @big), 4,
	'... the values are as they were');
$c->delete($_) for @big;

# --- space ------------------------------------------------------------------------------------------

my $live = KEYS * VALUE;
$r = run_command({ timeout => 120 }, kvd_bin('kvbench'), '-p', $node->port, qw(-c 4 -P 8 -r), KEYS, '-d', VALUE,
	'-n', KEYS * ROUNDS, 'fillrandom');
is($r->{code}, 0, sprintf('%d MB written', KEYS * ROUNDS * VALUE >> 20)) or diag $r->{err};
$c = $node->client(timeout => 30);
my $disk;
my $back = eval {
	poll_until(sub {
		$disk = 0;
		$disk += -s || 0 for glob $node->dir . '/{values,tables}/*';
		return $disk < 4 * $live;
	}, 60, 'space to come back');
};
ok($back, sprintf 'without being asked: %.1f MB of files for %.1f MB', $disk / 1e6, $live / 1e6);
cmp_ok(figure('values.bytes'), '>', 0, 'there are value files');

# The answer is larger than the bound of the answers that libkv keeps. A network may deliver its last byte separately.
{
	my $copy = test_dir() . '/copy';
	my $proxy = Kvd::Proxy->start(kvd => '127.0.0.1:' . $node->port);
	my @get = (kvd_bin('kvctl'), '-p', $proxy->port('kvd'), qw(--timeout 30s get largest));
	is($node->kvctl({ stdin => 'x' x (16 << 20) }, qw(put largest -x))->{code}, 0, 'a value of the largest size');
	my $whole = run_command({ timeout => 120 }, @get)->{out};
	my $limit = 2 * $proxy->counts('kvd')->{back} - 1;
	$proxy->set('kvd', back_limit => $limit);
	my $pid = start_command({ out => $copy }, @get);
	poll_until(sub { $proxy->counts('kvd')->{back} == $limit }, 60, 'all but the last byte');
	select undef, undef, undef, 0.3; # kvctl reads them meanwhile; if it is slower, the test merely proves less
	$proxy->set('kvd', back_limit => 0);
	is(Kvd::Test::wait_for($pid, 120), 0, '... is read although its last byte comes late');
	ok(length($whole) >= 16 << 20 && slurp($copy) eq $whole, '... and is whole');
	is($proxy->counts('kvd')->{back}, $limit + 1, '... without a second attempt');
	$proxy->stop;
}
is($node->stop, 0, 'stop');
$r = run_command({ timeout => 60 }, $kvd, '-D', $node->dir, '--check');
is($r->{code}, 0, '--check finds no damage') or diag $r->{out};

done_testing;
