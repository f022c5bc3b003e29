#!/usr/bin/perl
#
# transactions.t - begin, commit and rollback: in scripts, and what the shell's prompt says.
#
# Why so: whoever writes begin relies on all or nothing, also when a line in the middle fails, a condition does not
# hold, the script ends early, or somebody else was faster.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init->start;

sub script
{
	my ($lines, @options) = @_;
	return $node->kvctl({ stdin => join("\n", @$lines, '') }, @options);
}
sub stored { return $node->kvctl('get', $_[0])->{out} }

say_why('all of it, seen by nobody before');
my $r = script([ 'put a 1 --ttl 1h', 'begin', 'incr a 4', 'put b "x y"', 'get a b none --with-version',
	'del a none', 'get a', 'rollback', 'get a', 'begin', 'incr a', 'cas b x y', 'put b 2 --if-absent', 'commit' ]);
is($r->{out} =~ s/^(\d{6,})$/version/mgr =~ s/\t3\d{6}$/\tTTL/mgr,
	"version\n5\n0\na\t5\t0\tTTL\nb\tx y\t0\t\n1\n1\n2\n0\n", 'what a script sees') or diag $r->{err};
like($r->{err}, qr/get: 1 of 3 keys not found\n.*del: 1 of 2 keys not found\n.*get: no such key\n.*cas: .*condition/s,
	'and is told');
like($r->{err}, qr/commit: a command of the transaction failed; nothing was done\n\z/,
	'a condition that did not hold counts');
is($r->{code}, 1, 'with an exit code of its own');
is(stored('a'), '1', 'nothing was done');
$r = script([ 'begin', 'incr a 4', 'incr n -7', 'put b 2 --if-absent', 'commit', 'get a b n' ]);
is($r->{code}, 0, 'a whole transaction') or diag $r->{err};
like($r->{out}, qr/\A5\n-7\n0\n\d+\na\t5\nb\t2\nn\t-7\n\z/, 'is stored by commit');
cmp_ok(($node->kvctl('get', 'a', '--with-version')->{out} =~ /\t(\d+)$/)[0], '>', 3_000_000, 'incr kept the TTL');

say_why('an absent key has the exit code of a failed commit, so the script is told which it was');
my @ABSENT = ('begin', 'get none', 'incr counted', 'commit');
$r = script(\@ABSENT);
is($r->{code} . stored('counted'), '11', 'the exit code is 1, and the transaction is stored');
like($r->{err}, qr/warning: each commit has succeeded/, 'a warning says so');
unlike(script([ @ABSENT, 'begin', 'put counted 0 --if-absent', 'commit' ])->{err}, qr/succeeded/,
	'... but not if another commit has failed');

say_why('a script that fails stores nothing, whether it stops there or goes on');
for my $options ([], ['--keep-going']) {
	$r = script([ 'begin', 'put a 100', 'put a', 'commit' ], @$options);
	is($r->{code}, 2, "exit code @$options");
	is(stored('a'), '5', 'nothing was stored');
}
$r = script([ 'begin', 'put a 100' ]);
is($r->{code}, 2, 'a script without commit');
like($r->{err}, qr/warning: the transaction was not committed: nothing of it is stored/, 'is told');
is(stored('a'), '5', 'and stores nothing');

say_why('what does not belong into a transaction');
for ([ 'commit', qr/no transaction is open/ ], [ 'rollback', qr/no transaction is open/ ]) {
	like(script([ $_->[0] ])->{err}, $_->[1], "$_->[0] alone");
}
for ([ 'begin', qr/open already/ ], [ 'load /dev/null', qr/can't be loaded/ ], [ 'del --prefix a', qr/range can't/ ],
	[ 'restore folder --prefix a', qr/restore does not work/ ], [ 'restore --at 1', qr/restore does not work/ ],
	[ 'redis SET a 1', qr/redis does not work/ ], [ 'export /dev/null', qr/without what.*--yes/ ],
	[ 'put a 1 --ack local', qr/--ack/ ], [ 'scan --local', qr/warning: .*without what/ ],
	[ 'get a --at "0s ago"', qr/warning: .*without what/ ]) {
	like(script([ 'begin', $_->[0] ])->{err}, $_->[1], "$_->[0] within another");
}
like($node->kvctl('begin')->{err}, qr/takes several commands/, 'begin from the command line');

say_why('somebody else is faster: at keys that were written, and at those only read');
my $pipe = test_dir() . '/pipe';
run_command('mkfifo', $pipe);
my $other = join ' ', kvd_bin('kvctl'), '-p', $node->port, 'incr a 10';
for my $write ('incr a', 'get a') {
	my $before = stored('a');
	# The pipe opens when the transaction asks for the value of c: the other write comes between get and commit.
	my $pid = start_command({}, 'sh', '-c', "exec 3> $pipe; $other; echo 1 >&3");
	$r = script([ 'begin', 'get a', $write, "put c --file $pipe", 'commit' ]);
	waitpid $pid, 0;
	is($r->{code}, 1, "$write: the commit is refused");
	like($r->{err}, qr/commit: another client changed what the transaction had read; nothing was done/, 'it says why');
	is(stored('a'), $before + 10, 'the other write stands');
	is($node->kvctl('get', 'c')->{code}, 1, 'and nothing of the transaction');
}

is($node->stop, 0, 'stop');
done_testing;
