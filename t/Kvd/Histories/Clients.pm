package Kvd::Histories::Clients;

=head1 NAME

Kvd::Histories::Clients - users of transactions, watches, TTLs, queues and locks, which record what they are told

=head1 SYNOPSIS

  my $clients = Kvd::Histories::Clients->start('plain', cluster => $cluster, ports => \@ports, sharded => 0);
  $clients->wait_progress;                    # each client has completed a step since this call
  my $history = $clients->finish;             # for Kvd::Histories::Check

=head1 DESCRIPTION

A client repeats one I<step>. A step dies when a request fails; the client then connects again, to a random node or to
its own. Clients check nothing: L<Kvd::Histories::Check> does that afterwards. All keys have the tag C<{h}>, so they
move together.

Most connections use TLS and come from other addresses. The others are plain and local.
Each request is timed, and a client records the one that has come closest to its deadline so far.

=cut

use strict;
use warnings;
use Digest::MD5 qw(md5_hex);
use IO::Handle;
use JSON::PP qw(decode_json encode_json);
use List::Util qw(min);
use POSIX ();
use Time::HiRes qw(sleep);
use Kvd::Access;
use Kvd::Etcd;
use Kvd::Histories::Check;
use Kvd::Http;
use Kvd::Redis;
use Kvd::Test;

use constant {
	TAG => '{h}',
	PATIENCE_S => 180,
	LISTS => 4,         # that transactions use at one time
	LISTS_LAST_S => 2,  # then they use the next ones, so that reads stay short
	LONG_LIST => 3000,  # searching it takes so long that a short TTL may end meanwhile
	TIMED_KEYS => 6,
	FIELD_TTL_MS => 150,
	BLOCK_S => 15,
	LEASE_S => 3,
	OLD_KEYS => 20,
	CACHED_BYTES => 4000,
	LOCAL_SHARE => 0.3, # of the connections
	HTTP_IDLE_S => 2,   # the server closes connections that are idle for longer
	ADMINISTRATOR => Kvd::Access::ADMINISTRATOR,
};

sub now { return Kvd::Test::now() }
sub pick { return $_[ rand @_ ] }
sub old_value { my ($i) = @_; return join '', "old-$i-", map { md5_hex("$i $_") } 1 .. 200 }

sub record
{
	my ($c, $kind, %fields) = @_;
	print { $c->{out} } join(' ', $kind, map {"$_=$fields{$_}"} sort keys %fields) . "\n";
	return;
}

# --- requests ---------------------------------------------------------------------------------------

my $me; # the client of this process; the suite's own process has none

