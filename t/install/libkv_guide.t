#!/usr/bin/perl
#
# libkv_guide.t - the programs of doc/libkv.md compile against the installed library, and print what the page shows.
#
# Why so: readers copy them. A program that names several nodes gets a cluster whose leader has just stopped.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Test;

my ($tree, $dir) = ("$FindBin::Bin/../..", test_dir());
my ($build) = $dir =~ m{\A(.*)/t/[^/]+\z};
plan skip_all => 'the library was built for a sanitizer' if $build =~ /-(?:address|thread|undefined)/;
delete @ENV{qw(MAKEFLAGS MFLAGS MAKELEVEL)};
my $r = run_command('make', '-C', $tree, qw(-o all install PREFIX=/usr SANITIZE=), "BUILD=$build", "DESTDIR=$dir");
is($r->{code}, 0, 'make install') or diag $r->{err};
@ENV{qw(PKG_CONFIG_LIBDIR PKG_CONFIG_SYSROOT_DIR LD_LIBRARY_PATH)} = ("$dir/usr/lib/pkgconfig", $dir, "$dir/usr/lib");

my $cluster = Kvd::Cluster->new(proxy => 0)->start;
my $leader = $cluster->wait_leader;
my @hosts = map { '127.0.0.1:' . $_->port } $leader, $cluster->followers;

sub output_of
{
	my ($name, $text) = @_;
	$cluster->stop_node($leader) if $text =~ /db1,db2,db3/;
	$text =~ s{"kv://[^"]*"}{"kv://${\ join ',', @hosts}/?timeout=50s"} or die "$name connects elsewhere\n";
	spew("$dir/$name.c", $text);
	my $run = run_command('sh', '-c',
		"cd '$dir' && \${CC:-cc} -Wall -Werror -o $name $name.c \$(pkg-config --cflags --libs libkv) && ./$name");
	return "$run->{code} $run->{out}$run->{err}";
}

my $guide = slurp("$tree/doc/libkv.md");
my ($header, @programs) = $guide =~ /^```c\n(.*?)^```$/msg;
my @outputs = $guide =~ /^\$ \.\/(\w+)\n(.*?)^```$/msg;
spew("$dir/must.h", $header);
ok(@programs > 5 && @outputs == 2 * @programs, 'each program has its output');
for my $program (@programs) {
	my ($name, $output) = splice @outputs, 0, 2;
	is(output_of($name, $program), "0 $output", "$name.c");
}

is(output_of('misuse', <<'C'), '0 ' . 'USAGE ' x 5, 'an iterator or a transaction does not change its database');
#include "must.h"
#define SHOW(call) printf("%s ", kv_code_name(call))
int main(void)
{
	kv_client *c;
	kv_iter *it;
	kv_txn *t;
	kv_item item;
	kv_value v = { 0 };

	must(kv_connect(&c, "kv://", NULL));
	must(kv_scan(c, NULL, &it));
	must(kv_txn_begin(c, &t));
	must(kv_txn_put(t, kv_str("a"), kv_str("1"), NULL));
	must(kv_set_database(c, 1));
	SHOW(kv_iter_next(it, &item));
	SHOW(kv_txn_get(t, kv_str("b"), &v));
	SHOW(kv_txn_commit(t, NULL));
	SHOW(kv_set_database(c, 16));
	SHOW(kv_expire(c, kv_str("a"), 0, NULL, NULL));
	return 0;
}
C

is(output_of('ttls', <<'C'), '0 ' . 'CONDITION_FAILED OK ' x 2, 'a change of a TTL heeds its condition');
#include "must.h"
#define SHOW(call) printf("%s ", kv_code_name(call))
int main(void)
{
	kv_write_options mine = { .condition = KV_IF_VALUE, .if_value = kv_str("me") };
	kv_write_options theirs = { .condition = KV_IF_VALUE, .if_value = kv_str("them") };
	kv_client *c;

	must(kv_connect(&c, "kv://", NULL));
	must(kv_put(c, kv_str("owner"), kv_str("me"), NULL, NULL));
	SHOW(kv_expire(c, kv_str("owner"), 3600000, &theirs, NULL));
	SHOW(kv_expire(c, kv_str("owner"), 3600000, &mine, NULL));
	SHOW(kv_persist(c, kv_str("owner"), &theirs, NULL));
	SHOW(kv_persist(c, kv_str("owner"), &mine, NULL));
	return 0;
}
C
done_testing;
