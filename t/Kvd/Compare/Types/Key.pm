package Kvd::Compare::Types::Key;

# Commands on any key, and some on strings, with keys of all types. Kvd::Compare::Steps describes the form.

use strict;
use warnings;
use Kvd::Compare::Draw;

sub string { return one(any_key(), key('string')) }

# Most keys keep the type of their name: else the other generators would mostly meet wrong types.
sub two_keys
{
	my $type = one(@Kvd::Compare::Draw::TYPES);
	return (key($type), key($type));
}

sub moved_and_back
{
	my $key = any_key();
	return ([ 'MOVE', $key, 1 ], [ 'SELECT', 1 ], [ 'TYPE', $key ], [ 'MOVE', $key, 0 ], [ 'SELECT', 0 ]);
}

our @COMMANDS = (
	sub { (one(qw(TYPE TYPE EXISTS TOUCH TTL PEXPIRETIME PERSIST)), any_key()) },
	sub { (one(qw(DEL UNLINK)), some(2, \&any_key)) },
	sub { ('PEXPIREAT', any_key(), mostly(4_000_000_000_000 + int rand 3, 1), maybe(one(qw(NX XX GT LT)))) },
	sub { (one(qw(RENAME RENAMENX)), two_keys()) },
	sub { ('COPY', two_keys(), maybe('REPLACE')) },
	sub { ('SET', key('string'), element(), maybe(one(qw(NX XX GET KEEPTTL)))) },
	sub { (one(qw(GET STRLEN INCR GETEX)), string()) },
	sub { (one(qw(APPEND SETNX GETSET INCRBYFLOAT)), key('string'), int rand 9) },
	sub { one([ 'GETDEL', string() ], [ 'GETBIT', string(), 1 ], [ 'GETRANGE', string(), 0, 3 ]) },
	sub { ('MGET', some(3, \&string)) },
	sub { ('SCAN', 0, qw(MATCH k:* COUNT 1000), maybe('TYPE', one(@Kvd::Compare::Draw::TYPES))) },
	\&moved_and_back,
);

our %RULES = (TTL => 'near', SCAN => 'scan');

1;
