#!/usr/bin/perl
#
# refusals.t - a script is refused where kvctl has a doubt, would ignore an option, or would change a value.
#
# Why so: a refusal has exit code 2, names the words that say what is meant, and changes nothing. So each row is
# checked against all keys, users, limits, settings and files. The commands and options come from kvctl itself, so a
# new one fails the suite until it is crossed, too.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Release;
use Kvd::Terminal;
use Kvd::Test;

my $dir = $ENV{HOME} = test_dir();
mkdir "$dir/work" and chdir "$dir/work" or die "cannot change into $dir/work: $!\n";
my $node = Kvd::Test->new('main')->init(port => keep_port())->start;
# Whatever a broken guard lets through has to reach this node, or none.
@ENV{qw(KVD_HOST KVD_PORT)} = ('127.0.0.1', $node->port);
my $closed_port = keep_port();
my $closed = "127.0.0.1:$closed_port";

sub kvctl { my @o = ref $_[0] ? shift : (); return run_command(@o, kvd_bin('kvctl'), @_) }
sub script { return kvctl({ stdin => join "\n", @_, '' }, qw(--timeout 50s)) }
# '' is an empty word.
sub command { return kvctl(map { $_ eq "''" ? '' : $_ } split ' ', $_[0]) }
sub all_state
{
	my $r = script('scan --with-version --keys', 'scan --database 2', qw(user token), 'redis kvd limit list');
	return join "\n", $r->{out} =~ s/\t\d+\t\d+$//mgr, glob('* .[a-z]*'), slurp($node->dir . '/kvd.auto.conf');
}

my ($lease) = command('lease grant 1h')->{out} =~ /(\w+)/;
is(script('put a 1', 'put job 1', 'put z 1', 'put job 2 --database 2', 'redis rpush list a', 'user add app',
	"put leased 1 --lease $lease", 'token add app', 'config set idle_timeout 1h')->{code}, 0, 'some data');
is(script("backup $dir/backup", 'redis --database 3 xadd odd 1 f ' . 'x' x 16_378)->{code}, 0, 'a backup and a stream');
my $before = all_state();

sub refuses
{
	my ($name, $r, $words) = @_;
	like("$r->{code} $r->{err}", qr/\A2 .*$words/s, "refused: $name");
	my $now = all_state();
	is($now, $before, '... and nothing has changed');
	$before = $now;
	return;
}

