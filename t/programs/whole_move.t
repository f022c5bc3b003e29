#!/usr/bin/perl
#
# whole_move.t - a team with a replica, Sentinel and users follows "The whole move" of doc/coming-from-redis.md.
#
# Why so: the commands are read from that page, so it cannot go stale. The programs are started three times, and only
# the port of their sentinel changes. Each knows the number that it has to get next, so a lost or repeated write shows.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Counters;
use Kvd::Gateway;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Sentinels;
use Kvd::Test;
use Kvd::WayBack;

use constant PATIENCE_S => 120;

Kvd::Production->or_skip;
plan skip_all => 'this suite operates nodes of kvd' if $ENV{KVD_ON_REDIS};
plan skip_all => 'kvd was built without Lua' if !has_lua();
plan skip_all => 'the libraries are not installed: make test-deps' if !node_with('ioredis') || !python_with('redis');
delete @ENV{qw(REDISCLI_AUTH REDIS_SENTINEL_PASSWORD)};

my %KEY = (js => 'shop:ioredis', py => 'shop:redis-py');
my $redis = Kvd::Sentinels->start(sentinels => 1,
	arguments => [qw(--user shop on >short ~shop:* &* +@all -@dangerous -@admin +info)]);
my $cluster = Kvd::Production->new(election => 1000, steady => 1, proxy => 0)->start;
wait_for_channels($cluster->nodes);
my $gateway = Kvd::Gateway->new('gw', $cluster);
my $counters = Kvd::Counters->new;

my ($block) = slurp("$FindBin::Bin/../../doc/coming-from-redis.md") =~ /^## The whole move\n.*?^```sh\n(.*?)^```/ms;
my @steps = $block =~ /^(kv\w+ .*?) *(?:#.*)?$/mg;
my %value = ('"$REDIS"' => $redis->url, '"$KVD"' => Kvd::Gateway::uri_of($cluster), '1min' => '1s',
	6379 => $gateway->port);

# The words of the page's next command, which has to match.
sub next_step
{
	my ($pattern) = @_;
	my $step = shift(@steps) // '';
	$step =~ $pattern or die "the page has \"$step\" where the suite expects $pattern\n";
	my ($program, @words) = split ' ', $step;
	return ($cluster->under_administrator, 'TMPDIR=' . test_dir(), kvd_bin($program), map { $value{$_} // $_ } @words);
}

sub start_step
{
	my ($pattern, $ready, $log) = @_;
	spew($log, '');
	my $pid = start_command({ out => $log, err => $log }, next_step($pattern));
	poll_until(sub { slurp($log) =~ $ready }, PATIENCE_S, sub { "$pattern: " . slurp($log) });
	return $pid;
}

sub interrupt
{
	my ($pid, $log, $name) = @_;
	kill 'INT', $pid;
	return is(Kvd::Test::wait_for($pid, PATIENCE_S), 0, $name) || diag slurp($log);
}

sub numbers_in_redis { return { map { ($_ => 0 + ($redis->ask($redis->master, [ GET => $_ ]) // 0)) } values %KEY } }

sub start_programs
{
	my ($port, $from) = @_;
	my %target = (sentinels => [ { host => '127.0.0.1', port => 0 + $port } ], name => Kvd::Sentinels::NAME,
		username => 'shop', password => 'short', plain => 1);
	$counters->start($_ => { $KEY{$_} => \%target }, from => $from) for sort keys %KEY;
	return $counters->wait_for_calls;
}

sub noticed { return join '', map { $counters->take($_) } qw(wrong error) }

my ($sentinel) = $redis->sentinels;
start_programs($sentinel->{port}, {});

say_why('The trial, the users and the gateway');
my $r = run_command(next_step(qr/ trial /));
like($r->{out}, qr/\tsummary\t.* keys imported .* requests checked/, 'the trial checks the master') or diag $r->{err};
unlike($r->{out}, qr/^(?:problem|unchecked)/m, '... and finds no problem');
$r = run_command(next_step(qr/ user import /));
like("$r->{code} $r->{out}", qr/\A0 .*\bshop\s+imported/s, "the master's users are imported") or diag $r->{err};
is(run_command(next_step(qr/ sentinel_master_name /))->{code}, 0, "kvd gets the master's name");
$gateway->{pid} = start_step(qr/ --gateway /, qr/is ready/, $gateway->{log});
$gateway->wait_ready;

say_why('The import, and the switch');
my $log = test_dir() . '/import.log';
my $pid = start_step(qr/ import .* --follow/, qr/^following/m, $log);
$counters->wait_for_calls;
$counters->stop;
poll_until(sub { $redis->ask($redis->master, [qw(CLIENT LIST)]) !~ /user=shop/ }, PATIENCE_S, 'the last requests');
interrupt($pid, $log, 'the import ends');
start_programs($gateway->port, numbers_in_redis());
is(noticed(), '', 'the programs go on at kvd, with their old password');
my $shop = $gateway->redis(undef);
like(join('', $shop->ask([qw(AUTH shop short)], [qw(GET other)], ['FLUSHALL'])), qr/\A\+OK\r\n-NOPERM.*\n-NOPERM/,
	'... and may do no more than before');

say_why('The way back stays open while the leader is killed');
$log = test_dir() . '/export.log';
$pid = start_step(qr/ export .* --follow/, qr/^following/m, $log);
$cluster->kill9($cluster->wait_leader);
$cluster->wait_leader;
$counters->wait_for_calls;
is(noticed(), '', 'the programs notice nothing');

say_why('The way back');
$counters->stop;
my %in_kvd = map { ($_ => 0 + $gateway->redis->call(GET => $_)) } values %KEY;
interrupt($pid, $log, 'the export ends');
my $in_redis = numbers_in_redis();
cmp_ok($in_redis->{$_}, '>=', $in_kvd{$_}, "Redis has each write to $_") for sort values %KEY;
start_programs($sentinel->{port}, $in_redis);
is(noticed(), '', 'the programs go on at Redis');
is("@steps", '', 'the page has no other command');

$counters->stop;
$gateway->stop;
$cluster->no_crashes;
$cluster->stop_node($_, 'fast') for $cluster->running;
done_testing;
