#!/usr/bin/perl
#
# small_machine.t - kvd-redis-server with maxclients, little memory and few open files.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Redis;
use Kvd::Test;

# The suites choose these, and users do not.
delete @ENV{ 'KVD_TEST_POOL_BACKENDS', grep {/\AKVD_(?!TEST_|WAL_SEGMENT|BIN|PATIENCE)/} keys %ENV };

sub settings
{
	my ($mb, @args) = @_;
	local $ENV{KVD_TEST_MEMORY} = $mb << 20;
	my $s = Kvd::Launcher->new($LAUNCHER)->start(@args);
	my %value = $s->kvctl('config')->{out} =~ /^(max_\w+)\s+(?:= )?(\d+)/mg;
	$s->stop;
	return { %value, log => $s->log };
}

for my $mb (256, 512, 4096) {
	my $without = settings($mb);
	my $with = settings($mb, qw(--maxclients 10000));
	is($with->{max_connections}, 10000, "in $mb MB, maxclients 10000 applies");
	cmp_ok($with->{max_backends}, '>=', $without->{max_backends}, '... and takes no backends away');
}
is(settings(4096, qw(--maxclients 65000))->{max_connections}, 65000, 'maxclients 65000 applies where it fits');
my $lowered = settings(256, qw(--maxclients 65000));
cmp_ok($lowered->{max_connections}, '>=', 10000, '... and the server starts with fewer where it does not');
like($lowered->{log}, qr/takes $lowered->{max_connections} clients \(maxclients\)/, '... and says so');

for my $args ([], [qw(--maxclients 65000)]) {
	my $refusal = do { local $ENV{KVD_TEST_MEMORY} = 192 << 20; Kvd::Launcher->new($LAUNCHER)->refusal(@$args) };
	my ($needed) = $refusal =~ /has 192 MB of memory, and the server needs (\d+) MB/;
	ok($needed && $refusal !~ /kvd\.conf/, "in 192 MB, the refusal says how much is needed (@$args)") or diag $refusal;
	ok(settings($needed, @$args)->{max_connections}, '... and that is enough');
}

for my $program (Kvd::Redis::redis_program('redis7') // (), $LAUNCHER) {
	local $ENV{KVD_TEST_MEMORY} = 256 << 20;
	my $s = Kvd::Launcher->new('sh');
	my @command = Kvd::Launcher::command({ %$s, program => $program }, qw(--maxclients 10000));
	$s->{pid} = start_command({ out => $s->{log}, err => $s->{log} },
		'sh', '-c', 'ulimit -n 1024 && exec "$@"', 'sh', @command);
	poll_until(sub { -e $s->{log} && $s->log =~ /ready to accept/i }, 120, 'the start');
	my @clients = grep { (eval { $_->call('PING') } // '') eq 'PONG' } map { $s->client } 1 .. 992;
	is(scalar @clients, 992, ($program =~ s{.*/}{}r) . ' serves 992 clients with 1,024 open files');
	@clients = ();
	$s->stop;
}
done_testing;
