#!/usr/bin/perl
#
# languages.t - the programs of doc/connecting.md run as they are printed.
#
# Why so: they are the first lines that a newcomer copies. Only the port is replaced. The key is deleted before each
# program, so that none can print what another has stored.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Test;

my $dir = test_dir();
my $page = slurp("$FindBin::Bin/../../doc/connecting.md") =~ s/^## Frameworks\n.*//msr;
my %program = $page =~ /^```(\w+)\n(.*?)^```$/msg;
is_deeply([ sort keys %program ], [qw(go js python)], 'the page has three programs');

my @go = go_with('github.com/gomodule/redigo/redis');
my %runs = (
	python => [ python_with('redis') // () ],
	js     => [ node_with('ioredis') ],
	go     => [ @go ? (@go, 'run') : () ],
);

my $node = Kvd::Test->new('main')->init->start;
my $port = $node->port;
for my $language (sort keys %runs) {
	SKIP: {
		skip "the client for $language is not installed: make test-deps", 3 if !@{ $runs{$language} };
		$node->kvctl('del', 'hello');
		spew("$dir/hello.$language", $program{$language} =~ s/\b7400\b/$port/r);
		my $r = run_command({ timeout => 600 }, @{ $runs{$language} }, "$dir/hello.$language");
		is($r->{code}, 0, "$language: the program runs") or diag $r->{err};
		is($r->{out}, "world\n", '... prints the value');
		is($node->kvctl('get', 'hello')->{out} =~ s/\n\z//r, 'world', '... and has stored it');
	}
}

$node->stop;
done_testing();
