#!/usr/bin/perl
#
# import_snapshot.t - kvd --import-etcd with the files of a real etcd: its snapshot, and member/snap/db.
#
# Why so: the file has all old revisions, and deleted keys. etcd adds permissions up, while kvd's longest prefix
# decides. An etcd with logins must not become an open server, whichever way it is imported.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Etcd;
use Kvd::Test;

plan skip_all => 'etcd or etcdctl is not installed' if !program_path('etcd') || !program_path('etcdctl');
my $dir = $ENV{HOME} = test_dir();
my @ALL = (key => "\0", range_end => "\0");
my $port = start_etcd();
my $etcd = Kvd::Etcd->new($port);

sub must_run { my ($r) = @_; die "$r->{out}$r->{err}" if $r->{code} != 0; return $r->{out} }
sub saved { must_run(etcdctl($port, @_, qw(snapshot save), "$dir/saved")); return slurp("$dir/saved") }

sub import_bytes
{
	my ($name, $bytes, %settings) = @_;
	my $node = Kvd::Test->new($name);
	%settings = (%Kvd::Test::SMALL, %settings);
	spew("$dir/file", $bytes);
	return ($node, run_command(kvd_bin('kvd'), '-D', $node->dir, (map { ('-c', "$_=$settings{$_}") } keys %settings),
		'--import-etcd', "$dir/file"));
}

sub started { my ($node) = @_; $node->append_conf(%Kvd::Test::SMALL); return Kvd::Etcd->new($node->start->port) }
sub local_admin { my ($node, @words) = @_; return must_run(run_command(kvd_bin('kvctl'), '-D', $node->dir, @words)) }

like((import_bytes('empty', saved()))[1]{out}, qr/imported 0 keys and 0 leases, as of revision 1\n.*auth open/s,
	'an etcd that was never written to is imported');

my ($lease, $revoked) = map { $etcd->grant(900, ID => $_) } 9_007_199_254_740_993, 5;
for my $round (0 .. 19) {
	$etcd->put_all(map { (sprintf('many/%04d', $round * 70 + $_) => "of round $round " x 20) } 0 .. 99);
}
$etcd->put_all(map { ($_ => "of $_") } "\xff\xfe", "zero\0byte", qw(again a/1 a/b/1 a/b/c/1 solo solo2 own/1 m));
$etcd->must('kv/compaction', { revision => $etcd->del('again'), physical => \1 });
$etcd->put('large', $_ x 300_000) for 'x', 'y';
$etcd->put('again', '');
$etcd->put("on $_", 'v', lease => $_) for $lease, $revoked;
$etcd->must('lease/revoke', { ID => $revoked });
my $revision = $etcd->del('many/0100', range_end => 'many/0300');
my $kvs = $etcd->range(@ALL)->{kvs};
my $snapshot = saved();

my %forms = ('a snapshot' => $snapshot, 'a snapshot without its checksum' => substr($snapshot, 0, -32),
	'member/snap/db' => slurp("$dir/etcd.$port/member/snap/db"));
