#!/usr/bin/perl
#
# renewed_keys.t - a paged scan has the keys whose TTL is renewed while it runs (rule A10).
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Clocks;
use Kvd::Rdb qw(must);
use Kvd::Redis;
use Kvd::Test;

plan skip_all => 'the hook for clocks needs Linux' if $^O ne 'linux';
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $clocks = Kvd::Clocks->new;
my $node = Kvd::Test->new('main')->init(snapshot_retention => '10min');
$node->start(under => [ $clocks->under($node) ]);
my ($r, $c) = (Kvd::Redis->new($node->port), $node->client);

must($r, (map { [ SET => "a$_", 'v' x 600_000 ] } 1 .. 8), [qw(HSET hash f v)], [qw(EXPIRE hash 40)],
	(map { [ SET => $_, qw(old EX 40) ] } qw(expires renewed rewritten)), [qw(SET reborn old EX 1)]);
$clocks->jump(2);
my $snapshot = $c->scan(limit => 1)->{snapshot};

say_why('A pipe that nobody reads holds kvctl after its first page.');
my %pipe;
for my $command ([qw(dump --json)], [qw(export -)]) {
	open $pipe{ $command->[0] }, '-|', kvd_bin('kvctl'), '-p', $node->port, @$command or die "kvctl: $!\n";
	read $pipe{ $command->[0] }, my $first, 1;
}
must($r, (map { [ EXPIRE => $_, 9000 ] } qw(hash renewed)),
	map { [ SET => $_, qw(new EX 9000) ] } qw(reborn rewritten));
$clocks->jump(41);
poll_until(sub { !$r->call(qw(EXISTS expires)) }, 60, 'the old deadline');
for my $name (sort keys %pipe) {
	my $rest = do { local $/; readline $pipe{$name} };
	ok(close $pipe{$name}, "$name succeeds");
	is(join(' ', grep { $rest =~ /$_/ } qw(expires hash reborn renewed rewritten)), 'hash renewed rewritten',
		'... with the keys that were live all the time');
}

sub later_page
{
	my $page = $c->scan(start => 'r', snapshot => $snapshot, @_);
	return join ' ', map {"$_->{key}=$_->{value}"} grep { $_->{ttl} > 8_000_000 } @{ $page->{entries} };
}
is(later_page(), 'renewed=old rewritten=old', 'they have the values of the snapshot, and their new TTLs');
is($node->kvctl(@$_)->{code}, 0, "@$_") for [qw(history --compact now)], [qw(checkpoint --compact)];
is(later_page(reverse => 1), 'rewritten=old renewed=old', 'compaction keeps them for the scan');

say_why('A large collection expires while it is read.');
must($r, [ qw(RPUSH long:list), ('v' x 100_000) x 50, 'last element' ], [qw(EXPIRE long:list 40)], [qw(SET long:z v)]);
open my $export, '-|', kvd_bin('kvctl'), '-p', $node->port, qw(export - --prefix long:) or die "kvctl: $!\n";
read $export, my $file, 1;
$clocks->jump(41);
poll_until(sub { !$r->call(qw(EXISTS long:list)) }, 60, 'the deadline');
must($r, [qw(SET other v)]);
$node->kvctl(qw(checkpoint --compact));
$file .= do { local $/; <$export> };
ok(close($export) && $file =~ /last element.*long:z/s, 'export finishes it, and continues');

done_testing;
