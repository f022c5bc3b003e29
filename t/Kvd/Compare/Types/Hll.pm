package Kvd::Compare::Types::Hll;

# HyperLogLogs. Kvd::Compare::Steps describes the form.
#
# Redis' PFCOUNT stores its estimate in the header, and kvd's does not. So their keys are none that other generators
# read, and their bytes are compared without that field.

use strict;
use warnings;
use Kvd::Compare::Draw;

sub hll { return 'k:hll' . int rand 3 }
sub any { return mostly(hll(), 'k:string', 'k:missing') }
sub bytes_of { my ($key) = @_; return ([ 'GETRANGE', $key, 0, 7 ], [ 'GETRANGE', $key, 16, -1 ]) }

# Some 1,700 elements make it dense.
sub add
{
	my ($key, $from) = (hll(), int rand 1e6);
	my @elements = rand() < 0.8 ? some(4, \&element) : map { $from + $_ } 1 .. one(30, 200, 900);
	return ([ 'PFADD', $key, @elements ], [ 'PFCOUNT', $key ], bytes_of($key));
}

sub merge
{
	my $key = hll();
	return ([ 'PFMERGE', $key, maybe(some(3, \&any)) ], [ 'PFCOUNT', $key ], bytes_of($key));
}

# Strings that are no HyperLogLog, or whose runs do not add up.
sub damaged
{
	my $header = "HYLL\1" . "\0" x 10 . "\x80";
	my $value = one('HYLL', "HYLX\1" . "\0" x 11, "HYLL\2" . "\0" x 11, "HYLL\0" . "\0" x 20, $header,
		"$header\x7f\xfe", "$header\x7f\xff\x80", "$header\x7f\xfe\x83");
	return ([ 'SET', 'k:damaged', $value ], [ 'PFCOUNT', 'k:damaged', maybe(hll()) ],
		[ 'PFMERGE', hll(), 'k:damaged' ]);
}

our @COMMANDS = (
	(\&add) x 4, \&merge, \&damaged,
	sub { ('PFADD', hll()) },
	sub { ([ 'SET', 'k:string', 'text' ], [ 'PFADD', 'k:string', 'a' ]) },
	sub { ('PFCOUNT', some(3, sub { mostly(hll(), any_key()) })) },
	sub { one([ 'DEL', hll() ], [ 'PEXPIREAT', hll(), 4_000_000_000_000 ], [ 'PEXPIRETIME', hll() ]) },
);

1;
