#!/usr/bin/perl
#
# console_truth.t - what the console shows is true, whole, and within reach of a keyboard and a phone.
#
# Why so: the page stays open while the server changes, so each case changes something after it was first shown.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Browser;
use Kvd::Http;
use Kvd::Redis;
use Kvd::Test;

my $missing = Kvd::Browser->missing;
plan skip_all => $missing if $missing;

my $node = Kvd::Test->new('main')->init(port => keep_port(), slow_log_length => 200);
sub start { local $ENV{KVD_L0_TRIGGER} = 5; return $node->start(args => [qw(-c log_level=info)]) }
start();
my $page = Kvd::Browser->new(width => 390, height => 800);
my ($zero, $two) = map { Kvd::Redis->new($node->port) } 0, 2;
$two->call(qw(SELECT 2));

sub open_page { return $page->visit('about:blank')->visit('http://localhost:' . $node->port . "/#/$_[0]") }
sub focused { return $page->run('document.activeElement.innerText') }
sub fits { return $page->run("[...document.querySelectorAll('$_[0]')].every((e) => e.scrollWidth <= e.clientWidth)") }

sub open_setting
{
	$page->fill('#setting-filter', $_[0]);
	return $page->tap("#setting-list [data-name=$_[0]]");
}

subtest 'the overview' => sub {
	my $walks = sub { ($zero->call(INFO => 'commandstats') =~ /kvd\|usage:calls=(\d+)/)[0] };
	$zero->call(qw(MSET a:1 x a:2 x report), 'x' x 5000);
	$two->call(SET => 'session:1', 'x' x 90_000);
	open_page('')->shows('#databases', qr/^Database 0 has 3 keys, database 2 has 1 key\.$/, 'the counts');
	$page->shows('#usage-prefix-list', qr/^session: in database 2 1 87\.9 kB \(no prefix\) 1 .* a: 2 /,
		'the largest prefixes');
	$page->shows('#usage-key-list', qr/^session:1 in database 2 87\.9 kB report 4\.\d+ kB/, 'the largest keys');
	ok(fits('html, #usage'), '... fit');
	$zero->call(MSET => map { ("b:$_", 1) } 1 .. 40);
	$two->call(MSET => map { ("b:$_", 1) } 1 .. 9);
	$page->shows('#databases', qr/^Database 0 has 43 keys, database 2 has 10 keys\.$/, 'the counts follow');
	$zero->call('FLUSHDB');
	$page->shows('#databases', qr/^Database 2 has 10 keys\.$/, '... also a flush');
	is($walks->(), 1, 'the keys were walked once');
	$page->tap('#usage-again')->shows('#usage-note', qr/^10 keys with/, '... and again on request');
	$page->tap('#usage-key-list a')->shows('#key-list', qr/^session:1 /, 'a row leads to its keys');
};

subtest 'elements and bytes' => sub {
	$zero->call(SADD => 'e:set', 'a b', 'a    b', 'a b ');
	open_page('keys/e:set')->tap('#key-list button')->shows('#elements', qr/a b/, 'members');
	is_deeply([ sort $page->texts('#elements td') ], [ 'a    b', 'a b', 'a b\x20' ], '... differ in their spaces');
	$zero->call(RPUSH => 'e:list', 'x' x 5000 . 'END', 1 .. 120);
	open_page('keys/e:list')->tap('#key-list button')->tap('#elements .rest');
	$page->shows('#elements tbody tr:first-child', qr/^0 x{5000}END$/, 'a long element is read to its end');
	$page->tap('#elements > button')->shows('#elements tr:last-child', qr/120$/, 'more elements');
	like(focused(), qr/^100\s/, '... and the focus is on the first of them');

	# Each kind of invalid UTF-8, next to valid and hidden characters.
	my $bytes = "\xc3\xa9\xf0\x9f\x98\x80\xe2\x80\x8b\xc0\x80\xed\xa0\x80\xf4\x90\x80\x80\xff\\\0\xe2\x82";
	$zero->call(SET => 'e:bytes', $bytes x 4000);
	open_page('keys/e:bytes')->run('{ const real = TextDecoder.prototype.decode; window.decodes = 0;
		TextDecoder.prototype.decode = function (...all) { decodes++; return real.apply(this, all); } }');
	$page->tap('#key-list button')->shows('dialog .note', qr/no plain text/, 'a binary value');
	is($page->run('document.querySelector("textarea").value.slice(0, 19)'), "\x{e9}\x{1f600}\\xe2\\x80\\x8b\\xc0",
		'... is escaped');
	cmp_ok($page->run('decodes'), '<', 100, '... without a decoder for each byte');
	$page->fill('.expiry input', '9h')->tap('dialog .main')->shows('#key-list', qr/ left/, '... is saved');
	ok($zero->call(qw(GET e:bytes)) eq $bytes x 4000, '... and is the same');
};

