package Kvd::Proto;

=head1 NAME

Kvd::Proto - the bytes of the kvd protocol (doc/dev/protocol.md), for tests

=head1 SYNOPSIS

  use Kvd::Proto qw(:all);
  my $bytes = frame(id => 7, type => $CMD{PING}, payload => 'hello');
  my $h = header($bytes);                    # { length, crc, id, type, flags, status }
  my $put = write_prefix() . op(kind => 1, key => 'k', value => 'v');

Written from the document alone, so that it checks the document and the server against each other. It is
able to build wrong frames: every field of C<frame> can be given.

=cut

use strict;
use warnings;
use Exporter 'import';

our (%CMD, %NODE_CMD, %CODE, %CODE_NAME);
our @EXPORT_OK = qw(%CMD %NODE_CMD %CODE %CODE_NAME crc32c frame header frame_ok error_payload hello_payload
	write_prefix
	read_prefix op put_payload get_payload mget_payload scan_payload count_payload delete_range_payload batch_payload
	check_range history_payload parse_history parse_scan parse_mget answer_form check_answer
	check_answer_of_any_form prefix_end);
our %EXPORT_TAGS = (all => \@EXPORT_OK);

%CMD = (HELLO => 1, PING => 2, PUT => 3, GET => 4, MGET => 5, DELETE => 6, DELETE_RANGE => 7, SCAN => 8, COUNT => 9,
	WATCH => 28,
	BATCH => 10, INCR => 11, STATS => 12, CONFIG => 13, CHECKPOINT => 14, SESSION => 15,
	HISTORY => 29, COMPACT => 32,
	LEASE => 30, LOCK => 31,
	CALL => 34, ELEMENTS => 35,
	CLUSTER => 16, ESTIMATE => 20, SHARDS => 21, USER => 26);

# Between nodes: clients do not send them.
%NODE_CMD = (LOG_READ => 17, SNAPSHOT_OPEN => 18, SNAPSHOT_READ => 19, AUTH => 22,
	SHARD_STEP => 23, SHARD_READ => 24, SHARD_MAP => 25, HOLD => 27, ETCD => 33);

%CODE = (OK => 0, NOT_FOUND => 1, CONDITION_FAILED => 2, BAD_REQUEST => 10, UNKNOWN_COMMAND => 11, BAD_VERSION => 12,
	KEY_TOO_LARGE => 13, VALUE_TOO_LARGE => 14, BATCH_TOO_LARGE => 15, NOT_INTEGER => 16, OUT_OF_RANGE => 17,
	SNAPSHOT_GONE => 18, BAD_SETTING => 19, NOT_LEADER => 20, OUTCOME_UNKNOWN => 21, TIMEOUT => 22,
	TOO_MANY_CONNECTIONS => 23, SHUTTING_DOWN => 24, STARTING => 25, NO_SPACE => 26, OUT_OF_MEMORY => 27,
	SESSION_EXPIRED => 28, WRONG_SHARD => 29, CROSS_SHARD => 30, LOGIN_NEEDED => 31, LOGIN_FAILED => 32,
	DENIED => 33, TLS_NEEDED => 34, LEASE_GONE => 35, WRONG_TYPE => 36, IO_ERROR => 40, CORRUPT => 41,
	INTERNAL => 42, BUSY => 43, FOREIGN => 44);
%CODE_NAME = reverse %CODE;

# --- CRC-32C: tables for four bytes at a time, since values of 16 MiB pass through here --------------

my @T;
for my $b (0 .. 255) {
	my $crc = $b;
	$crc = $crc & 1 ? ($crc >> 1) ^ 0x82f63b78 : $crc >> 1 for 1 .. 8;
	$T[0][$b] = $crc;
}
for my $k (1 .. 3) {
	$T[$k][$_] = ($T[ $k - 1 ][$_] >> 8) ^ $T[0][ $T[ $k - 1 ][$_] & 0xff ] for 0 .. 255;
}

# A shorter text with the same remainder. x^209 + x^144 + x^54 + x^39 + x^14 + 1 is a multiple of the polynomial, and
# stays one if each exponent is multiplied by a power of two. So the first bytes can be removed, and added at five later
# places instead. Perl does that for whole strings at once, which is far quicker than the tables.
sub folded
{
	my ($bytes) = @_;
	for (my $unit = 256; $unit >= 1; $unit /= 2) {
		while ((my $excess = length($bytes) - 209 * $unit) > 0) {
			my $first = substr $bytes, 0, $excess < 65 * $unit ? $excess : 65 * $unit, '';
			my $n = length $first;
			substr($bytes, (209 - $_) * $unit - $n, $n) ^= $first for 144, 54, 39, 14, 0;
		}
	}
	return $bytes;
}

