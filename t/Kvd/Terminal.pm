package Kvd::Terminal;

=head1 NAME

Kvd::Terminal - one command on a pseudo terminal, as a person runs it

=head1 SYNOPSIS

  my $r = on_terminal({ answer => "y\n" }, kvd_bin('kvctl'), 'load', 'a.csv');    # { code, screen }

=head1 DESCRIPTION

Standard input, output and error are the terminal. C<answer> is typed ahead, so a question never waits. If it is a
function, it is called once the screen shows C<[y/N]>, and its result is typed then. C<screen> is
all that the terminal showed, with plain newlines. C<has_terminal> is false where there are no pseudo terminals.

=cut

use strict;
use warnings;
use Exporter 'import';
use IO::Select;
use POSIX qw(:sys_wait_h);
use Kvd::Test;

our @EXPORT = qw(on_terminal has_terminal);

sub has_terminal { return scalar(() = open_terminal()) > 0 }

sub on_terminal
{
	my ($o, @command) = @_;
	my ($tty, $name) = open_terminal() or die "no pseudo terminal\n";
	sysopen my $side, $name, POSIX::O_RDWR() | POSIX::O_NOCTTY() or die "cannot open $name: $!\n";
	local $ENV{HOME} = test_dir(); # The shell writes its history there.
	my $later = ref $o->{answer} ? $o->{answer} : undef;
	syswrite $tty, $o->{answer} if defined $o->{answer} && !$later;
	my $pid = start_command({ out => $name, err => $name }, 'sh', '-c', 'exec "$@" <"$0"', $name, @command);
	my ($ready, $screen, $code) = (IO::Select->new($tty), '');
	poll_until(
		sub {
			$code = $? >> 8 if waitpid($pid, WNOHANG) == $pid;
			while ($ready->can_read(0)) { sysread $tty, $screen, 65536, length $screen or last }
			if ($later && $screen =~ m{\[y/N\]}) { syswrite $tty, $later->(); undef $later }
			return defined $code;
		},
		60,
		sub {"the end of @command; the screen shows: $screen"});
	return { code => $code, screen => $screen =~ s/\r\n/\n/gr };
}

1;