say_why('command lines');
my $YES = 'add --yes';
my @COMMANDS = (
	# An empty value never widens a command.
	(map { [ $_, "empty.*$YES" ] } "del --prefix ''", "del --range b ''", "del --range '' m", "del --range '' ''",
		"scan ''", "count ''", "size ''", "scan --start ''", "count --end ''", "dump --prefix ''", "lock --list ''",
		"export - --prefix ''", "watch --count 0 --prefix ''", "watch --count 0 --range a ''",
		"limit set '' --database 2 --quota 1GB", "shard cancel ''", "shard dismiss ''", "shard spread ''",
		"shard move s2 m ''", "shard move s2 '' ''", "restore --at \@${\ time} --prefix ''"),
	(map { [ $_, 'is empty; give it a value' ] } "token del app ''", "cluster transfer ''", "config get ''",
		"config list ''", "user show ''", "stats ''", "clients kill --user ''", "-h '' del a", "-u '' del a",
		"-D '' del a", "-p '' del a"),
	# Other doubts.
	(map { [ $_, "not a wildcard.*$YES" ] } 'del --prefix j*', 'scan j*', 'user grant app j*=rw',
		'limit set j* --quota 1GB', 'shard spread j*'),
	[ 'stats wal*', 'not a wildcard' ],
	[ 'get a --at 5', "'5min ago'.*$YES" ],
	[ 'get a --at ' . time, "write \@\\d+.*$YES" ],
	[ 'expire leased 1h', "off its lease.*$YES" ],
	[ 'persist leased', "with its lease.*$YES" ],
	[ 'redis del job -n 2', 'takes -n as data' ],
	[ '-D nowhere -h 127.0.0.1 del a', 'no data directory' ],
	[ 'backup store:bucket', 'rclone:store:bucket' ],
	[ 'export keys.json', "kvctl dump.*$YES" ],
	[ 'export app:pw@localhost', "redis://.*$YES" ],
	[ 'config set --all availability_zone z', "single node.*$YES" ],
	[ 'del --prefix --count', 'write --prefix=--count' ],
	[ 'del --prefix a --prefix z', 'given twice' ],
	[ 'redis del job --database 2', 'goes before the first argument' ],
	(map { [ $_, 'given twice' ] } "-h $closed -h 127.0.0.1 del a", "-p $closed_port del a -p " . $node->port,
		'-D d del a -D e', "-u kv://$closed del a -u kv://127.0.0.1:" . $node->port, 'del a --timeout 9s --timeout 8s',
		'--format csv --format json del a'),
	# A copy would lack something.
	[ 'export keys.rdb --database 0', "\"leased\": it is on a lease.*$YES" ],
	[ "export redis://$closed --database 0", "on a lease.*$YES" ],
	[ "export redis://$closed/1 --prefix job", 'name one with --database' ],
	[ 'export keys.rdb --database 3', 'unless --for names them' ],
	[ "restore $dir/backup --prefix l --as old:", "on a lease.*$YES" ],
	[ "restore $dir/backup --prefix job --replace", 'name one with --database' ],
	# Units.
	(map { [ $_, 'needs a unit' ] } 'put a 2 --ttl 3600', 'put a 2 --ttl 7776000', 'limit set j --cache 500000',
		'lease grant 15000', 'config set history_retention 3600', 'config set --all max_value_size 512',
		'--timeout 5000 del a'),
	[ '-u kv://127.0.0.1:' . $node->port . '/?timeout=5000 del a', 'such as 250ms' ],
	# The last option would be ignored.
	(map { [ $_, 'would ignore ' . (/.* (--\S+)/)[0] ] } 'archive f --once --every 1s', 'dump --json --csv',
		(map {"backup f --list $_"} '--node n', '--rate 1GB', '--secret-file s', '--drill d', '--timeout 9s'),
		'history --compact now --revisions', 'import --finish --skip-unsupported', 'journal f --check --keep',
		'limit list --yes', 'put a 2 --ttl 1h --keep-ttl', 'token list --valid 1d', 'token del app --valid 1d',
		'user --admin', 'user del app --admin', 'user set app --script --password-file f', 'user add new --drop-old',
		'user set app --enable --disable', 'setup new f localhost --port 1', 'setup renew f --dir d',
		'setup install b --format json', 'status -D d --timeout 9s', "stop -D d --host $closed",
		'restart -p 0 -D d --timeout 9s', "trial redis://$closed --port 1", 'del a --keep-going',
		"export redis://$closed --for redis-7", 'scan --expanded', 'scan --format csv --expanded'),
	[ '-e redis set a \x41', 'would ignore --escapes' ],
	[ '-e', 'would ignore --escapes' ],
	[ 'get list --with-version', 'leave out --with-version' ],
	# A mistyped data directory.
	(map { [ "$_ -D ndoe", 'no data directory' ] } 'restart -p 0', qw(stop reload status)));
refuses($_->[0], command($_->[0]), $_->[1]) for @COMMANDS;
for my $variable (qw(KVD_HOST KVD_PORT)) {
	# The other half of the address is one that nobody can connect to.
	my %env = (KVD_HOST => "$dir/no-socket", KVD_PORT => $closed_port, $variable => '');
	my $r = do { local @ENV{ keys %env } = values %env; command('ping') };
	refuses("an empty $variable", $r, "$variable is empty");
}

