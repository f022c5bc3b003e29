#!/usr/bin/perl
#
# sentinel.t - kvctl trial, import and export take a sentinel's address, and --follow outlasts a safe failover.
#
# Why so: an old master goes on for a while, and its replica never gets those commands. Whether kvd may continue depends
# on whether one of them was a write. So the replica is cut off first, and the suite chooses what it misses.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Sentinels;
use Kvd::Test;
use Kvd::WayBack;

use constant { NAME => Kvd::Sentinels::NAME, PASSWORD => Kvd::Sentinels::PASSWORD, PATIENCE_S => 120 };

delete @ENV{qw(REDISCLI_AUTH REDIS_SENTINEL_PASSWORD REDIS_SENTINEL_USERNAME)};
my $redis = Kvd::Sentinels->start(sentinels => 2);
my $node = Kvd::Test->new('main')->init->start;
my $kvd = Kvd::Redis->new($node->port);
my $said = test_dir() . '/import.log';

sub write_to_master { return $redis->ask($redis->master, @_) }
sub verdict { my $r = $node->kvctl(@_); return "$r->{code} $r->{err}" }

sub follow
{
	my ($url) = @_;
	$kvd->call('FLUSHALL');
	spew($said, '');
	my $pid = start_command({ out => $said, err => $said }, kvd_bin('kvctl'), '-p', $node->port, 'import',
		$url, '--follow');
	poll_until(sub { slurp($said) =~ /^following/m }, PATIENCE_S, sub { slurp($said) });
	return $pid;
}

# kvctl is the replica without a port.
sub wait_for_import
{
	my $offset = $redis->replication($redis->master)->{master_repl_offset};
	poll_until(sub {
		grep { /port=0,.*offset=(\d+)/ && $1 >= $offset } values %{ $redis->replication($redis->master) };
	}, PATIENCE_S, sub { 'the import to continue: ' . slurp($said) });
	return;
}

sub end_of { my ($pid) = @_; return (Kvd::Test::wait_for($pid, PATIENCE_S) // 'none') . ' ' . slurp($said) }

say_why('Finding the master');
write_to_master([qw(SET n 1)]);
is(verdict('import', $redis->url) . $kvd->call(qw(GET n)), '0 1', 'an import takes a sentinel without a password');
like(run_command(kvd_bin('kvctl'), 'trial', $redis->url, '--snapshot', '--work-dir', test_dir())->{out},
	qr/sentinel_master_name\s+shop.*\b1 key\b/s, 'a trial reads the master, and tells the name that kvd needs');
like(verdict('import', $redis->url =~ s/:[^:]*@/:wrong@/r), qr/the master of shop: .*WRONGPASS/,
	"the URL has the master's login");
like(verdict('import', $redis->url_of($redis->master) . '?master=shop'), qr/\A2 .*is no sentinel/,
	'a name needs a sentinel');
{
	my $other = $redis->start_sentinel('requirepass of-the-sentinel',
		'sentinel monitor cache 127.0.0.1 ' . keep_port() . ' 9',
		'sentinel monitor first 127.0.0.1 ' . $redis->master->{port} . ' 9');
	my $url = $redis->url_of($other);
	like(verdict('import', $url), qr/password of its own.*REDIS_SENTINEL_PASSWORD/, 'a sentinel has another password');
	local $ENV{REDIS_SENTINEL_PASSWORD} = 'of-the-sentinel';
	like(verdict('import', $_), qr/\A2 .*watches (?:cache, first|first, cache): .*\?master=NAME/,
		'the masters are listed') for $url, "$url?master=unknown";
	is(verdict('import', "$url/0?master=first"), '0 ', '... and the URL chooses one');
	$other->stop;
}

say_why('An import through failovers');
my $pid = follow($redis->url);
write_to_master([qw(INCR n)], [qw(SELECT 3)], [qw(INCR n)]);
$redis->cut_replica;
write_to_master([qw(SELECT 5)], [qw(PUBLISH news lost)]);
wait_for_import();
$redis->kill_sentinel->fail_over;
write_to_master([qw(SELECT 3)], [qw(INCR n)]);
wait_for_import();
like(slurp($said), qr/failover has moved the master of shop from .* to 127.0.0.1:${\ $redis->master->{port} }/,
	'it continues if the new master lacks no write, also without the first sentinel');
$redis->wait_replica->fail_over;
write_to_master([qw(INCR n)]);
kill 'INT', $pid;
like(end_of($pid), qr/\A0 /, 'Ctrl-C right after a failover ends it at the new master');
is(join(' ', map { value_of($_) } $kvd->ask([qw(GET n)], [qw(SELECT 3)], [qw(GET n)], [qw(SELECT 0)])), '3 OK 2 OK',
	'... and each write is there once');

$redis->wait_replica;
$pid = follow($redis->url);
$redis->cut_replica;
write_to_master([qw(INCR n)], [qw(PUBLISH news lost)]);
wait_for_import();
$redis->fail_over;
like(end_of($pid), qr/\A4 .*lost writes in the failover.* new master 127.0.0.1:${\ $redis->master->{port} }/s,
	'it stops if kvd has a write that the new master lacks');

$redis->wait_replica;
$pid = follow($redis->url_of($redis->master));
$redis->cut_replica;
write_to_master([qw(INCR n)]);
wait_for_import();
$redis->fail_over;
like(end_of($pid), qr/\A4 .*is a replica of 127.0.0.1:${\ $redis->master->{port} }.*failover.*sentinel/s,
	"with the master's own address, it names the failover and the new master");

$redis->wait_replica;
$pid = follow($redis->url);
my $before = write_to_master([qw(INCR n)]);
wait_for_import();
$redis->wait_replica->master->stop('KILL');
poll_until(sub { slurp($said) =~ /kvctl waits for a master/ }, PATIENCE_S, sub { slurp($said) });
$redis->fail_over;
write_to_master([qw(INCR n)]);
wait_for_import();
kill 'INT', $pid;
is(substr(end_of($pid), 0, 2) . $kvd->call(qw(GET n)), '0 ' . ($before + 1),
	'it waits for the successor of a dead master');
$redis->start_replica;

say_why('An export');
$redis->wait_replica;
$kvd->ask(['FLUSHALL'], [qw(SET back 1)]);
is(verdict('export', $redis->url) . write_to_master([qw(GET back)]), '0 1', 'it writes to the master');
my $way = Kvd::WayBack->new($node, $redis->master, url => $redis->url, password => PASSWORD,
	nudge => sub { $kvd->call(qw(INCR nudges)) })->start('--replace')->wait_round;
$redis->cut_replica;
$kvd->call(qw(INCR back));
$way->wait_round;
$redis->master->stop('KILL');
$way->{redis} = $redis->fail_over->master;
$way->wait_round;
is($way->end('INT'), 0, '--follow continues at the new master') or diag $way->said;
is(write_to_master([qw(GET back)]), 2, '... which gets what the failover has lost');
like($way->said, qr/failover has moved the master of shop/, '... and a warning tells of it');

$node->stop;
done_testing;
