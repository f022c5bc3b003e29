#!/usr/bin/perl
#
# redis_unit.t - Debian's service of Redis runs kvd after the lines that the manual adds to its unit.
#
# The guest has only redis-tools, so the unit and redis.conf are the host's.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Guest;

my @FILES = qw(/lib/systemd/system/redis-server.service /etc/redis/redis.conf);
plan skip_all => "Debian's redis-server is not installed" if grep { !-r } @FILES;
my $ADDITIONS = '/etc/systemd/system/redis-server.service.d';

my $guest = Kvd::Guest->start(files => \@FILES);
$guest->must((map {"install -D -m 644 /input/\$(basename $_) $_"} @FILES), 'install /input/bin/* /usr/bin',
	'ln -s redis-check-rdb /usr/bin/redis-server', "mkdir $ADDITIONS", 'systemctl daemon-reload');
$guest->ok('Redis stores a key', 'systemctl start redis-server', 'redis-cli set hits 1');

$guest->write_file("$ADDITIONS/override.conf", recipe('doc/coming-from-redis.md', 'ExecPaths'));
$guest->ok('the changed service starts', 'systemctl daemon-reload',
	'systemctl restart redis-server || { journalctl -u redis-server; cat /var/log/redis/*; false; }');
like($guest->must('redis-cli info server'), qr/^kvd_version:/m, '... and is kvd');
is($guest->must('redis-benchmark -q -n 5000 incr hits >/dev/null', 'systemctl restart redis-server',
	'redis-cli get hits'), "5001\n", '... which has the key, and keeps the writes of many clients');
$guest->stop;
done_testing;
