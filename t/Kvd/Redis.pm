package Kvd::Redis;

=head1 NAME

Kvd::Redis - the Redis protocol byte by byte: a client, lists of recorded answers, and redis-server itself

=head1 SYNOPSIS

  my $c = Kvd::Redis->new($node->port);
  my ($answer) = $c->ask([ 'SET', 'k', 'v' ]);      # "+OK\r\n"
  my @list = read_answers("$FindBin::Bin/data/redis_strings.txt");

  my $port = start_redis();                         # undef: not installed
  my @ports = map { start_redis($_) } @Kvd::Redis::NEWER;

=head1 DESCRIPTION

Answers are the bytes that came. C<ask> sends all its requests at once and returns one answer for each, C<call> sends
one and returns its value. C<value_of> takes an answer apart: a string, undef for null, a list; C<elements> gives the
answers in an array.

The client is strict, and dies where a library might guess: at a type that the connection's version of the protocol
does not have, a malformed number, a string that does not end where its length says, and bytes after the last answer.
A test that uses C<send_bytes> or C<socket>, or subscribes, counts its answers itself; C<is_quiet> then tells that no
more have come.

A list of answers is a text file:

  # a comment, also the name of what follows
  > SET k "v\n"          a request: words, quoted as for redis-cli
  < +OK\r\n              what Redis answers
  3 _\r\n                ... in RESP3, where that differs
  ! -ERR other\r\n       what kvd answers on purpose, where that differs
  ~ 5                    the answer is a number, and may be so much less than this one
  ? sorted               the elements come in any order

Each file begins with an empty database. C<write_answers> makes the file anew from what redis-server says.
C<wrong_answers(PATH, PORT, VERSION)> sends its requests to a server, and returns a text for each answer that differs.

=cut

use strict;
use warnings;
use Exporter 'import';
use IO::Socket::INET;
use Kvd::Access;
use Kvd::Test;

our @EXPORT = qw(read_answers write_answers answer_is wrong_answers value_of elements start_redis python_with node_with
	go_with shown wait_for_channels has_lua answering_as set_redis_version);

use constant PATIENCE_S => 60;

# Returns the port at which a client reaches the server of this port. Kvd::ThroughGateway replaces it.
our $way = \&Kvd::Access::port_for;

sub new
{
	my ($class, $port) = @_;
	my $s = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $way->($port))
		or die "cannot connect to port $port: $@\n";
	$s->autoflush(1);
	my $self = bless { socket => $s, port => $port, in => '', at => 0 }, $class;
	my @login = Kvd::Access::login_for($port) or return $self;
	my ($answer) = $self->ask([ 'AUTH', @login ]);
	return $answer eq "+OK\r\n" ? $self : die "cannot log in at port $port: $answer";
}

sub port { my ($self) = @_; return $self->{port} }

sub socket
{
	my ($self) = @_;
	$self->{uncounted} = 1;
	return $self->{socket};
}

# A request as clients send it.
sub encoded
{
	my (@words) = @_;
	return join '', '*', scalar @words, "\r\n", map { ('$', length, "\r\n", $_, "\r\n") } @words;
}

sub send_bytes
{
	my ($self, $bytes) = @_;
	$self->{uncounted} = 1;
	print { $self->{socket} } $bytes or die "cannot send: $!\n";
	return;
}

# Have n bytes in the buffer from its place on.
sub need
{
	my ($self, $n) = @_;
	while (length($self->{in}) < $self->{at} + $n) {
		die 'an answer is cut off: ' . shown(substr $self->{in}, 0, 200) . "\n" if !$self->{socket};
		my $got = sysread $self->{socket}, $self->{in}, 65536, length $self->{in};
		die "the connection has ended\n" if !$got;
	}
	return;
}

sub line
{
	my ($self) = @_;
	my $end;
	while (($end = index $self->{in}, "\r\n", $self->{at}) < 0) {
		$self->need(length($self->{in}) - $self->{at} + 1);
	}
	my $line = substr $self->{in}, $self->{at}, $end - $self->{at};
	$self->{at} = $end + 2;
	return $line;
}

