#!/usr/bin/perl
#
# repeated_dumps.t - dumps come every few seconds, so they leave nothing that grows, even if each one fails.
#
use strict;
use warnings;
use File::Temp 'tempdir';
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Test;

my @AOF = (qw(--appendonly yes --save), '');

sub save_often { my ($s) = @_; return $s->ask(('INCR n', 'SAVE') x 4) }

my $s = Kvd::Launcher->new($LAUNCHER)->start('--save', '', qw(--slowlog-log-slower-than 0));
like($s->ask('SET k v', 'SAVE') . $s->ask('SLOWLOG GET 128'), qr/\A(?!.*kvd:SCAN).*SET/s, 'SLOWLOG leaves a dump out');
my $dump = "$s->{dir}/copy";
like(save_often($s->shell('mv dump.rdb copy; mkdir dump.rdb')), qr/cannot write the dump/, 'dumps fail at their end');
cmp_ok(slurp("$s->{dir}/kvd-data/redis-server.imported") =~ tr/\n//, '<=', 3, '... and their sums do not pile up');
$s->stop;

$s = Kvd::Launcher->new($LAUNCHER)->shell('ln -s missing appendonlydir');
spew("$s->{dir}/appendonly.aof", slurp($dump) =~ s/kvd-ver/any-ver/r);    # as if Redis had written it
save_often($s->start(@AOF, qw(--rdbchecksum no)));
is($s->info('aof_last_bgrewrite_status'), 'err', 'the append-only files cannot be written');
is(scalar(() = glob "$s->{dir}/*before-kvd*"), 1, '... and the first ones are kept only once');
$s->shell('mkdir missing')->ask('SAVE');
is($s->info('aof_last_bgrewrite_status'), 'ok', '... until the cause has gone');
$s->stop;

SKIP: {
	skip 'there is no second file system', 2 if !-w '/dev/shm' || (stat _)[0] == (stat $dump)[0];
	my $other = tempdir(DIR => '/dev/shm', CLEANUP => 1);
	my $from = "$s->{dir}/missing";
	$s = Kvd::Launcher->new($LAUNCHER)->shell("cp $from/* $other; ln -s $other appendonlydir")->start(@AOF);
	$s->ask('INCR n', 'SAVE');
	is($s->info('aof_last_bgrewrite_status'), 'ok', 'their folder may be on another file system');
	is($s->inside('diff', '-r', $from, 'appendonlydir.before-kvd')->{code}, 0, '... and the first ones are kept');
	$s->stop;
}
done_testing;
