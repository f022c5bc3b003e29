#!/usr/bin/perl
#
# daily_work.t - kvctl's shell sets TTLs, changes databases, runs Redis commands, and stores no half transaction.
#
# Why so: a person gets more than a script does, so most cases are typed on a terminal.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Terminal;
use Kvd::Test;

plan skip_all => 'no pseudo terminal' if !has_terminal();
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init(port => keep_port())->start;
my $shell = open_shell('-p', $node->port);

sub typed { return join('', map { $shell->($_) } @_) =~ s/ +/ /gr }
sub said { my $r = $node->kvctl(@_); return "$r->{code} $r->{out}$r->{err}" }
sub script { return said({ stdin => join "\n", @_, '' }, '--keep-going') }

say_why('after a failed step nothing is stored');
typed('put alice 100', 'put text x');
for my $step ('incr text 10', 'icnr bob 10', 'incr bob ten', 'incr b"ob 10', 'hset h f v', '\i missing', '\db 1',
	'expire bob 1h') {
	like(typed('begin', 'incr alice -10', $step), qr/ failed transaction> \z/, "$step: the prompt shows the failure");
	like(typed('put later 1', 'commit'), qr/put: the transaction has failed.*nothing was done/s, '... commit refuses');
	script('begin', 'incr alice -10', $step, 'commit');
	is(said(qw(get alice)), '0 100', '... also in a script that keeps going');
}
like(typed($_, 'incr alice -10', 'commit', 'get alice'), qr/> 100\n/, "the steps after $_ do not run alone")
	for 'BEGIN;', 'begin work', 'begn', 'start transaction', 'START TRANSACTION;';
like(typed('start transaction', 'rollback'), qr/type begin/, 'start transaction points to begin');
like(typed('rpush jobs a', 'begin', 'del jobs', 'rollback'), qr/works on strings/, 'a collection is refused clearly');

say_why('what a rollback cannot undo');
my $lease = $node->kvctl(qw(lease grant 1h))->{out} =~ s/\s//gr;
typed("put leased 1 --lease $lease", 'begin');
for ("lease revoke $lease", 'limit set q: --quota 1GB', 'user delete x', 'history --compact now') {
	like(typed($_, 'n'), qr{rollback does not undo it.*y/N.*nothing was done}s, "$_ asks");
}
like(typed(''), qr/failed transaction> \z/, 'a question may leave out pasted steps, so a no fails the transaction');
unlike(typed($_), qr/warning/, "$_ does not") for 'lease list', 'limit', 'config get port', 'history alice';
like(typed('rollback', 'get leased'), qr/> 1\n/, 'the key of the lease is still there');
like(script('begin', "lease revoke $lease", 'rollback'), qr/\A2 .*this takes effect/s, 'a script is refused');

say_why('Redis commands');
like(typed('hset user:1 name Ada'), qr/\A1\n/, 'one runs without a prefix');
like(script('hset user:1 name Eve'), qr/\A2 .*write: redis hset$/, '... but not in a script');
like(typed('HGETALL user:1'), qr/field \| value\n.*name \| Ada/s, 'the columns of a hash');
like(typed('zadd z 1.5 a', 'zrange z 0 -1 withscores'), qr/member \| score\n.*a \| 1.5/s, '... of a sorted set');
like(typed('zpopmin z'), qr/member \| score\n.*a \| 1.5/s, '... and of a single pair');
like(said(qw(--format table redis hgetall user:1)), qr/key +\| value/, 'a program gets fixed names');
like(typed($_), qr/\AHSET key field value \[field value \.\.\.\]\n \w/, $_)
	for 'help hset', 'help redis hset', '\help hset', 'hset --help';
like(typed('help xinfo'), qr/^XINFO GROUPS key$/m, 'the help has subcommands');
like(typed('multi', 'decrby alice 10', 'discard', 'get alice'), qr/> 100\n/, 'the steps of MULTI do not run alone');
like(typed("rpush q a $_", 'llen q'), qr/as data.*> 0\n/s, "$_ is not stored") for '--database 2', '--database=2';
like(typed('scan 0'), qr/0 is a prefix here/, 'SCAN 0 does not pass for an empty database');
like(typed($_), qr/write: redis (config|scan) /, "$_ needs the prefix") for 'CONFIG GET port', 'SCAN 0 MATCH u*';
like(typed($_), qr/write: redis c/, "so does $_") for 'config get maxmemory', 'cluster info';
like(typed('sadd tags a #b c', 'scard tags'), qr/data or a comment.*> 0\n/s, 'a word with # is not dropped');
like(typed("sadd tags a '#b' # c"), qr/\A2\n/, '... but a comment is');
like(typed('hgetal user:1'), qr/did you mean hgetall\?/, 'a mistyped one gets a suggestion');
like(typed('begin', 'set a 1', 'rollback'), qr/did you mean put\?.*failed transaction/s, 'SET in a transaction');
like(script('redis select 2'), qr/\A4 .*\\db N/, 'SELECT names \db');
like(script('select 2'), qr/\A2 .*\\db N/, '... also without the prefix');
like(typed('flushall', 'n'), qr/all databases.*nothing was done/s, 'FLUSHALL asks');
SKIP: {
	skip 'built without libedit', 1 if said('--version') !~ /line-editing=yes/;
	like(typed("hgeta\tuser:\t"), qr/Ada/, 'TAB completes the command and its key');
}

