package Kvd::Counters;

=head1 NAME

Kvd::Counters - programs whose unchanged Redis libraries number their writes, beside a blocked worker

=head1 SYNOPSIS

  my $counters = Kvd::Counters->new;
  $counters->start(js => { first => $cluster->redis_url($port) });
  $counters->wait_for_calls;
  is(join('', $counters->take('wrong')), '', 'no write is lost or done twice');

=head1 DESCRIPTION

The programs are F<t/programs/apps/counter.*>, with ioredis, redis-py, redis-client and go-redis. C<start> takes
a language and its I<targets>: keys, each with the URL or the options of its connection. It returns false if the library
is not installed. C<every> is the pause between two calls in seconds, and C<options> is a module with the library's
timeouts. For ioredis and redis-py, C<from> may have the numbers that the keys have at the start. The program for
go-redis takes only sentinels, and sends only INCR.

A program increments each key in turn by INCR, a script, EXEC and a pipeline, so it knows each answer. Another
connection waits in BRPOP. With ioredis, a key that ends in C<subscriber> is a channel of numbered messages.
The programs print to the file C<report>:

  ok KEY ...      some more calls have succeeded, or a message has come
  wrong KEY ...   a number is missing or has come twice, and no error explains that. A call that has failed may
                  take effect after later ones
  error KEY ...   a call has failed
  closed KEY      ioredis has lost a connection

C<take> returns the lines of one kind that it has not returned before. C<wait_for_calls> waits until all keys, or those
that match a pattern, have made progress.

=cut

use strict;
use warnings;
use File::Basename qw(dirname);
use JSON::PP qw(encode_json);
use Kvd::Production;
use Kvd::Programs qw(app);
use Kvd::Redis qw(go_with);
use Kvd::Test;

use constant PATIENCE_S => 120;

my %NEEDS = (js => 'ioredis', py => 'redis', rb => 'redis');

sub new
{
	my ($class) = @_;
	my $self = bless { path => test_dir() . '/counters.log', pids => [], keys => [], taken => {} }, $class;
	spew($self->{path}, '');
	return $self;
}

sub compiled_go
{
	my $program = test_dir() . '/counter';
	my @go = go_with('gopkg.in/redis.v5') or return;
	# Debian has compiled the standard library with cgo, and compiling it again would take most of the suite's time.
	s/\ACGO_ENABLED=0\z/CGO_ENABLED=1/ for @go;
	my $r = run_command({ timeout => 600 }, @go, qw(build -o), $program,
		dirname(__FILE__) . '/../programs/apps/counter.go');
	return $r->{code} == 0 ? $program : die $r->{err};
}

sub start
{
	my ($self, $language, $targets, %o) = @_;
	my @command = $language eq 'go' ? compiled_go() : app("counter.$language", $NEEDS{$language}) or return 0;
	local $ENV{COUNTER} = encode_json({ every => 0.02, %o, targets => $targets });
	local @ENV{qw(SSL_CERT_FILE NODE_EXTRA_CA_CERTS)} = (Kvd::Production::ca_file()) x 2;
	push @{ $self->{pids} }, start_command({ out => $self->{path}, err => $self->{path} }, @command);
	push @{ $self->{keys} }, keys %$targets;
	return 1;
}

sub report { my ($self) = @_; return $self->{path} }

sub text_from
{
	my ($self, $offset) = @_;
	open my $in, '<', $self->{path} or die "cannot read $self->{path}: $!\n";
	seek $in, $offset, 0;
	return join '', grep {/\n\z/} <$in>;
}

sub take
{
	my ($self, $kind) = @_;
	my $text = $self->text_from($self->{taken}{$kind} // 0);
	$self->{taken}{$kind} += length $text;
	return grep {/\A$kind /} split /^/, $text;
}

# Of two lines, the second is of a call that has begun after this moment.
sub wait_for_calls
{
	my ($self, $pattern) = @_;
	my ($from, @left) = (-s $self->{path} || 0, grep { $_ =~ ($pattern // qr/./) } @{ $self->{keys} });
	poll_until(sub {
		my %lines;
		$lines{$_}++ for $self->text_from($from) =~ /^ok (\S+)/mg;
		return !(@left = grep { ($lines{$_} // 0) < 2 } @left);
	}, PATIENCE_S, sub { "calls of @left:\n" . substr $self->text_from(0) =~ s/^ok .*\n//mgr, -2000 });
	return;
}

sub stop
{
	my ($self) = @_;
	my @pids = splice @{ $self->{pids} };
	kill 'KILL', @pids;
	waitpid $_, 0 for @pids;
	return;
}

1;
