#!/usr/bin/perl
#
# remote.t - backups in a remote of rclone: each command that takes a folder, and a store that fails.
#
# Why so: the store is a real S3 server behind a link that the test slows down and breaks. Without that server, a
# remote that leads to a local folder stands in, and the parts that need S3 are skipped.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Digest::SHA qw(sha256_hex sha512_base64);
use File::Path qw(make_path);
use File::Temp ();
use Kvd::Test;
use Kvd::Backup;
use Kvd::ObjectStore;
use Kvd::Proxy;

Kvd::ObjectStore::program('rclone') or plan skip_all => 'rclone is not installed: make test-deps';
$ENV{ 'KVD_' . uc } = $Kvd::Test::SMALL{$_}
	for qw(block_cache_size memtable_size memtable_count wal_buffers metadata_size);
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $dir = test_dir();
Kvd::ObjectStore::isolate($dir);
my $s3 = Kvd::ObjectStore::program('weed') && Kvd::ObjectStore->start($dir, reader => [qw(Read List)],
	writer => [qw(Read Write List)]);
my $node = Kvd::Test->new('main')->init->start;
my $proxy = $s3 && Kvd::Proxy->start(s3 => '127.0.0.1:' . $s3->port);
make_path($ENV{TMPDIR} = "$dir/tmp");
chdir $dir or die "chdir: $!\n";

sub kvctl
{
	my $r = $node->kvctl(@_);
	die "kvctl @_: $r->{code} $r->{err}" if $r->{code} != 0;
	return $r->{out};
}

# So many kB that do not compress.
sub write_keys
{
	my ($prefix, $kb) = @_;
	spew('load', join '', map { my $k = "$prefix$_"; "$k\t" . join('', map { sha512_base64("$k/$_") } 1 .. 12) . "\n" }
		1 .. $kb);
	return kvctl('load', 'load');
}

