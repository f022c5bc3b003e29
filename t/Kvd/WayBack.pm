package Kvd::WayBack;

=head1 NAME

Kvd::WayBack - kvctl export --follow in the background, and the Redis that it writes

=head1 SYNOPSIS

  my $redis = Kvd::WayBack::redis_or_skip()->start;
  my $way = Kvd::WayBack->new($cluster, $redis)->start('--replace')->wait_round;
  is($way->end('INT'), 0) or diag $way->said;

=head1 DESCRIPTION

The source is a node, a cluster, or the start of a command of kvctl. The target is a L<Kvd::Launcher>; C<KVD_TEST_REDIS>
may name its program. Options of C<new>: C<url>; C<database>, which has the marker; C<password>.

C<wait_round> returns when the marker is whole and later than the call, so Redis has all that was written before.
Rounds follow each other without their usual pause, but an idle kvctl stores a marker only after seconds. So C<nudge>,
if C<new> has got it, is a function that writes a key of kvd.

=cut

use strict;
use warnings;
use JSON::PP;
use Test::More ();
use Time::HiRes qw(time);
use Kvd::Access;
use Kvd::Launcher;
use Kvd::Redis;
use Kvd::Test;

use constant PATIENCE_S => 120;

my $runs = 0;
$ENV{KVD_TEST_EXPORT_PAUSE_MS} //= 20;

sub redis_or_skip
{
	my $program = $ENV{KVD_TEST_REDIS} // Kvd::Redis::redis_program('redis7')
		// Test::More::plan(skip_all => 'redis-server 7.0 is not installed');
	return Kvd::Launcher->new($program);
}

sub new
{
	my ($class, $source, $redis, %o) = @_;
	my @kvctl = ref $source eq 'ARRAY' ? @$source
		: $source->can('uri')
		? (Kvd::Access::under(($source->nodes)[0]{client_port}), kvd_bin('kvctl'), '-u', $source->uri)
		: (kvd_bin('kvctl'), '-p', $source->port);
	return bless { kvctl => \@kvctl, redis => $redis, url => "redis://127.0.0.1:$redis->{port}", %o }, $class;
}

sub command { my ($self, @options) = @_; return (@{ $self->{kvctl} }, 'export', $self->{url}, '--follow', @options) }

sub start
{
	my ($self, @options) = @_;
	$self->{$_} = test_dir() . '/export.' . ++$runs . ".$_" for qw(out err);
	spew($self->{$_}, '') for qw(out err);
	$self->{code} = undef;
	$self->{pid} = start_command({ out => $self->{out}, err => $self->{err} }, $self->command(@options));
	return $self;
}

sub said { my ($self) = @_; return slurp($self->{err}) }
sub printed { my ($self) = @_; return slurp($self->{out}) }
sub has_ended { my ($self) = @_; return defined($self->{code} //= Kvd::Test::wait_for($self->{pid}, -1)) }

# The exit code, after this signal if there is one.
sub end
{
	my ($self, $signal) = @_;
	kill $signal, $self->{pid} if $signal && !$self->has_ended;
	poll_until(sub { $self->has_ended }, PATIENCE_S, sub { 'the end of kvctl, which says: ' . $self->said });
	return $self->{code};
}

# "CODE MESSAGES" of a kvctl that ends by itself.
sub verdict { my ($self) = @_; return $self->end . ' ' . $self->said }

sub wait_for
{
	my ($self, $condition, $what) = @_;
	poll_until(sub {
		my $ended = $self->has_ended;
		$condition->() or $ended && die "kvctl has ended with $self->{code} before $what: " . $self->said;
	}, PATIENCE_S, sub { "$what; kvctl says: " . $self->said });
	return $self;
}

sub wait_said { my ($self, $pattern) = @_; return $self->wait_for(sub { $self->said =~ $pattern }, $pattern) }

# An empty hash if Redis has none, or is away.
sub marker
{
	my ($self) = @_;
	my @requests = ($self->{password} ? [ 'AUTH', $self->{password} ] : (), [ 'SELECT', $self->{database} // 0 ]);
	return eval { decode_json(value_of(($self->{redis}->client->ask(@requests, [qw(GET kvd:export)]))[-1])) } // {};
}

sub wait_round
{
	my ($self) = @_;
	my $since_ms = time * 1000;
	return $self->wait_for(sub {
		my $marker = $self->marker;
		return $self->said =~ /^following/m if $marker->{whole} && $marker->{time_ms} > $since_ms;
		$self->{nudge}->() if $self->{nudge};
		return 0;
	}, 'a round');
}

1;
