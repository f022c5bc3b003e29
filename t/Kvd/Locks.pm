package Kvd::Locks;

=head1 NAME

Kvd::Locks - leases and locks for tests: the bytes of doc/dev/protocol-leases.md, and a program of libkv

=head1 SYNOPSIS

  my $lease = lease($client, 'grant', ttl => 60_000)->{leases}[0]{id};
  lock_call($client, 'join', name => 'job', lease => $lease);     # { status, token, position, key, value, ... }
  my $id = $client->request($CMD{LOCK}, lock_payload('acquire', name => 'job', lease => $lease));

  my $program = Kvd::Locks->start('kv://127.0.0.1:7400/');        # src/test/locker
  my ($code, $lease) = $program->ask('grant 5000');
  $program->send('lock job -1');  my ($code, $token, $key) = $program->answer;

=head1 DESCRIPTION

C<lease> and C<lock_call> die of an answer that has missing or leftover bytes. C<line> is the places of one lock, and
C<await_line> waits until it has so many. C<writes> are the lines [ code, number, token ] of a program's counter.

=cut

use strict;
use warnings;
use Exporter 'import';
use POSIX ();
use Kvd::Proto qw(%CMD);
use Kvd::Test;

our @EXPORT = qw(lease lease_payload lock_call lock_payload lock_answer line await_line);

my %LEASE = (grant => 0, renew => 1, revoke => 2, show => 3, list => 4);
my %LOCK = (acquire => 0, try => 1, release => 2, proclaim => 3, holder => 4, list => 5, join => 6);

# id, ttl, key, rest
sub lease_payload
{
	my ($action, %o) = @_;
	my $key = $o{key} // '';
	return pack('Cx3VQ<Q<Vx4', $LEASE{$action}, 0, $o{id} || 0, $o{ttl} || 0, length $key) . $key . ($o{rest} // '');
}

# { status, moves, shard, more, leases => [ { id, ttl, left, status, user } ], keys }
sub lease
{
	my ($client, $action, %o) = @_;
	my $r = $client->call($CMD{LEASE}, lease_payload($action, %o));
	return $r if $r->{code} != 0;
	my $at = 0;
	my $take = sub { Kvd::Proto::take(\$r->{payload}, \$at, $_[0]) };
	(@$r{qw(moves shard more)}, my $count) = unpack 'Q<vCxV', $take->(16);
	@$r{qw(leases keys)} = ([], []);
	for (1 .. $count) {
		my ($id, $ttl, $left, $status, $n) = unpack 'Q<3vv', $take->(28);
		push @{ $r->{leases} }, { id => $id, ttl => $ttl, left => $left, status => $status, user => $take->($n) };
	}
	push @{ $r->{keys} }, $take->(unpack 'V', $take->(4)) while $at < length $r->{payload};
	return $r;
}

# name, lease, token, number, value, deadline, stamp => [ session, serial, confirmed ]
sub lock_payload
{
	my ($action, %o) = @_;
	return pack('CCx2V', $LOCK{$action}, $o{stamp} ? 1 : 0, $o{deadline} || 0) . pack('Q<*', @{ $o{stamp} || [] })
		. pack('Q<Q<VV/a*', (map { $_ || 0 } @o{qw(lease token number)}), $o{name} // '') . ($o{value} // '');
}

# Adds `places` to an answer, and the fields of the first one. Those of a list begin at $at.
sub lock_answer
{
	my ($r, $at) = @_;
	return $r if $r->{code} != 0;
	my @places;
	$at //= 0;
	while ($at < length $r->{payload}) {
		my %place;
		(@place{qw(token lease position)}, my @lengths) = unpack 'Q<Q<V3', Kvd::Proto::take(\$r->{payload}, \$at, 32);
		@place{qw(key value)} = map { Kvd::Proto::take(\$r->{payload}, \$at, $_) } @lengths;
		push @places, \%place;
	}
	return { %$r, %{ $places[0] || {} }, places => \@places, more => ord $r->{payload} };
}

sub lock_call
{
	my ($client, $action, %o) = @_;
	return lock_answer($client->call($CMD{LOCK}, lock_payload($action, %o)), $action eq 'list' ? 8 : 0);
}

sub line
{
	my ($client, $name) = @_;
	return [ grep { index($_->{key}, "lock:{$name}/") == 0 } @{ lock_call($client, 'list',
		name => $name)->{places} || [] } ];
}

sub await_line
{
	my ($client, $name, $n) = @_;
	return poll_until(sub { my $line = line($client, $name); @$line == $n && $line }, 60,
		"$n keys in the line of $name");
}

# --- the program ------------------------------------------------------------------------------------

my $started = 0;

sub start
{
	my ($class, $uri) = @_;
	my $stem = test_dir() . '/locker' . ++$started;
	my $self = bless { out => "$stem.out", err => "$stem.err", at => 0 }, $class;
	POSIX::mkfifo("$stem.in", 0600) or die "cannot make $stem.in: $!\n";
	spew($_, '') for @$self{qw(out err)};
	$self->{pid} = start_command({ stdin => "$stem.in", map { ($_ => $self->{$_}) } qw(out err) },
		kvd_bin('../test/kvlocker'), $uri);
	open $self->{in}, '>', "$stem.in" or die "cannot open $stem.in: $!\n";
	return $self;
}

sub pid { return $_[0]{pid} }
sub send { my ($self, $line) = @_; syswrite $self->{in}, "$line\n"; return $self }

# The words of the next answer; as a scalar, its code.
sub answer
{
	my ($self) = @_;
	my $line = poll_until(sub { slurp($self->{out}, $self->{at}) =~ /\A(.*\n)/ && $1 }, 120,
		sub { 'an answer of kvlocker: ' . substr slurp($self->{err}), 0, 500 });
	$self->{at} += length $line;
	my @words = split ' ', $line;
	return wantarray ? @words : $words[0];
}

sub ask { my ($self, $line) = @_; return $self->send($line)->answer }
sub writes { my ($self) = @_; return map { [ split ' ' ] } slurp($self->{err}) =~ /^(.*)\n/mg }

# Its exit code.
sub finish
{
	my ($self) = @_;
	close $self->{in};
	return Kvd::Test::wait_for($self->{pid}, 60);
}

1;
