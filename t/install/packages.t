#!/usr/bin/perl
#
# packages.t - debian/, the RPM spec and the files for containers fit what they pack.
#
# Why so: packages are built seldom, by others, and a page or program that no package has is missed late. So what
# `make install` installs is looked for in their lists here. container_network.t runs what the compose files say.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Cwd qw(abs_path);
use File::Find qw(find);
use File::Path qw(remove_tree);
use Kvd::Test;

my $tree = abs_path("$FindBin::Bin/../..");
my ($build) = test_dir() =~ m{\A(.*)/t/[^/]+\z};
my ($dir, $root) = (test_dir(), test_dir() . '/root');
my $spec = slurp("$tree/contrib/rpm/kvd.spec");
delete @ENV{qw(MAKEFLAGS MFLAGS MAKELEVEL)};
sub has { return run_command('sh', '-c', "command -v $_[0]")->{code} == 0 }

# 1. One version everywhere.
my ($version) = slurp("$tree/GNUmakefile") =~ /^VERSION = (\S+)/m;
like(slurp("$tree/debian/changelog"), qr/\Akvd \(\Q$version\E-\d+\)/, 'debian/changelog has the version');
like($spec, qr/^Version: +\Q$version\E$/m, 'the spec, too');
like(slurp("$tree/src/interfaces/libkv/kv.h"), qr/KV_VERSION "\Q$version\E"/, '... and kv.h');
my $number = 0 + sprintf '%d%02d%02d', split /\./, $version;
like(slurp("$tree/src/interfaces/libkv/kv.h"), qr/KV_VERSION_NUMBER $number\b/, '... also as a number');

# 2. Each installed file is in one package.
my $r = run_command('make', '-C', $tree, '-o', 'all', 'install', "BUILD=$build", "DESTDIR=$root", 'PREFIX=/usr',
	'SANITIZE=', 'LIBDIR=/usr/lib/here', 'UNITDIR=/lib/systemd/system');
is($r->{code}, 0, 'make install') or BAIL_OUT($r->{err});
my @installed;
find({ no_chdir => 1, wanted => sub { push @installed, s{^\Q$root\E/}{}r if !-d } }, $root);
cmp_ok(scalar @installed, '>', 40, 'there are files');

# How many of the patterns name the file, or a folder that it is in?
sub times_listed
{
	my ($file, @patterns) = @_;
	return scalar grep { my $p = quotemeta($_) =~ s/\\\*/[^\/]*/gr; $file =~ m{\A$p(?:/|\z)} } @patterns;
}
my @debian = map { slurp($_) =~ /^(\S+)/mg } glob "$tree/debian/*.install";
is_deeply([ grep { times_listed($_, @debian) != 1 } @installed ], [], 'each is in one package of Debian');
my %macro = (_bindir => 'usr/bin', _mandir => 'usr/share/man', _datadir => 'usr/share', _docdir => 'usr/share/doc',
	_unitdir => 'lib/systemd/system', _sysusersdir => 'usr/lib/sysusers.d', _libdir => 'usr/lib/here',
	_includedir => 'usr/include');
my @rpm = map { s/%\{(\w+)\}/$macro{$1}/gr } $spec =~ /^(?:%doc )?(%\{\w+\}\/\S+)$/mg;
is_deeply([ grep { times_listed($_, @rpm) != 1 } @installed ], [], '... and in one RPM');

# 3. The library has what the packages of programs were promised, and nothing that the list does not name.
SKIP: {
	skip 'nm is not installed', 1 if !has('nm');
	my @there = run_command('nm', '-D', '--defined-only', "$build/lib/libkv.so")->{out} =~ / T (\w+)/g;
	my @listed = slurp("$tree/debian/libkv0.symbols") =~ /^ (\w+)\@/mg;
	is_deeply([ sort @there ], [ sort @listed ], 'debian/libkv0.symbols has the functions of the library');
}

