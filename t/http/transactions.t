#!/usr/bin/perl
#
# transactions.t - POST /v1/txn: conditions, what happens if they hold, and what else.
#
# Why so: programs that can only speak HTTP build locks and counters on this. So versions must be those that other doors
# tell, a condition that fails must leave nothing behind, and of many who do the same at once each must count.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Socket::INET;
use POSIX ();
use Kvd::Test;
use Kvd::Http;

my $node = Kvd::Test->new('main')->init(max_value_size => '100kB')->start;

sub dial
{
	my $s = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $node->port, Timeout => 20)
		or die "cannot connect: $@\n";
	$s->autoflush(1);
	return $s;
}
my $s = dial();

# Send a transaction, perhaps in one chunk; "CODE BODY".
sub txn
{
	my ($body, $type, $chunked) = @_;
	$type ||= 'application/json';
	my $framed = $chunked ? sprintf "Transfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n", length $body, $body
		: 'Content-Length: ' . length($body) . "\r\n\r\n$body";
	print $s "POST /v1/txn HTTP/1.1\r\nHost: localhost\r\nContent-Type: $type\r\n$framed";
	my ($code, $answer) = @{ Kvd::Http->on($s)->answer or die "no answer\n" }{qw(code body)};
	$answer =~ s/\n\z//;
	return "$code $answer";
}

say_why('each step sees those before it; versions are those of the other doors');
my $done = txn('{"if":[{"key":"a","absent":true}],"then":[{"put":"a","value":"1"},{"put":"b","value":"2"},{"get":"a"},'
	. '{"get":"none"},{"incr":"n","by":-5},{"incr":"n"},{"del":"none"}],"else":[{"get":"a"}]}');
my ($version) = $done =~ /"version":"(\d+)"/;
my ($second, $third) = ($version + 1, $version + 2);
is($done, qq(200 {"done":true,"version":"$version","results":[{"key":"a","version":"$version"},)
	. qq({"key":"b","version":"$second"},{"key":"a","value":"1","version":"$version"},{"key":"none","absent":true},)
	. qq({"key":"n","value":"-5","version":"$third"},{"key":"n","value":"-4","version":"$third"},{"key":"none"}]}),
	'the conditions hold');
my $client = $node->client;
is_deeply([ map { $client->get($_)->{version} } qw(a b n) ], [ $version, $second, $third ],
	'the binary protocol tells the same versions');
is(txn('{"if":[{"key":"a","absent":true}],"then":[{"put":"a","value":"x"}],'
	. '"else":[{"get":"a"},{"put":"c","value":"3"}]}') =~ s/"\d+"/N/gr,
	'412 {"done":false,"version":N,"results":[{"key":"a","value":N,"version":N},{"key":"c","version":N}]}', 'else');
is($client->get('a')->{value}, '1', 'what stands behind then was not done');

say_why('a transaction may be larger than a value, however it is sent');
my $large = 'x' x 100_000;
like(txn(qq({"then":[{"put":"v","value":"$large"},{"put":"w","value":"$large"}]}), undef, $_), qr/\A200 /,
	$_ ? 'in chunks' : 'with its length') for 0, 1;

say_why('every condition');
for ([ qq("version":"$version"), 200 ], [ '"version":"1"', 412 ], [ '"value":"1"', 200 ], [ '"value64":"MQ=="', 200 ],
	[ '"value":""', 412 ], [ '"present":true', 200 ], [ '"absent":true', 412 ]) {
	my ($condition, $code) = @$_;
	like(txn(qq({"if":[{"key":"a",$condition},{"key":"b","present":true}],"then":[{"get":"a"}]})), qr/\A$code /,
		$condition);
}

say_why('any bytes, JSON that is no string, and deadlines');
is(txn('{"then":[{"put":"j","value":{"x": [1.50, true]}},{"get":"j"},{"put":"i","value":7},{"incr":"i"}]}')
	=~ s/"\d{3,}"/N/gr, '200 {"done":true,"version":N,"results":[{"key":"j","version":N},'
	. '{"key":"j","value":"{\"x\":[1.50,true]}","version":N},{"key":"i","version":N},'
	. '{"key":"i","value":"8","version":N}]}', 'is stored as it is written');
is(txn('{"then":[{"put64":"/wA=","value64":"AP8="},{"get64":"/wA="}]}') =~ s/"\d+"/N/gr,
	'200 {"done":true,"version":N,"results":[{"key64":"/wA=","version":N},'
	. '{"key64":"/wA=","value64":"AP8=","version":N}]}', 'bytes that are no text');
