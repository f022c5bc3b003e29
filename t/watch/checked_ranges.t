#!/usr/bin/perl
#
# checked_ranges.t - transactions that scan or count before they write, in each protocol.
#
# Why so: "count the bookings, and add one if there is room" is the usual reason for a transaction. It is only right if
# a key that comes, goes or expires meanwhile makes the commit fail. And that must not starve it on a busy server.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP;
use POSIX ();
use Kvd::Test;
use Kvd::Http;
use Kvd::Proto qw(:all);
use Kvd::Redis;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init->start;
my $c = $node->client;

sub range_of { my ($prefix) = @_; return (start => $prefix, end => prefix_end($prefix)) }
sub put_op { return op(kind => 'put', key => $_[0], value => 'v') }

# The check of what a count of the prefix finds now.
sub seen
{
	my ($client, $prefix) = @_;
	my %range = range_of($prefix);
	my $r = $client->count(%range);
	return (check_range(%range, snapshot => $r->{snapshot}, keys => $r->{count}), $r->{count});
}

sub commit
{
	my ($check, %o) = @_;
	return $c->batch([ put_op($o{key} // 'result'), $check ], checks => 1, %o);
}

sub http
{
	my ($client, $txn) = @_;
	my $r = $client->ask(POST => '/v1/txn', body => ref $txn ? encode_json($txn) : $txn,
		fields => ['Content-Type: application/json']);
	return { code => $r->{code}, %{ decode_json($r->{body}) } };
}

# Run the code in so many processes, each with its number.
sub start_children
{
	my ($n, $code) = @_;
	return map {
		my $pid = fork // die "fork: $!\n";
		POSIX::_exit(eval { $code->($_); 1 } ? 0 : do { diag $@; 1 }) if $pid == 0;
		$pid;
	} 1 .. $n;
}
sub all_succeed { return !grep { waitpid $_, 0; $? } @_ }

say_why('BATCH: what is a conflict');
$c->put("p/$_", 'v') for qw(b d);
for my $case (
	[ 'nothing', 'OK', sub { } ],
	[ 'keys just outside', 'OK', sub { $c->put($_, 'v') for 'p.', 'p0' } ],
	[ 'a key that came and went', 'OK', sub { $c->put('p/x', 'v'); $c->delete('p/x') } ],
	[ 'a new key', 'CONDITION_FAILED', sub { $c->put('p/', 'v') } ],
	[ 'a new value', 'CONDITION_FAILED', sub { $c->put('p/b', 'w') } ],
	[ 'a deletion', 'CONDITION_FAILED', sub { $c->delete('p/') } ],
	[ 'one key for another', 'CONDITION_FAILED', sub { $c->delete('p/b'); $c->put('p/c', 'v') } ],
	[ 'a restart', 'OK', sub { $node->restart; $c = $node->client } ],
	[ 'a range deletion', 'CONDITION_FAILED', sub { $c->drop_range('o', 'p/d') } ],
) {
	my ($name, $status, $meanwhile) = @$case;
	$c->delete('result');
	my ($check) = seen($c, 'p/');
	$meanwhile->();
	is(commit($check)->{status} . ' ' . $c->get('result')->{status},
		$status eq 'OK' ? 'OK OK' : "$status NOT_FOUND", $name);
}
my $version = $c->put('p/ttl', 'v', ttl => 200)->{version};
my $before = check_range(range_of('p/'), snapshot => $version + 8, keys => 2);
poll_until(sub { $c->count(range_of('p/'))->{count} == 1 }, 30, 'the key to expire');
my $r = commit($before);
is("$r->{status} $r->{detail}", 'CONDITION_FAILED 1', 'an expiry; the detail is the first check');

my ($check) = seen($c, 'p/');
my @ids = ($c->request($CMD{PUT}, put_payload('p/e', 'v')),
	$c->request($CMD{BATCH}, batch_payload([ put_op('result'), $check ], checks => 1)));
is(join(' ', map { $c->receive->{status} } @ids), 'OK CONDITION_FAILED', 'the request before it in a pipeline');

say_why('a stamped repeat gets its first answer');
my $session = $c->session_open->{session};
($check) = seen($c, 'p/');
my @answers = map { commit($check, key => 'p/own', stamp => [ $session, 1, 1 ]) } 1, 2;
is("$answers[1]{status} $answers[1]{version}", "OK $answers[0]{version}", 'although it has changed the range itself');
($check) = seen($c, 'p/');
$c->put('p/x', 'v');
is(commit($check, stamp => [ $session, 2, 1 ])->{status}, 'CONDITION_FAILED', 'a conflict');
$c->delete('p/x');
is(commit($check, stamp => [ $session, 2, 1 ])->{status}, 'CONDITION_FAILED', '... stays one');

say_why('BATCH: mistakes');
for my $case (
	[ 'only checks', [$check], checks => 1 ],
	[ 'a check that is not counted', [ put_op('a'), $check ] ],
	[ 'a put in its place', [ put_op('a'), put_op('b') ], checks => 1 ],
	[ 'a weak acknowledgement', [ put_op('a'), $check ], checks => 1, ack => 'none' ],
	[ 'a cut one', [ put_op('a'), substr $check, 0, -1 ], checks => 1 ],
	[ 'an end before the start', [ put_op('a'), check_range(start => 'b', end => 'a') ], checks => 1 ],
) {
	my ($name, $ops, %o) = @$case;
	is($c->batch($ops, %o)->{status}, 'BAD_REQUEST', $name);
}

say_why('HTTP: scan, count and empty');
my $h = Kvd::Http->new($node->port);
$c->put("h/$_", $_) for qw(a b c);
sub keys_in { return join ' ', map { $_->{key} . (exists $_->{value} ? "=$_->{value}" : '') } @{ $_[0]{entries} } }
$r = http($h, { then => [ { del => 'h/b' }, { put => 'h/d', value => 'new' }, { scan => { prefix => 'h/' } },
	{ scan => { start => 'h/', end => 'h/d', reverse => \1, keys => \1, limit => 1 } },
	{ count => { prefix => 'h/' } }, { count => { prefix => 'h/', limit => 2 } },
	{ scan => { start => 'z', end => 'a' } } ] });
my @results = @{ $r->{results} }[ 2 .. 6 ];
is(keys_in($results[0]), 'h/a=a h/c=c h/d=new', 'a scan sees the steps before it');
is(join(' ', map { $_->{version} // '-' } @{ $results[0]{entries} }[ 0, 2 ]), $c->get('h/a')->{version} . ' -',
	'only stored keys have a version');
is(keys_in($results[1]), 'h/c', 'its options');
is(join(' ', map { $_->{count} } @results), '3 1 3 2 0', 'counts');
is(join(' ', map { http($h, { if => [ { empty => { prefix => $_ } } ] })->{code} } 'h/', 'h/b', ''), '412 200 412',
	'empty');
for my $item ('{"scan":{"prefix":"a","start":"b"}}', '{"scan":{},"get":"a"}', '{"scan":{},"count":{}}',
	'{"scan":"a"}', '{"count":{"reverse":true}}', '{"scan":{"limit":0}}', '{"scan":{"end":"a","end":"b"}}',
	'{"empty":{}}') {
	is(http($h, qq({"then":[$item]}))->{code}, 400, "refused: $item");
}

say_why('of those who find a prefix empty and insert, one succeeds');
my $ROUNDS = 40;
my @ways = (
	sub {
		my ($client, $prefix, $me) = @_;
		my ($empty, $n) = seen($client->{kv} //= $node->client, $prefix);
		my $status = $n ? 'OK' : $client->{kv}->batch([ put_op("$prefix$me"), $empty ], checks => 1)->{status};
		die "$status\n" unless $status =~ /\A(OK|CONDITION_FAILED)\z/;
	},
	sub {
		my ($client, $prefix, $me) = @_;
		my $code = http($client->{http} //= Kvd::Http->new($node->port),
			{ if => [ { empty => { prefix => $prefix } } ], then => [ { put => "$prefix$me", value => 1 } ] })->{code};
		die "$code\n" unless $code == 200 || $code == 412;
	});
ok(all_succeed(start_children(6, sub {
	my ($me, %client) = @_;
	$ways[ $me % 2 ]->(\%client, "once/$_/", $me) for 1 .. $ROUNDS;
})), 'nobody gets an error');
is_deeply([ map { $c->count_all(range_of("once/$_/")) } 1 .. $ROUNDS ], [ (1) x $ROUNDS ], 'each prefix has one key');

say_why('MULTI: no two see the same keys and then add one');
sub multi
{
	my ($client, @commands) = @_;
	my $answer = ($client->ask(['MULTI'], @commands, ['EXEC']))[-1];
	die $answer if $answer =~ /\A-/;
	return value_of($answer);
}
my %size_by = (
	1 => [ ['DBSIZE'], sub { $_[0] } ],
	2 => [ [ 'KEYS', 'k*' ], sub { scalar @{ $_[0] } } ],
	3 => [ [qw(SCAN 0 COUNT 1000)], sub { scalar @{ $_[0][1] } } ]);
for my $database (sort keys %size_by) {
	my ($command, $size) = @{ $size_by{$database} };
	ok(all_succeed(start_children(4, sub {
		my ($me) = @_;
		my $redis = Kvd::Redis->new($node->port);
		$redis->call('SELECT', $database);
		spew(test_dir() . "/sizes$me",
			join '', map { $size->(multi($redis, $command, [ 'SET', "k$me.$_", 1 ])->[0]) . "\n" } 1 .. 25);
	})), "$command->[0]: nobody gets an error");
	is_deeply([ sort { $a <=> $b } map { split /\n/, slurp(test_dir() . "/sizes$_") } 1 .. 4 ], [ 0 .. 99 ],
		'... and each sees another number');
}

say_why('MULTI with DBSIZE and a write does not starve');
for my $load ([ 'plain writes', 'SET' ], [ 'other transactions', 'APPEND' ], [ 'writes amid expiry', 'SET', 1 ]) {
	my ($name, $command, $expires) = @$load;
	my $stop = test_dir() . '/stop';
	my $redis = Kvd::Redis->new($node->port);
	unlink $stop;
	# Counting these takes longer than a write does. With $expires, five of them expire in each millisecond.
	$redis->ask([ 'SELECT', 4 ], ['FLUSHDB'],
		map { [ 'SET', "x$_", 1, $expires ? (PX => 1 + int($_ / 5)) : () ] } 1 .. 20_000);
	my @writers = start_children(3, sub {
		my ($me) = @_;
		my $writer = Kvd::Redis->new($node->port);
		$writer->call('SELECT', 4);
		for (my $i = 0; !-e $stop && $i < 10_000; $i++) {
			$writer->ask(map { [ $command, "w$me.$_", 1 ] } 0 .. 199);
		}
	});
	poll_until(sub { $redis->call(qw(EXISTS w1.0 w2.0 w3.0)) == 3 }, 30, 'the writers');
	my $done = grep { eval { multi($redis, ['DBSIZE'], [ 'SET', 'mine', $_ ]) } or !diag $@ } 1 .. 10;
	spew($stop, '');
	ok(all_succeed(@writers), "$name go on");
	is($done, 10, '... and each EXEC succeeds');
}

say_why('kvctl and libkv: scan and count between begin and commit');
sub script { return $node->kvctl({ stdin => join "\n", @_, '' }) }
$c->put("s/$_", 1) for qw(b d f);
$r = script('begin', 'count s/', 'del s/b', 'put s/a x', 'put s/d y', 'put s/g z', 'put t 1', 'count s/', 'scan s/',
	'scan s/ --reverse --limit 2 --keys', 'scan s/ --start s/b --limit 1', 'count --start z --end a', 'rollback');
is($r->{out} . $r->{err}, "3\n1\n0\n0\n0\n0\n4\ns/a\tx\ns/d\ty\ns/f\t1\ns/g\tz\ns/g\ns/f\ns/d\ty\n0\n",
	'they see the own writes');
my $pipe = test_dir() . '/pipe';
run_command('mkfifo', $pipe);
for my $case (
	[ 'count s/', 'put s/c 1', 1 ], [ 'count s/', 'put t 1', 0 ], [ 'scan s/', 'del s/c', 1 ],
	[ 'scan none/', 'put none/a 1', 1 ], [ 'scan s/ --limit 1', 'put s/c 1', 0 ],
	[ 'scan s/ --limit 1', 'put s/b 2', 1 ], [ 'scan s/ --limit 1 --reverse', 'put s/e 1', 0 ],
	[ 'scan s/ --limit 1 --reverse', 'put s/h 1', 1 ], [ "put s/a 1\ndel s/b\nscan s/ --limit 2", 'put s/d 2', 0 ],
	[ "del s/c\ncount s/", 'put s/i 1', 1 ], [ 'count s/ --local', 'put s/j 1', 0 ],
) {
	my ($read, $other, $code) = @$case;
	# The pipe opens when the transaction asks for the value, so the other write comes between read and commit.
	my $pid = start_command({}, 'sh', '-c',
		"exec 3> $pipe; " . kvd_bin('kvctl') . ' -p ' . $node->port . " $other; echo 1 >&3");
	$r = script('begin', $read, "put result --file $pipe", 'commit');
	waitpid $pid, 0;
	is($r->{code}, $code, ($read =~ s/\n/; /gr) . ", and meanwhile $other") or diag $r->{err};
}

is($node->stop, 0, 'stop');
done_testing;