sub contents { return sha256_hex(($_[0] // $node)->kvctl(qw(scan k --format tsv))->{out}) }
sub restore { return Kvd::Backup->at(shift)->restore(@_) }

sub restored
{
	my $r = restore(@_);
	return $r->{err} if $r->{code} != 0;
	my $sum = contents($r->{node}->start);
	$r->{node}->stop;
	return $sum;
}

sub objects { return [ sort split /\n/, rclone(qw(lsf -R --files-only), $_[0]) ] }
sub put_object { return run_command({ stdin => $_[1] }, 'rclone', 'rcat', $_[0])->{code} == 0 || die "no $_[0]\n" }
sub temporary { return glob "$dir/tmp/kvd-*" }
sub start_kvctl { spew('err', ''); return start_command({ err => 'err' }, kvd_bin('kvctl'), '-p', $node->port, @_) }

say_why('names that are no remote');
my $r = $node->kvctl('backup', 's3://bucket/kvd');
like($r->{err}, qr{is a URL.*write rclone:REMOTE:bucket/kvd}, 'a URL is refused with the right spelling');
like($node->kvctl('backup', 'store:bucket/kvd')->{err}, qr{write rclone:store:bucket/kvd}, 'so is REMOTE:PATH');
like(restore('store:bucket/kvd')->{err}, qr{write rclone:store:bucket/kvd}, '... also by kvd');
like($node->kvctl('backup', $_)->{err}, qr/does not name a remote and a folder/, "and $_") for qw(rclone:x rclone:x:);
like($node->kvctl('backup', 'at-12:30')->{err}, qr/becomes a local folder.*--yes/, 'a colon is doubted');
$node->kvctl(qw(backup at-12:30 --yes));
ok(-d 'at-12:30/backups', '... and --yes makes the folder');
rename 'at-12:30', 'rclone:old:folder' or die "rename: $!\n";
like(kvctl(qw(backup rclone:old:folder --verify)), qr/every byte is as/, 'a folder that exists keeps its meaning');
like($node->kvctl(qw(backup rclone:unknown:x))->{err}, qr/rclone cannot list "unknown:x": .*config file/,
	'a remote that rclone does not know');
{
	local $ENV{PATH} = "$dir/tmp";
	$r = $node->kvctl(qw(backup rclone:store:bucket/kvd));
	like("$r->{code} $r->{err}", qr/^2 .*need the program rclone, which is not in PATH/, 'rclone is missing');
}

write_keys('k', 2000);
$node->client->checkpoint;
write_keys('k-in-log', 10);
if ($s3) {
	$s3->remote('store');
	$s3->remote('far', port => $proxy->port('s3'));
	$s3->remote($_, user => $_) for qw(reader writer);
	$s3->wait_ready('store:bucket');
} else {
	Kvd::ObjectStore::add_remote('store', type => 'alias', remote => "$dir/store");
}
my ($place, $remote) = ('store:bucket/a $b', 'rclone:store:bucket/a $b');

say_why('backup, drill, archive, restore');
my ($id) = split /\t/, kvctl('backup', $remote, qw(--format tsv));
my ($table) = grep {/\.kvt$/} my @objects = @{ objects($place) };
is_deeply([ grep { !m{^files/\w{16}\.kv[tv]$} } @objects ], [ map {"backups/$id/$_"} qw(BACKUP LIST LOG) ],
	'the remote has the backup, and no lock');
write_keys('k-second', 10);
{
	local %ENV = (%ENV, HOME => "$dir/home");
	delete @ENV{qw(RCLONE_CONFIG XDG_CONFIG_HOME)};
	make_path("$dir/home/.config/rclone");
	spew("$dir/home/.config/rclone/rclone.conf", slurp('rclone.conf'));
	like(kvctl('backup', "$remote/", qw(--drill drill --format table)), qr/has exactly what/,
		'a drill, with the configuration in HOME');
}
kvctl('archive', $remote, '--once');
write_keys('k-third', 1200);
kvctl('archive', $remote, '--once');
my $third = contents();
my $lsn = $node->client->put('k-last', 'v')->{version};
kvctl('archive', $remote, '--once');
is(scalar(grep {/\.kvl$/} @{ objects($place) }), 2, 'the archive continues a small file, and ends a large one');
is(restored($remote), contents(), 'the newest state is restored');
{
	local $ENV{RCLONE_CONFIG} = 'rclone.conf';
	is(restored($remote, '--lsn', $lsn), $third, '... and an earlier one, with a relative name of the configuration');
}
SKIP: {
	my $other = -d '/dev/shm' && (stat _)[0] != (stat $dir)[0] && eval { File::Temp->newdir(DIR => '/dev/shm') };
	skip 'there is no second file system', 1 if !$other;
	local $ENV{TMPDIR} = "$other";
	is(restored($remote), contents(), '... and the newest one from downloads that cannot be linked');
}
is(kvctl('restore', $remote, qw(--prefix k-in-log --as back: --format tsv --backup), $id), "10\n", 'kvctl restore');
is_deeply([ temporary() ], [], 'no temporary file is left');

say_why('what a cut upload leaves is no backup');
put_object("$place/backups/20991231T000000Z/LOG", 'cut');
like(kvctl('backup', $remote, qw(--expire 1ms)), qr/removed 1 backup /, '--expire');
is(scalar(grep {/^backups/} @{ objects($place) }), 3, '... leaves the newest backup, and removes the remains');
like(kvctl('backup', $remote, '--verify'), qr/every byte is as it was written/, '--verify');

say_why('damage');
my $bytes = rclone('cat', "$place/$table");
put_object("$place/$table", substr($bytes, 0, 5000) . ~substr($bytes, 5000, 1) . substr($bytes, 5001));
$r = $node->kvctl('backup', $remote, '--verify');
like("$r->{code} $r->{out}", qr/^2 "\Q$remote\E\/$table" is damaged: its checksum/, '--verify names a changed object');
$r = restore($remote);
like($r->{err}, qr/nothing was restored: "\Q$remote\E\/$table" is damaged: its checksum/, 'so does a restore');
is_deeply([ grep { -f && /\.kvt$|control/ } glob $r->{node}->dir . '/{*,*/*}' ], [], '... and stores nothing');
put_object("$place/$table", substr($bytes, 0, 5000));
like(restore($remote)->{err}, qr/nothing was restored: .*$table" is damaged: it has 5000 bytes/, 'a cut object');

say_why('damage that rclone finds');
Kvd::ObjectStore::add_remote('secret', type => 'crypt', remote => "$dir/secret", filename_encryption => 'off',
	password => rclone(qw(obscure test)) =~ s/\n//r);
kvctl(qw(backup rclone:secret:kvd));
$bytes = slurp("secret/kvd/$table.bin");
spew("secret/kvd/$table.bin", substr($bytes, 0, 5000) . ~substr($bytes, 5000, 1) . substr($bytes, 5001));
$r = restore('rclone:secret:kvd');
like($r->{err}, qr/nothing was restored: rclone cannot read from "secret:kvd": $table: Failed/, 'an encrypted object');
is_deeply([ grep { -f && /\.kv[tv]$|control/ } glob $r->{node}->dir . '/{*,*/*}' ], [], '... and nothing is stored');

say_why('a store that has folders, as SFTP');
Kvd::ObjectStore::add_remote('disk', type => 'alias', remote => "$dir/disk");
kvctl(qw(backup rclone:disk:kvd)) for 1, 2;
spew("disk/kvd/$_.39329f26.partial", 'cut') for $table, 'files/foreign';
kvctl(qw(backup rclone:disk:kvd --expire 1ms));
is_deeply([ glob 'disk/kvd/files/*.partial' ], ['disk/kvd/files/foreign.39329f26.partial'],
	'--expire removes what an interrupted upload of a table has left');
is(scalar(my @kept = glob 'disk/kvd/backups/*'), 1, '--expire leaves no empty folder');
is($node->kvctl(qw(backup disk/kvd --verify))->{code}, 0, '... so it is a sound folder on the machine of the store');
{
	my $mask = umask 022;
	kvctl(qw(archive rclone:disk:private --once));
	umask $mask;
	is_deeply([ grep { (stat)[2] & 077 } 'disk/private', glob 'disk/private/{*,*/*,*/*/*}' ], [],
		'nobody else can read it');
}
SKIP: {
	skip 'only root gives files to another user', 2 if $> != 0;
	make_path('service', { mode => 0700 });
	chown 12345, 12345, 'service' or die "chown: $!\n";
	is(run_command(kvd_bin('kvd'), qw(-D service --restore rclone:disk:private))->{code}, 0,
		"root restores into a service's directory");
	is_deeply([ grep { (stat)[4] != 12345 } glob 'service/{*,*/*}' ], [], '... whose user gets the linked tables, too');
}
SKIP: {
	skip 'it needs /proc', 1 if $^O ne 'linux';
	make_path('telling');
	spew('telling/rclone', "#!/bin/sh\ncase \"\$*\" in */out-*) (readlink /proc/\$\$/fd/1 >>'$dir/streams') ;; esac\n"
		. 'exec ' . Kvd::ObjectStore::program('rclone') . " \"\$@\"\n");
	chmod 0755, 'telling/rclone';
	local $ENV{PATH} = "$dir/telling:$ENV{PATH}";
	kvctl(qw(backup rclone:disk:streams));
	like(slurp('streams'), qr{\A(?:.*/tmp/kvd-remote-\w+/kvd-.*\n)+\z},
		"rclone's output is in the folder that a kill removes");
}
for my $command ([ kvd_bin('kvctl'), '-p', $node->port, qw(backup rclone:disk:private) ],
	[ kvd_bin('kvd'), qw(-D ignoring --restore rclone:disk:private) ])
{
	my $run = run_command($^X, '-e', '$SIG{CHLD} = "IGNORE"; exec @ARGV', @$command);
	is($run->{code}, 0, "$command->[3] works for a parent that ignores SIGCHLD") or diag $run->{err};
}
spew("$kept[-1]/BACKUP", substr slurp("$kept[-1]/BACKUP"), 0, 100);
like($node->kvctl(qw(backup rclone:disk:kvd))->{err},
	qr/remove the folder of the newest backup.*BACKUP" is damaged$/, 'a cut BACKUP is no damage on the server');

say_why('the lock of another machine');
my $lock = "$place/.lock-backup-00000000-1";
put_object($lock, time . "000\tthere\n");
like($node->kvctl('backup', $remote, qw(--expire 1ms))->{err}, qr/process 1 on there .*is working in/, 'it holds');
put_object($lock, (time - 301) . "000\tthere\n");
kvctl('backup', $remote);
is(restored($remote), contents(), 'it lapses, and the next backup replaces the cut object');

SKIP: {
	skip 'SeaweedFS is not installed: make test-deps', 21 if !$s3;
	local @ENV{qw(RCLONE_RETRIES RCLONE_LOW_LEVEL_RETRIES)} = (1, 1);
	my $far = 'rclone:far:bucket/far';

	# The link is too slow for the table to get through.
	my $uploading = sub {
		$proxy->set('s3', state => 'open', rate => 20_000);
		my $pid = start_kvctl('backup', $far);
		poll_until(sub { () = glob "$dir/tmp/kvd-*/out-*/*.kv?" }, 120, sub { 'an upload: ' . slurp('err') });
		return $pid;
	};

	{
		local $ENV{RCLONE_S3_NO_CHECK_BUCKET} = 'false';    # rclone's default
		$r = $node->kvctl(qw(archive rclone:writer:bucket/least --once));
		is($r->{code}, 0, 'the keys need no permission to create a bucket') or diag $r->{err};
	}

	say_why('a new bucket, and buckets that keep versions');
	like($node->kvctl(qw(backup rclone:store:bukcet/kvd))->{err}, qr/warning: the bucket .* did not exist/, 'a typo');
	rclone(qw(backend versioning store:bukcet Enabled));
	is(restored('rclone:store:bukcet/kvd'), contents(), 'a restore finds the backups after versioning was turned on');
	$s3->put('locked', qw(-H x-amz-bucket-object-lock-enabled:true));
	is($node->kvctl(qw(archive rclone:store:locked/kvd --once))->{err}, '', 'backup and archive with object lock');
	is(restored('rclone:store:locked/kvd'), contents(), '... are restored');

	say_why('refused uploads and lost connections');
	$r = $node->kvctl(qw(backup rclone:reader:bucket/refused));
	like("$r->{code} $r->{err}", qr/^2 .*rclone cannot write to "reader:bucket\/refused": .*Access ?Denied/, 'refused');

	my $pid = $uploading->();
	like($node->kvctl(qw(backup rclone:store:bucket/far))->{err}, qr/process $pid on .* is working/, 'one at a time');
	$proxy->set('s3', state => 'blocked');
	$node->client->put('k-while-it-waits', 'v');
	ok(poll_until(sub { grep { slurp($_) =~ /k-while-it-waits/ } glob "$dir/tmp/kvd-*/*/backups/*/LOG" }, 120, 'log'),
		'a backup that waits for the store goes on reading the log');
	$proxy->set('s3', state => 'reset');
	is(Kvd::Test::wait_for($pid, 120), 4, 'a backup fails when the store is lost');
	like(slurp('err'), qr/rclone cannot write to "far:bucket\/far\/files"/, '... and says why');
	like(restore('rclone:store:bucket/far')->{err}, qr/holds no backups/, '... and there is no backup');
	$r = $node->kvctl('backup', 'rclone:far:bucket/a $b', '--verify');
	like("$r->{code} $r->{err}", qr/^2 kvctl: .*rclone cannot list/, '--verify does not take that for damage');

	$pid = $uploading->();
	kill 'KILL', $pid;
	waitpid $pid, 0;
	$proxy->set('s3', rate => 0);
	ok(poll_until(sub { !(() = temporary()) }, 60, 'the keeper'), 'kill -9 leaves no temporary file');
	ok(poll_until(sub { !grep {/lock/} @{ objects('store:bucket/far') } }, 60, 'the keeper'), '... and no lock');

	{
		local $ENV{RCLONE_RETRIES} = 3;
		$pid = $uploading->();
		$proxy->cut('s3');
		$proxy->set('s3', rate => 0);
		is(Kvd::Test::wait_for($pid, 120), 0, 'a backup survives a broken connection') or diag slurp('err');
	}
	is(restored($far), contents(), '... and is restored');

	$pid = start_kvctl('archive', $far, qw(--every 300ms));
	my $state = sub {
		my $text = run_command(qw(rclone cat store:bucket/far/log/STATE))->{out};
		return length $text == 56 ? unpack 'x32 Q<', $text : 0;
	};
	poll_until($state, 120, 'the archive');
	$proxy->set('s3', state => 'reset');
	$lsn = $node->client->put('k-meanwhile', 'v')->{version};
	ok(poll_until(sub { slurp('err') =~ /warning: rclone cannot write/ }, 120, 'a warning'), 'the archive warns');
	$proxy->set('s3', state => 'open');
	ok(poll_until(sub { $state->() > $lsn }, 120, 'the archive'), '... and goes on when the store is back');
	kill 'TERM', $pid;
	waitpid $pid, 0;
	is(restored($far), contents(), '... with the writes of that time');

	say_why('a store that fails at the last object');
	make_path('bin');
	spew('bin/rclone', "#!/bin/sh\ncase \"\$*\" in *copyto*/BACKUP) echo 'no room' >&2; exit 1 ;; esac\n"
		. 'exec ' . Kvd::ObjectStore::program('rclone') . " \"\$@\"\n");
	chmod 0755, 'bin/rclone';
	local $ENV{PATH} = "$dir/bin:$ENV{PATH}";
	like($node->kvctl('backup', $far)->{err}, qr/rclone cannot write ".*BACKUP": no room/, 'the backup fails');
	is(scalar(() = kvctl('backup', $far, qw(--list --format tsv)) =~ /^\d{8}T/mg), 1, '... and does not count');
	$proxy->stop;
}

chdir '/';
done_testing;
