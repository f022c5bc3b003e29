#!/usr/bin/perl
#
# without_store.t - without kvd-data, a start loads what Redis would load, or refuses. It never starts afresh by itself.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Redis;
use Kvd::Release;
use Kvd::Test;

my @AOF = (qw(--appendonly yes --save), '');
my ($old) = release_programs(Kvd::Release::LAST);

# One run of the server, which sets k. It returns what k was before.
sub swap
{
	my ($s, $k, @args) = @_;
	return 'refused' if !eval { $s->start(@args) };
	my $before = $s->client->call(qw(GETSET k), $k);
	$s->client->send_bytes("SHUTDOWN\r\n");
	$s->exit_code;
	$s->{program} = $LAUNCHER;
	return $before // 'empty';
}

sub used { my @args = @_; my $s = Kvd::Launcher->new($LAUNCHER); swap($s, 'old', @args); return $s }

for my $maker ($LAUNCHER, $old ? "$old/kvd-redis-server" : ()) {
	my $s = Kvd::Launcher->new($maker);
	swap($s, 'first', @AOF);
	is(swap($s->shell('rm -r kvd-data'), 'second', @AOF), 'first',
		'the append-only files of a deleted store are loaded' . ($maker eq $LAUNCHER ? '' : ', also an older one'));
	is(swap($s->shell('rm -r kvd-data*'), 'third', @AOF), 'second', '... each time');
}

my $s = used(@AOF)->shell('rm -r kvd-data');
like($s->refusal, qr/only append-only files.*add --appendonly yes/, 'appendonly no does not start empty beside them');
is(swap($s, 'new', @AOF), 'old', '... and the advice loads them');

$s = used(qw(--appendonly yes))->shell('cp dump.rdb seed');
swap($s, 'later', qw(--appendonly yes));
like($s->shell('rm -r kvd-data; cp seed dump.rdb')->refusal(qw(--appendonly yes)), qr/To import the dump, move/,
	'a dump that does not belong to the append-only files is refused');
is(swap($s->shell('mv appendonlydir away'), 'new', qw(--appendonly yes)), 'old', '... and the advice loads it');

note 'other names';
for my $name (qw(appendfilename appenddirname)) {
	$s = used(@AOF);
	for my $appendonly (qw(yes no)) {
		like($s->refusal(@AOF, "--$name", 'other', '--appendonly', $appendonly),
			qr{writes appendonlydir/appendonly.aof,.*own dbfilename or dir},
			"another $name does not share the keys, with appendonly $appendonly");
	}
	is(swap($s, 'own', @AOF, "--$name", qw(other --dbfilename other.rdb)), 'empty', '... and the advice parts them');
	is(swap($s, 'new', @AOF), 'old', '... from the first server');
}
$s = used(@AOF)->shell('mkdir away; mv appendonlydir/appendonly.aof* away');
is(swap($s, 'new', @AOF, qw(--appendfilename other)), 'old', 'the same server can take another name');
done_testing;