my $LENGTH = qr/\A(?:0|[1-9][0-9]*)\z/;
my $LENGTH_OR_NULL = qr/$LENGTH|\A-1\z/;

# What may follow each type in its line, by version of the protocol.
my %BOTH = ('+' => qr/\A[^\r\n]*\z/, '-' => qr/\A[A-Z]+(?: [^\r\n]*)?\z/, ':' => qr/\A(?:0|-?[1-9][0-9]{0,18})\z/);
my %FORM = (
	2 => { %BOTH, '$' => $LENGTH_OR_NULL, '*' => $LENGTH_OR_NULL },
	3 => {
		%BOTH, (map { $_ => $LENGTH } qw($ * = % ~ >)),
		'_' => qr/\A\z/,
		'#' => qr/\A[tf]\z/,
		',' => qr/\A(?:-?inf|nan|-?[0-9]+(?:\.[0-9]+)?(?:[eE][-+]?[0-9]+)?)\z/,
		'(' => qr/\A-?[0-9]+\z/,
	});

# The type and the rest of the next line. Without a connection, either version will do.
sub head
{
	my ($self) = @_;
	my $line = $self->line;
	my ($type, $rest) = $line =~ /\A(.?)(.*)\z/s;
	if ($self->{socket} && $line =~ /\A(?:%[67]|\*1[24])\z/) {    # the answer to HELLO is in the new version already
		$self->need(1);
		my $hello = "\$6\r\nserver\r\n";
		$self->need(length $hello) if substr($self->{in}, $self->{at}, 1) eq '$';
		$self->{version} = $type eq '%' ? 3 : 2 if substr($self->{in}, $self->{at}, length $hello) eq $hello;
	}
	$self->{version} = 2 if $line eq '+RESET';
	my @versions = $self->{socket} ? $self->{version} || 2 : (2, 3);
	die "this is not RESP@versions: " . shown(substr $line, 0, 200) . "\n"
		if !grep { $FORM{$_}{$type} && $rest =~ $FORM{$_}{$type} } @versions;
	return ($type, $rest);
}

# Steps over up to n answers of the most usual kinds that are in the buffer already, and returns how many are left.
# These have the same form in both versions, and the suites read millions of them.
sub skip_usual
{
	my ($self, $n) = @_;
	my ($in, $at) = (\$self->{in}, $self->{at});
	while ($n > 0 && (my $end = index $$in, "\r\n", $at) >= 0) {
		last if substr($$in, $at, $end - $at) !~ /\A(?:\$(0|[1-9][0-9]{0,8})|:0|:-?[1-9][0-9]{0,18}|\+OK|\+QUEUED)\z/;
		last if defined $1 && (($end += 2 + $1) > length $$in || substr($$in, $end, 2) ne "\r\n");
		$at = $end + 2;
		$n--;
	}
	$self->{at} = $at;
	return $n;
}

# Step over one answer.
sub skip
{
	my ($self, $inner) = @_;
	my ($type, $n) = $self->head;
	die "a push is inside another answer\n" if $type eq '>' && $inner;
	if ($type =~ /[\$=]/ && $n >= 0) {
		$self->need($n + 2);
		die "a verbatim string does not name its format\n"
			if $type eq '=' && ($n < 4 || substr($self->{in}, $self->{at}, 4) !~ /\A[a-z]{3}:/);
		$self->{at} += $n + 2;
		die "a string of $n bytes does not end there\n" if substr($self->{in}, $self->{at} - 2, 2) ne "\r\n";
	} elsif ($type =~ /[*~>%]/) {
		my $left = $type eq '%' ? 2 * $n : $n;
		$self->skip(1) while ($left = $self->skip_usual($left) - 1) >= 0;
	}
	return;
}

