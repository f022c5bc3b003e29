#!/usr/bin/perl
#
# imitations.t - kvd has none of the faults that other servers with etcd's API have had.
#
# Why so: each of these faults left Kubernetes wrong without an error, and random calls do not find most of them. They
# concern progress, counts, concurrent writes, followers and restores. The numbers are those of the projects' trackers.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::Test;

plan skip_all => 'python3-etcd3 is not installed' if !has_grpc();
my $node = Kvd::Test->new('main')->init->start;
my $e = Kvd::Etcd->new($node->port, grpc => 1);
my $progress = { progress_request => {} };

sub progress_of { my $m = $_[0]->send($progress)->next; return "$m->{watch_id} $m->{header}{revision}" }
sub revisions { return map { $_->{kv}{mod_revision} } @_ }

my $notified = $e->watch(prefix('quiet/'), progress_notify => \1);

say_why('kine 267, 543, 568, 602: progress was not answered, had revision 0, or overtook events');
my $w = $e->watch(prefix('p/'));
like(progress_of($w), qr/\A-1 [1-9]\d*\z/, 'progress is answered, with a revision, before anything was written');
my $revision = $e->put('other', 1);
is(progress_of($w), "-1 $revision", '... and with the current revision after a write to another key');
is($e->revision, $revision, '... which is the one that reads name');
$w = $e->watch(prefix('p/'), start_revision => $revision + 1);
is(progress_of($w), "-1 $revision", 'a watch from the next revision gets progress');
my @written = map { $e->put("p/$_", 'v' x 20_000) } 1 .. 60;
$w = $e->stream('watch', { create_request => { prefix('p/'), start_revision => $written[0] } }, $progress);
cmp_ok($w->next->{header}{revision}, '<', $written[0], 'the answer "created" of a watch in the past is not beyond it');
is_deeply([ revisions($w->events_until($written[-1])) ], \@written, 'all its events come');
ok(!grep({ !$_->{events} } @{ $w->{messages} }), '... and no progress comes before them');
is($w->next->{header}{revision}, $written[-1], '... but after them');

$w = $e->watch(prefix('p/'), start_revision => $written[-1] + 25_000)->send($progress);
$e->put('other', 'v' x 100) for 1 .. 3;
$revision = $e->put('other', 'v' x 6000);
cmp_ok($w->next->{header}{revision}, '>=', $revision, 'progress waits until the start of a future watch is reached');

my @writes = map { $e->stream('kv/put', { key => "race/$_", value => 1 })->half_close } 1 .. 50;
$w = $e->stream('watch', map { +{ create_request => { prefix('race/'), start_revision => $revision,
	prev_kv => $_ } } } \0, \1);
