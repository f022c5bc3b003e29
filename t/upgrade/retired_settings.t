#!/usr/bin/perl
#
# retired_settings.t - a server starts although a setting that is gone is still named, and logs where.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;

my $node = Kvd::Test->new('main')->init->append_conf(http_query_plus => 'plus');
spew($node->dir . '/kvd.auto.conf', "redis_scan_pages = on\nidle_timeout = 7h\n");
{
	local $ENV{KVD_REDIS_SCAN_PAGES} = 'off';
	$node->start(args => [qw(-c http_query_plus=space)]);
}
like($node->log, qr/$_->[0]: the setting "$_->[1]" is skipped; it is retired/, "the log names it in $_->[0]")
	for [ 'kvd.conf:\d+', 'http_query_plus' ], [ 'kvd.auto.conf:1', 'redis_scan_pages' ], [ '-c', 'http_query_plus' ],
	[ 'KVD_REDIS_SCAN_PAGES', 'redis_scan_pages' ];
is($node->kvctl(qw(config get idle_timeout))->{out}, "7h\n", 'the next line applies');
is($node->kvctl(qw(config set idle_timeout 8h))->{code}, 0, 'other settings can be changed');
is($node->kvctl(qw(config reload))->{code}, 0, '... and the files can be read again');
like($node->kvctl(qw(config set http_query_plus plus))->{err}, qr/retired: a \+ in a query is always a space/,
	'it cannot be set');
like($node->log, qr/kvd.auto.conf:1: .*Remove it with kvctl config reset/, 'the log says how to remove it');
is($node->kvctl(qw(config reset redis_scan_pages), @$_)->{code}, 0, "... which works @$_") for [], ['--all'];
unlike(slurp($node->dir . '/kvd.auto.conf'), qr/redis_scan_pages/, '... and removes the line');
$node->stop;
like($node->append_conf(never_known => 1)->start(fails => 1)->{out}, qr/unknown setting "never_known"/,
	'any other unknown name stops the start');
done_testing;
