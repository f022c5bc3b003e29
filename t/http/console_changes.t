#!/usr/bin/perl
#
# console_changes.t - the console changes exactly what it has shown, by typing and clicking at a phone's width.
#
# Why so: between what a person reads and the click, other clients write, and rows may move. The browser is at noon, so
# that no day ends during the suite, and the server is in another zone.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Browser;
use Kvd::Gateway;
use Kvd::Redis;
use Kvd::StopPoint;
use Kvd::Test;

my $missing = Kvd::Browser->missing;
plan skip_all => $missing if $missing;

my $behind = (gmtime)[2] - 12;
$ENV{TZ} = 'FAR' . ($behind + 5);
my $node = Kvd::Test->new('main')->init->start;
my $page = Kvd::Browser->new(width => 390, height => 800, zone => sprintf 'Etc/GMT%+d', $behind);
my ($zero, $two) = map { Kvd::Redis->new($node->port) } 0, 2;
$two->call(qw(SELECT 2));

sub open_page { return $page->visit('about:blank')->visit('http://localhost:' . $node->port . "/#/$_[0]") }
sub now { return $node->client->put('now', 'x')->{version} }
sub closed { return $page->wait_for('!document.querySelector("dialog").open', 'the dialog to close') }
sub values_of { my $redis = shift; return join ' ', map { $_ // '-' } @{ $redis->call(MGET => @_) } }

sub open_key
{
	open_page("keys/$_[0]")->tap('#key-list button');
	return $page->wait_for('document.querySelector("dialog .note").textContent !== ""', 'the value') && $page;
}

sub preview
{
	my ($moment, $scope) = @_;
	$page->fill('#undo-moment', $moment)->press('Tab')->press(('ArrowRight') x $scope);
	return $page->tap('#undo-plan');
}

subtest 'Restore makes the listed changes, in the chosen database' => sub {
	$_->call(qw(MSET pl:1 old pl:2 old pl:3 old pl:4 old)) for $zero, $two;
	my $then = now();
	$_->ask([qw(MSET pl:1 bad pl:new bad)], [qw(DEL pl:4)]) for $zero, $two;
	open_page('keys/pl:/2')->tap('#undo');
	preview($then, 2);
	$page->shows('#undo-result pre', qr/^overwrite pl:1 bring back pl:4 delete pl:new$/, 'the preview');
	ok($page->run('{ const d = document.querySelector("dialog"); d.scrollWidth <= d.clientWidth }'), '... fits');
	$two->ask([qw(MSET pl:order1 new pl:2 new pl:4 new)], [qw(DEL pl:3)]);
	$page->tap('#undo-write')->shows('#undo-result', qr/^Restored: 2 keys\. Left alone.*1 key/, 'the restore');
	is(values_of($two, map {"pl:$_"} qw(1 new order1 2 3 4)), 'old - new new - new', 'later writes stay');
	is(values_of($zero, qw(pl:1 pl:new pl:4)), 'bad bad -', 'another database stays');
};

subtest 'Restore leaves a listed key alone that was written after the preview' => sub {
	$zero->call(qw(MSET late:1 old late:2 old));
	my $then = now();
	$zero->ask([qw(MSET late:1 bad late:2 bad)], [qw(RPUSH late:jobs first)]);
	open_page('keys/late:')->tap('#undo');
	preview($then, 2)->shows('#undo-result pre', qr/^overwrite late:1 overwrite late:2 delete late:jobs$/, 'listed');
	$zero->ask([qw(SET late:1 new)], [qw(RPUSH late:jobs second)]);
	$page->tap('#undo-write')->shows('#undo-result', qr/^Restored: 1 key\. Left alone.*2 keys/, 'they are counted');
	is(values_of($zero, qw(late:1 late:2)) . $zero->call(qw(LLEN late:jobs)), 'new old2', '... and keep the writes');
};

subtest 'a time from History' => sub {
	$zero->call(qw(SET tz:1 good));
	open_key('tz:1')->tap('#versions summary')->shows('#versions li', qr/good/, 'the history');
	my ($time) = $page->texts('#versions .what');
	$zero->call(qw(SET tz:1 bad));
	open_page('keys/tz:')->tap('#undo');
	preview('25:00', 1)->shows('dialog .message', qr/no version and no time/, 'a time that does not exist');
	preview($time, 0)->shows('#undo-result', qr/^As of \Q$time\E: .*overwrite tz:1$/, "is read in the browser's zone");
	$page->tap('#undo-write')->shows('#undo-result', qr/Restored: 1 key/, 'the restore');
	is($zero->call(qw(GET tz:1)), 'good', '... gives the version of that time');
	$page->call('Emulation.setTimezoneOverride', { timezoneId => 'Europe/Berlin' });
	preview('2025-10-26 02:30', 0)->shows('dialog .message', qr/twice\. Add Z/, 'a time of two meanings is refused');
};

subtest 'a version comes back with its own deadline' => sub {
	$zero->call(qw(SET cfg:p timed EX 90000));
	my $deadline = $zero->call(qw(PEXPIRETIME cfg:p));
	$zero->call(@$_) for [qw(SET cfg:p permanent)], [qw(SET cfg:p oops EX 4000)];
	open_key('cfg:p')->tap('#versions summary');
	$page->shows('#versions ul', qr/oops current expires at .* permanent Restore this version \S+ timed .* expires at/,
		'the rows have the deadlines');
	$page->tap('#versions li:nth-child(2) button');
	closed();
	is($zero->call(qw(GET cfg:p)) . $zero->call(qw(TTL cfg:p)), 'permanent-1', 'the TTL of the mistake is gone');
	open_key('cfg:p')->tap('#versions summary')->tap('#versions li:nth-child(4) button');
	closed();
	is($zero->call(qw(PEXPIRETIME cfg:p)), $deadline, 'an old deadline is back');

	open_key('cfg:p')->tap('#versions summary');
	my $point = Kvd::StopPoint->new(revert => 'any');
	$page->tap('#versions li:nth-child(2) button');
	$point->wait_held;
	$zero->call(qw(SET cfg:p theirs));
	$point->release;
	$page->shows('dialog .message', qr/Nothing is restored/, 'a writer comes at the last moment');
	is($zero->call(qw(GET cfg:p)), 'theirs', '... and keeps its value');

	$zero->call(qw(SET cfg:e brief PX 1));
	poll_until(sub { !defined $zero->call(qw(GET cfg:e)) }, 60, 'the key to expire');
	$zero->call(qw(SET cfg:e later));
	open_key('cfg:e')->tap('#versions summary')->tap('#versions li button');
	$page->shows('dialog .message', qr/this version has expired/, 'an expired version is not stored');
	is($page->run('document.querySelector("textarea").value'), 'brief', '... but offered');
};

subtest 'never' => sub {
	for my $value (qw(new old)) {
		$zero->call(qw(SET n:dup old EX 6000));
		open_page('keys/n:')->tap('#new-key')->fill('#dialog-title', 'n:dup')->fill('textarea', $value);
		$page->tap('dialog .main')->shows('dialog .message', qr/there already.*It expires in/, 'the key exists');
		$page->tap('dialog .main');
		closed();
		is($zero->call(qw(GET n:dup)) . $zero->call(qw(TTL n:dup)), "$value-1", 'an empty field leaves no TTL');
	}
	open_key('n:dup')->fill('textarea', 'mine');
	$zero->call(qw(SET n:dup theirs EX 6000));
	$page->tap('dialog .main')->shows('dialog .message', qr/Somebody else/, 'an edit conflict');
	$page->tap('dialog .main');
	closed();
	is($zero->call(qw(TTL n:dup)), -1, '... leaves none either');
	$zero->call(qw(EXPIRE n:dup 6000));
	open_key('n:dup')->fill('.expiry input', 'never')->tap('dialog .main');
	closed();
	is($zero->call(qw(TTL n:dup)), -1, 'the word can be typed');
};

subtest 'the expiry field' => sub {
	$zero->call(qw(SET ex:1 old EX), 150 * 3600);
	my $deadline = $zero->call(qw(EXPIRETIME ex:1));
	open_key('ex:1')->fill('textarea', 'mine');
	is($page->run('document.querySelector(".expiry input").value'), '150h', 'is not rounded to days');
	$zero->call(qw(SET ex:1 theirs));
	$page->tap('dialog .main')->shows('dialog .message', qr/Somebody else/, 'an edit conflict');
	# An hour passes in the browser alone, so a key that keeps its deadline has an hour less at the server.
	$page->run('{ const real = Date.now; Date.now = () => real() + 3600e3; 0 }');
	$page->tap('dialog .main');
	closed();
	cmp_ok(abs($deadline - 3600 - $zero->call(qw(EXPIRETIME ex:1))), '<', 1200, 'untouched, it keeps the deadline');
	open_key('ex:1');
	for ([ '1 5min', qr/space within a number/ ], [ '0', qr/leave it empty/ ], [ '1 0s', qr/space within/ ],
		[ '0s', qr/leave it empty/ ]) {
		$page->fill('.expiry input', $_->[0])->tap('dialog .main')->shows('dialog .message', $_->[1], "not $_->[0]");
	}
	$page->fill('.expiry input', '20 h')->tap('dialog .main');
	closed();
	cmp_ok(abs(20 * 3600 - $zero->call(qw(TTL ex:1))), '<', 1200, 'a space before the unit is allowed');
};

subtest 'double clicks' => sub {
	$zero->call(qw(SET d:1 kept));
	open_key('d:1')->tap('.buttons button:nth-child(2)', 2)->shows('.question', qr/Delete this key/, 'Delete asks');
	$page->call('Input.dispatchMouseEvent', { type => $_, button => 'left', clickCount => 2,
		%{ $page->run('(({ x, y }) => ({ x: x + 9, y: y + 9 }))(document.getElementById("delete-sure")
			.getBoundingClientRect())') } }) for qw(mousePressed mouseReleased);
	ok($page->run('document.querySelector("dialog").open && !document.querySelector("dialog .main").disabled'),
		'the second half of a double click does not answer');
	is($zero->call(qw(SET d:1 kept GET)), 'kept', '... so the key is there');
	$page->tap('#delete-sure')->shows('dialog .message', qr/Nothing is deleted/, 'a key that was written again stays');
	$page->tap('.buttons button:nth-child(2)')->tap('#delete-sure');
	closed();
	is($zero->call(qw(EXISTS d:1)), 0, 'a click of its own deletes');
};

subtest 'End' => sub {
	my ($quiet, $leaving) = map { Kvd::Redis->new($node->port) } 1, 2;
	$leaving->call(qw(CLIENT SETNAME job-leaving));
	$quiet->call(qw(CLIENT SETNAME job-quiet));
	$two->call(qw(CLIENT SETNAME job-busy));
	open_page('clients')->fill('#client-filter', 'job-');
	$page->shows('#connection-note', qr/^3 connections/, 'three connections');
	$page->run('document.querySelector("#connection-list [aria-label*=job-quiet]").focus()');
	$page->shows('#connection-note', qr/keep their places/, 'the list is that of the whole filter, and is held');
	my $order = sub { join ' ', $page->texts('#connection-list td:nth-child(4)') };
	my $before = $order->();
	undef $leaving;
	$two->ask((['PING']) x 500);
	$page->shows('#connection-list', qr/^(?=.*closed)(?=.*job-busy ping)/si, 'one closes, and one becomes busy');
	is($order->(), $before, 'the rows keep their places');
	$page->press('Enter')->shows('#connection-result', qr/was ended/, 'the focused button');
	like(($page->questions)[0], qr/^End connection \d+ from 127\S+ \(.*job-quiet/, '... names its connection');
	ok(poll_until(sub { $zero->call(qw(CLIENT LIST)) !~ /job-quiet/ }, 60, 'the connection to end'), '... and ends it');
	is($two->call('PING'), 'PONG', '... and no other');
};

subtest 'End behind a gateway' => sub {
	my $gateway = Kvd::Gateway->new('gw', $node)->start->wait_ready;
	my $far = $gateway->redis(undef);
	$far->call(qw(CLIENT SETNAME), 'far-' . 'worker' x 20);
	my $id = $far->call(qw(CLIENT ID));
	open_page('clients')->fill('#client-filter', 'far-')->shows('#connection-note', qr/^1 connection/, 'is listed');
	for my $width (1200, 390) {
		$page->call('Emulation.setDeviceMetricsOverride',
			{ width => $width, height => 800, deviceScaleFactor => 1, mobile => \0 });
		ok($page->run('{ const b = document.querySelector("#connection-list button"); b.getBoundingClientRect().right
			<= Math.min(innerWidth, b.closest(".card").getBoundingClientRect().right) }'), "End is in view at $width");
	}
	$page->tap('#connection-list button')->shows('#connection-result', qr/was ended/, 'it is ended');
	like(($page->questions)[-1], qr/^End connection (?=\d{16} )$id /, '... by its exact id');
	$gateway->stop;
};

subtest 'a user of some prefixes restores without a search' => sub {
	my $password = $node->kvctl(qw(user add app a:=rw a:fixed:=r b:=rw c:=w))->{out} =~ s/\n//r;
	my @keys = qw(a:1 a:fixed:1 a:z b:1 c:1 other);
	$zero->call(MSET => map { $_ => 'old' } @keys);
	my $then = now();
	$zero->call(DEL => @keys);
	$page->log_in('app', $password);
	open_page('keys')->tap('#undo');
	preview($then, 0)->shows('#undo-result pre', qr/^bring back a:1 bring back a:z bring back b:1$/, 'its own keys');
	$page->tap('#undo-write')->shows('#undo-result', qr/Restored: 3 keys/, '... are restored');
	open_page('keys/other')->tap('#undo');
	preview($then, 0)->shows('dialog .message', qr/^You may not both read and write/, 'others are not');
};
is_deeply([ $page->complaints ], [], 'the page has met no error');
$page->quit;
$node->stop;
done_testing;
