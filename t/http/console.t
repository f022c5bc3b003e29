#!/usr/bin/perl
#
# console.t - the console for a user who has only a prefix, behind nginx and under a path.
#
# Why so: that is how a team's developers meet it. Only a real browser shows which addresses the page asks for, and what
# it makes of a refusal. nginx runs with the recipe of doc/http.md, and adds the login that a person would type.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use MIME::Base64;
use Kvd::Test;
use Kvd::Browser;
use Kvd::Nginx;

my $missing = Kvd::Browser->missing || (Kvd::Nginx->program ? undef : 'no nginx here');
plan skip_all => $missing if $missing;

my $node = Kvd::Test->new('main')->init->start;
my $client = $node->client;
my $port = $node->port;
$client->put($_, 'old') for qw(app:1 other);
my $login = encode_base64('app:' . $node->kvctl(qw(user add app app:=rw))->{out} =~ s/\n//r, '');
my ($recipe) = slurp("$FindBin::Bin/../../doc/http.md") =~ /^```nginx\n(.*?)^```/ms;
my $nginx = Kvd::Nginx->start($recipe =~ s/:7400/:$port/r
	=~ s/^\}/proxy_set_header Authorization "Basic $login"; }/mr);
my $home = 'http://localhost:' . $nginx->port . '/kv/';

my $page = Kvd::Browser->new->visit($home);
$page->wait_for('document.getElementById("summary").textContent.includes("--monitor")', 'the overview');
is($page->run('document.getElementById("headline").textContent'), 'You may not see this page.',
	'the overview says why');
$page->run('location.hash = "#/keys"');
$page->wait_for('document.querySelectorAll("#key-list li").length > 0', 'the list of keys');
is($page->run('[...document.querySelectorAll("#key-list .key")].map((k) => k.textContent).join()'), 'app:1',
	'the list has the keys that the user may read');
$page->run('document.querySelector("#key-list button").click()');
$page->wait_for('document.querySelector("textarea")?.value === "old"', 'the value');
$page->run('document.querySelector("textarea").value = "new"');
$page->run('document.querySelector("dialog .main").click()');
$page->wait_for('!document.querySelector("dialog").open', 'the dialog to close');
is($client->get('app:1')->{value}, 'new', 'a value is changed');
is_deeply([ grep { !/\A(?:\Q$home\E|data:)/ } $page->requests ], [], 'the page asks for nothing outside its path');
$page->quit;

done_testing;
