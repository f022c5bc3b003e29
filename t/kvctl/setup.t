#!/usr/bin/perl
#
# setup.t - kvctl setup makes a cluster with TLS and logins, changes its nodes, and renews their certificates.
#
# Why so: the lines that it prints for clients run as they are. After each refusal the directory has to be as it was.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use File::Basename qw(dirname);
use File::Path qw(remove_tree);
use Kvd::Redis;
use Kvd::Test;
use Kvd::Tls;

plan skip_all => tls_missing() if tls_missing();

my $dir = $ENV{HOME} = test_dir();
$ENV{PATH} = dirname(kvd_bin('kvctl')) . ":$ENV{PATH}";
my $folder = "$dir/our cluster";
my @port = map { keep_port() } 0 .. 5;
my @host = map { "127.0.0.1:$_/" . keep_port() } @port;
my @small = map { ('-c', $_) } qw(memory=256MB wal_segment_size=4MB wal_spare_segments=1);
my $parent = $$;

sub kvctl { return run_command(kvd_bin('kvctl'), @_) }
sub bundle { return "$folder/n$_[0].bundle" }
sub stop_all { kvctl(qw(stop -m immediate -D), $_) for glob "$dir/d[0-9]"; return }
END { local $?; stop_all() if $parent && $$ == $parent }

sub setup
{
	my (@words) = @_;
	my $r = kvctl('setup', @words);
	is($r->{code}, 0, "setup $words[0]") or diag $r->{err};
	return $r->{out};
}

sub refused
{
	my ($why, @words) = @_;
	my $files = sub { join "\n", map { -f ? "$_ " . slurp($_) : $_ } glob "'$folder/*' $dir/absent $dir/d?/setup/*" };
	my $before = $files->();
	my $r = kvctl('setup', @words);
	like("$r->{code} $r->{err}", qr/\A2 .*$why/, "$words[0] is refused: $why");
	ok($files->() eq $before, '... and changes nothing');
	return;
}

sub wait_for_voters
{
	my ($n) = @_;
	my $out;
	poll_until(sub { $n == (() = ($out = kvctl('-D', "$dir/d1", 'cluster')->{out}) =~ /\t(?:leader|follower)\t/g) },
		120, sub {"$n voters: $out"});
	return;
}

sub as_client { return run_command('sh', '-ec', join "\n", @_) }

refused('is not HOST', 'new', $folder, 'db1,db2,db3');
refused('is the node n1 already', 'new', $folder, qw(db1 db1));
refused('memry', 'new', $folder, qw(db1 -c memry=1GB));
refused('HOST:PORT', 'new', $folder, qw(db1 -c port=7500));
my @lines = grep { !/\Ascp/ } setup('new', $folder, @host[ 1 .. 3 ], @small, qw(--valid 30d)) =~ /^  (.*)/mg;
my @login = grep {/\A(?:cd|export)/} @lines;
refused('is not empty', 'new', $folder, 'db1');
is((stat)[2] & 077, 0, 'a secret is for its owner alone')
	for bundle(1), map {"$folder/$_"} qw(ca.key cluster.secret client/admin.password);
is(index(slurp(bundle(1)), slurp("$folder/ca.key")), -1, "no node gets the CA's key");

say_why('wrong bundles and directories');
my $text = slurp(bundle(1));
for my $case ([ 'cut short', substr $text, 0, 900 ], [ 'damaged', $text =~ s/tls = require/tls = off/r ],
	[ 'not a bundle', '' ], [ 'newer release', $text =~ s/1/2/r ]) {
	spew("$dir/bad", $case->[1]);
	refused($case->[0], 'install', "$dir/bad", '-D', "$dir/absent");
}
setup('new', "$dir/far", '192.0.2.1');
refused('not this machine', 'install', "$dir/far/n1.bundle", '-D', "$dir/absent");
setup('renew', "$dir/far", qw(--valid 1ms));
refused('has expired', 'install', "$dir/far/n1.bundle", '-D', "$dir/absent");
kvctl('start', '-D', "$dir/d1", '-p', $port[1], @small);
kvctl('-D', "$dir/d1", qw(redis --database 3 SET k v));
refused('a server with keys', 'install', bundle(1), '-D', "$dir/d1");
kvctl('-D', "$dir/d1", qw(redis FLUSHALL));

