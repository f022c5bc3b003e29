#!/usr/bin/perl
#
# certificates.t - certificates as companies and other programs make them: chains, issuing CAs, other file formats.
#
# Why so: a certificate that kvd takes in silence and every client refuses costs hours. So each wrong file has to get a
# message that names the fault, and the manual's recipe has to satisfy the strictest clients. Real openssl, curl and
# Python are the clients.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Preload;
use Kvd::Tls;

my $missing = tls_missing();
plan skip_all => $missing if defined $missing;

use constant DAY => 86400;
my $dir = test_dir();
sub has { return run_command('sh', '-c', "command -v $_[0]")->{code} == 0 }
sub openssl { return Kvd::Tls::openssl(map { s/\A\@/$dir\//r } @_) }

# A new file with the contents of the others, which only its owner may read.
sub join_files
{
	my ($name, @parts) = @_;
	spew("$dir/$name", join '', map { slurp("$dir/$_") } @parts);
	chmod 0600, "$dir/$name";
	return;
}

my $node = Kvd::Test->new('main')->init;
sub arguments
{
	my (%settings) = @_;
	return [ map { ('-c', "$_=" . ($settings{$_} =~ s/\A\@/$dir\//r)) } sort keys %settings ];
}

# Restarts the node with these files, and returns what it logged at the start.
sub serve
{
	my ($cert, $key, %more) = @_;
	$node->stop;
	my $from = $node->log_size;
	$more{tls_key_file} = "\@$key" if defined $key;
	$node->start(args => arguments(tls => 'on', tls_cert_file => "\@$cert", %more));
	return $node->log($from);
}

sub kvctl
{
	my ($options, @command) = @_;
	my $uri = 'kvs://localhost:' . $node->port . '/?' . ($options =~ s/\@/$dir\//gr);
	return run_command(kvd_bin('kvctl'), '-u', $uri, @command);
}
sub days_left { return int(($node->client->stats('tls.expires_s')->{'tls.expires_s'} - time) / DAY + 0.5) }
sub logged { my ($like) = @_; return poll_until(sub { $node->log =~ $like }, 30, sub { "$like in\n" . $node->log }) }

say_why('the recipe of setup.md, as it is written there');
{
	my ($recipe) = slurp("$FindBin::Bin/../../doc/setup.md") =~ /^(    openssl req -x509 .*?-out n1\.pem\n)/ms;
	my $commands = join '', grep {/\A    /} split /^/, $recipe =~ s/n1\.example\.org/localhost/gr;
	my $r = run_command('sh', '-ec', "cd '$dir'\n$commands");
	is($r->{code}, 0, 'the recipe runs') or diag $r->{err};
	$r = run_command('openssl', 'verify', '-x509_strict', '-CAfile', "$dir/ca.pem", "$dir/n1.pem");
	is($r->{code}, 0, 'its certificates pass the strict check') or diag $r->{out}, $r->{err};
	unlike(serve('n1.pem', 'n1.key'), qr/WARNING/, 'the server takes them without a warning');
	SKIP: {
		skip 'python3 is not installed', 1 if !has('python3');
		$r = run_command('python3', '-c', <<'END', "$dir/ca.pem", $node->port);
import http.client, ssl, sys
context = ssl.create_default_context(cafile=sys.argv[1])
context.verify_flags |= ssl.VERIFY_X509_STRICT
c = http.client.HTTPSConnection('localhost', int(sys.argv[2]), context=context)
c.request('GET', '/livez')
print(c.getresponse().status)
END
		is($r->{out}, "200\n", 'Python connects with the checks of version 3.13') or diag $r->{err};
	}
}

say_why('an issuing CA is trusted by itself, and vouches only for what it has signed');
my $root = Kvd::Tls->new('root');
my $issuing = $root->issuing_ca('issuing', to => 40 * DAY)->issue('leaf')->issue('shop', names => '');
$root->issuing_ca('sibling')->issue('impostor', cn => 'shop', names => '');
join_files('chain.pem', qw(leaf.pem issuing.pem));
join_files("$_-all.pem", "$_.pem", $_ eq 'shop' ? 'issuing.pem' : 'sibling.pem', "$_.key") for qw(shop impostor);
unlike(serve('chain.pem', 'leaf.key', tls_ca_file => '@issuing.pem'), qr/WARNING/, 'a good chain gives no warning');
is(kvctl("sslrootcert=\@$_.pem", 'ping')->{code}, 0, "sslrootcert may be the $_ CA") for qw(root issuing);
like(kvctl('sslrootcert=@sibling.pem', 'ping')->{err}, qr/signed by a CA that is not/, '... but not its sibling');
SKIP: {
	skip 'LD_PRELOAD is used as on Linux', 2 if $^O ne 'linux';
	my @kvctl = (preload('all_names_local'), kvd_bin('kvctl'), '-u');
	my $rest = ':' . $node->port . "/?sslrootcert=$dir/root.pem";
	is(run_command(@kvctl, "kvs://localhost.$rest", 'ping')->{code}, 0, 'a dot at the end of a name is the same host');
	like(run_command(@kvctl, "kvs://other.test.$rest", 'ping')->{err}, qr/another host/, '... but another name is not');
}
is($node->kvctl(qw(user add shop shop:=rw --certificate --no-password))->{code}, 0, 'a user with a certificate');
my $shop = 'sslrootcert=@root.pem&sslcert=@shop-all.pem';
is(kvctl($shop, qw(put shop:1 v))->{code}, 0, 'the user logs in, with the key in the file of the certificate');
like(kvctl($shop, qw(put other v))->{err}, qr/shop/, '... and has only the rights of that user');
like(kvctl('sslrootcert=@root.pem&sslcert=@shop.pem', 'ping')->{err}, qr/without its key: name both files/,
	'a file without the key is named');
isnt(kvctl('sslrootcert=@root.pem&sslcert=@impostor-all.pem', qw(get shop:1))->{code}, 0,
	'another CA below the same root cannot name users');

say_why('each reason for a failed handshake is logged, but not each time');
ok(logged(qr/handshake with 127\.0\.0\.1:\d+ failed: .*signed by a CA .*: CN = root/), 'the log names the CA');
run_command('openssl', 's_client', '-tls1_2', '-connect', '127.0.0.1:' . $node->port) for 1 .. 5;
ok(logged(qr/older version of TLS than tls_min_version allows/), 'the log names tls_min_version');
ok(logged(qr/client does not trust the CA of tls_cert_file/), 'the log says that a client has refused the server');
SKIP: {
	skip 'curl is not installed', 1 if !has('curl');
	is(run_command('curl', qw(-sS --noproxy * --cacert), "$dir/issuing.pem", '--cert', "$dir/shop-all.pem",
		'https://localhost:' . $node->port . '/v1/kv/shop:1')->{out}, 'v', 'curl takes the same files');
}
$node->stop;
is(scalar(() = $node->log =~ /tls_min_version allows/g), 1, 'five equal failures are one line');

say_why('a path ends with its first certificate that ends');
$root->issuing_ca('soon', to => 5 * DAY + 3600)->issue('below-soon');
$root->issuing_ca('ended', from => -2 * DAY, to => -DAY)->issue('below-ended');
$root->issuing_ca('renewed', cn => 'soon', to => 40 * DAY);
join_files("$_-chain.pem", "below-$_.pem", "$_.pem") for qw(soon ended);
join_files('both.pem', qw(soon.pem renewed.pem));
like(serve('soon-chain.pem', 'below-soon.key'), qr/WARNING.*CN = soon in ".*soon-chain\.pem" expires in 5 days/,
	'an intermediate that ends soon');
is(days_left(), 5, '... is what the metric shows');
like(serve('ended-chain.pem', 'below-ended.key'), qr/WARNING.*CN = ended in .* has expired/, 'one that has ended');
is(run_command(kvd_bin('kvd'), '--make-secret', "$dir/secret")->{code}, 0, 'a secret for peer_ca_file');
my %nodes = (peer_secret_file => '@secret');
for my $setting (qw(tls_ca_file peer_ca_file)) {
	like(serve('chain.pem', 'leaf.key', %nodes, $setting => '@soon.pem'),
		qr/WARNING.*CN = soon in .* expires in 5 days/,
		"a CA in $setting");
	is(days_left(), 5, '... is what the metric shows');
}
unlike(serve('chain.pem', 'leaf.key', tls_ca_file => '@both.pem'), qr/WARNING/, 'a renewed CA counts by its later end');
is(days_left(), 30, '... also in the metric');

say_why('certificates that every client will refuse');
$root->issue('early', from => DAY)->issue('client', for => 'clientAuth')->issue('server', for => 'serverAuth')
	->issue('bare', cn => 'localhost', names => '');
like(serve('early.pem', 'early.key'), qr/WARNING.*tls_cert_file becomes valid only in/, 'one that has not begun');
like(serve('client.pem', 'client.key'), qr/WARNING.*is not for servers/, 'one for clients only');
unlike(serve('server.pem', 'server.key'), qr/WARNING/, 'one for servers only is right for clients');
like(serve('server.pem', 'server.key', %nodes, peer_ca_file => '@root.pem'), qr/WARNING.*is not for clients/,
	'... but not for other nodes');
like(serve('bare.pem', 'bare.key'), qr/WARNING.*needs a subjectAltName/, 'one without a host name');
like(kvctl('sslrootcert=@root.pem', 'ping')->{err}, qr/has no subjectAltName/, '... whose common name does not count');
join_files('all.pem', qw(leaf.key leaf.pem issuing.pem));
serve('all.pem', undef);
is(kvctl('sslrootcert=@root.pem', 'ping')->{code}, 0, "the server's key may be in the file of its certificate, too");
$node->stop;

say_why('a file that cannot be used is described');
openssl(qw(x509 -in @leaf.pem -outform DER -out @cert.der));
openssl(qw(pkey -in @leaf.key -outform DER -out @key.der));
openssl(qw(pkcs12 -export -in @leaf.pem -inkey @leaf.key -passout pass: -out @both.p12));
openssl(qw(pkey -in @leaf.key -aes128 -passout pass:word -out @locked.key));
openssl(qw(genpkey -algorithm RSA -out @rsa.key));
spew("$dir/empty", '');
spew("$dir/trusted.pem", slurp("$dir/leaf.pem") =~ s/CERTIFICATE/TRUSTED CERTIFICATE/gr);
spew("$dir/cut.pem", substr slurp("$dir/leaf.pem"), 0, 200);
for my $case (
	[ 'cert.der', 'leaf.key', qr/cert\.der" .* binary form DER.*openssl x509 -inform DER/ ],
	[ 'leaf.pem', 'key.der', qr/key\.der" .* binary form DER.*openssl pkey -inform DER/ ],
	[ 'both.p12', 'both.p12', qr/it is a PKCS#12 file.*openssl pkcs12/ ],
	[ 'leaf.key', 'leaf.pem', qr/it holds a private key\. Are certificate and key swapped/ ],
	[ 'leaf.pem', 'leaf.pem', qr/holds no key .*: it holds a certificate/ ],
	[ 'leaf.pem', 'trusted.pem', qr/holds no key .*: it holds a certificate/ ],
	[ 'leaf.pem', 'locked.key', qr/the key has a passphrase/ ],
	[ 'leaf.pem', 'rsa.key', qr/rsa\.key" \(RSA\) does not belong to the certificate .* \(EC\)/ ],
	[ 'leaf.csr', 'leaf.key', qr/it is a request for a certificate/ ],
	[ 'empty', 'leaf.key', qr/the file is empty/ ],
	[ 'cut.pem', 'leaf.key', qr/its PEM text is damaged/ ],
	[ 'main', 'leaf.key', qr/it is a folder/ ])
{
	my ($cert, $key, $why) = @$case;
	my $r = $node->start(fails => 1,
		args => arguments(tls => 'on', tls_cert_file => "\@$cert", tls_key_file => "\@$key"));
	like("$r->{code} $r->{out}", qr/\A1 .*$why/s, "$cert with $key");
}
$node->start;
like(kvctl('sslrootcert=@cert.der', 'ping')->{err}, qr/binary form DER/, "a client's files are described, too");

done_testing();
