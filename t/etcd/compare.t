#!/usr/bin/perl
#
# compare.t - the same random calls go to kvd and to etcd, and all answers and events agree.
#
# Why so: small deviations break etcd's clients in silence, and no document says all that etcd does. So etcd is the
# oracle. Revisions differ, so each of etcd's is mapped to the one that kvd gave the same write. There are few keys, so
# that the calls meet each other. KVD_STEPS sets the number of calls for each way.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP;
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::Paths;
use Kvd::Test;

use constant { FUTURE => 1 << 50, LEASES => 4, WATCHES => 3 };

plan skip_all => 'etcd is not installed' if !program_path('etcd');
seed();
my $steps = $ENV{KVD_STEPS} // ($ENV{KVD_SOAK} ? 20_000 : 400);
my %watcher; # the clients that open the watches
my $JSON = JSON::PP->new->canonical->ascii;

# etcd keeps equal keys in their order only while it sorts at most twelve.
my @KEYS = ('a', 'a/', 'a/1', 'a/2', "a/2\0", 'b', 'b/1', 'c', "\xff");
my %REVISION = map { ($_ => 1) } qw(revision create_revision mod_revision start_revision compact_revision),
	map { ("min_$_", "max_$_") } qw(mod_revision create_revision);

my ($etcd, $kvd, %log, %to_kvd, %to_etcd, $current, $compacted, @watches, %seen);

# --- drawing calls, with etcd's revisions ------------------------------------------------------------

sub pick { return $_[ rand @_ ] }
sub chance { return rand(100) < $_[0] }
sub maybe { my ($percent, @fields) = @_; return chance($percent) ? @fields : () }
sub recent { my $r = $current - int rand pick(2, 5, 30); return $r > 1 ? $r : 1 }
sub lease_id { return pick(1 .. LEASES - 1, -5) }

# etcd and kvd notice two faults of one request in different orders. So a request has one risk at most.
my $risked;
sub risk { my ($percent) = @_; return !$risked && ($risked = chance($percent)) }

sub keys_of
{
	my ($bounded) = @_;
	return (key => '') if risk(1);
	return (key => pick(@KEYS)) if chance(50);
	return chance(50) ? prefix(pick('a', 'a/', 'b'))
		: (key => pick(@KEYS, "\0"), range_end => pick(@KEYS, $bounded ? () : ("\0") x 5));
}

sub draw_range
{
	my %q = (keys_of(), maybe(40, limit => pick(1, 2, 3, -1)), maybe(15, keys_only => \1), maybe(10, count_only => \1),
		maybe(35, sort_order => pick(qw(ASCEND DESCEND)), sort_target => pick(qw(KEY VERSION CREATE MOD VALUE))),
		map { maybe(6, $_ => recent()) } map { ("min_$_", "max_$_") } qw(mod_revision create_revision));
	$q{revision} = chance(10) ? FUTURE : recent() if risk(25);
	$q{sort_target} //= 'MOD' if !$q{limit} && chance(10); # with a limit, etcd 3.4 cuts before it sorts
	return \%q;
}

sub draw_put
{
	my %q = (key => risk(1) ? '' : pick(@KEYS), value => pick('', 'x', 'y', "\0\xff", 'z' x 300),
		maybe(40, prev_kv => \1));
	return \%q if !risk(35);
	return { %q, lease => lease_id() } if chance(60);
	return { %q, ignore_lease => \1, maybe(10, lease => 1) } if chance(50);
	return { %q, ignore_value => \1, maybe(90, value => ''), maybe(30, ignore_lease => \1) };
}

sub draw_delete { return { keys_of(@_), maybe(50, prev_kv => \1) } }

sub draw_compare
{
	my ($target, $field, $operand) = @{ pick([ VERSION => version => pick(0, 0, 1, 2, 5) ],
		[ VALUE => value => pick('', 'x', 'y') ],
		[ CREATE => create_revision => pick(0, recent()) ], [ MOD => mod_revision => pick(0, recent()) ],
		[ LEASE => lease => pick(0, lease_id()) ]) };
	return { chance(70) ? (key => pick(@KEYS)) : keys_of(), target => $target, maybe(95, $field => $operand),
		result => pick(qw(EQUAL EQUAL GREATER LESS NOT_EQUAL NOT_EQUAL)) };
}

# etcd overlooks a put inside a deletion without an end, or inside one of a later nested Txn. kvd refuses both.
sub draw_branch
{
	my ($depth) = @_;
	my @ops = map { pick(sub { +{ request_put => draw_put() } }, sub { +{ request_put => draw_put() } },
		sub { +{ request_range => draw_range() } }, sub { +{ request_delete_range => draw_delete('bounded') } })->() }
		1 .. rand 4;
	splice @ops, rand(@ops + 1), 0, { request_txn => draw_txn($depth + 1) } if $depth < 2 && chance(20);
	return \@ops;
}

