#!/usr/bin/perl
#
# spread.t - a rebalance moves only spread prefixes: advice, rules, refusals, gather, and move --prefix.
#
# Why so: the bulk lies between the keys of the programs, which use new names only after the rebalance. Each shard is
# asked for its own keys, so that nothing passes because nothing has moved.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Http;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';

my (@node, $c);

sub start
{
	my ($name, $count) = @_;
	Kvd::Shards::stop(@node) if @node;
	@node = map { Kvd::Test->new("$name$_")->init(port => keep_port())->start } 1 .. $count;
	$c = Kvd::Redis->new($node[0]->port);
	return;
}

sub shard
{
	my (@words) = @_;
	my $r = $node[0]->kvctl('shard', @words);
	is($r->{code}, 0, "shard @words") or diag $r->{err};
	note $r->{out}, $r->{err};
	return $r->{out} . $r->{err};
}

sub refused { my (@words) = @_; my $r = $node[0]->kvctl('shard', @words); return $r->{code} ? $r->{err} : 'done' }
sub add { shard('add', "s$_", '127.0.0.1:' . $node[ $_ - 1 ]->port) for 2 .. @node; return }
sub moved { my (@words) = @_; my $said = shard(@words); Kvd::Shards::wait_moves($node[0]); return $said }
sub fill { my ($form, $n) = @_; return $c->ask(map { [ 'SET', sprintf($form, $_), 'v' x 200 ] } 1 .. $n) }
sub multi { my (@keys) = @_; return join '', $c->ask(['MULTI'], (map { [ 'APPEND', $_, '' ] } @keys), ['EXEC']) }
sub findings { return join "\n", grep {/\tshards\t/} split /\n/, $node[-1]->kvctl(qw(doctor --format tsv))->{out} }

