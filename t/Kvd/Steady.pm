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

C<log> is what the libraries print. C<every> sets another pause between two calls, in seconds. Celery
stores C<results> if that is set, and its worker keeps each job for C<countdown> seconds before it runs it.
BullMQ's worker runs C<concurrency> jobs at a time. With C<plain>, the four queues connect without TLS, as to a gateway.

A I<store> first writes C<items> values of C<item_bytes> each. Each call then reads and writes every C<stride>th item
together, so any cut among its keys lies between keys of one call.

=cut

use strict;
use warnings;
use Exporter 'import';
use JSON::PP qw(encode_json);
use List::Util qw(sum0 uniq);
use Test::More;
use Kvd::Production;
use Kvd::Programs;
use Kvd::Test;

our @EXPORT = qw(wait_for_each wait_for_calls drain check_running check_jobs replace_workers);

use constant { PATIENCE_S => 180, ITEMS => 1000, BACKLOG_JOBS => 50 };

# `worker` is a second process. `failed` are the sorted sets of failed jobs, which Celery only logs.
my %PROGRAMS = (
	celery => { needs => [qw(py celery redis)], queue => 1, worker => 1 },
	rq => { needs => [qw(py rq)], queue => 1, worker => 1, failed => ['rq:failed:NAME'] },
	sidekiq => { needs => [qw(rb sidekiq)], queue => 1, worker => 1, failed => [qw(retry dead)] },
	bullmq => { needs => [qw(js bullmq ioredis)], queue => 1, worker => 1, failed => ['bull:NAME:failed'] },
	socketio => { needs => [qw(js socket.io @socket.io/redis-adapter ioredis)], listens => 1 },
	django => { needs => [qw(py django_redis)] },
	channels => { needs => [qw(py channels_redis)] },
	limits => { needs => [qw(py limits)] },
	rails => { needs => [qw(rb active_support redis)] },
	limiter => { needs => [qw(js rate-limiter-flexible ioredis)] },
	sessions => { needs => [qw(js express-session redis)] },
	redlock => { needs => [qw(js redlock ioredis)] },
);

my %STORES = (
	celery_results => { needs => [qw(py celery redis)], results => 1 },
	django_cache => { needs => [qw(py django_redis)] },
	keyv_cache => { needs => [qw(js keyv @keyv/redis)] },
	rails_cache => { needs => [qw(rb active_support redis)] },
	session_store => { needs => [qw(js express-session redis)] },
);

sub kinds { my @kinds = sort keys %PROGRAMS; return @kinds }

# Starts one of the kinds, with a user of its own in this Kvd::Production. Returns nothing if it is not installed.
sub of_kind
{
	my ($class, $kind, $cluster, %o) = @_;
	my $row = $PROGRAMS{$kind} // $STORES{$kind};
	my ($language, @modules) = @{ $row->{needs} };
	SKIP: {
		my @command = app("../steady/steady.$language", @modules) or skip "$kind is not installed", 1;
		$cluster->add_user($o{name}, qw(=rw --script));
		return $class->start(%$row, password => $cluster->password($o{name}), command => \@command,
			functions => [ $kind, $row->{worker} ? "${kind}_worker" : () ], sentinels => [], %o);
	}
	return;
}

sub start
{
	my ($class, %o) = @_;
	my $self = bless { %o, map { ($_ => test_dir() . "/$o{name}.$_") } qw(report pause log) }, $class;
	my $password = $o{password} =~ s/([^\w-])/sprintf '%%%02X', ord $1/ger;
	$self->{json} = encode_json({ %$self{qw(name password report pause every results countdown concurrency)},
		items => ITEMS, item_bytes => 1500, stride => 200,
		sentinels => [ map { 0 + $_ } @{ $o{sentinels} } ],
		url => ($o{plain} ? 'redis' : 'rediss') . "://$o{name}:$password\@127.0.0.1:$o{port}" });
	spew($_, '') for @$self{qw(report log)};
	$self->start_function($_) for @{ $o{functions} };
	return $self;
}

sub start_function
{
	my ($self, $function) = @_;
	local $ENV{STEADY} = $self->{json};
	local @ENV{qw(SSL_CERT_FILE NODE_EXTRA_CA_CERTS)} = (Kvd::Production::ca_file()) x 2;
	$self->{pids}{$function} =
		start_command({ out => $self->{log}, err => $self->{log} }, @{ $self->{command} }, $function);
	return;
}