sub crc32c
{
	my ($bytes) = @_;
	my $crc = 0xffffffff;
	my ($t0, $t1, $t2, $t3) = @T;
	if (length $bytes > 400) {
		substr($bytes, 0, 4) ^= pack 'V', $crc;
		($bytes, $crc) = (folded($bytes), 0);
	}
	for my $word (unpack 'V*', $bytes) {
		$crc ^= $word;
		$crc = $t3->[ $crc & 0xff ] ^ $t2->[ $crc >> 8 & 0xff ] ^ $t1->[ $crc >> 16 & 0xff ] ^ $t0->[ $crc >> 24 ];
	}
	$crc = ($crc >> 8) ^ $t0->[ ($crc ^ $_) & 0xff ] for unpack 'C*', substr $bytes, length($bytes) & ~3;
	return $crc ^ 0xffffffff;
}

# --- frames -----------------------------------------------------------------------------------------

# id, type, payload; flags, status, length and crc only to make wrong ones.
sub frame
{
	my (%f) = @_;
	my $payload = defined $f{payload} ? $f{payload} : '';
	my $length = defined $f{length} ? $f{length} : length $payload;
	my $tail = pack 'VCCv', $f{id} || 0, $f{type} || 0, $f{flags} || 0, $f{status} || 0;
	my $crc = defined $f{crc} ? $f{crc} : crc32c($tail . $payload);
	return pack('VV', $length, $crc) . $tail . $payload;
}

sub header
{
	my %h;
	@h{qw(length crc id type flags status)} = unpack 'VVVCCv', $_[0];
	return \%h;
}

sub frame_ok
{
	my ($h, $payload) = @_;
	return crc32c(pack('VCCv', @$h{qw(id type flags status)}) . $payload) == $h->{crc};
}

# (detail, text) of an error answer.
sub error_payload
{
	my ($payload) = @_;
	return length $payload >= 8 ? (unpack('Q<', $payload), substr $payload, 8) : (0, '');
}

# --- payloads ---------------------------------------------------------------------------------------

sub hello_payload
{
	my (%o) = @_;
	my $name = defined $o{name} ? $o{name} : 'test';
	return pack('a4vvv', 'KVD1', defined $o{version} ? $o{version} : 1,
		($o{admin} ? 1 : 0) | ($o{forwarded} ? 2 : 0), length $name) . $name;
}

my %ACK = (quorum => 0, local => 1, none => 2);
my %READ = (linearizable => 0, local => 1, told => 2);

# stamp: [ session, serial, confirmed ]
sub write_prefix
{
	my (%o) = @_;
	return pack('CCx2V', defined $o{ack} ? $ACK{ $o{ack} } : 0, $o{stamp} ? 1 : 0, $o{deadline} || 0)
		. ($o{stamp} ? pack('Q<3', @{ $o{stamp} }) : '');
}

# at: a revision; at_time: ms since 1970
sub read_prefix
{
	my (%o) = @_;
	return pack 'CCCxVQ<', defined $o{read} ? $READ{ $o{read} } : 0,
		(defined $o{at} ? 1 : defined $o{at_time} ? 2 : 0) | ($o{attributes} ? 4 : 0), $o{database} // 0,
		$o{deadline} || 0, $o{at} // $o{at_time} // $o{at_least} // 0;
}

sub history_payload
{
	my ($key, %o) = @_;
	return read_prefix(%o) . pack('Q<VV', $o{below} || 0, $o{limit} || 0, 0) . $key;
}

# { floor, next, events => [ { kind, version, time, expires, value } ] }
sub parse_history
{
	my ($p) = @_;
	my ($at, @events) = (0);
	my ($floor, $next, $count) = unpack 'Q<Q<V', take(\$p, \$at, 24);
	for (1 .. $count) {
		my ($kind, $size, %e);
		($kind, my $type, $size, @e{qw(version time expires)}) = unpack 'CCx2VQ<3', take(\$p, \$at, 32);
		($e{type}, $e{count}, $size) = ($type, $size, 0) if $type;
		$e{kind} = (undef, qw(put delete expire))[$kind] // die "answer to HISTORY has the kind $kind\n";
		push @events, { %e, value => take(\$p, \$at, $size) };
	}
	die "answer to HISTORY has " . (length($p) - $at) . " bytes too many\n" if $at != length $p;
	return { floor => $floor, next => $next, events => \@events };
}

