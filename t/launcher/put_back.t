#!/usr/bin/perl
#
# put_back.t - the last dump is restored or kept when it comes back, and a download onto it is no restore.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Redis;
use Kvd::Test;

Kvd::Redis::redis_program('redis7') // plan skip_all => 'redis-server 7.0 is not installed';
my @IMPORT = qw(--kvd-import-changed-files yes);
my $SAVE = '$CLI save; cp dump.rdb copy';

sub k { my ($s) = @_; return $s->client->call(qw(GET k)) }
sub file { my ($s, $name) = @_; return -e "$s->{dir}/$name" ? slurp("$s->{dir}/$name") : '' }

sub after
{
	my ($backup, $mistake) = @_;
	my $s = Kvd::Launcher->new($LAUNCHER)->start;
	$s->shell("\$CLI set k good; $backup; \$CLI $mistake; \$CLI shutdown nosave")->exit_code;
	return $s;
}

for ([ $SAVE, 'flushall' ], [ $SAVE, 'set k bad', @IMPORT ], [ '$CLI --rdb copy', 'flushall' ],
	[ '$CLI --rdb - >copy', 'flushall' ])
{
	my ($backup, $mistake, @args) = @$_;
	my $s = after($backup, $mistake)->shell('mv copy dump.rdb')->start(@args);
	is(k($s), 'good', "a restore after $backup; $mistake");
	$s->shell('$CLI set k new; $CLI shutdown nosave')->exit_code;
	is(k($s->start(@args)), 'new', '... happens once');
	$s->stop('QUIT');
}

for ([ 'set k bad', 'mv copy dump.rdb', 'bad', 'kept' ], [ 'flushall', 'chmod u+r dump.rdb', undef, 'previous' ],
	[ 'flushall', 'mv kvd-data old; cp -Rp old kvd-data; mv copy dump.rdb', undef, 'kept' ])
{
	my ($mistake, $script, $value, $ending) = @$_;
	my $s = after($SAVE, $mistake)->shell($script)->start;
	is(k($s), $value, "kvd's data stays after $mistake; $script");
	$s->shell('$CLI save; $CLI save')->stop;
	like(file($s, "dump.rdb.kvd-$ending"), qr/good/, '... and the dump is kept');
	is(scalar(() = glob "$s->{dir}/dump.rdb.*"), 1, '... but no later one');
}

my $s = Kvd::Launcher->new($LAUNCHER)->start;
$s->shell('$CLI set k "$(seq 500)"; $CLI save; $CLI set k short; $CLI --rdb dump.rdb');
cmp_ok(length file($s, 'dump.rdb'), '<', 500, 'a download leaves no tail of a longer file');
$s->shell('$CLI set k last; $CLI shutdown')->exit_code;
like(file($s, 'dump.rdb'), qr/last/, 'SHUTDOWN replaces a download');
$s->start->shell('$CLI set k sent; $CLI --rdb dump.rdb; $CLI set k later')->stop('KILL');
is(k($s->start(@IMPORT)), 'later', 'a start after a kill does not go back to one');
$s->stop('QUIT');

# An old mark stands for the time that has passed since the download.
$s = Kvd::Launcher->new($LAUNCHER)->start->shell('$CLI set k good; $CLI --rdb copy; $CLI set k bad');
$s->stop('KILL');
is(utime(time - 3600, time - 3600, glob "$s->{dir}/kvd-data/*sent"), 1, 'a download is an hour old');
is(k($s->shell('mv copy dump.rdb')->start(@IMPORT)), 'good', '... so it is restored when it comes back after a kill');
$s->stop('QUIT');

my @AOF = (qw(--appendonly yes --kvd-follow-appendonly no --save), '');
$s = Kvd::Launcher->new($LAUNCHER)->start(@AOF)->shell('$CLI set k good; $CLI bgrewriteaof')->await_log;
$s->shell('cp -R appendonlydir copy; $CLI set k bad')->stop;
my ($store) = $s->shell('cp copy/* appendonlydir')->start(@AOF)->log =~ /To go back to a copy.*move (\S+) and/;
ok($store, 'a start says that it does not load the last append-only files');
$s->stop;
is(k($s->shell("mv $store away")->start(@AOF)), 'good', '... and how to go back to them');
$s->stop('QUIT');
done_testing;
