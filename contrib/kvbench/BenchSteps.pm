package BenchSteps;

# A load of Redis commands that redis-benchmark 7 cannot send: several commands in turn, the same ones to two servers,
# on connections that stay open between runs. Requests are built before a run, and answers are not parsed. Their lines
# are only counted, so all answers to a step must have the same number of lines.
#
# A *step* is a text of commands, with " ; " between them. In a word, ? is a random number below the load's `range`,
# + is a rising number, and = repeats the last number. All three have 12 digits. # is a random number of 6 digits, for
# arguments that must not begin with 0. VALUE is a value of 100 bytes. With " | " between several steps, the pipelines
# take them in turn, as if producers and consumers sent them.

use strict;
use warnings;
use Exporter qw(import);
use IO::Socket::INET;
use Socket qw(IPPROTO_TCP TCP_NODELAY);
use Time::HiRes qw(time);
use BenchRedis;

our @EXPORT = qw(pipelines_of open_clients lines_of_answer send_pipelines);

use constant { PATIENCE_S => 60, READ_BYTES => 1 << 18 };

# A format for sprintf. Numbers have a fixed width, so the lengths of the words are known here.
sub format_of_command
{
	my ($command) = @_;
	my @words = map { s/VALUE/'v' x $VALUE/er =~ s/[?+=]/%012d/gr =~ s/#/%06d/gr } split ' ', $command;
	return '*' . @words . "\r\n" . join '', map { '$' . length(s/%0(\d+)d/'0' x $1/ger) . "\r\n$_\r\n" } @words;
}

# So many pipelines of `depth` steps. The load's `risen` is the last rising number.
sub pipelines_of
{
	my ($load, $count, $depth) = @_;
	my @kinds = map { [ join('', map { format_of_command($_) } split / ; /) x $depth, [ (/[?+=#]/g) x $depth ] ] }
		split / \| /, $load->{step};
	my ($range, $last) = ($load->{range});
	return [ map {
		my ($format, $marks) = @{ $kinds[ $_ % @kinds ] };
		sprintf $format, map {
			$last = $_ eq '?' ? rand $range : $_ eq '=' ? $last : $_ eq '+' ? ++$load->{risen} : 100_000 + rand 900_000
		} @$marks;
	} 0 .. $count - 1 ];
}

sub open_clients
{
	my ($server, $count) = @_;
	return map {
		my $socket = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $server->{port})
			or die "cannot connect to port $server->{port}: $!\n";
		setsockopt $socket, IPPROTO_TCP, TCP_NODELAY, 1;
		$socket;
	} 1 .. $count;
}

sub write_request { return (syswrite($_[0], $_[1]) // -1) == length $_[1] || die "cannot send a request: $!\n" }

sub readable
{
	my ($wanted) = @_;
	select(my $ready = $wanted, undef, undef, PATIENCE_S) > 0 or die "an answer is missing, or is too short\n";
	return $ready;
}

# Sends the request, and returns the number of lines of its answer.
sub lines_of_answer
{
	my ($socket, $request) = @_;
	my ($answer, $wanted) = ('', '');
	vec($wanted, fileno $socket, 1) = 1;
	write_request($socket, $request . format_of_command('ECHO the-end'));
	until ($answer =~ s/\$7\r\nthe-end\r\n\z//) {
		readable($wanted);
		sysread $socket, $answer, READ_BYTES, length $answer or die "the server has closed a connection\n";
	}
	die "the server answers $1\n" if $answer =~ /^(-[A-Z][^\r]*)/m;
	return $answer =~ tr/\n//;
}

# A client sends the next pipeline when its last one is answered. `sizes` has the lines of the answers for each kind of
# pipeline, or their bytes if they are `binary`. Returns the seconds.
sub send_pipelines
{
	my ($sockets, $pipelines, $sizes, $binary) = @_;
	my ($wanted, $sent, $answered, $began, $in, @socket, @missing) = ('', 0, 0, time);
	for my $s (@$sockets) {
		last if $sent == @$pipelines;
		($socket[ fileno $s ], $missing[ fileno $s ]) = ($s, $sizes->[ $sent % @$sizes ]);
		vec($wanted, fileno $s, 1) = 1;
		write_request($s, $pipelines->[ $sent++ ]);
	}
	while ($answered < @$pipelines) {
		my ($ready, $fd) = (unpack('b*', readable($wanted)), -1);
		while (($fd = index $ready, '1', $fd + 1) >= 0) {
			sysread $socket[$fd], $in, READ_BYTES or die "the server has closed a connection\n";
			die "the server answers $1\n" if !$binary && index($in, '-') >= 0 && $in =~ /^(-[A-Z]{3}[^\r]*)/m;
			next if ($missing[$fd] -= $binary ? length $in : $in =~ tr/\n//) > 0;
			die "an answer is too long\n" if $missing[$fd] < 0;
			$answered++;
			next if $sent == @$pipelines;
			$missing[$fd] = $sizes->[ $sent % @$sizes ];
			write_request($socket[$fd], $pipelines->[ $sent++ ]);
		}
	}
	return time - $began;
}

1;
