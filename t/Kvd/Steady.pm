package Kvd::Steady;

=head1 NAME

Kvd::Steady - a program that was written for Redis, and makes three calls a second until it is stopped

=head1 SYNOPSIS

  my $program = Kvd::Steady->start(name => 'rq', command => \@python, functions => [qw(rq rq_worker)],
      password => $password, port => $port, sentinels => []);
  my @acknowledged = $program->said('ok');

=head1 DESCRIPTION

The programs are in F<t/programs/steady>. Each of C<functions> has its own process. C<$ENV{STEADY}> is a JSON object.
Its C<name> is the name of the user, and of the keys or the queue. The program connects to C<url> unless there are
C<sentinels>, which are ports. It appends these lines to the file C<report>:

  ok NUMBER       a call has succeeded; for a queue, this job was added
  done NUMBER     a worker has run this job
  error TEXT      a call has failed
  paused NUMBER   a call was left out, because the file `pause` exists

C<log> is what the libraries print.

=cut

use strict;
use warnings;
use JSON::PP qw(encode_json);
use Kvd::Production;
use Kvd::Test;

sub start
{
	my ($class, %o) = @_;
	my $self = bless { %o, map { ($_ => test_dir() . "/$o{name}.$_") } qw(report pause log) }, $class;
	my $password = $o{password} =~ s/([^\w-])/sprintf '%%%02X', ord $1/ger;
	local $ENV{STEADY} = encode_json({ %$self{qw(name password report pause)},
		sentinels => [ map { 0 + $_ } @{ $o{sentinels} } ], url => "rediss://$o{name}:$password\@127.0.0.1:$o{port}" });
	local @ENV{qw(SSL_CERT_FILE NODE_EXTRA_CA_CERTS)} = (Kvd::Production::ca_file()) x 2;
	spew($_, '') for @$self{qw(report log)};
	$self->{pids}{$_} = start_command({ out => $self->{log}, err => $self->{log} }, @{ $o{command} }, $_)
		for @{ $o{functions} };
	return $self;
}

sub name { my ($self) = @_; return $self->{name} }
sub log { my ($self) = @_; return slurp($self->{log}) }
sub pause { my ($self) = @_; spew($self->{pause}, ''); return }
sub resume { my ($self) = @_; unlink $self->{pause}; return }

# The rest of each line that begins with this word, or in scalar context their number.
sub said
{
	my ($self, $word) = @_;
	my @rests = slurp($self->{report}) =~ /^$word (.*)\n/mg;
	return @rests;
}

sub jobs_not_done
{
	my ($self) = @_;
	my @added = $self->said('ok');
	my %done = map { ($_ => 1) } $self->said('done');
	return grep { !$done{$_} } @added;
}

sub jobs_done_twice
{
	my ($self) = @_;
	my %runs;
	return grep { $runs{$_}++ } $self->said('done');
}

# The functions whose process has exited.
sub exited
{
	my ($self) = @_;
	my $pids = $self->{pids};
	delete @$pids{ grep { defined Kvd::Test::wait_for($pids->{$_}, -1) } keys %$pids };
	return grep { !$pids->{$_} } @{ $self->{functions} };
}

sub describe
{
	my ($self) = @_;
	return "\n--- $self->{name}\n" . substr(slurp($self->{report}), -150) . substr $self->log, -1000;
}

sub stop
{
	my ($self) = @_;
	my @pids = values %{ delete $self->{pids} };
	kill 'KILL', @pids;
	waitpid $_, 0 for @pids;
	return;
}

1;
