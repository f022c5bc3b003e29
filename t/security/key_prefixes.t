#!/usr/bin/perl
#
# key_prefixes.t - a right to a prefix is a right to exactly its keys, however long it is, and ends at once.
#
# Why so: whether a key may be read or written is mostly told by a few numbers of 8 bytes, which are those of the key
# that was judged last. So for each length of a prefix a connection that stays asks for keys that differ from allowed
# ones in any one byte, and for allowed ones in between.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;

$ENV{HOME} = test_dir(); # no ~/.kvpass
my $node = Kvd::Test->new('main')->init->start;

sub ctl { return run_command(kvd_bin('kvctl'), '-D', $node->dir, @_) }

my $r = ctl('user', 'add', 'app');
is($r->{code}, 0, 'a user') or diag $r->{err};
chomp(my $password = $r->{out});
my $c = $node->client(user => 'app', password => $password);
is($c->get('a')->{status}, 'DENIED', 'who may read nothing yet');

# Keys that are no keys of the prefix, but nearly.
sub others
{
	my ($prefix) = @_;
	my @keys = map { my $key = "${prefix}17"; substr($key, $_, 1) = '~'; $key } 0 .. length($prefix) - 1;
	push @keys, substr($prefix, 0, -1), substr($prefix, 1) . '17' if length $prefix > 1;
	return @keys;
}

my $before = '';
for my $len (1 .. 18, 33) {
	my $prefix = substr(chr(ord('A') + $len) . 'bcdefghijklmnopqrstuvwxyz0123456789', 0, $len);
	my $grant = ctl('user', 'grant', 'app', "$prefix=rw", $before eq '' ? () : "$before=");
	my @wrong;
	push @wrong, "cannot be granted: $grant->{err}" if $grant->{code} != 0;
	push @wrong, "$before still read" if $before ne '' && $c->get("${before}17")->{status} ne 'DENIED';
	for my $key ('', others($prefix)) {
		push @wrong, "$key written" if $key ne '' && $c->put($key, 1)->{status} ne 'DENIED';
		push @wrong, "$key read" if $key ne '' && $c->get($key)->{status} ne 'DENIED';
		push @wrong, 'not written' if $c->put("${prefix}17", "at $key")->{status} ne 'OK';
		my $a = $c->get("${prefix}17");
		push @wrong, "not read: $a->{status}" if $a->{status} ne 'OK' || $a->{value} ne "at $key";
		push @wrong, 'the prefix itself not read' if $c->get($prefix)->{status} ne 'NOT_FOUND';
	}
	# The start alone may be written: all of the range has to be.
	push @wrong, "deleted up to $_" for grep { $c->drop_range("${prefix}17", $_)->{status} ne 'DENIED' } '', '~';
	push @wrong, 'gone' if $c->get("${prefix}17")->{status} ne 'OK';
	push @wrong, 'not deleted' if $c->drop_range("${prefix}18", "${prefix}19")->{status} ne 'OK';
	is_deeply(\@wrong, [], "a prefix of $len bytes");
	$before = $prefix;
}
is(ctl('user', 'grant', 'app', "$before=r")->{code}, 0, 'only reading is left');
is($c->get("${before}17")->{status}, 'OK', '... which goes on');
is($c->put("${before}17", 1)->{status}, 'DENIED', '... and writing ends at once');
is(ctl('user', 'set', 'app', '--disable')->{code}, 0, 'the user is disabled');
isnt($c->get("${before}17")->{status}, 'OK', '... which ends reading, too');
$node->stop;
done_testing;
