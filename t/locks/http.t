#!/usr/bin/perl
#
# http.t - /v1/lease, ?lease=, /v1/lock and the condition "created", and who may see and do what.
#
# Why so: a script takes any 2xx for "I have the lock", so a wait that ends without it must not have one. Lists walk
# over everybody's keys, and must not show a name or a value to a user who may not read it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP;
use MIME::Base64;
use Kvd::Http;
use Kvd::Locks;
use Kvd::Test;

$ENV{HOME} = test_dir(); # no ~/.kvpass
my $node = Kvd::Test->new('main')->init->start;
our @login;

# The code, and the body as JSON.
sub ask
{
	my ($method, $path, $body) = @_;
	my $r = Kvd::Http->new($node->port)->ask($method, "/v1/$path", body => $body,
		fields => [ 'Content-Type: application/json', @login ]);
	return { code => $r->{code}, body => $r->{body}, $r->{body} =~ /\A\{/ ? %{ decode_json($r->{body}) } : () };
}

sub code { return ask(@_)->{code} }
sub grant { return ask(POST => 'lease?ttl=1h')->{id} }
sub fenced
{
	return code(POST => 'txn', encode_json({
		if => [ { key => $_[0]{key}, created => $_[0]{token} } ], then => [ { incr => 'n' } ] }));
}

my ($one, $two) = (grant(), grant());
like($one, qr/\A[0-9a-f]{16}\z/, 'POST grants a lease');
is(ask(POST => "lease/$one")->{ttl_ms}, 3_600_000, '... and renews it');
is(code(PUT => "kv/a?lease=$one", 'v'), 204, 'PUT puts a key on it');
is(code(POST => 'txn', qq({"then":[{"put":"b","value":"v","lease":"$one"}]})), 200, 'so does a transaction');
is_deeply(ask(GET => "lease/$one")->{keys}, [ { key => 'a' }, { key => 'b' } ], 'GET shows its keys');
is_deeply([ map { $_->{id} } @{ ask(GET => 'lease')->{leases} } ], [ sort $one, $two ], 'the list has all leases');

my $held = ask(POST => "lock/a%20job?lease=$one", 'first');
is($held->{key}, "lock:{a job}/$one-0", 'POST takes a free lock');
is(fenced($held), 200, 'a transaction checks its token');
is(code(POST => "lock/a%20job?lease=$two"), 412, 'another lease does not get it');
is(ask(GET => 'lock/a%20job')->{waiting}, 0, '... and does not wait');
is(code(POST => "lock/a%20job?lease=$two&wait=10ms", 'second'), 412, 'a wait that ends is no success');
is(code(PUT => "lock/a%20job?lease=$one", 'v' x 200), 200, 'PUT gives the holder a new value');
is_deeply([ map { @$_{qw(lease value)} } @{ ask(GET => 'lock/a%20job')->{line} } ], [ $one, 'v' x 200, $two, 'second' ],
	'GET shows the line');
is_deeply([ map { ($_->{name}, $_->{line}[0]{token}) } @{ ask(GET => 'lock?prefix=a%20')->{locks} } ],
	[ 'a job', $held->{token} ], 'so does the list');

my $waiter = Kvd::Http->new($node->port);
$waiter->send_request(POST => "/v1/lock/a%20job?lease=$two&number=1&wait=30s");
await_line($node->client, 'a job', 3);
is(code(DELETE => "lock/a%20job?lease=$two"), 204, 'DELETE leaves the line');
is(code(DELETE => "lease/$one"), 204, 'DELETE revokes the lease of the holder');
cmp_ok(decode_json($waiter->answer->{body})->{token}, '>', $held->{token},
	'the waiter gets the lock, with a higher token');
is(fenced($held), 412, 'the old token is refused');
is(code(GET => 'kv/b'), 404, 'the keys of the lease are gone');
my $leased_put = sub { [ POST => 'txn', encode_json({ then => [ { put => 'b', value => 'v', @_ } ] }) ] };
my @gone = ((map { [ $_ => "lease/$one" ] } qw(GET POST DELETE)), [ PUT => "kv/a?lease=$one", 'v' ],
	[ POST => "lock/x?lease=$one" ], $leased_put->(lease => $one));
is(code(@$_), 410, "410 for $_->[0] $_->[1]") for @gone;
is(code(GET => 'lock/free'), 404, 'a free lock is not found');

my @bad_posts = ('lease', 'lease?ttl=15', 'lease?ttl=10ms', "lease/$two?ttl=1s", 'lock/x', "lock?lease=$two",
	"lock/a%7D?lease=$two", "lock/x?lease=$two&wait=31s", "lock/x?lease=$two&ack=none");
my @bad = ((map { [ POST => $_ ] } @bad_posts), [ DELETE => 'lease' ], [ GET => 'lease/xyz' ], [ GET => 'lease/0' ],
	[ PUT => "kv/a?lease=$two&ttl=1s", 'v' ], $leased_put->(lease => $two, ttl_ms => 5),
	[ POST => 'txn', qq({"then":[{"del":"b","lease":"$two"}]}) ],
		[ POST => 'txn', '{"if":[{"key":"k","created":5}]}' ]);
is(code(@$_), 400, "400 for @$_") for @bad;

sub admin { return run_command(kvd_bin('kvctl'), '-D', $node->dir, @_) }

sub login
{
	my ($user, @grants) = @_;
	chomp(my $password = admin('user', 'add', $user, @grants)->{out});
	return 'Authorization: Basic ' . encode_base64("$user:$password", '');
}

code(POST => "lock/SECRET?lease=$two", 'SECRET');
code(PUT => "kv/SECRET?lease=$two", 'v');
my ($app, $blind) = (login('app', 'lock:{app-=rw'), login('blind', 'lock:=w'));
{
	local @login = ($app);
	my $own = grant();
	is(code(POST => "lock/app-1?lease=$own"), 200, 'a user takes a lock of its prefix');
	is(code(@$_), 403, "... but may not $_->[0] $_->[1]")
		for [ POST => "lock/SECRET?lease=$own" ], [ GET => 'lock/SECRET' ],
		[ DELETE => "lock/SECRET?lease=$two" ], [ POST => "lease/$two" ], [ DELETE => "lease/$two" ];
	is_deeply([ map { $_->{name} } @{ ask(GET => 'lock')->{locks} } ], ['app-1'], 'the list has only its locks');
	is_deeply([ map { @$_{qw(id user)} } @{ ask(GET => 'lease')->{leases} } ], [ $own, 'app' ],
		'... and only its leases');
	is_deeply(ask(GET => "lease/$two")->{keys}, [], 'it sees no hidden key on another lease');
	{
		local @login = login('other', 'other=w');
		is_deeply([ @{ ask(GET => "lease/$own") }{qw(id user)} ], [ $own, undef ],
			'another user does not learn whose it is');
	}

	$waiter = Kvd::Http->new($node->port);
	$waiter->send_request(POST => "/v1/lock/app-1?lease=$own&number=1&wait=30s", fields => \@login);
	await_line($node->client, 'app-1', 2);
	admin('user', 'revoke', 'app', 'lock:{app-');
	is($waiter->answer->{code}, 403, 'a wait ends when the permission is revoked');

	@login = ($blind);
	is(code(POST => 'lock/SECRET?wait=1s&lease=' . grant()), 403, 'a lock needs the permission to read, too');
}
is(ask(GET => 'lock/SECRET')->{waiting}, 0, '... and the refused request has left no key');

done_testing();
