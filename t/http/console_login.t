#!/usr/bin/perl
#
# console_login.t - the console's login and logout, by typing and clicking.
#
# Why so: a test that supplies the credentials in advance sees no form, and no prompt of the browser. The other site is
# another port of the same host, because a browser would share its cookies with that one.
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
$ENV{HOME} = test_dir(); # no ~/.kvpass

my $node = Kvd::Test->new('main')->init(port => keep_port())->start;
my $home = 'http://localhost:' . $node->port . '/';
my $page = Kvd::Browser->new;

sub ctl
{
	my ($at, @words) = @_;
	my $r = run_command(kvd_bin('kvctl'), '-D', $at->dir, @words);
	die "kvctl @words: $r->{err}" if $r->{code} != 0;
	return $r->{out} =~ s/\n\z//r;
}

sub log_in { return $page->fill('#login-user', $_[0])->fill('#login-password', $_[1])->press('Enter') }
# Runs CODE in a new tab of the same browser, which stays open. Returns a function that runs more code there.
sub in_new_tab
{
	my $first = $page->{session};
	my $id = $page->call('Target.createTarget', { url => 'about:blank' })->{targetId};
	my $tab = $page->call('Target.attachToTarget', { targetId => $id, flatten => JSON::PP::true })->{sessionId};
	my $in_tab = sub {
		$page->{session} = $tab;
		$page->call($_) for qw(Page.enable Network.enable Page.bringToFront);
		$_[0]->();
		$page->{session} = $first;
		$page->call('Page.bringToFront');
	};
	$in_tab->(@_);
	return $in_tab;
}

sub whole_page { return $page->run('document.body.textContent + document.title + location.hash') }

my $password = 'a colon: and 100% more';
spew(test_dir() . '/password', "$password\n");
ctl($node, qw(user add boss --admin --password-file), test_dir() . '/password');
ctl($node, qw(put secret:1 treasure));

subtest 'the form' => sub {
	$page->visit("$home#/keys/secret");
	$page->shows('#key-list', qr/treasure/, 'no login is needed at first');
	is($page->text('#logout'), '', '... and there is no logout');
	ctl($node, qw(auth required));
	$page->shows('#login', qr/now asks for a login/, 'then the form appears');
	unlike(whole_page(), qr/treasure/, '... in place of the keys');
	log_in('boss', 'wrong');
	$page->shows('#login-message', qr/^Wrong user or password/, 'a wrong password is told');
	is($page->run('document.activeElement.id'), 'login-password', '... and can be typed again');
	log_in('boss', $password);
	$page->shows('#key-list', qr/treasure/, 'the right one leads to the page that was open');
	$page->shows('#following', qr/as they happen/, '... whose watch has the login, too');
	ctl($node, qw(put secret:2 more));
	$page->shows('#key-list', qr/more/, '... and reports a change');

	my $size = 2 << 20;
	ctl($node, qw(redis SETRANGE secret:large), $size - 1, 'x');
	$page->call('Browser.setDownloadBehavior', { behavior => 'allow', downloadPath => test_dir() . '/downloads' });
	$page->tap('#key-list li:nth-child(3) button')->tap('dialog .note button');
	ok(poll_until(sub { grep { -s == $size } glob test_dir() . '/downloads/secret*large' }, 60, 'the file'),
		'so has a download');
	$page->press('Escape');
};

subtest 'nothing but the page has the login' => sub {
	is_deeply($page->call('Network.getAllCookies')->{cookies}, [], 'there is no cookie');
	is($page->run('localStorage.length + sessionStorage.length + document.getElementById("login-password").value'),
		'0', '... and nothing is stored');
	is($page->run('fetch("v1/kv/secret:1").then((answer) => answer.status)'), 401,
		'the browser adds nothing to a request');

	my $other = Kvd::Test->new('other')->init->start;
	in_new_tab(sub {
		$page->visit('http://localhost:' . $other->port . '/livez');
		$page->run(qq(setTimeout(() => { location.href = "${home}v1/kv/secret:1"; })));
		$page->shows('body', qr/LOGIN_NEEDED/, 'a link from another port of the host has no login');
	});
	$other->stop;
	is($page->prompts, 0, 'the browser was never told to ask for a password, and so keeps none');
	like(Kvd::Http->new($node->port)->ask(GET => '/v1/me')->{field}{'www-authenticate'}, qr/\ABasic /,
		'... but other clients are');
};