say_why('three nodes');
spew("$dir/pasted", "\xef\xbb\xbf" . $text =~ s/\n/\r\n/gr);
like(setup('install', "$dir/pasted", '-D', "$dir/d1"), qr/empty server .* was moved/, '... over an empty server');
setup('install', bundle($_), '-D', "$dir/d$_") for 2, 3;
refused('the key of another node.*copy the right bundle', 'install', bundle(2), '-D', "$dir/d1");
wait_for_voters(3);
poll_until(sub { as_client(@login, grep {/\Akvctl/} @lines)->{code} == 0 }, 60, 'the line for kvctl to work');
for my $line ((grep {/redis-cli|curl/} @lines), 'redis-cli --cacert ca.pem -u "$REDIS_URL" get hello') {
	my $r = as_client(@login, $line);
	SKIP: {
		skip 'the program is not installed', 1 if $r->{code} == 127;
		like($r->{out}, qr/\Aworld\n?\z/, substr $line, 0, 50) or diag $r->{err};
	}
}
like(Kvd::Redis->new($port[2])->call(qw(GET hello)), qr/\ANOAUTH/, 'a login is required');
is(kvctl('-D', "$dir/d2", qw(config get tls))->{out}, "require\n", '... and TLS');
is(kvctl('-D', "$dir/d2", qw(config get follower_requests))->{out}, "forward\n", 'any node serves any request');
ok(poll_until(
	sub { 2 == grep { kvctl('-D', "$dir/d$_", qw(--format table slow))->{err} =~ /leader: kvctl -h .* slow/ } 1 .. 3 },
	60, 'two hints'), '... and so does slow');
