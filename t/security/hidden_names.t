#!/usr/bin/perl
#
# hidden_names.t - the place where a scan goes on tells nothing of keys that the client may not read.
#
# Why so: where keys are hashed, a walk over one prefix passes the keys of all others. It pauses after a fixed number of
# entries, so that many deleted keys of another prefix make it pause among them. A SCAN cursor names a key, too.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use POSIX ();
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Http;
use Kvd::Locks ();
use Kvd::Production;
use Kvd::Proto qw(:all);
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Watch;

$ENV{HOME} = test_dir(); # no ~/.kvpass
$ENV{KVD_TEST_PATHS} = 'no-extract'; # The scans have to meet the deleted keys, however slow the machine is.
sub user
{
	my ($node, @words) = @_;
	my $r = run_command(kvd_bin('kvctl'), '-D', $node->dir, qw(user add), @words);
	die "user add: $r->{err}" if $r->{code} != 0;
	return ($words[0], $r->{out} =~ s/\n//r);
}
sub redis
{
	my ($node, @login) = @_;
	my $c = Kvd::Redis->new($node->port);
	$c->call('AUTH', @login) eq 'OK' or die "cannot log in\n" if @login;
	return $c;
}
sub scan_all
{
	my ($c, @options) = @_;
	my ($cursor, @keys) = (0);
	do {
		my $page = $c->call('SCAN', $cursor, @options);
		die "SCAN: $page\n" if !ref $page;
		$cursor = $page->[0];
		push @keys, @{ $page->[1] };
	} while $cursor;
	return [ sort @keys ];
}

my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret);
my $hashed = Kvd::Shards->new(1, snapshot_retention => '1h', peer_secret_file => $secret)->start->node('a');
my @m = user($hashed, 'm', 'm:=rw');
my @own = sort map {"m:$_"} 1 .. 300;
my $admin = redis($hashed);
$admin->call('SET', $_, 1) for @own;
for my $prefix ('{z}after:', 'a{b}private:') { # on both sides of m: in their slots
	for my $part (1 .. 5) {
		my $r = $hashed->client->batch([ map { op(kind => 'delete', key => "$prefix$part.$_") } 1 .. 55_000 ]);
		die "batch: $r->{status}\n" if $r->{status} ne 'OK';
	}
}
my $c = $hashed->client(user => $m[0], password => $m[1]);
for my $case ([ 'SCAN', 0 ], [ 'SCAN', 1 ], [ 'COUNT', 0 ]) {
	my ($command, $reverse) = @$case;
	my ($from, $found, @told) = ('', 0);
	for (1 .. 1000) {
		my $flags = 16 | $reverse | ($from ne '' && !$reverse ? 8 : 0);
		my $range = pack('Q<V5', 0, 0, 0, $flags, 2, 2) . 'm:m;' . pack('vv', 0, 16383);
		my $r = $c->call($CMD{$command}, read_prefix() . $range . $from);
		die "$command: $r->{status} $r->{text}\n" if $r->{status} ne 'OK';
		push @told, $r->{payload} =~ /(private|after)/;
		my ($n, $more) = unpack $command eq 'SCAN' ? 'x8VC' : 'x8Q<C', $r->{payload};
		$found += $n;
		last if !$more || @told;
		($from) = $r->{payload} =~ /(m:\d+)\z/ or die "no place where to go on\n";
	}
	is("@told", '', "$command" . ($reverse ? ' in reverse' : '') . ' names no key of others');
	is($found, 300, '... and finds all of the range');
}

say_why('a user lists its own prefix by the Redis protocol, too');
my $m = redis($hashed, @m);
is_deeply([ sort @{ $m->call(qw(KEYS m:*)) } ], \@own, 'KEYS');
is_deeply(scan_all($m, qw(MATCH m:* COUNT 7)), \@own, 'SCAN');
is_deeply($m->call(qw(KEYS m:7)), ['m:7'], 'one key');
like($m->call(qw(KEYS *)), qr/\ANOPERM /, '... but not all keys');

say_why('a cursor belongs to the user who got it');
my $node = Kvd::Test->new('plain')->init->start;
my @app = user($node, 'app', 'hr:=r');
my @outsider = user($node, 'outsider', 'x:=r');
$admin = redis($node);
$admin->call('MSET', map { ("hr:$_", 1) } qw(alice bob mallory));
my $cursor = $admin->call(qw(SCAN 0 COUNT 2))->[0];
is_deeply(redis($node)->call('SCAN', $cursor), [ 0, ['hr:mallory'] ], 'its owner goes on, on any connection');
is_deeply(redis($node, @app)->call('SCAN', $cursor, qw(MATCH hr:*)), [ 0, [ map {"hr:$_"} qw(alice bob mallory) ] ],
	'another user begins anew');
like(redis($node, @outsider)->call('SCAN', $cursor, 'MATCH', $_), qr/\ANOPERM /, "$_ is refused")
	for 'hr:mallorx*', 'hr:mallory*';

