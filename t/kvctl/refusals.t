#!/usr/bin/perl
#
# refusals.t - a script is refused where kvctl has a doubt, would ignore an option, or would change a value.
#
# Why so: a refusal has exit code 2, names the words that say what is meant, and changes nothing. So each row is
# checked against all keys, users, limits, settings and files. The options come from the help pages, so new ones are
# crossed, too.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Terminal;
use Kvd::Test;

my $dir = $ENV{HOME} = test_dir();
mkdir "$dir/work" and chdir "$dir/work" or die "cannot change into $dir/work: $!\n";
my $node = Kvd::Test->new('main')->init(port => keep_port())->start;
# Whatever a broken guard lets through has to reach this node, or none.
@ENV{qw(KVD_HOST KVD_PORT)} = ('127.0.0.1', $node->port);
my $closed = '127.0.0.1:' . keep_port();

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
	[ 'backup store:bucket', 'rclone:store:bucket' ],
	[ 'export keys.json', "kvctl dump.*$YES" ],
	[ 'export app:pw@localhost', "redis://.*$YES" ],
	[ 'config set --all availability_zone z', "single node.*$YES" ],
	[ 'del --prefix --count', 'write --prefix=--count' ],
	[ 'del --prefix a --prefix z', 'given twice' ],
	[ 'redis del job --database 2', 'goes before the first argument' ],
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
		"export redis://$closed --for redis-7"),
	[ '-e redis set a \x41', 'would ignore --escapes' ],
	[ '-e', 'would ignore --escapes' ],
	[ 'get list --with-version', 'leave out --with-version' ],
	# A mistyped data directory.
	(map { [ "$_ -D ndoe", 'no data directory' ] } 'restart -p 0', qw(stop reload status)));
refuses($_->[0], command($_->[0]), $_->[1]) for @COMMANDS;
for my $variable (qw(KVD_HOST KVD_PORT)) {
	# The other half of the address is one that nobody can connect to.
	my %env = (KVD_HOST => "$dir/no-socket", KVD_PORT => $closed =~ s/.*://r, $variable => '');
	my $r = do { local @ENV{ keys %env } = values %env; command('ping') };
	refuses("an empty $variable", $r, "$variable is empty");
}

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
	[ '\q now', 'takes no argument' ],
	[ "\\c ''", 'is empty' ],
	[ '\o |less', 'write \./\|less' ],
	[ "\\db 2\nexport keys.rdb", 'give it --database' ],
	[ "begin\nlease revoke $lease\nrollback", 'commit or rollback first' ],
	[ "begin\nexport keys.rdb\nrollback", "without what the open transaction.*$YES" ]);
refuses($_->[0] =~ s/\s/ /gr =~ tr/#/%/r, script($_->[0]), $_->[1]) for @SCRIPTS;

say_why('each option of each command');
my %IS_DATA = map { ($_ => 1) } 'put --if-value', 'del --if-value', 'delete --if-value', 'lock --value',
	'export --note', 'load --key', 'load --value';
my %WORDS = (cas => 'a 1 2', expire => 'a 1h', redis => 'ping', setup => 'renew f', shard => 'move s2',
	(map { ($_ => 'a') } qw(put get mget incr persist ttl verify export backup archive trial journal)));
my ($options, @accepted) = (0);
for my $name ((kvctl('help')->{out} =~ /^commands:(.*)^options:/ms)[0] =~ /^  (\w+) /mg) {
	my $page = kvctl('help', $name)->{out};
	my %has = map { ($_ => 1) } kvctl('--complete', $name, '-')->{out} =~ /^(-\S+)$/mg;
	my %seen;
	for my $option (grep { $has{$_} && !$seen{$_}++ } $page =~ /(?<![\w-])(--?[a-z][a-z-]*) [A-Z]/g) {
		my @words = ($name, split ' ', $WORDS{$name} // '');
		next if kvctl(@words, $option)->{err} !~ /a value is missing/ || $IS_DATA{"$name $option"};
		$options++;
		my $r = kvctl(@words, $option, '');
		push @accepted, "$name $option '': $r->{code} $r->{err}" if $r->{code} != 2;
	}
}
cmp_ok($options, '>', 100, 'the help pages name the options');
is_deeply(\@accepted, [], 'none takes an empty value');
is(all_state(), $before, '... and nothing has changed');

say_why('the words that the messages name');
is(script('#!/usr/bin/kvctl', q(put a '{"a":1}' # JSON), q(redis rpush list '#sale' c#), q(put z "x\ty"))->{code}, 0,
	'quotes and comments');
is(script('get a', 'get list', 'get z')->{out}, qq({"a":1}\na\n#sale\nc#\nx\ty\n), '... keep each byte');
is(command('put a 1 --if-value=--ttl')->{code}, 1, 'a value after = may look like an option');
is(command("count '' --yes")->{out}, "5\n", '--yes takes an empty prefix');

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
