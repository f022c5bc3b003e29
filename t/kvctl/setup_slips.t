#!/usr/bin/perl
#
# setup_slips.t - kvctl setup warns of what cannot work or what strict clients refuse, and the doctor explains a cluster
# that does not form.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Tls;

plan skip_all => tls_missing() if tls_missing();

my $dir = $ENV{HOME} = test_dir();
chdir $dir or die "cannot change into $dir: $!\n";
my ($parent, $n) = ($$, 0);
sub kvctl { my $r = run_command(kvd_bin('kvctl'), map {split} @_); return "$r->{code} $r->{err}$r->{out}" }
END { local $?; kvctl("stop -m immediate -D $_") for $parent && $$ == $parent ? glob "$dir/d[0-9]" : () }
sub new { return kvctl('-q setup new f' . ++$n, @_) }
sub openssl { my $r = run_command('openssl', map {split} @_); return $r->{code} == 0 ? $r->{out} : die $r->{err} }
sub days { return (kvctl("setup install $_[0] --any-host --no-start -D i$n") =~ /valid for (\d+) days/)[0] }
my $SMALL = '-c memory=256MB -c wal_segment_size=4MB -c wal_spare_segments=1';

like(new($_->[0]), qr/\A0 .*warning: .*$_->[1]/, $_->[0])
	for [ 'localhost db2 db3', 'cannot reach n1' ], [ 'db1 --valid 3650d', 825 ],
	[ 'db1 db1:8400 db3', 'same port' ], [ 'db_1', 'underscore' ], [ '0.0.0.0', 'no machine' ],
	[ 'db1 --name *.internal', 'wildcard' ], [ 'db..example', 'each part' ], [ 'db.1', 'a number' ],
	[ 'db1:443', 'below 1024' ], [ '[fe80::1]', 'link-local' ], [ 'db1 -c tls=off', 'need TLS' ],
	[ 'db1 -c listen_addresses=localhost', 'only on loopback' ];
like(new('db1 -p 6379'), qr/\A2 .*would ignore --port/, 'a port is refused');
is(new('db1.example.test. 192.0.2.1 [2001:db8::1] --name kvd.example.test. --valid 823d'), '0 ', 'good names');
unlike(openssl("x509 -noout -text -in f$n/n1.bundle") . slurp("f$n/client/README"), qr/test\./, '... lose a final dot');

new("db1 --valid 90d $SMALL");
spew("f$n/kvd.conf", slurp("f$n/kvd.conf") . "# a blank follows \n");
kvctl("setup renew f$n");
spew('pasted', "\n" . slurp("f$n/n1.bundle") =~ s/\n/  \n/gr);
like(days('pasted'), qr/\A(?:89|90)\z/, 'renew keeps --valid, and a bundle may have blanks after its lines');
spew("f$n/kvd.conf", "\n\n\n\nmemry = 1GB\n");
like(kvctl("setup renew f$n"), qr/\A2 .*kvd\.conf:5:/, "an error has its line in the folder's file");