# As in a deployment: each worker is asked to exit, and a new one starts under another host name.
sub replace_workers
{
	my ($host, @queues) = @_;
	my %before = map { ($_ => scalar $_->said('paused')) } @queues;
	$_->pause for @queues;
	wait_for_each('the producers pause', sub { $_[0]->said('paused') > $before{ $_[0] } }, @queues);
	wait_for_each('the workers rest', sub { $_[0]{countdown} || !$_[0]->jobs_not_done }, @queues);
	kill 'TERM', map { $_->{pids}{ $_->{functions}[1] } // () } @queues;
	wait_for_each('the workers exit', sub {0}, @queues);
	local $ENV{STEADY_HOST} = $host;
	for my $queue (@queues) {
		# Celery acknowledges a job after its start, so a busy worker may give its last jobs back although they ran.
		$queue->{given_back}{$_}++ for $queue->{countdown} ? grep {defined} ($queue->said('done'))[ -2, -1 ] : ();
		$queue->start_function($_) for $queue->exited;
	}
	return;
}

sub name { my ($self) = @_; return $self->{name} }
sub report { my ($self) = @_; return $self->{report} }
sub log { my ($self) = @_; return slurp($self->{log}) }
sub pause { my ($self) = @_; spew($self->{pause}, ''); return }
sub resume { my ($self) = @_; unlink $self->{pause}; return }
sub signal { my ($self, $signal) = @_; kill $signal, values %{ $self->{pids} }; return }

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
	return grep { $runs{$_}++ > ($self->{given_back}{$_} // 0) } $self->said('done');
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
	my ($last_line) = $self->log =~ /(.*)\n*\z/;
	return "\n--- $self->{name}: $last_line\n" . substr(slurp($self->{report}), -150) . substr $self->log, -1000;
}

sub stop
{
	my ($self) = @_;
	my @pids = values %{ delete $self->{pids} };
	kill 'KILL', @pids;
	waitpid $_, 0 for @pids;
	return;
}

# --- several programs -------------------------------------------------------------------------------

sub wait_for_each
{
	my ($what, $condition, @left) = @_;
	eval { poll_until(sub { !(@left = grep { !$_->exited && !$condition->($_) } @left) }, PATIENCE_S) };
	return if !@left;
	fail($what);
	diag $_->describe for @left;
	return;
}

sub is_far_behind
{
	my ($self) = @_;
	return $self->{queue} && $self->said('ok') - $self->said('done') > BACKLOG_JOBS;
}

# Two more calls of each program succeed, so one of them has begun after this moment.
#
# On a busy machine a worker can be slower than its producer. Each wait for its backlog would then leave a longer one.
# So the producer of a worker that is far behind pauses after its two calls, until this wait is over.
sub wait_for_calls
{
	my (@running) = @_;
	my $latest = sub { ($_[0]->said($_[0]{queue} ? 'done' : 'ok'))[-1] // 0 };
	my %before = map { ($_ => ($_->said('ok'))[-1] // 0) } @running;
	my %calls = map { ($_ => scalar $_->said('ok')) } @running;
	my $has_called = sub { $_[0]->said('ok') >= $calls{ $_[0] } + 2 };
	my $has_continued = sub {
		my ($program) = @_;
		$_->pause for grep { is_far_behind($_) && $has_called->($_) } @running;
		return $has_called->($program) && $latest->($program) > $before{$program};
	};
	$_->resume for @running;
	wait_for_each('the programs continue', $has_continued, @running);
	$_->resume for @running;
	return;
}

sub drain
{
	my (@queues) = @_;
	my %before = map { ($_ => scalar $_->said('paused')) } @queues;
	$_->pause for @queues;
	wait_for_each('no job is lost', sub { $_[0]->said('paused') > $before{ $_[0] } && !$_[0]->jobs_not_done }, @queues);
	return;
}

sub check_running
{
	my ($when, @running) = @_;
	wait_for_calls(@running);
	my @exited = grep { $_->exited } @running;
	is(join(' ', map { $_->name } @exited), '', "$when: no program exits") or diag map { $_->describe } @exited;
	return;
}

# Tests that the drained queues have noticed nothing. `redis` is a connection to their server.
sub check_jobs
{
	my ($redis, @queues) = @_;
	for my $queue (@queues) {
		my @logged = grep {/\bERR\b|TRYAGAIN|MASTERDOWN|CLUSTERDOWN|Error|ERROR/} split /\n/, $queue->log;
		my @failed = map { s/NAME/$queue->{name}/r } @{ $queue->{failed} // [] };
		is(join("\n", uniq $queue->said('error'), @logged), '', $queue->name . ' gets no error');
		is(sum0(map { $redis->call(ZCARD => $_) } @failed), 0, '... has no failed job') if @failed;
		is(join(' ', $queue->jobs_not_done), '', '... runs each job');
		is(join(' ', $queue->jobs_done_twice), '', '... and none twice');
		note scalar $queue->said('done'), ' jobs';
	}
	return;
}

1;