my %KIND = (put => 1, delete => 2, incr => 3, delete_range => 4, check => 8, touch => 9);
my %CONDITION = (none => 0, absent => 1, present => 2, version => 3, value => 4, created => 5);

# kind, key, value (incr: the step), ttl (ms), at (instead: ms since 1970), keep_ttl, counted, lease, expect,
# if => absent | present | version | value | created
sub op
{
	my (%o) = @_;
	my $kind = $KIND{ $o{kind} } || die "no kind of operation: $o{kind}";
	my $if = $CONDITION{ $o{if} || 'none' };
	my $value = $kind == 3 ? pack('q<', $o{value}) : defined $o{value} ? $o{value} : '';
	my $expect = $if == 3 || $if == 5 ? pack('Q<', $o{expect}) : $if == 4 ? $o{expect} : '';
	my $ttl = defined $o{at} ? $o{at} : $o{ttl};
	my $flags = (defined $ttl ? 1 : 0) | ($o{keep_ttl} ? 4 : 0) | (defined $o{at} ? 8 : 0)
		| (defined $o{lease} ? 96 : $o{counted} ? 32 : 0);
	return pack('CCCxVVV', $kind, $if, $flags, length $o{key}, length $value, length $expect)
		. pack('Q<*', grep {defined} $ttl, $o{lease})
		. $o{key} . $value . $expect;
}

sub put_payload
{
	my ($key, $value, %o) = @_;
	return write_prefix(%o) . op(%o, kind => 'put', key => $key, value => $value);
}

sub get_payload
{
	my ($key, %o) = @_;
	return read_prefix(%o) . $key;
}

sub mget_payload
{
	my ($keys, %o) = @_;
	return read_prefix(%o) . pack('VV', scalar @$keys, 0) . join '', map { pack('V', length) . $_ } @$keys;
}

# start, end (undef: none), snapshot, keys
sub check_range
{
	my (%o) = @_;
	my $end = $o{end} // '';
	return pack 'VVVVa*a*Q<Q<', 5, length $o{start}, length $end, 16, $o{start}, $end, $o{snapshot} // 0, $o{keys} // 0;
}

