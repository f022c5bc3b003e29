package Kvd::Crossing::Binary;

# The binary protocol in the crossing test. Protocols.pm describes the methods.
#
# The commands are those of PROTO_COMMAND_LIST in proto.h. Each needs a row in %COMMANDS.

use strict;
use warnings;
use File::Basename qw(dirname);
use Kvd::Client;
use Kvd::Locks;
use Kvd::Proto qw(:all);
use Kvd::Redis ();
use Kvd::Test;
use Kvd::Watch;
use Kvd::Crossing::Data;
use Kvd::Crossing::Draw;
use Kvd::Crossing::Identities;

use constant { HEADER => 16, ANSWER => 128, MORE => 1, CHECKED_BYTES => 65536 };

my %KINDS = (LOGIN_NEEDED => 'login', LOGIN_FAILED => 'login', DENIED => 'denied', OUTCOME_UNKNOWN => 'unknown',
	(map { ($_ => 'ok') } qw(OK NOT_FOUND CONDITION_FAILED)), (map { ($_ => 'elsewhere') } qw(NOT_LEADER WRONG_SHARD)),
	(map { ($_ => 'later') } qw(BUSY TIMEOUT STARTING)));

# The field "more" of an answer that has reached the server's limit of keys or time.
my %PAUSED = (SCAN => qr/\A.{12}\x02/s, COUNT => qr/\A.{16}\x01/s, DELETE_RANGE => qr/\A.{16}\x01/s);

my %BEFORE_LOGIN = map { ($_ => 1) } qw(HELLO PING SHARDS AUTH);

# An operation of this kind, as arguments of op().
sub draw_op
{
	my ($kind) = @_;
	my %op = (kind => $kind, key => draw_key());
	$op{value} = $kind eq 'put' ? draw_value() : pick(1, -5, 1 << 62) if $kind =~ /put|incr/;
	$op{ttl} = 1000 * draw_seconds() if $kind =~ /put|incr|touch/ && chance(25);
	$op{lease} = pick(LEASE, LEASE, LEASE + 1) if $kind eq 'put' && !$op{ttl} && chance(15);
	$op{if} = pick(qw(absent present value version created)) if $kind eq 'check' || chance(25);
	$op{expect} = $op{if} =~ /version|created/ ? 1 : pick('one', '20') if $op{if};
	return \%op;
}

sub one_write
{
	my $op = draw_op($_[0]);
	return (payload => write_prefix() . op(%$op), keys => [ $op->{key} ], writes => 1, text => describe($op));
}

sub describe { return join '; ', map { my $op = $_; join ' ', map {"$_=$op->{$_}"} sort keys %$op } @_ }

sub batch
{
	my (@ops) = @_;
	return (payload => batch_payload([ map { op(%$_) } @ops ]), keys => [ map { $_->{key} } @ops ], writes => 1,
		text => describe(@ops));
}

sub mget { return (payload => mget_payload([@_]), keys => [@_], text => "@_") }
sub get { return (payload => get_payload($_[0]), keys => [@_], text => $_[0]) }

# An administrator's earlier step may have copied a hidden value to a key of others. So only hidden keys show values.
sub history
{
	my ($key) = @_;
	return (payload => read_prefix() . pack('x12V', index($key, HIDDEN) == 0 ? 0 : 1) . $key, keys => [$key],
		text => $key);
}

sub range
{
	my ($payload_of, %options) = @_;
	my $prefix = draw_prefix();
	return (payload => $payload_of->(start => $prefix, end => prefix_end($prefix), %options), text => "'$prefix'*",
		range => 1, not_with_shards => $prefix eq '');
}

# A batch that expects a range to be empty.
sub checked_batch
{
	my ($op, $prefix) = (draw_op('put'), draw_prefix());
	my $check = check_range(start => $prefix, end => prefix_end($prefix));
	return (payload => batch_payload([ op(%$op), $check ], checks => 1), keys => [ $op->{key} ], writes => 1,
		text => describe($op) . "; if '$prefix'* is empty", range => 1, not_with_shards => 1);
}

