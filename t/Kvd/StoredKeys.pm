package Kvd::StoredKeys;

=head1 NAME

Kvd::StoredKeys - what a reader of a backup knows of a user's password

=head1 DESCRIPTION

C<stored_keys(FOLDER, USER, PASSWORD, [ROUNDS])> finds the user's StoredKey and ServerKey in a folder. The
password only serves to recognise them. C<bare_signature(KEYS, USER)> is the signature that release 0.7 makes from those
keys. C<token_of(USER, SIGNATURE)> puts a signature into a token for etcd's API. C<bytes_below(FOLDER)> joins all files.

C<by_token(NODE, TOKEN)> and C<by_signature(LINK, USER, SIGNATURE)> make a request, and return how that has ended.

=cut

use strict;
use warnings;
use Digest::SHA qw(hmac_sha256 sha256);
use Exporter 'import';
use File::Find qw(find);
use Kvd::Etcd;
use Kvd::GatewayLink;
use Kvd::Test;

our @EXPORT = qw(stored_keys bare_signature token_of bytes_below by_token by_signature);

use constant { HEAD => 'ticket.18446744073709551615.', SALT => 16, ROUNDS => 4096 };

sub bytes_below
{
	my ($folder) = @_;
	my $bytes = '';
	find({ no_chdir => 1, wanted => sub { $bytes .= slurp($_) if -f } }, $folder);
	return $bytes;
}

sub salted_password
{
	my ($password, $salt, $rounds) = @_;
	my $sum = my $last = hmac_sha256($salt . pack('N', 1), $password);
	$sum ^= $last = hmac_sha256($last, $password) for 2 .. $rounds;
	return $sum;
}

# Returns the 64 bytes of both keys, and the salted password. A record has its rounds just before its salt.
sub stored_keys
{
	my ($folder, $user, $password, $count) = (@_, ROUNDS);
	my ($bytes, $rounds) = (bytes_below($folder), pack 'V', $count);
	while ($bytes =~ /\Q$user\E.{0,64}?\Q$rounds\E(?=(.{${\ SALT}}))/gs) {
		my $salted = salted_password($password, $1, $count);
		my $keys = sha256(hmac_sha256('Client Key', $salted)) . hmac_sha256('Server Key', $salted);
		return ($keys, $salted) if index($bytes, $keys) >= 0;
	}
	die "$folder lacks the keys of $user\n";
}

sub bare_signature { my ($keys, $user) = @_; return hmac_sha256(HEAD . "$user.", $keys) }
sub token_of { my ($user, $signature) = @_; return HEAD . "$user." . unpack 'H*', $signature }

# Like etcd, a node sends no WWW-Authenticate with its 401, at which the strict client dies.
sub by_token
{
	my ($node, $token) = @_;
	my $answer = eval { Kvd::Etcd->new($node->port, token => $token)->call('kv/range', { key => 'k' }) };
	return $answer ? $answer->{error} // 'OK' : $@ =~ /answer 401/ ? 'refused' : die $@;
}

sub by_signature
{
	my ($link, $user, $signature) = @_;
	return $link->ask(Kvd::GatewayLink::LOCAL . $signature . $user, [qw(GET k)], id => 1)->{end};
}

1;
