package Kvd::Mix;

=head1 NAME

Kvd::Mix - much data with a given mix of sizes, written in random order, of which each value can be checked

=head1 SYNOPSIS

  my $mix = Kvd::Mix->new('large', 100 << 20);
  $mix->load($redis);                      # a Kvd::Redis
  $mix->overwrite($redis, 3);              # three times as many writes as there are keys
  my ($from, $to) = $mix->forget(0.4);     # the range of the first 40 % of the keys, which the caller deletes
  is($mix->count_wrong($redis, 1000), 0);

=head1 DESCRIPTION

The mixes are:

  large    70 % strings of 100 bytes, 10 % small hashes, and 20 % strings of 2 to 20 kB
  small    90 % strings of 100 bytes, and 10 % of 1,200 bytes
  4kB      strings of 4,000 bytes
  tiny     strings of 100 bytes, which all stay in the tables

The values cannot be compressed. A write that gets C<OOM> is counted in C<refused>, and sent again. The methods that
write return false if the server has taken none for C<patience> seconds. C<given> is the bytes of all keys and values
that were written, and C<live> that of those that should be there now.

=cut

use strict;
use warnings;
use Kvd::Redis;
use Time::HiRes qw(time sleep);

use constant { BATCH_BYTES => 256 << 10, PLACES => 65_521, KEY_BYTES => 16, HASH => -1, FIELD_BYTES => 30 };

my @FIELDS = qw(name mail city);
my $HASH_BYTES = @FIELDS * (4 + FIELD_BYTES);

# Each function turns a number from 0 to 99,999 into the size of a value.
my %SIZE_OF = (
	large => sub { $_[0] < 70_000 ? 100 : $_[0] < 80_000 ? HASH : 2000 + int(($_[0] - 80_000) * 0.9) },
	small => sub { $_[0] < 90_000 ? 100 : 1200 },
	'4kB' => sub {4000},
	tiny => sub {100},
);

my $pattern = do {
	my $x = 1;
	pack 'C*', map { ($x = $x * 48_271 % 2_147_483_647) >> 8 & 255 } 1 .. PLACES + 20_000;
};

sub new
{
	my ($class, $name, $bytes, %o) = @_;
	my $self = bless { size_of => $SIZE_OF{$name} // die("there is no mix $name\n"), keys => 0, first => 0, live => 0,
		given => 0, refused => 0, version => 0, versions => '', prefix => 'key:', patience => 20, %o }, $class;
	$self->{live} += $self->bytes_of($self->{keys}++) while $self->{live} < $bytes;
	return $self;
}

sub given { return $_[0]{given} }
sub live { return $_[0]{live} }
sub refused { return $_[0]{refused} }
sub key { return sprintf '%s%012d', $_[0]{prefix}, $_[1] }
sub size { return $_[0]{size_of}->(($_[1] * 2_654_435_761 >> 7) % 100_000) }
sub bytes_of { my $size = $_[0]->size($_[1]); return KEY_BYTES + ($size == HASH ? $HASH_BYTES : $size) }

sub value
{
	my ($id, $version, $size) = @_;
	return substr $pattern, ($id * 7919 + $version * 977) % PLACES, $size;
}

sub request
{
	my ($self, $id) = @_;
	my ($key, $size, $version) = ($self->key($id), $self->size($id), $self->{version});
	vec($self->{versions}, $id, 8) = $version;
	$self->{given} += KEY_BYTES + ($size == HASH ? $HASH_BYTES : $size);
	return Kvd::Redis::encoded('HSET', $key, map { $_ => value($id, $version, FIELD_BYTES) } @FIELDS) if $size == HASH;
	return "*3\r\n\$3\r\nSET\r\n\$" . length($key) . "\r\n$key\r\n\$$size\r\n" . value($id, $version, $size) . "\r\n";
}

# Reads the answers to a batch that was sent, and repeats what was refused.
sub finish_batch
{
	my ($self, $redis, $batch) = @_;
	my $progress = time;
	while (@$batch) {
		my @refused = grep {
			my $answer = $redis->answer;
			die "a write got $answer" if $answer =~ /\A-(?!OOM)/;
			$answer =~ /\A-/;
		} @$batch;
		return 1 if !@refused;
		$self->{refused} += @refused;
		$progress = time if @refused < @$batch;
		return 0 if time > $progress + $self->{patience};
		sleep 0.05;
		$batch = \@refused;
		$redis->send_bytes(join '', @refused);
	}
	return 1;
}

# Sends the requests that $next returns, until it returns none. The next batch is made while the server works.
sub send_all
{
	my ($self, $redis, $next) = @_;
	my $sent = [];
	do {
		my ($bytes, @batch) = (0);
		$self->{version} = ($self->{version} + 1) % 256;
		while ($bytes < BATCH_BYTES && defined(my $request = $next->())) {
			push @batch, $request;
			$bytes += length $request;
		}
		$self->finish_batch($redis, $sent) or return 0;
		$redis->send_bytes(join '', @batch);
		$sent = \@batch;
	} while (@$sent);
	return 1;
}

# Writes each key once. The order is a shuffle, in which an entry of 0 stands for its own position.
sub load
{
	my ($self, $redis) = @_;
	my ($left, $order) = ($self->{keys}, '');
	return $self->send_all($redis, sub {
		return undef if $left == 0;
		my $i = int rand $left;
		my $id = (vec($order, $i, 32) || $i + 1) - 1;
		$left--;
		vec($order, $i, 32) = vec($order, $left, 32) || $left + 1;
		return $self->request($id);
	});
}

sub random_id { return $_[0]{first} + int rand $_[0]{keys} - $_[0]{first} }

sub overwrite
{
	my ($self, $redis, $rounds) = @_;
	my $left = int($rounds * ($self->{keys} - $self->{first}));
	return $self->send_all($redis, sub { $left-- > 0 ? $self->request($self->random_id) : undef });
}

sub forget
{
	my ($self, $part) = @_;
	my ($from, $to) = ($self->{first}, $self->{first} + int($part * ($self->{keys} - $self->{first})));
	$self->{live} -= $self->bytes_of($_) for $from .. $to - 1;
	$self->{first} = $to;
	return ($self->key($from), $self->key($to));
}

sub is_right
{
	my ($self, $redis, $id) = @_;
	my ($key, $size, $version) = ($self->key($id), $self->size($id), vec $self->{versions}, $id, 8);
	my $found = $redis->call($size == HASH ? ('HGET', $key, $FIELDS[-1]) : ('GET', $key));
	return !defined $found if $id < $self->{first};
	return defined $found && $found eq value($id, $version, $size == HASH ? FIELD_BYTES : $size);
}

# Reads so many random keys, forgotten ones too. Without a number it reads all.
sub count_wrong
{
	my ($self, $redis, $reads) = @_;
	my @ids = defined $reads ? map { int rand $self->{keys} } 1 .. $reads : 0 .. $self->{keys} - 1;
	return scalar grep { !$self->is_right($redis, $_) } @ids;
}

1;
