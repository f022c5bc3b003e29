package Everyday;

# The work that bench_everyday measures, and its data. Names are like UUIDs, and all sizes are drawn from a seed.
#
# A row has a name, a guess from 1 to 10 at how common it is, and a function that returns the commands of one step. Its
# `data` names what the steps need. A row that `changes` the size of its data has so many steps in all runs together.

use strict;
use warnings;
use MIME::Base64 qw(encode_base64url);

use constant { COLLECTIONS => 20, ELEMENTS => 5000 };

my ($noise, $clock, %known);

sub uuid { return sprintf '%08x-%04x-%04x-%04x-%08x%04x', map { rand 2**$_ } 32, 16, 16, 16, 32, 16 }
sub around { return int $_[0] * (0.7 + rand 0.6) }
sub uuids { return map { uuid() } 1 .. $_[0] }
sub any { my $all = $known{ $_[0] }; return $all->[ rand @$all ] }

sub text
{
	my ($bytes) = @_;
	$noise //= encode_base64url(pack 'N*', map { rand 2**32 } 1 .. 2**20);
	return 'v' . substr $noise, rand(length($noise) - $bytes), $bytes - 1;
}

my %ADD = (
	hash => sub { my $key = shift; [ HSET => $key, map { ($_, text(around(100))) } @_ ] },
	set => sub { [ SADD => @_ ] },
	list => sub { [ RPUSH => @_ ] },
	zset => sub { my $key = shift; [ ZADD => $key, map { (++$clock, $_) } @_ ] });

# These return the commands that store a kind of data under new keys, and remember the keys and the members.
sub strings
{
	my ($kind, $count, $least, $most) = @_;
	$known{$kind} = [ uuids($count) ];
	return map { [ SET => $_, text($least + rand $most - $least) ] } @{ $known{$kind} };
}

