package Kvd::Crossing::Identities;

# Who sends the requests, and what each may do according to doc/users.md.
#
#   user, options   the user, and the arguments of "kvctl user add"
#   reads, writes   the prefix of the keys that the identity may read or write
#   may             its other rights
#   prepare         runs before the client connects
#   meanwhile       runs after the client has logged in. The rights above are those that are left afterwards

use strict;
use warnings;
use Kvd::Crossing::Data;

my $grant = OWN . '=rw';

our @ALL = (
	{ name => 'none', weight => 3 },
	{ name => 'prefix', weight => 8, user => 'app', options => [$grant], reads => OWN, writes => OWN },
	{ name => 'prefix and scripts', weight => 4, user => 'coder', options => [ $grant, '--script' ], reads => OWN,
		writes => OWN, may => { script => 1 } },
	{ name => 'read-only', weight => 2, user => 'reader', options => [ OWN . '=r' ], reads => OWN },
	{ name => 'monitor', weight => 1, user => 'watcher', options => ['--monitor'], may => { monitor => 1 } },
	{ name => 'backup', weight => 1, user => 'copier', options => ['--backup'], may => { backup => 1 } },
	{ name => 'administrator', weight => 8, user => 'boss', reads => '', writes => '',
		may => { monitor => 1, backup => 1, script => 1, admin => 1 } },
	{ name => 'revoked meanwhile', weight => 1, user => 'former', options => [],
		prepare => sub { $_[0]->kvctl('user', 'grant', 'former', $grant) },
		meanwhile => sub { $_[0]->kvctl('user', 'revoke', 'former', OWN) } },
	{ name => 'deleted and made again', weight => 1, user => 'sam', options => ['--admin'], password_ends => 1,
		meanwhile => sub { $_[0]->kvctl('user', 'del', 'sam'); $_[0]->add_user('sam', '--admin') } },
);

# Drawn requests log in as this user, who has no rights. So no request can add to the rights of an identity.
use constant GUEST => 'guest';

sub named
{
	my ($name) = @_;
	return (grep { $_->{name} eq $name } @ALL)[0];
}

sub add_users
{
	my ($site) = @_;
	$site->add_user($_->{user}, @{ $_->{options} }) for grep { $_->{options} } @ALL;
	$site->add_user(GUEST);
	return;
}

# $right is "reads" or "writes".
sub covers
{
	my ($identity, $right, $key) = @_;
	return defined $identity->{$right} && index($key, $identity->{$right}) == 0;
}

1;
