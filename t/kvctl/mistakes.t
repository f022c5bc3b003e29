#!/usr/bin/perl
#
# mistakes.t - unset variables, misplaced words and invisible bytes do not pass in silence.
#
# Why so: a script is refused, while a person is asked. So each mistake is tried both ways, and the test looks at what
# happened to the keys and files. refusals.t has the table of all doubts and options.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Terminal;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init->start;
my $client = $node->client;
my $dir = test_dir();
my @kvctl = (kvd_bin('kvctl'), '-p', $node->port, '--timeout', '50s');
chdir $dir or die "cannot change into $dir: $!\n";

sub fill { $client->put($_, 1) for qw(a m z); return }
sub keys_left { return join ' ', map { $_->{key} } @{ $client->scan_all } }

for my $case ([ [ '--range', 'm', '' ], qr/END is empty/, 'a' ], [ [ '--range', '', 'm' ], qr/START is empty/, 'm z' ],
	[ [ '--prefix', 'a*' ], qr/\* is an ordinary character/, 'a m z' ])
{
	my ($args, $doubt, $left) = @$case;
	fill();
	if (has_terminal()) {
		like(on_terminal({ answer => "n\n" }, @kvctl, 'del', @$args)->{screen}, qr/$doubt.*Go on\?/s,
			"del @$args asks a person");
		is(keys_left(), 'a m z', '... who can say no');
	}
	is(run_command(@kvctl, 'del', @$args)->{code} . ' ' . keys_left(), '2 a m z', 'a script is refused');
	is(run_command(@kvctl, 'del', @$args, '--yes')->{err} . keys_left(), $left, '--yes says that it is meant');
}
$node->kvctl(qw(del m z));

for my $name ('json', 'app:') {
	if (has_terminal()) {
		is(on_terminal({ answer => "n\n" }, @kvctl, 'dump', $name)->{code}, 1, "dump $name asks a person");
		ok(!-e $name, '... before it makes the file');
	}
	like($node->kvctl('dump', $name)->{err}, qr/this writes a file named "$name"/, 'a script is refused');
	ok(!-e $name, '... before it makes the file');
	$node->kvctl('dump', $name, '--yes');
	is(slurp($name), "a\t1\n", '--yes writes it');
}
like($node->kvctl('dump', '')->{err}, qr/the name of the file is empty/, 'dump without a name');
is($node->kvctl({ stdin => "PUT k v --ttl 1d12h\nGET k\n" })->{out} =~ s/\A\d+\n//r, "v\n", 'commands in capitals');
is(int($client->get('k')->{ttl} / 3_600_000 + 0.5), 36, 'a TTL of two units');

# Invisible bytes in passwords.
my $MARK = "\xef\xbb\xbf";
spew('plain', "secret-password\n");
is(run_command(@kvctl, '-D', $node->dir, qw(user add app --admin --password-file plain))->{code}, 0, 'a user');

sub login
{
	my (%env) = @_;
	local @ENV{ 'HOME', keys %env } = ($dir, values %env);
	return $node->kvctl('user', 'show');
}

spew('marked', "${MARK}secret-password\r\n");
like(login(KVD_USER => 'app', KVD_PASSWORD_FILE => 'marked')->{out}, qr/^app\t/, 'a password file with a mark');
spew('wide', "\xff\xfe" . "secret-password\r\n" =~ s/(.)/$1\0/gsr);
like(login(KVD_USER => 'app', KVD_PASSWORD_FILE => 'wide')->{out}, qr/^app\t/, '... and one in UTF-16');
like(login(KVD_USER => 'app', KVD_PASSWORD => "secret-password\n")->{err}, qr/KVD_PASSWORD: .*contains a newline/,
	'KVD_PASSWORD with a newline');
like(login(KVD_USER => "app\r")->{err}, qr/KVD_USER: .*carriage return/, 'KVD_USER from a file of Windows');
spew('.kvpass', "$MARK*:*:app:secret-password\r\n");
chmod 0600, '.kvpass';
like(login(KVD_USER => 'app')->{out}, qr/^app\t/, '.kvpass with a mark');
$node->stop;

# ... and in kvd.conf.
my $NBSP = "\xc2\xa0";
spew($node->dir . '/kvd.conf', "node_name$NBSP=${NBSP}n1$NBSP# a comment\n$NBSP\nmemtable_size = 48${NBSP}MB\n");
my $r = run_command(kvd_bin('kvd'), '-D', $node->dir, '--config');
like($r->{out}, qr/^node_name\W+n1(?![\w\xc2])/m, 'a no-break space is no part of a name') or diag $r->{err};
unlike($r->{out}, qr/$NBSP/, '... or of any other value');
like($r->{out}, qr/^memtable_size\W+48MB/m, '... and may be before a unit');
chdir '/';

done_testing();