sub collections
{
	my ($kind, $type, $count, $size, $member) = @_;
	my @old = @{ $known{$kind} // [] };
	$known{$kind} = [ uuids($count) ];
	return (map { [ DEL => $_ ] } @old), map {
		$known{$_} = [ map { ($member // \&uuid)->() } 1 .. around($size) ];
		$ADD{$type}->($_, @{ $known{$_} });
	} @{ $known{$kind} };
}

# A document of about this size: an object of records with 100 bytes each.
sub document
{
	my ($bytes) = @_;
	my $record = '"r%04d":{"id":%d,"name":"%s","price":%.2f,"tags":["a","b"],"sold":false}';
	return '{' . join(',', map { sprintf $record, $_, rand 1e6, text(24), rand 100 } 1 .. $bytes / 100) . '}';
}

sub documents
{
	my ($kind, $count, $bytes) = @_;
	$known{$kind} = [ uuids($count) ];
	return map { [ 'JSON.SET', $_, '$', document($bytes) ] } @{ $known{$kind} };
}

my %DATA = (
	kilobyte => sub { strings('kilobyte', 2000, 1000, 1001) },
	'small JSON' => sub { documents('small JSON', 2000, 1000) },
	'large JSON' => sub { documents('large JSON', 50, 100_000) },
	small => sub { strings('small', 20_000, 50, 200) },
	medium => sub { strings('medium', 1000, 5000, 30_000) },
	large => sub { strings('large', 24, 300_000, 1_000_000) },
	jobs => sub { collections('jobs', 'list', 8, 1000, sub { text(around(500)) }) },
	long => sub { collections('long', 'zset', 8, 2000, sub { text(around(200)) }) },
	object => sub { collections('object', 'hash', 2000, 10) },
	(map { my $type = $_; ("cached $_" => sub { collections("cached $type", $type, 200, $type eq 'hash' ? 100 : 300) },
		"large $_" => sub { collections("large $type", $type, COLLECTIONS, ELEMENTS) }) } keys %ADD));

sub row
{
	my ($name, $common, $data, $step, %more) = @_;
	return { name => $name, common => $common, data => $data, step => $step, %more };
}

sub replacing
{
	my ($type, $size) = @_;
	return sub {
		my $key = "replaced-$type-" . int rand 50;
		return ([ DEL => $key ], $ADD{$type}->($key, uuids(around($size))), [ EXPIRE => $key, 3600 ]);
	};
}

sub adding
{
	my ($type) = @_;
	return row("adding 100 elements to a $type" =~ s/zset/sorted set/r, 2, "large $type",
		sub { $ADD{$type}->(any("large $type"), uuids(100)) }, changes => 1280);
}

sub with_member { my ($kind, $command) = @_; return sub { my $key = any($kind); [ $command, $key, any($key) ] } }

our @ROWS = (
	row('GET of 100 bytes', 10, 'small', sub { [ GET => any('small') ] }),
	row('SET of 100 bytes with a TTL', 10, 'small', sub { [ SET => any('small'), text(around(100)), EX => 3600 ] }),
	row('MGET of 50', 5, 'small', sub { [ MGET => map { any('small') } 1 .. 50 ] }),
	row('INCR', 7, undef, sub { [ INCR => 'counter-' . int rand 1000 ] }),
	row('GET of 5 to 30 kB', 7, 'medium', sub { [ GET => any('medium') ] }),
	row('SET of 5 to 30 kB', 5, 'medium', sub { [ SET => any('medium'), text(5000 + rand 25_000) ] }, steps => 1600),
	row('GET of 300 kB to 1 MB', 3, 'large', sub { [ GET => any('large') ] }, steps => 200),
	row('SET of 300 kB to 1 MB', 2, 'large',
		sub { [ SET => any('large'), text(300_000 + rand 700_000) ] }, steps => 48),
	row('GET of 1 kB', 3, 'kilobyte', sub { [ GET => any('kilobyte') ] }),
	row('JSON.GET of 1 kB', 3, 'small JSON', sub { [ 'JSON.GET', any('small JSON') ] }),
	row('SET of 1 kB', 3, 'kilobyte', sub { [ SET => any('kilobyte'), text(1000) ] }),
	row('JSON.SET of 1 kB', 3, 'small JSON', sub { [ 'JSON.SET', any('small JSON'), '$', document(1000) ] }),
	row('JSON.GET of one field of 100 kB', 2, 'large JSON',
		sub { [ 'JSON.GET', any('large JSON'), sprintf '$.r%04d.name', 1 + rand 1000 ] }, steps => 800),
	row('SCAN of 1,000 keys', 2, 'small', sub { [qw(SCAN 0 COUNT 1000)] }, steps => 400),
	row('HGETALL of 10 fields', 8, 'object', sub { [ HGETALL => any('object') ] }),
	row('HSET of one field of 10', 6, 'object',
		sub { my $key = any('object'); [ HSET => $key, any($key), text(100) ] }),
	row('replacing a hash of 100', 4, undef, replacing('hash', 100), steps => 800),
	row('replacing a set of 300', 3, undef, replacing('set', 300), steps => 800),
	row('replacing a list of 300', 2, undef, replacing('list', 300), steps => 800),
	row('replacing a sorted set of 300', 2, undef, replacing('zset', 300), steps => 800),
	row('HGETALL of such a hash', 5, 'cached hash', sub { [ HGETALL => any('cached hash') ] }, steps => 1600),
	row('HGET in such a hash', 5, 'cached hash', with_member('cached hash', 'HGET')),
	row('SMEMBERS of such a set', 4, 'cached set', sub { [ SMEMBERS => any('cached set') ] }, steps => 1600),
	row('SISMEMBER in such a set', 5, 'cached set', with_member('cached set', 'SISMEMBER')),
	row('ZSCORE in such a sorted set', 3, 'cached zset', with_member('cached zset', 'ZSCORE')),
	row('HSCAN of 1,000 fields', 2, 'large hash',
		sub { [ HSCAN => any('large hash'), qw(0 COUNT 1000) ] }, steps => 400),
	row('ZSCAN of 1,000 members', 1, 'large zset',
		sub { [ ZSCAN => any('large zset'), qw(0 COUNT 1000) ] }, steps => 400),
	row('ZRANGE of 50 members', 5, 'large zset',
		sub { my $first = int rand 3000; [ ZRANGE => any('large zset'), $first, $first + 49, 'WITHSCORES' ] }),
	row('ZRANGE of 100 members of 200 bytes', 2, 'long',
		sub { my $first = int rand 1000; [ ZRANGE => any('long'), $first, $first + 99 ] }, steps => 1600),
	row('ZADD of one member', 6, 'large zset', sub { $ADD{zset}->(any('large zset'), uuid()) }, changes => 16_000),
	row('trimming 50 members', 3, 'large zset',
		sub { [ ZREMRANGEBYRANK => any('large zset'), 0, 49 ] }, changes => 640),
	row('ZPOPMIN of 20', 2, 'large zset', sub { [ ZPOPMIN => any('large zset'), 20 ] }, changes => 640),
	row('HDEL of 100 fields', 1, 'large hash',
		sub { my $key = any('large hash'); [ HDEL => $key, splice @{ $known{$key} }, 0, 100 ] }, changes => 256),
	(map { adding($_) } sort keys %ADD),
	row('LPUSH and RPOP of a job', 7, 'jobs',
		sub { my $key = any('jobs'); ([ LPUSH => $key, text(around(500)) ], [ RPOP => $key ]) }),
	row('LRANGE of 300 to 700 kB', 2, 'jobs', sub { [ LRANGE => any('jobs'), 0, -1 ] }, steps => 200),
	row('LPOS through 5,000 elements', 1, 'large list', sub { [ LPOS => any('large list'), 'absent' ] }, steps => 400),
	row('XADD with MAXLEN', 4, undef,
		sub { [ XADD => 'stream-' . int rand 8, qw(MAXLEN ~ 1000 * body), text(around(300)) ] }),
	row('PUBLISH', 3, undef, sub { [ PUBLISH => 'channel', text(100) ] }));

sub data_of { return $DATA{ $_[0] }->() }

1;
