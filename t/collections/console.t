#!/usr/bin/perl
#
# console.t - collections in the console, in a real browser.
#
# Why so: the dialog of a key was made for strings. It must show a collection's elements as text, and must never offer
# to save a string over them.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Browser;
use Kvd::Rdb;
use Kvd::Redis;
use Kvd::Test;

my $missing = Kvd::Browser->missing;
plan skip_all => $missing if $missing;
my $node = Kvd::Test->new('main')->init->start;
my $redis = Kvd::Redis->new($node->port);
my $page = Kvd::Browser->new;
must($redis, [qw(RPUSH list a)]);
must($redis, [ qw(HSET hash <b>name</b>), "\xff" ], [ 'RPUSH', 'list', 1 .. 149 ],
	[qw(XADD stream 1-1 a 1 b 2)], [qw(XGROUP CREATE stream g 0)], [qw(SET text plain)], [qw(ZADD zset inf top)]);

sub shows
{
	my ($selector, $wanted, $name) = @_;
	my $text;
	eval { poll_until(sub { ($text = $page->text($selector)) =~ $wanted }, 60) };
	return like($text, $wanted, $name);
}

sub press_button
{
	$page->run("[...document.querySelectorAll('dialog button')].find((b) => b.textContent === '$_[0]').click()");
	return;
}

sub open_key
{
	$page->run("document.querySelector('dialog').close();"
		. "document.querySelectorAll('#key-list button')[$_[0]].click()");
	return;
}

$page->visit('http://localhost:' . $node->port . '/#/keys');
shows('#key-list .value', qr/\Ahash, 1\|list, 150\|stream, 1\|plain\|zset, 1\z/, 'the list has types and sizes');
open_key(0);
shows('#elements td', qr{\A<b>name</b>\|\\xff\z}, 'a hash');
is($page->run("[...document.querySelectorAll('dialog button, dialog textarea')].filter((e) => e.offsetParent)"
	. '.map((e) => e.textContent).join()'), 'Delete,Close', '... cannot be saved');
must($redis, [qw(HSETEX hash EX 907000 FIELDS 1 brief 1)]);
open_key(0);
shows('#elements td', qr/\|brief\|1\|10 d 11 h\z/, 'a field with a TTL');
is($page->text('#elements th'), 'Field|Value|Expires in', '... has a column for it');
open_key(2);
shows('#elements td', qr/\A1-1\|a: 1, b: 2\z/, 'a stream, without its groups');
open_key(4);
shows('#elements td', qr/\Atop\|inf\z/, 'a sorted set');
open_key(1);
shows('#elements td', qr/\A0\|a\|.*\|99\|99\z/, 'the first page of a list');
press_button('Show more');
shows('#elements td', qr/\|99\|99\|100\|100\|.*\|149\|149\z/, '... and the next one');
$page->click('#versions summary');
shows('#versions .value', qr/\Alist, 150\|list, 1\z/, 'its history');
is($page->text('#versions li button'), 'Restore this version', '... offers the older version');

must($redis, [qw(RPUSH list late)]);
press_button($_) for 'Delete', 'Delete it for good';
shows('dialog .message', qr/Somebody else has changed/, 'a changed collection is not deleted');
press_button($_) for 'Delete', 'Delete it for good';
shows('#key-list .key', qr/\Ahash\|stream/, '... until the user has seen that');
$page->run('location.hash = "#/keys/list"');
shows('#past', qr/history of the key list\z/, 'its history is offered');
$page->click('#past');
shows('dialog .message', qr/is gone.*\(list, 151\)/, '... and the dialog says what it was');
is($page->run("[...document.querySelectorAll('dialog button, dialog textarea')].filter((e) => e.offsetParent)"
	. '.map((e) => e.textContent).join()'), 'Delete,Close' . ',Restore this version' x 3, '... and offers no Save');
must($redis, [qw(JSON.SET doc $ {"a":"<b>"})]);
$page->run('document.querySelector("dialog").close(); location.hash = "#/keys/doc"');
shows('#key-list .value', qr/\AJSON document\z/, 'a JSON document');
open_key(0);
shows('#elements td', qr/\A\{"a":"<b>"}\z/, '... and its text');
is_deeply([ grep { !/\b(?:404|409|412)\b/ } $page->complaints ], [], 'the browser has no complaints');

$page->quit;
$node->stop;
done_testing;
