#!/usr/bin/perl
#
# http.t - GET /v1/watch delivers each change as JSON lines or as Server-Sent Events, and a browser resumes by itself.
#
# Why so: these clients have no library that knows kvd. They trust that a cursor never lies inside a change, and a
# browser gives up for good at the first answer that is not 200. Only a real one shows that it does not.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP;
use MIME::Base64;
use Kvd::Idle;
use Kvd::Test;
use Kvd::Browser;
use Kvd::Cluster;
use Kvd::Http;

$ENV{KVD_TEST_NO_PERIODIC_LOOK} = 1;
my $node = Kvd::Test->new('main')->init(port => keep_port(), client_timeout => '10min', max_connections => 12)->start;
my $sse = 'Accept: text/event-stream';

sub ask
{
	my ($on, $method, $target, $body, @fields) = @_;
	return Kvd::Http->new($on->port)->ask($method, $target, body => $body, fields => \@fields);
}
# Returns the version.
sub put { my ($on, $target, $value) = @_; return ask($on, PUT => "/v1/kv/$target", $value)->{field}{etag} =~ tr/"//dr }
sub ctl
{
	my ($on, @words) = @_;
	my $r = $on->kvctl(@words);
	die "kvctl @words: $r->{err}" if $r->{code} != 0;
	return $r->{out} =~ s/\n\z//r;
}
sub stream
{
	my ($on, $query, @fields) = @_;
	$query .= '&progress=10min' if $query !~ /progress/;
	my $http = Kvd::Http->new($on->port)->send_request(GET => "/v1/watch?$query", fields => \@fields);
	return { http => $http, head => $http->head, text => '', end => (grep { $_ eq $sse } @fields) ? "\n\n" : "\n" };
}
# The next message as text; undef after the last chunk.
sub message
{
	my ($s) = @_;
	while (index($s->{text}, $s->{end}) < 0) {
		my $chunk = $s->{http}->chunk;
		return undef if $chunk eq '';
		$s->{text} .= $chunk;
	}
	return substr $s->{text}, 0, index($s->{text}, $s->{end}) + length $s->{end}, '';
}
# A new node may not keep history yet.
sub first_stream
{
	my @arguments = @_;
	return poll_until(sub { my $s = stream(@arguments); $s->{head}{code} == 200 && $s }, 60, 'a stream');
}
sub line { return decode_json(message($_[0])) }
sub change { my ($s) = @_; while (1) { my $l = line($s); return $l if $l->{error} || @{ $l->{events} } } }
sub brief { return join ', ', map { join ' ', grep {defined} @$_{qw(type key start end value)} } @{ $_[0]{events} } }
sub page { return map { decode_json($_) } split /\n/, ask($_[0], GET => "/v1/watch?$_[1]")->{body} }

# 1. A stream of lines.
my $old = put($node, 'u:1', 'Ada');
my $s = first_stream($node, 'prefix=u:&prev');
is("@{ $s->{head}{field} }{qw(content-type x-accel-buffering)}", 'application/x-ndjson no', 'a stream begins');
my $first = line($s);
is_deeply([ sort keys %$first ], [qw(events next)], '... with a cursor');
put($node, 'other', 'x');
my $version = put($node, 'u:1', "\xff");
my $change = change($s);
is_deeply($change->{events}, [ { type => 'put', key => 'u:1', value64 => '/w==', version => $version,
	prev => { value => 'Ada', version => $old } } ], 'a put, with what it replaced');
ok($change->{revision} eq $version && $change->{next} > $version && $change->{time_ms} > 0, '... and its change');
ask($node, POST => '/v1/txn', '{"then":[{"put":"u:2","value":"Bob"},{"del":"u:1"},{"del":"other"}]}',
	'Content-Type: application/json');
is(join(', ', sort split /, /, brief(change($s))), 'delete u:1, put u:2 Bob', 'a transaction is one change');
ask($node, DELETE => '/v1/scan?start=a&end=u:5');
is(brief(change($s)), 'range u: u:5', 'a range deletion is cut to the watched keys');
put($node, 'u:3?ttl=50ms', 'Eve');
my $deadline = change($s)->{events}[0]{expires_ms};
is("@{ change($s)->{events}[0] }{qw(type key expires_ms)}", "expire u:3 $deadline", 'expiry while nobody writes');
$s = stream($node, 'key=quiet&progress=20ms');
$version = put($node, 'other', 'x');
ok(poll_until(sub { line($s)->{next} > $version }, 60, 'progress'), 'a quiet watch reports progress');
undef $s;
ok(poll_until(sub { $node->client->stats->{'wait.waiters'} == 0 }, 60, 'the end'), 'clients that leave are forgotten');

# 2. Pages.
my ($put) = page($node, "key=u:2&from=$first->{next}&keys&wait=10min");
is(brief($put), 'put u:2', 'one page from a cursor, without values');
my ($deletion) = page($node, "prefix=u:&from=$put->{next}&expand&wait=10min");
is(brief($deletion), 'delete u:2', '... expanded');
my @lines = page($node, "key=u:2&from=$deletion->{next}&wait=20ms");
ok(@lines == 1 && !@{ $lines[0]{events} } && $lines[0]{next}, 'when the time is over there is only a cursor');
my $request = "GET /v1/watch?key=other&initial&wait=10min HTTP/1.0\r\n\r\n";
like(Kvd::Http->new($node->port)->send_bytes($request)->answer->{body},
	qr/\A\{.*"value":"x".*"initial":true,"next":"\d+"\}\n\z/, 'HTTP/1.0');
is(ask($node, HEAD => '/v1/watch')->{code}, 200, 'HEAD');
put($node, 'a%20b', 'x');
is(brief((page($node, "$_&initial&wait=10min"))[0]), 'put a b x', "in $_, a plus is a space") for qw(key=a+b prefix=a+);
is(ask($node, GET => "/v1/watch?$_")->{code}, 400, "$_ is refused")
	for qw(key= key=a&prefix=a start=b&end=a from=x from=999999999999 wait=5 at_least=1);

my @large = map { +{ put => "big:$_", value => 'v' x 100_000 } } 1 .. 9;
my $cursor = (page($node, 'key=none&wait=0s'))[0]{next};
ask($node, POST => '/v1/txn', encode_json({ then => \@large }), 'Content-Type: application/json');
for my $query ("from=$cursor", 'initial') {
	@lines = page($node, "prefix=big:&$query&wait=10min");
	ok(@lines > 1 && 9 == map({ @{ $_->{events} } } @lines), "$query: a large change takes several lines");
	is_deeply([ grep { $lines[$_]{next} } 0 .. $#lines ], [$#lines], '... and only the last one has a cursor');
}
is(join(' ', map { $_->{initial} ? 'initial' : 'no' } page($node, 'prefix=none&initial&wait=10min')), 'initial',
	'the initial change of an empty range');

# 3. Server-Sent Events.
$s = stream($node, 'key=other&initial', $sse);
is($s->{head}{field}{'content-type'}, 'text/event-stream', 'Server-Sent Events');
my ($id) = poll_until(sub { my $text = message($s); $text =~ /initial/ && $text }, 60, 'the initial change')
	=~ /\Adata: \{.*"initial":true,"next":"(\d+)"\}\nid: \1\n\n\z/;
ok($id, '... have the cursor as their id');
put($node, 'other', 'y');
unlike(message(stream($node, 'key=other&initial&from=1', $sse, "Last-Event-ID: $id")), qr/initial|"x"/,
	'Last-Event-ID takes the place of from and initial');
my @all;
for (1 .. 100) {
	push @all, stream($node, 'key=k', $sse);
	last if $all[-1]{head}{field}{'content-length'};
}
like($all[-1]{http}->body($all[-1]{head})->{body}, qr/\Aretry: \d+\nevent: failure\ndata: .*TOO_MANY_CONNECTIONS/,
	'when all connections are in use, a browser is told to try again');
is($all[-1]{head}{code}, 200, '... with code 200');
@all = ();
undef $s;
wait_idle($node, only => 'backends');

SKIP: {
	skip Kvd::Browser::missing(), 2 if Kvd::Browser::missing();
	my $page = Kvd::Browser->new;
	$page->visit('http://127.0.0.1:' . $node->port . '/livez');
	put($node, 'b:1', 1);
	$page->run(<<'END');
window.got = []; window.failures = [];
window.source = new EventSource('/v1/watch?prefix=b:&initial');
source.onmessage = (m) => got.push(...JSON.parse(m.data).events.map((e) => e.value));
source.addEventListener('failure', (m) => failures.push(JSON.parse(m.data).error));
END
	$page->wait_for('got.length == 1', 'the initial change');
	$node->restart;
	put($node, 'b:2', 2);
	$page->wait_for('got.length >= 2', 'a change after a restart');
	$node->kill9('walwriter');
	$node->wait_restart(1);
	put($node, "b:$_", $_) for 3, 4;
	$page->wait_for('got.length >= 4', 'changes after a crash');
	is($page->run('got.join()'), '1,2,3,4', "a browser's EventSource resumes, and gets each change once");
	is($page->run('failures[0]'), 'SHUTTING_DOWN', '... and is told why a stream ends');
	$page->quit;
}

# 4. Failures, before the first line and after it.
ctl($node, qw(user add boss --admin));
my $login = 'Authorization: Basic ' . encode_base64('app:' . ctl($node, qw(user add app b:=r u:=r)), '');
is(stream($node, 'start=a', $login)->{head}{code}, 403, 'keys that the user may not read');
@all = map { stream($node, $_, $login) } 'prefix=u:', 'readable';
ctl($node, qw(user revoke app u:));
put($node, $_, 'new') for qw(u:1 other b:1);
is(change($all[0])->{error}, 'DENIED', 'a revoked permission ends a stream');
is(message($all[0]), undef, '... with its last chunk');
is(change($all[1])->{error}, 'DENIED', '... and one of all readable keys');
ctl($node, qw(history --compact), put($node, 'other', 'z'));
is(stream($node, "from=$first->{next}", @$_)->{head}{code}, 410, 'a cursor that is too old') for [], [$sse];

# 5. Followers.
my $cluster = Kvd::Cluster->new(nodes => 3, steady => 1, election => 1500);
my $leader = $cluster->start->wait_leader;
my ($follower, $other) = $cluster->followers;
$s = first_stream($follower, 'key=k');
put($leader, 'k', 1);
is(brief($change = change($s)), 'put k 1', 'a follower delivers changes');
$cluster->isolate($follower);
put($leader, 'k', 2);
is(change($s)->{error}, 'NOT_LEADER', '... and says when it is cut off');
is(brief(change(stream($other, "key=k&from=$change->{next}"))), 'put k 2', 'another node takes its cursor');
$_->stop('immediate') for $cluster->nodes;

# 6. Shards: b gets the keys from "m" on.
my ($source, $target) = map { Kvd::Test->new($_)->init(port => keep_port())->start } qw(a b);
put($source, 'a', 'so that keys are ordered');
ctl($source, qw(shard add b), '127.0.0.1:' . $target->port);
$s = first_stream($source, 'prefix=x');
put($source, 'x1', 'before');
ctl($source, qw(shard move b m), '');
poll_until(sub { ask($target, PUT => '/v1/kv/x2', 'after')->{code} == 204 }, 60, 'the move');
@lines = ();
push @lines, line($s) until @lines && $lines[-1]{error};
is(join('', map { brief($_) } @lines[ 0 .. $#lines - 1 ]) . ", $lines[-1]{error}", 'put x1 before, WRONG_SHARD',
	'a move ends a stream');
my $rest = "prefix=x&from=$lines[-2]{next}&wait=10min";
is(ask($source, GET => "/v1/watch?$rest")->{field}{location}, 'http://127.0.0.1:' . $target->port . "/v1/watch?$rest",
	'... and its client is redirected');
is(brief((page($target, $rest))[0]), 'put x2 after', '... to the next change');
is(ask($source, GET => '/v1/watch?start=a')->{code}, 409, 'a range on both shards');

done_testing;