say_why('variables and files');
for my $name (qw(KVD_USER KVD_SSLMODE)) {
	refuses("an empty $name", do { local $ENV{$name} = ''; command('del a') }, "$name is empty");
}
for my $case ([ 'sheet.tsv', "\xef\xbb\xbfsku\tprice\na\t2\n", 'a heading' ],
	[ 'title.tsv', "Prices\t\n\t\na\t2\n", 'a title' ],
	[ 'zero.csv', "key,value,ttl_ms\na,2,0\n", 'ttl_ms is 0' ],
	[ 'joined.csv', "\xef\xbb\xbfkey,value\na,2\n" x 2, 'another file begins' ])
{
	spew("$dir/$case->[0]", $case->[1]);
	refuses("load $case->[0]", command("load $dir/$case->[0]"), $case->[2]);
}
spew("$dir/swapped.csv", "Value,ID\n1,a\n1,z\n");
is(command("load --header $dir/swapped.csv")->{out} . command('get 1')->{code}, "2\n1", 'a column "value" is no key');
like(script('put z 1 --ttl 1h', 'cas z 1 1 --keep-ttl', 'ttl z', 'persist z')->{out}, qr/\A(\d+\n){4}\z/,
	'cas can keep a TTL');
$before = all_state();

say_why('scripts');
my @SCRIPTS = (
	(map { [ $_, 'quotes within a word' ] } 'put a {"a":1}', 'put a "x"y', 'put a href="x"'),
	(map { [ $_, 'outside of quotes' ] } 'put a logs\new', 'put a \\\\\\\\server', 'put a x\ y'),
	(map { [ $_, 'data or a comment' ] } 'redis rpush list red #sale blue', 'del a #old', 'redis rpush list b #',
		'\db #2'),
	[ 'put a 2;', 'does not end with ;' ],
	[ 'del a; del z', 'does not separate' ],
	[ "get a\ndel a\rdel z", 'carriage return' ],
	[ "put a 'open\ndel z", "closing ' is missing" ],
	[ '\timing auto', 'takes on or off' ],
	[ '\watch 2', 'needs a unit' ],
	[ 'user grant app "\x2a*=r"', 'not a wildcard' ],
	[ '\q now', 'takes no argument' ],
	[ "\\c ''", 'is empty' ],
	[ '\o |less', 'write \./\|less' ],
	[ "\\db 2\nexport keys.rdb", 'give it --database' ],
	[ "begin\nlease revoke $lease\nrollback", 'commit or rollback first' ],
	[ "begin\nexport keys.rdb\nrollback", "without what the open transaction.*$YES" ]);
