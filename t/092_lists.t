#!/usr/bin/perl
#
# 092_lists.t - the lists of commands that long suites use cover the server's tables.
#
# Why so: a new command, path or argument needs a row there. `make precommit` says so in a second.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib $FindBin::Bin;
use Kvd::Crossing::Protocols;
use Kvd::Proto qw(%CMD %NODE_CMD);
use Kvd::Redis;
use Kvd::Test;

my $node = Kvd::Test->new('main')->init->start;
ok(eval { Kvd::Crossing::RedisSyntax::read_commands(Kvd::Redis->new($node->port)) },
	'the crossing test can draw each command of Redis') or diag $@;
ok(eval { "Kvd::Crossing::$_"->new }, "... and each of its module $_") or diag $@ for qw(Binary Http Etcd);
is_deeply({ %CMD, %NODE_CMD }, Kvd::Crossing::Binary->new->{numbers}, 'Kvd::Proto has the commands of proto.h');

my $lines = slurp("$FindBin::Bin/data/empty_key.txt");
my @commands = map { ($_, @{ $_->[9] }) } @{ Kvd::Redis->new($node->port)->call('COMMAND') };
my @with_keys = grep { @{ $_->[8] } && "@{ $_->[6] }" !~ /pubsub/ && $_->[0] !~ /\Akvd\|(?:revert|try)\z/ } @commands;
is_deeply([ grep { $lines !~ /^\Q$_\E /mi } map { $_->[0] =~ tr/|/ /r } @with_keys ], [],
	'data/empty_key.txt has each command of Redis that takes keys');
is($node->stop, 0, 'the node stops');
done_testing;