# 4. What the systems around them need.
my ($user, $comment, $home) = slurp("$tree/contrib/systemd/kvd.sysusers") =~ /^u (\S+) - (".*") (\S+)$/m;
like($spec, qr/^%pre\n(?:.+\n)*.* useradd .*-d \Q$home\E .*-c \Q$comment $user\E$/m, 'the RPM makes the same user');
my @checked = map {"$tree/$_"} $spec =~ m{ (t/\S+\.t)\b}g;
my %used;
while (my $file = shift @checked) {
	push @checked, map { "$tree/t/$_.pm" =~ s{::}{/}gr } grep { !$used{$_}++ && /^Kvd::/ }
		slurp($file) =~ /^use ([\w:]+)/mg;
}
is_deeply([ grep { !/^(?:Kvd::|strict|warnings)/ && $spec !~ /^BuildRequires:.* perl\($_\)/m } sort keys %used ], [],
	"the RPM asks for its tests' modules, which Fedora packs one by one");
like(slurp("$tree/debian/control"), qr/^Package: kvd\n(?:.+\n)*Depends: .*\bprocps\b/m, 'a reload has its /bin/kill');
like(slurp("$tree/debian/control"), qr/^Package: kvd\n(?:.+\n)*Depends: .*kvd-client/m, 'an import has its kvctl');
like($spec, qr/^Requires: +kvd-client/m, '... also from the RPM');
like(slurp($_), qr/^  restart: unless-stopped$/m, 'nodes come back after a reboot')
	for glob "$tree/contrib/container/compose*.yaml";
like(slurp("$tree/contrib/container/compose.yaml"), qr/^  gateway:\n    profiles: \[gateway\]$/m,
	"compose needs the gateway's port only on request");
unlike(slurp("$tree/doc/install.md"), qr/-v kvd.backups:/, "Podman takes no volume for compose's kvd_backups");
my $manifest = slurp("$tree/contrib/container/kubernetes.yaml");
is(scalar(() = $manifest =~ /allowPrivilegeEscalation: false, capabilities: \{ drop: \[ALL\]/g),
	scalar(() = $manifest =~ /^ +image: /mg), 'each container keeps the restricted Pod Security Standard');
like($manifest, qr/seccompProfile: \{ type: RuntimeDefault/, '... and so does the pod');

# A node with the manifest's settings for logins, without its cluster.
{
	my %settings = $manifest =~ /name: (KVD_(?:FIRST_\w+|USER|PASSWORD_FILE)), value: (\S+) /g;
	s{^/run/kvd}{$dir} for values %settings;
	run_command(kvd_bin('kvd'), '--make-secret', "$dir/password");
	my $node = do { local @ENV{ keys %settings } = values %settings; Kvd::Test->new('pod')->init->start };
	like($node->kvctl('get', 'k')->{err}, qr/log in/, 'in a pod, a sidecar has to log in');
	local @ENV{ keys %settings } = values %settings;
	is($node->kvctl(qw(put k v))->{code}, 0, '... and kvctl does');
	for my $path ($manifest =~ /httpGet: \{ path: (\S+),/g) {
		my $s = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $node->port) or die "connect: $!";
		print $s "GET $path HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n";
		like(scalar <$s>, qr{^HTTP/1\.1 200 }, "the probe $path needs no login");
	}
	$node->stop;
}

# 5. What the tools say.
SKIP: {
	skip 'rpmspec is not installed', 1 if !has('rpmspec');
	$r = run_command('rpmspec', '-P', "$tree/contrib/rpm/kvd.spec");
	is($r->{code}, 0, 'rpmspec reads the spec') or diag $r->{err};
}
SKIP: {
	skip 'rpmlint is not installed', 1 if !has('rpmlint');
	my @errors = grep { /: E: / && !/%mklibname/ } split /\n/, # a macro of one distribution
		run_command('rpmlint', "$tree/contrib/rpm/kvd.spec")->{out};
	is_deeply(\@errors, [], 'rpmlint finds no error');
}
SKIP: {
	my @files = glob "$tree/contrib/container/compose*.yaml";
	skip 'docker-compose is not installed', scalar @files if !has('docker-compose');
	for my $file (@files) {
		$r = run_command('docker-compose', '-f', $file, 'config', '-q');
		is($r->{code}, 0, "docker-compose reads $file") or diag $r->{err};
	}
}
done_testing;
