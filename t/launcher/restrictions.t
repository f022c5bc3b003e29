#!/usr/bin/perl
#
# restrictions.t - rename-command, user lines and the variables of images keep clients out, as with redis-server.
#
use strict;
use warnings;
use Test::More;
use Digest::SHA qw(sha256_hex);
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Redis;
use Kvd::Test;

my $real = Kvd::Redis::redis_program('redis7') // plan skip_all => 'redis-server 7.0 is not installed';
my $conf = test_dir() . '/redis.conf';
my ($kvd, $redis) = map { Kvd::Launcher->new($_, conf => $conf) } $LAUNCHER, $real;

# Of an error, only its first words, since the others differ.
sub answers
{
	my ($s, @requests) = @_;
	return [ map { s/\A(-ERR unknown command|-\w+).*/$1/sr } $s->client->ask(map { ref ? $_ : [split] } @requests) ];
}

# Each dialog has a connection of its own. The stores stay, so that a line must also undo those before it.
sub compare
{
	my ($lines, @dialogs) = @_;
	spew($conf, "$lines\n");
	$_->start('--save', '', '--appendonly', 'yes') for $kvd, $redis;
	for my $dialog (@dialogs) {
		is_deeply(answers($kvd, @$dialog), answers($redis, @$dialog),
			($lines =~ s/\n.*//sr) . ': ' . join ', ', map { ref ? "@$_" : $_ } @$dialog);
	}
	$_->stop for $kvd, $redis;
	return;
}

sub script { my (@words) = @_; return has_lua() ? [ 'EVAL', 'return redis.call(unpack(ARGV))', 0, @words ] : () }

my $RENAMES = <<'END';
rename-command FLUSHALL ""
rename-command keys ""
rename-command CONFIG secret-config
rename-command GET fetch
rename-command RPOP ""
rename-command BLPOP wait-for
rename-command DEBUG ""
rename-command EVAL_RO ""
rename-command SPUBLISH ""
rename-command STRLEN a
rename-command a b
END
for my $pool (1, 0) {
	local $ENV{KVD_POOL_BACKENDS} = $pool;
	compare(
		$RENAMES,
		[ 'SET k v', 'FLUSHALL', 'flushall ASYNC', 'KEYS *', [''], 'EXISTS k' ],
		[ 'GET k', 'GET k', 'GET k', 'FETCH k', 'fetch k', 'STRLEN k', 'a k', 'b k' ],
		[ 'CONFIG GET hz', 'secret-config GET hz', 'SECRET-CONFIG SET hz 10' ],
		[ 'DEL l', 'RPUSH l a b', 'RPOP l', 'RPUSH l c', 'BLPOP l 1', 'wait-for l 1', 'wait-for none 0.01' ],
		[ 'MULTI', 'SET k w', 'FLUSHALL', 'EXEC', 'MULTI', 'fetch k', 'secret-config SET hz 10', 'EXEC' ],
		[ script('FLUSHALL'), script(qw(GET k)), script(qw(fetch k)), 'EXISTS k', 'COMMAND INFO flushall' ]);
}
$kvd->start;
is($kvd->ask('SAVE'), "+OK\r\n", 'a dump does not need the renamed commands');
is($kvd->kvctl(qw(redis GET k))->{out} =~ s/\s+\z//r, 'v', '... and kvctl has their own names');
ok(!grep({ $_ eq 'flushall' } @{ $kvd->client->call(qw(COMMAND LIST)) }), 'COMMAND LIST lacks a removed one');
like($kvd->ask('KVD PASSED', 'KVD STEP ' . 1 x 48 . " $_"), qr/cannot be a step/, "KVD STEP does not run $_")
	for 'EVAL_RO return 0', 'SPUBLISH c m';
$kvd->stop;

spew($conf, join '', "rename-command WATCH guard\n",
	map {qq(rename-command $_ ""\n)} qw(PUBLISH SCRIPT RESTORE HPEXPIREAT CLIENT PUBSUB SUBSCRIBE));
$kvd->start;
like($kvd->ask('KVD PASSED', "KVD $_"), qr/unknown subcommand/, "KVD $_ goes with the command whose work it does")
	for 'PUBLISH c m', 'KEEP return', 'FILL k string new v', 'SHIFT k 1 1', 'VERSIONS k', 'WATCHED k 1', 'CLIENTS',
	'CENSUS 0', 'LISTEN 0 c', 'CHANGES a 0 0';
like($kvd->ask('KVD PASSED', 'KVD STEP ' . 2 x 48 . ' KVD PUBLISH c m'), qr/cannot be a step/, '... also in a step');
like(answers($kvd, script(qw(KVD FILL k string new v)))->[0], qr/\A-ERR/, '... and in a script');
is(answers($kvd, 'guard k', 'MULTI', 'KEYS none', 'EXEC')->[-1], "*1\r\n*0\r\n", 'a renamed WATCH works');
is($kvd->kvctl('clients')->{code}, 0, '... and so does kvctl');
$kvd->stop;
{
	local $ENV{KVD_PLACEMENT} = 'hashed';
	spew($conf, $RENAMES);
	my $shard = Kvd::Launcher->new($LAUNCHER, conf => $conf);
	$shard->start;
	like(answers($shard, 'SET k v', 'KVD PASSED', "KVD $_")->[-1], qr/\A-ERR/, "KVD $_ does not run a renamed command")
		for 'PART x FLUSHALL', 'BATCH ALL 2 GET k';
	$shard->stop;
}
spew($conf, "rename-command GET SET\n");
like($kvd->refusal, qr/has the new name already/, 'a name that is taken');
ok($redis->refusal, '... stops Redis, too');
($kvd, $redis) = map { Kvd::Launcher->new($_, conf => $conf) } $LAUNCHER, $real;

my @PROBES = (
	(map { ("SET $_ 1", "GET $_", "PUBLISH $_ m") } qw(app:1 app:x:1 other:1)),
	script(qw(GET app:1)), 'DEL app:1');
my $ALL = '~* &* +@all';
compare("user default on >one $ALL", [ 'GET k', 'AUTH one', @PROBES, 'CONFIG GET hz' ]);
compare("user default on >one >two >three <three $ALL\nrequirepass other", map { [ "AUTH $_", 'GET k' ] }
	qw(one two other));
compare("user default off\nuser boss on \">a b\" allkeys allchannels allcommands",
	[ 'GET k', 'AUTH one' ], [ [ qw(AUTH boss), 'a b' ], @PROBES, 'FLUSHALL' ]);
compare("user app on >pw ~app:* &app:* +\@all\nuser default off", [ 'AUTH app pw', @PROBES ], [ [ qw(AUTH boss),
	'a b' ] ]);
compare("user app on >pw ~app:x:* ~other:* &other:* &app:x:* +\@all -\@scripting\nrequirepass x",
	[ 'AUTH app pw', @PROBES ], [ 'AUTH x', @PROBES ]);
compare("user app on >pw $ALL -\@admin -flushall -flushdb -swapdb",
	[ 'AUTH app pw', @PROBES, 'FLUSHALL', 'CONFIG GET hz', 'SAVE' ], [ @PROBES, 'FLUSHALL' ]);
compare("user app on >pw %R~app:* ~app:x:* &app:* +\@all -\@admin",
	[ 'AUTH app pw', grep { ref || !/PUBLISH app:1/ } @PROBES ]);
compare("user app on >pw ~app:* &* +\@all -\@dangerous", [ 'AUTH app pw', @PROBES, 'KEYS app:*', 'FLUSHALL' ]);
my $acl = test_dir() . '/users.acl';
spew($acl, "user default on #${\ sha256_hex('one')} $ALL\n"
	. "user app on #${\ sha256_hex('pw')} ~app:* +\@read +select\n");
compare("aclfile $acl", [ 'GET k', 'AUTH one', @PROBES ], [ 'AUTH app pw', grep { !ref } @PROBES ],
	[ 'AUTH ' . sha256_hex('one') ]);
$kvd->start;
unlike($kvd->log, qr/differed/, 'a start does not write unchanged users');
$kvd->stop;
compare("user app off >pw ~one-key +get\nuser default on nopass $ALL", [ 'AUTH app pw', 'GET k' ]);
like($kvd->start->kvctl(qw(user list))->{out}, qr/\Aapp\t.*disabled.*\n\z/, 'only the user that is off is left over');
$kvd->stop;

spew($conf, "user default on nopass ~* +\@all\n");
is($kvd->start->ask('PUBLISH c m'), ":0\r\n", 'the line of Redis 6.0');
$kvd->stop;
for (
	[ 'app on >secret ~a*b &* +@all', qr/all keys that begin with a, .*KVD_REDIS_ACCEPT_MORE=app/ ],
	[ 'app on >secret %W~app:* &app:* +@all', qr/could read all keys/ ],
	[ 'app on >secret ~* +get +select', qr/could also send/ ],
	[ "app on >a >b secret $ALL", qr/no rule/ ],
	[ "app on nopass $ALL", qr/without a password/ ],
	[ "default on nopass $ALL -\@admin", qr/may do everything/ ],
	[ "default on $ALL", qr/no password/ ])
{
	spew($conf, "user $_->[0]\n");
	like($kvd->refusal, qr/\A(?!.*secret).*redis.conf:1: user: not supported.*$_->[1]/s, "refused: $_->[0]");
}
{
	local $ENV{KVD_REDIS_ACCEPT_MORE} = 'other app';
	spew($conf, "user app on >pw ~app:* +get\n");
	is($kvd->start->ask('AUTH app pw', 'EXISTS app:none'), "+OK\r\n:0\r\n", 'the variable accepts more');
	like($kvd->log, qr/the user app: more than in Redis: it could also send .* exists /, '... and the log says what');
	$kvd->stop;
}
for ([ "aclfile $acl.none", qr/aclfile: .*users.acl.none/ ], [ "aclfile $acl\nuser app off", qr/user lines, too/ ]) {
	spew($conf, "$_->[0]\n");
	like($kvd->refusal, $_->[1], "refused: $_->[1]");
}
spew($conf, "aclfile $acl\n");
spew($acl, "user default off\nuser app on >secret ~one-key +\@read +select\n");
like($kvd->refusal, qr/users.acl:2: user: not supported/, 'a refusal names the line of the aclfile');

note "the image's entry point";
my $ENTRY_POINT = "$FindBin::Bin/../../contrib/container/redis-entrypoint";
my $bin = test_dir() . '/image';
mkdir $bin;
symlink $LAUNCHER, "$bin/$_" for qw(redis-server valkey-server);
spew("$bin/setpriv", "#!/bin/sh\nexit 1\n");    # or it would give the working directory to the user redis
chmod 0755, "$bin/setpriv";
spew("$bin/password", "a-long-secret\n");

sub start_in_image
{
	my ($s, $variables, @args) = @_;
	unlink $s->{log};
	local %ENV = (%ENV, PATH => "$bin:$ENV{PATH}", %$variables);
	$s->{pid} = start_command({ out => $s->{log}, err => $s->{log} }, 'sh',
		$ENTRY_POINT, $s->command('--save', '', @args));
	poll_until(sub { -e $s->{log} && $s->log =~ /Ready to accept|no directive sets a password|not supported/ },
		120, sub { $s->log });
	return $s;
}

sub in_image
{
	my ($variables, $name, @args) = @_;
	my $s = start_in_image(Kvd::Launcher->new($name), $variables, @args);
	my $answers = $s->log =~ /Ready/ ? $s->ask('GET k', 'AUTH a-long-secret', 'FLUSHDB') : 'refused';
	$s->stop;
	return $answers;
}
for (
	(map { [ $_, '--loglevel notice  --requirepass a-long-secret' ] }
		qw(VALKEY_EXTRA_FLAGS REDIS_ARGS REDIS_EXTRA_FLAGS)),
	map { ([ $_, 'a-long-secret' ], [ "${_}_FILE", "$bin/password" ]) } qw(REDIS_PASSWORD VALKEY_PASSWORD))
{
	like(in_image({@$_}, 'valkey-server'), qr/\A-NOAUTH.*\n\+OK/, "$_->[0] sets the password");
}
like(in_image({ REDIS_PASSWORD => 'unused' }, qw(redis-server --requirepass a-long-secret)), qr/\+OK/,
	'the command wins');
like(in_image({ REDIS_PASSWORD => 'unused' }, qw(redis-server --requirepass), ''), qr/\A\$-1/, '... also with none');
is(in_image({ $_ => "$bin/none" }, 'redis-server'), 'refused', "$_ is not dropped")
	for qw(REDIS_PASSWORD_FILE REDIS_ACLFILE);
like(in_image({ REDIS_DISABLE_COMMANDS => 'FLUSHALL,FLUSHDB' }, 'redis-server'), qr/unknown command 'FLUSHDB'/,
	'REDIS_DISABLE_COMMANDS');
spew("$bin/empty", "\n");
is(in_image({ REDIS_PASSWORD_FILE => "$bin/empty", REDIS_PASSWORD => 'x' }, 'redis-server'), 'refused',
	'an empty password file does not open the server');
like(in_image({ REDIS_PASSWORD_FILE => "$bin/empty", ALLOW_EMPTY_PASSWORD => 'yes' }, 'redis-server'), qr/\A\$-1/,
	'... unless that is wanted');
spew("$bin/secret.conf", "requirepass a-long-secret\n");
for my $file (qw(empty none)) {
	my @start = ({ REDIS_PASSWORD_FILE => "$bin/$file" }, 'redis-server');
	like(in_image(@start, @$_), qr/\A-NOAUTH.*\n\+OK/, "the password file `$file` is not needed with $_->[0]")
		for [qw(--requirepass a-long-secret)], [ '--include', "$bin/secret.conf" ],
		[qw(--user default on >a-long-secret ~* &* +@all)];
	is(in_image(@start, '--requirepass', ''), 'refused', '... but if the command has read nothing from it');
	is(in_image(@start, qw(--user app on >a-long-secret ~* &* +@all)), 'refused', '... or has only another user');
}

say_why("Laravel's REDIS_PASSWORD=null means none, but other programs send that word. All starts share one store.");
my $laravel = Kvd::Launcher->new('redis-server');
my %NULL = (REDIS_PASSWORD => 'null');
sub logins { return join ' ', $laravel->ask('PING', 'AUTH null', 'AUTH default null', 'AUTH wrong') =~ /^.(\w+)/mg }
spew("$bin/null", "null\n");
for (
	[ 'PONG OK OK WRONGPASS', \%NULL ],
	[ 'PONG ERR OK ERR', {} ],
	[ 'NOAUTH OK OK WRONGPASS', \%NULL, qw(--requirepass null) ],
	[ 'PONG OK OK WRONGPASS', \%NULL, qw(--user default on nopass ~* &* +@all) ],
	[ 'NOAUTH WRONGPASS WRONGPASS WRONGPASS', \%NULL, qw(--user default on >secret ~* &* +@all) ],
	[ 'NOAUTH WRONGPASS WRONGPASS WRONGPASS', { %NULL, VALKEY_PASSWORD => 'secret' } ],
	[ 'NOAUTH OK OK WRONGPASS', { %NULL, REDIS_PASSWORD_FILE => "$bin/null" } ])
{
	my ($expected, $variables, @args) = @$_;
	start_in_image($laravel, $variables, @args);
	is(logins(), $expected, join ' ', 'logins:', sort(keys %$variables), @args);
	$laravel->stop;
}
like(start_in_image($laravel, { %NULL, KVD_REDIS_PROTECTED_MODE => 'no' })->log,
	qr/warning: REDIS_PASSWORD=null means no password/, 'the log warns');
is(logins(), 'PONG OK OK WRONGPASS', '... and a store that has required that word no longer does');
$laravel->ask('CONFIG SET requirepass null');
is(logins(), 'NOAUTH OK OK WRONGPASS', '... until CONFIG SET');
$laravel->stop;

# The entry point's exit code and messages in the folder `data`, with a server that ends at once.
my ($data, $volume, $stub) = map { mkdir "$bin/$_"; "$bin/$_" } qw(data volume stub);
symlink '/bin/true', "$stub/$_" for qw(redis-server redis-cli);
is(run_command('env', 'REDIS_ACLFILE=users.acl', 'sh', $ENTRY_POINT, "$stub/redis-cli")->{code}, 0,
	"the server's variables do not stop a client");

sub entry_says
{
	my ($variable, @args) = @_;
	my $r = run_command('env', '-C', $data, "PATH=$bin:$ENV{PATH}", $variable, 'sh',
		$ENTRY_POINT, "$stub/redis-server", @args);
	return "$r->{code} $r->{err}";
}
like(entry_says($_), qr/\A1 \Q$_\E is not supported/, "$_ makes no empty primary")
	for qw(REDIS_REPLICATION_MODE=slave VALKEY_REPLICATION_MODE=replica);
for ([qw(REDIS_TLS_ENABLED=yes tls-port 7000)], [qw(VALKEY_TLS_ENABLED=True tls-port 7000)],
	[qw(VALKEY_PORT_NUMBER=7000 port 7000)], [qw(REDIS_AOF_ENABLED=yes appendonly yes)],
	[qw(REDIS_ALLOW_REMOTE_CONNECTIONS=no bind 127.0.0.1)], [ 'REDIS_RDB_POLICY=900#1', 'save', '900 1' ],
	[ "REDIS_DATA_DIR=$volume", 'dir', $volume ])
{
	my ($variable, $name, $value) = @$_;
	my $shown = $variable =~ s/=.*//r;
	like(entry_says($variable), qr/\A1 .*--$name/, "$shown is refused");
	is(entry_says($variable, "--$name", $value), '0 ', "... unless the command has $name");
	spew("$data/a.conf", "dir ./\n# $name $value\n");
	like(entry_says($variable, 'a.conf'), qr/\A1 .*--$name/, '... so a file without it is not enough');
	spew("$data/a.conf", "\U$name\E $value\n");
	is(entry_says($variable, 'a.conf'), '0 ', '... and one with it is');
}
like(entry_says(qw(REDIS_TLS_ENABLED=yes --tls-port 0)), qr/\A1 /, 'the TLS port 0 is none');
is(entry_says($_), '0 ', "$_ is taken")
	for qw(REDIS_REPLICATION_MODE=master REDIS_TLS_ENABLED=no REDIS_DATA_DIR=.
	REDIS_AOF_ENABLED=no REDIS_PORT_NUMBER=6379);
like(entry_says("REDIS_OVERRIDES_FILE=$data/a.conf"), qr/\A1 .*--include/, "Bitnami's file of directives is refused");
is(entry_says("REDIS_OVERRIDES_FILE=$data/a.conf", '--include', "$data/a.conf"), '0 ', '... unless it is included');
for ([ 1, 'REDIS_TLS_ENABLED=yes', '' ], [ 0, 'REDIS_TLS_ENABLED=yes', '--tls-port 7000' ],
	[ 1, 'REDIS_DISABLE_COMMANDS=FLUSHALL', '' ], [ 0, 'REDIS_ARGS=--hz 5', '$REDIS_ARGS' ])
{
	my ($code, $variable, $words) = @$_;
	is(run_command('env', $variable, 'sh', $ENTRY_POINT, qw(sh -c), "$stub/redis-server $words")->{code}, $code,
		"$variable, with a shell that runs redis-server $words");
}
done_testing;
