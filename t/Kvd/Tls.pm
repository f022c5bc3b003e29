package Kvd::Tls;

=head1 NAME

Kvd::Tls - certificates for tests, made by the program openssl

=head1 SYNOPSIS

  use Kvd::Tls;
  plan skip_all => $why if defined(my $why = tls_missing());
  my $ca = Kvd::Tls->new('ca');                  # test_dir()/ca.pem, ca.key
  $ca->issue('n1', names => 'DNS:localhost');    # test_dir()/n1.pem, n1.key

=head1 DESCRIPTION

C<tls_missing()> tells why a suite has to be skipped: kvd was built without OpenSSL, or there is no program C<openssl>.

C<new(NAME)> makes a CA that is valid for 60 C<days>.
C<issue(NAME, %o)> makes a certificate with key; its default names are localhost and 127.0.0.1.
C<cn> is its common name, if that is not NAME, C<for> what it may be used for, C<from> and C<to> when, in seconds from
now. With C<names =E<gt> ''> it has no subjectAltName. C<issuing_ca(NAME, %o)> makes a CA below this one, and
returns it. C<file(NAME)> gives C<test_dir()/NAME>.

C<tunnel(PORT, CA)> is a port where clients that know no TLS are passed on through it. With C<TEST_TLS=1> in the
environment each node of C<Kvd::Test> has a certificate, and its C<port> is such a tunnel: any suite then runs through
TLS.

=cut

use strict;
use warnings;
use Exporter 'import';
use File::Basename qw(dirname);
use POSIX qw(strftime);
use Kvd::Test;

our @EXPORT = qw(tls_missing tls_settings tunnel);

sub tls_missing
{
	return 'no program openssl here' if !grep { -x "$_/openssl" } split /:/, $ENV{PATH};
	my $r = run_command(kvd_bin('kvd'), '-D', test_dir() . '/none', '-c', 'tls=on', '-c', "tls_cert_file=$0",
		'-c', "tls_key_file=$0");
	return $r->{out} . $r->{err} =~ /built without TLS/ ? 'kvd was built without OpenSSL' : undef;
}

sub file { return test_dir() . "/$_[-1]" }

sub openssl
{
	my (@args) = @_;
	my $r = run_command('openssl', @args);
	die "openssl @args: $r->{err}" if $r->{code} != 0;
	return $r->{out};
}

my $CA_USAGE = 'keyUsage=critical,keyCertSign,cRLSign';
my @KEY = ('-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes');

sub new
{
	my ($class, $name, %o) = @_;
	openssl('req', '-x509', @KEY, '-keyout', file("$name.key"), '-out', file("$name.pem"), '-days', $o{days} // 60,
		'-subj', "/CN=$name", '-addext', $CA_USAGE);
	return prepare_signing($class, $name);
}

sub issuing_ca
{
	my ($self, $name, %o) = @_;
	$self->issue($name, names => '', extensions => "basicConstraints=critical,CA:TRUE\n$CA_USAGE\n", %o);
	return prepare_signing(ref $self, $name);
}

sub prepare_signing
{
	my ($class, $name) = @_;
	spew(file("$name.index"), '');
	spew(file("$name.index.attr"), "unique_subject = no\n");
	spew(file("$name.cnf"), <<"END");
[ca]
default_ca = here
[here]
database = @{[ file("$name.index") ]}
new_certs_dir = @{[ test_dir() ]}
certificate = @{[ file("$name.pem") ]}
private_key = @{[ file("$name.key") ]}
rand_serial = yes
default_md = sha256
policy = any
[any]
commonName = supplied
END
	return bless { name => $name }, $class;
}

sub pem { return file("$_[0]{name}.pem") }

sub issue
{
	my ($self, $name, %o) = @_;
	my ($from, $to) = map { strftime('%Y%m%d%H%M%SZ', gmtime(time + $_)) } $o{from} // -3600, $o{to} // 30 * 86400;
	openssl('req', @KEY, '-keyout', file("$name.key"), '-out', file("$name.csr"), '-subj',
		'/CN=' . ($o{cn} // $name));
	my $names = $o{names} // 'DNS:localhost,IP:127.0.0.1';
	spew(file("$name.ext"), "authorityKeyIdentifier=keyid\n" . ($names ne '' ? "subjectAltName=$names\n" : '')
		. ($o{for} ? "extendedKeyUsage=$o{for}\n" : '') . ($o{extensions} // ''));
	openssl('ca', '-batch', '-notext', '-config', file("$self->{name}.cnf"), '-in', file("$name.csr"), '-out',
		file("$name.pem"), '-startdate', $from, '-enddate', $to, '-extfile', file("$name.ext"));
	return $self;
}

# What a server needs to show this certificate.
sub tls_settings
{
	my ($name, $tls) = @_;
	return (tls => $tls // 'on', tls_cert_file => file("$name.pem"), tls_key_file => file("$name.key"));
}

sub tunnel
{
	my ($port, $ca, @under) = @_;
	my $said = file("tunnel.$port");
	unlink $said;
	my $program = ($ENV{KVD_BUILD} || dirname(kvd_bin('kvd')) . '/..') . '/test/kvtunnel';
	Kvd::Test::start_command({ out => $said, err => file('tunnel.log') }, @under, $program, $port, file("$ca.pem"));
	return poll_until(sub { -e $said && slurp($said) =~ /\A(\d+)\n/ ? $1 : 0 }, 30, 'the tunnel');
}

my $house; # the CA of TEST_TLS

sub house_settings
{
	$house //= Kvd::Tls->new('house')->issue('node');
	return tls_settings('node');
}

sub house_tunnel { return tunnel($_[0], 'house') }

1;
