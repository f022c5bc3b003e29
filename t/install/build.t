#!/usr/bin/perl
#
# build.t - a build says which optional libraries it has, and follows them when they arrive.
#
# Why so: on a machine with only gcc and make, kvd builds without TLS and compression. That must not go unnoticed, and
# installing the libraries has to change it. A whole second build takes minutes, so this one copies the objects of the
# real build, and compiles only the files that depend on a library.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Cwd qw(abs_path);
use File::Find qw(find);
use Kvd::Test;

my $tree = abs_path("$FindBin::Bin/../..");
my $dir = test_dir();
my ($real) = $dir =~ m{\A(.*)/t/[^/]+\z};
plan skip_all => 'the objects were built for a sanitizer' if $real =~ /-(?:address|thread|undefined)/;
delete @ENV{ qw(MAKEFLAGS MFLAGS MAKELEVEL V), grep {/^WITH_/} keys %ENV };

sub make
{
	my (@arguments) = @_;
	my $r = run_command('make', '--no-print-directory', '-C', $tree, 'OPT=-O0', @arguments);
	die "make @arguments: $r->{out}$r->{err}" if $r->{code} != 0;
	return $r->{out};
}

say_why('one object: what make prints, and when it compiles again');
spew("$dir/finds-all", "#!/bin/sh\n");
chmod 0755, "$dir/finds-all";
my @one = ("BUILD=$dir/one", "$dir/one/obj/src/common/crc32c.o");
my $line = "CC src/common/crc32c.c\n";
is(make(@one, 'PKG_CONFIG=false'), $line, 'a file is one short line');
unlike(make(@one, 'PKG_CONFIG=false'), qr/^CC/m, 'with the same libraries nothing is compiled');
is(make(@one, "PKG_CONFIG=$dir/finds-all"), $line, 'a library that arrives makes it compile again');
like(make(@one, 'PKG_CONFIG=false', 'V=1'), qr/ -Werror .* -c -o /, 'so does one that goes; V=1 prints the command');
is(make(@one, "PKG_CONFIG=$dir/finds-all", '-s'), '', 'make -s prints nothing');
unlike(make(@one, 'PKG_CONFIG=false', 'V=1', 'WERROR='), qr/-Werror/, 'packages can do without -Werror');

spew("$dir/old-cc", "#!/bin/sh\nexec cc -U__GNUC__ -D__GNUC__=15 -U__clang_major__ \"\$@\"\n");
chmod 0755, "$dir/old-cc";
like(run_command('make', '-C', $tree, @one, "CC=$dir/old-cc")->{err}, qr/\Akvd is written in C23, and needs GCC 16/,
	'an older compiler is refused before the first file');

say_why('the last lines of a build');
my @summary = ("BUILD=$dir/one", 'all', 'PROGRAMS=', 'LIBKV=', 'SETTINGS_PAGE=');
like(make(@summary, "PKG_CONFIG=$dir/finds-all"),
	qr/\ABuilt .* tls=yes lz4=yes zstd=yes lua=yes line-editing=yes\.\n\z/,
	'with all libraries: one line');
my ($packages) = make(@summary, 'PKG_CONFIG=false') =~ /tls=no .*in plain text.*sudo apt install ([^\n]+)\n\z/s;
is($packages, 'pkg-config libssl-dev liblz4-dev libzstd-dev liblua5.1-0-dev libedit-dev',
	'without: what that costs, what to install');
like(slurp("$tree/README.md"), qr/apt install gcc make \Q$packages\E/, "... as in the README's first line");
unlike(make(@summary, "PKG_CONFIG=$dir/finds-all", 'WITH_LZ4=no'), qr/apt install/, 'one that is turned off');

say_why('make uninstall');
my @places = ("BUILD=$real", "DESTDIR=$dir/root", 'PREFIX=/opt/kvd', 'LIBDIR=/opt/kvd/lib64');
make('-o', 'all', 'install', @places);
spew("$dir/root/opt/kvd/bin/other", '');
make('uninstall', @places);
my @left;
find({ no_chdir => 1, wanted => sub { push @left, $_ if -l || !-d } }, "$dir/root");
is_deeply(\@left, ["$dir/root/opt/kvd/bin/other"], 'it removes all that was installed, and nothing else');

say_why('a server without the libraries');
my $bare = "$dir/bare";
mkdir $bare;
my @bare = ("BUILD=$bare", 'PKG_CONFIG=false');
make(@bare, "$bare/libraries");
$real =~ s/-lto\z//; # Those objects would be compiled when they are linked.
is(run_command('cp', '-R', "$real/tools", "$real/obj", $bare)->{code}, 0, 'the objects are copied');
find({ no_chdir => 1, wanted => sub {
	my ($source) = m{/obj/(src/.*)\.o\z} or return;
	unlink $_ if -e "$tree/$source.c" && slurp("$tree/$source.c") =~ /WITH_[A-Z]|KVD_FEATURES/;
} }, $bare);
make(@bare, '-j2', "$bare/bin/kvd");
my $kvctl = kvd_bin('kvctl');
local $ENV{KVD_BIN} = "$bare/bin";
like(run_command(kvd_bin('kvd'), '--version')->{out}, qr/\Akvd [\d.]+\nfeatures: tls=no lz4=no zstd=no lua=no\n\z/,
	'--version says so');
run_command(kvd_bin('kvd'), '--make-secret', "$dir/secret");
my $node = Kvd::Test->new('main')->init(peer_port => keep_port(), peer_secret_file => "$dir/secret")->start;
like($node->log, qr/WARNING: .* in plain text: this program was built without TLS.*libssl-dev/,
	'a node of a cluster warns, although it has a secret');
my $r = run_command($kvctl, '-p', $node->port, qw(config set compression lz4));
like("$r->{code} $r->{err}", qr/\A[1-9] .*built without it/, 'a codec that it lacks cannot be set');
ok($node->restart, '... so it starts again');
$node->stop;

done_testing();
