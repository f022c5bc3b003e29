#!/usr/bin/perl
#
# console_served.t - the console: one page in the server, for whoever opens its port in a browser.
#
# Why so: the page is where people meet their server first, and it shows keys and values that anybody may have written.
# So nothing but its own script may run in it, which its policy has to say exactly.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Digest::SHA qw(sha256_base64);
use JSON::PP qw(decode_json);
use Kvd::Http;
use Kvd::Test;

my $node = Kvd::Test->new('main')->init(node_name => 'attic', max_connections => 3)->start;
my $client = $node->client;

my $http = Kvd::Http->new($node->port);
sub ask { my ($path, @fields) = @_; return $http->ask(GET => $path, fields => \@fields) }

# 1. Who is no browser gets lines that work as they stand.
my $r = $http->ask(GET => '/', host => 'localhost:' . $node->port, fields => ['Accept: */*']);
like($r->{field}{'content-type'}, qr{^text/plain}, 'curl gets text');
like($r->{body}, qr/node attic/, '... about this node');
my @commands = $r->{body} =~ /^  (curl .*)$/mg;
cmp_ok(scalar @commands, '>', 3, '... with commands');
SKIP: {
	skip 'curl is not installed', scalar @commands if run_command('sh', '-c', 'command -v curl')->{code} != 0;
	is(run_command('sh', '-c', "$_ --fail --silent")->{code}, 0, $_) for map {s/ +#.*//r} @commands;
}

# 2. A browser gets the page; nothing in it runs that is not named by its digest.
my @browser = ('Accept: text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8');
$r = ask('/', @browser);
is("$r->{code} $r->{field}{'content-type'}", '200 text/html; charset=utf-8', 'a browser gets the page');
my %policy = map { split / /, $_, 2 } split /; /, $r->{field}{'content-security-policy'};
is($policy{'default-src'}, "'none'", 'nothing is allowed but');
my %tag = (script => 'type="module"', style => '');
for my $kind (sort keys %tag) {
	my ($part) = $r->{body} =~ m{<$kind ?$tag{$kind}>(.*?)</$kind>}s;
	is($policy{"$kind-src"}, "'sha256-" . sha256_base64($part) . "='", "... its own $kind");
}
is_deeply([ $r->{body} =~ /\b(?:src|href)="((?!#|data:)[^"]*)/g ], [], 'it names no other file');
is(ask('/', @browser, "If-None-Match: $r->{field}{etag}")->{code}, 304, 'it is sent again only when it has changed');

# 3. What it shows.
$node->kvctl('put', $_, 'v') for 'a' .. 'e';
$node->kvctl('del', 'a' .. 'd');
$r = ask('/v1/status');
is($r->{field}{'content-type'}, 'application/json', 'the status is JSON');
my $status = decode_json($r->{body});
is("$status->{node} $status->{role} $status->{leader}", 'attic leader attic', '... of this node');
is($status->{members}[0]{address}, '127.0.0.1:' . $node->port, '... and of the members');
my ($keys) = $node->kvctl('size')->{out} =~ /\A(\d+)/;
is($status->{keys}, $keys, '... and as many keys as kvctl size says: no deleted ones');
my %stats = map { split /\t/ } split /\n/, $node->kvctl('--format', 'raw', 'stats')->{out};
is_deeply([ grep { !exists $stats{$_} } sort keys %{ $status->{figures} } ], [], '... with the figures of kvctl stats');
cmp_ok(scalar keys %{ $status->{figures} }, '>', 50, '... all of them');

my @busy;
poll_until(sub {
	my $c = eval { my $new = $node->client; $new->ping('x'); $new } or return 1;
	push @busy, $c;
	return 0;
}, 60, 'all connections to be taken');
is(Kvd::Http->new($node->port)->ask(GET => $_)->{code}, 200, "$_ is there when all connections are in use")
	for '/', '/v1/status';
@busy = ();

# 4. Settings: what takes effect at once, from no other site, and nothing that opens the server to the world.
sub set
{
	my ($json, @fields) = @_;
	return $http->ask(PUT => '/v1/settings', body => $json, fields => \@fields);
}
$r = set('{"l0_trigger":"7"}');
is("$r->{code} " . decode_json($r->{body})->[0]{value}, '200 7', 'a setting is changed');
is($client->config('list', 'l0_trigger')->{rows}[0][1], 7, '... for everybody');
is(decode_json(set('{"l0_trigger":null}')->{body})->[0]{source}, 'default', '... and back to its default');
is(set($_)->{code}, 400, "refused: $_") for '{"l0_trigger":1}', '{"log_file":"/tmp/x"}', '{"listen_addresses":"*"}',
	'{"protocols":""}', '{"l0_trigger":7,"l0_slowdown":9}', '{"none":1}', '{}', '7', '';
is(set('{"l0_trigger":7}', 'Origin: http://evil.example')->{code}, 403, '... from a page of another site');
my @changed = grep { $_->{source} eq 'kvd.auto.conf' } @{ decode_json(ask('/v1/settings')->{body}) };
is(scalar @changed, 0, 'nothing of it stays');

# 5. A browser would keep a password that it was asked for, and add it to the requests of other sites.
my $wrong = 'Authorization: Basic eDp5';
like(ask('/v1/me', $wrong, $_)->{field}{'www-authenticate'}, qr/\ABearer /, "no prompt for a request with $_")
	for 'Sec-Fetch-Dest: document', 'X-Requested-With: kvd-console';

$node->stop;
done_testing;
