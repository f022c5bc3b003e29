package Kvd::Terminal;

=head1 NAME

Kvd::Terminal - one command on a pseudo terminal, as a person runs it

=head1 SYNOPSIS

  my $r = on_terminal({ answer => "y\n" }, kvd_bin('kvctl'), 'load', 'a.csv');    # { code, screen }

=head1 DESCRIPTION

Standard input, output and error are the terminal. C<ahead> is typed before the command starts. Each line of C<answer>
is typed when a question waits. If C<answer> is a function, the first question calls it for its text. C<screen> is
all that the terminal showed, with plain newlines. C<has_terminal> is false where there are no pseudo terminals.

C<open_shell(@options)> starts kvctl's shell, and returns a function. That types a text and Enter, waits for the next
prompt or question, and returns what the screen has shown after the typed line. Without a text it ends the shell.
A pattern as its second argument is awaited instead of the prompt. A reference to the name of a signal, such as
C<\'INT'>, sends that signal instead of a text, and C<\''> only waits.
A leading hash { lines, columns } gives the window a size.

=cut

use strict;
use warnings;
use Exporter 'import';
use IO::Select;
use POSIX qw(:sys_wait_h);
use Kvd::Test;

use constant TIOCSWINSZ => 0x5414;

our @EXPORT = qw(on_terminal has_terminal open_shell);

sub has_terminal { return scalar(() = open_terminal()) > 0 }

sub on_terminal
{
	my ($o, @command) = @_;
	my ($tty, $name) = open_terminal() or die "no pseudo terminal\n";
	sysopen my $side, $name, POSIX::O_RDWR() | POSIX::O_NOCTTY() or die "cannot open $name: $!\n";
	local $ENV{HOME} = test_dir(); # The shell writes its history there.
	my ($answer, $answered) = ($o->{answer} // '', 0);
	syswrite $tty, $o->{ahead} if defined $o->{ahead};
	my $pid = start_command({ out => $name, err => $name }, 'sh', '-c', 'exec "$@" <"$0"', $name, @command);
	my ($ready, $screen, $code) = (IO::Select->new($tty), '');
	poll_until(
		sub {
			$code = $? >> 8 if waitpid($pid, WNOHANG) == $pid;
			while ($ready->can_read(0)) { sysread $tty, $screen, 65536, length $screen or last }
			if (!defined $code && substr($screen, $answered) =~ m{\[(?:y/N|1/2)\] }) {
				$answered = length $screen;
				$answer = $answer->() if ref $answer;
				syswrite $tty, $1 if $answer =~ s/\A(.*\n|.+)//;
			}
			return defined $code;
		},
		60,
		sub {"the end of @command; the screen shows: $screen"});
	return { code => $code, screen => $screen =~ s/\r\n/\n/gr };
}

sub open_shell
{
	my (@options) = @_;
	my ($tty, $name) = open_terminal() or die "no pseudo terminal\n";
	sysopen my $side, $name, POSIX::O_RDWR() | POSIX::O_NOCTTY() or die "cannot open $name: $!\n";
	if (ref $options[0]) {
		my $size = pack 'S4', @{ shift @options }{qw(lines columns)}, 0, 0;
		ioctl $tty, TIOCSWINSZ, $size or die "cannot set the size of $name: $!\n";
	}
	local @ENV{qw(HOME TERM PAGER)} = (test_dir(), 'dumb', '');
	my $pid = start_command({ out => $name, err => $name }, 'sh', '-c', 'exec "$@" <"$0"', $name, kvd_bin('kvctl'),
		'--timeout', '50s', @options);
	my $ready = IO::Select->new($tty);
	my $edits = run_command(kvd_bin('kvctl'), '--version')->{out} =~ /line-editing=yes/;
	my $modes = POSIX::Termios->new;
	my $await = sub {
		my ($end, $has_no_echo) = @_;
		my $screen = '';
		my $has_come = sub {
			while ($ready->can_read(0)) { sysread $tty, $screen, 65536, length $screen or last }
			# libedit prints its prompt before it turns the terminal's echo off. A line typed then appears twice.
			$modes->getattr(fileno $side) or die "cannot read the modes of $name: $!\n";
			return 0 if $edits && $screen =~ /> \z/ && $modes->getlflag & POSIX::ECHO();
			return $screen =~ $end;
		};
		poll_until($has_come, 120, sub {"$end; the screen shows: $screen"});
		$screen =~ s/\r//g;
		return $has_no_echo ? $screen : $screen =~ s/\A.*\n//r;
	};
	my $prompt = qr{\n(?:\S+:\d+.*>|.*\[y/N\]) \z};
	$await->($prompt);
	return sub {
		my ($text, $end) = @_;
		if (ref $text) {
			kill $$text, $pid if $$text ne '';
			return $$text eq 'KILL' ? waitpid $pid, 0 : $await->($end // $prompt, 1);
		}
		# A TAB that further text follows at once counts as pasted.
		while (defined $text && !$end && $text =~ s/\A([^\t]*)\t//) {
			my $before = $1;
			syswrite $tty, $before;
			$await->(qr/\Q$before\E\z/);
			syswrite $tty, "\t";
			$await->(qr/ \z/);
		}
		syswrite $tty, ($text // '\q') . "\n";
		return $await->($end // $prompt) if defined $text;
		waitpid $pid, 0;
		return close $side;
	};
}

1;
