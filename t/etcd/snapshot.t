#!/usr/bin/perl
#
# snapshot.t - "etcdctl snapshot save", and kvd --restore of its file.
#
# Why so: backup jobs trust etcdctl's exit code. So a file that it has saved must restore, with all kinds of data and at
# one position. The stream has the passwords' verifiers, and keeps tables on the disk for as long as it lasts.
#
use strict;
use warnings;
use Test::More;
use Digest::SHA qw(sha256);
use FindBin;
use lib "$FindBin::Bin/..";
use MIME::Base64;
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::H2;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

use constant SNAPSHOT => '/etcdserverpb.Maintenance/Snapshot';

my $dir = $ENV{HOME} = test_dir();
seed();

sub admin
{
	my ($node, @words) = @_;
	my $r = run_command(kvd_bin('kvctl'), '-D', $node->dir, @words);
	die "kvctl @words: $r->{err}" if $r->{code} != 0;
	return $r->{out} =~ s/\n\z//r;
}

sub restore
{
	my ($name, $bytes, @options) = @_;
	my $node = Kvd::Test->new($name);
	spew("$dir/file", $bytes);
	return ($node, run_command(kvd_bin('kvd'), '-D', $node->dir,
		(map { ('-c', "$_=$Kvd::Test::SMALL{$_}") } keys %Kvd::Test::SMALL), '--restore', "$dir/file", @options));
}

sub restored
{
	my ($node, $r) = restore(@_);
	die $r->{err} if $r->{code} != 0;
	$node->append_conf(%Kvd::Test::SMALL);
	return $node->start;
}

sub blobs { return join '', map { field($_, 3) } @_ }
sub held { return scalar(() = glob $_[0]->dir . '/snapshots/*') }
sub noise { return pack 'N*', map { rand 2**32 } 1 .. $_[0] / 4 }
sub call { my ($node, @fields) = @_; my $c = Kvd::H2->new($node->port); $c->finish($c->start(SNAPSHOT, '', @fields)) }

sub read_on
{
	my ($c, $id) = @_;
	$c->{stream}{$id}{unread} = 0;
	$c->{granted}{$id} += 2**30;
	$c->frame(Kvd::H2::WINDOW_UPDATE, 0, $id, pack 'N', 2**30);
	return $c->finish($id);
}

my $node = Kvd::Test->new('main')->init(audit_log => 'audit.log')->start;
is(restored('new', blobs(@{ call($node)->{messages} }))->stop, 0, 'the snapshot of a new node restores');

my ($e, $redis) = (Kvd::Etcd->new($node->port), Kvd::Redis->new($node->port));
my %values = map { ("k$_" => noise($_ % 2 ? 200_000 : 1000)) } 1 .. 12;
$redis->call('SET', $_, $values{$_}) for keys %values;
$redis->call('HSET', 'hash', map { ("f$_", $_) } 1 .. 1000);
my $lease = $e->grant(900);
$e->put('leased', 'v', lease => $lease);
admin($node, 'checkpoint');
$redis->call('SET', 'in the log', $values{'in the log'} = noise(300_000));
$redis->call(qw(RPUSH list a b c));
my $leased = $e->get('leased');

