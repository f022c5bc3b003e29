#!/usr/bin/perl
#
# totals.t - INFO counts the keys of all shards, so the tools that ask it for the databases miss none.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;
use Kvd::Shards;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';

my ($first, $second, $copy) = map { Kvd::Test->new($_)->init(port => keep_port())->start } qw(first second copy);
my $c = Kvd::Redis->new($first->port);

sub databases { my (@sections) = @_; return join ' ', $c->call('INFO', @sections) =~ /^(db.*),avg_ttl/mg }

$c->ask(map { [split] } 'SET a 1 EX 9000', 'SET y 1 EX 9000', 'SET z 1', 'SELECT 3', 'SET b 1', 'SELECT 0');
is($first->kvctl('shard', @$_)->{code}, 0, "shard @$_")
	for [ qw(add s2), '127.0.0.1:' . $second->port ], [ qw(move s2 x), '' ];
Kvd::Shards::wait_moves($first);
is(databases($_), 'db0:keys=3,expires=2 db3:keys=1,expires=0', "INFO $_ counts all shards") for qw(keyspace all);
ok(eval { poll_until(sub { databases() eq databases('keyspace') }, 60) }, '... and so does a bare INFO');
is(databases(qw(keyspace local)), 'db0:keys=1,expires=1', '... or one');

my $file = test_dir() . '/all.rdb';
is($first->kvctl('export', $file)->{code}, 0, 'an export');
for my $source ('redis://127.0.0.1:' . $first->port, $file) {
	my $target = Kvd::Redis->new($copy->port);
	$target->ask(['FLUSHALL'], [qw(SELECT 3)]);
	my $r = $copy->kvctl('import', $source, $source eq $file ? () : '--scan');
	is($r->{code}, 0, "import $source") or diag $r->{err};
	is($target->call(qw(GET b)), 1, '... has the database of the other shard');
}
like($first->kvctl('dump')->{err}, qr/database 3 has keys/, 'a dump is refused, because it would lack that database');

$first->kvctl(qw(shard pause));
$first->kvctl(qw(shard move s1), "\xff" x 64, '');
like($first->kvctl(qw(shard moves))->{out}, qr/\t\(databases 1 to 15\)\t/, 'a move names the databases');

$second->stop;
like($c->call(qw(INFO keyspace)), qr/TRYAGAIN .*shard s2 has not counted/, 'a shard that is down is named');
like($c->call(qw(INFO all)), qr/# Keyspace\r\n\z/, '... and monitoring gets all but the keys');
like($c->call('INFO'), qr/# Keyspace\r\n\z/, '... as does a bare INFO');
$_->stop for $first, $copy;
done_testing;
