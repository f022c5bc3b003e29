#!/usr/bin/perl
#
# remote_replace.t - a broken upload to WebDAV destroys nothing that the archive had.
#
# Why so: WebDAV overwrites a file in place. The store is rclone's own server, and a script in front of rclone leaves
# what a lost connection leaves: a cut upload, or a deletion without the rename that should follow it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use File::Path qw(make_path);
use IO::Socket::INET;
use Kvd::Test;
use Kvd::Backup;
use Kvd::ObjectStore;

my $rclone = Kvd::ObjectStore::program('rclone') or plan skip_all => 'rclone is not installed: make test-deps';
$ENV{ 'KVD_' . uc } = $Kvd::Test::SMALL{$_}
	for qw(block_cache_size memtable_size memtable_count wal_buffers metadata_size);
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my ($dir, $address, $remote) = (test_dir(), '127.0.0.1:' . keep_port(), 'rclone:dav:kvd');
Kvd::ObjectStore::isolate($dir);
Kvd::ObjectStore::add_remote('dav', type => 'webdav', url => "http://$address");
make_path("$dir/store", "$dir/bin", $ENV{TMPDIR} = "$dir/tmp");
start_command({ err => "$dir/webdav.log" }, $rclone, qw(serve webdav --addr), $address, "$dir/store");
my $node = Kvd::Test->new('main')->init->start;
poll_until(sub { IO::Socket::INET->new($address) }, 60, 'the WebDAV server');

spew("$dir/bin/rclone", <<"END");
#!/bin/sh
for target; do :; done
case "\$BREAKS \$*" in
upload*' copyto '*.kvl*) '$rclone' copyto --ignore-times '$dir/cut' "\$target"; echo broken >&2; exit 1 ;;
rename*' moveto '*.kvl) '$rclone' deletefile "\$target"; echo broken >&2; exit 1 ;;
esac
exec '$rclone' "\$@"
END
spew("$dir/cut", 'cut');
chmod 0755, "$dir/bin/rclone" or die "chmod: $!\n";
$ENV{PATH} = "$dir/bin:$ENV{PATH}";

sub archive
{
	my ($key, $breaks) = @_;
	local $ENV{BREAKS} = $breaks // 'nothing';
	$node->client->put($key, 'v');
	my $r = $node->kvctl('archive', $remote, '--once');
	return $r->{code} == 0 ? 'done' : $r->{err} =~ /rclone cannot write .*: broken/ ? 'broken' : $r->{err};
}

sub restored
{
	my $r = Kvd::Backup->at($remote)->restore;
	return $r->{err} if $r->{code} != 0;
	my $scan = $r->{node}->start->kvctl(qw(scan k --format tsv));
	$r->{node}->stop;
	return $scan->{code} != 0 ? $scan->{err} : join ' ', $scan->{out} =~ /^(\w+)/mg;
}

is(archive($_), 'done', "$_ is archived") for qw(k1 k2);
is(archive('k3', 'upload'), 'broken', 'an upload breaks');
like(restored(), qr/\Ak1 k2\z/, '... and the earlier writes are restored');
is(archive('k4', 'rename'), 'broken', 'the rename breaks after the old file is deleted');
like(restored(), qr/\Ak1 k2( k\d)*\z/, '... and they are restored');
is(archive('k5', 'upload'), 'broken', 'the next upload breaks, too');
like(restored(), qr/\Ak1 k2( k\d)*\z/, '... and has not overwritten the only copy');
is(archive('k6'), 'done', 'the archive goes on');
is(restored(), 'k1 k2 k3 k4 k5 k6', '... with all writes');
is_deeply([ glob "$dir/store/kvd/*/*.next" ], [], '... and leaves no staged file');

done_testing;