# The next answer: its bytes.
sub answer
{
	my ($self) = @_;
	if ($self->skip_usual(1)) {
		my $seconds = scaled_timeout($self->{patience_s} // PATIENCE_S);
		local $SIG{ALRM} = sub { die "no answer within $seconds s\n" };
		alarm $seconds;
		my $whole = eval { $self->skip; 1 };
		alarm 0;
		die $@ if !$whole;
	}
	my $answer = substr $self->{in}, 0, $self->{at}, '';
	$self->{at} = 0;
	return $answer;
}

sub ask
{
	my ($self, @requests) = @_;
	$self->{uncounted} = 1 if grep { @$_ && $_->[0] =~ /subscribe\z/i } @requests;
	print { $self->{socket} } join '', map { encoded(@$_) } @requests or die "cannot send: $!\n";
	my @answers = map { $self->answer } @requests;
	die 'more came than was asked for: ' . shown(substr $self->{in}, 0, 200) . "\n"
		if $self->{in} ne '' && !$self->{uncounted};
	return @answers;
}

# Is the answer to a PING the next thing that comes, and the last?
sub is_quiet
{
	my ($self) = @_;
	my $word = 'quiet' . ++$self->{pings};
	my $value = $self->call('PING', $word);
	return ((ref $value ? $value->[-1] : $value) // '') eq $word && $self->{in} eq '';
}

# All that comes before the answer to a PING, each as its bytes.
sub pending
{
	my ($self) = @_;
	my $word = 'pending' . ++$self->{pings};
	my @came;
	$self->send_bytes(encoded('PING', $word));
	do { push @came, $self->answer } until $came[-1] =~ /\n$word\r\n\z/;
	return @came[ 0 .. $#came - 1 ];
}

# The next n messages or answers, each as one line: its words without the structure, and "null" for null.
sub lines
{
	my ($self, $n) = @_;
	return map { as_line($self->answer) } 1 .. $n;
}

sub as_line
{
	my ($bytes) = @_;
	my @words = value_of($bytes);
	@words = map { ref ? @$_ : $_ } @words while grep {ref} @words;
	return join ' ', map { $_ // 'null' } @words;
}

# One request; its answer as value_of() gives it.
sub call
{
	my ($self, @words) = @_;
	my ($answer) = $self->ask(\@words);
	return value_of($answer);
}

# The bytes of an answer as Perl has it.
sub value_of
{
	my ($bytes) = @_;
	my $self = bless { in => $bytes, at => 0 };
	$self->skip if $self->skip_usual(1);
	die 'this is more than one answer: ' . shown(substr $bytes, 0, 200) . "\n" if $self->{at} != length $bytes;
	$self->{at} = 0;
	return $self->value;
}

# The answers in an array, each as its bytes.
sub elements
{
	my ($bytes) = @_;
	my $self = bless { in => $bytes, at => 0 };
	my ($n) = $self->line =~ /\A\*(\d+)\z/ or return;
	return map { my $from = $self->{at}; $self->skip if $self->skip_usual(1);
		substr $bytes, $from, $self->{at} - $from } 1 .. $n;
}

sub value
{
	my ($self) = @_;
	my ($type, $n) = $self->line =~ /\A(.)(.*)\z/s;
	return $n if $type =~ /[-+:,#(]/;
	return undef if $type eq '_' || $n < 0;
	if ($type =~ /[\$=]/) {
		$self->{at} += $n + 2;
		return substr $self->{in}, $self->{at} - $n - 2, $n;
	}
	return [ map { $self->value } 1 .. ($type eq '%' ? 2 * $n : $n) ];
}

# --- text -------------------------------------------------------------------

my %ESCAPE = ("\r" => '\r', "\n" => '\n', "\t" => '\t', '\\' => '\\\\');

# Bytes as one line of text.
sub shown
{
	my ($bytes) = @_;
	$bytes =~ s/([^ -\[\]-~])/$ESCAPE{$1} || sprintf '\x%02x', ord $1/ge;
	return $bytes;
}

sub meant
{
	my ($text) = @_;
	my %of = (r => "\r", n => "\n", t => "\t");
	$text =~ s/\\(?:x([0-9a-fA-F]{2})|(.))/defined $1 ? chr hex $1 : $of{$2} || $2/ge;
	return $text;
}

# Words of a line, quoted as for redis-cli; x*5 in backquotes repeats: `ab*3` is ababab.
sub words
{
	my ($line) = @_;
	my @words;
	while ($line =~ /\G\s*(?:"((?:[^"\\]|\\.)*)"|`(.*?)\*(\d+)`|(\S+))/gc) {
		push @words, defined $1 ? meant($1) : defined $2 ? $2 x $3 : $4;
	}
	return @words;
}

# --- lists of answers -------------------------------------------------------

# { line, name, text, words, 2 => answer in RESP2, 3 => in RESP3, less => n, sorted, other => kvd's } ...
sub read_answers
{
	my ($path) = @_;
	my (@list, $name);
	my $line = 0;
	for (split /\n/, slurp($path)) {
		$line++;
		$name = $1 if /\A# (.*)/;
		if (/\A> (.*)/) {
			push @list, { line => $line, name => $name, text => $1, words => [ words($1) ] };
		} elsif (/\A([<3!~?]) (.*)/) {
			my $case = $list[-1];
			if ($1 eq '<') { $case->{2} = $case->{3} = meant($2) }
			elsif ($1 eq '3') { $case->{3} = meant($2) }
			elsif ($1 eq '!') { $case->{other} = meant($2) }
			elsif ($1 eq '~') { $case->{less} = $2 }
			else { $case->{sorted} = 1 }
		} elsif (/\S/ && !/\A#/) {
			die "$path:$line: neither request nor answer\n";
		}
	}
	return @list;
}

sub sorted
{
	my ($answer) = @_;
	my $value = value_of($answer);
	my ($before, $keys) = ('', $value);
	($before, $keys) = @$value if ref $value && ref $value->[1]; # SCAN
	return $answer if !ref $keys;
	return join "\0", $before, sort @$keys;
}

# Is it what Redis answers in this version of the protocol, or what kvd answers on purpose?
sub answer_is
{
	my ($case, $version, $got) = @_;
	my $wanted = $case->{other} // $case->{$version};
	return 1 if $got eq $wanted;
	return sorted($got) eq sorted($wanted) if $case->{sorted};
	return 0 if !defined $case->{less} || $got !~ /\A:(\d+)\r\n\z/;
	my $n = $1;
	my ($most) = $wanted =~ /\A:(\d+)/;
	return $n <= $most && $n >= $most - $case->{less};
}

sub wrong_answers
{
	my ($path, $port, $version) = @_;
	my ($c, @wrong) = Kvd::Redis->new($port);
	$c->ask([ 'HELLO', $version ], ['FLUSHALL']);
	for my $case (read_answers($path)) {
		my ($got) = $c->ask($case->{words});
		next if answer_is($case, $version, $got);
		push @wrong, sprintf "%s:%d: %s\n  wanted %s\n  got    %s\n", $path =~ s{.*/}{}r, $case->{line}, $case->{text},
			shown($case->{other} // $case->{$version}), shown($got);
	}
	return @wrong;
}

# Ask the server at this port and write its answers into the file.
sub write_answers
{
	my ($path, $port) = @_;
	my %of = map { ($_ => Kvd::Redis->new($port)) } 2, 3;
	my %answers;
	for my $version (2, 3) {
		my $c = $of{$version};
		$c->ask([ 'HELLO', $version ], ['FLUSHALL']);
		$answers{$version} = [ map { $c->ask($_->{words}) } read_answers($path) ];
	}
	my $text = '';
	for (split /^/, slurp($path)) {
		next if /\A[<3] /;
		$text .= $_;
		next if !/\A> /;
		my ($two, $three) = map { shift @{ $answers{$_} } } 2, 3;
		$text .= '< ' . shown($two) . "\n";
		$text .= '3 ' . shown($three) . "\n" if $two ne $three;
	}
	spew($path, $text);
	return;
}

# --- redis-server -----------------------------------------------------------

my %VERSIONS = (redis7 => qr/\ARedis server v=7\.0\./, redis74 => qr/\ARedis server v=7\.4\./,
	redis8 => qr/\ARedis server v=8\./, valkey9 => qr/\AValkey server v=9\./);
our @NEWER = qw(redis8 valkey9);
our @FROM_7_4 = ('redis74', @NEWER);

# The setting with which kvd is compared with a server of this kind.
sub answering_as { my ($kind) = @_; return (redis_version => $kind eq 'redis7' ? '7.0' : '7.4') }

# The first server of this kind in any folder of PATH.
sub redis_program
{
	my ($kind) = @_;
	for my $program (grep {-x} map { ("$_/redis-server", "$_/valkey-server") } split /:/, $ENV{PATH}) {
		return $program if run_command($program, '--version')->{out} =~ $VERSIONS{$kind};
	}
	return undef;
}

# Its port on the loopback; it ends with the test. undef: it is not installed. Without a kind it is Redis 7.0.
sub start_redis
{
	my ($kind, @options) = @_;
	my $program = redis_program($kind //= 'redis7') // return undef;
	my $dir = test_dir();
	my $port = keep_port();
	start_command({ out => "$dir/$kind.log", err => "$dir/$kind.log" }, $program, '--port', $port,
		'--bind', '127.0.0.1', '--dir', $dir, '--save', '', '--appendonly', 'no', @options);
	poll_until(sub { eval { Kvd::Redis->new($port) } }, PATIENCE_S, 'redis-server');
	return $port;
}

# A new cluster refuses subscriptions until all members have agreed on its feature level.
sub wait_for_channels
{
	for my $node (@_) {
		my $c;
		# A node that has no leader yet may close the connection.
		poll_until(sub { $c = Kvd::Redis->new($node->port); ref eval { $c->call(qw(SUBSCRIBE ready)) } },
			PATIENCE_S, 'the cluster to keep history');
		$c->call('UNSUBSCRIBE');
	}
	return;
}

sub set_redis_version
{
	my ($version, @nodes) = @_;
	for my $node (@nodes) {
		die "cannot set redis_version\n" if $node->kvctl(qw(config set redis_version), $version)->{code} != 0;
		poll_until(sub { Kvd::Redis->new($node->port)->call(qw(INFO server)) =~ /^redis_version:\Q$version/m },
			PATIENCE_S, "the answers of Redis $version");
	}
	return;
}

# Was kvd built with Lua?
sub has_lua { return run_command(kvd_bin('kvd'), '--version')->{out} =~ /\blua=yes/ }

# A Python that can import this module. undef: there is none.
sub python_with
{
	my ($module) = @_;
	for my $program (map {"$_/python3"} split(/:/, $ENV{PATH}), '/usr/bin') {
		return $program if -x $program && run_command($program, '-c', "import $module")->{code} == 0;
	}
	return undef;
}

# The command that runs Node.js with these modules, of NODE_PATH or of src/tools/test_deps. Empty: there is none.
sub node_with
{
	my (@modules) = @_;
	my $cache = $ENV{XDG_CACHE_HOME} || ($ENV{HOME} // '') . '/.cache';
	my @node = ('env', 'NODE_PATH=' . join(':', "$cache/kvd-test/node_modules", $ENV{NODE_PATH} // ()), 'node');
	return run_command(@node, '-e', join ';', map {"require('$_')"} @modules)->{code} == 0 ? @node : ();
}

# The command `go`, set up for this package of GOPATH or Debian. Empty: the package or one that it needs is missing.
sub go_with
{
	my ($package) = @_;
	my @go = ('env', 'GO111MODULE=off', 'CGO_ENABLED=0', 'GOPATH=' . join(':', $ENV{GOPATH} || (), '/usr/share/gocode'),
		'GOCACHE=' . ($ENV{GOCACHE} || test_dir() . '/go-cache'), 'go');
	return run_command(@go, qw(list -deps), $package)->{code} == 0 ? @go : ();
}

1;
