package Kvd::Programs;

=head1 NAME

Kvd::Programs - runs programs that were written for Redis in the production set-up

=head1 SYNOPSIS

  my @app = app('rq_app.py', 'rq');                  # empty: the library is not installed
  is(output_of(@app, urls()), "done\n");
  try_queue(app => \@app, demo => "done\n");

=head1 DESCRIPTION

The applications are in F<t/programs/apps>. C<ports> and C<urls> are those of a L<Kvd::Production> that starts at first
use: the leader's, then the followers'. Each program uses its own library's TLS, and logs in as a user who is no
administrator. With C<KVD_ON_REDIS=1> all three are one redis-server. That shows whether a failure is kvd's.
C<kvctl trial> then watches that server, and C<stop_servers> tests that it finds no problem. In place of 1 the variable
may name a kind of server of L<Kvd::Redis>.

A queue's application takes a role and a URL. C<work> runs jobs until it is ended; a job appends its number to the file
F<done>. C<demo> tries the queue's features, and prints what it saw. C<produce> adds numbered jobs until the file
F<stop> exists, and prints the number of each that was acknowledged. While the file F<hold> exists, a job of Celery
or RQ writes its number to F<held>, and waits. These files are in C<$ENV{APP_DIR}>. The numbers of BullMQ and
Sidekiq begin at C<$ENV{APP_FIRST}>, if that is set. C<bulk> of Sidekiq and RQ also takes a number. It makes so many old
jobs, and cleans them up.

=cut

use strict;
use warnings;
use Exporter 'import';
use File::Basename qw(dirname);
use Test::More;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Test;

our @EXPORT = qw(app ports urls output_of try_queue stop_servers);

use constant { PATIENCE_S => 120, JOBS => 40 };

my ($cluster, $redis, $trial);
Kvd::Production->or_skip;

sub trial_command { return (kvd_bin('kvctl'), 'trial', "redis://127.0.0.1:$redis", '--work-dir', test_dir(), @_) }

sub start_watched_redis
{
	my $kind = $ENV{KVD_ON_REDIS} =~ s/\A1\z/redis7/r;
	$redis = start_redis($kind, qw(--repl-diskless-sync-delay 0)) // die "$kind is not installed\n";
	$trial = start_command({ map { ($_ => test_dir() . '/trial.out') } qw(out err) }, trial_command(qw(--watch 1h)));
	poll_until(sub { Kvd::Redis->new($redis)->call(qw(CLIENT LIST)) =~ /cmd=monitor/ }, PATIENCE_S, 'the trial');
	return;
}

sub end_trial
{
	end_role($trial, 'INT');
	undef $trial;
	my $findings = slurp(test_dir() . '/trial.out') . run_command(trial_command('--snapshot'))->{out};
	like($findings, qr/ and [\d,]{2,} requests checked.* imported in /s, 'a trial checks the requests and the keys');
	unlike($findings, qr/^problem/m, '... and finds no problem');
	return;
}

sub ports
{
	start_watched_redis() if $ENV{KVD_ON_REDIS} && !$redis;
	return ($redis) x 3 if $redis;
	if (!$cluster) {
		$cluster = Kvd::Production->new(proxy => 0, steady => 1, election => 3000)->start;
		wait_for_channels($cluster->nodes);
	}
	return map { $_->port } $cluster->wait_leader, $cluster->followers;
}

sub urls
{
	my @ports = ports();
	return map {"redis://127.0.0.1:$_"} @ports if $redis;
	return map { $cluster->redis_url($_) } @ports;
}

sub under { return $cluster ? $cluster->under : () }

sub stop_servers
{
	end_trial() if $trial;
	$cluster->stop_node($_) for $cluster ? $cluster->running : ();
	return;
}

sub ruby_with
{
	my (@libraries) = @_;
	my $found = run_command('env', 'ruby', '-e', 'exit ARGV.all? { |name| Gem.find_files(name).any? }', @libraries);
	return $found->{code} == 0 ? 'ruby' : ();
}

# The command that runs an application which needs these modules.
sub app
{
	my ($file, @modules) = @_;
	my @interpreter = $file =~ /\.py\z/ ? python_with(join ', ', @modules) // ()
		: $file =~ /\.js\z/ ? node_with(@modules) : ruby_with(@modules);
	@ENV{qw(APP_DIR PYTHONDONTWRITEBYTECODE)} = (test_dir(), 1);
	return @interpreter ? (@interpreter, dirname(__FILE__) . "/../programs/apps/$file") : ();
}

# What it prints, and its errors if it fails.
sub output_of
{
	my $r = run_command({ timeout => PATIENCE_S }, under(), @_);
	return $r->{code} == 0 ? $r->{out} : "$r->{out}exit code $r->{code}: $r->{err}";
}

sub numbers_in
{
	my $path = test_dir() . "/$_[0]";
	return -e $path ? slurp($path) =~ /^(\d+)\n/mg : ();
}

sub start_role
{
	my ($app, $role, $url) = @_;
	return start_command({ out => test_dir() . "/$role.out", err => test_dir() . "/$role.err" }, under(), @$app,
		$role, $url);
}

sub end_role
{
	my ($pid, $signal) = @_;
	kill $signal, $pid if $signal;
	my $code = Kvd::Test::wait_for($pid, PATIENCE_S);
	kill 'KILL', $pid if !defined $code;
	return $code;
}

sub logs { return join '', map { "\n$_:\n" . substr slurp($_), -3000 } glob test_dir() . '/{work,produce}.err' }

sub wait_for_jobs
{
	my $wanted = JOBS + (() = numbers_in('produce.out'));
	poll_until(sub { (() = numbers_in('produce.out')) >= $wanted }, PATIENCE_S, sub { 'new jobs' . logs() });
	return;
}

sub lost_jobs
{
	my %done = map { ($_ => 1) } numbers_in('done');
	return grep { !$done{$_} } numbers_in('produce.out');
}

# Options: app; demo (what it prints); rests.
#
# The producer and the worker are connected to followers, and run all the time. Some workers note a job in a second
# request after its pop, and drop the job if that request fails. So a job is held during the kill. `rests` gets a
# connection and that job's number, and says whether the worker has stopped taking further jobs.
sub try_queue
{
	my (%o) = @_;
	my (undef, $first, $second) = urls();
	my $worker = start_role($o{app}, 'work', $first);
	is(output_of(@{ $o{app} }, 'demo', $second), $o{demo}, 'a worker runs the jobs of a client at another node')
		or diag logs();

	my $producer = start_role($o{app}, 'produce', $second);
	poll_until(sub { (() = numbers_in('done')) > 0 }, PATIENCE_S, sub { 'the first job' . logs() });
	if ($o{rests}) {
		my $c = Kvd::Redis->new((ports())[1]);
		spew(test_dir() . '/hold', '');
		poll_until(sub { grep { $o{rests}->($c, $_) } numbers_in('held') }, PATIENCE_S, sub { 'a held job' . logs() });
	}
	wait_for_jobs();
	$cluster->kill9($cluster->wait_leader) if $cluster;
	unlink test_dir() . '/hold';
	$cluster->wait_leader if $cluster;
	wait_for_jobs();
	spew(test_dir() . '/stop', '');
	is(end_role($producer), 0, 'jobs are added before and after the leader is killed') or diag logs();

	ok(eval { poll_until(sub { !lost_jobs() }, PATIENCE_S, 'the jobs') }, 'no acknowledged job is lost')
		or diag "lost: @{[ lost_jobs() ]}" . logs();
	end_role($worker, 'TERM');
	stop_servers();
	return;
}

1;
