#!/usr/bin/perl
#
# databases.t - kvctl's commands for data and HTTP reach the databases 1 to 15, at any node and in any shard.
#
# Why so: database 0 has keys of the same names, so a request that loses its database on the way gets a wrong answer.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP qw(decode_json);
use Kvd::Http;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';

sub in_database
{
	my ($node, $database) = @_;
	my $c = Kvd::Redis->new($node->port);
	$c->call('SELECT', $database);
	return $c;
}

sub said { my $r = shift->kvctl(@_); return $r->{code} == 0 ? $r->{out} : "$r->{code} $r->{err}" }
sub http { my $node = shift; return Kvd::Http->new($node->port)->ask(@_) }

sub listed
{
	my ($node, $query) = @_;
	my ($cursor, @keys) = ('');
	for (1 .. 20) {
		my @lines = map { decode_json($_) } split /\n/, http($node, GET => "/v1/keys?forward&$query$cursor")->{body};
		my $last = pop @lines;
		push @keys, map { $_->{key} } @lines;
		return "@{[ sort @keys ]}" if $last->{end};
		$cursor = '&cursor=' . ($last->{next} // die $last->{message}) =~ s/(\W)/sprintf '%%%02X', ord $1/ger;
	}
	die "the list of keys does not end\n";
}

# The keys have one tag, and lie after the cut at "m".
sub check_transaction
{
	my ($node) = @_;
	my ($zero, $one) = map { in_database($node, $_) } 0, 1;
	$zero->call(qw(MSET {t}a zero {t}other zero));
	my $lines = join "\n", '\db 1', 'put {t}a 1', 'expire {t}a 1h', 'begin', 'count {t}', 'incr {t}a', 'put {t}b 3',
		'commit', 'ttl {t}a', '';
	like(said($node, { stdin => $lines }), qr/\A\d+\n\d+\n1\n2\n0\n\d+\n3\d{6}\n\z/, 'a transaction after \db');
	is_deeply([ map { $_->call(qw(GET {t}a)) } $zero, $one ], [ 'zero', 2 ], '... stays there');
	$_->call(qw(DEL {t}a {t}b {t}other)) for $zero, $one;
}

sub check_kvctl
{
	my ($node) = @_;
	check_transaction($node);
	my ($zero, $one) = map { in_database($node, $_) } 0, 1;
	my $in = sub { return said($node, @_, qw(--database 1)) };
	$in->(qw(put a 1 --ttl 1h));
	$in->(qw(put z 2 --if-absent));
	$one->call(qw(RPUSH list x));
	is_deeply([ $one->call(qw(MGET a z)), $one->call(qw(TTL a)) > 0 ], [ [ 1, 2 ], 1 ], 'put');
	is($in->(qw(get a)) . $in->(qw(mget a z)), "1a\t1\nz\t2\n", 'get');
	like($in->(qw(get list)), qr/x\n\z/, '... of a collection');
	is($in->(qw(incr z)), "3\n", 'incr');
	like($in->(qw(cas z zero 4)), qr/\A1 /, 'cas compares there');
	$in->(qw(cas z 3 4));
	like($in->(qw(history z)), qr/\t4\n.*\t3\n.*\t2\n/, 'history');
	is(join(' ', sort split ' ', $in->(qw(scan --keys))) . $in->('count'), "a list z3\n", 'scan and count');
	like($in->('size'), qr/\A3\t/, 'size');
	is($in->(qw(del z)) . $in->(qw(del --prefix li)), "1\n1\n", 'del');
	$one->call(qw(SET z 5));
	is($in->(qw(del --yes --prefix), '') . $one->call('DBSIZE'), "2\n0", '... of all keys');
	return is_deeply([ map { $zero->call(GET => $_) } qw(a z) ], [qw(zero zero)], 'database 0 is as it was');
}

sub check_http
{
	my ($node) = @_;
	my $one = in_database($node, 1);
	is(http($node, PUT => "/v1/kv/$_?db=1&forward", body => $_)->{code}, 204, 'PUT') for qw(a z);
	$one->call(qw(RPUSH list x));
	is_deeply([ map { ($one->call(GET => $_), http($node, GET => "/v1/kv/$_?db=1&forward")->{body}) } qw(a z) ],
		[qw(a a z z)], 'GET');
	my @txn = (body => '{"then":[{"del":"a"}]}', fields => ['Content-Type: application/json']);
	like(http($node, POST => '/v1/txn?db=1&forward', @txn)->{body}, qr/only in database 0/, 'a transaction is refused');
	is(listed($node, 'db=1&limit=1') . '/' . listed($node, 'db=2'), 'a list z/', 'the list of keys');
	like(http($node, GET => '/v1/elements/list?db=1&forward')->{body}, qr/"x"/, 'elements');
	like(http($node, GET => '/v1/history/z?db=1&forward')->{body}, qr/\A[^\n]*"value":"z"/, 'history');
	my %keys;
	$keys{ $_->{db} } += $_->{keys}
		for map { @{ $_->{state}{other_databases} } } @{ decode_json(http($node, GET => '/v1/shards')->{body}) };
	is_deeply(\%keys, { 1 => 3 }, 'counts');
	http($node, DELETE => "/v1/kv/$_?db=1&forward") for qw(a z list);
	return is($one->call('DBSIZE') . in_database($node, 0)->call(qw(GET z)), '0zero', 'DELETE');
}

sub check_all
{
	my ($name, @nodes) = @_;
	return subtest $name => sub { check_kvctl($_), check_http($_) for @nodes };
}

sub change_shards
{
	my ($node, @words) = @_;
	my $r = $node->kvctl('shard', @words);
	is($r->{code}, 0, "shard $words[0]") or diag $r->{err};
	return Kvd::Shards::wait_moves($node);
}

my ($first, $second) = map { Kvd::Test->new($_)->init(port => keep_port())->start } qw(first second);
in_database($first, 0)->call(qw(MSET a zero z zero));
check_all('one node', $first);

subtest 'refusals' => sub {
	like(said($first, qw(get a --database 16)), qr/\A2 .*no database 16/, 'a database that does not exist');
	my $lease = said($first, qw(lease grant 1h)) =~ s/\s//gr;
	like(said($first, qw(put a 1 --database 1 --lease), $lease), qr/only database 0 has/, 'a lease');
	is(http($first, GET => "/v1/kv?$_")->{code}, 400, $_) for qw(key=a&db=16 key=a&db=1&wait=1s);
	my $r = $first->kvctl({ stdin => "put a 1 --database 3\nget a\nbegin\nget a --database 3\n" });
	like($r->{out}, qr/zero/, 'the next command of a script is in database 0');
	like($r->{err}, qr/a transaction has only database 0/, '... and so is a transaction');
	in_database($first, 3)->call('FLUSHDB');
};

subtest 'a user of one prefix' => sub {
	my $node = Kvd::Test->new('users')->init->start;
	local $ENV{KVD_PASSWORD} = said($node, qw(user add app --grant a=rw)) =~ s/\n//r;
	in_database($node, 1)->call('SET', $_, 1) for qw(a z);
	local $ENV{KVD_USER} = 'app';
	my $as = sub {
		my $r = run_command(kvd_bin('kvctl'), '-p', $node->port, @_, qw(--database 1));
		return "$r->{code} $r->{out}";
	};
	is($as->(qw(scan --keys --yes)), "0 a\n", 'sees its keys');
	is($as->(@$_), '4 ', "... and cannot $_->[0] others") for [qw(get z)], [qw(put z 2)], [qw(del z)];
};

change_shards($first, 'add', 's2', '127.0.0.1:' . $second->port);
change_shards($first, qw(move s2 m), '');
check_all('in another shard', $first, $second);
change_shards($first, qw(move s1 m), '', qw(--database 1));
check_all('divided between two shards', $first, $second);

my @hashed = map { Kvd::Test->new("hashed$_")->init(port => keep_port(), $_ ? () : (placement => 'hashed')) } 0, 1;
$_->start for @hashed;
in_database($hashed[0], 0)->call('SET', $_, 'zero') for qw(a z);
change_shards($hashed[0], 'add', 's2', '127.0.0.1:' . $hashed[1]->port);
change_shards($hashed[0], qw(move s2 16000-16383));
check_all('with hashed keys', @hashed);
done_testing;
