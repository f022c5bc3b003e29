package Kvd::Large;

=head1 NAME

Kvd::Large - atomic writes of several records, with bounds so low that 400 keys need them

=head1 SYNOPSIS

  use Kvd::Large;                                  # before any node starts
  $redis->call(large_write());                     # adds 1 to each of the keys
  my $held = hold_large_write($node, chain => large_write(SPILLS));
  is(state_of($redis), 1);                         # "1" if all keys have 1; "1,2" if somebody sees half
  $held->{point}->release;

=head1 DESCRIPTION

The keys are C<big:1> to C<big:400>. With C<SPILLS>, the write is larger than the smallest memtable.
C<hold_large_write> sends a request on a new connection, its C<client>, and returns when it stands at the stop point.
It first calls C<await_first_members>: a new node logs its members some time after its start, and that record would
make a held write void.
C<chains(NODE)> says how many large writes have taken effect at the node, and how many were void.

=cut

use strict;
use warnings;
use Exporter 'import';
use List::Util qw(uniq);
use Kvd::Redis;
use Kvd::StopPoint;
use Kvd::Test qw(poll_until);

our @EXPORT = qw(KEYS SPILLS each_key large_write state_of await_first_members hold_large_write chains);

use constant { KEYS => 400, SPILLS => 100_000 };

$ENV{KVD_TEST_BOUNDS_SHIFT} = 8;

# A script that runs this Lua for each `key`, and returns `n`.
sub each_key
{
	my ($code) = @_;
	return (EVAL => 'local n = 0; for i = 1, ' . KEYS . " do local key = 'big:' .. i; $code end return n", 0);
}

sub large_write
{
	my ($filler) = @_;
	return each_key("n = redis.call('INCR', key)") if !$filler;
	return (each_key("n = redis.call('INCR', key); redis.call('SET', 'filler:' .. i, ARGV[1])"), 'f' x $filler);
}

sub state_of
{
	my ($redis) = @_;
	my $values = $redis->call(MGET => map {"big:$_"} 1 .. KEYS);
	return ref $values ? join ',', sort(uniq(map { $_ // 'none' } @$values)) : $values;
}

sub await_first_members
{
	my ($node) = @_;
	return poll_until(sub { $node->log =~ /members: / }, 60, 'the first record of the members');
}

sub hold_large_write
{
	my ($node, $where, @request) = @_;
	await_first_members($node);
	my ($point, $client) = (Kvd::StopPoint->new($where => 'any'), Kvd::Redis->new($node->port));
	$client->send_bytes(Kvd::Redis::encoded(@request));
	return { point => $point->wait_held, client => $client };
}

sub chains
{
	my ($node) = @_;
	return @{ $node->client(admin => 1)->stats('log.') }{qw(log.large_writes log.large_writes_void)};
}

1;
