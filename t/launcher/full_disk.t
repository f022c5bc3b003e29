#!/usr/bin/perl
#
# full_disk.t - the append-only files stay on a full disk, and a stop that cannot renew them fails.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Redis;
use Kvd::Test;
use Kvd::Volume;

Kvd::Volume->or_skip;
use constant MB => 1 << 20;
my @AOF = (qw(--appendonly yes --rdbcompression no --save), '');
my $s = Kvd::Launcher->new($LAUNCHER);
my $volume = Kvd::Volume->new($s->{dir}, 200);
my $base = "$s->{dir}/appendonlydir/appendonly.aof.1.base.rdb";

sub shut_down
{
	my $c = $s->client;
	$c->send_bytes("SHUTDOWN\r\n");
	my $answer = readline($c->socket) // '';
	return $s->exit_code . $answer;
}

my $c = $s->start(@AOF)->client;
$c->call('SET', "k$_", 'x' x (MB / 4)) for 1 .. 96;
is(shut_down(), '0', 'a stop writes 24 MB of append-only files');

say_why('The new files need 24 MB beside the old ones. The server frees space, so the volume is filled again.');
$s->start(@AOF);
$volume->leave_free(20 * MB);
poll_until(sub { $volume->leave_free(20 * MB); $s->ask('SET k1 v') =~ /\A-OOM/ }, 120);
cmp_ok(-s $base // 0, '>', 23 * MB, 'a full disk refuses writes, and keeps the files');
is($s->ask('DEL k2'), ":1\r\n", 'a deletion makes them old');
$volume->leave_free(20 * MB);
like(shut_down(), qr/\A1-ERR Errors trying/, 'a SHUTDOWN that cannot renew them answers an error, and exits with 1');
like($s->log, qr/appendonlydir lacks the last writes.*safe in \S+kvd-data/s, '... and the log says where the data is');
cmp_ok(-s $base // 0, '>', 23 * MB, '... and the old files stay');
$s->start(@AOF);
$volume->leave_free(20 * MB);
is($s->stop, 1, 'so does a signal');
is($s->start(@AOF, qw(--kvd-follow-appendonly no))->stop, 0, '... unless a directive does without the files');

$volume->release;
is($s->start(@AOF)->stop, 0, 'with room, the next stop renews them');
is($s->shell('rm -r kvd-data')->start(@AOF)->ask('DBSIZE'), ":95\r\n", '... with all writes');
$s->stop('QUIT');
done_testing;
