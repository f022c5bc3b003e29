#!/usr/bin/perl
#
# journal.t - kvctl journal writes through an outage, and reports each acknowledged write that is not there.
#
# Why so: a data directory that is put back from an earlier copy loses writes as a lying disk does.
# t/deploy/power_cuts.t has real losses.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP qw(decode_json);
use Kvd::Acknowledged;
use Kvd::Terminal;
use Kvd::Test;

use constant PATIENCE_S => 120;

my $port = keep_port();
my $node = Kvd::Test->new('a');
$node->init;
$node->append_conf(port => $port);
$node->start;
my @kvctl = (kvd_bin('kvctl'), '-u', "kv://127.0.0.1:$port/?timeout=20s");

sub path_of { return test_dir() . "/$_[0]" }
sub keys_of { return Kvd::Acknowledged::keys_in(path_of($_[0])) }
sub stored  { return 0 + run_command(@kvctl, 'count', $_[0] // 'kvd:journal:')->{out} }
sub journal { return run_command(@kvctl, qw(--format table journal), path_of(shift), @_) }
sub told    { my $r = journal(@_); return "$r->{code} $r->{out}$r->{err}" }

sub wait_writes
{
	my ($name) = @_;
	my $wanted = 20 + keys_of($name);
	return poll_until(sub { keys_of($name) >= $wanted }, PATIENCE_S, sub { slurp(path_of("$name.err")) });
}

sub start_journal
{
	my ($name, @options) = @_;
	my $pid = start_command({ map { ($_ => path_of("$name.$_")) } qw(out err) }, @kvctl,
		qw(--timeout 500ms --format json journal), path_of($name), @options);
	wait_writes($name);
	return $pid;
}

sub rows_of { return map { decode_json($_) } split /\n/, slurp(path_of("$_[0].out")) }

# The journal names the cause once a pause has lasted a second.
sub stop_node
{
	my ($name) = @_;
	my $from = -s path_of("$name.err");
	$node->stop;
	return poll_until(sub { slurp(path_of("$name.err"), $from) =~ /writes fail: / }, PATIENCE_S, 'a pause');
}

subtest 'no failure' => sub {
	run_command(@kvctl, qw(put kvd:journal:other x));
	like(told('plain', qw(--duration 300ms --rate 50)),
		qr/\A0 \d+ writes? \w+ acknowledged, and all are there\. The longest/, 'all are there');
	cmp_ok(0 + keys_of('plain'), '<=', 16, '... at most at the rate');
	is(stored(), 1, '... and only its own keys are deleted');
	like(told('plain', '--check'), qr/\A2 .*were deleted after a good check/, '... which is no loss for a later check');
	like(told('plain'), qr/\A2 .*exists: name a new file/, 'a file is not replaced');
	like(told('near', qw(--duration 100ms)), qr/warning: a node runs on this machine/, 'it warns of its place');
	run_command(@kvctl, qw(del kvd:journal:other));
};

subtest 'an outage' => sub {
	my $pid = start_journal('outage', '--keep');
	stop_node('outage');
	$node->start;
	wait_writes('outage');
	kill 'INT', $pid;
	is(Kvd::Test::wait_for($pid, PATIENCE_S), 0, 'it continues, and nothing is lost');
	my @rows = rows_of('outage');
	is("$rows[0]{event} $rows[-1]{event}", 'pause result', '... after a pause');
	cmp_ok($rows[-1]{pause_ms}, '>=', 1000, '... which the result has');
	cmp_ok($rows[-1]{failed} + $rows[-1]{unknown}, '>', 0, '... with the writes that failed');
	is($rows[-1]{acknowledged}, 0 + keys_of('outage'), '... and those in the file');
};

subtest 'an end during an outage' => sub {
	my $pid = start_journal('ended', qw(--prefix e:));
	stop_node('ended');
	kill 'INT', $pid;
	poll_until(sub { slurp(path_of('ended.err')) =~ /a second Ctrl-C ends that/ }, PATIENCE_S, 'an answer to Ctrl-C');
	kill 'INT', $pid;
	is(Kvd::Test::wait_for($pid, PATIENCE_S), 3, 'a second signal ends the check');
	like(slurp(path_of('ended.err')), qr/was interrupted; the keys are kept/, '... without a verdict');
	$node->start;
	is(journal('ended', '--check')->{code}, 0, '... which --check gives later');
};

subtest 'a later check' => sub {
	my @keys = keys_of('outage');
	like(told('outage', '--check'), qr/\A0 [\d,]+ writes were acknowledged, and all are there\.\n\z/, 'all are there');
	cmp_ok(stored(), '>=', 0 + @keys, '... and stay');
	spew(path_of('cut'), slurp(path_of('outage')) . substr $keys[0], 0, -1);
	is(journal('cut', '--check')->{code}, 0, 'half a last line is left out');
	spew(path_of('zeros'), slurp(path_of('cut')) . "\0" x 5000);
	is(journal('zeros', '--check')->{code}, 0, '... and so are the zeros of a power cut');
	spew(path_of('damaged'), slurp(path_of('outage')) =~ s/\t/ /r);
	like(told('damaged', '--check'), qr/\A2 .*is damaged/, 'another damage is not');
	spew(path_of('empty'), slurp(path_of('outage')) =~ s/\n.*/\n/sr);
	like(told('empty', '--check'), qr/\A4 .*proves nothing/, 'no writes are no proof');
	like(told('outage.out', '--check'), qr/\A2 .*no file of kvctl journal/, 'another file');

	run_command(@kvctl, 'del', $keys[0]);
	run_command(@kvctl, 'put', $keys[-1], 'other');
	like(told('outage', '--check'),
		qr/\A1 missing: \Q$keys[0]\E, written at 2[-\d :]+\nchanged: \Q$keys[-1]\E, .*\n.* 2 are LOST/, 'two losses');
};

subtest 'another cluster' => sub {
	my $other = Kvd::Test->new('other');
	$other->init;
	$other->start;
	my $check = sub { my $r = $other->kvctl('journal', path_of('outage'), '--check'); "$r->{code} $r->{err}" };
	like($check->(), qr/\A4 .*another cluster, or a restored one/, 'is no loss');
	$other->kvctl('put', ((keys_of('outage'))[0]) x 2);
	like($check->(), qr/\A1 .*warning: .*another cluster, or a restored one/, '... but is checked if it has a key');
	$other->stop;
};

subtest 'a user who may not delete ranges' => sub {
	chomp(local $ENV{KVD_PASSWORD} = run_command(@kvctl, qw(user add modest m:=rw --no-flush))->{out});
	local $ENV{KVD_USER} = 'modest';
	like(told('modest', qw(--prefix m: --duration 200ms)), qr/\A0 /, 'has a good journal');
	is(stored('m:'), 0, '... whose keys are deleted');
};

subtest 'a loss' => sub {
	my $pid = start_journal('deleted', qw(--prefix d:));
	run_command(@kvctl, 'del', (keys_of('deleted'))[0]);
	kill 'TERM', $pid;
	is(Kvd::Test::wait_for($pid, PATIENCE_S), 1, 'the last check finds it');
	cmp_ok(stored('d:'), '>', 0, '... and the keys are kept');

	my ($dir, $copy) = ($node->dir, path_of('copy'));
	$pid = start_journal('loss');
	stop_node('loss');
	run_command('cp', '-a', $dir, $copy);
	$node->start;
	wait_writes('loss');
	stop_node('loss');
	rename $dir, "$dir.new" and rename $copy, $dir or die "cannot put the copy back: $!\n";
	$node->start;
	is(Kvd::Test::wait_for($pid, PATIENCE_S), 1, 'after a pause it finds one by itself');
	my @rows = rows_of('loss');
	cmp_ok($rows[-1]{lost}, '>=', 20, '... of the writes since the copy');
	is(scalar(grep { $_->{event} eq 'missing' } @rows), $rows[-1]{lost}, '... and lists each once');
};

subtest 'a result that cannot be written' => sub {
	plan skip_all => 'there is no /dev/full' if !-c '/dev/full';
	my $r = run_command('sh', '-c', 'exec "$@" >/dev/full', 'sh', @kvctl, 'journal', path_of('unseen'),
		qw(--duration 300ms));
	like("$r->{code} $r->{err}", qr/\A2 .*the keys are kept/s, 'is a failure');
	like(told('unseen', '--check'), qr/\A0 .*all are there/s, '... and can be had again');
};

subtest 'refusals' => sub {
	run_command(@kvctl, qw(limit set cache: --cache 10MB));
	like(told('no', qw(--prefix cache:)), qr/\A2 .*is in a cache/, 'a cache');
	like(told('no', qw(--rate 0)), qr/\A2 .*--rate takes/, 'no rate');
	like(told('no', '--prefix', 'a b'), qr/\A2 .*no space/, 'a space');
	chomp(local $ENV{KVD_PASSWORD} = run_command(@kvctl, qw(user add reader =r))->{out});
	local $ENV{KVD_USER} = 'reader';
	like(told('no'), qr/\A4 .*cannot tell whether.*reader/s, 'a user who may not write');
	ok(!-e path_of('no'), '... and none of them leaves a file');
};

SKIP: {
	skip 'there are no pseudo terminals', 1 if !has_terminal();
	like(on_terminal({}, @kvctl, 'journal', path_of('shown'), qw(--duration 300ms))->{screen},
		qr/writes acknowledged; Ctrl-C.*keys read back.*all are there/s, 'progress on a terminal');
}
$node->stop;
done_testing;
