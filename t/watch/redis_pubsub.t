#!/usr/bin/perl
#
# redis_pubsub.t - what pub/sub, notifications and tracking do on one node beyond Redis: other protocols, permissions,
# limits, and subscribers that are slow or die.
#
# Why so: redis_dialogs.t shows that the bytes are those of Redis. It cannot show what Redis does not have, or what
# takes time. A message that is missing or forbidden leaves no trace, so each case ends with one that has to arrive.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Http;
use Kvd::Redis;

$ENV{KVD_TEST_NO_PERIODIC_LOOK} = 1;

my $node = Kvd::Test->new('main')->init(notify_keyspace_events => 'keyevent,generic,string,expired')->start;
wait_for_channels($node);

sub on
{
	my (@requests) = @_;
	my $c = Kvd::Redis->new($node->port);
	for my $request (@requests) {
		my $answer = $c->call(ref $request ? @$request : split / /, $request);
		die "$request: $answer\n" if defined $answer && $answer =~ /\A(?:ERR|NO[A-Z]+|TRYAGAIN) /;
	}
	return $c;
}

sub pending { return [ map { Kvd::Redis::as_line($_) } $_[0]->pending ] }
sub events { return [ map {s/\Apmessage \S+ __keyevent\@0__://r} @{ pending(@_) } ] }
sub ended { my ($c) = @_; return (eval { $c->answer } // $@) =~ /connection has ended/ }
sub ctl { my $r = run_command(kvd_bin('kvctl'), '-D', $node->dir, @_); die $r->{err} if $r->{code}; return $r->{out} }

# The backend of a client, once it holds no lock.
sub asleep
{
	my ($client) = @_;
	# The kernel's list of sockets may skip a line while other programs open and close theirs.
	my $pid = poll_until(sub { eval { $node->backend_of($client) } }, 60, 'the backend of a client');
	poll_until(sub { slurp("/proc/$pid/stat") =~ /\) S/ }, 60, 'a backend to sleep');
	return $pid;
}

my $c = on();
sub subscribers { return $c->call(qw(PUBSUB NUMSUB), @_)->[1] }

# --- messages --------------------------------------------------------------------------------------

{
	my $s = on('SUBSCRIBE news');
	my @numbers = 1 .. 20_000;
	is(scalar(grep { $_ eq ":1\r\n" } $c->ask(map { [ qw(PUBLISH news), $_ ] } @numbers)), @numbers, 'a long pipeline');
	is_deeply([ $s->lines(scalar @numbers) ], [ map {"message news $_"} @numbers ], '... arrives unasked, in order');
	my $large = 'x' x (3 << 20);
	$c->call(qw(PUBLISH news), $large);
	ok(value_of($s->answer)->[2] eq $large, 'a message that is larger than a page');
	is($c->call('DBSIZE'), 0, 'messages store nothing');
	like($c->call(qw(CLIENT LIST TYPE pubsub)), qr/\A(?:txt:)?id=.* flags=P db=0 sub=1 psub=0 .*\n\z/, 'CLIENT LIST');
	like($c->call(qw(INFO stats)), qr/^pubsub_channels:1\r$/m, 'INFO');
	is($c->call(qw(CLIENT KILL TYPE pubsub)), 1, 'CLIENT KILL');
	ok(ended($s), '... ends a subscriber that sends nothing');
	poll_until(sub { subscribers('news') == 0 }, 60, 'its backend to leave the channel');

	$s = on('SUBSCRIBE news', 'PSUBSCRIBE n*');
	is($c->call(qw(PUBLISH news x)), 2, 'the next subscriber is counted alone');
	is_deeply(pending($s), [ 'message news x', 'pmessage n* news x' ], '... and gets no earlier message');
	kill 'KILL', asleep($s);
	ok(ended($s), 'its backend is killed');
	$c = on(); # it may have had the same one
	ok(poll_until(sub { $c->call(qw(PUBLISH news x)) == 0 }, 60, 'the count to fall'), '... and counts no more');
}

# --- limits ----------------------------------------------------------------------------------------

{
	like($c->call('PUBLISH', 'c' x 65537, 'x'), qr/\AERR a channel has at most 65536/, 'a channel has a limit');
	like($c->call('PSUBSCRIBE', 'a', 'p' x 1025), qr/\AERR a pattern has at most 1024/, 'a pattern has one');
	is($c->call(qw(PUBSUB NUMPAT)), 0, '... and nothing of the refused command stays');
	my $s = on();
	my @long = map { $_ . 'c' x 60_000 } 10 .. 49;
	like($s->call('SUBSCRIBE', @long), qr/\AERR all clients together may have/, 'the table of channels has one');
	for my $from (0, 20, 0) {
		$s->send_bytes(Kvd::Redis::encoded('SUBSCRIBE', 'stays', @long[ $from .. $from + 19 ]));
		is(scalar @{ pending($s) }, 21, '... and its room is used again');
		is(subscribers($long[$from]) + subscribers('stays'), 2, '... with the right counts');
		$s->send_bytes(Kvd::Redis::encoded('UNSUBSCRIBE', @long));
		$s->pending;
	}
}

# --- notifications ---------------------------------------------------------------------------------

{
	my $s = on('PSUBSCRIBE __keyevent@0__:*');
	my $kv = $node->client;
	$kv->put('a', 'v');
	$kv->incr('n', 1);
	$kv->delete($_) for 'a', 'absent';
	my $http = Kvd::Http->new($node->port);
	$http->ask(PUT => '/v1/kv/r:1?ttl=1h', body => 'v');
	$http->ask(POST => '/v1/txn', body => '{"then":[{"put":"r:2","value":"v"},{"incr":"n"}]}',
		fields => ['Content-Type: application/json']);
	$kv->drop_range('r:', 'r;');
	is_deeply(events($s), [ 'set a', 'incrby n', 'del a', 'set r:1', 'expire r:1', 'set r:2', 'incrby n', 'del r:1',
		'del r:2' ], 'the writes of all protocols notify');

	$c->ask([qw(SET renewed v PX 100000)], [qw(SET short v PX 50)]);
	is_deeply([ map {s/.*://r} $s->lines(5) ], [ 'set renewed', 'expire renewed', 'set short', 'expire short',
		'expired short' ], 'a key expires although nobody reads or writes');

	my @queued = ([qw(INCR many)]) x 70_000;
	is(scalar @{ value_of(($c->ask(['MULTI'], @queued, ['EXEC']))[-1]) }, @queued, 'a MULTI of very many commands');
	is_deeply(events($s), ['incrby many'], '... reports only the last one for its key');
}

# --- tracking --------------------------------------------------------------------------------------

{
	$c->call(qw(SET cached v PX 100000));
	my $t = on('HELLO 3', 'CLIENT TRACKING ON', 'GET cached', 'GET put');
	$node->client->put('put', 'v');
	is_deeply([ $t->lines(1) ], ['invalidate put'], 'a write of another protocol invalidates, unasked');
	my @answers = map { Kvd::Redis::as_line($_) } $t->ask([qw(SET brief v PX 300)], [qw(GET brief)]);
	SKIP: {
		skip 'the key has expired before it was read', 1 if $answers[1] ne 'v';
		is_deeply([ $t->lines(1) ], ['invalidate brief'], 'so does expiry');
	}
	$t->send_bytes(Kvd::Redis::encoded('EXISTS', map {"many:$_"} 1 .. 60_001));
	is_deeply([ $t->lines(2) ], [ 0, 'invalidate null' ], 'too many keys invalidate all, after the answer');
	$t->call(qw(GET put));
	$c->ask([qw(SET many:1 v)], [qw(SET put w)]);
	is_deeply(pending($t), ['invalidate put'], '... and tracking begins anew');
	$c->call(qw(CONFIG SET tracking-table-max-keys 2));
	$t->call(qw(EXISTS few:1 few:2));
	is_deeply(pending($t), [], 'tracking-table-max-keys allows so many keys');
	$t->call(qw(EXISTS few:3));
	is_deeply(pending($t), ['invalidate null'], '... and no more');
	$c->call(qw(CONFIG SET tracking-table-max-keys 0));

	my $target = on('HELLO 3');
	my $id = $target->call(qw(CLIENT ID));
	like($t->call(qw(CLIENT TRACKING ON REDIRECT), $id), qr/has to subscribe/, 'a target of RESP3 has to listen');
	$target->call(qw(SUBSCRIBE __redis__:invalidate));
	is($t->call(qw(CLIENT TRACKING ON REDIRECT), $id), 'OK', '... and then it is taken');
	is($t->call(qw(CLIENT GETREDIR)), $id, 'CLIENT GETREDIR');
	$t->call(qw(GET put));
	$c->call(qw(SET put x));
	is_deeply([ $target->lines(1) ], ['invalidate put'], 'the target is woken');

	my @long = map { $_ . 'k' x 60_000 } 1 .. 9;
	$t->call('EXISTS', @long);
	$c->call(qw(SET large), 'x' x (1 << 20));
	$target->send_bytes(Kvd::Redis::encoded(qw(GET large)) x 64); # it takes no mail until it has read these
	$target->answer;
	$c->call('MSET', map { ($_, 1) } @long);
	$t->pending;
	$target->answer for 2 .. 64;
	is_deeply([ $target->lines(1) ], ['invalidate null'], 'a target that has missed mail invalidates all');

	$target->call('QUIT');
	ended($target);
	$t->call(qw(GET put));
	$c->call(qw(SET put y));
	is_deeply(pending($t), ["tracking-redir-broken $id"], 'a target that has left is reported');
	is_deeply($t->call(qw(CLIENT TRACKINGINFO))->[1], [qw(on broken_redirect)], '... also by TRACKINGINFO');
}

# --- large answers on a subscriber's connection ----------------------------------------------------

{
	my ($get, $answers) = (Kvd::Redis::encoded(qw(GET large)), 0);
	$c->call(qw(SET large), 'x' x (1 << 20));
	my $s = on('HELLO 3', 'SUBSCRIBE between');
	$s->send_bytes($get x 16);
	$s->answer;
	$c->call(qw(PUBLISH between now));
	$s->send_bytes($get) while $s->answer !~ /\A>/ && ++$answers < 500; # a request is always waiting
	cmp_ok($answers, '<', 500, 'an endless pipeline of large answers does not keep a message back');
	$c->call(qw(DEL large));
}

# --- a subscriber that does not read ---------------------------------------------------------------

{
	ctl(qw(config set history_max_size 1MB));
	my ($slow, $quick) = (on('SUBSCRIBE flood'), on('SUBSCRIBE quiet'));
	my $filler = 'x' x 500_000;
	my $sent = 0;
	$c->call(qw(PUBLISH flood), ++$sent . " $filler") while $sent < 100;
	$c->call(qw(PUBLISH quiet still));
	is_deeply([ $quick->lines(1) ], ['message quiet still'], 'a subscriber that does not read holds up nobody');
	poll_until(sub { $node->client->stats('history.')->{'history.bytes'} < 2 << 20 }, 60, 'history to pass it');
	my ($got, $line) = (0);
	$got++ while ($line = ($slow->lines(1))[0]) =~ /\Amessage flood @{[ $got + 1 ]} / && $got < $sent - 1;
	like(substr($line, 0, 80), qr/\AERR this subscriber has fallen behind/, "it gets $got messages, and no later one");
	ok(ended($slow), '... and is closed');
	ctl(qw(config reset history_max_size));
}

# --- permissions -----------------------------------------------------------------------------------

{
	my %password = map { ($_->[0] => ctl(qw(user add), @$_) =~ s/\n//r) } [qw(boss --admin)],
		[qw(app app:=rw app:secret:= news:=r)];
	my $early = on('SUBSCRIBE news:1');
	ctl(qw(auth required));
	like(($early->lines(1))[0], qr/\ANOAUTH/, 'a subscriber without a login is told when one becomes necessary');
	ok(ended($early), '... and closed');
	my $stranger = on('PSUBSCRIBE *');
	my %as = map { ($_ => "AUTH $_ $password{$_}") } keys %password;
	my ($boss, $app) = (on($as{boss}), on($as{app}));

	like($app->call(@$_), qr/\ANOPERM user app may not/, "@$_ is refused")
		for [qw(PUBLISH news:1 x)], [qw(SPUBLISH other x)], [qw(SUBSCRIBE news:1 other)], [qw(SSUBSCRIBE other)],
		[qw(PSUBSCRIBE app:*)], [qw(PUBSUB NUMSUB other)];
	like(value_of(($app->ask(['MULTI'], [qw(SET app:k 1)], [qw(PUBLISH news:1 x)], ['EXEC']))[-1]), qr/\ANOPERM/,
		'so is a transaction with such a message');
	is($app->call(qw(EXISTS app:k)), 0, '... as a whole');

	my $all = on($as{app}, 'PSUBSCRIBE *');
	my $news = on($as{app}, 'SUBSCRIBE news:1');
	my $hidden = on($as{boss}, 'SUBSCRIBE other');
	is_deeply($app->call(qw(PUBSUB CHANNELS)), ['news:1'], 'PUBSUB CHANNELS lists what the user may read');
	my $bcast = on($as{app}, 'HELLO 3', 'CLIENT TRACKING ON BCAST');
	my $reader = on($as{app}, 'HELLO 3', 'CLIENT TRACKING ON', 'GET app:k');
	like($reader->call(qw(GET app:secret:k)), qr/\ANOPERM/, 'a read is refused');
	$boss->ask([qw(PUBLISH other 1)], [qw(PUBLISH app:secret:c 2)], [qw(PUBLISH news:1 3)], [qw(SET app:secret:k 1)],
		['MULTI'], [qw(INCR app:secret:k)], [qw(DEL app:secret:k)], ['EXEC'], [qw(SET app:k 1)]);
	is_deeply(pending($all), [ 'pmessage * news:1 3', 'pmessage * __keyevent@0__:set app:k' ],
		'a pattern gets no forbidden message, and no notification about a forbidden key');
	is_deeply(pending($stranger), [], '... and without a login none at all');
	is_deeply(pending($_), ['invalidate app:k'], 'no invalidation names a forbidden key') for $bcast, $reader;
	like($reader->call(qw(CLIENT TRACKING ON REDIRECT), $boss->call(qw(CLIENT ID))), qr/\ANOPERM .* same user/,
		'invalidations do not go to another user');

	is_deeply(pending($news), ['message news:1 3'], 'a channel that may be read');
	ctl(qw(user revoke app news:));
	$boss->call(qw(PUBLISH news:1 4));
	is_deeply(pending($news), [], '... is silent once the grant is revoked');
	is_deeply(pending($reader), ['invalidate null'], 'a change of permissions invalidates all');
}

is($node->stop('smart'), 0, 'stop');
done_testing;
