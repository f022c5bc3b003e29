package Kvd::HAProxy;

=head1 NAME

Kvd::HAProxy - HAProxy with the recipe of doc/reference/haproxy.md

=head1 SYNOPSIS

  Kvd::HAProxy->or_skip;
  my $balancer = Kvd::HAProxy->start(ports => \@ports);
  $balancer->wait_up(@ports);
  ... $balancer->port ...
  $balancer->stop;

=head1 DESCRIPTION

C<check> replaces the recipe's health check with other lines, and C<balance> its way to choose a server.
With C<as_service>, it imitates the Service of the Helm chart: it checks as often as the chart's readiness probe, and
never closes a connection. C<chart_probe> returns the numbers of that probe.
C<wait_up> waits until HAProxy uses exactly these servers.

=cut

use strict;
use warnings;
use File::Basename qw(dirname);
use IO::Socket::INET;
use List::Util qw(max);
use Test::More ();
use Kvd::Test;

use constant PATIENCE_S => 180;

my ($program) = grep {-x} map {"$_/haproxy"} split(/:/, $ENV{PATH}), '/usr/sbin';

sub or_skip
{
	Test::More::plan(skip_all => 'HAProxy is not installed: make test-deps') if !$program;
	return;
}

sub chart_probe
{
	my $chart = slurp(dirname(__FILE__) . '/../../contrib/helm/templates/nodes.yaml');
	my ($probe) = $chart =~ /readinessProbe:\s+\{ httpGet: \{.*?\}(.*?)\}/s or die "no readiness probe\n";
	return (periodSeconds => 10, timeoutSeconds => 1, failureThreshold => 3, $probe =~ /(\w+): (\d+)/g);
}

# The kubelet's period includes the time of a probe. HAProxy pauses after each check, which takes a second if it fails.
sub checks_of_service
{
	my %probe = chart_probe();
	return sprintf 'default-server check inter %ds fastinter %ds fall %d rise 1', $probe{periodSeconds},
		max(2, @probe{qw(periodSeconds timeoutSeconds)}) - 1, $probe{failureThreshold};
}

sub start
{
	my ($class, %o) = @_;
	my $self = bless { port => keep_port(), stats => keep_port() }, $class;
	my ($recipe) = slurp(dirname(__FILE__) . '/../../doc/reference/haproxy.md') =~ /^```haproxy\n(.*?)^```/ms
		or die "no recipe\n";
	my ($of_server) = $o{as_service} ? '' : $recipe =~ /^ *server \S+ \S+(.*)/m;
	$recipe =~ s/bind \S+/bind 127.0.0.1:$self->{port}/;
	$recipe =~ s/^ *server .*\n//mg;
	$recipe =~ s/option httpchk.*/$o{check}/ if $o{check};
	$recipe =~ s/default-server .*/checks_of_service()/e if $o{as_service};
	$recipe =~ s/balance \w+/balance $o{balance}/ if $o{balance};
	my $path = test_dir() . "/haproxy.$self->{port}";
	spew("$path.cfg", join '', "global\n    stats socket 127.0.0.1:$self->{stats}\n", $recipe,
		map {"    server at$_ 127.0.0.1:$_ source 127.0.1.1$of_server\n"} @{ $o{ports} });
	$self->{pid} = start_command({ out => "$path.log", err => "$path.log" }, $program, qw(-db -n 400 -f), "$path.cfg");
	poll_until(sub { $self->stats }, PATIENCE_S, sub { 'HAProxy: ' . slurp("$path.log") });
	return $self;
}

sub pid { my ($self) = @_; return $self->{pid} }
sub port { my ($self) = @_; return $self->{port} }

sub stats
{
	my ($self) = @_;
	my $socket = IO::Socket::INET->new("127.0.0.1:$self->{stats}") or return '';
	print {$socket} "show stat\n";
	return join '', <$socket>;
}

sub wait_up
{
	my ($self, @ports) = @_;
	my $wanted = join ' ', sort @ports;
	poll_until(sub { $wanted eq join ' ', sort $self->stats =~ /^kvd,at(\d+),.*,UP\b/mg }, PATIENCE_S,
		sub { "HAProxy to use $wanted: " . $self->stats });
	return;
}

sub stop
{
	my ($self) = @_;
	kill 'TERM', $self->{pid};
	waitpid $self->{pid}, 0;
	return;
}

1;
