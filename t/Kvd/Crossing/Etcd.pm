package Kvd::Crossing::Etcd;

# etcd's API in the crossing test. Protocols.pm describes the methods.
#
# The commands are the methods of etcd/service.c; each needs a row in %METHODS. They go through the JSON gateway,
# because the rules need answers in the order of their requests, and gRPC has none.

use strict;
use warnings;
use parent 'Kvd::Crossing::Http';
use File::Basename qw(dirname);
use JSON::PP;
use MIME::Base64;
use Kvd::Etcd;
use Kvd::Http;
use Kvd::Test;
use Kvd::Crossing::Data;
use Kvd::Crossing::Draw;
use Kvd::Crossing::Identities;
use Kvd::Crossing::Site;

my $JSON = JSON::PP->new->canonical->ascii;
my @KINDS = ([ qr/user name is empty|invalid auth token|authentication failed/, 'login' ],
	[ qr/permission denied/, 'denied' ],
	[ qr/request timed out/, 'unknown' ], [ qr/etcdserver: no leader|too many requests/, 'later' ],
		[ qr/"error"/, 'error' ]);

sub some_keys { return chance(60) ? (key => draw_key()) : prefix(pick(OWN, OWN, HIDDEN, TAG)) }
sub flags { return map { chance(25) ? ($_ => \1) : () } @_ }

sub range
{
	return { some_keys(), flags(qw(keys_only count_only)), limit => pick(0, 0, 2),
		sort_order => pick(qw(NONE DESCEND)) };
}

sub put
{
	return { key => draw_key(), value => draw_value(), flags('prev_kv'),
		chance(15) ? (lease => pick(LEASE, LEASE + 1)) : () };
}

sub deletion { return { some_keys(), flags('prev_kv') } }

sub txn
{
	my $compare = sub { +{ some_keys(), @{ pick([ target => 'CREATE' ], [ target => 'VERSION', result => 'GREATER' ],
		[ target => 'VALUE', value => 'one' ]) } } };
	my $op = sub { pick(sub { +{ request_range => range() } }, sub { +{ request_put => put() } },
		sub { +{ request_delete_range => deletion() } })->() };
	return { compare => [ map { $compare->() } 1 .. below(3) ], success => [ map { $op->() } 0 .. below(3) ],
		failure => [ map { $op->() } 1 .. below(2) ] };
}

