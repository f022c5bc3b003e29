#!/usr/bin/perl
#
# django.t - the counters of django-redis lose no increment.
#
# Why so: its incr() is a script. After any error, TRYAGAIN too, the library reads the number and writes it back, and
# tells nobody. So many clients count on one key at once, at the leader and through a follower, and each answer must be
# a number that nobody else got. The library itself does the same where it is installed.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;

my $script = <<'END';
local exists = redis.call('EXISTS', KEYS[1])
if (exists == 1) then
    return redis.call('INCRBY', KEYS[1], ARGV[1])
else return false end
END

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0)->start;
my @nodes = ($cluster->wait_leader, ($cluster->followers)[0]);
my @clients = map { Kvd::Redis->new($nodes[ $_ % 2 ]->port) } 1 .. 20;

is($clients[0]->call('EVAL', $script, 1, 'n', 1), undef, 'a key that is absent is not counted');
is($clients[0]->call('SET', 'n', 0), 'OK', 'SET');
$_->send_bytes(Kvd::Redis::encoded('EVAL', $script, 1, 'n', 1) x 10) for @clients;
my @answers = map { my $c = $_; map { $c->answer } 1 .. 10 } @clients;
is_deeply([ sort @answers ], [ sort map {":$_\r\n"} 1 .. 200 ], '20 clients at once get each number once');

my $python = <<'END';
import sys, threading
from django.conf import settings
settings.configure(CACHES={port: {'BACKEND': 'django_redis.cache.RedisCache', 'LOCATION': 'redis://127.0.0.1:' + port}
                           for port in sys.argv[1:]})
from django.core.cache import caches
cache = caches[sys.argv[-1]]
cache.set('hits', 0, timeout=1000)
def count(port):
    for i in range(25):
        caches[port].incr('hits')
        caches[port].incr('new', 2, ignore_key_check=True)
threads = [threading.Thread(target=count, args=(port,)) for port in sys.argv[1:] * 4]
for t in threads: t.start()
for t in threads: t.join()
print(cache.get('hits'), cache.get('new'), cache.decr('hits', 50), cache.ttl('hits') > 0)
try: cache.incr('absent')
except ValueError: print('absent')
END
SKIP: {
	my $with = python_with('django_redis') or skip 'django-redis is not installed', 1;
	my $r = run_command($with, '-c', $python, map { $_->port } @nodes);
	is($r->{out}, "200 400 150 True\nabsent\n", 'django-redis, eight threads') or diag $r->{err};
}

$cluster->stop_node($_) for $cluster->running;
done_testing;
