package Kvd::Parts;

=head1 NAME

Kvd::Parts - collections of each type with known contents, for tests of what stores them

=head1 SYNOPSIS

  fill($redis, 'zset', 'key', 1000);                      # the elements 1 to 1000
  is(contents($redis, 'key'), expected('zset', 1000));
  wait_swept($node);

=head1 DESCRIPTION

C<fill> also takes the first number as a fifth argument. C<contents> is a digest of all elements, or C<none>. It dies
if KVD VERIFY finds a fault. C<wait_swept> waits until the sweeper of a leader has nothing left to do, and returns how
many parts it has deleted since the node's start.

=cut

use strict;
use warnings;
use Digest::MD5 qw(md5_hex);
use Exporter 'import';
use Kvd::Idle;
use Kvd::Test;

our @EXPORT = qw(@TYPES fill contents expected wait_swept);
our @TYPES = qw(hash list set zset stream);

use constant STEP => 100;

my %ADD = (
	hash => sub { my $key = shift; [ 'HSET', $key, map { ("e$_", "v$_") } @_ ] },
	list => sub { my $key = shift; [ 'RPUSH', $key, map {"e$_"} @_ ] },
	set => sub { my $key = shift; [ 'SADD', $key, map {"e$_"} @_ ] },
	zset => sub { my $key = shift; [ 'ZADD', $key, map { ($_, "e$_") } @_ ] },
	stream => sub { my $key = shift; map { [ 'XADD', $key, "$_-0", 'f', "e$_" ] } @_ },
);
my %READ = (
	hash => sub { my %h = @{ $_[0]->call('HGETALL', $_[1]) }; sort map {"$_=$h{$_}"} keys %h },
	list => sub { @{ $_[0]->call('LRANGE', $_[1], 0, -1) } },
	set => sub { sort @{ $_[0]->call('SMEMBERS', $_[1]) } },
	zset => sub { @{ $_[0]->call('ZRANGE', $_[1], 0, -1) } },
	stream => sub { map { $_->[1][1] } @{ $_[0]->call('XRANGE', $_[1], '-', '+') } },
);

sub fill
{
	my ($redis, $type, $key, $last, $first) = @_;
	my @numbers = ($first // 1) .. $last;
	my @requests;
	push @requests, $ADD{$type}->($key, splice @numbers, 0, STEP) while @numbers;
	my ($error) = grep {/\A-/} $redis->ask(@requests);
	die "filling the $type $key: $error" if $error;
	return;
}

sub digest { my ($type, @elements) = @_; return "$type of " . @elements . ': ' . md5_hex(join ' ', @elements) }

sub contents
{
	my ($redis, $key) = @_;
	my $type = $redis->call('TYPE', $key);
	return $type if !$READ{$type};
	my $parts = $redis->call('KVD', 'VERIFY', $key);
	die "KVD VERIFY $key: $parts\n" if $parts !~ /\A\d+\z/;
	return digest($type, $READ{$type}->($redis, $key));
}

sub expected
{
	my ($type, $last, $first) = @_;
	my @elements = map { $type eq 'hash' ? "e$_=v$_" : "e$_" } ($first // 1) .. $last;
	return digest($type, $type =~ /\A(?:hash|set)\z/ ? sort @elements : @elements);
}

sub wait_swept { my ($node) = @_; return wait_idle($node, only => 'sweeper')->{'collection.parts_swept'} }

1;