refuses($_->[0] =~ s/\s/ /gr =~ tr/#/%/r, script($_->[0]), $_->[1]) for @SCRIPTS;

say_why('each option of each command');
# Whoever adds a command or an option lists it here, after asking: does some action or other option make kvctl ignore
# it, or can it lose something? Each such case needs a row above. A = marks a value, and a : one that needs a unit.
my $RANGE = 'prefix= start= end=';
my %OPTIONS = (
	(map { ($_ => '') } qw(begin commit rollback stats auth reload status help)),
	(map { ($_ => 'database=') } qw(ttl verify)),
	persist => 'database= yes',
	(map { ($_ => 'database= yes') } qw(expire redis)),
	incr => 'ttl: database=',
	cas => 'ttl: keep-ttl database=',
	(map { ($_ => 'with-version local at= database= yes') } qw(get mget)),
	(map { ($_ => 'prefix= range if-version= if-value= ack= count yes database=') } qw(del delete)),
	put => 'ttl: if-absent if-present if-version= if-value= ack= x file= keep-ttl lease= database=',
	scan => "$RANGE limit= reverse keys with-version local at= database= yes",
	count => "$RANGE local estimate at= database= yes",
	size => "$RANGE local database= yes",
	usage => 'limit= database= yes',
	history => 'limit= sizes local compact= revisions database=',
	watch => 'prefix= range from= initial prev keys expand count= cursor-file= database= yes',
	lock => 'ttl: wait: value= list yes',
	lease => 'ttl: once',
	load => 'json tsv csv ttl: ack= skip= delimiter= key= value= header no-header encoding= database= yes',
	dump => "$RANGE json tsv local csv delimiter= strings-only at= database= skip-leased yes",
	import => 'follow database= into= source-ca= source-cert= source-key= finish skip-unsupported ignore-checksum '
		. 'refuse-truncated corrupt-tail= scan yes',
	export => 'prefix= database= for= target-ca= target-cert= target-key= snapshot= keep-free: follow replace '
		. 'compress note= yes',
	backup => 'node= rate: secret-file= list verify expire: drill= tar= yes',
	archive => 'node= once every: backup-every: secret-file= yes',
	restore => "$RANGE as= time= lsn= replace backup= work-dir= missing at= database= shard= dry-run yes before=",
	trial => 'dump= snapshot watch: for= work-dir= source-ca= source-cert= source-key=',
	journal => 'check keep rate= duration: prefix= yes',
	ping => 'count=',
	disk => 'all',
	clients => 'user=',
	hotkeys => 'limit=',
	top => 'interval: once',
	doctor => 'skip=',
	slow => 'count= reset trace=',
	limit => 'cache: quota: database= no-sync yes',
	config => 'all yes',
	checkpoint => 'compact',
	cluster => 'dry-run standby',
	user => 'grant= group= from= admin monitor backup valid: password-file= no-password add drop-old disable enable '
		. 'tls-only certificate connections= script no-flush confined deny= accept-more= dry-run source-ca= '
		. 'source-cert= source-key= yes',
	token => 'valid:',
	shard => 'dry-run weight= independent force database= by= rest prefix= no-wait yes',
	start => 'wait: c=',
	stop => 'm= wait:',
	restart => 'wait: c= m=',
	setup => 'name= c= valid: ca= ca-key= shard-of= restore= time= lsn= backup= no-start any-host standby '
		. 'yes without=');
my %MAY_REPEAT = map { ($_ => 1) } 'doctor --skip', (map {"user --$_"} qw(grant group from deny accept-more)),
	'start -c', 'restart -c', map {"setup $_"} qw(--name -c --without);
my %IS_DATA = map { ($_ => 1) } 'put --if-value', 'del --if-value', 'delete --if-value', 'lock --value',
	'export --note', 'load --key', 'load --value';
my %WORDS = (cas => 'a 1 2', expire => 'a 1h', redis => 'ping', setup => 'renew f', shard => 'move s2',
	user => 'set app', token => 'add app',
	(map { ($_ => 'a') } qw(put get mget incr persist ttl verify export backup archive trial journal)));
my %is_common = map { ($_ => 1) } kvctl(qw(--complete help -))->{out} =~ /^(-\S+)$/mg;
my ($options, @unlisted, @accepted) = (0);
for my $name ((kvctl('help')->{out} =~ /^commands:(.*)^options:/ms)[0] =~ /^  (\w+) /mg) {
	push @unlisted, $name if !exists $OPTIONS{$name};
	my %mark = map {/\A(.*?)([=:]?)\z/} split ' ', $OPTIONS{$name} // '';
	my @words = ($name, split ' ', $WORDS{$name} // '');
	for my $option (grep { !$is_common{$_} } kvctl('--complete', $name, '-')->{out} =~ /^(-\S+)$/mg) {
		my $mark = $mark{ $option =~ s/\A-+//r };
		push @unlisted, "$name $option" and next if !defined $mark;
		my @wrong = $mark ? ([ 'a value is missing', $option ]) : $option =~ /--/ ? ([ 'no value', "$option=no" ]) : ();
		push @wrong, [ '', $option, '' ] if $mark && !$IS_DATA{"$name $option"};
		push @wrong, [ 'given twice', $option, 1, $option, 2 ] if $mark && !$MAY_REPEAT{"$name $option"};
		push @wrong, [ 'unit', $option, 3600 ] if $mark eq ':';
		for (@wrong) {
			my ($text, @given) = @$_;
			my $r = kvctl(@words, @given);
			push @accepted, "$name @given: $r->{code} $r->{err}" if "$r->{code} $r->{err}" !~ /\A2 .*(?:$text)/s;
		}
		$options++;
	}
}
cmp_ok($options, '>', 200, 'the completion names the options');
is("@unlisted", '', 'the table has each command and option');
is_deeply(\@accepted, [], 'none takes a value that is missing, empty, repeated, unwanted or without its unit');
is(all_state(), $before, '... and nothing has changed');

say_why('the words that the messages name');
is(script('#!/usr/bin/kvctl', q(put a '{"a":1}' # JSON), q(redis rpush list '#sale' c#), q(put z "x\ty"))->{code}, 0,
	'quotes and comments');
is(script('get a', 'get list', 'get z')->{out}, qq({"a":1}\na\n#sale\nc#\nx\ty\n), '... keep each byte');
is(command('put a 1 --if-value=--ttl')->{code}, 1, 'a value after = may look like an option');
is(command("count '' --yes")->{out}, "5\n", '--yes takes an empty prefix');
is(command('-e user grant app one\x2a=r')->{code} . script('user grant app "two\x2a=r"')->{code}, '00',
	'escaped stars');
like(command('user show app')->{out}, qr/one\*=r.*two\*=r/, '... are literal');
is(command('--format json count job --format raw')->{out}, "1\n",
	'a format behind the command replaces that of an alias');
is(command($_)->{code}, 0, $_) for 'export keys.rdb --database 0 --yes', 'export keys.rdb --database 3 --for redis-8.8';
is(command("restore $dir/backup $_")->{out}, "1\n", "restore $_")
	for '--prefix l --as old: --yes', '--prefix job --replace --database 2', '--prefix z --as new:';

SKIP: {
	my ($bin, $why) = release_programs(Kvd::Release::LAST);
	skip $why, 1 if !$bin;
	say_why('a server of 0.7');
	my @old = ('-D', "$dir/old");
	my @bare = map { ('-c', $_) } qw(history_retention=3600000 idle_timeout=500001 max_value_size=70001);
	my $started = run_command("$bin/kvctl", @old, 'start', @bare, '-p', keep_port());
	is($started->{code}, 0, 'it starts with bare numbers') or diag $started->{err};
	delete local @ENV{qw(KVD_HOST KVD_PORT)};
	like(kvctl(@old, $_)->{err}, qr/kvd 0\.7\S*, which is older than this command/, "$_ says so")
		for qw(usage hotkeys disk);
	is(kvctl(@old, 'restart')->{code}, 0, 'restart takes its options over');
	is(kvctl(@old, qw(config get history_retention))->{out}, "1h\n", '... with their meaning');
	is(kvctl(@old, 'stop')->{code}, 0, 'it stops');
}

SKIP: {
	skip 'no pseudo terminal', 1 if !has_terminal();
	say_why('a person');
	my $shell = open_shell({ lines => 24, columns => 80 });
	my $job = 'j' x 100;
	kvctl(qw(redis rpush jobs), ($job) x 3);
	like($shell->('lrange jobs 0 0'), qr/cut to the window/, 'a read is cut to the window');
	like($shell->('blpop jobs 0'), qr/$job/, 'a popped job is shown whole');
	$shell->($_) for 'multi', 'lpop jobs', 'set timed 1', 'expire timed 1h';
	like($shell->('exec'), qr/$job/, '... also after multi');
	cmp_ok(command('ttl timed')->{out}, '>', 3_000_000, 'expire takes a unit in multi, too');
	$shell->($_) for 'multi', 'set early 1', 'expire early soon', 'exec';
	is(command('get early')->{code}, 1, '... and a wrong time fails all of it');
	$shell->();
}
is($node->stop, 0, 'the node stops');
chdir '/' or die "cannot leave $dir: $!\n";
done_testing;
