#!/usr/bin/perl
#
# fixtures.t - what programs that start a redis-server themselves expect of its log and of CONFIG SET.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;

my $s = Kvd::Launcher->new($LAUNCHER)
	->start(qw(--requirepass x --maxmemory 20mb --maxmemory-policy allkeys-lru --stop-writes-on-bgsave-error yes));
unlike($s->log =~ s/\Q$s->{dir}//gr, qr/error|denied|can't/i,
	"the log has no word that npm's redis-server takes for a failure");

my $c = $s->client;
$c->call(qw(AUTH x));
is($c->call(qw(CONFIG SET), @$_), 'OK', "CONFIG SET @$_")
	for [qw(appendonly no)], [qw(appendfsync everysec)], [ 'save', '900 1' ], [qw(maxmemory 20mb)];
is($c->call(qw(CONFIG GET appendfsync))->[1], 'everysec', 'appendfsync is as it was set');
like($c->call(qw(CONFIG SET), @$_), qr/change the directive, and restart/, "the refusal of @$_ says what to do")
	for [qw(bind 127.0.0.2)], [qw(dbfilename other.rdb)], [qw(dir /)];
is($s->restart->ask([ qw(CONFIG SET requirepass), '' ]), "+OK\r\n", 'without a password, none may be asked for');
like($s->ask('MULTI', 'GET k', [ qw(CONFIG SET requirepass), '' ], 'EXEC'), qr/\+OK\r\n\z/, '... also in MULTI');
$s->stop;
done_testing;
