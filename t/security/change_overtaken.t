#!/usr/bin/perl
#
# change_overtaken.t - a change of a user succeeds if a shard has it already.
#
# Why so: kvctl changes one shard after the other, and each shard also copies the home's users by itself. If the copy
# comes first, the shard refuses the change. Here the test makes the change on the second shard first.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Proto qw(:all);
use Kvd::Shards;
use Kvd::Test;
use Kvd::Crossing::Setup;

use constant { CHANGE => 3, DELETE => 4 };

$ENV{HOME} = test_dir(); # kvctl must not find a ~/.kvpass
my $site = Kvd::Crossing::Setup::ordered(Kvd::Crossing::Setup::common_settings());
my $second = $site->leader('s2');
my $mapper = Kvd::Shards::hold($second, 'mapper'); # It would copy the users.

sub on_second
{
	my ($action, @texts) = @_;
	return $site->admin($second)->call($CMD{USER}, pack 'Cx3V(v/a*)*', $action, 0, @texts)->{status};
}

sub error_of { my (@arguments) = @_; return eval { $site->kvctl('user', @arguments); 1 } ? '' : $@ }

is(error_of(qw(add ann a:=rw b:=rw --no-password)), '', 'a user on both shards');
is(on_second(CHANGE, 'ann', 'revoke=a:'), 'OK', 'the second shard has lost a grant');
is(error_of(qw(revoke ann a:)), '', '... and revoking it succeeds');
is(on_second(CHANGE, 'ann', 'revoke=b:', 'grant=c:=r'), 'OK', 'the second shard differs in another way');
like(error_of(qw(revoke ann b:)), qr/no grant/, '... which is reported');
is(on_second(DELETE, 'ann'), 'OK', 'the second shard has lost the user');
is(error_of(qw(del ann)), '', '... and deleting the user succeeds');
kill 'CONT', $mapper;
is($_->stop, 0, $_->name . ' stops') for $site->nodes;
done_testing;
