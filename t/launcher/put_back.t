#!/usr/bin/perl
#
# put_back.t - a last dump or last append-only files that come back stop the start, and a download is no restore.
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

Kvd::Redis::redis_program('redis7') // plan skip_all => 'redis-server 7.0 is not installed';
my @IMPORT = qw(--kvd-import-changed-files yes);
my $SAVE = '$CLI save; cp dump.rdb copy';
my $PUT_BACK = qr/put back, and lacks writes.*--reset --from (\S+) with.*move (\S+) away/;
my ($old) = release_programs(Kvd::Release::LAST);

sub k { my ($s, @args) = @_; my $k = $s->start(@args)->client->call(qw(GET k)); $s->stop('QUIT'); return $k }
sub file { my ($s, $name) = @_; return slurp("$s->{dir}/$name") }

# What a start says, if it fails.
sub refusal
{
	my ($s, @args) = @_;
	return $s->log if !eval { $s->start(@args) };
	$s->stop('QUIT');
	return 'it starts';
}

sub reset_from
{
	my ($s, $file, @args) = @_;
	my ($program, @directives) = $s->command(@args);
	run_command($program, qw(--reset --from), $file // 'none', @directives);
	return $s;
}

sub after
{
	my ($backup, $mistake, $maker) = @_;
	my $s = Kvd::Launcher->new($maker // $LAUNCHER)->start;
	$s->shell("\$CLI set k good; $backup; \$CLI $mistake; \$CLI shutdown nosave")->exit_code;
	$s->{program} = $LAUNCHER;
	return $s;
}

for ([ $SAVE, 'set k bad', 'cp copy dump.rdb' ], [ $SAVE, 'flushall', 'mv copy dump.rdb' ],
	[ $SAVE, 'set k bad', 'mv copy dump.rdb', @IMPORT ], [ '$CLI --rdb copy', 'flushall', 'mv copy dump.rdb' ],
	[ '$CLI save; cp -p dump.rdb copy', 'set k bad', 'cp -p copy dump.rdb' ],
	[ '$CLI save; mv dump.rdb copy', 'set k bad', 'mv copy dump.rdb' ])
{
	my ($backup, $mistake, $restore, @args) = @$_;
	my $s = after($backup, $mistake)->shell($restore);
	like(refusal($s, @args), $PUT_BACK, "the last dump is refused: $backup; $mistake; $restore @args");
	my ($from) = refusal($s, @args) =~ $PUT_BACK;
	is(k(reset_from($s, $from)), 'good', '... each time, and the advice restores it');
}
for my $maker ($LAUNCHER, $old ? "$old/kvd-redis-server" : ()) {
	my $s = after($SAVE, 'set k bad', $maker)->shell('cp copy dump.rdb');
	my (undef, $away) = refusal($s) =~ $PUT_BACK;
	is($away && k($s->shell("mv $away away")), 'bad', "the other advice keeps kvd's data");
	like(refusal($s->shell('mv away dump.rdb')), $PUT_BACK, '... until the dump comes back again');
}

for my $script ('true', 'chmod -R u+r .', 'mkdir .b; mv * .b; cp -Rp .b/* .') {
	is(k(after($SAVE, 'set k later')->shell($script)), 'later', "an old dump stops no start after $script");
}
my $s = after("$SAVE; chmod u+r dump.rdb; ln dump.rdb link", 'set k later');
is(k($s), 'later', '... or if a backup has touched it while the server ran');
$s->start->stop;
is(k($s->shell('cp dump.rdb copy; mv copy dump.rdb')), 'later', 'a dump that lacks nothing may come back');

note 'downloads';
$s = Kvd::Launcher->new($LAUNCHER)->start;
$s->shell('$CLI set k "$(seq 500)"; $CLI save; $CLI set k short; $CLI --rdb dump.rdb');
cmp_ok(length file($s, 'dump.rdb'), '<', 500, 'a download leaves no tail of a longer file');
$s->shell('$CLI set k last; $CLI shutdown')->exit_code;
like(file($s, 'dump.rdb'), qr/last/, 'SHUTDOWN replaces a download');
$s->start->shell('$CLI set k sent; $CLI --rdb dump.rdb; $CLI set k later')->stop('KILL');
is(k($s, @IMPORT), 'later', 'a start after a kill does not go back to one');

# An old mark stands for the time that has passed since the download.
$s = Kvd::Launcher->new($LAUNCHER)->start->shell('$CLI set k good; $CLI --rdb copy; $CLI set k bad');
$s->stop('KILL');
is(utime(time - 3600, time - 3600, glob "$s->{dir}/kvd-data/*sent"), 1, 'a download is an hour old');
like(refusal($s->shell('mv copy dump.rdb'), @IMPORT), $PUT_BACK,
	'... so it is refused when it comes back after a kill');

note 'append-only files';
my @AOF = (qw(--appendonly yes --kvd-follow-appendonly no --save), '');
$s = Kvd::Launcher->new($LAUNCHER)->start(@AOF)->shell('$CLI set k good; $CLI bgrewriteaof')->await_log;
$s->shell('cp -R appendonlydir copy; $CLI set k bad')->stop('KILL');
is(k($s, @AOF), 'bad', 'old append-only files stop no start');
my ($from) = refusal($s->shell('cp copy/* appendonlydir'), @AOF) =~ $PUT_BACK;
ok($from, '... unless they are put back');
is(k(reset_from($s, $from, @AOF), @AOF), 'good', '... and the advice restores them');
done_testing;
