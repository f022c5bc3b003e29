#!/usr/bin/perl
#
# protocol.t - HTTP on the port that is there: who speaks is told by the first bytes, and no request is taken for two.
#
# Why so: programs that watch a server speak HTTP, and nobody wants to open another port for them. The same port is in
# reach of every web page that is open in a browser on this machine, and of proxies that read a request in their own
# way. So what is not exactly a request, or was made by somebody else's page, gets a reason and no service. Alive and
# ready are two questions: a supervisor that mixes them up restarts servers that only wait for a leader.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Socket::INET;
use Kvd::Test;
use Kvd::Proto qw(:all);
use Kvd::Cluster;
use Kvd::Http;

my $node = Kvd::Test->new('main')->init->start;

sub dial
{
	my ($to) = @_;
	my $s = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => ($to || $node)->port, Timeout => 20)
		or die "cannot connect: $@\n";
	$s->autoflush(1);
	return $s;
}

# The next answer on a connection: { code, field => {lower-case name => value}, body }; undef at its end.
sub answer
{
	my ($s, $no_body) = @_;
	return $no_body ? Kvd::Http->on($s)->head : Kvd::Http->on($s)->answer;
}

# One request on a connection of its own.
sub ask
{
	my ($path, %o) = @_;
	my $s = dial($o{node});
	print $s "GET $path HTTP/1.1\r\nHost: localhost\r\n", ($o{fields} || ''), "\r\n";
	return answer($s);
}

# 1. The door.
my $old = $node->client;
is($old->put('k', 'v')->{status}, 'OK', 'the binary protocol is spoken as before');
my $r = ask('/livez');
is("$r->{code} $r->{body}", "200 ok\n", 'HTTP on the same port');
my $slow = dial();
for my $byte (split //, "GET /livez HTTP/1.1\r\nHost: h\r\n\r\n") {
	print $slow $byte;
	select undef, undef, undef, 0.001;
}
is(answer($slow)->{code}, 200, '... also byte by byte');
is(answer($slow), undef, '... and a probe does not keep its process');

# 2. Several requests on one connection; each is one.
my $s = dial();
print $s "GET /v1/1 HTTP/1.1\r\nHost: h\r\n\r\nPOST /v1/2 HTTP/1.1\r\nHost: h\r\nContent-Length: 30\r\n\r\n",
	"GET /livez HTTP/1.1\r\nHost: h\r\n", "HEAD /livez HTTP/1.1\r\nHost: h\r\n\r\n";
is(answer($s)->{code}, 404, 'an unknown path');
is(answer($s)->{code}, 404, '... and the next one');
$r = answer($s, 1);
is("$r->{code} $r->{field}{'content-length'}", '200 3', 'a body is no request: what comes behind its 30 bytes is');
is(readline $s, undef, '... and nothing else is');
$s = dial();
print $s "HEAD /livez HTTP/1.1\r\nHost: h\r\n\r\n";
$r = answer($s, 1);
is("$r->{code} $r->{field}{'content-length'}", '200 3', 'HEAD tells the length');
is(readline $s, undef, '... without a body');
$s = dial();
print $s "POST /livez HTTP/1.1\r\nHost: h\r\n\r\n";
$r = answer($s);
is("$r->{code} $r->{field}{allow}", '405 GET, HEAD', 'another method');

# 3. Refusals: a code, a reason, the end. They reach the client although it has more to say.
my $big = 'x' x 200_000;
for my $case (
	[ 400, qr/LF alone/, "GET / HTTP/1.1\nHost: h\n\n" ],
	[ 400, qr/not both/,
		"PUT / HTTP/1.1\r\nHost: h\r\nContent-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n" ],
	[ 400, qr/needs a Host/, "GET / HTTP/1.1\r\n\r\n" ],
	[ 400, qr/16384 bytes/, "GET /$big HTTP/1.1\r\nHost: h\r\n\r\n" ],
	[ 403, qr/Host is not a name/, "GET /livez HTTP/1.1\r\nHost: evil.example\r\n\r\n" ],
	[ 403, qr/another site/, "GET /livez HTTP/1.1\r\nHost: localhost\r\nOrigin: http://evil.example\r\n\r\n" ],
) {
	my ($code, $why, $bytes) = @$case;
	$s = dial();
	print $s $bytes;
	$r = answer($s);
	is($r->{code}, $code, "refused: $why");
	like($r->{body}, qr/\A\{"error":"BAD_REQUEST","message":"[^"]*$why[^"]*"\}\n\z/, '... with the reason');
	is(answer($s), undef, '... and left') if $code == 400;
}

