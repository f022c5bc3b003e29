#!/usr/bin/perl
#
# console_shards.t - the console of one node, in a real browser, with several shards and default settings.
#
# Why so: the page can reach only the node that it came from, and that one has only a part of the keys. People expect to
# see and change all of them there, and to be told when a shard is missing.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Browser;
use Kvd::Http;
use Kvd::Shards;
use Kvd::Test;

my $missing = Kvd::Browser->missing;
plan skip_all => $missing if $missing;
my $page = Kvd::Browser->new;

sub open_page
{
	my ($node, $part) = @_;
	return $page->visit('about:blank')->visit('http://localhost:' . $node->port . "/#/$part");
}

sub shard_rows
{
	$page->wait_for('document.querySelectorAll("#shard-list tr").length > 0', 'the table of shards');
	return [ map {s/\s+/ /gr} $page->texts('#shard-list tr') ];
}

sub wait_keys { return $page->wait_for("document.querySelectorAll('#key-list li').length === $_[0]", "$_[0] keys") }

# Change a key on the page of $node, and delete it. $owner has it.
sub edit
{
	my ($node, $owner, $key) = @_;
	for my $button ('.main', 'button:nth-child(2)') {
		open_page($node, "keys/$key");
		wait_keys(1);
		$page->click('#key-list button');
		$page->wait_for('/^(old|new)$/.test(document.querySelector("textarea").value)', 'the value');
		$page->run('document.querySelector("textarea").value = "new"');
		$page->click("dialog .buttons $button");
		$page->click('#delete-sure') if $button ne '.main';
		$page->wait_for('!document.querySelector("dialog").open', 'the dialog to close');
		is($owner->client->get($key)->{status}, 'NOT_FOUND', '... and deleted') if $button ne '.main';
		is($owner->client->get($key)->{value}, 'new', 'a key of another shard is changed') if $button eq '.main';
	}
	return;
}

# 1. Hashed keys.
my $shards = Kvd::Shards->new(3)->start;
my ($home, $middle, $last) = $shards->nodes;
my @keys = map { sprintf 'k%03d', $_ } 1 .. 130;
my %client = map { $_ => $shards->node($_)->client } $shards->names;
my %count;
$client{ $shards->name_of($_) }->put($_, 'old'), $count{ $shards->name_of($_) }++ for @keys;
$_->close for values %client;
open_page($home, '');
my $rows = shard_rows();
like($rows->[0], qr/^a this shard 1 of 1 node1 at 127.0.0.1:${\ $home->port } 0.5460 $count{a}$/,
	'the table has this shard');
like($rows->[2], qr/^c 1 of 1 node1 at 127.0.0.1:${\ $last->port } 10922.16383 $count{c}$/, '... and the others');
is($page->text('#node'), 'node1, shard a', 'the head of the page tells nodes of one name apart');
like($page->text('#summary'), qr/^\S+ serves shard a\. The 3 shards hold 130 keys\./, 'the summary adds them up');
open_page($home, 'keys');
wait_keys(100);
$page->click('#more');
wait_keys(130);
is_deeply([ sort $page->texts('#key-list .key') ], \@keys, 'the list has the keys of all shards');
edit($home, $last, (grep { $shards->name_of($_) eq 'c' } @keys)[0]);

# 2. A shard is down.
is($middle->stop, 0, 'a shard stops');
open_page($home, '');
like(shard_rows()->[1], qr/^b . No leader can be reached\./, 'the table says so');
is($page->text('#headline'), 'No status from shard b.', '... and the headline');
unlike($page->text('#summary'), qr/keys/, '... and no sum is claimed');
open_page($home, 'keys');
wait_keys($count{a} + $count{c} - 1);
like($page->text('#missing'), qr/^Some keys are missing/, 'the list has the other shards, and says that it lacks keys');
Kvd::Shards::stop($home, $last);

# 3. Ordered keys.
my ($first, $second) = map { Kvd::Test->new($_)->init(port => keep_port(), node_name => $_)->start } qw(first second);
$first->kvctl('put', $_, 'old') for 'a' .. 'f';
$first->kvctl(qw(shard add s2), '127.0.0.1:' . $second->port);
$first->kvctl(qw(shard move s2 c e));
Kvd::Shards::wait_moves($first);
poll_until(sub { Kvd::Http->new($first->port)->ask(GET => '/v1/shards')->{body} =~ /"start":"c"/ }, 60, 'the map');
open_page($first, '');
is_deeply(shard_rows(), [ 's1 this shard 1 of 1 first before c, from e 4', 's2 1 of 1 second from c before e 2' ],
	'the table has the ranges of ordered keys');
$first->kvctl(qw(shard spread c --independent));
$second->kvctl(qw(redis RENAME c a));
open_page($first, '');
$page->wait_for('document.querySelector("#refusal-list tr")?.checkVisibility()', 'the table of refusals');
like($page->text('#rule-list'), qr/^c\s*0\s*spread; independent$/, 'the page shows what is spread');
like($page->text('#refusal-list'), qr/ago\s*c and a\s*kvctl shard gather 'c'/, "... and another node's refusal");
$page->wait_for('document.getElementById("headline").textContent.includes("refused")', 'the headline to tell of it');
open_page($second, 'keys');
wait_keys(6);
is_deeply([ $page->texts('#key-list .key') ], [ 'a' .. 'f' ], 'the list is in order');
edit($first, $second, 'd');
is_deeply([ $page->complaints ], [], 'the browser had nothing to complain about');
$page->quit;
Kvd::Shards::stop($first, $second);

done_testing;
