#!/usr/bin/perl
#
# old_map.t - a node whose map stays old after a move still finds the keys, for each kind of request.
#
# Why so: a process remembers what a refusing shard has told it. So each case has a move of its own.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my @nodes = my ($new, $old, @fronts) = map { Kvd::Test->new($_)
	->init(port => keep_port(), $_ eq 'unpooled' ? (pool_backends => 0) : ())->start } qw(new old pooled unpooled);
wait_for_channels(@nodes);

sub run
{
	my $r = $new->kvctl(@_);
	die "@_: $r->{err}" if $r->{code} != 0;
	return Kvd::Shards::wait_moves($new);
}

# The requests, and the words of the last answer. Keys with % have moved, and those with k:stays have not.
my @CASES = (
	[ 'WATCH %a; MULTI; SET %a 1; EXEC', '*1 +OK' ],
	[ 'WATCH %a; SET %a 2; MULTI; SET %a 1; EXEC', '*-1' ],
	[ 'MULTI; INCR %a; PUBLISH c m; EXEC', '*2 :1 :0' ],
	[ 'MULTI; SELECT 0; INCR %a; EXEC', '*2 +OK :1' ],
	[ 'MSET %a 1 %b 2', '+OK' ],
	[ 'MSET %a 1 k:stays 2; MGET %a k:stays', '*2 $1 1 $1 2' ],
	[ 'MULTI; SET %a 1; SET k:stays 2; EXEC', '*2 +OK +OK' ],
	[ 'SET %a 1; EXISTS first %a k:stays', ':3' ],
	[ 'SCAN 0 MATCH %b*', '*2 $1 0 *0' ],
	[ 'RPUSH %a 1 2; BLPOP none %a 5; LLEN %a', ':1' ],
);

run(qw(put first key)); # so the shards keep keys in order
run(qw(shard add), $_->name, '127.0.0.1:' . $_->port) for $old, @fronts;
run(qw(shard spread k: --independent));
run(qw(shard move old --prefix k:));
run(qw(put k:stays 2));
for my $i (0 .. $#CASES) {
	my ($requests, $wanted) = @{ $CASES[$i] };
	Kvd::Shards::wait_same_map(@nodes);
	my @mappers = map { Kvd::Shards::hold($_, 'mapper') } @fronts;
	$new->kvctl(qw(shard move s1 --force --no-wait --prefix), "k:$i:");
	poll_until(sub { (() = $new->log =~ /this shard has the range now/g) > $i }, 120, 'the move');
	for my $front (@fronts) {
		my ($c, $prefix) = (Kvd::Redis->new($front->port), "k:$i:" . $front->name);
		my @answers = map { $c->ask([ split ' ', s/%/$prefix/gr ]) } split /;/, $requests;
		is(join(' ', split ' ', (grep({/\A-/} @answers), $answers[-1])[0]), $wanted, $front->name . ": $requests");
	}
	kill 'CONT', @mappers;
	Kvd::Shards::wait_moves($new);
}
$_->stop for @nodes;
done_testing;
