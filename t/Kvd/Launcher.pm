package Kvd::Launcher;

# A process of kvd-redis-server, or of a real redis-server as its control, with a folder and a port of its own.

use strict;
use warnings;
use Exporter 'import';
use File::Copy;
use File::Find;
use Kvd::Redis;
use Kvd::Test;

our @EXPORT = qw($LAUNCHER);
our $LAUNCHER = kvd_bin('kvd-redis-server');
my $servers = 0;

$ENV{KVD_WAL_SEGMENT_SIZE} = '1MB';

# Options: dir and port; conf, a file; bind, a list of arguments; under, the start of the command.
sub new
{
	my ($class, $program, %o) = @_;
	my $name = test_dir() . '/s' . ++$servers;
	mkdir $name;
	return bless { program => $program, dir => $name, log => "$name.log", port => keep_port(),
		bind => [qw(--bind 127.0.0.1)], %o }, $class;
}

sub command
{
	my ($self, @args) = @_;
	return ($self->{program}, $self->{conf} // (), '--dir', $self->{dir}, '--port', $self->{port}, @{ $self->{bind} },
		@args);
}

sub spawn
{
	my ($self, @args) = @_;
	spew($self->{log}, '');
	$self->{pid} = start_command({ out => $self->{log}, err => $self->{log} }, @{ $self->{under} // [] },
		$self->command(@args));
	return $self;
}

sub start
{
	my ($self, @args) = @_;
	$self->spawn(@args);
	poll_until(sub {
		die "$self->{program} has ended: " . $self->log if defined Kvd::Test::wait_for($self->{pid}, -1);
		$self->log =~ /ready to accept connections/i;
	}, 120, sub { $self->log });
	return $self;
}

# What a start says that has to fail.
sub refusal
{
	my ($self, @args) = @_;
	return ($self->spawn(@args)->exit_code // 0) == 1 ? $self->log : '';
}

sub log { my ($self) = @_; return slurp($self->{log}) }
sub exit_code { my ($self) = @_; return Kvd::Test::wait_for($self->{pid}, 120) }
sub stop { my ($self, $signal) = @_; kill $signal // 'TERM', $self->{pid}; return $self->exit_code }
sub restart { my ($self, @args) = @_; $self->stop; return $self->start(@args) }
sub client { my ($self) = @_; return Kvd::Redis->new($self->{port}) }
sub ask { my ($self, @requests) = @_; return join '', $self->client->ask(map { ref ? $_ : [split] } @requests) }

# From within the folder, because the path of a socket has to be short.
sub inside
{
	my ($self, @command) = @_;
	return run_command('sh', '-c', 'cd "$0" && exec "$@"', $self->{dir}, @command);
}

# Runs lines of a script, or advice as it was printed. $CLI is redis-cli for this server. A failure ends the test.
sub shell
{
	my ($self, $script) = @_;
	local $ENV{PATH} = ($LAUNCHER =~ s{/[^/]*\z}{}r) . ":$ENV{PATH}";
	local $ENV{CLI} = "redis-cli -e -h 127.0.0.1 -p $self->{port}";
	my $r = $self->inside('sh', '-ec', $script);
	die "$script: $r->{out}$r->{err}" if $r->{code} != 0;
	return $self;
}

# Returns when the append-only files have all writes.
sub await_log
{
	my ($self) = @_;
	poll_until(sub { $self->client->call(qw(INFO persistence)) !~ /(?:in_progress|scheduled|missing_changes):[1-9]/ },
		120, sub { $self->log });
	return $self;
}

sub kvctl { my ($self, @args) = @_; return $self->inside(kvd_bin('kvctl'), qw(-D kvd-data), @args) }

sub info { my ($self, $field) = @_; return ($self->client->call('INFO') =~ /^$field:(.*)\r$/m)[0] }

# A launcher whose kvctl runs these lines of the shell first. There, $kvctl is the real one.
sub with_own_kvctl
{
	my ($class, $lines) = @_;
	my $bin = test_dir() . '/bin' . ++$servers;
	mkdir $bin;
	copy($LAUNCHER, "$bin/kvd-redis-server") && symlink(kvd_bin('kvd'), "$bin/kvd") or die "cannot fill $bin: $!\n";
	spew("$bin/kvctl", "#!/bin/sh\nkvctl='" . kvd_bin('kvctl') . "'\n$lines\nexec \"\$kvctl\" \"\$@\"\n");
	chmod 0755, "$bin/kvd-redis-server", "$bin/kvctl";
	return $class->new("$bin/kvd-redis-server");
}

sub redis_files
{
	my ($self) = @_;
	my %files;
	find({ no_chdir => 1, wanted => sub { $files{$_} = slurp($_) if -f && !m{/kvd-data} } }, $self->{dir});
	return \%files;
}

1;