$admin->call(qw(KVD LIMIT 0 hr: QUOTA 1000000));
is(redis($node, @outsider)->call(qw(KVD CACHES HERE))->[0], 0, 'no checksum gives the prefixes of limits away');
ok($_->call(qw(KVD CACHES HERE))->[0], '... but those who may list them get it')
	for $admin, map { redis($node, user($node, "the$_", "--$_")) } qw(admin monitor);

# Returns the answers to ann's requests that name a forbidden key, by request. Some also name her key $own.
sub answers_about
{
	my ($cluster, $node, $key, $own, $skipped) = @_;
	my %answer;
	my ($low, $high) = sort $key, $own;
	my $r = redis($node, 'ann', $cluster->password('ann'));
	for my $requests ('GET ?', 'MGET ! ?', 'MGET ? !', 'MGET c:1 m:1 ?', 'MSET ! 1 ? 1', 'MSET ? 1 ! 1', 'DEL ! ?',
		'RENAME ! ?', 'COPY ? ! DB 1', 'SORT !l STORE ?', 'MULTI,GET !,GET ?,EXEC', 'MULTI,GET ?,GET !,EXEC',
		'WATCH ! ?,UNWATCH', 'WATCH ?,MULTI,GET !,EXEC', 'EVAL return(1) 2 ! ?', 'EVAL return(1) 2 ? !',
		"EVAL return(redis.call('get',ARGV[1])) 1 ! ?", 'BLPOP !l ? 0.01', 'LMPOP 2 ? !l LEFT', 'SPUBLISH ? x',
		'SCAN 0 MATCH ?*', 'KEYS ?*', 'MULTI,GET !,KEYS ?*,EXEC', 'KVD PASSED,GET ?', 'KVD PART ? SCAN 0 MATCH ?*',
		'KVD PART ? SCAN 0 MATCH !*', 'KVD PART ? KEYS !*', 'KVD PART ? DBSIZE', 'KVD PART x MGET ?') {
		next if $skipped && $requests =~ $skipped;
		$answer{$requests} = [ map { $r->call(split) } split /,(?!ARGV)/, $requests =~ s/\?/$key/gr =~ s/!/$own/gr ];
	}
	for my $forwarded (0, 1) {
		my $c = $node->client(user => 'ann', password => $cluster->password('ann'), forwarded => $forwarded);
		my $watch = sub { my $w = Kvd::Watch->new($c, @_, deadline => 1); $w->page; $w->{error} // {} };
		my %got = (get => $c->get($key), put => $c->put($key, 1), mget => $c->mget([ $own, $key ]),
			batch => $c->batch([ map { op(kind => 'put', key => $_, value => 1) } $key, $own ]),
			scan => $c->call($CMD{SCAN}, scan_payload(start => $low, end => $high)),
			delete => $c->call($CMD{DELETE_RANGE}, delete_range_payload(start => $key, end => "${key}z")),
			lease => $c->call($CMD{LEASE}, Kvd::Locks::lease_payload('show', id => 1, key => $key)),
			watch => $watch->(prefix => $key), allowed => $watch->(prefix => $key, allowed => 1),
			range => $watch->(ranges => [ [ $low, "${high}z" ] ], allowed => 1));
		$answer{"$_ $forwarded"} = [ @{ $got{$_} }{qw(status text)} ] for keys %got;
	}
	my $http = Kvd::Http->new($node->port);
	$http->{token} = $cluster->token('ann');
	for (['kv/?'], ['history/?'], ['scan#prefix=?'], ['keys#prefix=?'], ['scan#start=<&end=>z'],
		['lease/0000000000000001#key=?'], [ 'txn', '{"then":[{"get":"!"},{"get":"?"}]}' ]) {
		my ($path, $body) = map { s/\?/$key/gr =~ s/!/$own/r =~ s/</$low/r =~ s/>/$high/r =~ tr/#/?/r } @$_;
		my $got = $http->ask($body ? (POST => "/v1/$path", body => $body, fields => ['Content-Type: application/json'])
			: (GET => "/v1/$path"));
		$answer{"@$_"} = [ $got->{code}, $got->{code} == 200 ? () : $got->{body} ];
	}
	return { map { ($_ => join('', explain $answer{$_}) =~ s/$key/?/gr =~ s/\s+/ /gr) } keys %answer };
}

subtest 'the bounds of ordered shards' => sub {
	Kvd::Production->or_skip;
	my $cluster = Kvd::Production->new(election => 2000)->start->add_user(qw(ann c:=rw m:=rw --script));
	my ($follower) = $cluster->followers;
	my $port = keep_port();
	my $second = Kvd::Test->new('s2')->init(port => $port, $cluster->admit($port))->start;
	my $move = sub { $cluster->administer(qw(shard move), @_); Kvd::Shards::wait_moves($follower) };
	my @keys = qw(c:1 m:1 m:9);
	redis($follower)->ask(map { [ 'SET', $_, 1 ] } @keys, qw(a e k y));
	$cluster->administer(qw(shard add s2), "127.0.0.1:$port");
	$move->('s2', @$_) for [qw(b:secret e:secret)], [qw(g:secret h:secret)], [qw(m:5 p:secret)], [ 'x:secret', '' ];

	my @ann = (user => 'ann', password => $cluster->password('ann'));
	my $map_for = sub { $follower->client(@_)->call($CMD{SHARDS}, '')->{payload} };
	ok(poll_until(sub { $map_for->() =~ /x:secret/ }, 60, 'the map'), 'an administrator sees them');
	unlike($map_for->(@ann), qr/secret/, 'the map of another user has no foreign bound');
	like($map_for->(@ann), qr/m:5/, '... but its own');
	is(substr($map_for->(@ann), -14), pack('vvQ<a*', 2, 2, 0, 'm;'), '... and it ends with the shard of the databases');
	for my $key (qw(c:1 m:9)) {
		my $r = $cluster->wait_leader->client(@ann, forwarded => 1)->get($key);
		is($r->{status}, 'WRONG_SHARD', "$key is redirected");
		unlike(join('', explain $r), qr/secret/, '... without one');
	}
	for my $keys ([ prefix => 'c:' ], [ prefix => '', allowed => 1, follows => 1 ]) {
		my $page = Kvd::Watch->new($second->client(@ann), @$keys, stream => 1)->page;
		like(join('', map {"[$_->{start} $_->{end}]"} @{ $page->{pieces} }), qr/\A(?!.*secret)\[/,
			'a watch names none');
	}
	my $as_node = redis($second, @ann[ 1, 3 ]);
	$as_node->call(qw(KVD PASSED));
	is_deeply($as_node->call(qw(KVD PART c: SCAN 0 MATCH c:*)), [ 0, ['c:1'], undef ], 'nor does a part of a SCAN');
	is_deeply(scan_all(redis($follower, @ann[ 1, 3 ]), qw(MATCH m:*)), [qw(m:1 m:9)], 'SCAN crosses an own bound');

	for my $node ($follower, $second) {
		for my $own (qw(c:1 m:1)) {
			my ($below, $above) = map { answers_about($cluster, $node, $_, $own) } qw(e:r e:t);
			is($below->{$_}, $above->{$_}, "with $own, no bound shows in $_") for sort keys %$below;
			is(redis($node, @ann[ 1, 3 ])->call('EVAL', "return redis.call('get', KEYS[2])", 2, 'e:r', $own), 1,
				'a script may name a forbidden key that it does not use');
		}
	}

	my $needs_second = qr/c:1|DB 1/;
	my $before = answers_about($cluster, $follower, 'e:r', 'm:1', $needs_second);
	$second->stop;
	is_deeply(answers_about($cluster, $follower, $_, 'm:1', $needs_second), $before,
		"a shard that is down changes no answer about $_") for qw(e:r e:t);
	$second->start;

	my @kvctl = ($cluster->under, qw(KVD_SSLMODE=verify-full KVD_USER=ann),
		'KVD_PASSWORD_FILE=' . $cluster->file_of(qw(ann password)), kvd_bin('kvctl'),
		qw(-h 127.0.0.1 -p), $follower->port);
	my $listed = sub {
		my $r = run_command(@kvctl, @_, '--yes');
		return join(' ', sort $r->{out} =~ /\b([a-z]:\d)\b/g) . ($r->{code} ? $r->{err} : '');
	};
	like(run_command(@kvctl, 'get', $_)->{out}, qr/\A1$/, "libkv finds $_") for @keys;
	is($listed->('scan', @$_), "@keys", "... and scans @$_") for [], ['--reverse'];
	is($listed->('scan', @$_), "@keys", "... and scans @$_, where only a later range has forbidden keys")
		for [qw(--start c:)], [qw(--end m; --reverse)];
	my @watch = (qw(watch --prefix), '', qw(--count 3 --cursor-file), test_dir() . '/cursor');
	is($listed->(@watch, '--initial'), "@keys", '... and watches');
	is($listed->(qw(watch --initial --count 1 --range a e)), 'c:1', '... also up to a foreign key');
	$move->(qw(s2 k:secret m:5));
	redis($follower)->call('SET', $_, 2) for qw(a e k y), @keys;
	is($listed->(@watch), "@keys", '... and resumes after a move');

	my $late = redis($follower, @ann[ 1, 3 ]);
	my $binary = $follower->client(@ann);
	my $replay = Kvd::Shards::hold($follower, 'replay');
	$cluster->wait_leader->kvctl(qw(user grant ann y=rw));
	my $pid = fork // die "fork: $!\n";
	if (!$pid) { sleep 1; kill 'CONT', $replay; POSIX::_exit(0) }
	my $put = $binary->request($CMD{PUT}, put_payload('y', 3));
	is($late->call(qw(MSET c:1 3 y 3)), 'OK', 'a follower that lacks a new grant does not refuse its key');
	is($late->call(qw(GET y)), 3, '... and finds its shard');
	is($binary->answer($put, $CMD{PUT})->{status}, 'OK', '... also in the binary protocol');
	waitpid $pid, 0;
	$_->stop for $second, $cluster->nodes;
};

done_testing;
