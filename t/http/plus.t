#!/usr/bin/perl
#
# plus.t - a + in a query is a space, whatever keys exist.
#
# Why so: libraries write a space as +. Each place that takes a key or a bound is tried beside the key with a plus.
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

$client->put($_, $_) for 'a', 'c+d:1', 'my key:1', 'my key:2', 'my+key:1', 'z';

is(ask(GET => '/v1/kv?key=my+key:1')->{body}, 'my key:1', 'a plus is a space');
is(ask(GET => '/v1/kv?key=c+d:1')->{code}, 404, '... also if only the key with a plus exists');
is(keys_of('prefix=my+key'), '200|my key:1|my key:2', '... in prefix');
is(keys_of('start=my+key:2&end=n'), '200|my key:2|my+key:1', '... in start');
is(keys_of('start=m&end=my+key:2'), '200|my key:1', '... in end');
like(ask(GET => '/v1/history?key=my+key:1')->{body}, qr/"value":"my key:1"/, '... in history');
is(keys_of('prefix=my%20key:1') . keys_of('prefix=my%2Bkey'), '200|my key:1200|my+key:1', '%20 and %2B are clear');
is(ask(GET => '/v1/kv/my+key:1')->{body}, 'my+key:1', 'in a path, a plus is a plus');

is(ask(PUT => '/v1/kv?key=new+key')->{code} . $client->get('new key')->{status}, '204OK', 'a write');
is(ask(PUT => '/v1/kv?key=new+key&db=1')->{code} . ask(GET => '/v1/kv?key=new%20key&db=1')->{code}, '204200',
	'... in another database');

$client->put("p$_>>>>>>", 'v') for 1, 2;
my ($next) = ask(GET => '/v1/scan?prefix=p&limit=1')->{body} =~ /"next":"(.*\+.*)"/ or die "the cursor has no plus\n";
is(keys_of("cursor=$next"), '200|p2>>>>>>', 'a cursor has no spaces, and needs no escape');

sub user
{
	my ($name, @grants) = @_;
	my $password = $node->kvctl(qw(user add), $name, @grants)->{out} =~ s/\n//r;
	return 'Authorization: Basic ' . encode_base64("$name:$password", '');
}
my ($plus, $reader) = (user('plus', 'my+=rw'), user('reader', 'my=r'));
is(ask(GET => '/v1/kv?key=my+key:1', $plus)->{code}, 403, 'permissions apply to the key with the space');
is(keys_of('', $plus), '403', 'a range that a user may read in part is refused');
is(keys_of('readable', $plus), '200|my+key:1', '... unless it asks for that part');
($next) = ask(GET => '/v1/scan?readable&limit=2', $reader)->{body} =~ /"next":"(.*)"/;
is(keys_of("cursor=$next", $reader), '200|my+key:1', '... also on the next page');

is(ask(DELETE => '/v1/scan?prefix=my+key')->{code} . keys_of('prefix=my'), '204200|my+key:1',
	'the meant range is deleted');

my $shards = Kvd::Shards->new(2)->start;
my $owner = $shards->owner('{t}');
$owner->client->put($_, 'v') for '{t}a b', '{t}a+b';
$http = Kvd::Http->new($owner->port);
is(keys_of('prefix={t}a+'), '200|{t}a b', 'hashed keys');

done_testing;
