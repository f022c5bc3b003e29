#!/usr/bin/perl
#
# stop_in_a_dump.t - a stop cancels a dump that waits for the server's answer.
#
# Why so: a server that has stopped gives no answer either, but that window is short. So the server is paused,
# while the launcher is paused, too, and cannot begin its dump early.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Redis;
use Kvd::Test;

# Far less than the two minutes for which the dump would wait.
use constant CANCELLED_S => 30;

my $s = Kvd::Launcher->new($LAUNCHER)->start('--save', '1 1');
my ($postmaster) = slurp("$s->{dir}/kvd-data/postmaster.pid") =~ /\A(\d+)/;
my $folder = "$s->{dir}/kvd-data.saving";
kill 'STOP', $s->{pid};
is($s->client->call(qw(SET k v)), 'OK', 'a write makes a dump due');
kill 'STOP', $postmaster;
poll_until(sub { slurp("/proc/$postmaster/stat") =~ /\) T / }, 120);
my $all = Kvd::Test::processes();
my @children = grep { $all->{$_}[0] == $postmaster } keys %$all;
kill 'STOP', @children;
kill 'CONT', $s->{pid};
ok(eval { poll_until(sub { -d $folder }, 120) }, 'a dump begins');
kill 'TERM', $s->{pid};
ok(eval { poll_until(sub { !-d $folder }, CANCELLED_S) }, 'the stop cancels it');
kill 'CONT', @children, $postmaster;
is($s->exit_code, 0, 'the server exits in order');
is($s->start->client->call(qw(GET k)), 'v', 'the write is kept');
$s->stop;
done_testing;
