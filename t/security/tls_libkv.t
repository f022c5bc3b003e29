#!/usr/bin/perl
#
# tls_libkv.t - libkv and kvctl with TLS: whom they believe, and what they say when they do not.
#
# Why so: a client that falls back to plain text, or takes any certificate, protects nobody; and who sees only "cannot
# connect" turns the check off. So each reason has its own sentence, with names and dates.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use POSIX qw(strftime);
use Kvd::Test;
use Kvd::Tls;

seed();

my $missing = tls_missing();
plan skip_all => $missing if defined $missing;

my $ca = Kvd::Tls->new('ca')->issue('n1')->issue('over', from => -90000, to => -86400)
	->issue('later', from => 86400)->issue('elsewhere', names => 'DNS:other.example,IP:192.0.2.1');
Kvd::Tls->new('stranger');
my $node = Kvd::Test->new('main')->init(port => keep_port())->start;
my $file = test_dir();

sub ask
{
	my ($uri, @command) = @_;
	$uri =~ s/PORT/$node->port/e;
	$uri =~ s/\bCA\b/$file/;
	return run_command(kvd_bin('kvctl'), '-u', $uri, @command);
}

# The server goes by its files: no restart, no reload.
my $shown = 0;
sub show
{
	my ($name) = @_;
	run_command('cp', '-p', "$file/$name.$_", "$file/shown.$_.new") for qw(pem key);
	rename "$file/shown.$_.new", "$file/shown.$_" or die "rename: $!" for qw(pem key);
	return if $shown++;
	$node->append_conf(tls_settings('shown'));
	is(run_command(kvd_bin('kvctl'), 'reload', '-D', $node->dir)->{code}, 0, 'kvctl reload');
	poll_until(sub { ask('kvs://localhost:PORT/?sslrootcert=CA/ca.pem', 'ping')->{err} !~ /tls is off/ }, 60, 'TLS');
	return;
}

my $r = ask('kvs://localhost:PORT/?sslrootcert=CA/ca.pem', 'ping');
is($r->{code}, 3, 'a server without TLS');
like($r->{err}, qr/accepts no encrypted connections/, '... says so');

show('n1');
my $good = 'kvs://localhost:PORT/?sslrootcert=CA/ca.pem';
is(ask($good, 'put', 'k', 'v')->{code}, 0, 'kvs:// with the right CA');
is(ask('kvs://127.0.0.1:PORT/?sslrootcert=CA/ca.pem', 'get', 'k')->{out}, 'v', '... by address');
is(ask('kv://127.0.0.1:PORT/?sslmode=require', 'get', 'k')->{out}, 'v', 'sslmode=require');
{
	local @ENV{qw(KVD_SSLMODE KVD_SSLROOTCERT)} = ('verify-full', "$file/stranger.pem");
	like($node->kvctl('get', 'k')->{err}, qr/CA that is not trusted/, 'the environment counts for -p');
	is(run_command(kvd_bin('kvctl'), '-D', $node->dir, 'get', 'k')->{out}, 'v', '... but not for -D');
}

my $day = sub { strftime('%Y-%m-%d', gmtime(time + $_[0])) };
for my $case ([ 'n1', 'stranger', qr/signed by a CA that is not trusted here: CN = ca/ ],
	[ 'over', 'ca', qr/certificate of CN = over expired on @{[ $day->(-86400) ]} \d\d:\d\d UTC/ ],
	[ 'later', 'ca', qr/certificate of CN = later is not valid before @{[ $day->(86400) ]}/ ],
	[ 'elsewhere', 'ca', qr/is for another host: it names other\.example, 192\.0\.2\.1/ ])
{
	my ($name, $root, $why) = @$case;
	show($name);
	$r = ask("kvs://localhost:PORT/?sslrootcert=CA/$root.pem", 'get', 'k');
	is("$r->{code} $r->{out}", '3 ', "no answer from $name for who believes $root");
	like($r->{err}, $why, '... and why');
}
show('n1');
like(ask('kvs://localhost:PORT/', 'get', 'k')->{err}, qr/CA that is not trusted/, 'the default: CAs of the system');
like(ask('kvs://localhost:PORT/?sslrootcert=none', 'get', 'k')->{err}, qr/"none": No such file/, 'no such file');

# A large value, and many small ones in a pipeline.
my $large = join '', map { chr 97 + int rand 26 } 1 .. 65536;
$large x= 256;
spew("$file/large", $large);
is(ask($good, 'put', 'large', '--file', "$file/large")->{code}, 0, '16 MiB go');
ok(ask($good, 'get', 'large')->{out} eq $large, '... and come');
spew("$file/rows.csv", join '', map { "row$_,value$_\n" } 1 .. 20000);
is(ask($good, 'load', "$file/rows.csv", '--no-header')->{code}, 0, 'kvctl load');
is(ask($good, 'count', '--prefix', 'row')->{out}, "20000\n", '... has brought all');

my @bench = (kvd_bin('kvbench'), '-h', 'localhost', '-p', $node->port, qw(-c 4 -P 16 -r 2000 -d 3000));
$r = run_command(@bench, '--tls', "$file/ca.pem", qw(fillrandom readrandom -n 2000 connect));
is($r->{code}, 0, 'kvbench --tls') or diag $r->{out} . $r->{err};
is(run_command(@bench, '--tls', "$file/stranger.pem", 'readrandom')->{code}, 3, '... believes no stranger');

# Whoever listens in for a while and then speaks plain text gets nothing: the server is believed anew each time.
$node->stop;
my $fake = IO::Socket::INET->new(Listen => 5, LocalAddr => '127.0.0.1', LocalPort => $node->port, ReuseAddr => 1)
	or die "listen: $!";
my $pid = fork // die "fork: $!";
if ($pid == 0) {
	Kvd::Test::die_with_parent(getppid);
	while (my $s = $fake->accept) {
		sysread $s, my $bytes, 65536;
		spew("$file/heard", $bytes); # kvctl ends as soon as it has the answer.
		syswrite $s, "HTTP/1.1 200 OK\r\n\r\n";
	}
	POSIX::_exit(0);
}
$r = ask($good, 'put', 'secret', 'canary');
like($r->{err}, qr/does not answer with TLS/, 'another server that speaks plain text');
is(unpack('H4', slurp("$file/heard")), '1603', '... has heard the beginning of TLS');
unlike(slurp("$file/heard"), qr/canary/, '... and not the value');
kill 'KILL', $pid;
waitpid $pid, 0;
done_testing;