for (51 .. 300) {
	push @writes, $e->stream('kv/put', { key => "race/$_", value => 1 })->half_close;
	$w->send($progress) if $_ % 5 == 0;
}
my @answered = sort { $a <=> $b } map { $_->next->{header}{revision} } @writes;
my ($told, $wrong, $answers, @got) = (0, 0, 0, [], []);
while ($answers < 50 || grep { @$_ < 300 } @got) {
	my $m = $w->next;
	my @revisions = revisions(@{ $m->{events} || [] });
	push @{ $got[ $m->{watch_id} // 0 ] }, @revisions;
	$wrong += grep { $_ <= $told } @revisions;
	next if ($m->{watch_id} // 0) != -1;
	($told, $answers) = ($m->{header}{revision}, $answers + 1);
	$wrong += grep { @$_ && $_->[-1] > $told } @got;
}
is($wrong, 0, 'among concurrent writes, progress is neither ahead of an event nor behind one');

say_why('Xline 848, 677: concurrent writes got one revision, and watch events were lost');
is(scalar keys %{ { map { ($_ => 1) } @answered } }, 300, 'concurrent writes have different revisions');
is_deeply(\@got, [ \@answered, \@answered ], '... and each watcher gets each once, in order');

say_why('kine 271: the count was cut at the limit, or was of another revision');
$revision = $e->put_all(map { (sprintf('list/%04d', $_) => $_) } 1 .. 3000);
$e->del('list/1', range_end => 'list/2');
my $last = $e->put('list/9999', 'late');
my ($from, @counts, @keys, %headers) = ('list/');
for (my $more = 1; $more;) {
	my $page = $e->range(prefix('list/'), key => $from, limit => 700, revision => $revision, keys_only => \1);
	push @counts, $page->{count};
	push @keys, map { $_->{key} } @{ $page->{kvs} };
	($more, $from, $headers{ $page->{header}{revision} }) = ($page->{more}, "$keys[-1]\0", 1);
}
is("@counts", '3000 2300 1600 900 200', 'each page counts all keys that are left at its revision');
is(scalar @keys, 3000, '... and the pages have them all');
is(join(' ', keys %headers), $last, '... while the header has the current revision');
is($e->range(prefix('list/'), key => "$keys[699]\0", limit => 700)->{count}, 1301,
	'the same page of now has its own count');

say_why("kine's log: a creation had a previous key, the revision fell, no answer to a cancel, no version in Status");
$w = $e->watch(key => 'again', prev_kv => \1);
$e->put('again', 1);
$e->del('again');
my $created = ($w->events_until($e->put('again', 2)))[2];
is_deeply([ $created->{prev_kv}, @{ $created->{kv} }{qw(version create_revision)} ],
	[ undef, 1, $created->{kv}{mod_revision} ],
	'a key that is made again has no previous key, and is new');
ok($w->send({ cancel_request => { watch_id => 0 } })->next->{canceled}, 'cancelling is answered');
like($e->must('maintenance/status')->{version}, qr/\A3\.6\.\d+\z/, 'Status has a version of three numbers');
my $quiet = $notified->next;
ok(!$quiet->{events} && !$quiet->{watch_id} && $quiet->{header}{revision} > $notified->{created}{header}{revision},
	'a quiet watch that asked for it is told the progress by itself');
$revision = $e->del('again');
$e->must('kv/compaction', { revision => $revision });
is($node->kvctl('checkpoint', '--compact')->{code}, 0, 'the deletion that was written last is compacted');
$node->kill9('walwriter');
$node->wait_restart(1);
my $gateway = Kvd::Etcd->new($node->port);
cmp_ok($gateway->revision, '>=', $revision, 'the revision has not fallen after that and a crash');

say_why('etcd 16028: a restore lowered the revision, and caches stayed stale');
my $folder = test_dir() . '/backup';
is($node->kvctl('backup', $folder)->{code}, 0, 'a backup');
my $lost = $gateway->put('lost', 1);
my $restored = Kvd::Test->new('restored');
is(run_command(kvd_bin('kvd'), '-D', $restored->dir, '--restore', $folder)->{code}, 0, '... is restored');
$restored->append_conf(%Kvd::Test::SMALL);
$e = Kvd::Etcd->new($restored->start->port, grpc => 1);
cmp_ok($e->revision, '>', $lost, 'its revision is above that of a lost write');
my $end = $e->watch(key => 'lost', start_revision => $lost + 1)->next;
ok($end->{canceled} && $end->{compact_revision} > $lost, 'a watcher of the old server is told to list again');
ok($e->range(key => 'other', revision => $end->{compact_revision})->{kvs},
	'... and the revision that it is told can be read');
is($_->stop, 0, $_->name . ' stops') for $node, $restored;

say_why('KubeBrain 8, 12: only the leader ran watches, and only Txn, Watch and Range existed');
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0)->start;
wait_for_etcd_api($cluster->nodes);
my ($one, $other) = map { Kvd::Etcd->new($_->port, grpc => 1) } $cluster->followers;
$w = $one->watch(key => 'k');
my $lease = $other->grant(600);
$revision = $other->put('k', 'v', lease => $lease);
is($one->range(prefix('k'), revision => $revision)->{count}, 1, 'a follower reads what another has written');
$other->must('lease/revoke', { ID => $lease });
is_deeply([ map { $_->{type} // 'PUT' } $w->events_until($revision + 1) ], [qw(PUT DELETE)], '... and runs watches');
done_testing;
