#!/usr/bin/perl
#
# console.t - the console in a real browser: a list that follows changes, a key's history, locks and watchers.
#
# Why so: a list that says it is up to date must be, also after a restart of the server. A stream takes one of the six
# connections that a browser allows, so a hidden tab must give it back. And putting an old version back must never
# destroy a change that the user has not seen.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP;
use Kvd::Browser;
use Kvd::Http;
use Kvd::Proto qw(op);
use Kvd::Test;

my $missing = Kvd::Browser->missing;
plan skip_all => $missing if $missing;
my $node = Kvd::Test->new('main')->init(port => keep_port())->start;
my $client = $node->client;
my $page = Kvd::Browser->new;

sub ask { return Kvd::Http->new($node->port)->ask(@_) }
sub watchers { return @{ decode_json(ask(GET => '/v1/watchers')->{body})->{watchers} } }
sub wait_watchers { my ($n) = @_; return poll_until(sub { watchers() == $n }, 60, "$n watchers") }

# Until the elements have these texts.
sub shows
{
	my ($selector, $wanted, $name) = @_;
	my $text;
	eval { poll_until(sub { ($text = $page->text($selector) =~ s/\s+/ /gr) =~ $wanted }, 60) };
	return like($text, $wanted, $name);
}
sub lists { return shows('#key-list .key, #key-list .value', qr/\A\Q$_[0]\E\z/, $_[1]) }

sub hide
{
	$page->run("Object.defineProperty(document, 'hidden', { configurable: true, get: () => $_[0] });"
		. 'document.dispatchEvent(new Event("visibilitychange"))');
	return;
}

say_why('the list follows changes');
poll_until(sub { ask(GET => '/v1/watch?prefix=&wait=1ms')->{code} == 200 }, 60, 'history to begin');
$client->put('a/2', 'two');
$page->visit('http://localhost:' . $node->port . '/#/keys/a%2F');
shows('#following', qr/as they happen/, 'it says so');
lists('a/2|two', 'the first key');
$page->run('document.querySelector("#key-list button").focus()');
$client->put($_, 'new') for qw(a/1 a/2 a/3 b);
lists('a/1|new|a/2|new|a/3|new', 'new keys and values');
is($page->run('document.activeElement.querySelector(".key").textContent'), 'a/2', '... and the focus stays');
$client->drop_range('a/1', 'a/3');
lists('a/3|new', 'a range deletion');
$client->put('a/3', 'brief', ttl => 1500);
lists('', 'an expiry');
is(scalar(grep { m{v1/watch} && !/wait=/ } $page->requests), 1, 'all through one stream');

hide('true');
ok(wait_watchers(0), 'a hidden tab closes it');
$client->put('a/4', 'unseen');
hide('false');
lists('a/4|unseen', '... and catches up when it is shown');
shows('#following', qr/as they happen/, '... with a new one');

$node->restart;
$client = $node->client;
$client->put('a/4', 'restarted');
lists('a/4|restarted', 'after a restart of the server');
wait_watchers(1);
$client->batch([ map { op(kind => 'delete', key => 'a/4'), op(kind => 'put', key => 'a/4', value => $_) } 1 .. 1500 ]);
shows('#following', qr/every 5 seconds/, 'a flood of changes pauses the stream');
lists('a/4|1500', '... and the list is right all the same');

say_why('history, and restoring a version');
my $binary = join('', map {chr} 0 .. 255) x 4;
$client->put('h', $_) for $binary, '<b>second</b>';
$client->delete('h');
$page->run('location.hash = "#/keys/h"');
shows('#past', qr/history of the key h\z/, 'a deleted key is offered');
$page->click('#past');
shows('#versions li > :nth-child(2)', qr{\Adeleted\|<b>second</b>\|\\x00\\x01.* \x{2026}\z}, 'its versions, as text');
shows('dialog .message', qr/is gone/, '... and its state');
$client->put('h', 'theirs');
$page->click('#versions li:last-child button');
shows('dialog .message', qr/Nothing is restored/, 'somebody else was faster');
is($client->get('h')->{value}, 'theirs', '... and that value stays');
shows('#versions li:first-child', qr/theirs current/, '... and is shown');
$page->click('#versions li:last-child button')->wait_for('!document.querySelector("dialog").open', 'the dialog');
ok($client->get('h')->{value} eq $binary, 'the second try restores all bytes');
$client->put('h', $_) for 1 .. 20;
lists('h|20', 'the list has the key again');
$page->click('#key-list button')->click('#versions summary');
shows('#versions > button', qr/Show older/, 'a long history has pages');
$page->click('#versions > button');
shows('#versions li > :nth-child(2)', qr/\A20\|19\|.*\|1\|\\x00.*\|theirs\|deleted\|/, '... that join');
$page->run('document.querySelector("dialog").close()');

say_why('locks, leases, watchers');
$page->run('location.hash = "#/locks"');
shows('#locks .note', qr/\ANo lock is held.\|There are no leases.\|Nobody watches/, 'nothing, not even this page');
my $stop = test_dir() . '/stop';
my @lockers;
for my $name (qw(first second)) {
	push @lockers, start_command({}, kvd_bin('kvctl'), '-p', $node->port, qw(lock job --ttl 1min --value), $name,
		'sh', '-c', "while [ ! -e $stop ]; do sleep 0.1; done");
	shows('#lock-list', qr/$name/, "the $name in line");
}
shows('#lock-list tr', qr/\Ajob holds it first [0-9a-f]{16} \d+\| ?waits, number 1 second [0-9a-f]{16} \d+\z/,
	'a lock with its line');
shows('#lease-list tr', qr/\A[0-9a-f]{16} 1 minute [^|]+\|[0-9a-f]{16} 1 minute [^|]+\z/, 'their leases');
spew($stop, '');
waitpid $_, 0 for @lockers;
shows('#lock-note', qr/No lock/, 'they are gone when they end');

my $stalled = Kvd::Http->new($node->port, receive_buffer => 4096);
$stalled->send_request(GET => '/v1/watch?prefix=big/');
shows('#watcher-list tr', qr{\A127\.0\.0\.1:\d+ http keys from big/ up to date\z}, 'a watcher');
$client->put('big/k', 'x' x 1_000_000) for 1 .. 16;
shows('#watcher-list .number', qr/MB of log/, 'it does not read, and falls behind');
close $stalled->socket;
shows('#watcher-note', qr/Nobody/, 'it leaves');
is_deeply([ $page->complaints ], [], 'the browser had nothing to complain about');
$page->quit;

is($node->stop, 0, 'stop');
done_testing;