subtest 'a restart, a new password, and the logout' => sub {
	$node->stop;
	$page->shows('#lost', qr/has not answered/, 'the server is away');
	$node->start;
	ctl($node, qw(put secret:3 later));
	$page->shows('#key-list', qr/later/, '... and the login outlasts that');

	$page->tap('#key-list button')->wait_for('document.querySelector("textarea").value === "treasure"', 'the value');
	$password = ctl($node, qw(user passwd boss));
	$page->shows('#login', qr/no longer accepts your login/, 'a new password ends the login');
	unlike(whole_page(), qr/treasure/, '... and clears the screen');

	log_in('boss', $password);
	$page->shows('#key-list', qr/treasure/, 'the new password');
	my $in_tab = in_new_tab(sub {
		$page->visit("$home#/keys");
		log_in('boss', $password);
		$page->shows('#key-list', qr/treasure/, '... in a second tab, too');
	});
	my $watches = sub { scalar(() = ctl($node, 'clients') =~ /boss.*watch/g) };
	poll_until($watches, 60, 'a watch');
	$page->tap('#logout')->shows('#login', qr/You are logged out/, 'the logout');
	unlike(whole_page(), qr/treasure|secret:|keys\/secret|boss/, '... clears the screen');
	$in_tab->(sub { $page->shows('#login', qr/You are logged out/, '... also of the other tab') });
	ok(poll_until(sub { !$watches->() }, 60, 'the watch to end'), '... and ends the watch');

	log_in('boss', $password);
	$page->shows('#user', qr/boss/, 'a page with a login');
	$page->visit('about:blank')->run('setTimeout(() => history.back())');
	$page->shows('#login', qr/Password/, '... has none after it was left');
	$page->wait_for('document.readyState === "complete"', 'the page');
	$page->visit('http://plain:' . $node->port . '/');
	$page->shows('#login', qr/^Log in This address has no TLS[^:]*https:.*-L\.$/, 'without TLS there are no fields');
	is($page->prompts, 0, '... and no prompt');
};
$node->stop;

subtest 'a failover' => sub {
	run_command(kvd_bin('kvd'), '--make-secret', test_dir() . '/secret');
	my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, settings => { peer_secret_file => test_dir() . '/secret' });
	$cluster->start;
	my $leader = $cluster->wait_leader;
	my ($follower) = $cluster->followers;
	my $secret = ctl($leader, qw(user add app app:=rw));
	ctl($leader, qw(user add boss --admin));
	ctl($leader, qw(put app:1 first));
	ctl($leader, qw(auth required));
	poll_until(sub { Kvd::Http->new($follower->port)->ask(GET => '/v1/me')->{code} == 401 }, 60, 'the follower to ask');
	$page->visit('http://localhost:' . $follower->port . '/');
	log_in('app', $secret);
	$page->shows('#key-list', qr/first/, 'a login at a follower');
	$cluster->stop_node($leader);
	poll_until(sub { eval { ctl($follower, qw(put app:2 second)); 1 } }, 60, 'a new leader');
	$page->shows('#key-list', qr/second/, '... holds under the next leader');
	$page->tap('#logout')->shows('#login', qr/You are logged out/, '... until the logout');
	$cluster->stop_node($_) for $cluster->running;
};
is_deeply([ $page->complaints ], [], 'the page has met no error');
$page->quit;
done_testing;
