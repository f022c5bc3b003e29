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
	is(join(' ', grep { $rest =~ /$_(?!_ms)/ } qw(expires hash reborn renewed rewritten)), 'hash renewed rewritten',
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

say_why('Fields are renewed while the pipe holds kvctl.');
must($r, (map { [ HSETEX => $_, qw(EX 40 FIELDS 3 ends old kept old lasting old) ] } qw(b:all b:some b:none)),
	[qw(HSET b:some plain old)], (map { [ HEXPIRE => $_, qw(35 FIELDS 1 ends) ] } qw(b:all b:some)));
# More fields than RENEWAL_LOOKS_MAX expire before the renewed ones.
must($r, map { [ HSETEX => $_, qw(EX 35 FIELDS 1500), map { ($_, 'old') } 1 .. 1500 ] } qw(b:some b:none));
for my $command ([qw(dump --json)], [qw(export - --for redis-7.4)]) {
	open $pipe{ $command->[0] }, '-|', kvd_bin('kvctl'), '-p', $node->port, @$command or die "kvctl: $!\n";
	read $pipe{ $command->[0] }, $pipe{"$command->[0] text"}, 1;
}
must($r, map { ([ HSETEX => $_, qw(EX 9000 FIELDS 1 kept new) ], [ HPERSIST => $_, qw(FIELDS 1 lasting) ]) }
	qw(b:all b:some));
$clocks->jump(41);
poll_until(sub { !$r->call(qw(EXISTS b:none)) }, 60, 'the old deadline');
my @fields = (map({ ([ HGETALL => $_ ], [ HPEXPIRETIME => $_, qw(FIELDS 2 kept lasting) ]) } qw(b:all b:some)),
	[qw(EXISTS b:none)]);
sub fields { return join ' ', map { ref $_ ? sort @$_ : $_ } must($r, @fields) }
must($r, map { [ HSETEX => $_, qw(KEEPTTL FIELDS 1 kept old) ] } qw(b:all b:some));
my $expected = fields();
spew(test_dir() . "/$_", $pipe{"$_ text"} . do { local $/; readline $pipe{$_} }) for qw(dump export);
for ([qw(dump load --json)], [qw(export import)]) {
	my ($name, @back) = @$_;
	ok(close $pipe{$name}, "$name succeeds");
	must($r, [qw(DEL b:all b:some)]);
	$node->kvctl(@back, test_dir() . "/$name");
	is(fields(), $expected, '... with the renewed fields and their new deadlines');
}

sub pass_deadline_and_forget
{
	$clocks->jump(41);
	poll_until(sub { !$r->call(qw(EXISTS expires)) }, 60, 'the deadline');
	must($r, [qw(SET other v)]);
	is($node->kvctl(@$_)->{code}, 0, "@$_") for [qw(history --compact now)], [qw(checkpoint --compact)];
	return;
}

say_why('History ends before the second page.');
must($r, [qw(DEL rewritten)], [qw(SET reborn old EX 1)], (map { [ SET => $_, qw(old EX 40) ] } qw(expires renewed)),
	[ qw(RPUSH long:list), ('v' x 100_000) x 50, 'last element' ], [qw(EXPIRE long:list 40)]);
$node->stop; # raises the snapshot floor above these writes
$node->start(under => [ $clocks->under($node) ]);
($r, $c) = (Kvd::Redis->new($node->port), $node->client);
$clocks->jump(2);
poll_until(sub { !$r->call(qw(EXISTS reborn)) }, 60, 'the first deadline');
my $foreign = $c->mget(['other'])->{snapshot}; # as if another node had read the first page
must($r, [qw(SET other v)]);
$snapshot = $c->scan(limit => 1)->{snapshot};
open $export, '-|', kvd_bin('kvctl'), '-p', $node->port, qw(export - --prefix long:) or die "kvctl: $!\n";
read $export, $file, 1;
must($r, map { [ SET => $_, qw(new EX 9000) ] } qw(reborn renewed));
pass_deadline_and_forget() for 1, 2;
is(later_page(), 'renewed=old', 'the scan has the renewed key, and not the one that had expired');
is($c->scan(start => 'r', snapshot => $foreign)->{status}, 'SNAPSHOT_GONE', 'a node that cannot tell refuses');
is($c->scan(start => 'e', end => 'f', snapshot => $foreign)->{status}, 'OK', '... but only such keys');
$file .= do { local $/; <$export> };
ok(close($export) && $file =~ /last element.*long:z/s, 'export finishes a large collection that has expired');

say_why('SCAN_TIMES_KEPT: other scans displace the time of a first page.');
must($r, map { [ SET => $_, qw(old EX 40) ] } qw(expires renewed));
$node->stop;
$node->start(under => [ $clocks->under($node) ]);
($r, $c) = (Kvd::Redis->new($node->port), $node->client);
$snapshot = $c->scan(start => 'o', limit => 1)->{snapshot};
must($r, [qw(SET renewed new EX 9000)]);
for (1 .. 20_000) {
	last if ($c->scan(start => 'o', limit => 1)->{snapshot} - $snapshot) % 1021 == 0;
	$c->put(other => 'v');
}
pass_deadline_and_forget() for 1, 2;
is($c->scan(start => 'r', snapshot => $snapshot)->{status}, 'SNAPSHOT_GONE', 'the scan is refused, and omits no key');

done_testing;
