#!/usr/bin/perl
#
# import_follow.t - kvctl import --follow assumes nothing that Redis has not said, and nothing about kvd's own keys.
#
# Why so: the commands of a replication link depend on state that came before them. That is the selected database, the
# replication id, and the absence of all keys that the snapshot lacks.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use IO::Socket::INET;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Rdb;
use Kvd::Redis;

delete $ENV{REDISCLI_AUTH};
my ($master_port) = start_source();
plan skip_all => 'redis-server is not installed' if !$master_port;
my ($port) = start_source(qw(--replicaof 127.0.0.1), $master_port);
my $node = Kvd::Test->new('main')->init->start;
my ($master, $replica, $kvd) = map { Kvd::Redis->new($_) } $master_port, $port, $node->port;

{
	my ($lazy_port) = start_source(qw(--enable-debug-command yes));
	my $lazy = Kvd::Redis->new($lazy_port);
	must($lazy, [qw(DEBUG SET-ACTIVE-EXPIRE 0)], [qw(SET k old PX 1)], [qw(DEBUG SLEEP 0.01)]);
	must($kvd, [qw(SET k live)]);
	like($node->kvctl('import', "redis://127.0.0.1:$lazy_port", '--follow')->{err}, qr/key "k".*could delete 1 live/s,
		'an expired copy of a live key stops the import');
	is($kvd->call(qw(GETDEL k)), 'live', '... and the key stays');

	SKIP: {
		my @fields = ('FIELDS', 3000, 1 .. 3000);
		must($lazy, [qw(DEL k)], [ qw(HSET k), map { ($_, 1) } 1 .. 3000 ]);
		skip 'this redis-server has no TTLs of fields', 2 if !ref $lazy->call(qw(HPEXPIRE k 1), @fields);
		must($lazy, [qw(DEBUG SLEEP 0.01)]);
		must($kvd, [qw(SET k live)]);
		like($node->kvctl('import', "redis://127.0.0.1:$lazy_port", '--follow')->{err}, qr/could delete 1 live/,
			'so does a hash of several pieces whose fields have all expired');
		is($kvd->call(qw(GETDEL k)), 'live', '... and the key stays');
	}
}

# Writes to Redis, and waits until kvd has that in some database.
my $marks = 0;

sub copied
{
	my ($redis, @commands) = @_;
	my $mark = 'mark:' . ++$marks;
	must($redis, @commands, [ 'SET', $mark, 1 ]);
	return poll_until(sub { grep { (must($kvd, [ 'SELECT', $_ ], [ 'EXISTS', $mark ]))[1] } 0, 3 }, 30, $mark);
}

poll_until(sub { $replica->call(qw(INFO replication)) =~ /master_link_status:up/ }, 60, 'the replica');
must($master, [qw(SET a zero)], [qw(SELECT 3)], [qw(SET a three)], [qw(WAIT 1 0)]);
must($kvd, [qw(SELECT 3)], [qw(SET n 100)], [qw(RPUSH list stale)], [qw(HSET hash old 1)], [qw(EXPIRE hash 5000)]);
my $said = test_dir() . '/follow';
my $pid = start_command({ out => $said, err => $said }, kvd_bin('kvctl'), '-p', $node->port, 'import',
	"redis://127.0.0.1:$port", qw(--follow --skip-unsupported));
poll_until(sub { -e $said && slurp($said) =~ /lag 0$/m }, 60, sub { 'lag 0: ' . slurp($said) });

copied($master, [qw(SET a new)]);
is_deeply([ (must($kvd, map { ([ 'SELECT', $_ ], [qw(GET a)]) } 0, 3))[ 1, 3 ] ], [qw(zero new)],
	"a replica's commands go to the database that its master has selected");
copied($master, [qw(SELECT 0)], [qw(INCR a:n)], [qw(SELECT 3)], [qw(INCR n)], [qw(RPUSH list x)], [qw(HSET hash f 1)],
	[qw(DEL n)], [qw(INCR n)], [qw(INCR n)]);
same_contents($node->port, $master_port, "Redis' new keys replace those of kvd", databases => [ 0, 3 ]);

copied($master, [qw(SETBIT bits 200000000 1)]);
poll_until(sub { slurp($said) =~ /key "bits": .*is left out/ }, 30, 'the warning');
copied($master, [qw(SET bits small)]);
like(slurp($said), qr/key "bits": .*no longer left out/, 'a warning is withdrawn when Redis replaces the key');

must($replica, [qw(REPLICAOF NO ONE)]);
copied($replica, [qw(INCR failovers)]); # the import has connected again, which Redis refuses during a script

# Only the import asks for INFO while the script runs.
my $script = Kvd::Redis->new($port);
must($replica, [qw(CONFIG SET lua-time-limit 1)]);
poll_until(sub {
	$script->call('EVAL', 'local from = redis.call("TIME")[1] while redis.call("TIME")[1] - from < 2 do end', 0);
	return $replica->call(qw(INFO commandstats)) =~ /cmdstat_info:.*rejected_calls=[1-9]/;
}, 60, 'a BUSY for the import');
copied($replica, [qw(INCR failovers)]);
must($replica, [qw(CLIENT KILL TYPE replica)]);
copied($replica, [qw(INCR failovers)]);
kill 'TERM', $pid;
is(Kvd::Test::wait_for($pid, 60), 0, 'the import survives a failover, a long script and a lost connection')
	or diag slurp($said);
same_contents($node->port, $port, '... and has all keys', databases => [ 0, 3 ]);

# A Redis without PSYNC, in which a long script begins after the last SCAN of database 0.
my %answer = (PING => '+PONG', SCAN => "*2\r\n\$1\r\n0\r\n*0", SELECT => '-BUSY Redis is busy running a script');
my $listener = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 1) or die "listen: $!";
$pid = start_command({ out => $said, err => $said }, kvd_bin('kvctl'), '-p', $node->port, 'import',
	'redis://127.0.0.1:' . $listener->sockport, '--scan');
my $asker = $listener->accept;
while (my ($words) = (<$asker> // '') =~ /\A\*(\d+)/) {
	my (undef, $name) = map { scalar(<$asker>) =~ s/\r\n//r } 1 .. 2 * $words;
	print $asker $answer{$name} // '-ERR unknown command', "\r\n";
}
isnt(Kvd::Test::wait_for($pid, 60), 0, 'BUSY for SELECT is not taken for the last database');
like(slurp($said), qr/answers: BUSY/, '... but reported');
$node->stop;
done_testing;
