#!/usr/bin/perl
#
# libraries.t - caches, sessions, rate limiters, locks and message layers that were written for Redis run unchanged.
#
# Why so: each has its own client, and its own habits, such as scripts, pipelines and blocking commands. Each
# application uses all three nodes at once, so its counts are right only if the nodes act as one server.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Programs;
use Kvd::Redis;

# Name, whether it needs Lua, the application and its modules, and what that prints.
my @programs = (
	[ 'django-redis', 0, [qw(django_cache.py django_redis)], "150 {'a': [1], 'b': 2} False True 2\nlocked once\n" ],
	[ 'Django Channels', 1, [qw(django_channels.py channels_redis)],
		"direct\nto all, to all, to all\nfull after 3\npublished\n" ],
	[ 'limits', 1, [qw(limits_app.py limits)], join '', map {"$_: 25 of 60, 0 left, then True\n"}
		qw(FixedWindowRateLimiter FixedWindowElasticExpiryRateLimiter MovingWindowRateLimiter) ],
	[ "Rails' cache with Rack::Attack", 0, [qw(rails_cache.rb active_support rack/attack redis)],
		"[1, 2] computed once 60 nil\n200 200 200 200 200 429 429\n" ],
	[ 'socket.io', 0, [qw(socket_io.js socket.io socket.io-client @socket.io/redis-adapter ioredis)],
		"hello,hello,hello 3 2\n" x 3 ],
	[ 'rate-limiter-flexible', 1, [qw(rate_limiter.js rate-limiter-flexible ioredis)],
		"25 of 60\nblocked: true\nafter delete: 24 left\n" ],
	[ 'connect-redis', 0, [qw(sessions.js express-session redis)],
		"1 2 3 4 5 6\n1 session\nafter logout: 1\n" ],
	[ 'redlock', 0, [qw(redlock_app.js redlock ioredis)], "30\nrefused while held\nfree again\n" ],
);

for my $program (@programs) {
	my ($name, $needs_lua, $app, $wanted) = @$program;
	SKIP: {
		skip 'kvd was built without Lua', 1 if $needs_lua && !has_lua();
		my @app = app(@$app) or skip "$name is not installed: make test-deps", 1;
		Kvd::Redis->new((ports())[0])->call('FLUSHALL');
		is(output_of(@app, urls()), $wanted, $name);
	}
}

stop_servers();
done_testing;
