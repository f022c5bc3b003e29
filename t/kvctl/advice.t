#!/usr/bin/perl
#
# advice.t - the commands that the trial, the doctor and the restore advise are run as printed, and work.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP qw(decode_json);
use Kvd::Launcher;
use Kvd::Rdb;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

my $real = Kvd::Redis::redis_program('redis7') // plan skip_all => 'redis-server 7.0 is not installed';
my $dir = test_dir();
my $redis = Kvd::Launcher->new($real)->start('--save', '', qw(--repl-diskless-sync-delay 0),
	qw(--notify-keyspace-events Ex --maxmemory 4mb --maxmemory-policy allkeys-lru));
my $node = Kvd::Test->new->init->start;
wait_for_channels($node);

sub findings { my ($r) = @_; return map { decode_json($_) } split /\n/, $r->{out} }

sub trial
{
	my ($login, @args) = @_;
	return findings(run_command(kvd_bin('kvctl'), qw(--format json trial),
		"redis://${login}127.0.0.1:$redis->{port}", '--work-dir', $dir, @args));
}

# The command at the end of a finding, with the words in capitals filled in.
sub command_of
{
	my ($findings, $about, %words) = @_;
	my ($found) = grep { "$_->{check}: $_->{text}" =~ $about } @$findings or die "no finding matches $about\n";
	my ($line) = $found->{fix} =~ /(?:\A|: )((?:kvctl|redis-cli) .*)/ or die "no command in $found->{fix}\n";
	return $line =~ s{\b([A-Z]{4,})\b}{$words{$1} // $1}ger;
}

sub at_node { my ($run) = @_; local @ENV{qw(KVD_HOST KVD_PORT)} = ('127.0.0.1', $node->port); return $run->() }
sub follow { my $line = command_of(@_); return at_node(sub { $redis->shell($line) }) }

sub restored_key
{
	my ($folder, $key, @options) = @_;
	my $copy = Kvd::Test->new('copy' . keep_port());
	mkdir $copy->dir or die "mkdir: $!\n";
	$copy->append_conf(%Kvd::Test::SMALL);
	run_command(kvd_bin('kvd'), '-D', $copy->dir, '--restore', $folder, @options);
	my $value = $copy->start->kvctl('get', $key)->{out};
	$copy->stop;
	return $value;
}

note 'the doctor';
$node->kvctl(@$_) for [qw(put k doctor)], [qw(config set disk_reserve 0)];
sub doctor { return findings($node->kvctl(qw(--format json doctor))) }
my @found = doctor();
follow(\@found, qr/^backups/, FOLDER => "$dir/first");
is(restored_key("$dir/first", 'k'), 'doctor', 'its backup can be restored');
follow(\@found, qr/disk_reserve is 0/);
like($node->kvctl(qw(config get disk_reserve))->{out}, qr/384MB/, 'its reserve is in force');

note 'the trial';
my $replica = Kvd::Launcher->new($real)->start('--save', '', qw(--replicaof 127.0.0.1), $redis->{port});
poll_until(sub { $replica->info('master_link_status') eq 'up' });
$redis->shell('$CLI --rdb copy.rdb; $CLI acl setuser hosted on ">x" "~*" +@all -config');
sub warnings_in { return map { $_->{text} } grep { $_->{severity} eq 'warning' } @_ }
@found = trial('', qw(--for launcher));
is(scalar(grep { $_->{text} =~ /replication will stop/ } @found), 1, 'under the launcher, the replica will stop');
like(join('|', warnings_in(@found)), qr/\A[^|]*replication will stop[^|]*\z/, '... which is the only warning');
@found = trial('');
is_deeply([ grep { /--rdb/ } warnings_in(@found) ], [], 'fetching a dump changes no exit code');
follow(\@found, qr/notifications/);
my ($c, $listener) = map { Kvd::Redis->new($node->port) } 1, 2;
poll_until(sub { $listener->call(qw(CONFIG GET notify-keyspace-events))->[1] eq 'xE' });
$listener->call(qw(PSUBSCRIBE __key*));
must($c, [qw(SET k trial)], [qw(SET brief v PX 1)]);
like($listener->answer, qr/__keyevent\@0__:expired.*brief/s, 'kvd sends the same notifications');
follow(\@found, qr/--rdb will stop/, FOLDER => "$dir/second");
is(restored_key("$dir/second", 'k'), 'trial', 'its backup can be restored');

say_why('A hosted service shows a replica without an address, which is no import.');
$replica->ask('REPLICAOF NO ONE');
my $hosted = $replica->client;
$hosted->call(qw(REPLCONF ip-address 0.0.0.0));
$hosted->send_bytes("SYNC\r\n");
poll_until(sub { ($replica->info('slave0') // '') =~ /ip=0.0.0.0,port=0,state=online/ });
my (undef, @export) =
	split ' ', command_of(\@found, qr/replication will stop/, REPLICA => "127.0.0.1:$replica->{port}");
my $export = at_node(sub { start_command({ map { $_ => "$dir/export" } qw(out err) }, kvd_bin('kvctl'), @export) });
ok(poll_until(sub { $replica->ask('GET k', 'GET kvd:export') =~ /trial.*"whole":true/s }, 60,
	sub { slurp("$dir/export") }), 'the replica gets data again');
$replica->ask('INCR ping');
must($c, [qw(SET k later)]);
is(Kvd::Test::wait_for($export, 120), 4, 'a health check ends that');
like(slurp("$dir/export"), qr/1 write of others among these: .*INCR \+1.*health check/, '... and is named');

@found = trial('hosted:x@');
is(scalar(grep {/evicts/} warnings_in(@found)), 1, 'what only INFO tells of eviction is a warning');
follow(\@found, qr/evicts keys/);
$c->call('SET', $_, 'x' x 100_000) for 1 .. 80;
ok(poll_until(sub { $c->call('DBSIZE') < 50 }, 120), 'kvd evicts, also after a trial without CONFIG');
$_->stop for $node, $replica;

note 'the restore';
my $shards = Kvd::Shards->new(3)->start;
my ($first, $lost, $down) = $shards->nodes;
sub backup { return $first->kvctl(qw(--timeout 2s backup), @_) }
poll_until(sub { backup("$dir/set")->{code} == 0 }, 120);
$first->kvctl('put', "key-$_", $_) for 1 .. 12;
$down->stop;
poll_until(sub { backup("$dir/set"); $first->kvctl('backup', "$dir/set/b", '--list')->{out} =~ /^2.*\n2/m }, 120);
$down->start;
my ($folder, $newer) = $first->kvctl('restore', "$dir/set", qw(--missing --prefix key-))->{err}
	=~ /warning: "(\S+\/b)": this shard has a newer backup.*--backup (\S+)/;
ok($newer, 'kvctl restore names a newer backup that it passes over');
is($first->kvctl('restore', $folder, '--backup', $newer, qw(--missing --prefix key- --yes))->{code}, 0,
	'... which has keys');

sub restore
{
	my ($name, @options) = @_;
	my $shard = $shards->node($name);
	my $conf = slurp($shard->dir . '/kvd.conf');
	rename($shard->dir, "$dir/lost" . keep_port()) && mkdir $shard->dir or die "cannot empty $name: $!\n";
	spew($shard->dir . '/kvd.conf', $conf);
	return join '', @{ run_command(kvd_bin('kvd'), '-D', $shard->dir, '--restore', "$dir/set/$name", @options) }
		{qw(out err)};
}
$lost->stop;
my @option = restore('b') =~ /warning: this shard has a newer backup.*(--backup) (\S+)/;
ok(@option, 'a newer backup is named');
restore('b', @option);
$lost->start;
is(poll_until(sub { $first->kvctl('count')->{out} }, 120), "12\n", '... and has the newer keys');
$_->stop for $shards->nodes;
like(restore($_), qr/all shards restored: .*a new folder/, "shard $_ asks for a new folder") for $shards->names;
$_->start for $shards->nodes;
ok(poll_until(sub { backup("$dir/new")->{code} == 0 }, 120), '... which takes backups');
ok(poll_until(sub { backup("$dir/set")->{err} =~ /another cluster/ }, 120), '... unlike the old one');
$_->stop for $redis, $shards->nodes;
done_testing;
