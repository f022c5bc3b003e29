#!/usr/bin/perl
#
# import.t - contrib/etcd-export and kvd --import-etcd.
#
# Why so: Kubernetes keeps revisions in its clients and compares them later, and locks and Events depend on leases. So
# all of these must survive. An export that lacks a part must not become a server that looks complete.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Etcd;
use Kvd::Test;

my $dir = test_dir();
my @ALL = (key => "\0", range_end => "\0");

sub import_into
{
	my ($node, $text) = @_;
	spew("$dir/export", $text);
	return run_command(kvd_bin('kvd'), '-D', $node->dir,
		(map { ('-c', "$_=$Kvd::Test::SMALL{$_}") } keys %Kvd::Test::SMALL),
		'--import-etcd', "$dir/export");
}

sub started { my ($node) = @_; $node->append_conf(%Kvd::Test::SMALL); return Kvd::Etcd->new($node->start->port) }

SKIP: {
	skip 'etcd or etcdctl is not installed', 6 if !program_path('etcd') || !program_path('etcdctl');
	my $etcd = Kvd::Etcd->new(start_etcd());
	my $lease = $etcd->grant(900, ID => 9_007_199_254_740_993);
	$etcd->put_all(map { ($_ => "of $_") } '-option', "\xff\xfe", map { ("k$_", "zero\0$_") } 1 .. 5);
	$etcd->put('k1', $_ x 1_200_000) for 'x', 'y';
	$etcd->put('leased', '', lease => $lease);
	local $ENV{ETCD_EXPORT_PAGE} = 3;
	my $export = run_command("$FindBin::Bin/../../contrib/etcd-export", "--endpoints=127.0.0.1:$etcd->{port}",
		'--command-timeout=60s',
		'--dial-timeout=60s');
	is($export->{code}, 0, 'etcd is exported in small pages') or diag $export->{err};
	my $node = Kvd::Test->new('real');
	my $r = import_into($node, $export->{out});
	like($r->{out}, qr/imported 13 keys and 1 leases/, '... and imported') or diag $r->{err};
	my $e = started($node);
	ok(eq_array($e->range(@ALL)->{kvs}, $etcd->range(@ALL)->{kvs}),
		'keys, values, revisions, versions and leases are the same');
	is_deeply([ @{ $e->must('lease/timetolive', { ID => $lease, keys => \1 }) }{qw(grantedTTL keys)} ],
		[ 900, ['leased'] ], 'the lease lives');
	$e->must('lease/revoke', { ID => $lease });
	is($e->get('leased'), undef, '... and takes its key along');
	is($node->stop, 0, 'the node stops');
}

# A revision that is above any position of the import's own log.
my $high = 5_000_000_000_000;
my $page = qq({"header":{"revision":$high},"count":3,"kvs":[)
	. qq({"key":"YQ==","create_revision":7,"mod_revision":$high,"version":4,"value":"dg=="},)
	. qq({"key":"Yg==","create_revision":8,"mod_revision":8,"version":1,"lease":5},)
	. qq({"key":"Yw==","create_revision":9,"mod_revision":9,"version":1,"lease":6}]}\n);
my $leases = qq({"id":5,"ttl":-1,"granted-ttl":0,"keys":null}\n{"id":6,"ttl":1,"granted-ttl":3,"keys":null}\n);
my $end = qq({"kvd-export":"complete"}\n);
my $node = Kvd::Test->new('made');
my %bad = (
	'has 3 keys, but its first page counts 4' => $page =~ s/"count":3/"count":4/r . $end,
	'is cut short' => $page . $leases =~ s/\n.*/\n/sr,
	'contrib/etcd-export did not make it' => $page =~ s/,"value":"dg=="//r,
	'line 5: more text follows' => $page . $leases . $end . $page,
	'is neither a snapshot of etcd nor an output of contrib/etcd-export' => "\x1f\x8b" . "\0" x 30,
	':2: a byte is not UTF-8 text' => $page . "\xfc$leases" . $end,
	'line 2: ' => $page . substr($leases, 0, 20),
	'line 1: .*impossible revisions' => $page =~ s/"mod_revision":8/"mod_revision":6/r,
	'has no output of "etcdctl get"' => $leases,
);
for my $message (sort keys %bad) {
	my $r = import_into($node, $bad{$message});
	like("$r->{code} $r->{err}", qr/\A1 kvd: .*$message/, "refused: $message");
}
my @piped = ('sh', '-c', 'echo {} | "$@"', 'sh', kvd_bin('kvd'), '-D', $node->dir, qw(--import-etcd /dev/stdin));
like(run_command(@piped)->{err}, qr/has to be a file, and not a pipe/, 'refused: a pipe');
ok(!-e $node->dir, '... and no directory is made');
like(import_into(Kvd::Test->new('saved'), "\xef\xbb\xbf" . "\n$page$leases$end \n" =~ s/\n/\r\n/gr)->{out},
	qr/imported 2 keys/, 'a byte-order mark, CRLF and empty lines do no harm');
like(import_into(Kvd::Test->new('wide'), "\xff\xfe" . "$page$leases$end" =~ s/(.)/$1\0/gsr)->{out},
	qr/imported 2 keys/, '... nor does UTF-16');

like(import_into($node, $page . $leases . $end)->{out}, qr/imported 2 keys.*left out 1 keys/s,
	'a key whose lease has ended is left out');
like(import_into($node, $page . $leases . $end)->{err},
	qr/is a data directory already: name a new/, 'a second import is refused');
is(run_command(kvd_bin('kvd'), '-D', $node->dir, '--check')->{code}, 0, 'the directory passes its check');
my $e = started($node);
cmp_ok($e->revision, '>', $high, "revisions go on above etcd's");
ok($e->watch(key => 'a', start_revision => $high + 1)->next->{compact_revision},
	'a watcher of etcd is told to list again');
ok($e->must('kv/txn', { compare => [ { key => 'a', target => 'MOD', mod_revision => $high } ],
	success => [ { request_put => { key => 'a' } } ] })->{succeeded}, 'an old revision still compares');
is_deeply([ @{ $e->get('a') }{qw(create_revision version)} ], [ 7, 5 ], '... and the key counts on');
ok(poll_until(sub { !$e->get('c') }, 30, 'the end of the lease'), 'an imported lease runs out');
is($node->stop, 0, 'the node stops');
done_testing;