sub counts
{
	my ($db) = @_;
	return map { (Kvd::Redis->new($_->port)->call(qw(INFO keyspace local)) =~ /db$db:keys=(\d+)/)[0] // 0 } @node;
}

sub elsewhere { my (undef, @others) = counts(0); return $others[0] + ($others[1] // 0) }

subtest 'programs without a declaration' => sub {
	start('programs', 3);
	fill($_, 600) for 'app:%d', 'celery-task-meta-%d', 'log:%d', 'rq:job:%d';
	fill($_, 100) for 'acct:%d', 'acct:%d:cart', '{user:%d}', '{user:%d}:cart';
	my @mset = ('MSET', map { ('app:' . 6 * $_, 'v' x 200) } 1 .. 100);
	$c->ask(\@mset, ['MULTI'], [qw(GET app:1)], [qw(EXPIRE app:2 9999)], ['EXEC']);
	multi(split) for 'rq:job:1 rq:queues', 'celery _kombu', 'acct:7 acct:7:cart', '{user:7} {user:7}:cart';
	multi("user:$_:profile", "feed:$_:items") for 'aa' .. 'az';
	is_deeply({ map { (split /\t/)[ 0, 5 ] } split /\n/, shard('advise') }, {
		'acct:' => 'spread --by :', 'app:' => 'spread --independent', 'celery-task-meta-' => 'spread',
		'log:' => 'spread', 'rq:job:' => 'leave', '{user:' => 'spread' }, 'the advice, before there are shards');
	add();
	shard(qw(rebalance --dry-run));
	is(shard('spread'), '', '... stores no rule');
	like(moved('rebalance'), qr/assumed: .*'log:'.*stay uneven.*spread 'app:' --independent && kvctl shard rebalance/,
		'... says what it assumes, and what moves more');
	like(shard('spread'), qr/^log:\t0\tassumed\tno/m, '... and stores that');
	cmp_ok($_, '>', 600, 'a shard has keys') for counts(0);
	is($c->call(@mset), 'OK', 'the MSET of 100 keys works');
	is(scalar(grep { multi(split) =~ /CROSSSLOT/ } 'unacked celery', 'stat:processed e5d20c6f19b3:7',
		(map {"user:$_:profile feed:$_:items"} 'za' .. 'zz'),
		map { ("acct:$_ acct:$_:cart", "{user:$_} {user:$_}:cart") } 1 .. 100), 0, 'no new name is refused');
	$c->call(qw(MGET log:1 log:9 app:1));
	is(findings() . shard('refusals'), '', 'the doctor finds nothing');
	is($node[0]->kvctl(qw(shard rebalance --dry-run))->{out}, '', 'another rebalance moves nothing');
};

subtest 'a wrong rule, and its cure' => sub {
	like(refused(qw(spread rq:job:)), qr/"rq:" and "rq:job:".*leave.*--force/, 'against the advice');
	like(refused(qw(spread app:)), qr/spread --independent/, '... also without its option');
	shard(qw(spread rq:job: --force));
	moved('rebalance');
	like(multi(qw(rq:job:99 rq:queues)), qr/run kvctl shard gather 'rq:job:'/, 'the error names the cure');
	like(findings(), qr/rq:job:99 and rq:queues.*kvctl shard gather 'rq:job:'/, '... and so does the doctor');
	like(join('', $c->ask(['MULTI'], [qw(KEYS rq:job:*)], ['EXEC'])), qr/several shards/, 'KEYS is refused');
	$c->call('EVAL', $_, 0) for 'redis.call("KEYS", "rq:job:*")', 'redis.call("RENAME", "rq:job:99", "rq:queues")';
	$c->call('NO-SUCH-COMMAND');
	is((split ' ', $node[0]->kvctl(qw(stats error.CROSS_SHARD))->{out})[1], has_lua() ? 4 : 2, 'each counts once');
	like(shard('refusals'), qr/\trq:job:\t\(all keys with this prefix\)\tkvctl shard gather/, '... and are listed');
	shard(qw(gather rq:job:));
	unlike(multi('rq:job:99', 'rq:queues'), qr/CROSSSLOT/, 'it is cured');
	is(findings(), '', '... as the doctor sees');
	like(refused('gather', @$_), qr/nothing to gather/, "gather @$_ is refused") for ['lgo:'], [qw(log: --database 1)];
	unlike(shard('spread'), qr/lgo:/, '... and stores no rule');
	shard(qw(gather future: --force));
	shard(qw(gather log:));
	unlike(shard(qw(rebalance --dry-run)), qr/"log:/, 'a gathered prefix is not assumed again');
};

subtest 'moving whole, and removing the shard of the rest' => sub {
	my $before = elsewhere();
	shard(qw(move s2 --prefix rq: --dry-run));
	shard(qw(move s2 --prefix rq:));
	is(elsewhere() - $before, 601, 'all its keys have moved');
	unlike(shard(qw(rebalance --dry-run)) . findings(), qr/"rq:|gather/, '... and stay');
	moved(qw(move s3 t v));
	like(findings(), qr/in 2 shards.*gather --rest/, 'the doctor finds a scattered rest');
	shard(qw(gather --rest));
	is(elsewhere(), $before, '... which is united');
	$_->kvctl(qw(config set disk_reserve 1000000GB)) for @node[ 1, 2 ];
	poll_until(sub { refused('move', $_, qw(--prefix rq: --dry-run)) =~ /disk space/ }, 60, 'a full disk')
		for qw(s2 s3);
	like(refused(qw(remove s1 --dry-run)), qr/shard s[23] has to take/, 'the final target of the rest needs space');
	$_->kvctl(qw(config reset disk_reserve)) for @node[ 1, 2 ];
	poll_until(sub { refused('move', $_, qw(--prefix rq: --dry-run)) eq 'done' }, 60, 'space') for qw(s2 s3);
	poll_until(sub { Kvd::Redis->new($node[1]->port)->call(qw(INFO persistence)) =~ /bgsave_status:ok/ }, 60, 'writes');
	like(moved(qw(remove s1)), qr/return first.*replace the shard's nodes/, '... says what it takes');
	is(scalar(grep {$_} counts(0)), 1, 'one shard has all');
	like(shard('spread'), qr/^log:\t0\tgathered/m, 'the next coordinator shard has the rules');
};

subtest 'declarations, after an import' => sub {
	start('declared', 3);
	my $file = $node[0]->dir . '.aof';
	spew($file, "*3\r\n\$3\r\nSET\r\n\$1\r\na\r\n\$1\r\nb\r\n");
	is($node[0]->kvctl('import', $file)->{code}, 0, 'an import');
	$node[0]->stop;
	$c = Kvd::Redis->new($node[0]->start->port);
	fill('key%d', 900);
	add();
	like(moved('rebalance'), qr/nothing can move.*import.*shard spread 'key' &&/, '... only advises');
	like(shard(@$_), qr/breaks a job queue/, '... warns') for ['advise'], ['rebalance'], [qw(spread key --dry-run)];
	$c->call(qw(SELECT 1));
	fill(':1:page.%d', 300);
	$c->call(qw(MSET :1:page.1 a :1:page.2 b));
	like(shard(qw(advise --database 1)), qr/\A:1:\t1\t.*spread --independent/, '... knows other databases');
	shard('spread', '', @$_) for [], [qw(--database 1 --independent)];
	moved('rebalance');
	cmp_ok($_, '>', 900 / 5, 'a shard has its part of one prefix') for counts(0);
	cmp_ok($_, '>', 300 / 5, '... and of the other') for counts(1);
	shard('pause');
	shard('gather', '', qw(--database 1));
	is(shard(qw(spread --database 1)), "\t1\tgathering\tyes\t\n", 'keys are independent until they are together');
	shard('resume');
	shard('gather', '', qw(--database 1));
	is(shard(qw(spread --database 1)), "\t1\tgathered\tno\t\n", '... and no longer');
	is(scalar(grep {$_} counts(1)), 1, '... in one shard');
	$node[1]->kvctl(qw(config set disk_reserve 1000000GB));
	poll_until(sub { refused(qw(move s2 --prefix key --dry-run)) =~ /disk space for only 0 kB/ }, 60, 'lack of space');
};

subtest 'at a follower, with TLS and users' => sub {
	Kvd::Production->or_skip;
	my $cluster = Kvd::Production->new(proxy => 0)->start;
	my ($follower) = $cluster->followers;
	my $new = Kvd::Test->new('added');
	my $port = keep_port();
	$new->init(port => $port, $cluster->admit($port))->start;
	$c = Kvd::Redis->new($follower->port);
	fill('job:%d', 100);
	is($cluster->kvctl('shard', @$_)->{code}, 0, "shard @$_")
		for [ qw(add s2), "127.0.0.1:$port" ], [qw(move s2 --prefix job:)];
	poll_until(sub { multi(qw(job:1 queue)) =~ /CROSSSLOT/ }, 60, 'a refusal');
	like($cluster->kvctl('doctor')->{out}, qr/job:1 and queue.*gather 'job:'/s, 'the doctor finds the refusal');
	$cluster->kvctl(qw(user add watcher --monitor --no-password));
	my $http = Kvd::Http->new($follower->port);
	($http->{token}) = $cluster->kvctl(qw(token add watcher))->{out} =~ /(\S+)/;
	poll_until(sub { $http->ask(GET => '/v1/shards?spread')->{code} == 200 }, 60, 'the token');
	like($http->ask(GET => '/v1/shards?spread')->{body}, qr/"key":"","with":"","cure":"kvctl shard gather 'job:'"/,
		'a monitor sees the cure, but no keys');
	$c->ask(['MULTI'], [qw(KEYS jo*)], ['EXEC']);
	like($cluster->kvctl(qw(shard refusals))->{out}, qr/gather 'jo'/, "an administrator sees a client's pattern");
	unlike($http->ask(GET => '/v1/shards?spread')->{body}, qr/'jo'/, '... and a monitor does not');
	is($cluster->kvctl(qw(shard gather job:))->{code}, 0, 'the cure');
	unlike(multi(qw(job:1 queue)), qr/CROSSSLOT/, '... has worked when it returns');
	Kvd::Shards::stop($new);
	$cluster->stop_node($_) for $cluster->running;
};

subtest 'hashed keys' => sub {
	start('hashed', 2);
	add();
	like(refused(@$_), qr/hashed here/, "@$_ is refused")
		for [qw(spread a:)], [qw(gather --rest)], [qw(move s2 --prefix a:)];
	like($c->call(qw(MSET a:1 x a:2 y)), qr/CROSSSLOT/, 'MSET is refused');
	like(findings(), qr/--independent/, '... which the doctor reports');
	shard(qw(spread a: --independent));
	is($c->call(qw(MSET a:1 x a:2 y)) . findings(), 'OK', '... and that cures it');
	like(refused(qw(gather b:)), qr/nothing to gather/, 'a mistyped prefix');
	shard(qw(gather a:));
	like($c->call(qw(MSET a:1 x a:2 y)), qr/CROSSSLOT/, '... ends the independence');
	$node[1]->kvctl(qw(config set disk_reserve 1000000GB));
	poll_until(sub { Kvd::Redis->new($node[1]->port)->call(qw(INFO persistence)) =~ /bgsave_status:err/ }, 60,
		'a full disk');
	fill('key%d', 100);
	like(refused(qw(remove s1 --dry-run)), qr/s2 has to take about \d\d kB/, 'a removal needs space for the data');
};

Kvd::Shards::stop(@node);
done_testing;
