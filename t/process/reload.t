#!/usr/bin/perl
#
# reload.t - a changed setting counts for every request that is sent after the answer to the change.
#
# Why so: scripts change a setting and rely on it in their next line, which another process serves. The postmaster's
# signal may reach that process much later on a busy machine. Here the postmaster is stopped, so the signal never comes.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;

my $node = Kvd::Test->new('main')->init->start;
my ($admin, $connected) = map { $node->client } 1, 2;

sub put_101_bytes { return $_[0]->put('k', 'x' x 101)->{status} }

poll_until(sub { $node->children->{spare} }, 60, 'a backend that waits');
$node->signal('STOP');
is($admin->config(set => 'max_value_size=100B')->{status}, 'OK', 'a limit is lowered');
is(put_101_bytes($connected), 'VALUE_TOO_LARGE', '... for a client that is connected');
is(put_101_bytes($node->client), 'VALUE_TOO_LARGE', '... and for a new one');
$node->signal('CONT');
poll_until(sub { $node->log =~ /settings reloaded/ }, 60, 'the postmaster to reload');

# These clients are more than the processes that wait, so some of them get a new process.
my %old = map { $_ => 1 } map {@$_} values %{ $node->children };
$node->append_conf(l0_trigger => 7);
my @new = grep { !$old{ $node->backend_of($_) } } my @clients = map { $node->client } 1 .. 12;
is($new[-1]->config(list => 'l0_trigger')->{rows}[0][1], 4, 'a new process does not read the files by itself');
is($node->stop, 0, 'stop');

done_testing;