for my $form (sort keys %forms) {
	my ($node, $r) = import_bytes($form =~ s/\W//gr, $forms{$form});
	like($r->{out}, qr/imported ${\ scalar @$kvs} keys and 1 leases, as of revision $revision\n/, "$form is imported")
		or diag $r->{err};
	is(scalar $r->{out} =~ /has no checksum/, $form ne 'a snapshot', '... and a missing checksum is named');
	my $e = started($node);
	ok(eq_array($e->range(@ALL)->{kvs}, $kvs), '... with the same keys, values, revisions, versions and leases');
	is_deeply([ @{ $e->must('lease/timetolive', { ID => $lease, keys => \1 }) }{qw(grantedTTL keys)} ],
		[ 900, ["on $lease"] ], '... and the lease lives');
	$node->stop;
}

sub flipped { my ($bytes, $at) = @_; substr($bytes, $at, 1) ^= "\x40"; return $bytes }
my $page = unpack 'x24 V', $snapshot;
my $root = unpack 'x32 Q<', $snapshot;
my $bare = substr $snapshot, 0, -32;
for ([ 'is empty', '' ],
	[ 'cut short: it has only 100 bytes', substr $snapshot, 0, 100 ],
	[ 'cut short: it has \d+ of at least', substr $snapshot, 0, 5 * $page ],
	[ 'cut short, or something was appended', substr $snapshot, 0, -1 ],
	[ 'SHA-256 at its end does not match', flipped($snapshot, index $snapshot, 'y' x 100) ],
	[ 'meta page 0 has a wrong checksum', flipped($bare, 40) ],
	[ 'meta page 1 has a wrong checksum', flipped($bare, $page + 40) ],
	[ "page $root has the number of another page", flipped($bare, $root * $page) ],
	[ 'it has no bucket "authUsers"', $bare =~ s/authUsers/authUzers/gr ],
	[ 'its beginning is damaged', flipped($snapshot, 17) ])
{
	my ($node, $r) = import_bytes('bad', $_->[1]);
	like("$r->{code} $r->{err}" . (-e $node->dir ? 'a directory is left' : ''), qr/\A1 kvd: .*$_->[0].*\n\z/,
		"refused: $_->[0]");
}
like(run_command(kvd_bin('kvd'), '-D', "$dir/other", '--restore', "$dir/saved")->{err},
	qr/use --import-etcd instead of --restore/, '--restore names the right option');

my %roles = (wide => [ [ READWRITE => prefix('a/') ], [ READ => prefix('a/b/c/') ] ],
	narrow => [ [ READ => prefix('a/b/') ], [ READ => key => 'solo' ], [ WRITE => key => 'l', range_end => 'p' ] ],
	app => [ [ WRITE => prefix('own/') ] ], 'all:read' => [ [ READ => @ALL ] ], root => []);
my %users = (root => ['root'], app => [qw(wide narrow app)], reader => ['all:read'], 'no name' => ['root']);
my @ctl = (etcdctl_command($port));
for my $role (sort keys %roles) {
	must_run(run_command(@ctl, qw(role add), $role));
	for (@{ $roles{$role} }) {
		my ($type, %keys) = @$_;
		must_run(run_command(@ctl, qw(role grant-permission), $role, lc $type,
			$keys{key} eq "\0" ? ('--prefix', '') : grep {defined} @keys{qw(key range_end)}));
	}
}
for my $user (sort keys %users) {
	must_run(run_command(@ctl, qw(user add), $user eq 'reader' ? ($user, '--no-password') : "$user:password"));
	must_run(run_command(@ctl, qw(user grant-role), $user, $_)) for @{ $users{$user} };
}
my ($node, $r) = import_bytes('disabled', saved());
like($r->{out}, qr/made 3 users and 2 groups.*asks other machines for one/s, 'users alone require no login of all');

must_run(etcdctl($port, qw(auth enable)));
$snapshot = saved('--user=root:password');
($node, $r) = import_bytes('users', $snapshot);
like($r->{out}, qr/^\Q$_\E/m, "the import says: $_") for 'role "narrow" loses r on the single key "solo"',
	'role "narrow" loses w on the keys from "l" up to "p"', 'role "app" is no group', 'role "all:read" is no group',
	'user "no name" is left out', 'etcd asked for logins';
is(join(' ', $r->{out} =~ /^  kvctl -D \S+ user passwd (\S+)$/mg), 'app root', '... and who needs a password');
my $e = started($node);
is($e->call('kv/range', { key => 'm' })->{error}, 'etcdserver: user name is empty', 'the server asks for a login');
like($e->call('auth/authenticate', { name => 'root', password => '' })->{error}, qr/authentication failed/,
	'a user without a password cannot log in');
like(local_admin($node, qw(user show reader)), qr/certificate/, 'a user that had none may log in by a certificate');
spew("$dir/password", "password\n");
local_admin($node, qw(user passwd), $_, '--password-file', "$dir/password") for qw(root app reader);

sub logged_in
{
	my ($at, $name) = @_;
	return Kvd::Etcd->new($at,
		token => Kvd::Etcd->new($at)->must('auth/authenticate', { name => $name, password => 'password' })->{token});
}

sub permissions
{
	my ($client, @keys) = @_;
	return join ' ', map { ($client->call('kv/range', { key => $_ })->{code} ? '-' : 'r')
		. ($client->call('kv/put', { key => $_ })->{code} ? '-' : 'w') } @keys;
}

my @keys = qw(a/1 a/b/1 a/b/c/1 own/1 solo2 z);
is(permissions(logged_in($_->[1], 'app'), @keys), 'rw rw rw -w -- --', "permissions add up in $_->[0]")
	for [ etcd => $port ], [ kvd => $node->port ];
is(permissions(logged_in($node->port, 'app'), qw(solo m)), '-- --', 'what does not fit is not granted');
is(permissions(logged_in($node->port, 'reader'), qw(a/1 z)), 'r- r-', 'a role for all keys fits');
is_deeply(logged_in($node->port, 'root')->must('auth/role/list')->{roles}, [qw(narrow wide)],
	'root is an administrator, and roles are groups');
$node->stop;

($node, $r) = import_bytes('first', $snapshot, first_user => 'root', first_password_file => "$dir/password");
started($node);
is(permissions(logged_in($node->port, 'root'), 'z') . permissions(Kvd::Etcd->new($node->port), 'z'), 'rw--',
	'first_user has its password at once');
$node->stop;
like((import_bytes('bad', substr($snapshot, 0, -32) =~ s/authEnabled/authEnablEd/gr))[1]{err},
	qr/enables authentication cannot be read/, 'damage does not open the server');

($node, $r) = import_bytes('export', must_run(run_command("$FindBin::Bin/../../contrib/etcd-export",
	@ctl[ 1 .. $#ctl ], '--user=root:password')));
is(permissions(started($node), 'z'), '--', 'neither does an export');
is($node->stop, 0, 'the node stops');
done_testing;
