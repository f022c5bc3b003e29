#!/usr/bin/perl
#
# answers.t - scripts and functions answer what they answer in Redis 7.0, byte by byte, at the leader and at a follower.
#
# Why so: programs take the errors of their scripts apart, and rely on how numbers, nil and tables are converted. The
# lists of t/data hold what redis-server 7.0.15 said. With KVD_RECORD=1 they are made anew.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Redis;

plan skip_all => 'kvd was built without Lua' if !has_lua();
my @lists = glob "$FindBin::Bin/../data/lua_*.txt";
my $redis = start_redis();
if ($ENV{KVD_RECORD}) {
	Kvd::Redis::write_answers($_, $redis // die "redis-server 7.0 is needed to record\n") for @lists;
}

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, settings => { answering_as('redis7') })->start;
my %port = (leader => $cluster->wait_leader->port, follower => ($cluster->followers)[0]->port);
wait_for_channels($cluster->nodes);

for my $path (@lists) {
	my ($list) = $path =~ /lua_(\w+)/;
	my @cases = read_answers($path);
	for my $way ([ leader => 2 ], [ leader => 3 ], [ follower => 3 ]) {
		my ($node, $version) = @$way;
		my $c = Kvd::Redis->new($port{$node});
		$c->ask([ 'HELLO', $version ], ['FLUSHALL']);
		my @got = $version == 2 ? map { $c->ask($_->{words}) } @cases : $c->ask(map { $_->{words} } @cases);
		my @wrong = map {
			my $case = $cases[$_];
			answer_is($case, $version, $got[$_]) ? () : sprintf "%s:%d: %s\n  wanted %s\n  got    %s\n", $list,
				$case->{line}, $case->{text}, shown($case->{other} // $case->{$version}), shown($got[$_]);
		} 0 .. $#cases;
		ok(!@wrong, "$list at the $node in RESP$version" . ($version == 3 ? ', as a pipeline' : '')) or diag(@wrong);
	}
}

SKIP: {
	skip 'redis-server 7.0 is not installed', 6 if !$redis;
	my ($kvd, $real) = map { Kvd::Redis->new($_) } $port{leader}, $redis;
	sub library { return "#!lua name=$_[0]\nredis.register_function('$_[0]', function() return '$_[1]' end)" }
	$_->call(qw(FUNCTION FLUSH)) for $kvd, $real;
	$real->call(qw(FUNCTION LOAD), library($_, 'compressed ' x 20)) for qw(a b);
	$kvd->call(qw(FUNCTION LOAD), library($_, 'own')) for qw(b c);
	my ($own, $dump) = map { $_->call(qw(FUNCTION DUMP)) } $kvd, $real;
	my $functions = sub { join ' ', map { $_[0]->call('FCALL', $_, 0) =~ /\A(\w+)/ } qw(a b c) };
	like($kvd->call(qw(FUNCTION RESTORE), $dump), qr/\AERR Library 'b' already exists/, 'FUNCTION RESTORE appends');
	is($functions->($kvd), 'ERR own own', '... all or nothing');
	$kvd->call(qw(FUNCTION RESTORE), $dump, 'REPLACE');
	is($functions->($kvd), 'compressed compressed own', '... or replaces, from a dump of Redis');
	$kvd->call(qw(FUNCTION RESTORE), $dump, 'FLUSH');
	is($functions->($kvd), 'compressed compressed ERR', '... or flushes first');
	$real->call(qw(FUNCTION RESTORE), $own, 'FLUSH');
	is($functions->($real), 'ERR own own', "Redis restores kvd's dump");
	my @mistakes = map { [ qw(FUNCTION RESTORE), @$_ ] } ["x$dump"], [ $dump, 'x' ], [ $dump, 'FLUSH', 'x' ];
	is_deeply([ $kvd->ask(@mistakes) ], [ $real->ask(@mistakes) ], 'mistakes');
}

$cluster->stop_node($_) for $cluster->running;
done_testing;