# Runs a request that may block for so many seconds. A connection that ends counts as an answer.
sub timed
{
	my ($what, $blocks_s, $request) = @_;
	my $start = now();
	my @answers = eval { $request->() };
	my ($error, $took) = ($@, now() - $start - $blocks_s);
	record($me, 'answer', client => $me->{name}, to => $what, start => $start, took => $me->{longest} = $took)
		if $me && $took > ($me->{longest} // 0);
	die $error if $error;
	return @answers;
}

sub ask
{
	my ($redis, @requests) = @_;
	my $start = now();
	my @answers = timed($requests[-1][0], 0, sub { $redis->ask(@requests) });
	record($me, 'unknown', client => $me->{name}, to => $requests[$_][0], port => $redis->port, start => $start,
		end => now()) for grep { $me && !$me->{may_doubt} && $answers[$_] =~ /\A-.*outcome unknown/ } 0 .. $#answers;
	return @answers;
}

sub ask_http
{
	my ($http, @request) = @_;
	my ($r) = timed("HTTP-$request[0]", 0, sub { $http->ask(@request) });
	return $r && $r->{whole} ? $r : die "the connection has ended\n";
}

sub any_port { my ($c) = @_; return pick(@{ $c->{ports} }) }
sub redis { my ($c) = @_; return $c->{open}{redis} ||= Kvd::Redis->new($c->{port} // any_port($c)) }
sub elsewhere { my ($c) = @_; return $c->{open}{elsewhere} ||= Kvd::Redis->new(any_port($c)) }

sub checked
{
	my (@answers) = @_;
	die $answers[-1] if $answers[-1] =~ /\A-/;
	return value_of($answers[-1]);
}

sub call { my ($redis, @words) = @_; return checked(ask($redis, \@words)) }
sub multi { my ($redis, @commands) = @_; return checked(ask($redis, ['MULTI'], @commands, ['EXEC'])) }

# What an error says about a write. Only an error of the server can tell that it was not done.
sub outcome_of
{
	my ($error) = @_;
	return $error eq '' ? 'ok' : $error =~ /\A-(?!.*outcome unknown)/ ? 'refused' : 'unknown';
}

# Follows redirections. Returns the code and the decoded body.
sub http
{
	my ($port, $method, $target, %o) = @_;
	for (1 .. 5) {
		my $http = $me && delete $me->{open}{"http$port"};
		$http = Kvd::Http->new($port) if !$http || $http->{closed} || now() > $http->{used} + HTTP_IDLE_S;
		my $r = ask_http($http, $method, $target, %o);
		($me->{open}{"http$port"}, $http->{used}) = ($http, now()) if $me;
		return ($r->{code}, $r->{body}) if $r->{code} != 307;
		($port) = $r->{field}{location} =~ m{\Ahttps?://127\.0\.0\.1:(\d+)/} or die "sent to $r->{field}{location}\n";
	}
	die "too many redirections\n";
}

sub json { my ($value) = @_; return (fields => ['Content-Type: application/json'], body => encode_json($value)) }

sub http_ok
{
	my ($code, $body) = http(@_);
	die "$code $body\n" if $code >= 300;
	return $body eq '' ? {} : decode_json($body);
}

# --- steps ------------------------------------------------------------------------------------------

my $SCRIPT = <<'LUA';
local answers = {}
for i, key in ipairs(KEYS) do
	answers[i] = ARGV[i] == '' and redis.call('lrange', key, 0, -1) or redis.call('rpush', key, ARGV[i])
end
return answers
LUA

sub append_and_read
{
	my ($c) = @_;
	my $first = int((now() - $c->{began}) / LISTS_LAST_S);
	my @ops = map { [ 'list' . ($first + int rand LISTS), rand() < 0.5 ? "$c->{number}." . ++$c->{count} : '' ] }
		0 .. rand 4;
	my @keys = map { TAG . $_->[0] } @ops;
	my ($redis, $start) = (redis($c), now());
	my $answers = eval {
		$c->{lua} && rand() < 0.5 ? call($redis, 'EVAL', $SCRIPT, scalar @keys, @keys, map { $_->[1] } @ops)
			: multi($redis, map { $ops[$_][1] ? [ 'RPUSH', $keys[$_], $ops[$_][1] ] : [ 'LRANGE', $keys[$_], 0, -1 ] }
				0 .. $#ops);
	};
	my $error = $@;
	record($c, 'txn', start => $start, end => now(), outcome => outcome_of($error), ops => join ';', map {
		my ($list, $element) = @{ $ops[$_] };
		$element ? "append:$list:$element" : $answers ? "read:$list:" . join ',', @{ $answers->[$_] } : ();
	} 0 .. $#ops);
	die $error if $error;
	return;
}

sub count_up { my ($c) = @_; return call(redis($c), 'INCR', TAG . 'counter') }

# A number that only rises is written at any node, and read at the client's own node in several ways.
sub read_rising
{
	my ($c) = @_;
	my $key = TAG . 'rising';
	my %ways = (
		incr => sub { call(elsewhere($c), 'INCR', $key) },
		get => sub { call(redis($c), 'GET', $key) },
		gets => sub { checked(ask(redis($c), ([ 'GET', $key ]) x 3)) },
		borrowed => sub { checked(ask(redis($c), [ 'STRLEN', $key ], [ 'GET', TAG . 'large' ], [ 'GET', $key ])) },
		http => sub { http_ok($c->{port}, GET => '/v1/kv/%7Bh%7Drising?forward') },
	);
	for my $way (rand() < 0.5 ? 'incr' : (), pick(qw(get get get gets gets http http borrowed))) {
		my $start = now();
		record($c, 'rising', client => $c->{name}, way => $way, value => $ways{$way}->() // 0, start => $start,
			end => now());
	}
	return;
}

# Two nodes are asked for a key around its deadline.
sub read_expiring
{
	my ($c) = @_;
	my ($key, $ttl) = (TAG . "brief$c->{number}." . ++$c->{count}, 1 + int rand FIELD_TTL_MS);
	call(elsewhere($c), 'SET', $key, 1, 'PX', $ttl);
	sleep $ttl / 1000 * (0.8 + rand 0.3);
	for my $redis ((elsewhere($c), redis($c)) x 2) {
		my $start = now();
		record($c, 'field', name => $key, by => 'EXISTS', there => call($redis, 'EXISTS', $key), start => $start,
			end => now());
	}
	return;
}

sub read_after_event
{
	my ($c, $key, $told) = @_;
	record($c, 'reread', client => $c->{name}, told => $told, read => call(elsewhere($c), 'GET', TAG . $key) // 0);
	return;
}

sub take_events
{
	my ($c, @values) = @_;
	record($c, 'event', client => $c->{name}, value => $_) for @values;
	read_after_event($c, 'counter', $values[-1]) if @values;
	return;
}

# Each request resumes the watch, mostly at the client's own node.
sub watch_by_http
{
	my ($c) = @_;
	my $port = rand() < 0.8 ? $c->{port} : any_port($c);
	my ($code, $body) = http($port, GET => "/v1/watch?key=%7Bh%7Dcounter&wait=1s&from=$c->{cursor}");
	# A node that was repaired has less history than the others, so the client asks all before it gives up.
	$c->{refused_by}{$port} = 1 if $code == 410;
	record($c, 'lost_watch', client => $c->{name}, code => $code, cursor => $c->{cursor})
		if $code == 400 || keys %{ $c->{refused_by} || {} } == @{ $c->{ports} };
	die "$code $body\n" if $code != 200;
	my @lines = map { decode_json($_) } split /\n/, $body;
	pop @lines while @lines && !defined $lines[-1]{next};
	die "no cursor in $body\n" if !@lines;
	@$c{qw(cursor refused_by)} = ($lines[-1]{next}, undef);
	take_events($c, map { $_->{value} } map { @{ $_->{events} || [] } } @lines);
	return;
}

sub watch_by_etcd
{
	my ($c) = @_;
	my $watch = $c->{open}{watch}
		||= Kvd::Etcd->new(any_port($c))->watch(key => TAG . 'counter', start_revision => $c->{cursor});
	die "no watch\n" if !$watch->{created}{created} || $watch->{created}{canceled};
	my $message = $watch->next;
	die "the watch has ended\n" if defined $message->{code} || $message->{canceled};
	my @entries = map { $_->{kv} } @{ $message->{events} || [] };
	$c->{cursor} = $entries[-1]{mod_revision} + 1 if @entries;
	take_events($c, map { $_->{value} } @entries);
	return;
}

sub publish
{
	my ($c) = @_;
	my $n = ++$c->{count};
	return multi(redis($c), [ 'SET', TAG . "message$n", $n ], [ 'PUBLISH', 'news', $n ]);
}

sub subscribe
{
	my ($c) = @_;
	$c->{open}{subscribed} ||= call(redis($c), qw(SUBSCRIBE news));
	my $n = checked(redis($c)->answer)->[2];
	return read_after_event($c, "message$n", $n);
}

# The TTL follows the time that the requests take, so that it often ends inside the transaction.
sub expire_inside
{
	my ($c) = @_;
	my $key = TAG . 'expiring' . ++$c->{count};
	$c->{ttl} //= 20;
	multi(redis($c), [ 'HSET', $key, n => 100 ], [ 'PEXPIRE', $key, 1 + int($c->{ttl} * (1 + rand)) ]);
	my $answers = multi(redis($c), [ 'HGET', $key, 'n' ], ([ 'LPOS', TAG . 'long', 'absent' ]) x 8,
		[ 'HINCRBY', $key, n => 1 ], [ 'PTTL', $key ]);
	record($c, 'expiring', read => $answers->[0] // 'nil', sum => $answers->[-2], ttl => $answers->[-1]);
	$c->{ttl} = min(1000, $c->{ttl} * (defined $answers->[0] ? 0.8 : 1.25));
	return;
}

# Nobody deletes these keys, so each success means that the TTL of the one before has ended.
sub take_expired
{
	my ($c) = @_;
	my @ttls = map { 1000 + int rand 500 } 1 .. TIMED_KEYS;
	my ($redis, $start) = (redis($c), now());
	my @answers = ask($redis, map { [ 'SET', TAG . "timed$_", 1, 'NX', 'PX', $ttls[$_] ] } 0 .. $#ttls);
	record($c, 'taken', key => "timed$_", ttl => $ttls[$_] / 1000, start => $start, end => now())
		for grep { $answers[$_] eq "+OK\r\n" } 0 .. $#ttls;
	return checked(@answers);
}

# Several clients race for each number. Its winner leaves three prizes, for which they race again.
sub race
{
	my ($c) = @_;
	my ($redis, $key) = (redis($c), TAG . 'race');
	my $n = call($redis, 'GET', $key) // return call($redis, 'SET', $key, 1, 'NX');
	my $wins = sub { my ($what, @words) = @_; my $won = call($redis, @words); $won = $won->[0] if ref $won;
		record($c, 'won', what => "$what:$n") if $won; return $won };
	$wins->(claim => 'MSETEX', 2, "$key.claim$n", 1, "$key.also$n", 1, 'NX');
	$wins->(first => 'DELIFEQ', "$key.first$n", 1);
	$wins->(second => 'DELEX', "$key.second$n", 'IFEQ', 1);
	$wins->(third => 'HGETDEL', "$key.third", 'FIELDS', 1, $n);
	return if !$wins->(swap => 'SET', $key, $n + 1, 'IFEQ', $n);
	$n++;
	return multi($redis, [ 'MSETEX', 2, "$key.first$n", 1, "$key.second$n", 1, 'EX', 60 ],
		[ 'HSET', "$key.third", $n, 1 ]);
}

sub look_at_field
{
	my ($c, $redis, $field) = @_;
	my ($key, $ttl) = (TAG . 'fields', 1 + int rand FIELD_TTL_MS);
	my ($command, @options) = @{ pick(['HMGET'], [qw(HPTTL FIELDS 1)], [ 'HPEXPIRE', $ttl, qw(FIELDS 1) ],
		[ qw(HGETEX PX), $ttl, qw(FIELDS 1) ], [ pick(qw(HTTL HEXPIRETIME HPEXPIRETIME HPERSIST)), qw(FIELDS 1) ],
		[ @{ pick([ HEXPIRE => 60 ], [ HEXPIREAT => 2**32 ], [ HPEXPIREAT => 2**42 ]) }, qw(LT FIELDS 1) ]) };
	my $start = now();
	my $there = (call($redis, $command, $key, @options, $field)->[0] // -2) == -2 ? 0 : 1;
	record($c, 'field', name => $field, by => $command, there => $there, start => $start, end => now());
	return $there;
}

# Several clients read and renew the newest field around its deadline. No field is set twice.
sub renew_field
{
	my ($c) = @_;
	my $field = call(redis($c), 'GET', TAG . 'newest');
	return if defined $field && grep { look_at_field($c, $_, $field) } redis($c), elsewhere($c);
	$field = "$c->{number}." . ++$c->{count};
	return multi(redis($c), [ 'HSETEX', TAG . 'fields', 'PX', FIELD_TTL_MS, qw(FIELDS 1), $field, 1 ],
		[ 'SET', TAG . 'newest', $field ]);
}

# The cache is so small that it always evicts, and the other clients must lose nothing by that. Nobody sets a key twice.
# A crash may lose a SET there, but no deletion. Now and then the limit goes, and comes again.
sub use_cache
{
	my ($c) = @_;
	my ($redis, $n) = (redis($c), ++$c->{count});
	my $key = sub { 'cache:' . TAG . $_[0] };
	call($redis, qw(KVD UNLIMIT 0 cache:)) if $n % 100 == 0;
	call($redis, qw(KVD LIMIT 0 cache: CACHE), Kvd::Histories::Check::CACHE_BYTES, 'NOSYNC')
		if $n % 100 == 0 || !grep { +{@$_}->{prefix} eq 'cache:' } @{ call($redis, qw(KVD LIMITS)) };
	call($redis, 'SET', $key->($n), sprintf '%06d%s', $n, 'v' x CACHED_BYTES);
	my $old = $n - int rand 30;
	my $value = call(elsewhere($c), 'GET', $key->($old));
	record($c, 'cached', key => $old, was_deleted => $c->{deleted}{$old} // 0,
		got => defined $value ? 0 + substr $value, 0, 6 : 'nil');
	$c->{deleted}{$n} = 1 if rand() < 0.3 && call($redis, 'DEL', $key->($n));
	return;
}

# This cache is never full. A crash may lose a SET there, but not after WAIT has confirmed it.
sub confirm
{
	my ($c) = @_;
	my ($key, $n) = ("roomy:$c->{number}", ++$c->{count});
	call(redis($c), 'SET', $key, $n);
	sleep rand 0.2;
	return if !call(redis($c), qw(WAIT 1 2000));
	record($c, 'confirmed', key => $key, written => $n, read => call(elsewhere($c), 'GET', $key) // 0);
	return;
}

# A write and a local read share a connection. A weak write may be lost, so a later read tells whether it was.
sub read_own_write
{
	my ($c) = @_;
	my ($key, $n, $way) = ("own$c->{number}", ++$c->{count}, pick(qw(none local quorum call)));
	my $http = $c->{open}{http} ||= Kvd::Http->new($c->{port});
	my $ask = sub {
		my $r = ask_http($http, @_);
		die "$r->{code} $r->{body}\n" if $r->{code} >= 300 && ($r->{code} != 404 || $_[0] ne 'GET');
		return $r->{code} == 404 ? 0 : $r->{body};
	};
	$ask->($way eq 'call' ? (POST => '/v1/call?forward', json([ 'SET', $key, "$n" ]))
		: (PUT => "/v1/kv/$key?forward" . ($way eq 'quorum' ? '' : "&ack=$way"), body => $n));
	my $local = $ask->(GET => "/v1/kv/$key?freshness=local");
	record($c, 'own_write', client => $c->{name}, way => $way, written => $n, read => $local,
		later => $ask->(GET => "/v1/kv/$key?forward"));
	return;
}

# The quota is full most of the time. After a refusal the oldest key is read once more, and makes room.
sub use_quota
{
	my ($c) = @_;
	my ($redis, $key) = (redis($c), 'quota:' . TAG . ++$c->{count});
	my $look = sub { record($c, 'quota', key => $_[0], taken => $_[1], there => call(elsewhere($c), 'EXISTS', $_[0])) };
	$c->{has_quota} ||= call($redis, qw(KVD LIMIT 0 quota: QUOTA), Kvd::Histories::Check::CACHE_BYTES);
	my ($answer) = ask($redis, [ 'SET', $key, 'v' x CACHED_BYTES ]);
	return push @{ $c->{kept} }, $key if $answer =~ /\A\+OK/;
	die $answer if $answer !~ /\A-OOM the quota/;
	$look->($key, 0);
	my $oldest = shift @{ $c->{kept} } // return;
	$look->($oldest, 1);
	return call($redis, 'DEL', $oldest);
}

sub produce
{
	my ($c) = @_;
	my ($redis, $job) = (redis($c), ++$c->{count});
	eval { call($redis, 'RPUSH', TAG . 'jobs', $job) };
	my $error = $@;
	record($c, 'push', job => $job, outcome => outcome_of($error));
	die $error if $error;
	return;
}

sub work
{
	my ($c) = @_;
	my $job = call(redis($c), 'BLMOVE', TAG . 'jobs', TAG . 'done', qw(LEFT RIGHT 0.5));
	record($c, 'pop', job => $job) if defined $job;
	return;
}

# Blocks at the client's own node, and then pushes through any other. Each second wait spans the shards.
sub wait_for_job
{
	my ($c) = @_;
	my $key = TAG . "wait$c->{number}." . ++$c->{count};
	redis($c)->send_bytes(Kvd::Redis::encoded('BLPOP', $key, $c->{count} % 2 ? qw({b}none {c}none) : (), BLOCK_S));
	sleep 0.05;
	call(elsewhere($c), 'RPUSH', $key, 'job');
	my $pushed = now();
	my $answer = eval { (timed('BLPOP', BLOCK_S, sub { redis($c)->answer }))[0] } // "-$@";
	record($c, 'wait', client => $c->{name}, pushed => $pushed, end => now(),
		got => $answer =~ /\A-/ ? 'error' : defined value_of($answer) ? 'job' : 'nil');
	return checked($answer);
}

# The holder increments a number under its token. A lease that an error leaves behind ends by its TTL.
sub hold_lock
{
	my ($c) = @_;
	my ($port, $asked) = (any_port($c), now());
	my $lease = http_ok($port, POST => '/v1/lease?lock=h&ttl=' . LEASE_S . 's')->{id};
	my ($code, $body) = http($port, POST => "/v1/lock/h?lease=$lease&wait=1s", body => $c->{name});
	if ($code == 200) {
		my ($lock, $got) = (decode_json($body), now());
		my %txn = (if => [ { key => $lock->{key}, created => "$lock->{token}" } ],
			then => [ { incr => TAG . 'fenced' } ]);
		my $fenced = eval { http_ok($port, POST => '/v1/txn', json(\%txn)) };
		record($c, 'tenure', got => $got, sure => min(now(), $asked + Kvd::Histories::Check::SURE_SHARE * LEASE_S),
			token => $lock->{token}, number => $fenced ? $fenced->{results}[0]{value} : 0);
	}
	http_ok($port, DELETE => "/v1/lease/$lease?lock=h");
	die "$code $body\n" if $code != 200;
	return;
}

# A local read, so that each node has to use its own tables. A node that is being repaired begins empty.
sub read_old_value
{
	my ($c) = @_;
	my $i = $c->{count}++ % OLD_KEYS;
	my ($code, $body) = http(any_port($c), GET => "/v1/kv/%7Bh%7Dold$i?freshness=local&at_least=$c->{old_version}");
	die "$code $body\n" if $code != 200 && $code != 404;
	record($c, 'old_value', key => $i, stored => md5_hex(old_value($i)), got => md5_hex($body));
	return;
}

# Its short pauses hold the writes of the other clients, which must lose nothing by that.
sub inspect
{
	my ($c) = @_;
	my ($redis, $key) = (redis($c), TAG . 'old' . int rand OLD_KEYS);
	call($redis, qw(CLIENT PAUSE 20 WRITE));
	my %told = map { (lc $_ => call($redis, 'OBJECT', $_, $key) // 'nil') } qw(REFCOUNT IDLETIME FREQ);
	record($c, 'inspected', key => $key, %told, users => join ',', @{ call($redis, qw(ACL USERS)) });
	return;
}

# The guest gets and loses a permission in turn, and then tries it on a connection that was open before the change.
sub change_permission
{
	my ($c) = @_;
	my ($redis, $granted, $key) = (elsewhere($c), ++$c->{count} % 2, TAG . 'guest');
	my $r = $c->{cluster}->kvctl(qw(user grant guest), $granted ? "$key=rw" : "$key=");
	die $r->{err} if $r->{code} != 0;
	my $command = pick(qw(GET INCR));
	my ($answer) = ask($redis, [ $command, $key ]);
	die $answer if $answer =~ /\A-(?!NOPERM)/;
	record($c, 'permission', granted => $granted, command => $command, end => now(),
		allowed => $answer =~ /\A-/ ? 0 : 1);
	return;
}

# `pause` is the mean time between two steps. It cannot be 0, because rand(0) means rand(1).
# `copies` is a number, or 'each' for one at each node. A `plain` client needs a cluster without shards.
# A client `may_doubt` its outcomes after any failover if it writes without a sync, or changes limits.
my @CLIENTS = (
	{ name => 'appender', step => \&append_and_read, copies => 4, pause => 0.03 },
	{ name => 'counter', step => \&count_up, copies => 1, pause => 0.1 },
	{ name => 'riser', step => \&read_rising, copies => 'each', pause => 0.05 },
	{ name => 'outliver', step => \&read_expiring, copies => 'each', pause => 0.2 },
	{ name => 'watcher', step => \&watch_by_http, copies => 'each', pause => 0.5, watches => 1 },
	{ name => 'etcd-watcher', step => \&watch_by_etcd, copies => 1, pause => 0.01, watches => 1, plain => 1 },
	{ name => 'publisher', step => \&publish, copies => 1, pause => 0.1, plain => 1 },
	{ name => 'subscriber', step => \&subscribe, copies => 'each', pause => 0.5, listens => 1, plain => 1 },
	{ name => 'expirer', step => \&expire_inside, copies => 1, pause => 0.05 },
	{ name => 'taker', step => \&take_expired, copies => 1, pause => 0.04 },
	{ name => 'racer', step => \&race, copies => 2, pause => 0.1 },
	{ name => 'renewer', step => \&renew_field, copies => 2, pause => 0.1 },
	{ name => 'cacher', step => \&use_cache, copies => 1, pause => 0.03, user => ADMINISTRATOR, may_doubt => 1 },
	{ name => 'confirmer', step => \&confirm, copies => 'each', pause => 0.05, plain => 1, may_doubt => 1 },
	{ name => 'rereader', step => \&read_own_write, copies => 'each', pause => 0.1, plain => 1 },
	{ name => 'filler', step => \&use_quota, copies => 1, pause => 0.1, user => ADMINISTRATOR, may_doubt => 1 },
	{ name => 'producer', step => \&produce, copies => 1, pause => 0.05 },
	{ name => 'worker', step => \&work, copies => 2, pause => 0.5 },
	{ name => 'waiter', step => \&wait_for_job, copies => 'each', pause => 0.1 },
	{ name => 'holder', step => \&hold_lock, copies => 2, pause => 0.1 },
	{ name => 'reader', step => \&read_old_value, copies => 1, pause => 0.03 },
	{ name => 'inspector', step => \&inspect, copies => 1, pause => 0.5, user => ADMINISTRATOR },
	{ name => 'guest', step => \&change_permission, copies => 1, pause => 0.4, user => 'guest' },
);

# --- processes --------------------------------------------------------------------------------------

# A byte in the file `steps` stands for a completed step; the file `errors` tells why the others failed.
sub run_client
{
	my ($c) = @_;
	my %file = map { open my $out, '>>', "$c->{path}.$_" or die "cannot write $c->{path}.$_: $!\n"; ($_ => $out) }
		qw(history steps errors);
	$_->autoflush(1) for values %file;
	$c->{out} = $file{history};
	$me = $c;
	local $Kvd::Access::USER = $c->{user} // $Kvd::Access::USER;
	until (-e "$c->{path}.end") {
		local $Kvd::Access::LOCAL = rand() < LOCAL_SHARE;
		sleep 0.05 while -e "$c->{path}.rest";
		if (eval { $c->{step}->($c); 1 }) {
			print { $file{steps} } '.';
			sleep rand 2 * $c->{pause};
			delete $c->{open}{elsewhere} if rand() < 0.03;
			next;
		}
		printf { $file{errors} } "%.3f %s\n", now(), $@ =~ s/\s+\z//r;
		delete $c->{open};
		sleep 0.1;
	}
	return;
}

sub fork_client
{
	my ($c) = @_;
	my ($parent, $seed) = ($$, int rand 2**31);
	spew("$c->{path}.$_", '') for qw(history steps errors);
	$c->{pid} = fork // die "cannot fork: $!\n";
	return $c if $c->{pid};
	Kvd::Test::die_with_parent($parent);
	srand $seed;
	POSIX::nice(5); # so many clients must not starve the servers, or other suites
	eval { run_client($c); 1 } or print STDERR "$c->{name}: $@";
	POSIX::_exit($@ && !-e "$c->{path}.end" ? 1 : 0);
}

# Repeats a command that does no harm twice, until a node has done it.
sub insist
{
	my ($self, @words) = @_;
	local $Kvd::Access::USER = ADMINISTRATOR;
	return poll_until(sub { eval { [ call(Kvd::Redis->new(any_port($self)), @words) ] } }, PATIENCE_S,
		sub {"an answer to $words[0]: $@"})->[0];
}

# Stores what the clients only read. Returns its version, and a cursor from before the first increment.
sub prepare
{
	my ($self) = @_;
	$self->insist('RPUSH', TAG . 'long', 1 .. LONG_LIST);
	$self->insist('MSET', TAG . 'rising', 0, TAG . 'large', 'v' x 300_000);
	$self->insist('MSET', map { (TAG . "old$_", old_value($_)) } 0 .. OLD_KEYS - 1);
	my @put = json({ then => [ { put => TAG . 'ready', value => 1 } ] });
	my $version = poll_until(sub { eval { http_ok(any_port($self), POST => '/v1/txn', @put)->{version} } }, PATIENCE_S,
		sub {"a version: $@"});
	return (old_version => $version, cursor => $version);
}

sub start
{
	my ($class, $name, %o) = @_;
	my $self = bless { %o{qw(cluster ports)}, began => now(), lua => scalar has_lua() }, $class;
	$self->insist(qw(KVD LIMIT 0 roomy: CACHE 1000000000 NOSYNC)) if !$o{sharded};
	my %common = (%$self, $self->prepare);
	for my $row (grep { !($_->{plain} && $o{sharded}) && $_->{name} eq ($o{only} // $_->{name}) } @CLIENTS) {
		for my $port ($row->{copies} eq 'each' ? @{ $o{ports} } : (undef) x $row->{copies}) {
			my $number = ++$self->{made};
			push @{ $self->{clients} }, fork_client({ %common, %$row, port => $port, number => $number, count => 0,
				name => "$row->{name}$number", path => test_dir() . "/$name.$row->{name}$number" });
		}
	}
	return $self;
}

sub size_of { my ($c, $file) = @_; return -s "$c->{path}.$file" || 0 }
sub last_error { my ($c) = @_; return slurp("$c->{path}.errors") =~ /(.*)\n\z/ ? "$c->{name} ($1)" : $c->{name} }

sub wait_progress
{
	my ($self) = @_;
	my @slow = map { [ $_, size_of($_, 'steps') ] } @{ $self->{clients} };
	poll_until(sub { !(@slow = grep { size_of($_->[0], 'steps') == $_->[1] } @slow) }, PATIENCE_S,
		sub { 'progress of ' . join ', ', map { last_error($_->[0]) } @slow });
	return;
}

# For so many seconds no other client writes than those of this kind. Watchers and subscribers go on.
sub alone
{
	my ($self, $kind, $seconds) = @_;
	my @flags = map {"$_->{path}.rest"} grep { $_->{name} !~ /\A$kind/ && !$_->{watches} && !$_->{listens} }
		@{ $self->{clients} };
	spew($_, '') for @flags;
	sleep $seconds;
	unlink(@flags) == @flags or die "cannot wake the clients: $!\n";
	return;
}

# Until the waiter at this port has got two answers of any kind: the second wait began after this call.
sub wait_for_waiter
{
	my ($self, $port) = @_;
	my ($c) = grep { $_->{step} == \&wait_for_job && $_->{port} == $port } @{ $self->{clients} };
	my $from = size_of($c, 'history');
	poll_until(sub { slurp("$c->{path}.history", $from) =~ /\n.*\n|got=nil/s }, PATIENCE_S, sub { last_error($c) });
	return;
}

sub end_clients
{
	my (@clients) = @_;
	spew("$_->{path}.end", '') for @clients;
	for my $c (@clients) {
		my $code = Kvd::Test::wait_for($c->{pid}, PATIENCE_S) // die last_error($c) . " does not end\n";
		die "$c->{name} has ended with $code\n" if $code != 0;
	}
	return;
}

sub history_so_far { my ($self) = @_; return read_history(map {"$_->{path}.history"} @{ $self->{clients} }) }
sub end { my ($self) = @_; return end_clients(@{ $self->{clients} }) }

sub last_event { my ($c) = @_; return slurp("$c->{path}.history") =~ /.*^event \S+ value=(\d+)$/ms ? $1 : 0 }

# Ends the clients, and adds the final state to their history. Subscribers end first, while messages still wake them.
sub finish
{
	my ($self) = @_;
	my @all = @{ $self->{clients} };
	my @watchers = grep { $_->{watches} } @all;
	end_clients(grep { $_->{listens} } @all);
	end_clients(grep { !$_->{listens} && !$_->{watches} } @all);
	my $counter = $self->insist('GET', TAG . 'counter');
	for my $c (@watchers) {
		poll_until(sub { last_event($c) >= $counter || slurp("$c->{path}.history") =~ /^lost_watch/m }, PATIENCE_S,
			sub { "event $counter at " . last_error($c) });
		kill 'KILL', $c->{pid};
		waitpid $c->{pid}, 0;
	}
	my $history = $self->history_so_far;
	my %lists = map { $_ => 1 } map { $_->{ops} =~ /:(list\d+):/g } @{ $history->{txn} };
	for my $list (sort keys %lists) {
		my $start = now();
		my $elements = join ',', @{ $self->insist('LRANGE', TAG . $list, 0, -1) };
		push @{ $history->{txn} }, { start => $start, end => now(), outcome => 'ok', final => 1,
			ops => "read:$list:$elements" };
	}
	$self->insist(qw(KVD LIMIT 0 cache: CACHE), Kvd::Histories::Check::CACHE_BYTES);
	my $bytes;
	my $cached = sub { $bytes = CACHED_BYTES * @{ $self->insist('KEYS', 'cache:' . TAG . '*') } };
	eval { poll_until(sub { $cached->() <= Kvd::Histories::Check::CACHE_BYTES }, PATIENCE_S) }; # the rule reports it
	$history->{cache} = [ { bytes => $bytes } ];
	$history->{counter} = [ { value => $counter } ];
	$history->{queue} = [ { jobs => join ',', map { @{ $self->insist('LRANGE', TAG . $_, 0, -1) } } qw(done jobs) } ];
	return $history;
}

1;