like(as_client(@login, 'kvctl --timeout 60s user add shop shop:=rw >shop.password', 'chmod 600 shop.password',
	'KVD_USER=shop KVD_PASSWORD_FILE=shop.password kvctl --timeout 60s lock job true')->{err},
	qr/user grant USER 'lock:/, 'a denied lock names the grant that it needs');

say_why('new certificates, while a client connects again and again');
my $loop = "for i in \$(seq 5000); do kvctl get hello; if [ -e '$dir/end' ]; then exit; fi; sleep 0.02; done";
my $client = start_command({ out => "$dir/loop", err => "$dir/loop.err" }, 'sh', '-ec', join "\n", @login, $loop);
poll_until(sub { -s "$dir/loop" }, 60, 'the client');
my $key = slurp("$dir/d1/setup/node.key");
setup('renew', $folder, qw(--name *.example.org));
like(setup('install', bundle($_), '-D', "$dir/d$_"), qr/valid for (?:29|30) days/, '... as before') for 1 .. 3;
my $seen = run_command('sh', '-c', 'openssl s_client -connect "$0" -CAfile "$1" -x509_strict -verify_return_error '
	. '-verify_hostname kvd.example.org </dev/null', "127.0.0.1:$port[1]", "$folder/client/ca.pem");
is($seen->{code}, 0, 'the node shows the new one') or diag $seen->{err};
is(slurp("$dir/d1/setup/node.key"), $key, '... and keeps its key');
spew("$dir/end", '');
is(Kvd::Test::wait_for($client, 60), 0, 'no request has failed') or diag slurp("$dir/loop.err");

say_why('a lost node, and a further one');
kvctl(qw(stop -D), "$dir/d3");
remove_tree("$dir/d3");
for my $case ([ 3, 'replace', $folder, 'n3' ], [ 4, 'add', $folder, $host[4] ]) {
	my ($n, @words) = @$case;
	setup(@words);
	like(setup('install', bundle($n), '-D', "$dir/d$n"), qr/has joined/, '... joins');
	poll_until(sub { kvctl('-D', "$dir/d$n", qw(get --local hello))->{out} eq 'world' }, 120, 'its copy');
	wait_for_voters($n);
}
like(slurp(bundle(1)), qr/^\[others\]\n.*:$port[4]\n/m, 'the older bundles know the further node');

say_why('a new password');
spew("$dir/stale.bundle", slurp(bundle(2)));
spew("$folder/client/admin.password", as_client(@login, 'kvctl --timeout 60s user passwd admin')->{out});
poll_until(sub { as_client(@login, 'kvctl get hello')->{code} == 0 }, 60, 'the new password');
setup('renew', $folder);

say_why('the same bundles after the loss of all nodes, and of one disk');
is(as_client(@login, "kvctl --timeout 60s backup '$dir/backups'")->{code}, 0, 'a backup');
my $mistake = as_client(@login, 'kvctl --timeout 60s put hello mistake')->{out} =~ s/\n//r;
is(as_client(@login, "kvctl --timeout 60s backup '$dir/backups'")->{code}, 0, 'another one, after a mistake');
my ($good) = kvctl('backup', "$dir/backups", '--list')->{out} =~ /\A(\w+)/;
my @restore = ('install', bundle(1), '-D', "$dir/d1", '--restore', "$dir/backups");
refused('the data of a node', @restore);
refused('only one of', @restore, '--backup', $good, '--lsn', $mistake);
refused('--time needs --restore', 'install', bundle(1), '-D', "$dir/absent", qw(--time 14:59));
stop_all();
remove_tree(glob "$dir/d[0-9]");
is(kvctl('setup', @restore, '--time', '2001-01-01 00:00')->{code}, 2, 'a time before the backups is refused');
my $advice = setup(@restore, '--backup', $good);
unlike($advice, qr/kvctl start|cluster add|Compare/, '... advises no step that the bundles make needless');
like($advice, qr/passwords.*new folder.*other bundles/s, '... but those that are left');
wait_for_voters(1);
my $stale = kvctl(qw(setup install), "$dir/stale.bundle", '-D', "$dir/d2");
like("$stale->{code} $stale->{err}", qr/\A2 .*cannot join.*setup renew/, 'a bundle with the old password is an error');
for my $n (2, 3, 2) {
	kvctl(qw(stop -D), "$dir/d$n");
	remove_tree("$dir/d$n");
	poll_until(sub { kvctl(qw(setup install), bundle($n), '-D', "$dir/d$n")->{out} =~ /has joined/ }, 120, "n$n");
	wait_for_voters(scalar(() = glob "$dir/d[0-9]"));
	is(as_client(@login, "kvctl -h 127.0.0.1:$port[$n] --timeout 60s get hello")->{out}, 'world', "n$n serves");
}

say_why('another shard');
refused('leave out --ca', 'new', "$dir/absent", 'db1', '--shard-of', $folder, qw(--ca ca.pem));
my ($add) = setup('new', "$dir/second", $host[5], '--shard-of', $folder) =~ /^  (kvctl shard add .*)/m;
setup('install', "$dir/second/n1.bundle", '-D', "$dir/d5");
my $added = as_client(@login, "$add --timeout 60s");
is($added->{code}, 0, $add) or diag $added->{err};
stop_all();

SKIP: {
	my @as_other = ($^X, '-e', '$< = $> = 12345; exit !(-x shift && -x shift)', kvd_bin('kvd'), $dir);
	chmod 0711, $dir;
	skip 'this needs root, and a build that other users can run', 3 if $> != 0 || run_command(@as_other)->{code} != 0;
	mkdir "$dir/d6" and chown 12345, 12345, "$dir/d6" or die "$dir/d6: $!\n";
	setup('new', "$dir/single", $host[0], @small);
	setup('install', "$dir/single/n1.bundle", '-D', "$dir/d6");
	is((stat "$dir/d6/admin.key")[4], 12345, "... by root starts the node as the directory's owner");
	stop_all();
}

say_why('make cluster SECURE=1');
spew("$dir/demo", '');
my $demo = start_command({ out => "$dir/demo", err => "$dir/demo" }, qw(env SECURE=1), "TMPDIR=$dir",
	'KVD_BIN=' . dirname(kvd_bin('kvd')), "$FindBin::Bin/../../src/tools/cluster");
poll_until(sub { slurp("$dir/demo") =~ /Ctrl-C/ }, 120, sub { slurp("$dir/demo") });
is(as_client(slurp("$dir/demo") =~ /^  ((?:cd|export) .*)/mg, 'kvctl --timeout 60s get hello')->{out}, 'world',
	'it prints lines that work');
kill 'INT', $demo;
is(Kvd::Test::wait_for($demo, 60), 0, '... and stops');

say_why("the operator's own CA");
Kvd::Tls->new('own');
my @own = ('--ca', Kvd::Tls::file('own.pem'), '--ca-key', Kvd::Tls::file('own.key'));
refused('does not belong', 'new', "$dir/absent", 'db1', @own[ 0 .. 2 ], "$folder/ca.key");
setup('new', "$dir/with_own", 'db1', @own);
is(run_command(qw(openssl verify -CAfile), $own[1], "$dir/with_own/n1.bundle")->{code}, 0, '... has signed');
refused('--ca-key FILE', 'renew', "$dir/with_own");

my @confined = ('--ca', "$dir/confined.pem", '--ca-key', "$folder/ca.key");
spew("$dir/extensions", "basicConstraints=CA:TRUE\nnameConstraints=permitted;DNS:example.org\n");
spew("$dir/request", run_command(qw(openssl req -new -subj /CN=confined -key), $confined[3])->{out});
run_command(qw(openssl x509 -req -set_serial 7 -in), "$dir/request", '-extfile', "$dir/extensions", '-CA', $own[1],
	'-CAkey', $own[3], '-out', $confined[1]);
refused('up to the root', 'new', "$dir/absent", 'db1.example.org', @confined);
spew($confined[1], slurp($confined[1]) . slurp($own[1]));
refused('permitted subtree', 'new', "$dir/absent", 'db1.example.com', @confined);
setup('new', "$dir/confined", 'db1.example.org', @confined);
is(run_command(qw(openssl verify -CAfile), $confined[1], "$dir/confined/n1.bundle")->{code}, 0,
	'... with a CA that is confined to a domain');
done_testing;