subtest 'addresses and the focus' => sub {
	$zero->call(MSET => map { ("100%$_", 1) } 100 .. 219);
	open_page('keys/100%')->shows('#found', qr/first 100 keys/, 'a % in the address');
	$page->press('Tab', 'Enter');
	is($page->run('document.activeElement.id + location.hash'), 'main#/keys/100%', 'skipping stays on the page');
	$page->tap('#more')->shows('#found', qr/^120 keys/, 'more keys');
	like(focused(), qr/^100%200/, '... and the focus is on the first of them');
};

subtest 'locks' => sub {
	my $http = Kvd::Http->new($node->port);
	my $lease = $node->kvctl(qw(lease grant 1h))->{out} =~ s/\n//r;
	my $name = 'deploy:production:eu-central:payments';
	is($http->ask(POST => "/v1/lock/$name?lease=$lease", body => 'worker-17.internal.example')->{code}, 200, 'a lock');
	open_page('locks')->shows('#lock-list', qr/^\Q$name\E holds it worker-17\S+ $lease \d+$/, 'has lease and token');
	ok(fits('html, #locks .card, #locks td'), '... and nothing is cut');
};

subtest 'settings' => sub {
	$node->kvctl(qw(config set max_backends 77));
	open_page('settings');
	for ([ log_level => 'command line' ], [ l0_trigger => 'environment' ]) {
		open_setting($_->[0])->shows('dialog', qr/$_->[1] sets it, and wins.* Close$/, "the $_->[1] wins");
		is($page->text('dialog button'), 'Close', '... so there is no Save');
		$page->press('Escape');
	}
	open_setting('max_backends')->shows('dialog', qr/; 77 after a restart;/, 'a value that waits');
	$page->press('Escape')->shows('[data-name=max_backends]', qr/77 after a restart/, '... is in the list, too');
	open_setting('slow_log_length')->fill('dialog input', '50')->press('Enter');
	$page->shows('[data-name=slow_log_length] .set', qr/^50$/, 'a setting is saved');
	like(focused(), qr/^slow_log_length/, '... and keeps the focus');
	$page->press('Enter')->shows('dialog .buttons', qr/Back to 200, from kvd\.conf/, 'the way back names its value');
	$page->tap('dialog .buttons :nth-child(2)')->shows('#setting-result', qr/is now 200 on \S+\.$/, '... and gives it');

	open_page('keys')->shows('#found', qr/keys/, 'another page');
	$node->stop;
	$page->shows('#lost', qr/has not answered/, 'the server is down');
	$page->tap('nav [data-page=settings]')->shows('#setting-list', qr/^The server has not answered\.$/, 'no settings');
	start();
	$page->shows('[data-name=max_backends] .set', qr/^77$/, '... until it is back');
};
is_deeply([ $page->complaints ], [], 'the page has met no error');
$page->quit;
$node->stop;
done_testing;
