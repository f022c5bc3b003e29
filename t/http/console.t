#!/usr/bin/perl
#
# console.t - the console for users with different permissions, and behind nginx under a path.
#
# Why so: that is how a team's developers meet it. Only a real browser shows which addresses the page asks for, and that
# it offers nothing which the server then refuses.
# nginx runs with the recipe of doc/monitoring.md, and adds the login that a person would type.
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

my $missing = Kvd::Browser->missing;
plan skip_all => $missing if $missing;

my $node = Kvd::Test->new('main')->init->start;
my $client = $node->client;
my $port = $node->port;
$client->put($_, 'old') for qw(app:1 cfg:1 other);
my %grants = (app => [qw(app:=rw cfg:=r inbox:=w)], reader => ['=r'], watch => ['--monitor'], boss => ['--admin'],
	keeper => ['--backup']);
my %password = map { $_ => $node->kvctl(qw(user add), $_, @{ $grants{$_} })->{out} =~ s/\n//r } keys %grants;
my $page = Kvd::Browser->new;

# Returns the pages that the user is offered.
sub come_as
{
	my ($user, $part) = @_;
	$page->visit('about:blank')->log_in($user, $password{$user})->visit("http://localhost:$port/#/$part");
	$page->wait_for("document.getElementById('user').textContent === 'logged in as $user'", "the page of $user");
	return $page->text('nav a');
}

sub listed
{
	$page->wait_for('document.querySelectorAll("#key-list li").length > 0', 'the list of keys');
	return $page->text('#key-list .key');
}

# Opens the key at this place of the list, and returns the buttons of its dialog.
sub open_key
{
	my ($i) = @_;
	$page->run('document.querySelector("dialog").close()');
	$page->click("#key-list li:nth-child($i) button");
	$page->wait_for('document.querySelector("textarea")?.value === "old"', 'the value');
	return $page->text('dialog button');
}

sub save
{
	my ($value) = @_;
	$page->run("document.querySelector('textarea').value = '$value'");
	$page->click('dialog .main')->wait_for('!document.querySelector("dialog").open', 'the dialog to close');
	return;
}

sub name_key { $page->run('document.getElementById("dialog-title").select()'); $page->type($_[0]); return }

sub open_setting
{
	$page->wait_for('document.querySelector("#setting-list button") !== null', 'the settings');
	$page->run('document.getElementById("setting-filter").focus()');
	$page->type('log_level')->click('#setting-list button');
	return $page->text('dialog button');
}

# 1. A user with some prefixes.
is(come_as('app', ''), 'Keys|Locks|Clients', 'a user with prefixes has only keys, locks and clients');
is(listed(), 'app:1|cfg:1', '... and starts with those that it may read');
is($page->text('#grants'), 'Your permissions: app: (read and write), cfg: (read only), inbox: (write only).',
	'... and is told its permissions');
is(open_key(1), 'Save|Delete|Cancel', 'a key that it may write');
is(open_key(2), 'Close', 'a key that it may only read');
come_as('app', 'keys/other');
$page->wait_for('document.getElementById("found").textContent !== ""', 'the search');
is($page->text('#found'), 'You may not read keys that begin with other.', 'a search elsewhere says why it is empty');
$page->click('#new-key');
is($page->run('document.getElementById("dialog-title").value'), 'app:', 'a new key begins where it may be written');
name_key('cfg:2');
ok($page->run('document.querySelector("dialog .main").disabled'), '... and cannot be saved elsewhere');
name_key('inbox:1');
like($page->text('dialog .message'), qr/Save replaces it/, 'a key that may only be written has a warning');
save('letter');
is($client->get('inbox:1')->{value}, 'letter', '... and is stored');

# 2. The others.
is(come_as('reader', 'settings'), 'Keys|Locks|Clients', 'a reader has only those, whatever the address says');
is(listed(), 'app:1|cfg:1|inbox:1|other', '... all of them');
is($page->text('#new-key') . open_key(1), 'Close', '... and no button that writes');
is(come_as('watch', 'keys'), 'Overview|Locks|Clients|Slow|Limits|Settings', 'a monitor has no keys');
$page->wait_for('document.getElementById("headline").textContent === "All is well."', 'the overview');
unlike($page->text('#summary'), qr/keys/, '... nor their number');
come_as('watch', 'settings');
is(open_setting(), 'Close', '... and cannot change a setting');
like($page->text('dialog'), qr/Only an administrator/, '... but is told who can');
is(come_as('boss', 'settings'), 'Overview|Keys|Locks|Clients|Slow|Limits|Scripts|Users|Settings',
	'an administrator has all pages');
is(open_setting(), 'Save|Cancel', '... and can change a setting');
for my $case ([ app => 'Locks|Leases' ], [ watch => 'Leases|Watchers of this node' ]) {
	come_as($case->[0], 'locks');
	$page->wait_for('[...document.querySelectorAll("#locks .card:not([hidden]) .note")].at(-1)?.textContent',
		'the lists');
	is($page->text('#locks h2'), $case->[1], "the page of locks, for $case->[0]");
}
is(come_as('keeper', ''), '', 'a user for backups has no page');
like($page->text('#summary'), qr/needs the permission/, '... and is told why');
is_deeply([ $page->refused ], [], 'the server has refused nobody anything');
is_deeply([ $page->complaints ], [], '... and the browser had nothing to complain about');
$page->quit;

# 3. Behind nginx.
SKIP: {
	skip 'no nginx here', 3 if !Kvd::Nginx->program;
	my $login = encode_base64("app:$password{app}", '');
	my ($recipe) = slurp("$FindBin::Bin/../../doc/monitoring.md") =~ /^```nginx\n(.*?)^```/ms;
	my $nginx = Kvd::Nginx->start($recipe =~ s/:7400/:$port/r
		=~ s/^\}/proxy_set_header Authorization "Basic $login"; }/mr);
	my $home = 'http://localhost:' . $nginx->port . '/kv/';
	$page = Kvd::Browser->new->visit($home);
	is(listed(), 'app:1|cfg:1', 'behind a proxy, the list has the keys that the user may read');
	open_key(1);
	save('new');
	is($client->get('app:1')->{value}, 'new', '... a value is changed');
	is_deeply([ grep { !/\A(?:\Q$home\E|data:)/ } $page->requests ], [], '... and nothing outside its path is asked');
	$page->quit;
}

done_testing;