# The initial keys come at once, from whichever node and shard is asked. So they are checked, but not compared.
sub watch
{
	my %what = chance(30) ? (key => draw_key()) : (prefix => draw_prefix());
	my $allowed = chance(40);
	return (of_node(Kvd::Watch::payload(%what, initial => 1, follows => 1, allowed => $allowed)),
		keys => [ $allowed ? () : $what{key} // () ], text => join ' ', %what, $allowed ? 'allowed' : ());
}

# Ids and times differ between servers, and so do the leases that earlier steps have left.
sub draw_lease
{
	my @request = @{ pick([ 'grant', ttl => 1000 ], [ 'renew', id => LEASE ], [ 'revoke', id => LEASE + 1 ],
		[ 'show', id => LEASE ], ['list']) };
	push @request, key => draw_key() if chance(50);
	return (payload => lease_payload(@request), text => "@request", compare => 'access');
}

# No request leaves a key, because the contents of a step have none but those of TAG.
sub draw_lock
{
	my $action = pick(qw(acquire try join proclaim release holder list));
	my @request = ($action, name => LOCK_NAME, $action =~ /holder|list/ ? () : (lease => LEASE + 1));
	return (payload => lock_payload(@request), text => "@request",
		$action eq 'list' ? (compare => 'access') : (keys => [ 'lock:{' . LOCK_NAME . '}/' ]));
}

# The words of a command for CALL and /v1/call, and its traits. The steps of the Redis protocol draw all other commands.
sub draw_call
{
	my $key = draw_key('list');
	my @words = @{ pick([ 'LRANGE', $key, 0, -1 ], [ 'TYPE', $key ], [ 'RPUSH', $key, 'called' ],
		[ 'BLPOP', $key, 0 ]) };
	return (\@words, keys => [$key], writes => scalar $words[0] =~ /PUSH|POP/);
}

sub call
{
	my ($words, @traits) = draw_call();
	return (@traits, payload => "\0" x 8 . Kvd::Redis::encoded(@$words), text => "@$words");
}

use constant TYPE_STREAM => 5;

# The items of a stream have the times of its consumers, so only their number is compared.
sub elements_shown
{
	my ($head, $type, $items) = unpack 'x24 a20 C x3 a*', $_[0];
	return unpack 'H*', $head . chr($type) . ($type == TYPE_STREAM ? '' : $items);
}

sub elements
{
	my $key = draw_key(pick(qw(list zset stream)));
	return (payload => read_prefix() . pack('x24VV', pick(0, 2), 0) . $key, keys => [$key], text => $key);
}

# What a node says to another one in AUTH: its step, and in step 3 the client for whom it speaks.
sub node_auth_payload
{
	my $step = pick(0, 1, 2, 3, 3, 3);
	my $user = pick(map { $_->{user} // () } grep { $_->{may} && $_->{may}{admin} } @Kvd::Crossing::Identities::ALL);
	return pack('CCx2', $step, 4) . ('', "\0" x 72, "\0" x 32, "\0" x 18 . $user)[$step];
}

sub action { my ($action, @texts) = @_; return pack 'Cx3V(v/a*)*', $action, 0, @texts }
sub of_node { return (payload => $_[0], compare => 'access', needs => $_[1], any_node => 1) }
sub look_or_change { return chance(50) ? of_node($_[0], 'monitor') : of_node($_[1], 'admin') }
sub entries { return join ', ', map { $_ ? ($_->{key} // '') . "=$_->{value}" . ($_->{ttl} ? ' ttl' : '') : '-' } @_ }

# draw gives the request. shows gives what is compared of a good answer: versions differ between servers.
# Requests that need "admin" would do no harm if a server carried them out.
my %COMMANDS = (
	HELLO => { draw => sub { of_node(hello_payload()) } },
	PING => { draw => sub { (payload => draw_value()) }, shows => sub { $_[0] } },
	PUT => { draw => sub { one_write('put') } },
	GET => { draw => sub { get(draw_key()) },
		shows => sub { my %e; @e{qw(ttl value)} = unpack 'x8Q<a*', $_[0]; entries(\%e) } },
	MGET => { draw => sub { mget(map { draw_key() } 0 .. below(3)) },
		shows => sub { entries(@{ parse_mget($_[0])->{entries} }) } },
	DELETE => { draw => sub { one_write('delete') } },
	DELETE_RANGE => { draw => sub { (range(\&delete_range_payload), writes => 1) },
		shows => sub { unpack 'x8Q<', $_[0] } },
	SCAN => { draw => sub { range(\&scan_payload, reverse => chance(30), limit => pick(0, 0, 2)) },
		shows => sub { entries(@{ parse_scan($_[0])->{entries} }) } },
	COUNT => { draw => sub { range(\&count_payload) }, shows => sub { unpack 'x8Q<', $_[0] } },
	BATCH => { draw => sub {
		chance(20) ? checked_batch() : batch(map { draw_op(pick(qw(put put delete incr check touch))) } 0 .. below(4));
	} },
	WATCH => { draw => \&watch },
	INCR => { draw => sub { one_write('incr') }, shows => sub { unpack 'x8q<', $_[0] } },
	STATS => { draw => sub { of_node('node.', 'monitor') } },
	CONFIG => { draw => sub { look_or_change("\0\0\0\0port", "\2\0\0\0log_level") } },
	CHECKPOINT => { draw => sub { of_node(pack('VV', 0, 0), 'admin') } },
	SESSION => { draw => sub { (payload => pack('Cx3VQ<', 0, 0, 1000)) } },
	LEASE => { draw => \&draw_lease },
	LOCK => { draw => \&draw_lock },
	CLUSTER => { draw => sub { look_or_change(action(0, '', ''), action(2, 'none', '')) } },
	LOG_READ => { draw => sub { of_node("\0" x 48, 'backup') } },
	SNAPSHOT_OPEN => { draw => sub { of_node("\0" x 24, 'backup') } },
	SNAPSHOT_READ => { draw => sub { of_node("\0" x 24, 'backup') } },
	HISTORY => { draw => sub { history(draw_key()) } },
	COMPACT => { draw => sub { of_node(pack('x8Q<', 1 << 62), 'admin') } },
	ESTIMATE => { draw => sub { range(\&count_payload) } },
	SHARDS => { draw => sub { of_node('') } },
	AUTH => { draw => sub { of_node(node_auth_payload()) } },
	SHARD_STEP => { draw => sub { of_node(action(1) . "\0" x 44, 'admin') } },
	SHARD_READ => { draw => sub { of_node("\0" x 50, 'backup') } },
	SHARD_MAP => { draw => sub { look_or_change(action(0, '', '', ''), action(6, '', '', '')) } },
	USER => { draw => sub { of_node(pick(action(0, ''), action(2, 'intruder'), action(4, 'none')), 'admin') } },
	CALL => { draw => \&call, shows => sub { $_[0] } },
	ELEMENTS => { draw => \&elements, shows => \&elements_shown },
	HOLD => { draw => sub { of_node("\0" x 48, 'backup') } },
	ETCD => { draw => sub { of_node('') } },
);

sub new
{
	my ($class) = @_;
	my $header = slurp(dirname(__FILE__) . '/../../../src/include/common/proto.h');
	my ($list) = $header =~ /PROTO_COMMAND_LIST\(X\)(.*?)\n\n/s;
	my %numbers = $list =~ /X\((\w+), (\d+),/g or die "proto.h has no list of commands\n";
	$COMMANDS{$_} or die "the crossing test cannot draw the command $_: add a row to %COMMANDS in " . __FILE__ . "\n"
		for keys %numbers;
	return bless { name => 'binary', family => 'binary', numbers => \%numbers }, $class;
}

sub names { return sort keys %{ $_[0]{numbers} } }
sub everyday { return qw(GET GET PUT DELETE MGET INCR) }
sub keyed { return qw(GET PUT DELETE MGET INCR BATCH) }

sub request
{
	my ($self, $name, %request) = @_;
	return { keys => [], %request, name => $name, before_login => $BEFORE_LOGIN{$name},
		text => "$name " . ($request{text} // $request{payload}) };
}

sub draw { my ($self, $name) = @_; return $self->request($name, $COMMANDS{$name}{draw}->()) }
sub transaction { my ($self, $first, @rest) = @_; return ($self->draw('BATCH'), $first, $self->draw('BATCH'), @rest) }
sub greeting { return }
sub probes { my ($self) = @_; return map { $self->request(GET => get($_)) } HIDDEN . 1, OWN . 1 }
sub last_request { return $_[0]->request(PING => payload => 'last') }

sub wide
{
	my ($self, $value, @keys) = @_;
	return map { my @op = @$_; [ $self->request(BATCH => batch(map { +{ @op, key => $_ } } @keys)) ] }
		[ kind => 'put', value => $value ], [ kind => 'delete' ];
}

sub large
{
	my ($self, $key, $times) = @_;
	return ([ ($self->request(GET => get($key))) x $times ], [ $self->request(MGET => mget(($key) x $times)) ]);
}

sub bytes
{
	my ($self, $request, undef, $number) = @_;
	return frame(id => $number, type => $self->{numbers}{ $request->{name} }, payload => $request->{payload});
}

sub log_in
{
	my ($self, $socket, $login) = @_;
	my $client = bless { socket => $socket, in => '', next_id => 1, timeout => 60 }, 'Kvd::Client';
	my $answer = $client->call($CMD{HELLO}, hello_payload());
	die "HELLO: $answer->{text}\n" if $answer->{code} != 0;
	$client->log_in(@$login{qw(user password)}) if $login;
	return;
}

sub take
{
	my ($self, $in, $request, $number) = @_;
	my ($at, $header) = (0);
	while (1) { # WATCH may answer with several frames
		return undef if length $$in < $at + HEADER;
		$header = header(substr $$in, $at, HEADER);
		return undef if length $$in < $at + HEADER + $header->{length};
		last if $header->{flags} != MORE || ($request->{name} // '') ne 'WATCH';
		$at += HEADER + $header->{length};
	}
	my $earlier = substr $$in, 0, $at, '';
	my $payload = substr substr($$in, 0, HEADER + $header->{length}, ''), HEADER;
	my $status = $CODE_NAME{ $header->{status} } // $header->{status};
	die "answer $number has a wrong CRC\n" if length $payload < CHECKED_BYTES && !frame_ok($header, $payload);
	die "answer $number has the id $header->{id} and the type $header->{type}: $status\n"
		if $header->{id} != $number || $header->{type} != ANSWER + ($self->{numbers}{ $request->{name} // '' } // 0);
	my $shows = $status eq 'OK' && $COMMANDS{ $request->{name} }{shows};
	my $paused = $status eq 'OK' && $PAUSED{ $request->{name} } && $payload =~ $PAUSED{ $request->{name} };
	my $kind = $status eq 'OK' && $request->{name} eq 'CALL'
		? Kvd::Crossing::Redis::answer_of($request, $payload)->{kind} : $KINDS{$status} // 'error';
	return { kind => $kind, raw => "$status $earlier$payload", partial => !!$paused,
		text => $shows ? "$status " . $shows->($payload) : $status };
}

1;