is($client->get("\xff\0")->{value}, "\0\xff", 'are stored as they are');
my ($deadline) = txn('{"then":[{"put":"t","value":"1","ttl_ms":600000},'
	. '{"put":"t","value":"2","keep_ttl":true},{"get":"t"}]}') =~ /"value":"2","expires_ms":(\d+)/;
cmp_ok(abs($deadline - 1000 * time - 600_000), '<', 300_000, 'a TTL becomes a deadline');

say_why('what cannot be done is not done at all');
for (
	[ '{"then":[{"put":"a","value":"9"},{"incr":"text"}]}', '409', 'a number that is none' ],
	[ '{"then":[{"put":"a","value":"9"},{"put":"b"}]}', '400', 'a put without a value' ],
	[ '{"then":[{"put":"a","value":"9"},{"del":"b","value":"1"}]}', '400', 'a value that means nothing' ],
	[ '{"then":[{"put":"a","value":"9"},{"get":"b","put":"b"}]}', '400', 'two things to do' ],
	[ '{"then":[{"put":"a","value":"9"}],"then":[]}', '400', 'the same member twice' ],
	[ '{"then":[{"put":"a","value":"9"}]} x', '400', 'more behind the end' ],
	[ '{"then":[{"put":"a","value":"9"},{"frob":"b"}]}', '400', 'a member that nobody knows' ],
	[ '{"then":[{"put":"a","value":"9"},{"put":"","value":"1"}]}', '400', 'an empty key' ],
	[ '{"if":[{"key":"a"}],"then":[{"put":"a","value":"9"}]}', '400', 'no condition' ],
	[ qq({"if":[{"key":"a","version":$version}],"then":[{"put":"a","value":"9"}]}), '400', 'a version without quotes' ],
	[ '{"then":[{"put":"a","value":"9","ttl_ms":0}]}', '400', 'no TTL' ],
	[ '{"then":[{"put":"a","value":null}]}', '400', 'null' ],
	[ '{"then":[{"put":"a","value":"9"', '400', 'half of it' ],
	[ '[]', '400', 'no object' ],
) {
	my ($body, $code, $what) = @$_;
	$client->put('text', 'abc');
	like(txn($body), qr/\A$code \{"error":"\w+","message":".+"\}\z/, $what);
}
like(txn('{"then":[{"put":"a","value":"9"}]}', 'text/plain'), qr/\A400 .*application\/json/,
	'what any web page may send without asking');
is($client->get('a')->{value}, '1', 'nothing was changed');
is(txn('{}'), '200 {"done":true,"results":[]}', 'nothing to do');

say_why('each of many increments at once counts, and so does a compare-and-swap');
use constant { CLIENTS => 6, STEPS => 40 };
my @pids;
for (1 .. CLIENTS) {
	my $pid = fork;
	die $! if !defined $pid;
	if ($pid == 0) {
		Kvd::Test::die_with_parent(getppid);
		$s = dial();
		my $swaps = 0;
		# A client may lose each of its swaps by chance. It tries on then, and wins when the others have ended.
		for (my $step = 1; $step <= STEPS || (!$swaps && $step <= 2 * CLIENTS * STEPS); $step++) {
			my $add = '{"if":[{"key":"gate","absent":true}],"then":[{"incr":"sum"},{"incr":"sum2","by":2}]}';
			POSIX::_exit(1) if $step <= STEPS && txn($add) !~ /\A200/;
			my ($old, $v) = txn('{"then":[{"get":"swap"}]}') =~ /"value":"(\d+)","version":"(\d+)"/;
			my ($if, $new) = defined $v ? (qq("version":"$v"), $old + 1) : ('"absent":true', 1);
			$swaps++ if txn(qq({"if":[{"key":"swap",$if}],)
				. qq("then":[{"put":"swap","value":"$new"},{"incr":"swaps"}]})) =~ /\A200/;
		}
		POSIX::_exit($swaps > 0 ? 0 : 2);
	}
	push @pids, $pid;
}
is_deeply([ map { waitpid $_, 0; $? } @pids ], [ (0) x CLIENTS ], 'all were served');
is($client->get('sum')->{value}, CLIENTS * STEPS, 'each increment counts');
is($client->get('sum2')->{value}, 2 * CLIENTS * STEPS, 'together with the other');
is($client->get('swap')->{value}, $client->get('swaps')->{value}, 'each swap that was done counts');

is($node->stop, 0, 'stop');
done_testing;
