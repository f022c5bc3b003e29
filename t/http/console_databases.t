#!/usr/bin/perl
#
# console_databases.t - the console counts and edits the databases 1 to 15, and its graphs begin before it was opened.
#
# Why so: database 0 has a key of the same name, so a request that loses its database shows. Lower bounds make the
# server's hour shorter.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP qw(decode_json);
use List::Util qw(sum0);
use Kvd::Browser;
use Kvd::Http;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

use constant SAMPLES => 12; # 360, halved five times

my $missing = Kvd::Browser->missing;
plan skip_all => $missing if $missing;

sub start_scaled
{
	local $ENV{KVD_TEST_BOUNDS_SHIFT} = $_[0];
	return Kvd::Test->new("halved$_[0]")->init(port => keep_port())->start;
}

my ($node, $hasty) = map { start_scaled($_) } 2, 5;
my $page = Kvd::Browser->new;
my ($zero, $one) = map { Kvd::Redis->new($node->port) } 0, 1;
$one->call(qw(SELECT 1));

sub open_page { return $page->visit('about:blank')->visit('http://localhost:' . $node->port . "/#/$_[0]") }
sub shows { return $page->wait_for("$_[1].test(document.querySelector('$_[0]')?.innerText)", "$_[1] in $_[0]") }

sub samples
{
	my ($value, $of) = (@_, $node);
	return @{ decode_json(Kvd::Http->new($of->port)->ask(GET => "/v1/status?samples$value")->{body})->{samples} };
}

sub choose
{
	return $page->run("{ const s = document.getElementById('database'); s.value = $_[0]; "
		. "s.dispatchEvent(new Event('change')) }");
}

# 1. The last hour.
poll_until(sub { samples('') }, 60, 'the first sample');
$zero->call(qw(SET a:1 zero));
$one->ask([qw(SET a:1 one)], [qw(XGROUP CREATE a:stream workers 0 MKSTREAM)], [ 'SET', 'z', 'v' x 100_000 ]);
$zero->ask(([qw(GET a:1)]) x 500);
my @samples;
poll_until(sub { sum0(map { $_->{reads} } @samples = samples('')) >= 500 }, 60, 'the reads in the samples');
cmp_ok($samples[-1]{stored_bytes}, '>', 100_000, 'a sample has the bytes of all databases');
ok(scalar(grep { $_->{writes} && $_->{log_sync} } @samples), '... and writes with their syncs');
ok(!grep({ $_->{time_ms} <= $samples[-1]{time_ms} } samples("=$samples[-1]{time_ms}")), 'only newer ones on request');

open_page('overview');
shows('#summary', '/holds 4 keys/');
unlike($page->text('.chart:nth-child(1) .scale'), qr/\A10\|/, 'the scale fits the reads from before the page');

my $oldest = poll_until(sub { (samples('', $hasty))[0] }, 60, 'a sample');
poll_until(sub { (samples('', $hasty))[0]{time_ms} > $oldest->{time_ms} }, 60, 'the ring to go round');
cmp_ok(scalar(samples('', $hasty)), '<=', SAMPLES, 'the oldest sample makes room');

# 2. Counts, and the choice.
is($page->text('#databases'), 'Database 0 has 1 key, database 1 has 3 keys.', 'each database is counted');
$page->click('#databases span:nth-child(2) a');
shows('#key-list', '/a:1\\s+one[^]*a:stream/');
$page->click('#key-list button');
$page->wait_for('document.querySelector("textarea")?.value === "one"', 'the value');
$page->run('document.querySelector("textarea").value = "new"');
$page->click('dialog .main');
shows('#key-list', '/a:1\\s+new/');
is($zero->call(qw(GET a:1)) . $one->call(qw(GET a:1)), 'zeronew', 'a key is changed in its database');
$page->click('#key-list li:nth-child(2) button');
ok(shows('dialog', '/workers/'), 'a stream shows its groups');
$page->run('location.hash = "#/keys"');
shows('#key-list', '/^a:1\\s+zero/');
ok(!$page->run('document.querySelector("dialog").open'), 'another database closes the dialog');
choose(2);
shows('#found', '/no keys in database 2/');
is($page->run('location.hash'), '#/keys//2', 'the address names the database');

# 3. Another shard has the database.
my $second = Kvd::Test->new('second')->init(port => keep_port())->start;
for ([ 'add', 's2', '127.0.0.1:' . $second->port ], [ qw(move s2 m), '' ]) {
	is($node->kvctl('shard', @$_)->{code}, 0, "shard $_->[0]");
	Kvd::Shards::wait_moves($node);
}
open_page('overview');
shows('#summary', '/2 shards hold 4 keys/');
like($page->text('#shard-list tr:nth-child(2)'), qr/\b3\s*\z/, 'a shard counts all its databases');
$page->shows('#usage-key-list', qr/^z in database 1 97\.7 kB .*a:1/, 'the largest keys are those of all shards');
open_page('keys//1');
ok(shows('#found', '/^3 keys/'), '... and its keys are listed');
is_deeply([ $page->complaints ], [], 'the page has met no error');

# 4. A user of one prefix.
my $alone = Kvd::Test->new('alone')->init->start;
my $password = $alone->kvctl(qw(user add app --grant a:=rw))->{out} =~ s/\n//r;
$alone->kvctl(qw(put --database 1), $_, 'one') for qw(a:1 z);
$page->visit('about:blank')->log_in('app', $password)->visit('http://localhost:' . $alone->port . '/');
shows('#found', '/no keys that you may read/');
choose(1);
shows('#found', '/^1 key/');
$page->click('#grants a');
$page->wait_for('document.getElementById("prefix").value === "a:"', 'the prefix');
is($page->run('location.hash'), '#/keys/a%3A/1', 'a user of one prefix chooses, too, and stays there');
$page->quit;
done_testing;