sub draw_txn
{
	my ($depth) = @_;
	return { compare => [ map { draw_compare() } 1 .. rand 3 ],
		map { ($_ => draw_branch($depth)) } qw(success failure) };
}

my @CALLS = (
	([ 'kv/range', \&draw_range ]) x 25,
	([ 'kv/put', \&draw_put ]) x 25,
	([ 'kv/txn', sub { draw_txn(0) } ]) x 30,
	([ 'kv/deleterange', \&draw_delete ]) x 5,
	([ 'lease/grant', sub { +{ ID => lease_id(), TTL => chance(10) ? 9_000_000_001 : pick(5000, 9000) } } ]) x 5,
	([ 'lease/timetolive', sub { +{ ID => lease_id(), maybe(70, keys => \1) } } ]) x 3,
	([ 'lease/revoke', sub { +{ ID => lease_id() } } ]) x 2,
	[ 'lease/keepalive', sub { +{ ID => lease_id() } } ],
	[ 'lease/leases', sub { +{} } ],
	[ 'kv/compaction', sub { +{ revision => chance(10) ? FUTURE : recent() } } ],
);

# --- mapping and comparing --------------------------------------------------------------------------

sub mapped
{
	my ($data, $map, $name) = @_;
	return [ map { mapped($_, $map, $name) } @$data ] if ref $data eq 'ARRAY';
	return { map { ($_ => mapped($data->{$_}, $map, $_)) } keys %$data } if ref $data eq 'HASH';
	return $REVISION{$name} && $data != 0 && $data != FUTURE ? $map->{$data} // "$data, of no write" : $data;
}

# What both must agree on. Headers are compared apart.
sub essence
{
	my ($data) = @_;
	return [ map { essence($_) } @$data ] if ref $data eq 'ARRAY';
	return ref $data ? "$$data" : "$data" if ref $data ne 'HASH';
	my %all = %$data;
	delete @all{qw(header message kvd_detail)};
	$all{TTL} = 'positive' if $all{grantedTTL} && $all{TTL} <= $all{grantedTTL} && $all{TTL} > $all{grantedTTL} - 3000;
	$all{keys} = [ sort @{ $all{keys} } ] if $all{keys};
	$all{leases} = [ sort map { $_->{ID} } @{ $all{leases} } ] if $all{leases};
	return { map { ($_ => essence($all{$_})) } keys %all };
}

sub agree
{
	my ($what, $of_etcd, $of_kvd) = @_;
	my ($wanted, $got) = map { $JSON->encode([ essence($_) ]) } $of_etcd, mapped($of_kvd, \%to_etcd, '');
	die "$what\n  etcd: $wanted\n  kvd:  $got\n" if $got ne $wanted;
	return;
}

sub learn
{
	my ($of_etcd, $of_kvd) = @_;
	die "kvd's revision $of_kvd has not risen\n" if $current && $of_kvd <= $to_kvd{$current};
	($current, $to_kvd{$of_etcd}, $to_etcd{$of_kvd}) = ($of_etcd, $of_kvd, $of_etcd);
	return;
}

# The watches of all keys tell which revision kvd has given the write.
sub follow_write
{
	my ($what, $revision) = @_;
	my @wanted = $log{etcd}->events_until($revision);
	my @got = $log{kvd}->events_until(0);
	learn($revision, $got[0]{kv}{mod_revision});
	agree("the events of $what", \@wanted, \@got);
	return;
}

