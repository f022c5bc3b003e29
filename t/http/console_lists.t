#!/usr/bin/perl
#
# console_lists.t - the console shows groups of streams, users, scripts, versions and long times, in a real browser.
#
# Why so: names, prefixes and scripts come from users. So those here look like HTML, or are no text at all.
#
use strict;
use warnings;
use Test::More;
use Digest::SHA qw(sha1_hex);
use JSON::PP qw(decode_json);
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Browser;
use Kvd::Http;
use Kvd::Redis;
use Kvd::Test;

my $missing = Kvd::Browser->missing;
plan skip_all => $missing if $missing;

use constant HTML => '<img src=x onerror=alert(1)>';

my $node = Kvd::Test->new('main')->init->start;
my $redis = Kvd::Redis->new($node->port);
my $page = Kvd::Browser->new;

sub open_page { return $page->visit('about:blank')->visit('http://localhost:' . $node->port . "/#/$_[0]") }
sub get { return Kvd::Http->new($node->port)->ask(GET => $_[0]) }

# The texts of so many elements, once they are there.
sub texts
{
	my ($selector, $n) = @_;
	$page->wait_for("document.querySelectorAll('$selector').length === $n", "$n of $selector");
	return map { s/\s+/ /gr =~ s/ \z//r } $page->texts($selector);
}

subtest 'versions and times' => sub {
	my ($version) = run_command(kvd_bin('kvd'), '--version')->{out} =~ /^kvd (\S+)/;
	open_page('');
	like((texts('#member-list li', 1))[0], qr/^node1 kvd \Q$version\E, this node/, 'a node has its version');
	is($page->text('#feature-level'), 'Feature level 9.', 'the level');
	$redis->call(qw(SET ttl x EX 7199));
	open_page('keys/ttl');
	like((texts('#key-list .size', 1))[0], qr/^1 h 5\d min left$/, 'nearly two hours are not one');
};

subtest 'a stream' => sub {
	my $key = "jobs\xff";
	$redis->ask((map { [ 'XADD', $key, "$_-0", 'n', $_ ] } 1 .. 30),
		(map { [ 'XGROUP', 'CREATE', $key, $_, 0 ] } HTML, "idle\xfe"),
		[ 'XREADGROUP', 'GROUP', HTML, '<b>ada', 'COUNT', 22, 'STREAMS', $key, '>' ],
		[ 'XCLAIM', $key, HTML, "bob\x00", 0, '2-0' ]);
	open_page('keys/jobs');
	texts('#key-list button', 1);
	$page->click('#key-list button');
	is_deeply([ texts('#groups summary', 2) ],
		[ HTML . ' 22 pending, 8 unread, delivered up to 22-0', 'idle\xfe 0 pending, 30 unread, delivered up to 0-0' ],
		'its groups');
	my @rows = texts('#groups tbody tr', 22);
	like("@rows[0, 1]", qr/^<b>ada 21 .* ago bob\\x00 1 .* ago$/, 'the consumers');
	like("@rows[2, 3]", qr/^1-0 <b>ada .* ago 1 2-0 bob\\x00 .* ago 2$/, 'pending entries, with their deliveries');
	$page->click('#groups details button:not([hidden])');
	like((texts('#groups tbody tr', 24))[-1], qr/^22-0 /, 'more of them');
	$page->wait_for('document.getElementById("groups").innerText.includes("No entry is pending.")', 'the idle group');
	is($page->run('document.images.length'), 0, 'names are text');
};

subtest 'scripts and functions' => sub {
	my $script = "return 1 --" . ("\xc3\xa4" x 200) . "\n-- " . HTML;
	plan skip_all => 'kvd was built without Lua' if $redis->call('SCRIPT', 'LOAD', $script) ne sha1_hex($script);
	my $library = "#!lua name=mail\nredis.register_function{function_name='send', callback=function() return 1 end, "
		. "flags={'no-writes'}, description='" . HTML . "'}";
	$redis->ask([ 'FUNCTION', 'LOAD', $library ], map { [ 'EVAL', "return $_", 0 ] } 1 .. 100);
	open_page('scripts');
	is((texts('#library-list summary', 1))[0], 'mail 1 function: send', 'a library');
	$page->click('#library-list summary');
	is((texts('#library-list tbody tr', 1))[0], 'send no-writes ' . HTML, 'its function');
	is((texts('#library-list pre', 1))[0], $library =~ s/\n/ /r, 'its text');
	texts('#script-list summary', 100);
	$page->click('#script-list > div > button');
	my %line = map { split / /, $_, 2 } texts('#script-list summary', 101);
	like($line{ sha1_hex('return 7') }, qr/^8 B, kept for (29 d 23 h|30 days) return 7$/, 'a script of EVAL');
	like($line{ sha1_hex($script) }, qr/^443 B, kept until SCRIPT FLUSH return 1 --\x{e4}{94}$/, 'one of SCRIPT LOAD');
	$page->run("[...document.querySelectorAll('summary')].find((s) => s.innerText.includes('FLUSH')).click()");
	like((texts('#script-list pre', 1))[0], qr/\x{e4}{200} -- \Q${\ HTML}\E$/, 'all of its text');
	is($page->run('document.images.length'), 0, '... as text');
	is(get('/v1/scripts?sha1=' . '0' x 40)->{body}, qq({"scripts":[],"next":null}\n), 'no such script');
	my $long = 'return 2 --' . 'x' x 5000;
	$redis->call('SCRIPT', 'LOAD', $long);
	$node->client->checkpoint;
	is(decode_json(get('/v1/scripts?sha1=' . sha1_hex($long))->{body})->{scripts}[0]{text}, $long, 'from a value file');
	is(get('/v1/scripts?sha1=x')->{code}, 400, 'no digest');
};

subtest 'users' => sub {
	my $add = sub { $node->kvctl(qw(user add), @_)->{out} =~ s/\n\z//r };
	my %password = (boss => $add->(qw(boss --admin)), staff => $add->(qw(staff --no-password)));
	$password{app} = $add->('app', HTML . '=rw',
		qw(x:= --script --no-flush --group staff --from 127.0.0.0/8 --valid 2h));
	$add->("wide$_", '--no-password', map { $_ . ('p' x 1000) . '=r' } 1 .. 33) for 1, 2;
	my $first = decode_json(get('/v1/users')->{body});
	is(join(' ', (map { $_->{name} } @{ $first->{users} }), $first->{next}), 'app boss staff wide1 wide2', 'pages');
	$page->visit('about:blank'); # an open console would reload itself now
	$node->kvctl(qw(auth required));
	$page->log_in('boss', $password{boss});
	open_page('users');
	my @rows = texts('#user-card tbody tr', 4);
	like($rows[0], qr/^app \Q${\ HTML}\E read and write x: no access script no flush as group staff /, 'permissions');
	like($rows[0], qr{ valid for (1 h 5\d min|2 hours) 1 password only from 127.0.0.0/8$}, 'restrictions');
	is("@rows[1, 2]", 'boss all keys read and write admin 1 password staff no password', 'the others');
	like($page->text('#auth-mode'), qr/^All clients have to log in/, 'who has to log in');
	$page->click('#user-card button');
	like((texts('#user-card tbody tr', 5))[4], qr/^wide2 /, 'the next page');

	$page->quit;
	$page = Kvd::Browser->new;
	$page->log_in('app', $password{app});
	open_page('scripts');
	like((texts('#script-list .note', 1))[0], qr/^Only an administrator/, 'others see no stored scripts');
	unlike($page->text('nav a'), qr/Users/, '... and no users');
	is_deeply([ $page->refused ], [], '... and the page does not ask for them');
};
$page->quit;
$node->stop;
done_testing;
