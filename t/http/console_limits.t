#!/usr/bin/perl
#
# console_limits.t - the console shows caches and quotas, in a real browser.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Browser;
use Kvd::Limits;
use Kvd::Redis;
use Kvd::Test;

my $missing = Kvd::Browser->missing;
plan skip_all => $missing if $missing;
my $node = Kvd::Test->new('main')->init->start;
my $r = Kvd::Redis->new($node->port);
my $page = Kvd::Browser->new(width => 390);

sub shows
{
	my ($selector, $wanted, $name) = @_;
	my $text;
	eval { poll_until(sub { ($text = $page->text($selector) =~ s/\s+/ /gr) =~ $wanted }, 60) };
	return like($text, $wanted, $name);
}

$page->visit('http://localhost:' . $node->port . '/#/limits');
shows('#limit-note', qr/no key is evicted/, 'there is no limit at first');
set_limit($r, "<b>\xff", cache => 64 << 10);
set_limit($r, '', quota => 1 << 30, 2);
fill_prefix($r, "<b>\xff", 1, 100, 1000);
my $cache = settled_limit($r, "<b>\xff");
$r->call('GET', "<b>\xff$_") for qw(100 100 100 none);
shows('#limit-list', qr/<b>\\xff 0 cache 64\S* kB \d\S* kB \(\d+ %\) $cache->{keys} 3 75 % $cache->{evicted} 0/,
	'a cache has its size, hits and evictions');
shows('#limit-list', qr/\(all keys\) 2 quota 1\S* GB/, 'a quota of a database');
cmp_ok($page->run('document.documentElement.scrollWidth'), '<=', 390, 'the page fits a phone');

done_testing;