# ops: payloads made by op(). checks: so many of the last ones are made by check_range()
sub batch_payload
{
	my ($ops, %o) = @_;
	return write_prefix(%o) . pack('VV', scalar @$ops, $o{checks} // 0) . join '', @$ops;
}

# start, end (undef: none), snapshot, limit, page, reverse, keys_only, after
sub scan_payload
{
	my (%o) = @_;
	my $start = defined $o{start} ? $o{start} : '';
	my $end = defined $o{end} ? $o{end} : '';
	my $flags =
		($o{reverse} ? 1 : 0) | ($o{keys_only} ? 2 : 0) | (defined $o{end} ? 0 : 4) | ($o{after} ? 8 : 0);
	return read_prefix(%o)
		. pack('Q<VVVVV', $o{snapshot} || 0, $o{limit} || 0, $o{page} || 0, $flags, length $start, length $end)
		. $start . $end;
}

sub count_payload
{
	my (%o) = @_;
	return scan_payload(%o, page => 0);
}

# start, end (undef: none), step
sub delete_range_payload
{
	my (%o) = @_;
	my $start = defined $o{start} ? $o{start} : '';
	my $end = defined $o{end} ? $o{end} : '';
	return write_prefix(%o)
		. pack('VVVV', $o{step} || 0, defined $o{end} ? 0 : 4, length $start, length $end)
		. $start . $end;
}

# --- answers ----------------------------------------------------------------------------------------

# The next $n bytes of an answer, which have to be there.
sub take
{
	my ($p, $at, $n) = @_;
	die 'an answer ends after ' . length($$p) . " bytes, within $n bytes at $$at\n" if $$at + $n > length $$p;
	$$at += $n;
	return substr $$p, $$at - $n, $n;
}

# The form that a request asks its answer to have. It can have an age, entries with attributes, and typed entries.
sub answer_form
{
	my ($command, $payload) = @_;
	return () if !grep { $CMD{$_} == $command } qw(GET MGET SCAN COUNT ESTIMATE);
	return (aged => vec($payload, 0, 8) == 2, attributes => vec($payload, 1, 8) & 4,
		typed => $command == $CMD{SCAN} && vec($payload, 32, 8) & 64);
}

# { snapshot, more, last: the key to go on behind, if more; entries => [ { key, value, version, ttl } ] }
sub parse_scan
{
	my ($p, %form) = @_;
	my ($at, @entries) = (0);
	my ($snapshot, $count, $more, $zeros) = unpack 'Q<VCa3', take(\$p, \$at, 16);
	die "answer to SCAN has a wrong head\n" if $more > 2 || $zeros ne "\0\0\0" || ($more == 1 && $count == 0);
	for (1 .. $count) {
		my ($k, $v, $version, $ttl) = unpack 'VVQ<Q<', take(\$p, \$at, $form{attributes} ? 56 : 24);
		take(\$p, \$at, 8) if $form{typed};
		push @entries, { key => take(\$p, \$at, $k), value => take(\$p, \$at, $v), version => $version, ttl => $ttl };
	}
	my $last = $more == 1 ? $entries[-1]{key} : $more == 2 ? substr $p, $at : undef;
	die "answer to SCAN has " . (length($p) - $at) . " bytes too many\n" if $more != 2 && $at != length $p;
	return { snapshot => $snapshot, more => $more, last => $last, entries => \@entries };
}

# { snapshot, entries => [ undef or { value, version, ttl } ] }
sub parse_mget
{
	my ($p, %form) = @_;
	my ($at, @entries) = (0);
	my ($snapshot, $count, $zero) = unpack 'Q<VV', take(\$p, \$at, 16);
	die "answer to MGET has a wrong head\n" if $count == 0 || $zero != 0;
	for (1 .. $count) {
		my ($found, $v, $version, $ttl) = unpack 'VVQ<Q<', take(\$p, \$at, $form{attributes} ? 56 : 24);
		die "answer to MGET has a wrong entry\n" if $found > 1 || (!$found && $v != 0);
		my $value = take(\$p, \$at, $v);
		push @entries, $found ? { value => $value, version => $version, ttl => $ttl } : undef;
	}
	die "answer to MGET has " . (length($p) - $at) . " bytes too many\n" if $at != length $p;
	return { snapshot => $snapshot, entries => \@entries };
}

my $STEP = qr/\A.{16}(?:\0{8}\z|\x01\0{7})/s;    # a key follows only if there is more
my $LINES = qr/(?:\A|\n)\z/;
my %SHAPE = (
	(map { $_ => qr/\A.{8}\z/s } qw(PUT DELETE BATCH CHECKPOINT)),
	INCR => qr/\A.{16}\z/s,
	SESSION => qr/\A(?:.{16})?\z/s,
	GET => qr/\A.{16}/s,
	COUNT => $STEP,
	DELETE_RANGE => $STEP,
	ESTIMATE => qr/\A.{44}\0{4}\z/s,
	STATS => $LINES,
	CONFIG => $LINES,
	HELLO => sub { length $_[0] >= 58 && length $_[0] == 58 + unpack 'x56v', $_[0] },
	SCAN => \&parse_scan,
	MGET => \&parse_mget,
);
my %CMD_NAME = reverse %CMD;

# Dies unless header and payload are those of an answer in this form, which answer_form() gives.
sub check_answer
{
	my ($h, $payload, %form) = @_;
	my $name = $CMD_NAME{ $h->{type} - 128 } // "type $h->{type}";
	die "answer to $name has the flags $h->{flags}\n" if $h->{flags} != 0;
	die "answer to $name has the unknown status $h->{status}\n" if !$CODE_NAME{ $h->{status} };
	die "error of $name lacks its detail\n" if $h->{status} != 0 && length $payload < 8;
	my $shape = $h->{status} == 0 && $SHAPE{$name} or return;
	die "answer to $name has a wrong form, or lacks its age\n"
		if $form{aged} && ($name !~ /GET|SCAN|COUNT|ESTIMATE/ || $payload !~ s/\A.{12}\0{4}//s);
	die "answer to $name has a wrong form; its length is " . length($payload) . "\n"
		if !(ref $shape eq 'CODE' ? $shape->($payload, %form) : $payload =~ $shape);
	return;
}

# The same for an answer whose request is not known. It may have any form.
sub check_answer_of_any_form
{
	my ($h, $payload) = @_;
	for my $bits (0 .. 7) {
		my %form = (aged => $bits & 1, attributes => $bits & 2, typed => $bits & 4);
		return if eval { check_answer($h, $payload, %form); 1 };
	}
	die "answer of type $h->{type} has none of its forms: " . unpack('H400', $payload) . ": $@";
}

# The end of the range of all keys with this prefix; undef: no upper end.
sub prefix_end
{
	my ($prefix) = @_;
	$prefix =~ s/\xff+\z//;
	return undef if $prefix eq '';
	return substr($prefix, 0, -1) . chr(1 + ord substr $prefix, -1);
}

1;
