#!/usr/bin/perl
#
# console_page.t - the console in a real browser: what people see, type and change there.
#
# Why so: it shows keys and values that anybody may have written, so text has to stay text. Who edits a value must not
# destroy what somebody else has written meanwhile, nor bytes that a text field does not know. And a page that is left
# open must neither keep a server busy nor need a reload when that was restarted.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Browser;
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Test;

my $missing = Kvd::Browser->missing;
plan skip_all => $missing if $missing;
my $node = Kvd::Test->new('main')->init(node_name => 'attic', port => keep_port())->start;
my $client = $node->client;
my $home = 'http://localhost:' . $node->port . '/';
my $html = '<img src="/x" onerror="window.broken = 1">';
my $binary = join '', map {chr} 0 .. 255;
$client->put("a$html", $html);
$client->put("b\0\xff", $binary);
$client->put('c', "first\nsecond", ttl => 3_600_000);
my $page = Kvd::Browser->new->visit($home);
$page->wait_for('document.getElementById("headline").textContent === "All is well."', 'the overview');
like($page->run('document.getElementById("summary").textContent'), qr/^attic runs alone.* holds 3 keys\./,
	'the overview says what this is');
$page->wait_for('document.querySelectorAll(".chart path").length > 0', 'the graphs');
like($page->text(".chart:nth-child($_) .time"), qr/^\d\d:\d\d:\d\d(\|\d\d:\d\d:\d\d)+$/, "graph $_ has a time axis")
	for 1 .. 4;
like($page->text('.chart:nth-child(2) figcaption'), qr/^Median.*logarithmic/s, 'latency says median and logarithmic');
like($page->text('.chart:nth-child(4) .legend'), qr/^about /, 'the stored bytes are called an estimate');

# A row of the list of keys, as text.
sub row { my ($i) = @_; return $page->run("document.querySelectorAll('#key-list li')[$i].innerText") }

# A key's dialog, with its value.
sub open_key
{
	my ($prefix) = @_;
	$page->visit($home)->run("location.hash = '#/keys/$prefix'");
	$page->wait_for('document.querySelectorAll("#key-list li").length === 1', 'the key');
	$page->run('document.querySelector("#key-list button").click()');
	$page->wait_for('document.querySelector("dialog .note").textContent !== ""', 'its value');
	return;
}
sub value_field { return $page->run('document.querySelector("textarea").value') }
sub put_value { my ($text) = @_; $page->run("document.querySelector('textarea').value = '$text'"); return }
sub save { $page->run('document.querySelector("dialog .main").click()'); return }
sub closed { $page->wait_for('!document.querySelector("dialog").open', 'the dialog to close'); return }

# 1. Text stays text, bytes stay bytes.
$page->run('location.hash = "#/keys"');
$page->wait_for('document.querySelectorAll("#key-list li").length === 3', 'the list of keys');
like(row(0), qr/^a\Q$html\E\s+\Q$html\E\s/, 'HTML in a key and in a value is shown as it is');
like(row(1), qr/^b\\x00\\xff\s/, '... and bytes as escapes');
open_key('b');
like(value_field(), qr/^\\x00\\x01.*\\xff\z/s, 'a value that is no text');
$page->run('const field = document.querySelector("textarea"); field.value = field.value.replace("ABC", "abc")');
save();
closed();
is($client->get("b\0\xff")->{value}, $binary =~ s/ABC/abc/r, '... is changed where it was changed');
open_key('a');
is(value_field(), $html, 'HTML in the field for a value');
is($page->run('document.images.length + (window.broken || 0)'), 0, '... and nowhere did it come to life');

# 2. With the keyboard alone: find a key, change it, save; its deadline stays.
$page->visit($home)->run('location.hash = "#/keys"');
$page->wait_for('document.querySelectorAll("#key-list li").length === 3', 'the list of keys');
$page->run('document.getElementById("prefix").focus()');
$page->type('c');
$page->wait_for('document.querySelectorAll("#key-list li").length === 1', 'the search');
$page->press('Tab', 'Tab', 'Tab', 'Enter'); # past the buttons for a new key and for restoring
$page->wait_for('document.querySelector("textarea")?.value === "first\\nsecond"', 'the value');
$page->run('document.activeElement.select()');
$page->type('new');
$page->press('Tab', 'Tab', 'Enter');
closed();
my $r = $client->get('c');
is($r->{value}, 'new', 'a value is changed by the keyboard');
cmp_ok($r->{ttl}, '>', 3_000_000, '... and expires when it would have');

