#!/usr/bin/perl
#
# warm_tables.t - on a node whose clients read tables, the blocks of a new table are in the block cache at once.
#
# Why so: a process reports its misses when it puts a block into the cache, so STATS has all of them.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Test;

$ENV{KVD_TEST_NO_SAMPLES} = 1; # This suite counts reads.

use constant { KEYS => 4000, BLOCKS => 200 };

sub value { my ($prefix, $n) = @_; return sprintf('%s%09d', $prefix, $n) x 25 }

# Returns the node's figures, and the misses of reading all keys of a new table.
sub read_new_table
{
	my ($name, %o) = @_;
	local $ENV{KVD_TEST_PATHS} = $o{words} // 'strict';
	my $node = Kvd::Test->new($name)->init;
	$node->start(args => [ map { ('-c', $_) } 'block_cache_size=' . ($o{cache} // '32MB'),
		'unix_socket=' . $node->dir . '.sock', 'listen_addresses=127.0.0.1', @{ $o{settings} // [] } ]);
	my $c = Kvd::Redis->new($node->port);
	my $kvctl = sub {
		my $r = run_command(kvd_bin('kvctl'), '-D', $node->dir, @_);
		die "kvctl @_: $r->{err}" if $r->{code} != 0;
		return $r->{out};
	};
	my $figures = sub { return { $kvctl->('stats') =~ /^(\S+)\s+(\d+)/mg } };
	my $write = sub {
		my ($prefix) = @_;
		$c->ask(map { [ 'SET', "$prefix$_", value($prefix, $_) ] } $_ * 100 .. $_ * 100 + 99) for 0 .. KEYS / 100 - 1;
		$kvctl->('checkpoint');
	};
	my $read = sub {
		my ($prefix) = @_;
		for my $first (map { $_ * 100 } 0 .. KEYS / 100 - 1) {
			my @numbers = $first .. $first + 99;
			my @values = map { value_of($_) } $c->ask(map { [ 'GET', "$prefix$_" ] } @numbers);
			die "wrong values of $prefix$first and the next\n"
				if "@values" ne join ' ', map { value($prefix, $_) } @numbers;
		}
	};
	$write->('a');
	$read->('a') for 1 .. ($o{reads} // 4);
	$write->('b');
	$kvctl->(qw(checkpoint --compact)) if $o{compact};
	my $before = $figures->();
	$read->('b');
	my $misses = $figures->()->{'cache.misses'} - $before->{'cache.misses'};
	$node->stop;
	note("$name: $misses misses");
	return ($before, $misses);
}

my ($figures, $misses) = read_new_table('read');
cmp_ok($misses, '<=', 20, 'reads of a new table miss only its index and its filter');
cmp_ok($figures->{'saving.warm'}, '>', 0, '... and the shortcut is counted');
cmp_ok((read_new_table('compacted', compact => 1))[1], '<=', 20, 'so do those after a compaction');
cmp_ok((read_new_table('small', cache => '1MB'))[0]{'saving.warm'}, '==', 0,
	'a cache that is half full keeps what it has');

for my $case ([ 'off', 'without the shortcut', words => 'no-warm' ], [ 'unread', 'if nobody reads tables', reads => 0 ],
	[ 'redis', 'with redis_only', settings => ['redis_only=on'] ])
{
	my ($name, $why, %o) = @$case;
	($figures, $misses) = read_new_table($name, %o);
	cmp_ok($misses, '>=', BLOCKS, "$why, each block is fetched");
	is($figures->{'saving.warm'}, 0, '... and nothing is counted');
}
done_testing;
