#!/usr/bin/perl
#
# leftovers.t - scripts that do not expect kvd's append-only files still work, and a restore still imports those.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Redis;
use Kvd::Test;

my @AOF = (qw(--appendonly yes --save), '');

# One run of the server, which sets k. It returns what k was before.
sub swap
{
	my ($s, $k, @args) = @_;
	return 'refused' if !eval { $s->start(@args) };
	my $before = $s->client->call(qw(GETSET k), $k);
	$s->client->send_bytes("SHUTDOWN\r\n");
	$s->exit_code;
	return $before // 'empty';
}

sub used { my @args = @_; my $s = Kvd::Launcher->new($LAUNCHER); swap($s, 'old', @args); return $s }

my $s = used(qw(--appendonly yes));
is(swap($s->shell('rm -r kvd-data dump.rdb'), 'second', @AOF), 'empty', 'a fixture starts afresh');
swap($s, 'third', @AOF);
is(swap($s->shell('rm -r kvd-data*'), 'fourth', @AOF), 'empty', '... each time');
my @advice = $s->log =~ /warning: .*EMPTY.*move (\S+), (\S+) and any \S+ away, rename (\S+) to (\S+),/;
$s->shell("mkdir away; mv @advice[0, 1] away; mv @advice[2, 3]") if @advice;
is(swap($s, 'fifth', @AOF), 'third', '... and the advice of its warning brings the data back');
is(swap($s->shell('rm -r kvd-data'), 'new', @AOF), 'fifth', 'files that have replaced imported ones are imported');

for my $away ('rm -r kvd-data', 'rm -r kvd-data*', 'mv kvd-data* $(mktemp -d -p .)') {
	$s = used(qw(--appendonly yes))->shell('cp dump.rdb seed');
	swap($s, 'later', qw(--appendonly yes));
	is(swap($s->shell("cp seed dump.rdb; $away"), 'later', qw(--appendonly yes)), 'old',
		"a dump is restored after $away");
	next if $away =~ /mv/;
	is(swap($s->shell("cp seed dump.rdb; $away"), 'later', qw(--appendonly yes)), 'old', '... each time');
	is(swap($s->shell("$away dump.rdb"), 'new', @AOF), 'empty', '... and a fixture still starts afresh');
}

my $COPY = 'mkdir .b; mv * .kvd-* .b; cp -Rp .b/* .b/.kvd-* .';
my $CHANGE = $> == 0 ? 'chown -R 12345 .' : 'chmod -R g+w .';
$s = used(qw(--appendonly yes))->shell('cp dump.rdb seed');
swap($s, 'later', qw(--appendonly yes));
is(swap($s->shell("$COPY; rm -r kvd-data; cp seed dump.rdb"), 'new', qw(--appendonly yes)), 'refused',
	'a restored folder does not lose to a stray dump');

$s = Kvd::Launcher->new($LAUNCHER)->start(@AOF);
$s->client->ask([qw(SET k saved)], ['SAVE'], [qw(SET k later)]);
$s->stop;
is(swap($s->shell("$CHANGE; mv kvd-data away"), 'new', @AOF), 'later',
	'the append-only files come before the last dump');
unlike($s->log, qr/much older/, '... and count as current');
$s->start(@AOF)->client->ask([qw(SET k saved)], ['SAVE'], [qw(SET k later)]);
$s->stop;
is(swap($s->shell("cp dump.rdb b; mv kvd-data away2; cp b dump.rdb; $CHANGE"), 'new', @AOF), 'saved',
	"... unless that is put back, also with $CHANGE");

$s = used(@AOF);
swap($s, 'later', @AOF, qw(--kvd-follow-appendonly no));
is(swap($s->shell('mv kvd-data away'), 'new', @AOF, qw(--kvd-follow-appendonly no)), 'old', 'old files are imported');
like($s->log, qr/warning: kvd-follow-appendonly is no, so \S+ may be much older/, '... with a warning');

for my $restore ("rm -r kvd-data; $COPY", "mv appendonlydir b; rm -r kvd-data; mv b appendonlydir; $CHANGE",
	'mkdir .b; cp -Rp appendonlydir .kvd-* .b; rm -r kvd-data; cp -Rp .b/. .',
	'cp -Rp appendonlydir b; rm -r kvd-data appendonlydir; cp -Rp b appendonlydir',
	'cp -Rp appendonlydir b; rm -r kvd-data; cp -p b/* appendonlydir',
	'mv appendonlydir b; rm -r kvd-data; mv b appendonlydir', 'mkdir b; ln appendonlydir/* b; rm -r kvd-data',
	'mv kvd-data away')
{
	is(swap(used(@AOF)->shell($restore), 'new', @AOF), 'old', "a restore: $restore");
}
is(swap(used(@AOF)->shell('rm -r kvd-data'), 'new', @AOF, qw(--kvd-follow-appendonly yes)), 'old',
	'... or with the directive');
$s = used(@AOF);
$s->start(@AOF)->ask('BGREWRITEAOF');
$s->await_log->stop;
is(swap($s->shell('rm -r kvd-data'), 'new', @AOF), 'old', '... or after BGREWRITEAOF');
$s = used(@AOF);
$s->shell('rm kvd-data/MANIFEST-*')->refusal(@AOF);
is(swap($s->shell('rm -r kvd-data'), 'new', @AOF), 'old', '... or in place of a damaged store');

$s = used(@AOF);
is(swap($s->shell('rm -r kvd-data'), 'new'), 'empty', 'a fixture goes on with appendonly no');
is(swap($s, 'new', @AOF), 'new', '... and then with yes');
$s = used(@AOF)->shell('mv kvd-data away');
is(swap($s, 'new') . swap($s, 'new'), 'emptynew', 'appendonly no ignores other files of kvd');
like($s->log, qr/warning: appendonly is no.*move kvd-data and any dump.rdb away/, '... with a warning');
is(swap($s->shell('mkdir b; mv kvd-data dump.rdb b || true'), 'new', @AOF), 'old', '... whose advice imports them');

for my $name (qw(appendfilename appenddirname)) {
	$s = used(@AOF);
	is(swap($s, 'new', @AOF, "--$name", 'other'), 'old', "another $name is served");
	like($s->log, qr/warning: .*own dbfilename or dir/, '... with a warning');
	$s->start(@AOF)->await_log->stop;
	is(swap($s->shell('mv kvd-data away'), 'last', @AOF), 'new', '... and the first files catch up when they are used');
}
for my $appendonly (qw(yes no)) {
	$s = used(@AOF);
	my $second = Kvd::Launcher->new($LAUNCHER, dir => $s->{dir});
	swap($second, 'new', @AOF, qw(--appendfilename other.aof --appendonly), $appendonly);
	like($second->log, qr{warning: .*appendonlydir/appendonly.aof on port $s->{port},.*own dbfilename or dir},
		"a server that takes turns with another is told of its name and port, with appendonly $appendonly");
}
$s = used(@AOF);
swap($s, 'new', @AOF, qw(--appenddirname other));
is(swap($s->shell('mv kvd-data away'), 'last', @AOF), 'old', 'earlier files of a moved store are no leftover');
done_testing;
