package Kvd::Proxy;

=head1 NAME

Kvd::Proxy - TCP links that a test can cut, one direction at a time

=head1 SYNOPSIS

  my $proxy = Kvd::Proxy->start('n1>n2' => '127.0.0.1:7501', 'n2>n1' => '127.0.0.1:7500');
  ... connect to $proxy->port('n1>n2') instead of 127.0.0.1:7501 ...
  $proxy->set('n1>n2', state => 'blocked');
  $proxy->set('n2>n1', delay => 50, rate => 100_000);    # ms, bytes per second
  $proxy->heal;
  $proxy->stop;

=head1 DESCRIPTION

A process of its own with one listening port for each link. Nodes of kvd send on the connections that they
made, so a link named by who connects and to whom carries what the one says to the other, and nothing back.

States of a link: C<open>; C<blocked>, nothing is forwarded, in connections that stand and in new ones,
which are accepted and left waiting, and nobody is told (what was sent meanwhile arrives when the link
opens, as it would by TCP's own repetition); C<reset>, connections are broken and new ones broken at once.
C<cut> breaks what stands and changes no state. C<hold> stops one direction alone: C<there> what the one who
connected says, C<back> the answers, C<both>. C<delay> (ms) holds back all that passes, C<rate> bounds it,
0 means not. C<set> returns when it is in force.

C<strand(NAME...)> breaks connections only for the side that made them. The other side notices nothing, and gets what
was held for it when C<deliver(NAME...)> is called. So a request can arrive after its sender has given up.

For distance, C<delay> is half a round trip, and C<window> is how many bytes may be on their way in one direction of a
connection (1 MB at first). C<counts(NAME...)> returns a hash with the bytes that have passed C<there> and C<back>, and
the C<round_trips>: the longest chain of answers in each connection of which each was asked for after the one before had
arrived. C<back_limit> holds the answers once so many bytes of them have passed in all; 0 lifts it.

A link stops at a certain request with C<gate =E<gt> 'SIDE TYPE KIND'>: a piece that begins with a frame of this type
(L<Kvd::Proto>), whose step or action has this number (-: any), is held (SIDE C<ask>), or its answer is (C<answer>).
C<at_gate> names the links where that has happened; each gate stops once, and holds until the link's C<hold> is set.

With KVD_PROXY_RECORD in the environment of C<start>, all that passes is written to that file, too.

The process ends with the test.

=cut

use strict;
use warnings;
use Errno qw(EAGAIN EINTR EINPROGRESS EWOULDBLOCK);
use IO::Handle;
use IO::Socket::INET;
use POSIX ();
use Socket qw(IPPROTO_TCP TCP_NODELAY SOL_SOCKET SO_LINGER);
use Time::HiRes qw(time);
use Kvd::Test ();

use constant {
	PIECE => 65536,       # read at a time
	HELD => 1048576,      # of a direction in memory: then its sender waits
	LATE => 0.01,         # seconds that a link with a rate makes up for
	NAP => 0.5,           # seconds between looks at nothing
};

my $record; # of what passes

sub start
{
	my ($class, %links) = @_;
	my (%listen, %port);
	for my $name (keys %links) {
		$listen{$name} = IO::Socket::INET->new(LocalAddr => '127.0.0.1', LocalPort => 0, Listen => 64, Proto => 'tcp',
			Blocking => 0) or die "proxy: cannot listen: $!\n";
		$port{$name} = $listen{$name}->sockport;
	}
	pipe my $from_test, my $to_proxy or die "pipe: $!\n";
	pipe my $from_proxy, my $to_test or die "pipe: $!\n";
	my $parent = $$;
	my $pid = fork;
	die "cannot fork: $!\n" if !defined $pid;
	if ($pid == 0) {
		Kvd::Test::die_with_parent($parent);
		CORE::close $_ for $to_proxy, $from_proxy;
		$to_test->autoflush(1);
		if (my $path = $ENV{KVD_PROXY_RECORD}) {
			open $record, '>>:raw', $path or die "cannot write $path: $!\n";
		}
		$SIG{PIPE} = 'IGNORE';
		$SIG{$_} = 'DEFAULT' for qw(INT TERM HUP);
		my %link = map { $_ => { name => $_, listen => $listen{$_}, to => $links{$_}, state => 'open', hold => '-',
			gate => '-', met => 0, delay => 0, rate => 0, window => HELD, there => 0, back => 0, round_trips => 0,
			connections => [] } } keys %links;
		my $self = bless { link => \%link, in => $from_test, out => $to_test, text => '' }, $class;
		my $ok = eval { $self->loop; 1 };
		print STDERR "proxy: $@" if !$ok;
		POSIX::_exit($ok ? 0 : 1);
	}
	CORE::close $_ for $from_test, $to_test, values %listen;
	$to_proxy->autoflush(1);
	return bless { pid => $pid, to => $to_proxy, from => $from_proxy, port => \%port }, $class;
}

# --- in the test ------------------------------------------------------------------------------------

sub port
{
	my ($self, $name) = @_;
	return $self->{port}{$name} || die "proxy: no link $name\n";
}

sub links { return sort keys %{ $_[0]{port} } }

sub ask
{
	my ($self, @lines) = @_;
	local $SIG{PIPE} = 'IGNORE';
	print { $self->{to} } map({"$_\n"} @lines), "done\n";
	local $SIG{ALRM} = sub { die "the proxy does not answer\n" };
	alarm Kvd::Test::scaled_timeout(20);
	my $answer = readline $self->{from};
	alarm 0;
	die "the proxy has died\n" if !defined $answer;
	return $answer;
}

sub set
{
	my ($self, $names, %what) = @_;
	my @names = ref $names ? @$names : $names;
	for my $name (@names) { $self->port($name) }
	tr/ /,/ for values %what; # a gate has several words
	$self->ask(map { join ' ', 'set', $_, %what } @names);
	return;
}

# Links whose gate was reached.
sub at_gate
{
	my ($self) = @_;
	my (undef, @names) = split ' ', $self->ask;
	return @names;
}

sub counts
{
	my ($self, @names) = @_;
	my %sum;
	for my $name (@names) {
		$self->port($name);
		my @counts = split ' ', $self->ask("count $name");
		$sum{$_} += shift @counts for qw(there back round_trips);
	}
	return \%sum;
}

sub cut
{
	my ($self, @names) = @_;
	$self->ask(map {"cut $_"} @names ? @names : $self->links);
	return;
}

sub strand { my ($self, @names) = @_; $self->ask(map {"strand $_"} @names); return }
sub deliver { my ($self, @names) = @_; $self->ask(map {"deliver $_"} @names); return }

sub heal
{
	my ($self) = @_;
	$self->set([ $self->links ], state => 'open', hold => '-', gate => '-', delay => 0, rate => 0);
	return;
}

sub stop
{
	my ($self) = @_;
	CORE::close $self->{to};
	waitpid $self->{pid}, 0;
	return $?;
}

# --- in the proxy -----------------------------------------------------------------------------------

# A connection has two ends; what came from one waits in the other's queue as [ when, bytes, hops ]. `hops` of
# an end is how often the link was crossed, one time after the other, for what it has received.
sub new_end { my ($socket) = @_; return { socket => $socket, queue => [], held => 0, closed => 0, hops => 0 } }

sub loop
{
	my ($self) = @_;
	while (1) {
		my ($read, $write, $wait) = $self->interests;
		my $n = select $read, $write, undef, $wait;
		next if $n < 0 && $!{EINTR};
		if (vec $read, fileno $self->{in}, 1) {
			$self->commands or return;
		}
		for my $link (values %{ $self->{link} }) {
			$self->accept_all($link) if vec $read, fileno $link->{listen}, 1;
			next if $link->{state} ne 'open';
			forward($link, $_, $read, $write) for @{ $link->{connections} };
			$link->{connections} = [ grep { !finished($_) } @{ $link->{connections} } ];
		}
	}
}

sub interests
{
	my ($self) = @_;
	my ($read, $write, $wait) = ('', '', NAP);
	my $now = time;
	vec($read, fileno $self->{in}, 1) = 1;
	for my $link (values %{ $self->{link} }) {
		vec($read, fileno $link->{listen}, 1) = 1;
		next if $link->{state} ne 'open';
		for my $c (@{ $link->{connections} }) {
			for my $i (0, 1) {
				my ($from, $to) = @$c[ $i, 1 - $i ];
				vec($read, fileno $from->{socket}, 1) = 1 if !$from->{closed} && $to->{held} < $link->{window};
				next if !@{ $to->{queue} } || holds($link, $i);
				my $due = $to->{queue}[0][0] - $now;
				$due = $to->{next} - $now if defined $to->{next} && $to->{next} - $now > $due;
				if ($due <= 0) {
					vec($write, fileno $to->{socket}, 1) = 1;
				} elsif ($due < $wait) {
					$wait = $due;
				}
			}
		}
	}
	return ($read, $write, $wait);
}

# False: the test is gone.
sub commands
{
	my ($self) = @_;
	my $n = sysread $self->{in}, $self->{text}, 4096, length $self->{text};
	return 1 if !defined $n && $!{EINTR};
	return 0 if !$n;
	while ($self->{text} =~ s/\A([^\n]*)\n//) {
		my ($what, $name, @settings) = split / /, $1;
		if ($what eq 'done') {
			print { $self->{out} } join(' ', 'ok', grep { $self->{link}{$_}{met} } sort keys %{ $self->{link} }), "\n";
			next;
		}
		my $link = $self->{link}{$name};
		print { $self->{out} } "@$link{qw(there back round_trips)} " if $what eq 'count';
		%$link = (%$link, map { tr/,/ /r } @settings);
		$link->{met} = 0 if { @settings }->{hold};
		break_all($link) if $what eq 'cut' || $link->{state} eq 'reset';
		strand_all($link) if $what eq 'strand';
		deliver_stranded($link) if $what eq 'deliver';
	}
	return 1;
}

# Is what end number $from of a connection says held back?
sub holds
{
	my ($link, $from) = @_;
	return 1 if $from == 1 && $link->{back_limit} && $link->{back} >= $link->{back_limit};
	return $link->{hold} eq 'both' || $link->{hold} eq ('there', 'back')[$from];
}

# Does the gate stop this piece?
sub stops
{
	my ($link, $c, $from, $bytes) = @_;
	my ($side, $type, $kind) = split / /, $link->{gate};
	return 0 if $side eq '-';
	return $c->[0]{asked} if $from == 1;
	return 0 if length $bytes < 25;
	my ($is, $action, $step) = unpack 'x12Cx3Cx7C', $bytes;
	return 0 if $is != $type || ($kind ne '-' && $kind != ($type == 23 ? $step : $action));
	$c->[0]{asked} = $side eq 'answer';
	return $side eq 'ask';
}

# With RST, not with a polite end.
sub break_socket
{
	my ($socket) = @_;
	setsockopt $socket, SOL_SOCKET, SO_LINGER, pack('ii', 1, 0);
	CORE::close $socket;
	return;
}

sub break_all
{
	my ($link) = @_;
	for my $c (@{ $link->{connections} }) { break_socket($_->{socket}) for @$c }
	$link->{connections} = [];
	return;
}

# The far ends stay open until the next call, since a server may drop the requests of a closed connection.
sub strand_all
{
	my ($link) = @_;
	break_socket($_->[0]{socket}) for @{ $link->{connections} };
	$link->{stranded} = [ map { $_->[1] } splice @{ $link->{connections} } ];
	return;
}

# What a socket does not take at once is lost, as the rest of a broken connection may be.
sub deliver_stranded
{
	my ($link) = @_;
	syswrite $_->{socket}, join '', map { $_->[1] } splice @{ $_->{queue} } for @{ $link->{stranded} };
	return;
}

sub accept_all
{
	my ($self, $link) = @_;
	while (my $near = $link->{listen}->accept) {
		if ($link->{state} eq 'reset') {
			break_socket($near);
			next;
		}
		$near->blocking(0);
		my $far = IO::Socket::INET->new(PeerAddr => $link->{to}, Proto => 'tcp', Blocking => 0);
		if (!$far) {
			break_socket($near);
			next;
		}
		setsockopt $_, IPPROTO_TCP, TCP_NODELAY, 1 for $near, $far;
		push @{ $link->{connections} }, [ new_end($near), new_end($far) ];
	}
	return;
}

sub forward
{
	my ($link, $c, $read, $write) = @_;
	for my $i (0, 1) {
		my ($from, $to) = @$c[ $i, 1 - $i ];
		take($link, $c, $i) if !$from->{closed} && vec $read, fileno $from->{socket}, 1;
	}
	for my $to (@$c) {
		give($link, $to, $c) if vec $write, fileno $to->{socket}, 1;
	}
	return;
}

sub take
{
	my ($link, $c, $i) = @_;
	my ($from, $to) = @$c[ $i, 1 - $i ];
	my $n = sysread $from->{socket}, my $bytes, PIECE;
	return if !defined $n && ($!{EAGAIN} || $!{EINTR} || $!{EWOULDBLOCK});
	if (!$n) {
		$from->{closed} = 1;
		$from->{broken} = !defined $n;
	} else {
		if (stops($link, $c, $i, $bytes)) {
			@$link{qw(hold gate met)} = (('there', 'back')[$i], '-', 1);
		}
		push @{ $to->{queue} }, [ time + $link->{delay} / 1000, $bytes, $from->{hops} + 1 ];
		syswrite $record, $bytes if $record;
		$to->{held} += $n;
	}
	return;
}

# Write what is due, as much as the rate allows.
sub give
{
	my ($link, $to, $c) = @_;
	my $now = time;
	while (@{ $to->{queue} } && $to->{queue}[0][0] <= $now && !($link->{back_limit} && holds($link, $to == $c->[0]))) {
		my $piece = $to->{queue}[0];
		my $most = length $piece->[1];
		$most = $link->{rate} / 20 + 1 if $link->{rate} > 0 && $most > $link->{rate} / 20 + 1;
		my $allowed = $to == $c->[0] && $link->{back_limit} ? $link->{back_limit} - $link->{back} : $most;
		$most = $allowed if $most > $allowed;
		my $n = syswrite $to->{socket}, $piece->[1], $most;
		if (!defined $n) {
			return if $!{EAGAIN} || $!{EINTR} || $!{EWOULDBLOCK};
			$_->{broken} = $_->{closed} = 1 for @$c;
			return;
		}
		substr($piece->[1], 0, $n) = '';
		$to->{held} -= $n;
		$link->{ $to == $c->[0] ? 'back' : 'there' } += $n;
		$link->{round_trips}++ if $to == $c->[0] && $piece->[2] > $to->{hops};
		$to->{hops} = $piece->[2];
		shift @{ $to->{queue} } if $piece->[1] eq '';
		if ($link->{rate} > 0) {
			$to->{next} = $now if ($to->{next} // 0) < $now - LATE;
			$to->{next} += $n / $link->{rate};
			return if $to->{next} > $now;
			next;
		}
		$to->{next} = undef;
	}
	return;
}

# Over when both have closed, or one has and all it said was passed on; then the other hears it.
sub finished
{
	my ($c) = @_;
	my ($near, $far) = @$c;
	return 0 if !$near->{closed} && !$far->{closed};
	return 0 if !$near->{broken} && !$far->{broken} &&
		(($near->{closed} && @{ $far->{queue} }) || ($far->{closed} && @{ $near->{queue} }));
	for my $end (@$c) {
		$near->{broken} || $far->{broken} ? break_socket($end->{socket}) : CORE::close $end->{socket};
	}
	return 1;
}

1;