sub keys_in
{
	my ($data) = @_;
	return map { keys_in($_) } @$data if ref $data eq 'ARRAY';
	return ref $data eq 'HASH' ? ($data->{key} // (), map { keys_in($data->{$_}) } sort keys %$data) : ();
}

# A contender's lease never exists, so nothing waits.
sub contender
{
	my $name = draw_key();
	return (messages => [ { name => $name, lease => LEASE + 1 } ], keys => ["$name/"]);
}

sub describes { my ($message, @traits) = @_; return sub { (messages => [$message], compare => 'access', @traits) } }
sub changes { my ($draw) = @_; return sub { (messages => [ $draw->() ], writes => 1) } }

my %METHODS = (
	'kv/range' => sub { (messages => [ range() ]) },
	'kv/put' => changes(\&put),
	'kv/deleterange' => changes(\&deletion),
	'kv/txn' => changes(\&txn),
	'kv/compaction' => describes({ revision => 1 }, needs => 'admin'),
	'watch' => sub { (messages => [ { create_request => { some_keys() } }, { progress_request => {} },
		{ cancel_request => {} } ],
		compare => 'access') },
	'lease/grant' => describes({ TTL => 2 }),
	'lease/revoke' => describes({ ID => LEASE + 1 }),
	'lease/keepalive' => describes({ ID => LEASE }),
	'lease/timetolive' => describes({ ID => LEASE, keys => \1 }),
	(map { ($_ => describes({})) } qw(lease/leases maintenance/status maintenance/alarm auth/status)),
	(map { ($_ => \&contender) } qw(lock/lock election/campaign election/leader)),
	'lock/unlock' => changes(sub { +{ key => draw_key() } }),
	(map { ($_ => changes(sub { +{ leader => { key => draw_key(),
		rev => 1 } } })) } qw(election/proclaim election/resign)),
	'election/observe' => describes({ name => HIDDEN }, needs => 'admin'), # it never ends for a client that may
	'cluster/member/list' => describes({}, before_login => 1),
	(map { ($_ => describes({}, needs => 'admin')) } qw(maintenance/defragment maintenance/transfer-leadership)),
	(map { ($_ => describes({}, needs => 'admin')) } qw(auth/user/list auth/role/list maintenance/snapshot)),
	'auth/authenticate' => describes({ name => Kvd::Crossing::Identities::GUEST,
		password => Kvd::Crossing::Site::first_password(Kvd::Crossing::Identities::GUEST) }, before_login => 1),
);

sub new
{
	my ($class) = @_;
	my $table = slurp(dirname(__FILE__) . '/../../../src/backend/etcd/service.c');
	my %kind = reverse $table =~ /\{ (METHOD|REFUSED)\([^,]+,\s*"\w+",\s*"([^"]+)"/g;
	my @paths = sort grep { $kind{$_} eq 'METHOD' } keys %kind or die "service.c has no table of methods\n";
	$METHODS{$_} or die "the crossing test cannot draw the method $_: add a row to %METHODS in " . __FILE__ . "\n"
		for @paths;
	return bless { name => "etcd's gateway", family => 'etcd', paths => \@paths, logs_in_each_time => 1 }, $class;
}

sub everyday { return qw(kv/range kv/put) }
sub keyed { return qw(kv/range kv/put kv/deleterange kv/txn) }

sub call
{
	my ($self, $path, %traits) = @_;
	my $messages = delete $traits{messages};
	return $self->request($path, method => 'POST', target => "/v3/$path", not_with_shards => 1,
		keys => [ keys_in($messages) ],
		%traits, body => join '', map { Kvd::Etcd::request_text($_) } @$messages);
}

sub draw { my ($self, $path) = @_; return $self->call($path, $METHODS{$path}->()) }
sub transaction { my ($self, $first, @rest) = @_; return ($self->draw('kv/txn'), $first, $self->draw('kv/txn'), @rest) }
sub get { return $_[0]->call('kv/range', messages => [ { key => $_[1] } ]) }

# These steps are drawn for shards, too, which refuse this API.
sub wide { return }
sub large { return }

sub log_in
{
	my ($self, $socket, $login) = @_;
	return if !$login;
	my $r = Kvd::Http->on($socket)->ask(POST => '/v3/auth/authenticate',
		body => $JSON->encode({ name => $login->{user}, password => $login->{password} }));
	$login->{token} = $JSON->decode($r->{body})->{token} // die "$login->{user} cannot log in: $r->{body}\n";
	return;
}

sub bytes
{
	my ($self, $request, $login) = @_;
	return $self->SUPER::bytes({ %$request, fields => [ $login && !$request->{anonymous}
		? "Authorization: $login->{token}" : () ] });
}

# The rules look for hidden bytes in "raw", so it gets them without base64.
sub take
{
	my ($self, $in, $request) = @_;
	my $answer = $self->SUPER::take($in, $request) or return undef;
	return $answer if $request->{tells_health};
	my ($kind) = map { $_->[1] } grep { $answer->{raw} =~ $_->[0] } @KINDS;
	$answer->{kind} = $kind // 'ok';
	$answer->{raw} .= join ' ', map { decode_base64($_) } $answer->{raw} =~ /"([A-Za-z0-9+\/]+=*)"[,\]}]/g;
	$answer->{text} =~ s/"(header|kvd_detail|create_revision|mod_revision)":(?:\{[^}]*\}|"(?:[^"\\]|\\.)*")/$1/g;
	return $answer;
}

1;
