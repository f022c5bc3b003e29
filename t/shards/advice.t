#!/usr/bin/perl
#
# advice.t - the advice for the key names of real programs, and the cuts that --by makes.
#
use strict;
use warnings;
use Digest::MD5 qw(md5_hex);
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';

my @node = map { Kvd::Test->new("n$_")->init(port => keep_port())->start } 1 .. 2;
my $c = Kvd::Redis->new($node[0]->port);
my $value = 'v' x 200;
my $database = 0;

sub shard { my (@words) = @_; my $r = $node[0]->kvctl('shard', @words); return $r->{out} . $r->{err} }
sub mset { my (@keys) = @_; return [ 'MSET', map { ($_, $value) } @keys ] }
sub multi { my (@keys) = @_; return (['MULTI'], (map { [ 'APPEND', $_, $value ] } @keys), ['EXEC']) }

sub advice_after
{
	my (@commands) = @_;
	$c->ask([ 'SELECT', ++$database ], @commands, [qw(SELECT 0)]);
	return join '; ', map { sprintf "'%s' %s", (split /\t/)[ 0, 5 ] } split /\n/,
		shard(qw(advise --database), $database);
}

my @users = map { multi("user:$_:name", "user:$_:cart") } 'aa' .. 'cz';
is(advice_after(map { mset("models:load_user|$_", "models:load_item|$_") } 1 .. 80),
	"'models:' spread --independent", 'an independent prefix has room for new names');
is(advice_after(map { (mset("views/$_", "users/$_"), mset("sess:$_")) } 1 .. 80),
	"'' spread --independent; 'sess:' spread", 'a cache without a namespace');
is(advice_after(map { mset(md5_hex($_), md5_hex(-$_)) } 1 .. 80), "'' spread --independent", '... or any prefix');
is(advice_after(map { (mset("shop:1:a$_", "shop:1:b$_"), mset("shop:2:a$_", "shop:2:b$_")) } 1 .. 40),
	"'shop:' spread --independent", "two versions of Django's cache are not two users");
is(advice_after(@users), "'user:' spread --by :", 'users with names');
is(advice_after(@users, multi(qw(user:bb:cart user:cc:cart))), "'user:' leave", '... unless two are used together');
is(advice_after(map { multi("api:v1:order:$_:head", "api:v1:order:$_:lines") } 1 .. 80),
	"'api:v1:order:' spread --by :", 'a version is not the number of an order');
is(advice_after(map { multi("api:v1:job:$_", 'api:v1:queue') } 1 .. 80), "'api:v1:' leave", '... or of a job');
is(advice_after(map { (multi("bull:a:$_", 'bull:a:wait'), multi("bull:b:$_", 'bull:b:wait')) } 1 .. 80),
	"'bull:' leave", 'queues are not users');
like(shard(qw(advise --database), $database), qr/\twith each other\t/, '... and the reason is in words');

$c->ask(@users);
shard(qw(add s2), '127.0.0.1:' . $node[1]->port);
unlike(shard(qw(rebalance --dry-run)), qr/assumed/, 'the advice for names is not assumed');

$c->ask(['FLUSHALL'], (map { mset("acct:$_:log") } 1 .. 999), map { mset("acct:${_}5") } 10 .. 99);
like(shard(qw(spread acct: --by /)), qr/try --by ':'/, 'a separator that the keys lack is refused');
like(shard('spread', @$_, qw(--by / --dry-run)), qr/would be spread/, "... but not for @$_")
	for [qw(acct: --force)], ['future:'];
shard(qw(spread acct: --by :));
shard('rebalance');
Kvd::Shards::wait_moves($node[0]);
like(Kvd::Redis->new($node[1]->port)->call(qw(INFO keyspace local)), qr/db0:keys=[3-7]\d\d,/, 'accounts have moved');
unlike(join('', $c->ask(map { multi("acct:$_", "acct:$_:log") } 1 .. 99)), qr/CROSSSLOT/,
	'a bare key that is made later is with its account');
like(shard(qw(spread --help)), qr/--independent/, 'an action has --help');

$c->ask(multi('sf:item1', '{sf:tag}1'));
like(shard(qw(move s2 --prefix sf:)), qr/only some of the keys/, 'a move that separates two prefixes warns');
like(shard(qw(move s2 --prefix {sf:)), qr/\A(?!.*only some).*move/s, '... and the one that unites them does not');

sub warnings_of { my (@range) = @_; return join '|', shard(qw(move s2 --dry-run), @range) =~ /that begin with (.*?),/g }

Kvd::Shards::wait_moves($node[0]);
$c->ask(mset(qw(app:a app:z)), mset(qw(app:c1:a app:c1:b)));
is(warnings_of(qw(app:c1:b app:d)), '"app:"', 'a move inside a prefix names it once');
shard(qw(spread app: --independent));
is(warnings_of(@$_), '', "... and not for simple commands on independent keys: @$_")
	for [qw(app:c app:d)], [qw(--prefix app:c)];
$c->ask(multi(qw(app:a app:z)));
is(warnings_of(qw(app:c app:d)), '"app:"', '... but for other commands');

my $file = $node[0]->dir . '.aof';
spew($file, "*3\r\n\$3\r\nSET\r\n\$1\r\na\r\n\$1\r\nb\r\n");
is($node[0]->kvctl('import', $file)->{code}, 0, 'an import');
my @unseen = map { ([ 'HSET', "my:job:$_", data => $value x 9 ], [ 'SET', "my:page:$_", $value x 9 ]) } 1 .. 200;
$c->ask(@unseen, [qw(SETRANGE my:page:99 200000 x)], [qw(APPEND my:page:99 x)]);
like(shard('advise'), qr/^my:.*imported queue\tleave\t\nmy:page:\t.*no joins since the import\tspread\t/m,
	'collections may then be a queue, but strings in chunks are none');
like(shard(qw(rebalance --dry-run)), qr/run: kvctl shard spread 'my:page:' && kvctl shard rebalance/,
	'... and the printed command leaves them');
like(shard(qw(rebalance --dry-run --format table)), qr/run: kvctl (-[pu] \S+) shard spread \S+ && kvctl \1 shard rebal/,
	'for people, it names the same server');

Kvd::Shards::stop(@node);
done_testing;