# 4. All connections are taken: this node is alive, and a supervisor hears so.
$node->append_conf(max_connections => 2, reserved_connections => 1)->restart;
$old = $node->client;
my $second = $node->client;
is(ask('/livez')->{code}, 200, 'a reserved connection serves probes');
is(ask('/x')->{code}, 503, '... and nothing else');
my $admin;
poll_until(sub { $admin = eval { my $c = $node->client(admin => 1); $c->ping('x'); $c } }, 60, 'the reserved one');
is(ask('/livez')->{code}, 200, 'alive');
$r = ask('/readyz');
is("$r->{code} $r->{field}{'retry-after'}", '503 1', 'not ready');
like($r->{body}, qr/"TOO_MANY_CONNECTIONS"/, '... and why');
$second->close;

# 5. Closed, and idle.
is($old->config('set', $_)->{status}, 'OK', $_) for 'client_timeout=100ms', 'http_idle_timeout=100ms';
poll_until(sub {
	$s = dial();
	print $s "GET /x HTTP/1.1\r\nHost: h\r\n\r\n";
	answer($s);
	my $t = time;
	return !defined answer($s) && time - $t < 10;
}, 60, 'an idle connection to be left');
pass('an idle HTTP connection is left');
is($old->ping('x')->{status}, 'OK', '... one of the binary protocol is not');
is($old->config('reset', $_)->{status}, 'OK', "$_ is long again") for qw(client_timeout http_idle_timeout);
is($old->config('set', 'protocols=')->{status}, 'OK', 'protocols= closes HTTP');
poll_until(sub { $r = ask('/livez'); $r->{code} == 403 }, 60, 'HTTP to be closed');
like($r->{body}, qr/HTTP is switched off on this port \(setting protocols\)/, 'who speaks it is told');
is(Kvd::Client->new_patiently(port => $node->port)->ping('x')->{status}, 'OK', '... and the binary protocol goes on');
$_->close for $old, $admin;
is($node->stop, 0, 'stop');

# 6. Alive, ready and leading; a follower sends on who needs the leader.
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, steady => 1, election => 1500)->start;
my $leader = $cluster->wait_leader;
my ($follower, $other) = $cluster->followers;
is(ask('/leader', node => $leader)->{code}, 200, '/leader of the leader');
$r = ask('/leader', node => $follower);
is("$r->{code} $r->{body}", '503 the leader is 127.0.0.1:' . $leader->port . "\n", '... and of a follower');
is(ask('/readyz', node => $_)->{code}, 200, $_->name . ' is ready') for $leader, $follower;
for my $expect ('', "Expect: 100-continue\r\n") {
	$s = dial($follower);
	print $s "PUT /v1/kv/a%20b?ttl=1h HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\n$expect\r\n", $expect ? '' : 'x';
	$r = answer($s);
	is("$r->{code} $r->{field}{location}", '307 http://127.0.0.1:' . $leader->port . '/v1/kv/a%20b?ttl=1h',
		'a follower sends writes to the leader');
}
$r = ask('/v1/kv/a', node => $follower);
is("$r->{code} $r->{field}{location}", '307 http://127.0.0.1:' . $leader->port . '/v1/kv/a', '... and reads');
is(ask('/v1/kv/a?freshness=local', node => $follower)->{code}, 404, '... but not local ones');
$cluster->stop_node($_) for $leader, $other;
# A node that stops may have handed the lead to this one, which is then unready for another reason at first.
poll_until(sub { $r = ask('/readyz', node => $follower); $r->{body} =~ /^\[-\]leader no leader is known$/m },
	60, sub {"a node alone to say that it has no leader: $r->{body}"});
is($r->{code}, 503, 'a node without a leader says so');
like($r->{body}, qr/^\[\+\]space ok$/m, '... and what is well');
is(ask('/readyz?exclude=leader', node => $follower)->{code}, 200, '... which can be left out');
is(ask('/livez', node => $follower)->{code}, 200, '... and is alive');
is(ask('/leader', node => $follower)->{code}, 503, '... and does not lead');
$r = ask('/v1/kv/a', node => $follower);
is("$r->{code} $r->{field}{'retry-after'}", '503 1', '... and knows nobody to send clients to');
$cluster->stop_node($follower);

done_testing;
