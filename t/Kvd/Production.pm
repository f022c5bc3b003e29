package Kvd::Production;

=head1 NAME

Kvd::Production - a cluster that follows the checklist of doc/production.md

=head1 SYNOPSIS

  Kvd::Production->or_skip;
  my $cluster = Kvd::Production->new(election => 600)->start;
  my ($follower) = $cluster->followers;
  Kvd::Redis->new($follower->port)->call(qw(SET k v));        # through TLS, as the user app
  run_command($cluster->under, 'program', $cluster->redis_url($follower->port));

=head1 DESCRIPTION

This is a L<Kvd::Cluster> of three nodes that share a secret, and that require TLS and a login from their first start.
Clients connect from 250 addresses of the loopback, which the nodes take for other machines. The clients of the suites
get there by L<Kvd::Access>. C<or_skip> skips the suite where this set-up cannot run.

The user C<boss> is the administrator. C<app> may read and write all keys, and run scripts. C<start> calls C<add_app>
for it; a suite that starts the nodes by itself does that, too. C<add_user(NAME, @permissions)> adds another user, and
C<rotate_password(NAME)> replaces a password as doc/users.md says. Passwords and tokens are in files, so forked clients
see new ones.

C<under> is the start of a command whose program trusts the CA and uses those addresses. C<admit(PORT)> returns the
settings for a further node of this set-up, such as another shard.

=cut

use strict;
use warnings;
use parent 'Kvd::Cluster';
use Test::More ();
use Kvd::Access;
use Kvd::Preload;
use Kvd::Test;
use Kvd::Tls;

use constant { ADMINISTRATOR => Kvd::Access::ADMINISTRATOR, CENTURY_S => 100 * 365 * 86400 };

my @many_addresses;

sub or_skip
{
	my $why = $^O ne 'linux' ? 'the addresses of clients need Linux' : tls_missing();
	Test::More::plan(skip_all => $why) if defined $why;
	return;
}

sub ca_file { return Kvd::Tls::file('ca.pem') }
sub secret_file { return test_dir() . '/cluster.secret' }

# All clusters of a suite share these files. The certificates outlast each jump of the clocks.
sub make_shared_files
{
	@many_addresses = preload('many_addresses');
	Kvd::Tls->new('ca', days => CENTURY_S / 86400)->issue('node', from => -86400, to => CENTURY_S);
	my $r = run_command(kvd_bin('kvd'), '--make-secret', secret_file());
	die "kvd --make-secret: $r->{err}" if $r->{code} != 0;
	return;
}

sub new
{
	my ($class, %o) = @_;
	make_shared_files() if !@many_addresses;
	my $self = $class->SUPER::new(%o);
	$self->{credentials} = ($self->nodes)[0]->dir;
	$self->store(ADMINISTRATOR, password => "the-first-password\n");
	$self->{settings} = { (map { $self->admit($_->port) } values %{ $self->{node} }), %{ $self->{settings} } };
	return $self;
}

sub admit
{
	my ($self, $port) = @_;
	Kvd::Access::register($port, $self, tunnel($port, 'ca', @many_addresses));
	return (tls_settings('node', 'require'), peer_secret_file => secret_file(), first_auth => 'required',
		first_user => ADMINISTRATOR, first_password_file => $self->file_of(ADMINISTRATOR, 'password'));
}

sub start
{
	my ($self) = @_;
	return $self->SUPER::start->add_app;
}

# --- users ------------------------------------------------------------------------------------------

sub file_of { my ($self, $user, $kind) = @_; return "$self->{credentials}.$user.$kind" }
sub password { my ($self, $user) = @_; return slurp($self->file_of($user, 'password')) =~ s/\n\z//r }
sub token { my ($self, $user) = @_; return slurp($self->file_of($user, 'token')) =~ s/\n\z//r }

sub store
{
	my ($self, $user, $kind, $text) = @_;
	my $path = $self->file_of($user, $kind);
	spew("$path.new", $text);
	chmod 0600, "$path.new" and rename "$path.new", $path or die "cannot write $path: $!\n";
	return;
}

# Runs kvctl until it succeeds, since an election may interrupt it, and returns its output. DONE matches what kvctl says
# if an interrupted attempt has taken effect.
sub administer
{
	my ($self, @words) = @_;
	my $done = ref $words[0] ? shift @words : qr/(?!)/;
	my $r;
	$self->wait_for(sub { ($r = $self->kvctl(@words))->{code} == 0 || $r->{err} =~ $done }, $self->patience,
		sub {"kvctl @words: $r->{err}"});
	return $r->{out};
}

sub add_user
{
	my ($self, $user, @permissions) = @_;
	$self->administer(qr/already/, qw(user add), $user, @permissions);
	$self->store($user, password => $self->administer(qw(user passwd), $user));
	$self->store($user, token => $self->administer(qw(token add), $user));
	$self->wait_settled;
	return $self;
}

sub add_app { my ($self) = @_; return $self->add_user(qw(app =rw --script)) }

sub rotate_password
{
	my ($self, $user) = @_;
	$self->store($user, password => $self->administer(qw(user passwd), $user, '--add'));
	$self->administer(qw(user passwd), $user, '--drop-old');
	return;
}

# --- programs ---------------------------------------------------------------------------------------

sub under { return (@many_addresses, map { "$_=" . ca_file() } qw(SSL_CERT_FILE NODE_EXTRA_CA_CERTS KVD_SSLROOTCERT)) }

sub under_administrator
{
	my ($self) = @_;
	return ($self->under, 'KVD_SSLMODE=verify-full', 'KVD_USER=' . ADMINISTRATOR,
		'KVD_PASSWORD_FILE=' . $self->file_of(ADMINISTRATOR, 'password'));
}

sub redis_url
{
	my ($self, $port) = @_;
	my $password = $self->password('app') =~ s/([^\w-])/sprintf '%%%02X', ord $1/ger;
	return "rediss://app:$password\@127.0.0.1:$port";
}

1;