# An intermediate CA and its root. Each may have another key, further options of openssl x509, or other extensions.
sub chain
{
	my (%o) = @_;
	for my $name (qw(root middle)) {
		my %ext = (basicConstraints => 'critical,CA:TRUE', keyUsage => 'critical,keyCertSign',
			subjectKeyIdentifier => 'hash', $name eq 'middle' ? (authorityKeyIdentifier => 'keyid') : (),
			%{ $o{"${name}_ext"} // {} });
		spew('extensions', join '', map { $ext{$_} ? "$_=$ext{$_}\n" : () } sort keys %ext);
		openssl("req -new -nodes -subj /CN=$name -keyout $name.key -out request -newkey",
			$o{"${name}_key"} // 'ec -pkeyopt ec_paramgen_curve:P-256');
		openssl("x509 -req -in request -extfile extensions -out $name.pem -days 3000",
			$name eq 'root' ? '-signkey root.key' : '-CA root.pem -CAkey root.key -CAcreateserial', $o{$name} // ());
	}
	spew('chain.pem', slurp('middle.pem') . slurp('root.pem'));
	return new("db1 db2 db3 --ca chain.pem --ca-key middle.key $SMALL");
}
is(chain(), '0 ', 'a good chain');
for my $trusted (qw(middle root)) {
	spew('trusted.pem', join '', map { openssl("x509 -in $_.pem", $_ eq $trusted ? '-trustout' : ()) } qw(middle root));
	like(new('db1 --ca trusted.pem --ca-key middle.key'), qr/\A2 .*trusted\.pem has a TRUSTED CERT.*openssl x509/,
		"the $trusted certificate in OpenSSL's own form");
}
like(chain(root => '-days 0'), qr{\A2 .*expired \(/CN=root}, 'an expired root');
like(chain(root => '-days 30'), qr{\A0 .*/CN=root expires in (?:29|30) days}, 'a root that expires soon');
like(days("f$n/n1.bundle"), qr/\A(?:29|30)\z/, "... ends the nodes' certificates");
like(chain(root_ext => { basicConstraints => 'critical,CA:TRUE,pathlen:0' }), qr/\A2 .*path length/, 'a short path');
like(chain(middle_ext => { extendedKeyUsage => 'clientAuth' }), qr/\A2 .*purpose/, 'a CA for clients');
my @strict = openssl('version') =~ /\AOpenSSL [3-9]/ ? (
	[ root_ext => { keyUsage => '' }, 'key usage' ], [ middle_ext => { basicConstraints => 'CA:TRUE' }, 'critical' ],
	[ middle_ext => { authorityKeyIdentifier => 'none' }, 'Key Identifier' ]) : ();
like(chain(@$_[ 0, 1 ]), qr/\A0 .*warning: .*$_->[2].*\n\z/, "one warning: $_->[2]")
	for @strict, [ root_key => 'rsa:1024', 'key is weak' ], [ middle_key => 'ed25519', 'or rare' ],
	[ middle_ext => { nameConstraints => 'critical,permitted;otherName:msUPN;UTF8:@example.test' }, 'constraints' ],
	[ middle_ext => { nameConstraints => 'excluded;DNS:example.test.' }, 'final dot' ],
	[ middle_ext => { extendedKeyUsage => 'msSGC' }, 'serverAuth' ],
	[ middle => '-sha1', 'SHA-1' ], [ root => '-set_serial -5', 'negative' ];
openssl('ec -in root.key -conv_form compressed -out short.key');
openssl('req -x509 -key short.key -subj /CN=short -out short.pem');
like(new('db1 --ca short.pem --ca-key short.key'), qr/\A0 .*compressed point/s, 'a compressed key');

SKIP: {
	skip 'setsid is not installed', 1 if run_command(qw(sh -c), 'command -v setsid')->{code} != 0;
	openssl('pkey -in middle.key -aes128 -passout pass:secret -out locked.key');
	is(run_command({ stdin => "secret\n" }, qw(setsid -w), kvd_bin('kvctl'),
		qw(setup new locked db1 db2 db3 --ca chain.pem --ca-key locked.key))->{code}, 0, 'a passphrase is asked once');
}

say_why('two of three nodes');
my @ports = map { keep_port() } 1 .. 3;
new((map { "127.0.0.1:$_/" . keep_port() } @ports), $SMALL);
like(kvctl("setup install f$n/n$_.bundle -D d$_"), qr/\A0 /, "n$_ is installed") for 1, 2;
my $WAITS = qr/\A3 .*n3 cannot be reached.*refused.*n1 runs, and waits for n3/s;
poll_until(sub { -e 'd1/kvd.waiting' }, 60, 'the words of n1');
like(kvctl('doctor -D d1'), qr/$WAITS\. It says: waiting for .*n3\@/, "the doctor on a node's machine");
local @ENV{qw(KVD_HOST KVD_SSLROOTCERT)} = (join(',', map {"127.0.0.1:$_"} @ports), "f$n/client/ca.pem");
like(kvctl('doctor'), $WAITS, '... and as a client');
unlink "f$n/client/nodes";
like(kvctl('doctor'), qr/\A3 .*on its machine/, '... without the list of nodes');
chdir '/' or die "cannot leave $dir: $!\n";
done_testing;
