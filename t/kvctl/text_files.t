#!/usr/bin/perl
#
# text_files.t - settings, scripts, passwords and secrets follow one rule: a byte-order mark names the encoding, and
# bytes that do not fit are an error with their line.
#
use strict;
use warnings;
use Encode qw(encode);
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $dir = test_dir();
my $PASSWORD = 'secret-password';
my $SECRET = '0f' x 32;

sub save
{
	my ($path, $bytes) = @_;
	spew($path, $bytes);
	chmod 0600, $path or die "chmod: $!\n";
	return $path;
}

# The bytes of a text as Windows saves it.
sub marked { my ($encoding, $text) = @_; return encode($encoding, "\x{feff}" . $text =~ s/\n/\r\n/gr) }
sub said { my ($r) = @_; return "$r->{code} $r->{out}$r->{err}" }

sub login
{
	my ($node, %env) = @_;
	local @ENV{ qw(HOME KVD_USER), keys %env } = ($dir, 'boss', values %env);
	return said($node->kvctl(qw(get s)));
}

my $node;
for my $encoding (qw(UTF-8 UTF-16LE)) {
	my $password = save("$dir/password", marked($encoding, "$PASSWORD\n"));
	my $secret = save("$dir/secret", marked($encoding, "$SECRET\n"));
	$node->stop if $node;
	$node = Kvd::Test->new($encoding)->init(port => keep_port(), first_user => 'boss', first_password_file => $password,
		peer_secret_file => $secret);
	save($node->dir . '/kvd.conf', marked($encoding, slurp($node->dir . '/kvd.conf') . "# J\x{fc}rgen's settings\n"));
	$node->start;
	my $script = save("$dir/script", marked($encoding, "put s \"\x{e4} y\"\n\nget s\n"));
	like(said($node->kvctl({ stdin => $_ })), qr/\A0 \d+\n\xc3\xa4 y\n\z/, "$encoding: settings, a secret and a script")
		for slurp($script), "\\i $script\n";
	is(login($node, KVD_PASSWORD_FILE => $password), "0 \xc3\xa4 y", '... and a password file');
	save("$dir/.kvpass", marked($encoding, "*:*:boss:$PASSWORD\n"));
	is(login($node), "0 \xc3\xa4 y", '... and .kvpass');
	unlink "$dir/.kvpass";
}

say_why('What is invisible or does not fit is named.');
for my $case ([ "$PASSWORD \n", 'ends with a space' ], [ " $PASSWORD", 'begins with a space' ],
	[ "$PASSWORD\xa0\n", 'password:1: a byte is not UTF-8' ], [ "$PASSWORD\xc2\xa0\n", 'no-break space' ],
	[ encode('UTF-16LE', $PASSWORD), 'password:1: a zero byte' ])
{
	my $file = save("$dir/password", $case->[0]);
	like(login($node, KVD_PASSWORD_FILE => $file), qr/\A2 .*$case->[1]/, "a login: $case->[1]");
	like(said($node->kvctl('-D', $node->dir, qw(user add app --password-file), $file)), qr/\A2 .*$case->[1]/,
		'... and a new password');
}
like(said($node->kvctl({ stdin => "put a 1\nput b J\xfcrgen\nput c 1\n" })), qr/\A2 .*:2: .*not UTF-8/s, 'a script');
is($node->kvctl(qw(count))->{out}, "2\n", '... stops at that line');
$node->stop;

my $bare = Kvd::Test->new('bare')->init;
my @kvd = (kvd_bin('kvd'), '-D', $bare->dir);
save($bare->dir . '/kvd.conf', "\n# J\xfcrgen\n");
like(run_command(@kvd, '--config')->{err}, qr/kvd\.conf:2: a byte is not UTF-8 text; save the file as UTF-8/,
	'kvd.conf');
save($bare->dir . '/kvd.conf', "peer_secret_file = '$dir/secret'\n");
for my $case ([ "$SECRET\n\xfc\n", 'secret:2: a byte is not UTF-8' ], [ "$SECRET\xc2\xa0\n", 'line 1: .*no-break' ]) {
	save("$dir/secret", $case->[0]);
	like(run_command(@kvd, '-p', keep_port())->{err}, qr/$case->[1]/, "a secret: $case->[1]");
}
like(run_command(kvd_bin('kvd-redis-server'), save("$dir/redis.conf", "port x\n# J\xfcrgen\n"))->{err},
	qr/redis\.conf:2: a byte is not UTF-8/, 'redis.conf');

say_why('The server has stored kvd.auto.conf itself, and a value there may have any bytes.');
save($bare->dir . '/kvd.conf', '');
save($bare->dir . '/kvd.auto.conf', "log_file = 'J\xfcrgen.log'\n");
like(said(run_command(@kvd, '--config')), qr/\A0 .*rgen\.log/s, 'it opens');
done_testing;
