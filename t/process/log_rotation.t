#!/usr/bin/perl
#
# log_rotation.t - the log goes on in a new file when log rotation has renamed it.
#
# Why so: logrotate renames the file and sends HUP or USR1. A server that does not know them ends, or writes into the
# old file until that is deleted, and then to nobody, and its space does not come back. Each process has the file open,
# idle ones too.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;

# Who has this file open? Linux only; elsewhere nobody is found.
sub users_of
{
	my ($file) = @_;
	my ($device, $inode) = stat $file;
	return grep { my @s = stat $_; @s && $s[0] == $device && $s[1] == $inode } glob '/proc/[0-9]*/fd/*';
}

my $node = Kvd::Test->new('main')->init(log_file => 'server.log', log_level => 'debug');
my $log = $node->dir . '/server.log';

# Rename the log, tell the server; new lines of old processes have to be in the new file.
sub rotates
{
	my ($what, $pid, $signal, $file) = @_;
	my $idle = $node->client;
	$idle->ping('x');
	rename $file, "$file.1" or die "rename: $!";
	kill $signal, $pid or die "kill: $!";
	poll_until(sub { -e $file }, 60, "a new $file");
	poll_until(sub { !users_of("$file.1") }, 60, 'every process to leave the old file');
	pass("$what, $signal: nobody has the old file open");
	my $size = -s "$file.1";
	$idle->close;
	$node->client->config('reload');
	poll_until(sub { slurp($file) =~ /settings reloaded/ }, 60, 'a line of the postmaster');
	is(-s "$file.1", $size, '... lines go to the new one alone');
	return;
}

$node->start;
rotates('log_file', $node->pid, $_, $log) for qw(USR1 HUP);
ok(poll_until(sub { slurp($log) =~ / backend DEBUG:  connection from \S+ ends/ }, 60, 'the line of the idle backend'),
	'lines of a process that was there before');

# HUP still reads the settings.
$node->append_conf(max_value_size => '1000B');
$node->signal('HUP');
poll_until(sub { $node->client->put('k', 'x' x 1001)->{status} eq 'VALUE_TOO_LARGE' }, 60, 'the new settings');
pass('HUP reads the settings, too');

# A file that cannot be opened again is complained of, in the old one. A process that has yet to act on the last
# signal would make the file anew between rename and mkdir; after a start there is none.
$node->stop;
$node->start;
rename $log, "$log.1" or die "rename: $!";
mkdir $log or die "mkdir: $!";
$node->signal('USR1');
poll_until(sub { slurp("$log.1") =~ /WARNING:  cannot reopen the log file, going on with the old one: / }, 60,
	'the complaint');
rmdir $log or die "rmdir: $!";

# No process of kvd ends of USR1, whoever gets it; the postmaster not of USR2 either.
$node->signal('USR2');
kill 'USR1', map { @$_ } values %{ $node->children };
is($node->client->put('after', 'signals')->{status}, 'OK', 'USR1 to all, USR2 to the postmaster: it serves');
is($node->client->stats('node.restarts')->{'node.restarts'}, 0, '... and nothing was restarted');
is($node->stop, 0, 'stop');

# The log of a server that kvctl has started is its standard output and error.
spew($node->dir . '/kvd.conf', slurp($node->dir . '/kvd.conf') =~ s/^log_file.*\n//mr);
my $kvctl = kvd_bin('kvctl');
is(run_command($kvctl, 'start', '-D', $node->dir)->{code}, 0, 'kvctl start');
my ($pid, $port) = $node->pid_file;
$node->{port} = $port;
rotates('kvctl start', $pid, 'USR1', $node->dir . '/kvd.log');
is(run_command($kvctl, 'stop', '-D', $node->dir)->{code}, 0, 'kvctl stop');
like(slurp($node->dir . '/kvd.log'), qr/the server has stopped$/, 'the end stands in the new file');

done_testing;
