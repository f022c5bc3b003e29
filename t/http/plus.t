#!/usr/bin/perl
#
# plus.t - a + in a query is a plus, unless that silently names other keys than the client's library meant.
#
# Why so: libraries write a space as +, and programs written for kvd write a plus so. Both have to get their own keys or
# a refusal. The refusal tells that a key exists, so users are tried who may not know that.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use MIME::Base64;
use Kvd::Test;
use Kvd::Http;
use Kvd::Shards;

my $node = Kvd::Test->new('main')->init->start;
my $client = $node->client;
my $http = Kvd::Http->new($node->port);

sub ask { my ($method, $target, @fields) = @_; return $http->ask($method, $target, body => '', fields => \@fields) }
sub keys_of
{
	my $r = ask(GET => "/v1/scan?$_[0]", @_[ 1 .. $#_ ]);
	return join '|', $r->{code}, $r->{body} =~ /"key":"(.*?)"/g;
}
sub refused { like(join(' ', @{ ask(@_) }{qw(code body)}), qr/\A400 .*%20.*%2B/, "@_[0, 1] is refused"); return }

$client->put($_, $_) for 'a', 'c+d:1', 'c+d:2', 'my key:1', 'my+key:1', 'z';

# 1. Only one reading names keys.
is(keys_of('prefix=c+d'), '200|c+d:1|c+d:2', 'a plus is a plus');
is(keys_of('start=c+d:2&end=d'), '200|c+d:2', '... in start');
is(keys_of('start=b&end=c+d:2'), '200|c+d:1', '... in end');
is(keys_of('prefix=my+other'), '200', '... beside keys with a space that it would not name');
is(ask(GET => '/v1/kv?key=c+d:1')->{body}, 'c+d:1', '... in key');
is(ask(GET => '/v1/kv/my+key:1')->{body}, 'my+key:1', '... and always in a path');

# 2. A space would name keys.
refused($_, '/v1/kv?key=my+key:1') for qw(GET PUT DELETE);
refused(POST => '/v1/kv?key=my+key:1&incr=1');
for my $range ('prefix=my+key', 'start=my+key&end=n', 'start=m&end=my+key') {
	refused($_, "/v1/scan?$range") for qw(GET DELETE);
}
is(keys_of('prefix=my'), '200|my key:1|my+key:1', 'nothing was deleted');
is(keys_of('prefix=my%20key') . keys_of('prefix=my%2Bkey'), '200|my key:1200|my+key:1', '%20 and %2B are clear');

# 3. Nobody learns of keys that it may not read.
sub user
{
	my ($name, @grants) = @_;
	my $password = $node->kvctl(qw(user add), $name, @grants)->{out} =~ s/\n//r;
	return 'Authorization: Basic ' . encode_base64("$name:$password", '');
}
my ($plus, $writer, $reader) = (user('plus', 'my+=rw'), user('writer', 'my=w'), user('reader', 'my=r'));
is(ask(GET => '/v1/kv?key=my+key:1', $plus)->{body}, 'my+key:1', 'a user who may not read the other key');
is(keys_of('prefix=my+key', $plus), '200|my+key:1', '... nor the other range');
is(ask(PUT => '/v1/kv?key=my+key:1', $writer)->{code}, 204, 'a user who may only write');
refused(GET => '/v1/kv?key=my+key:1', $reader);
is(keys_of('', $plus), '403', 'a range that a user may read in part is refused');
is(keys_of('readable', $plus), '200|my+key:1', '... unless it asks for that part');
my ($next) = ask(GET => '/v1/scan?readable&limit=1', $reader)->{body} =~ /"next":"(.*)"/;
is(keys_of("cursor=$next", $reader), '200|my+key:1', '... also on the next page');

# 4. The setting.
is($http->ask(PUT => '/v1/settings', body => '{"http_query_plus":"space"}')->{code}, 200, 'http_query_plus = space');
is(ask(GET => '/v1/kv?key=my+key:1')->{body}, 'my key:1', 'a plus is a space');
is(ask(GET => '/v1/kv/c+d:1')->{body}, 'c+d:1', '... but not in a path');
$client->put("p$_>>>>>>", 'v') for 1, 2;
($next) = ask(GET => '/v1/scan?prefix=p&limit=1')->{body} =~ /"next":"(.*\+.*)"/ or die "the cursor has no plus\n";
is(keys_of("cursor=$next"), '200|p2>>>>>>', '... nor in a cursor');
is(ask(DELETE => '/v1/scan?prefix=my+key')->{code} . keys_of('prefix=my'), '204200|my+key:1',
	'the meant range is deleted');

# 5. Hashed keys.
my $shards = Kvd::Shards->new(2)->start;
my $owner = $shards->owner('{t}');
$owner->client->put($_, 'v') for '{t}a b', '{t}a+b', '{t}c+d';
$http = Kvd::Http->new($owner->port);
refused(GET => $_) for '/v1/kv?key={t}a+b', '/v1/scan?prefix={t}a+';
is(keys_of('prefix={t}c+'), '200|{t}c+d', 'hashed keys: a plus is a plus');

done_testing;
