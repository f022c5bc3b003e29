#!/usr/bin/perl
#
# arguments.t - each command that takes a size, a duration, a point in time, a prefix or an address, with each form.
#
# Why so: the arguments are found in the help pages. So a new one fails this suite until it has a row in %USES.
# A row without a way to see the value has to end as it does with the first form of its type.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use POSIX qw(strftime setlocale LC_TIME);
use Time::HiRes ();
use Kvd::Redis;
use Kvd::Test;

$ENV{HOME} = test_dir(); # no ~/.kvpass, and no remotes of rclone
$ENV{TZ} = sprintf 'NOON%+d', (gmtime)[2] - 12; # "today" does not change during the suite
POSIX::tzset();
setlocale(LC_TIME, 'C');
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init(history_retention => '1h')->start;
my $unstarted = Kvd::Test->new('unstarted')->init;
my $redis = Kvd::Redis->new($node->port);
chdir test_dir() or die "cannot change into the folder of the test: $!\n";

sub said { my ($r) = @_; return "$r->{code} $r->{err}" }
sub kvd { return run_command(kvd_bin('kvd'), @_) }

$node->kvctl(qw(user add app));
$redis->call(qw(SET app:1 old));
my $then = 1 + int Time::HiRes::time(); # the plain time lags by some milliseconds, so it may be before the SET
poll_until(sub { time > $then }, 60, 'the next second');
$redis->call(qw(MSET app:1 new app:2 new));
is($node->kvctl(qw(backup backups))->{code}, 0, 'a backup');

# The forms. Those that are good have their values, and the others their messages.
my @MOMENTS = ("\@$then", strftime('%FT%TZ', gmtime $then),
	map { strftime($_, localtime $then) } '%F %T', '%T', '%a %b %e %T %Z %Y', '%a %d %b %Y %r %Z',
	'%a, %d %b %Y %T %z');
