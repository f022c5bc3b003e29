#!/usr/bin/perl
#
# progress.t - a script that works through many keys outlasts the default limits, and no other one does.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Launcher;
use Kvd::Redis;
use Kvd::Test;

plan skip_all => 'kvd was built without Lua' if !has_lua();

my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0)->start;
wait_for_channels($cluster->nodes);
my ($leader, $c) = ($cluster->wait_leader, map { Kvd::Redis->new($_->port) } $cluster->followers);

# TIME stands still in a script. So the number of rounds is raised until they take long enough.
my $WORKS = <<'END';
for round = 1, ARGV[1] do
	for i = 1, 1000 do redis.call('SET', round .. ':' .. i, ARGV[1]) end
	for i = 1, 2e7 do end
end
return 'done'
END
my ($rounds, $took, $answer) = (2, 0, 'done');
while ($took < 5.5 && $answer eq 'done') {
	$rounds = int($rounds * 7 / $took) + 1 if $took > 0;
	my $began = Kvd::Test::now();
	$answer = $c->call(EVAL => $WORKS, 0, $rounds);
	$took = Kvd::Test::now() - $began;
}
is($answer, 'done', 'a script that keeps changing further keys takes more than 5 s, through a follower');
is($c->call(GET => "$rounds:1000"), $rounds, '... and takes effect');

like($c->call(EVAL => "while true do for i = 1, 3000 do redis.call('INCR', 'same:' .. i) end end", 0),
	qr/script_timeout/, 'a loop over the same keys ends');

my $READS = "while true do redis.call('LRANGE', 'long', 0, -1) end";
$c->call(RPUSH => long => ('x' x 100) x 5000);
my $began = Kvd::Test::now();
like($c->call(EVAL => $READS, 0), qr/script_timeout.* ran for \d\d+ s/,
	'so does one that reads the same long list, and the error says how long it ran');
cmp_ok(Kvd::Test::now() - $began, '>=', 10, '... which has given it more time');

my $KEEPS = 'local t = {} for i = 1, 80000 do t[i] = {' . '0,' x 52 . "}; redis.call('GET', ARGV[1] or i) end";
like($c->call(EVAL => $KEEPS, 0, 'same'), qr/script_memory|script_timeout/, 'a script of one key may not take 70 MB');
is($c->call(EVAL => "$KEEPS return #t", 0), 80_000, 'one of many keys may');

$leader->kvctl(qw(config set command_memory 8MB));
like($c->call(EVAL => "for i = 1, math.huge do redis.call('SET', 'new:' .. i, 1) end", 0), qr/command_memory/,
	'a loop over ever new keys ends, too');
$leader->kvctl(qw(config set command_memory 1GB));
$leader->kvctl(qw(config set script_timeout 2s));
like($c->call(EVAL => $WORKS, 0, 1e6), qr/more than 2000 ms \(script_timeout\)/, "the operator's timeout is final");
is($c->call(qw(EXISTS same:1 new:1)) . ' ' . $c->call(qw(GET 1:1)), "0 $rounds", 'none of these has written');

$cluster->stop_node($_) for $cluster->running;

my $launched = Kvd::Launcher->new($LAUNCHER)->start(qw(--lua-time-limit 5000));
$c = $launched->client;
$c->call(RPUSH => long => ('x' x 100) x 5000);
like($c->call(EVAL => $READS, 0), qr/It got more time/, "the lua-time-limit of Redis' sample file grows, too");
$launched->kvctl(qw(config set script_timeout 1s));
like($c->call(EVAL => $READS, 0), qr/more than 1000 ms \(script_timeout\)(?!.*more time)/,
	"... but not the operator's timeout");
$launched->stop;
done_testing;