sub both
{
	my ($path, $request) = @_;
	my $what = "$path " . $JSON->encode($request);
	my ($wanted, $got) = ($etcd->call($path, $request), $kvd->call($path, mapped($request, \%to_kvd, '')));
	die "$what\n  etcd: " . ($wanted->{error} // 'OK') . "\n  kvd:  " . ($got->{error} // 'OK') . "\n"
		if !$wanted->{code} != !$got->{code};
	my $writes = !$wanted->{code} && $wanted->{header}{revision} > $current;
	follow_write($what, $wanted->{header}{revision}) if $writes;
	agree($what, $wanted, $got);
	die "$what: the HTTP status is $kvd->{http_code}, not $etcd->{http_code}\n"
		if !$kvd->{grpc} && $kvd->{http_code} != $etcd->{http_code};
	$seen{ $wanted->{error} // ($writes ? "$path writes" : $path) }++;
	return $wanted if $wanted->{code};
	# Records of leases and of compaction raise kvd's revision, and change no key.
	my $revision = $got->{header}{revision};
	die "$what: the header has revision $revision, the last write $to_kvd{$current}\n"
		if $writes && $path =~ /^kv/ ? $revision != $to_kvd{$current} : $revision < $to_kvd{$current};
	return $wanted;
}

# --- watches ----------------------------------------------------------------------------------------

# At the revision of a compaction, etcd 3.4 loses deletions and previous keys. So no watch starts there.
sub open_watch
{
	my %q = (keys_of(), maybe(50, prev_kv => \1), maybe(30, filters => [ pick(qw(NOPUT NODELETE)) ]),
		maybe(50, start_revision => recent()));
	delete $q{start_revision} if ($q{start_revision} // 0) == $compacted;
	my $what = 'watch ' . $JSON->encode(\%q);
	my @pair = ($watcher{etcd}->watch(%q), $watcher{kvd}->watch(%{ mapped(\%q, \%to_kvd, '') }));
	agree($what, map { $_->{created} } @pair);
	my $is_too_old = $q{start_revision} && $q{start_revision} < $compacted;
	return push @watches, { what => $what, asked => \%q, pair => \@pair }
		if !$pair[0]{created}{canceled} && !$is_too_old;
	agree($what, map { $_->next } @pair) if !$pair[0]{created}{canceled};
	$_->cancel for @pair;
	return $seen{ $pair[0]{created}{cancel_reason} // 'watch is too old' }++;
}

# A put and a deletion of its first key are the last events of the watch.
sub close_watch
{
	my ($watch) = @_;
	my $key = length $watch->{asked}{key} ? $watch->{asked}{key} : "\0";
	my @ends = map { both($_, { key => $key })->{header}{revision} } qw(kv/put kv/deleterange);
	my $end = $ends[ ($watch->{asked}{filters}[0] // '') eq 'NODELETE' ? 0 : 1 ];
	agree($watch->{what}, [ $watch->{pair}[0]->events_until($end) ],
		[ $watch->{pair}[1]->events_until($to_kvd{$end}) ]);
	my $last = 0;
	for my $message (grep { $_->{events} } @{ $watch->{pair}[1]{messages} }) {
		my @revisions = map { $_->{kv}{mod_revision} } @{ $message->{events} };
		die "$watch->{what}: a revision is split over two messages\n" if $revisions[0] <= $last;
		die "$watch->{what}: a header is below its events\n" if $message->{header}{revision} < $revisions[-1];
		$last = $message->{header}{revision};
	}
	$_->cancel for @{ $watch->{pair} };
	return $seen{watch}++;
}

sub step
{
	$risked = 0;
	return @watches < WATCHES ? open_watch() : close_watch(shift @watches) if chance(6);
	my ($path, $draw) = @{ pick(@CALLS) };
	my $request = $draw->();
	close_watch(shift @watches) while $path eq 'kv/compaction' && @watches;
	$compacted = $request->{revision} if !both($path, $request)->{code} && $path eq 'kv/compaction';
	return;
}

sub compare
{
	my ($name, $node, %how) = @_;
	my ($calls, $watch_by_gateway) = delete @how{qw(seed watch_by_gateway)};
	($etcd, $kvd) = map { Kvd::Etcd->new($_, %how) } start_etcd(), $node->port;
	($current, $compacted, %to_kvd, %to_etcd, @watches) = (0, 0);
	learn($etcd->revision, $kvd->revision);
	@watcher{qw(etcd kvd)} = map { $watch_by_gateway ? Kvd::Etcd->new($_->{port}) : $_ } $etcd, $kvd;
	%log = map { ($_ => $watcher{$_}->watch(key => "\0", range_end => "\0", prev_kv => \1)) } qw(etcd kvd);
	srand $calls if defined $calls;
	ok(eval { step() for 1 .. $steps; close_watch($_) for @watches; 1 }, "$steps calls agree $name") or diag $@;
	$_->cancel for values %log;
	return;
}

my $node = Kvd::Test->new('gateway')->init->start;
compare('through the gateway', $node);
is($node->stop, 0, 'the node stops');
SKIP: {
	skip 'python3-etcd3 is not installed', 6 if !has_grpc();
	# Both get the same calls. The WAL writer answers a put by gRPC if its connection has no other call, nor a watch.
	my $calls = int rand 1e9;
	for my $path ($Kvd::Paths::REFERENCE, $Kvd::Paths::BUSY) {
		$node = Kvd::Paths::start($path, Kvd::Test->new($path->{id})->init);
		compare("by gRPC at a $path->{name}", $node, grpc => 1, seed => $calls,
			watch_by_gateway => $path == $Kvd::Paths::BUSY);
		Kvd::Paths::was_taken($path, Kvd::Paths::counters($node->client), qw(write_run ahead predict join mix get_run));
		is($node->stop, 0, 'the node stops');
	}
}
my $cluster = Kvd::Cluster->new(nodes => 3, steady => 1, proxy => 0)->start;
wait_for_etcd_api($cluster->nodes);
compare('at a follower', ($cluster->followers)[0], grpc => has_grpc());

note "$seen{$_} times: $_" for sort keys %seen;
ok($seen{$_}, "the calls have met: $_") for 'kv/txn writes', 'lease/revoke writes', 'watch',
	map {"etcdserver: $_"} 'duplicate key given in txn request', 'mvcc: required revision has been compacted';
done_testing;
