#!/usr/bin/perl
#
# console_health.t - the overview tells of backups, and does not say "All is well" while something needs an operator.
#
# Why so: people who read that sentence look no further. Two shards, because the trouble may be in the other one.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Browser;
use Kvd::Clocks;
use Kvd::Cluster;
use Kvd::Damage;
use Kvd::Shards;
use Kvd::Test;

my $missing = Kvd::Browser->missing;
plan skip_all => $missing if $missing;
plan skip_all => 'the hook for clocks needs Linux' if $^O ne 'linux';
my $page = Kvd::Browser->new;

sub shows
{
	my ($id, $pattern, $name) = @_;
	my $text;
	eval { poll_until(sub { ($text = $page->run("document.getElementById('$id')?.textContent") // '') =~ $pattern }) };
	return like($text, $pattern, $name);
}

sub backup
{
	my ($node, $folder, $days_ago) = @_;
	local $ENV{KVD_TEST_CLOCK_OFFSET_MS} = -$days_ago * 86400_000;
	return is($node->kvctl('backup', test_dir() . "/$folder")->{code}, 0, "a backup, $days_ago days ago");
}

my $clocks = Kvd::Clocks->new;
my $cluster = Kvd::Cluster->new(clocks => $clocks, proxy => 0)->start;
my $leader = $cluster->wait_leader;
my ($follower) = $cluster->followers;
$page->visit('http://localhost:' . $leader->port . '/');
shows(headline => qr/\AAll is well\.\z/, 'all is well');
shows(backups => qr/\ANo backup has been made\. No archive is running\.\z/, '... without backups');
backup($leader, 'one', 3);
shows(headline => qr/\AThe newest backup is 3 days old\.\z/, 'an old backup is named');
shows(backups => qr/\AThe newest backup is 3 days old\./, '... in both lines');
my $archive = start_command({}, kvd_bin('kvctl'), '-p', $leader->port, 'archive', test_dir() . '/two');
shows(backups => qr/backup is \d+ seconds? old\. The archive has the writes up to \d+ seconds? ago\./, 'an archive');
shows(headline => qr/\AAll is well/, '... and its backup end the warning');
kill 'KILL', $archive;
waitpid $archive, 0;

$clocks->wrong($follower, 300);
shows(headline => qr/\ANode ${\ $follower->name}: its clock is 300 s ahead\./, 'the wrong clock of another node');
$page->visit('http://localhost:' . $follower->port . '/');
shows(headline => qr/\AThe clock of node ${\ $follower->name} is 300 s ahead\./, '... and of this one');
$clocks->wrong($follower, 0);
$clocks->jump(2 * 3600);
$cluster->wait_for(sub {
	$cluster->kvctl(qw(put k v));
	return !$follower->client->stats('backup.')->{'backup.archived_ms'};
}, 60, 'the cluster to forget the archive');
shows(headline => qr/\AThe archive is 12\d minutes behind\./, 'a stopped archive, also when its hold is over');

my $shards = Kvd::Shards->new(2)->start;
my ($here, $there) = $shards->nodes;
damage_table($there, '{' . $shards->key_of('b') . '}');
$page->visit('http://localhost:' . $there->port . '/');
shows(headline => qr/\AThis node has a damaged table/, 'a damaged table: its node says so');
ok($page->run('parseFloat(getComputedStyle(headline).fontSize) < 30'), '... in smaller letters, since that is long');
$page->visit('http://localhost:' . $here->port . '/');
shows(headline => qr/\AShard b: .*damaged/, '... and so does another shard');
is_deeply([ $page->complaints ], [], 'the page has met no error');
$page->quit;
done_testing;
