#!/usr/bin/perl
#
# changing_shards.t - backups and restores around the moments at which shards come and go.
#
# Why so: the stories found these cases, but meet them only with some timings. Here each one is made to happen.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use POSIX qw(strftime);
use Time::HiRes qw(time);
use Kvd::Test;
use Kvd::Backup;
use Kvd::Shards;

$ENV{TZ} = 'UTC';
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my ($home, $second, $third) = map { Kvd::Test->new($_)->init(port => keep_port())->start } qw(s1 s2 s3);
my $folder = test_dir() . '/repo';

sub add { my ($node) = @_; return $home->kvctl('shard', 'add', $node->name, '127.0.0.1:' . $node->port)->{code} }

say_why('the only complete backup is from before there were shards');
is($home->kvctl(qw(put key value))->{code}, 0, 'a key');
is($home->kvctl('backup', $folder)->{code}, 0, 'a backup of the single server');
is(add($second), 0, 'a second shard');
$home->stop;
isnt($second->kvctl('archive', $folder, '--once')->{code}, 0, 'the archive fails without the first one');
$home->start;
my @restore = ('restore', $folder, qw(--prefix key --as old));
my ($moment) = $home->kvctl(@restore)->{err} =~ /--time '([^']+)'/;
is($home->kvctl(@restore, '--time', $moment // 'none')->{code}, 0, 'kvctl restore names a moment that works');
is($home->kvctl(qw(get old))->{out}, 'value', '... and has the key');
like(Kvd::Backup->new('repo')->restore->{err}, qr/--time '\Q$moment\E'/, 'kvd names it, too');
my $in_no_set = qr/^warning: this backup belongs to no complete set/m;
my $lone = Kvd::Backup->new('repo/s2');
my ($own) = $lone->restore(qw(--anyway --time 2020-01-01T00:00:00Z))->{err} =~ /every moment from .* to (.* UTC)/;
like($lone->restore('--time', $own // 'none')->{out}, $in_no_set, 'a moment of the second shard alone gives a warning');

say_why('the node that is asked has not heard of a new shard');
my $mapper = Kvd::Shards::hold($second, 'mapper');
is(add($third), 0, 'a third shard');
my $r = $second->kvctl('backup', $folder);
is($r->{code}, 4, 'no set is made without it');
like($r->{err}, qr/not heard of a new shard/, '... and kvctl says why');
kill 'CONT', $mapper;
is($second->kvctl('backup', $folder)->{code}, 0, 'later it waits for the news');
ok(-d "$folder/s3/sets", '... and the set has the new shard');

say_why('a moment between two sets, after a shard was removed');
is($home->kvctl('archive', $folder, '--once')->{code}, 0, 'a set with three shards');
like($home->kvctl(qw(shard remove s3))->{out}, qr/is no longer a shard/, 'the third one goes');
my $after = int(time) + 1;
poll_until(sub { time > $after }, 60, 'the next second');
is($home->kvctl('archive', $folder, '--once')->{code}, 0, 'a set without it');
$r = Kvd::Backup->new('repo/s1')->restore('--time', strftime('%Y-%m-%d %H:%M:%S', gmtime $after));
like($r->{out} . $r->{err}, qr/same options: s1 s2\b(?! s3)/, 'the restore names the shards that can be restored');
unlike($r->{out}, $in_no_set, '... and does not say that a set is missing');

say_why('a shard whose only backup failed is removed: no later backup can fill its folder');
my $fourth = Kvd::Test->new('s4')->init(port => keep_port())->start;
is(add($fourth), 0, 'a fourth shard');
$second->stop;
isnt($home->kvctl('backup', $folder)->{code}, 0, 'a backup fails');
ok(-d "$folder/s4", '... and leaves a folder for it');
$second->start;
$r = Kvd::Backup->new('repo/s4')->restore('--time', '2020-01-01 00:00:00');
my @advice = $r->{err} =~ /No set of backups has this shard.* with (--\w+) '?([^'\n]+)/;
ok(@advice, 'its refusal names what the other shards can restore') or diag $r->{err};
is($home->kvctl('restore', $folder, qw(--prefix key --as advised), @advice)->{code}, 0, '... which works');
is($home->kvctl(qw(get advised))->{out}, 'value', '... and has the key');
like($home->kvctl(qw(shard remove s4))->{out}, qr/is no longer a shard/, 'it goes');
is($home->kvctl('backup', $folder)->{code}, 0, 'a backup without it');
is($home->kvctl('backup', $folder, '--verify')->{code}, 0, '--verify passes');

say_why('at the moment that is restored, the newest shard was still an empty server of its own');
my $fifth = Kvd::Test->new('s5')->init(port => keep_port())->start;
is($fifth->kvctl(@$_)->{code}, 0, "it is tried out: @$_") for [qw(put trial 1)], [qw(delete trial)];
my $before = int(time) + 1;
poll_until(sub { time > $before + 1 }, 60, 'the second to pass');
is(add($fifth), 0, 'a fifth shard');
is($home->kvctl('archive', $folder, '--once')->{code}, 0, 'a set with it');
my @then = ('--time', strftime('%Y-%m-%d %H:%M:%S', gmtime $before));
$r = $home->kvctl('restore', $folder, qw(--prefix key --as then), @then);
is($r->{code}, 0, 'kvctl restore reads the shards of that moment') or diag $r->{err};
is($home->kvctl(qw(get then))->{out}, 'value', '... and has the key');
my $warning = qr/^warning: this server was no shard at that moment/m;
like(Kvd::Backup->new('repo/s5')->restore(@then)->{out}, $warning, 'kvd says that the new one does not belong to them');
unlike(Kvd::Backup->new('repo/s2')->restore(@then)->{out}, $warning, '... and does not say it of an older one');

say_why('all shards are replaced between two backups');
my $replaced = qr/folders beside this one have newer backups of other shards/;
is(Kvd::Backup->new('repo/s1')->restore->{code}, 0, 'the folders of removed shards are no obstacle');
my $sixth = Kvd::Test->new('s6')->init(port => keep_port())->start;
is(add($sixth), 0, 'a sixth shard');
for my $name (qw(s5 s2 s1)) {
	poll_until(sub { $sixth->kvctl('shard', 'remove', $name)->{out} =~ /no longer a shard/ }, 120, "$name to go");
}
is($sixth->kvctl('backup', $folder)->{code}, 0, 'a backup of it alone');
@advice = Kvd::Backup->new('repo/s1')->restore->{err} =~ /$replaced.* add (--\w+) '?([^'\n]+)/;
ok(@advice, 'the restore of an old shard is refused');
is(Kvd::Backup->new('repo/s1')->restore(@advice)->{code}, 0, '... unless its last state is named');
$r = Kvd::Backup->new('repo/s6')->restore;
is($r->{code}, 0, 'the new one is restored');
$_->stop for $home, $second, $third, $fourth, $fifth, $sixth;
done_testing();