# The client takes one window, and the rest only after all has changed.
my $c = Kvd::H2->new($node->port);
my $id = $c->start(SNAPSHOT, '', unread => 1);
$c->flush;
poll_until(sub { held($node) }, 30, 'the snapshot to begin');
like($c->finish($c->start(SNAPSHOT, ''))->{message}, qr/getting a snapshot already/, 'a connection gets one at a time');
is($c->finish($c->start(PUT, put_request('later', 'v')))->{status}, 0, '... and its other calls go on');
$redis->call('SET', $_, 'changed') for keys %values;
admin($node, 'checkpoint');
my @messages = @{ read_on($c, $id)->{messages} };
my $snapshot = blobs(@messages);
my $left = length $snapshot;
is(scalar(grep { ($left -= length field($_, 3)) != (field($_, 2) // 0) } @messages), 0, 'remaining_bytes counts down');
ok(length($snapshot) % 512 == 32 && sha256(substr $snapshot, 0, -32) eq substr($snapshot, -32),
	'the SHA-256 follows a multiple of 512 bytes');
ok(poll_until(sub { !held($node) }, 30, 'the release'), 'the tables are released');
like(slurp($node->dir . '/audit.log'), qr/"copy all data".*"OK"/, 'the audit log has the copy');

my $copy = restored('copy', $snapshot);
my ($copied, $copied_redis) = (Kvd::Etcd->new($copy->port), Kvd::Redis->new($copy->port));
is(scalar(grep { $copied->get($_)->{value} ne $values{$_} } keys %values), 0, 'values are as of the beginning');
is($copied->get('later'), undef, '... and a later key is absent');
is(join(' ', map { $copied_redis->call(@$_) } [qw(HLEN hash)], [qw(LINDEX list 2)]), '1000 c', 'collections are there');
is_deeply([ $copied->get('leased'), $copied->must('lease/timetolive', { ID => $lease })->{grantedTTL} ],
	[ $leased, 900 ], 'so are revisions and leases');
ok(!-e $copy->dir . '/snapshot.tmp', 'the unpacked files are gone');
$copy->stop;

spew("$dir/snapshot", $snapshot);
mkdir "$dir/unpacked";
is(run_command('tar', '-xf', "$dir/snapshot", '-C', "$dir/unpacked")->{code}
	. run_command(kvd_bin('kvctl'), 'backup', "$dir/unpacked", '--verify')->{code}, '00',
	'tar makes a folder of backups of it');
like(run_command(kvd_bin('kvd'), '-D', "$dir/other", '--import-etcd', "$dir/snapshot")->{err},
	qr/use --restore instead of --import-etcd/, '--import-etcd names the right option');

sub flipped { my ($at) = @_; my $bytes = $snapshot; substr($bytes, $at, 1) ^= "\x40"; return $bytes }
sub summed { my $bytes = substr $_[0], 0, -32; return $bytes . sha256($bytes) }
for ([ 'is empty', '' ],
	[ 'cut short: it has only 5 bytes', substr $snapshot, 0, 5 ],
	(map { [ "cut short: it has $_ bytes instead of", substr $snapshot, 0, $_ ] } 5120 + 32, length($snapshot) - 32),
	[ 'something was appended', "$snapshot\n" ],
	(map { [ 'SHA-256 at its end does not match', flipped($_) ] } 0, 513, 700_000, -1),
	[ 'format 2, this kvd knows 1', summed($snapshot =~ s/format\t1/format\t2/r) ],
	[ 'leave out --time', $snapshot, qw(--lsn 5) ])
{
	my ($message, @arguments) = @$_;
	my ($bad, $r) = restore('bad', @arguments);
	like("$r->{code} $r->{err}" . (-e $bad->dir ? 'a directory is left' : ''), qr/\A1 kvd: .*$message.*\n\z/,
		"refused: $message");
}
my ($bad, $r) = restore('bad', summed($snapshot =~ s{backups/\w{16}/LOG}{'backups/' . '../' x 5 . 'x/LOG'}er));
like($r->{err}, qr/begins no file of a backup/, 'a name outside the folder is refused');
ok(!-e $bad->dir . '/snapshot.tmp' && !-e $bad->dir . '/kvd.control', '... and no data is left');

$redis->call('SET', $_, $values{$_}) for keys %values;
admin($node, 'checkpoint');
admin($node, qw(config set client_timeout 500ms));
poll_until(sub { admin($node, qw(config get client_timeout)) =~ /500/ }, 30, 'the setting');
$c = Kvd::H2->new($node->port);
$id = $c->start(SNAPSHOT, '', unread => 1);
$c->flush;
ok(poll_until(sub { slurp($node->dir . '/audit.log') =~ /(?:"copy all data".*"OK".*){3}/s && !held($node) }, 30,
	'the end of the call'), 'a client that does not read loses its tables');
admin($node, qw(config set client_timeout 10min));
poll_until(sub { admin($node, qw(config get client_timeout)) !~ /500/ }, 30, 'the setting');

my %token = map { admin($node, 'user', 'add', @$_); ($_->[0] => admin($node, qw(token add), $_->[0])) }
	[qw(boss --admin)], [qw(former --admin)], [qw(app =rw)];
spew("$dir/password", "password\n");
admin($node, qw(user passwd boss --password-file), "$dir/password");
admin($node, qw(auth required));
is(call($node)->{message} =~ s/%20/ /gr, 'etcdserver: user name is empty', 'a snapshot needs a login');
is_deeply([ @{ call($node, fields => [ token => $token{app} ]) }{qw(status messages)} ], [ 7, [] ],
	'... of an administrator');
$c = Kvd::H2->new($node->port);
$id = $c->start(SNAPSHOT, '', unread => 1, fields => [ token => $token{former} ]);
$c->flush;
poll_until(sub { held($node) }, 30, 'the snapshot to begin');
admin($node, qw(user revoke former --admin));
is(read_on($c, $id)->{status}, 7, '... until its end');
my $stream = Kvd::Etcd->new($node->port, token => $token{boss})->stream('maintenance/snapshot', {});
$snapshot = '';
while (defined(my $blob = $stream->next->{blob})) { $snapshot .= decode_base64($blob) }
$copy = restored('users', $snapshot);
is(join(' ', map { Kvd::Etcd->new($copy->port, token => $_)->call('kv/range', { key => 'k' })->{code} // 0 }
	undef, $token{app}), '3 0', "the gateway's snapshot restores, with users and the need to log in");
$copy->stop;

SKIP: {
	skip 'etcdctl is not installed', 1 if !program_path('etcdctl');
	$r = etcdctl($node->port, qw(--user=boss:password snapshot save), "$dir/saved");
	is($r->{code} . (restore('etcdctl', slurp("$dir/saved")))[1]{code}, '00', "etcdctl's file restores")
		or diag $r->{err};
}

my ($largest) = sort { -s $b <=> -s $a } glob $node->dir . '/{tables,values}/*.kv[tv]';
open my $file, '+<:raw', $largest or die "$largest: $!";
seek $file, 1000, 0;
print {$file} 'damage';
close $file or die "$largest: $!";
is(call($node, fields => [ token => $token{boss} ])->{status}, 15, 'a damaged table fails the call');
$node->stop;

run_command(kvd_bin('kvd'), '--make-secret', "$dir/secret");
my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0, settings => { peer_secret_file => "$dir/secret" })->start;
wait_for_etcd_api($cluster->nodes);
my ($leader, $follower) = ($cluster->leader, $cluster->followers);
is(call($follower)->{status}, 7, 'a cluster with a secret gives no snapshot without a login');
admin($leader, qw(user add boss --admin));
my $token = admin($leader, qw(token add boss));
$cluster->wait_settled;
Kvd::Etcd->new($leader->port)->put('newest', 'v');
$copy = restored('follower', blobs(@{ call($follower, fields => [ token => $token ])->{messages} }));
ok(Kvd::Etcd->new($copy->port)->get('newest'), "a follower's snapshot has the newest write");
ok(Kvd::Etcd->new($copy->port)->put('alone', 'v'), '... and restores as a cluster of one');
$copy->stop;
$cluster->stop_node($_) for $cluster->nodes;

my $shards = Kvd::Shards->new(2)->start;
like(call(($shards->nodes)[0])->{message} =~ s/%20/ /gr, qr/set of shards.*kvctl backup/, 'a shard refuses');
$_->stop for $shards->nodes;
done_testing;
