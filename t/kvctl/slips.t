#!/usr/bin/perl
#
# slips.t - --help works everywhere, and no mistyped variable or expired record passes without a word.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;

my $dir = $ENV{HOME} = test_dir();
chdir $dir or die "cannot change into $dir: $!\n";
my $node = Kvd::Test->new('main')->init->start;
sub kvctl { return $node->kvctl(split ' ', $_[0]) }

my @commands = (kvctl('help')->{out} =~ /^commands:(.*)^options:/ms)[0] =~ /^  (\w+) /mg;
is(join(' ', grep { my $r = kvctl("$_ add --help"); "$r->{code} $r->{out}" !~ /\A0 $_ - / } @commands),
	'put del delete incr cas expire persist',
	'each command takes --help after a word; writes of keys then fail');
like(kvctl('put a --help')->{out}, qr/\Aput - /, '... but print their help, too');
like(kvctl('help user add')->{out}, qr/\Auser - /, 'help takes an action');
kvctl($_) for 'put a -- --help', 'redis APPEND -- a --help';
is(kvctl('get a')->{out}, '--help--help', '--help can still be a value');

sub warning_of
{
	local $ENV{ $_[0] } = 1;
	return run_command(kvd_bin('kvd'), '-D', $node->dir, $_[1] // '--config')->{err};
}
like(warning_of(KVD_HISTORY_RETENTON => $_), qr/did you mean KVD_HISTORY_RETENTION/, "kvd $_ warns of a variable")
	for qw(--config --check-config);
like(warning_of('KVD_port'), qr/did you mean KVD_PORT/, '... also in small letters');
is(warning_of("KVD_$_"), '', "... but not of KVD_$_") for qw(PORT HOST USER PASSWORD_FILE);

# Loads a hash with a record for each field, over a live one. Fields called old have expired.
sub loaded
{
	my @fields = map { qq({"field":"$_","value":"v") . (/old/ ? ',"expires_ms":5000}' : '}') } @_;
	kvctl($_) for 'del h', 'redis HSET h token live';
	spew('h.json', join '', map { qq({"key":"h","type":"hash","elements":[$fields[$_]]) . ($_ ? qq(,"from":$_) : '')
		. ($_ < $#fields ? ',"more":true' : '') . "}\n" } 0 .. $#fields);
	my $r = kvctl('load h.json');
	return join ' ', $r->{code}, $r->{err} =~ /(\d+) records? ha\w+ expired/, split ' ', kvctl('redis HKEYS h')->{out};
}
is(loaded('old'), '0 1 token', 'load skips a hash whose fields have expired');
is(loaded(qw(old old2)), '0 2 token', '... also in several records');
is(loaded(qw(old a b)), '0 1 a b', 'a later record with a live field replaces the key');
is(loaded(qw(a old b)), '0 a b', '... as a first one does');
spew('h.json', '{"key":"h","type":"set","elements":[]}');
like(kvctl('load h.json')->{err} . kvctl('redis HLEN h')->{out}, qr/without elements.*\n2$/,
	'an empty set deletes nothing');
is($node->stop, 0, 'the node stops');
chdir '/' or die "cannot leave $dir: $!\n";
done_testing;