say_why('TTLs');
for my $key (qw(alice user:1)) {
	like(typed("expire $key 90min", "ttl $key"), qr/\AOK \(version.*> 1h[23]\dmin/s, "$key gets a TTL");
	like(said('ttl', $key), qr/\A0 5\d{6}\n\z/, '... in milliseconds for a program');
	like(typed("persist $key", "ttl $key"), qr/> no TTL\n/, '... and loses it');
}
like(typed('hget user:1 name'), qr/\AAda\n/, 'the hash keeps its fields');
like(said(qw(expire alice), $_), qr/\A2 /, "expire refuses $_") for qw(60 0s);
like(said(split), qr/\A1 .*no such key/, $_) for 'expire none 1h', 'persist none', 'ttl none';
like(script('begin', 'expire alice 1h', 'ttl alice', 'rollback'), qr/^3600000$/m, 'a transaction sees its own TTL');
is(said(qw(ttl alice)), "0 \n", '... and rollback forgets it');
like(script('begin', 'expire alice 1h', 'commit', 'ttl alice'), qr/^3\d{6}$/m, '... but commit stores it');
like(script('begin', $_), qr/\A4 .*TTL of a collection/, "$_ in a transaction") for 'ttl user:1', 'persist user:1';
$lease = $node->kvctl(qw(lease grant 1h))->{out} =~ s/\s//gr;
like(typed("put leased 1 --lease $lease", 'expire leased 1h', 'n'), qr/off its lease $lease.*nothing was done/s,
	'expire asks before it takes a key off its lease');
like(said(qw(persist leased)), qr/\A2 .*with its lease $lease/s, 'persist refuses a script');
like(script('persist leased --yes', 'begin', 'persist leased --yes', 'commit'), qr/\A0 /, '... without --yes');
like(said(qw(ttl leased)), qr/\A0 \n.*ends with its lease $lease/, '... and keeps the lease, which ttl names');
like(said(qw(expire leased 1h)), qr/\A2 .*off its lease $lease/s, 'expire refuses a script');
like(said(qw(expire leased 1h --yes)), qr/\A0 /, '... unless it says --yes');
unlike(said(qw(persist leased)), qr/lease/, '... and the key has left the lease');

say_why('databases');
like(typed('\db 2'), qr/:\d+\[2\]> \z/, 'the prompt has the database');
my $file = test_dir() . '/keys.json';
typed('put alice two', 'rpush list a', "dump $file", 'select 3', "load $file");
is(said(qw(scan --keys --database), $_), "0 alice\nlist\n", "database $_ has its keys") for 2, 3;
like(typed('watch alice --initial --count 1'), qr/ two/, 'a watch is in that database');
like(typed('get alice --database 0'), qr/\A100\n/, '--database overrides it');
like(typed('restore --at "1s ago"', 'n'), qr/\\db does not apply to restore/, 'a command for all databases asks');
like(typed('\db 16'), qr/0 to 15\n.*\[3\]> \z/, 'a wrong number changes nothing');
unlike(script($_, 'put astray 1', 'scan astray'), qr/astray/, "$_ ends a script") for '\db 16', '\db 1 2', '\c "';
typed('begin', 'count new', 'put alice 3');
$node->kvctl(qw(put new 1 --database 3));
like(typed('commit'), qr/another client changed/, 'commit checks its ranges in that database');

say_why('passwords and logins');
typed('AUTH sesame', 'redis hello 3 auth a sesame', 'acl setuser a >sesame', 'config set requirepass "sesame', '"',
	map {"redis config set $_ sesame"} qw(masterauth primaryauth tls-key-file-pass tls-client-key-file-pass));
typed('AUHT sesame', 'redis aut a sesame', 'authsesame', 'helo 3 auth a sesame', 'acl setusr a >sesame',
	'alc setuser a >sesame', 'redis config set requirpass sesame', 'login a sesame', 'help put', 'hdel auth field');
$shell->();
my $history = eval { slurp(test_dir() . '/.kvctl_history') } // '';
unlike($history, qr/sesame/, 'the history has no password');
like($history, qr/^help\S+put\nhdel\S+field$/m, '... but it has similar commands') if $history ne '';
$shell = open_shell('-D', $node->dir);
$node->stop;
$node->start;
like(typed('get alice'), qr/\A100\n/, 'a shell with -D survives a restart');
$shell->();
is($node->stop, 0, 'the node stops');
done_testing;