# 3. Somebody else is faster.
open_key('c');
$client->put('c', 'theirs');
put_value('mine');
save();
$page->wait_for('/Somebody else has changed this key/.test(document.querySelector("dialog").innerText)', 'to be told');
is($page->run('document.querySelector("dialog pre").textContent'), 'theirs', 'an edit conflict is told');
is($client->get('c')->{value}, 'theirs', '... and nothing is overwritten');
save();
closed();
is($client->get('c')->{value}, 'mine', '... until somebody decides so');

# 4. Both themes can be read: each text has a contrast of 4.5 to what is behind it.
my $pale = <<'END';
(() => {
	const parts = (colour) => colour.match(/[\d.]+/g).map(Number);
	const light = ([r, g, b]) => [r, g, b].map((c) => c / 255)
		.map((c) => (c <= 0.04045 ? c / 12.92 : ((c + 0.055) / 1.055) ** 2.4))
		.reduce((sum, c, i) => sum + c * [0.2126, 0.7152, 0.0722][i], 0);
	const behind = (element) => {
		for (let e = element; e; e = e.parentElement) {
			const colour = parts(getComputedStyle(e).backgroundColor);
			if (colour[3] !== 0)
				return colour;
		}
		return [255, 255, 255];
	};
	return [...document.querySelectorAll('body *')].filter((e) => e.checkVisibility() && e.closest('dialog, body') &&
		[...e.childNodes].some((node) => node.nodeType === 3 && node.data.trim())).filter((e) => {
		const style = getComputedStyle(e);
		const [a, b] = [light(parts(e instanceof SVGElement ? style.fill : style.color)), light(behind(e))];
		return (Math.max(a, b) + 0.05) / (Math.min(a, b) + 0.05) < 4.5;
	}).map((e) => e.className + ': ' + e.textContent.slice(0, 50));
})()
END
for my $dark (0, 1) {
	$page->dark($dark);
	open_key('c');
	is_deeply($page->run($pale), [], ($dark ? 'dark' : 'light') . ': keys and their dialog can be read');
	for my $part ('', 'settings') {
		$page->visit($home)->run("location.hash = '#/$part'");
		$page->wait_for('document.querySelectorAll("#member-list li, #setting-list button").length > 0
			&& document.querySelector("#summary").textContent !== ""', 'the page');
		is_deeply($page->run($pale), [], '... and ' . ($part || 'overview'));
	}
}

is($page->text('#setting-list h2'),
	join('|', 'Changed', slurp("$FindBin::Bin/../../doc/reference/settings.md") =~ /^## (.*)/mg),
	'changed settings come first, and the others in the groups of the reference');

# 5. Hidden, it asks nothing; without a server it waits for one.
$page->run('Object.defineProperty(document, "hidden", { configurable: true, get: () => true })');
my $wait = 'new Promise((done) => { setTimeout(done, 1200); })';
$page->run($wait);
my $asked = () = $page->requests;
$page->run($wait);
is(scalar(() = $page->requests), $asked, 'a hidden page asks nothing');
$page->run('delete document.hidden; document.dispatchEvent(new Event("visibilitychange"))');
$client->close;
$node->stop;
# It may have asked while the server was shutting down, and says that until it asks again.
my $lost = 'document.getElementById("lost")';
$page->wait_for("!$lost.hidden && !/shutting down/.test($lost.textContent)", 'the page to notice');
like($page->run('document.getElementById("lost").textContent'), qr/^The server has not answered/, '... and to say so');
$node->start;
$page->wait_for('document.getElementById("lost").hidden', 'the page to go on');
pass('... and the page goes on when it is back');
is_deeply([ grep { !/^(?:\Q$home\E|data:)/ } $page->requests ], [], 'nothing was asked of anybody else');
is_deeply([ $page->complaints ], [], 'and the browser had nothing to complain about');
$node->stop;

# More keys than are counted.
my $large = Kvd::Test->new('large')->init->start;
my $many = join ',', map {qq({"put":"k$_","value":1})} 1 .. 23_456;
Kvd::Http->new($large->port)
	->ask(POST => '/v1/txn', body => qq({"then":[$many]}), fields => ['Content-Type: application/json']);
$page->visit('http://localhost:' . $large->port . '/');
$page->wait_for('document.getElementById("headline").textContent === "All is well."', 'the overview');
like($page->text('#summary'), qr/holds about \d\d,000 keys\./, 'an estimate says so, and has two digits');
$large->stop;

# 6. Who comes when there is no room, or too early, gets in by himself. Browsers connect more often than they ask.
my $small = Kvd::Test->new('small')->init(max_connections => 1, reserved_connections => 0)->start;
my $only = $small->client;
$only->ping('x');
my $before = () = $page->requests;
$page->visit('http://localhost:' . $small->port . '/');
poll_until(sub { eval { $page->run('1') }; $before + 3 < (() = $page->requests) }, 60, 'the browser to ask again');
$only->close;
$page->wait_for('document.getElementById("headline")?.textContent === "All is well."', 'the overview');
pass('a browser asks again until there is room');
$small->stop;

# 7. A follower's page changes keys through the leader. If it may not forward, it shows the way there.
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0)->start;
my $leader = $cluster->wait_leader;
my ($follower) = $cluster->followers;
$leader->client->put('k', 'v');
$page->visit('http://localhost:' . $follower->port . '/#/keys');
$page->wait_for('document.querySelectorAll("#key-list li").length === 1', 'a follower to show keys');
$page->click('#key-list button')->wait_for('document.querySelector("textarea").value === "v"', 'the value');
put_value('w');
save();
closed();
is($leader->client->get('k')->{value}, 'w', 'a key is changed on the page of a follower');

sub value_at { return $_[0]->kvctl(qw(--format json config get history_max_size))->{out} }
sub open_setting { return $page->fill('#setting-filter', $_[0])->tap("#setting-list [data-name=$_[0]]") }
sub open_at { return $page->visit('about:blank')->visit('http://localhost:' . $follower->port . "/#/$_[0]") }
poll_until(sub { Kvd::Http->new($follower->port)->ask(GET => '/v1/settings')->{body} =~ /"shared":true/ }, 60,
	'the feature level');
open_at('clients')->shows('#hot-note', qr/does not lead.* at the leader, \S+:${\ $leader->port }\.$/,
	'a follower says where the hot keys are');
open_at('settings');
open_setting('history_max_size')->fill('dialog input', '100MB')->press('Enter');
$page->shows('#setting-result', qr/is now 100MB on all nodes/, 'a shared setting is saved at a follower');
for my $member ($leader, $cluster->followers) {
	ok(poll_until(sub { value_at($member) =~ /100MB/ }, 60, 'the value'), '... and a node has it');
}
$page->shows('[data-name=history_max_size] .from', qr/from cluster/, "... as the cluster's value");
open_setting('history_max_size')->tap('dialog .buttons :nth-child(2)');
$page->shows('#setting-result', qr/is removed, on all nodes/, 'the way back works');
ok(poll_until(sub { value_at($leader) !~ /100MB/ }, 60, 'the default'), '... at the leader, too');
open_at('keys');
$follower->kvctl(qw(config set follower_requests redirect));
$page->wait_for('document.querySelector("#elsewhere a") !== null', 'the page to see the setting');
is($page->run('document.querySelector("#elsewhere a").href'), 'http://127.0.0.1:' . $leader->port . '/#/keys',
	'a follower says where keys can be changed');
poll_until(sub { Kvd::Http->new($follower->port)->ask(GET => '/v1/kv/k?freshness=local')->{body} eq 'w' }, 60,
	'the follower to have the value');
$page->wait_for('document.querySelector("#key-list button") !== null', 'the list of its own copy');
$page->run('document.querySelector("#key-list button").click()');
$page->wait_for('document.querySelector("textarea").value === "w"', 'the value');
is($page->run('document.querySelectorAll("dialog .main").length'), 0, '... and does not offer it');
$page->run('document.querySelector("dialog").close(); location.hash = "#/"');
$page->wait_for('document.getElementById("headline").checkVisibility()', 'the overview');
like($page->run('document.getElementById("summary").textContent'), qr/follows ${\$leader->name}\b/, '... nor to lead');
open_at('settings');
open_setting('history_max_size')->shows('dialog', qr/kvctl config set --all history_max_size VALUE.* Close$/,
	'... nor to save what only the leader can store');
$page->quit;
$cluster->stop_node($_) for $cluster->followers, $leader;

done_testing;
