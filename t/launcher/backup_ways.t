#!/usr/bin/perl
#
# backup_ways.t - each way to back up, with each way to restore, brings today's data back.
#
# Why so: the same scripts run with redis-server. Whenever they work there, they have to work with the launcher, and
# also between the two. A refusal counts only in a folder with other data, and only if its advice then works.
# A further way is one more row.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Redis;
use Kvd::Test;

my $real = Kvd::Redis::redis_program('redis7') // plan skip_all => 'redis-server 7.0 is not installed';
my @QUICK = qw(--repl-diskless-sync-delay 0);
my $WAIT = 'for i in $(seq 2400); do $CLI info persistence | grep -qE "(progress|scheduled):1" || break; '
	. 'sleep 0.05; done';
my $FOLDER = 'tar -c --exclude "kvd-data*" --exclude "*.before-kvd*" . | tar -x -C $TO';

# Each has a script that fills $TO. It may need a directive, and a step before it.
my @BACKUPS = (
	{ name => 'SAVE', script => '$CLI save; cp dump.rdb $TO' },
	{ name => 'BGSAVE', script => "\$CLI bgsave; $WAIT; $FOLDER" },
	{ name => '--rdb', script => '$CLI --rdb $TO/dump.rdb' },
	{ name => 'BGREWRITEAOF', needs_log => 1, script => "\$CLI bgrewriteaof; $WAIT; "
		. '$CLI info | grep -q aof_last_bgrewrite_status:ok; cp -R appendonlydir $TO' },
	{ name => 'paused rewrites', needs_log => 1,
		script => "\$CLI config set auto-aof-rewrite-percentage 0; $WAIT; cp -R appendonlydir \$TO" },
	{ name => 'a running folder', needs_log => 1, before => 'await_log', script => $FOLDER },
	{ name => 'a stopped folder', before => sub { $_[0]->shell('$CLI shutdown')->exit_code }, script => $FOLDER },
);

# Each has a script that reads $FROM, and names what the folder has before. `then` runs before one more start.
my @RESTORES = (
	{ name => 'into a new folder', script => 'cp -R $FROM/. .' },
	{ name => 'into an unused server', over => 'unused', script => 'cp -R $FROM/. .' },
	{ name => 'over other data', over => 'used', script => 'rm -rf appendonlydir; cp -R $FROM/. .' },
	{ name => 'as the single log', needs_log => 1, needs_dump => 1, script => 'cp $FROM/dump.rdb appendonly.aof' },
	{ name => 'with the log turned off', needs_log => 1, needs_dump => 1, script => 'cp $FROM/dump.rdb .',
		first => [qw(--appendonly no)], then => "\$CLI config set appendonly yes; $WAIT; \$CLI shutdown nosave" },
);

# The folders of all backups, by their names, and those of two other servers.
sub folders_of
{
	my ($program, $backups, @args) = @_;
	my $s = Kvd::Launcher->new($real)->start(@args);
	my %folder;
	$s->shell('$CLI set orders first; $CLI save')->stop;
	$s->{program} = $program;
	$s->start(@args);
	for my $backup (@$backups) {
		local $ENV{TO} = $folder{ $backup->{name} } = Kvd::Launcher->new($program)->{dir};
		$s->ask([ qw(SET orders), $backup->{name} ]);
		$s->$_ for $backup->{before} // ();
		$s->shell($backup->{script});
	}
	for my $kind (qw(unused used)) {
		$s = Kvd::Launcher->new($program)->start(@args);
		$s->ask('SET orders other') if $kind eq 'used';
		$s->shell('$CLI shutdown')->exit_code;
		$folder{$kind} = $s->{dir};
	}
	return \%folder;
}

sub restored
{
	my ($program, $restore, $from, $folders, @args) = @_;
	my $s = Kvd::Launcher->new($program);
	local $ENV{FROM} = $from;
	$s->shell("cp -R '$folders->{ $restore->{over} }/.' .") if $restore->{over};
	$s->shell($restore->{script});
	if ($program eq $LAUNCHER && ($restore->{over} // '') eq 'used') {
		my @away = grep {defined} $s->refusal(@args) =~ /put back, move (\S+) away(?:, and (\S+) too)?/;
		$s->shell("mkdir away; mv @away away");
	}
	$s->start(@args, @{ $restore->{first} })->shell($restore->{then})->exit_code if $restore->{then};
	my $orders = $s->start(@args)->client->call(qw(GET orders));
	$s->stop($program eq $real ? 'KILL' : 'QUIT');
	run_command(qw(rm -rf), $s->{dir});
	return $orders // 'nothing';
}

for my $appendonly (qw(no yes)) {
	for my $save ('', '3600 1') {
		my @args = (@QUICK, '--appendonly', $appendonly, '--save', $save);
		my @backups = grep { !$_->{needs_log} || $appendonly eq 'yes' } @BACKUPS;
		my ($of_redis, $of_kvd) = map { folders_of($_, \@backups, @args) } $real, $LAUNCHER;
		for my $name (map { $_->{name} } @backups) {
			my $ways = 0;
			for my $restore (grep { !$_->{needs_log} || $appendonly eq 'yes' } @RESTORES) {
				next if $restore->{needs_dump} && !-e "$of_redis->{$name}/dump.rdb";
				next if restored($real, $restore, $of_redis->{$name}, $of_redis, @args) ne $name;
				is(restored($LAUNCHER, $restore, $of_kvd->{$name}, $of_kvd, @args), $name,
					"appendonly $appendonly, save '$save': $name, $restore->{name}");
				is(restored($real, $restore, $of_kvd->{$name}, $of_redis, @args), $name, '... and into Redis');
				$ways++;
			}
			ok($ways > 0 || "$appendonly$save $name" eq 'no a stopped folder', "the control has restored $name");
		}
	}
}
done_testing;
