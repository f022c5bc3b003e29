#!/usr/bin/perl
#
# redis_image.t - a queue moves from Redis to kvd by its line `image:`, then to three nodes, and back to Redis.
#
# The guest reaches no registry, so its redis:7 is Debian's server with the same user, volume and entry point.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Guest;
use Kvd::Test;

my $PAGE = 'doc/coming-from-redis.md';
my $CLI = 'docker exec -e REDISCLI_AUTH=pw shop-redis-1 redis-cli';
my $guest = Kvd::Guest->start;
$guest->prepare_docker;
$guest->ok('the image is built', recipe($PAGE, '--target redis'));
$guest->must(q{printf 'FROM kvd-redis\nRUN ln -sf /usr/bin/redis-check-rdb /usr/local/bin/redis-server' |}
		. ' docker build -t redis:7 -');
$guest->write_file('compose.yaml', <<'END' =~ s/TIME$/$Kvd::Guest::SETTINGS{election_timeout}/mr);
name: shop
services:
  redis:
    image: redis:7
    command: redis-server --requirepass pw --appendonly yes --save 60 1 --loglevel warning
    volumes: ["data:/data"]
    read_only: true
    environment:
      KVD_ELECTION_TIMEOUT: TIME
    mem_limit: 256m
    memswap_limit: 256m
    healthcheck: { test: "redis-cli -a pw ping | grep PONG", interval: 15s, timeout: 60s, retries: 80 }
  app:
    image: debian:stable-slim
    command: sleep infinity
    stop_signal: SIGKILL
    environment: { RQ_REDIS_URL: "redis://:pw@redis" }
volumes:
  data:
END

sub enqueue { my ($job) = @_; return $guest->must("docker exec shop-app-1 rq enqueue os.mkdir /tmp/$job") }

sub runs
{
	my ($job) = @_;
	return $guest->ok("the waiting job $job runs", "docker exec shop-app-1 sh -c 'rq worker --burst && ls /tmp/$job'");
}

sub use_image
{
	my ($image) = @_;
	return $guest->ok("image: $image", "sed -i '4s/image: .*/image: $image/' compose.yaml",
		'docker compose up -d --wait || { docker compose logs; false; }');
}

use_image('redis:7');
enqueue('from-redis');
# Enough to fill all of kvd's buffers during the import.
$guest->must(qq{$CLI -n 1 eval "for i = 1, 3000 do redis.call('setrange', i, 49000, 'x') end" 0}, "$CLI bgrewriteaof");
$guest->until("$CLI info persistence | grep -cE 'aof_rewrite_(in_progress|scheduled):0' | grep 2");
use_image('kvd-redis');
like($guest->must('docker logs shop-redis-1'), qr/import is complete.*Ready to accept/s, 'kvd has taken over');
is($guest->must("$CLI -n 1 dbsize", "$CLI -n 1 flushdb"), "3000\nOK\n", '... all keys');
like($guest->must('docker exec shop-redis-1 cat /sys/fs/cgroup/memory.events'), qr/^oom_kill 0/m, '... in 256 MB');
runs('from-redis');

enqueue('from-one-node');
$guest->ok('three nodes', recipe($PAGE, 'redis-to-cluster'));
$guest->must('until docker logs shop-redis-1 2>&1 | grep "members: node1, node2, node3$"; do sleep 10; done');
$guest->until('docker exec shop-redis-1 kvctl -D kvd-data cluster transfer node2');
$guest->must('docker restart shop-node3-1');
ok($guest->until('docker exec shop-node3-1 redis-cli get k | grep NOAUTH'), '... which restart, and have the password');
runs('from-one-node');

enqueue('from-the-cluster');
$guest->ok('back to Redis', recipe($PAGE, 'before-export'), 'rm compose.override.yaml');
use_image('redis:7');
runs('from-the-cluster');
$guest->must('docker compose down -v --remove-orphans');

for ('--user 1000:1000 kvd-redis --requirepass ""', '--cap-drop ALL kvd-redis valkey-server --save ""',
	q{-e REDISCLI_AUTH=pw kvd-redis sh -c 'redis-server --requirepass "$REDISCLI_AUTH"'}) {
	$guest->must("docker run -d --name one $_");
	$guest->until('docker logs one 2>&1 | tee /dev/stderr | grep "Ready to accept"');
	is($guest->must(q{docker exec one sh -c 'valkey-cli -h $(hostname) set k v'}), "OK\n", $_);
	$guest->must('docker rm -fv one');
}
$guest->stop;
done_testing;