my %FORMS = (
	size => {
		good => [ [ '2GB', 2 << 30 ], [ '2gb', 2 << 30 ], [ '512 MB', 512 << 20 ], [ '1.5GiB', 3 << 29 ], [ '2G', 2e9 ],
			[ 2 << 30, 2 << 30 ] ],
		doubtful => [ [ 100_000, qr/100000 needs a unit/ ] ],
		bad => [ '', '2 gigs', '1,5GB', '99999999999TB' ] },
	duration => {
		good => [ map { [ $_, 3_600_000 ] } '1h', '60 Minutes', '0.5h30min', '3600s' ],
		doubtful => [ map { [ $_, qr/$_ needs a unit/ ] } 3000, 7_776_000 ],
		bad => [ '', 'soon', '1y', '1M' ] },
	moment => { good => [ map { [$_] } @MOMENTS ], bad => [ '', 'noon', '25:00', '5 ago' ] },
	prefix => {
		good => [ ['none:'] ],
		doubtful => [ [ 'none:*', qr/star (?:in "none:\*|is not a wildcard)/ ], [ '', qr/ (?:is|are) empty/ ] ] });

sub limit { return $_[0]{out} =~ s/\n//r }
sub ttl { my ($key) = @_; return sub { 600_000 * int($redis->call(PTTL => $key) / 600_000 + 0.9) } }

# "COMMAND ARGUMENT" => [ the words after the command, with % for the form; what gives the value, or the output ].
# Commands that would take long lack something else, and say so after they have read their arguments.
spew('records', "loaded\t1\n");
$redis->call(qw(SET swapped 1));
my %USES = (
	'put --ttl' => [ 'put 1 --ttl %', ttl('put') ],
	'incr --ttl' => [ 'counted --ttl %', ttl('counted') ],
	'cas --ttl' => [ 'swapped 1 1 --ttl %', ttl('swapped') ],
	'expire TIME' => [ 'expiring %', ttl('expiring') ],
	'load --ttl' => [ 'records --ttl %', ttl('loaded') ],
	(map { ("lock $_" => ["job $_ % true"]) } qw(--ttl --wait)),
	'lease --ttl' => ['grant --ttl %'],
	'lease TIME' => ['grant %'],
	'user --valid' => ['set app --valid %'],
	'token --valid' => ['add nobody --valid %'],
	'setup --valid' => ['renew missing --valid %'],
	'setup --time' => ['install missing --restore backups --time %'],
	'top --interval' => ['--interval % --format json'],
	'help --timeout' => ['--timeout %'],
	(map { ("$_ --wait" => ['--wait %']) } qw(start stop restart)),
	(map { ("archive $_" => ["- $_ %"]) } qw(--every --backup-every)),
	'trial --watch' => ['missing --watch %'],
	(map { ("journal $_" => ["missing --rate 0 $_ %"]) } qw(--duration --prefix)),
	'backup --expire' => ['backups --expire %'],
	'backup --rate' => ['- --rate %'],
	(map { ("limit $_" => [ "set limited: $_ %", \&limit ]) } qw(--cache --quota)),
	'get --at' => [ 'app:1 --at %', 'old' ],
	'count --at' => [ 'app: --at %', "1\n" ],
	(map { ("$_ --at" => [ '--prefix app: --at %', "app:1\told\n" ]) } qw(scan dump)),
	'restore --at' => [ '--dry-run --at %', "overwrite\t0\tapp:1\n" ],
	'restore --time' => [ 'backups --prefix app: --as old: --replace --time %', "1\n" ],
	(map { ("$_ --prefix" => ['--prefix %']) } qw(del delete scan count size dump)),
	(map { ("$_ PREFIX" => ['%']) } qw(scan count size stats usage)),
	'watch --prefix' => ['--prefix % --count x'],
	'shard --prefix' => ['move s2 --prefix %'],
	'export --prefix' => ['- --prefix %'],
	'export --keep-free' => ['exported.rdb --keep-free %'],
	'restore --prefix' => ["--dry-run --at \@$then --prefix %"],
	'restore --as' => ['missing --prefix app: --as %'],
	'lock PREFIX' => ['--list %'],
	'limit PREFIX' => ['set % --database 9 --quota 1GB'],
	'user PREFIX' => ['grant app %=r'],
	'user --grant' => ['grant app --grant %=r']);

say_why('the help pages name no other arguments of these types');
my %TYPES = (SIZE => 'size', TIME => 'duration', AGE => 'duration', MOMENT => 'moment',
	map { ($_ => 'prefix') } qw(P P2 PREFIX));
my $overview = $node->kvctl('help')->{out};
my @commands = ($overview =~ /^commands:(.*)^options:/ms)[0] =~ /^  (\w+) /mg;
my %type_of;
for my $command (@commands) {
	my $page = $command eq 'help' ? $overview : $node->kvctl('help', $command)->{out} =~ s/kvd -D .*//gr;
	$TYPES{$2} and $type_of{"$command $1"} = $TYPES{$2} while $page =~ /(--[a-z-]+) ([A-Z]\w*)/g;
	$TYPES{$_} and $type_of{"$command $_"} = $TYPES{$_}
		for (($page =~ /^usage: (.*)/m)[0] =~ s/--[a-z-]+ [A-Z]\w*//gr) =~ /\w+/g;
}
is_deeply([ sort keys %type_of ], [ sort keys %USES ], 'each has a row');

sub cross
{
	my ($name, $type, $run, $value) = @_;
	my $forms = $FORMS{$type};
	my ($first, @wrong);
	for (@{ $forms->{good} }) {
		my $r = $run->($_->[0]);
		$first //= ref $value ? '0 ' : said($r);
		push @wrong, "$_->[0]: " . said($r) if said($r) ne $first || $r->{err} =~ /warning/;
		push @wrong, "$_->[0]: another value" if ref $value ? $value->($r) != $_->[1] : $value && $r->{out} ne $value;
	}
	for (@{ $forms->{doubtful} // [] }) {
		next if $_->[0] eq '' && $name =~ /\Auser /; # =r is how all keys are granted
		my $r = $run->($_->[0]);
		push @wrong, "'$_->[0]': " . said($r) if $r->{err} !~ $_->[1] || $r->{code} == 0;
	}
	for (@{ $forms->{bad} // [] }) {
		my $r = $run->($_);
		push @wrong, "'$_': " . said($r) if $r->{code} == 0 || said($r) eq $first;
	}
	return is_deeply(\@wrong, [], "$name takes a $type");
}

sub use_with
{
	my ($name, $form) = @_;
	my @server = $name =~ /\A(?:setup|start|stop|restart) / ? ()
		: ('-u', 'kv://127.0.0.1:' . $node->port . '/?timeout=50s');
	return run_command(kvd_bin('kvctl'), @server, $name =~ /\A(\w+)/, map {s/%/$form/r} split ' ', $USES{$name}[0]);
}

say_why('kvctl');
for my $name (sort { $type_of{$a} cmp $type_of{$b} or $a cmp $b } grep { $USES{$_} } keys %type_of) {
	$redis->call(qw(SET expiring 1)) if $name eq 'expire TIME';
	cross($name, $type_of{$name}, sub { use_with($name, @_) }, $USES{$name}[1]);
	$redis->call(qw(DEL put counted loaded expiring)); # else they expire between two outputs that are compared
	$redis->call(qw(SET swapped 1));
	next if $type_of{$name} ne 'moment' || $name eq 'setup --time'; # without a bundle, it reads no backup
	my $year = strftime('%Y', localtime $then - 1000 * 86400);
	like(use_with($name, '1000d ago')->{err}, qr/history reaches back only|\b$year-/, '... also one with "ago"');
	next if $name !~ /--at/;
	like(use_with($name, 5)->{err}, qr/--at 5 means a version.*nothing was done/, '... doubts a small number');
	like(use_with($name, $then)->{err}, qr/write \@$then/, '... and of seconds since 1970');
}

say_why('kvd, kvd.conf and CONFIG SET');
cross('kvd --time', 'moment', sub { kvd(qw(-D restored --restore missing --time), @_) });
my @config = ('-D', $unstarted->dir, '--config');
sub with_file { spew($unstarted->dir . '/kvd.conf', $_[0]); return kvd(@config) }
my %WAYS = (
	'kvd.conf' => sub { my $r = with_file("$_[0] = '$_[1]'\n"); spew($unstarted->dir . '/kvd.conf', ''); $r },
	'kvd -c' => sub { kvd(@config, '-c', "$_[0]=$_[1]") },
	'the environment' => sub { local $ENV{"KVD_\U$_[0]"} = $_[1] eq '' ? '?' : $_[1]; kvd(@config) },
	'kvctl config set' => sub { $node->kvctl(qw(config set), @_) });
my %UNITS = (kB => 1 << 10, MB => 1 << 20, GB => 1 << 30, h => 3_600_000);
for my $way (sort keys %WAYS) {
	for ([qw(wal_keep size)], [qw(hash_check_interval duration)]) {
		my ($setting, $type) = @$_;
		cross($way, $type, sub { $WAYS{$way}->($setting, @_) },
			sub { $_[0]{out} =~ /^$setting\W+(\d+)(\w+)/m && $1 * $UNITS{$2} });
	}
	like($WAYS{$way}->(qw(maxmemory 2gb))->{err}, qr/kvctl limit set/, '... and has advice for maxmemory')
		if $way ne 'the environment';
}
like(with_file("maxmemory-policy allkeys-lru\n")->{err}, qr/kvctl limit set/, '... also for a line of redis.conf');
like(with_file("port = 0\nhistory_retention = '30'\n")->{err}, qr/conf:2: 30 needs a unit/, 'the line is named');

say_why('what programs of 0.7 have stored keeps its meaning');
my $setup_heading = "# kvctl setup has written this file, and never changes it again. See man kvd.conf.\n";
my $bare = "history_retention = '3600'\nmax_value_size = '5000'\n";
my $meant = qr/^history_retention\W+3600ms.*^max_value_size\W+5000B/ms;
like(with_file("$setup_heading$bare")->{out}, $meant, 'the kvd.conf of kvctl setup opens');
like(with_file("${setup_heading}idle_timeout = 300\n")->{err}, qr/needs a unit/, '... but not with a new bare number');
spew($unstarted->dir . '/kvd.auto.conf', $bare);
like(with_file('')->{out}, $meant, 'kvd.auto.conf opens');
if (run_command(kvd_bin('kvctl'), qw(setup new bundles localhost))->{code} == 0) {    # That needs TLS.
	spew('bundles/kvd.conf', $bare);
	run_command(kvd_bin('kvctl'), qw(setup add bundles localhost:8400));
	like(slurp('bundles/n2.bundle'), qr/history_retention = '3600ms'/, "setup adds a node to a folder of 0.7");
}
$node->kvctl(qw(config set wal_keep 1.5gib));
like(slurp($node->dir . '/kvd.auto.conf'), qr/^wal_keep = '1536MB'/m, 'a size is stored in one form');

sub parameter { $redis->call(qw(CONFIG SET), @_) eq 'OK' or return 'refused'; $redis->call(qw(CONFIG GET), $_[0])->[1] }
for ([qw(stream-node-max-bytes size 1)], [qw(latency-monitor-threshold duration 1)], [qw(timeout duration 1000)],
	[qw(tcp-keepalive duration 1000)])
{
	my ($name, $type, $unit) = @$_;
	my ($good, $bad) = @{ $FORMS{$type} }{qw(good bad)};
	is_deeply([ map { parameter($name, $_) } 300, (map { $_->[0] } @$good), @$bad ],
		[ 300, (map { $_->[1] / $unit } @$good), ('refused') x @$bad ], "CONFIG SET $name takes a $type");
}
is(parameter(qw(tcp-keepalive 1500ms)), 2, 'a part of a second is rounded up, since 0 would mean off');
parameter(qw(tcp-keepalive 2));
like($node->kvctl(qw(config get tcp_keepalive))->{out}, qr/\b2s\b/, '... and the rounded value can be set');
is(parameter(qw(slowlog-log-slower-than 25ms)), 25_000, 'a duration is converted to microseconds');
is(parameter('proto-max-bulk-len', '1.5 MiB'), 3 << 19, 'proto-max-bulk-len takes a size');
$node->kvctl(qw(limit set cache: --cache 1gb));
is($redis->call(qw(CONFIG SET maxmemory-policy noeviction)), 'OK', 'noeviction is true beside a cache');
$node->kvctl(qw(limit set --database 0 --cache 1gb));
like($redis->call(qw(CONFIG SET maxmemory-policy noeviction)), qr/limit remove/, '... but not in one');

say_why('no message has the secret of an address, wherever that stands');
my $closed = '127.0.0.1:' . keep_port();
my @ADDRESSES = ((map {"$_:Hunter2\@$closed"} qw(kv://app redis://app redis:/app valkey:// app)),
	"redis://Hunter2\@$closed/x", 'localhost:Hunter2@127.0.0.1',
	'rclone::crypt,remote=store,password=Hunter2:kvd');
my %ENDS = (watch => '--count x', archive => '--every 0', backup => '--list', restore => '--prefix none:');
sub leaks
{
	my ($run, @words) = @_;
	return grep {/Hunter2/} map { my $address = $_; $run->(map {s/%/$address/r} @words)->{err} } @ADDRESSES;
}
for my $words ((map { "$_ % " . ($ENDS{$_} // '') } @commands), '%', '--url=%', 'ping --url=%', '--timeout %',
	'get k --at %', 'limit set k --cache %', 'export - --for %', '--timeout 50ms -u %?x ping')
{
	is_deeply([ leaks(sub { $node->kvctl(@_) }, split ' ', $words) ], [], "kvctl $words");
}
is_deeply([ leaks(\&kvd, qw(-D restored), split) ], [], "kvd $_") for '--restore %', '--restore=%', '--config -c %';
is_deeply([ leaks(sub { +{ err => $redis->call(@_) } }, qw(CONFIG SET timeout %)) ], [], 'CONFIG SET');
like($node->kvctl(qw(export app:pw@localhost))->{err}, qr/this writes a file/, 'export warns if the scheme is missing');

chdir '/';
$node->stop;
done_testing;
