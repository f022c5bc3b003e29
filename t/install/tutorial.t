#!/usr/bin/perl
#
# tutorial.t - what doc/tutorial.md shows is what happens.
#
# Why so: a newcomer types the tutorial, and the first output that differs costs their trust. So every line of its
# ```console blocks that begins with $ is run, in order, and the lines below it are compared. Numbers may differ only in
# the lines that VARIES names, and so may the versions and times of events. Ports are replaced, so that the suite runs
# beside others. A version that a command names is replaced by the one that this run printed in its place. A line ending
# in `&` starts a node.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Cwd qw(abs_path);
use File::Basename qw(dirname);
use IO::Select;
use POSIX qw(:sys_wait_h);
use Kvd::Test;

my @VARIES = (
	qr/^OK \(version/, qr/the key's version is/, qr/^session:42 /, qr/^loaded: /, qr/^server is ready/,
	qr/^write\.records/, qr/^working, with token/,
);

my ($tty, $tty_name) = open_terminal() or plan skip_all => 'no pseudo terminal';
open my $other_side, '+<', $tty_name or die "cannot open $tty_name: $!\n";    # so that reading never meets its end
my $size = pack 'S4', 50, 200, 0, 0;
ioctl $other_side, 0x5414, $size or die "cannot size the terminal: $!\n";    # TIOCSWINSZ
my $screen = IO::Select->new($tty);

my $tree = abs_path("$FindBin::Bin/../..");
my $dir = test_dir();
my $tutorial = slurp("$tree/doc/tutorial.md");

# Ports of the document and those used instead. A node's port for other nodes is its client port + 1000 there.
my %port = map { $_ => keep_port() } 7400 .. 7403, 8401 .. 8403;
my $doc_ports = join '|', keys %port;
my %doc_port = reverse %port;
my $our_ports = join '|', keys %doc_port;

# What stays the same from run to run. Columns are as wide as their numbers, so runs of blanks and lines count as one.
sub comparable
{
	my ($text) = @_;
	$text =~ s/(?<=:)($our_ports)\b/$doc_port{$1}/g;
	my @lines = split /\n/, $text;
	for my $line (@lines) {
		$line =~ s/[\d.,]*\d( [um]?s\b)?/N/g if grep { $line =~ $_ } @VARIES;
		$line =~ s/^\d+( +\| )(?:[\d-]+ [\d:.]+ \S+)?/VERSION$1/; # rows of watch and history
		$line =~ s/^(VERSION(?:[^|]*\|){5} )\d+$/${1}REVISION/;    # the last column of history
		$line =~ s/data in \S+/data in DIR/;
		$line =~ s/^\.+(?=server is ready)//; # a point for each second that a busy machine takes
		$line =~ s/ {2,}/ /g;
		$line =~ s/-{2,}/-/g;
		$line =~ s/ +$//;
	}
	return join "\n", @lines;
}

my $data = Kvd::Test->new('data')->init(port => $port{7400})->start;
symlink "$tree/contrib", "$dir/contrib" or die "cannot link contrib: $!\n";
$ENV{PATH} = dirname(kvd_bin('kvd')) . ":$ENV{PATH}";
$ENV{KVD_PORT} = $port{7400};
chdir $dir or die "cannot change into $dir: $!\n";

# What a command shows on a terminal, which for kvctl differs from what it prints into a pipe.
sub shown
{
	my ($command) = @_;
	my $pid = start_command({ out => $tty_name, err => $tty_name }, 'sh', '-c', $command);
	my ($text, $ended) = ('', 0);
	while (!$ended || $screen->can_read(0)) {
		$ended ||= waitpid($pid, WNOHANG) == $pid;
		sysread $tty, $text, 65536, length $text if $screen->can_read($ended ? 0 : 0.01);
	}
	$text =~ s/\r\n/\n/g;
	$text =~ s/^.*\r//mg;         # progress that was drawn over
	$text =~ s/\e\[[\d;]*\w//g;
	return $text;
}

my @background;
my %version; # in the document => in this run

sub type_line
{
	my ($command) = @_;
	return '' if $command =~ /^export PATH=/;    # done above, for the programs under test
	$command =~ s/\b($doc_ports)\b/$port{$1}/g;
	$command =~ s/(--from|--at) (\d+)/$1 $version{$2}/;
	if ($command =~ s/ 2>\w+\.log &$//) {
		$command =~ s/\$PWD\b/$dir/g;
		my ($node, $client_port) = $command =~ /-D (\w+) -p (\d+)/;
		my @small = map { ('-c', "$_=$Kvd::Test::SMALL{$_}") } grep { $_ ne 'port' } sort keys %Kvd::Test::SMALL;
		push @background, start_command({ out => "$node.log", err => "$node.log" }, split(' ', $command), @small,
			'-c', "peer_port=$port{ $doc_port{$client_port} + 1000 }");
		poll_until(sub { -e "$node.log" && slurp("$node.log") =~ /ready|waiting to be added/ }, 60,
			"$node serves or waits");
		return '';
	}
	# The document says "a moment later".
	if ($command =~ /cluster add n3/) {
		poll_until(sub { run_command('kvctl', '-p', $port{7401}, 'cluster')->{out} =~ /^n2\t?\s*\|?\s*follower/m }, 60,
			'n2 votes');
	}
	my $text = shown($command);
	if ($command =~ /cluster add n3/) {
		poll_until(sub { run_command('kvctl', '-p', $port{7401}, 'cluster')->{out} =~ /^n3\t?\s*\|?\s*follower/m }, 60,
			'n3 votes');
	}
	return $text;
}

my $typed = 0;
while ($tutorial =~ /^```console\n(.*?)^```$/msg) {
	for my $step (split /^(?=\$ )/m, $1) {
		my ($command, $expected) = $step =~ /\A\$ ([^\n]+)\n(.*)\z/s or die "not a command and its output: $step\n";
		$data->forget if $command =~ /^kill -9 .*\bdata\b/;
		my $text = type_line($command);
		is(comparable($text), comparable($expected), $command);
		my ($written, $printed) = map { /\AOK \(version (\d+)/ } $expected, $text;
		$version{$written} = $printed if defined $printed;
		$typed++;
	}
}
cmp_ok($typed, '>', 30, 'the tutorial has commands');

kill 'KILL', $_ for @background;
waitpid $_, 0 for @background;
chdir $tree;

done_testing();
