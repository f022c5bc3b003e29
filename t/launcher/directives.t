#!/usr/bin/perl
#
# directives.t - kvd-redis-server reads command lines and redis.conf as redis-server does.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Redis;
use Kvd::Test;

my @real = grep {defined} map { Kvd::Redis::redis_program($_) } 'redis7', @Kvd::Redis::FROM_7_4;
my @rows = map { [ split /\t/ ] } split /\n/, run_command($LAUNCHER, '--directives')->{out};
my %class_of = map { my $class = $_->[0]; map { $_ => $class } split ' ', $_->[1] } @rows;
my $conf = test_dir() . '/redis.conf';

my ($page) = slurp("$FindBin::Bin/../../doc/man/kvd-redis-server.1") =~ /^\.Sh DIRECTIVES\n(.*?)^\.Sh/ms;
my %seen;
is(join(' ', split ' ', $page =~ s/^\.Ss (.*)/\L$1/mgr =~ s/^\.(?:Bl.*|El|It|Bf.*|Ef|Pp)$//mgr),
	join(' ', map { $seen{ $_->[0] }++ ? @$_[ 1, 2 ] : @$_ } @rows), 'the manual page has the table');

for my $program (@real) {
	my $redis = Kvd::Launcher->new($program)->start('--save', '');
	my %values = @{ $redis->client->call(qw(CONFIG GET *)) };
	$redis->stop;
	delete @values{qw(replicaof slaveof)};
	spew($conf, join '', (map {qq{$_ "$values{$_}"\n}} grep { $class_of{$_} } sort keys %values), "the-end 1\n");
	like(Kvd::Launcher->new($LAUNCHER, conf => $conf)->refusal, qr/the-end: unknown/, "the defaults of $program");
	is_deeply([ grep { !$class_of{$_} } keys %values ], [], '... are all in the table');
}

for my $program (@real) {
	for my $password ('', 'secret') {
		spew($conf, qq{requirepass "$password"\n});
		my $redis = Kvd::Launcher->new($program, conf => $conf)->start('--save', '');
		my @requests = ('PING', $password ? "AUTH $password" : (), 'DBSIZE');
		my $answers = $redis->ask(@requests);
		$redis->ask(@requests, 'CONFIG REWRITE');
		$redis->stop;
		my $s = Kvd::Launcher->new($LAUNCHER, conf => $conf);
		is($s->start->ask(@requests), $answers, "a file that $program has rewritten, with the password '$password'");
		$s->stop;
		like($s->refusal('--requirepass', $password ? '' : 'x'), qr/:\d+: user: it disagrees/, '... and no other');
	}
}

for my $program ($LAUNCHER, $real[0] // ()) {
	note $program;
	my $s = Kvd::Launcher->new($program, conf => $conf);
	for (
		[ 'requirepass "secret', qr/quote is not closed/ ], [ 'requirepass "secret"x', qr/closing quote/ ],
		[ 'requirepass my secret', qr/one value/ ], [ 'requirepass', qr/missing/ ],
		[ 'requirepass=secret', qr/unknown/ ], [ 'maxmemory 1.5gb', qr/whole number/ ], [ 'port 70000', qr/65535/ ],
		[ 'appendonly true', qr/no yes/ ], [ 'save 60', qr/pairs/ ], [ 'hz fast', qr/number/ ],
		[ 'notify-keyspace-events Q', qr/letters/ ], [ "dir $conf.none", qr/cannot enter/ ],
		[ "include $conf.none", qr/cannot open/ ], [ 'dbfilename a/b', qr/without a path/ ],
		[ 'unixsocket none/s', qr/cannot make/ ],
		$program ne $LAUNCHER ? () : ([ "include $conf", qr/include each other/ ], [ 'databases 0', qr/from 1/ ],
			[ 'rename-command FLUSHALL', qr/its new name/ ],
			map { [ $_, qr/not supported\. \w+/ ] } "replicaof 127.0.0.1 $s->{port}", 'cluster-enabled yes',
			'loadmodule x.so', 'user default on >secret ~a*b +@read +select', "tls-ciphers X\ntls-port 1")
	) {
		my ($line, $cause) = @$_;
		spew($conf, "# first\n$line\n");
		like($s->refusal, $program eq $LAUNCHER ? qr/\A(?!.*secret)\S+ \Q$conf\E:2: .*$cause/ : qr/./,
			$line =~ s/\n/, with /r);
	}
	spew($conf, '');
	ok($s->refusal(qw(--requirepass --appendonly yes)), 'a password from an empty variable');
	is_deeply([ glob "$s->{dir}/*" ], [], 'nothing was written');

	spew("$conf.1.part", "slowlog-max-len 7\ntimeout 500");
	spew($conf, join "\r\n", "  # it's a comment", '', 'timeout 1', "INCLUDE '$conf.*.part'", 'save ""',
		"\tRequirePass  \"a\\x41 \\\"#\\n\xc3\xa4\"", 'MaxMemory 3M', 'maxmemory-policy ALLKEYS-lru',
		'notify-keyspace-events ""', '');
	my $c = $s->start('--save', '60 1', '--save', '--tcp-keepalive 77', qw(--maxclients 50 --hz 20))->client;
	is($c->call('AUTH', "aA \"#\n\xc3\xa4"), 'OK', 'quotes, escapes, letter case and line ends');
	my %expected = (timeout => 500, 'slowlog-max-len' => 7, maxmemory => 3e6, 'tcp-keepalive' => 77, maxclients => 50,
		port => $s->{port});
	is_deeply({ @{ $c->call(qw(CONFIG GET), keys %expected) } }, \%expected, 'units, include and arguments');
	$c->call(qw(CONFIG SET notify-keyspace-events Ex));
	is($c->call(qw(CONFIG GET notify-keyspace-events))->[1], 'xE', 'CONFIG SET overrides a directive');
	like($s->log, qr/not needed.*: hz$/m, 'one line lists what is not needed') if $program eq $LAUNCHER;
	$s->{conf} = -r '/etc/redis/redis.conf' ? '/etc/redis/redis.conf' : undef;
	$c = $s->restart(qw(--daemonize no --pidfile pid --logfile), '')->client;
	is($c->call(qw(CONFIG GET notify-keyspace-events))->[1], '', "... until the next start, with the system's file");
	my ($version) = run_command($program, '--version')->{out} =~ /\A\w+ server v=(\S+) sha=/;
	like($c->call(qw(INFO server)), qr/_version:\Q$version\E\r/, '--version');
	$s->stop;
}
done_testing;
