#!/usr/bin/perl
#
# console.t - the console restores a prefix and a collection from history, in a real browser.
#
# Why so: nothing may change before the plan was shown, and a collection must not come back as text.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Browser;
use Kvd::Redis;
use Kvd::Test;
use Kvd::Undo;

my $missing = Kvd::Browser->missing;
plan skip_all => $missing if $missing;
my $node = Kvd::Test->new('main')->init->start;
my $redis = Kvd::Redis->new($node->port);
my $page = Kvd::Browser->new;

sub shows
{
	my ($selector, $wanted, $name) = @_;
	my $text;
	eval { poll_until(sub { ($text = $page->text($selector) =~ s/\s+/ /gr) =~ $wanted }, 60) };
	return like($text, $wanted, $name);
}

fill_all_types($redis, 'app:');
$redis->call(SET => "app:<b>\xff", 1);
my $before = contents($redis, 0, 1);
my $version = $node->client->put('other', 'x')->{version};
$redis->call('FLUSHALL');

$page->visit('http://localhost:' . $node->port . '/#/keys/app%3A');
shows('#undo', qr/Restore/, 'the list offers a restore');
$page->click('#undo')->type('1h ago')->click('#undo-plan');
shows('dialog .message', qr/history reaches back only/, 'a moment that is too old');
$page->run('document.getElementById("undo-moment").value = ""; document.getElementById("undo-moment").focus()');
# The test runs the page's timers of 30 s itself.
$page->run('{ const real = setInterval; '
	. 'window.setInterval = (f, ms) => ms === 30e3 ? (window.due = f, 0) : real(f, ms) }');
$page->type("$version")->click('#undo-plan');
shows('#undo-result', qr/9 keys to bring back.*bring back app:<b>\\xff bring back app:hash/, 'the plan');
is_deeply(contents($redis, 0, 1), {}, '... changes nothing');
my $steps = sub { ($redis->call(INFO => 'commandstats') =~ /kvd\|revert:calls=(\d+)/)[0] };
my $planned = $steps->();
$page->run('window.due?.()');
ok(eval { poll_until(sub { $steps->() >= $planned + 2 }, 60) }, '... and its moment is renewed while it is shown');
$page->click('#undo-write');
shows('#undo-result', qr/Restored: 9 keys/, 'the restore');
is_deeply(contents($redis, 0, 1), $before, '... brings the prefix back, with types and deadlines');

$redis->call(DEL => 'app:hash');
$page->run('document.getElementById("dialog").close(); location.hash = "#/keys/app%3Ahash"');
shows('#past', qr/app:hash/, 'a deleted hash');
$page->click('#past');
shows('dialog .message', qr/Its history restores it/, '... is known as one');
shows('#versions li button', qr/Restore this version/, '... and has versions');
$page->click('#versions li button');
shows('#key-list .value', qr/hash, 2/, 'it is restored');
is_deeply(contents($redis, 0, 1), $before, '... with its deadline');

$redis->call(HSET => 'app:hash', c => 3);
shows('#key-list .value', qr/hash, 3/, 'it gets another field');
$page->click('#key-list button')->click('#versions summary');
shows('#dialog .note', qr/hash of 3/, '... is opened');
shows('#versions li button', qr/Restore this version/, '... has older versions');
$page->click('#versions li button');
shows('#key-list .value', qr/hash, 2/, '... and is replaced by one');

$page->quit;
is($node->stop, 0, 'stops');
done_testing;
