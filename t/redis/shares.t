#!/usr/bin/perl
#
# shares.t - no user can take all of a table that the users share (rule P7).
#
# Why so: the usual cause is an accident, such as a program that never unsubscribes, or that puts its values into the
# text of a script. The other users must not notice.
#
use strict;
use warnings;
use Digest::SHA qw(sha1_hex);
use List::Util qw(max);
use MIME::Base64;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Http;
use Kvd::Test;
use Kvd::Redis;

my $node = Kvd::Test->new('main')->init(script_store_size => '1MB')->start;
my %password = map { $_ => $node->kvctl(qw(user add), $_, '=rw', '--script')->{out} =~ /(\S+)/ } qw(greedy modest);

sub client
{
	my ($user) = @_;
	my $c = Kvd::Redis->new($node->port);
	$c->call('AUTH', $user, $password{$user}) eq 'OK' or die "$user cannot log in\n";
	return $c;
}

# Subscribe to groups of n names until that is refused. Returns how many it has got.
sub subscribe_all
{
	my ($c, $n, $name) = @_;
	for my $group (0 .. 99) {
		$c->send_bytes(Kvd::Redis::encoded('SUBSCRIBE', map { $name . ($group * $n + $_) } 1 .. $n));
		return $group * $n if ($c->pending)[0] =~ /\A-ERR/;
	}
	die "subscriptions have no limit\n";
}

for my $case ([ 'bytes', 1, 'c' x 65_000, 32 ], [ 'number', 4096, 'c', 65_536 ]) {
	my ($what, $n, $name, $most) = @$case;
	my ($greedy, $modest) = map { client($_) } qw(greedy modest);
	is(subscribe_all($greedy, $n, $name), $most, "subscriptions of a user are limited by their $what");
	like(client('greedy')->call('SUBSCRIBE', "$name!"), qr/\AERR .* a user half/, '... also on another connection');
	is_deeply($modest->call('SUBSCRIBE', "$name!"), [ 'subscribe', "$name!", 1 ], '... and another user subscribes');
	$_->call('RESET') for $greedy, $modest;
}
{
	($password{poor}) = $node->kvctl(qw(user add poor))->{out} =~ /(\S+)/;
	my $poor = client('poor');
	like($poor->call('PSUBSCRIBE', '[+' . 'A' x 99 . ']s*'), qr/\ANOPERM/, 'a long pattern needs a permission');
	is($poor->call('PSUBSCRIBE', '[+1]s*')->[2], 1, '... but not a short one of Sentinel');
	$poor->call('PSUBSCRIBE', "[+$_]s*") for 2 .. 64;
	like($poor->call('PSUBSCRIBE', '[+65]s*'), qr/\ANOPERM/, '... unless the connection has 64 of them');
}
like($node->log, qr/a subscription of the user "greedy" was refused/, 'the log names the user');

{
	my ($greedy, $modest) = map { client($_) } qw(greedy modest);
	$modest->call('MSET', map { ("key$_", 1) } 10_001 .. 27_000);
	my ($cursor, $first) = @{ $modest->call(qw(SCAN 0 COUNT 6000)) };
	my ($same, $at) = (client('modest'), 0);
	do { $at = $same->call('SCAN', $at, qw(COUNT 1))->[0] } while $at;
	$greedy->ask(([qw(SCAN 0 COUNT 1)]) x 1000) for 1 .. 17;
	is($modest->call('SCAN', $cursor, qw(COUNT 6000))->[1][0], 'key' . (10_001 + @$first), # a slow page ends early
		'a SCAN goes on after 34,000 other pages');

	$greedy->call(qw(CLIENT SETNAME theirs));
	$same->call(qw(CLIENT SETNAME ours));
	is_deeply([ $modest->call(qw(CLIENT LIST)) =~ / name=(\w+)/g ], ['ours'], 'CLIENT LIST shows a user its own');
}

sub stored { return join ' ', $node->kvctl('stats')->{out} =~ /^script\.stored(?:_bytes)?\s+(\d+)/mg }
sub script { return sprintf "return %d --%s", $_[0], 'x' x (20_000 - 10 - length $_[0]) }

SKIP: {
	skip 'kvd was built without Lua', 1 if !has_lua();
	my ($greedy, $modest) = map { client($_) } qw(greedy modest);
	is_deeply([ map { $greedy->call('EVAL', script($_), 0) } 1 .. 100 ], [ 1 .. 100 ], 'scripts of 2 MB all run');
	my ($count, $bytes) = split ' ', stored();
	ok($count >= 50 && $count <= 56 && $bytes == $count * length script(1), '... but little more than 1 MB is stored')
		or diag stored();
	my @loaded = map { $greedy->call(qw(SCRIPT LOAD), script($_)) } 101 .. 110;
	like($loaded[0], qr/\A[0-9a-f]{40}\z/, 'SCRIPT LOAD has a reserve');
	like($loaded[-1], qr/\AERR .* script_store_size/, '... and is then refused');
	is($greedy->call(qw(SCRIPT LOAD), script(1)), sha1_hex(script(1)), '... except for a text that is there');
	is($modest->call('EVALSHA', $modest->call(qw(SCRIPT LOAD), script(111)), 0), 111, 'another user loads a script');
	$greedy->call(qw(SCRIPT FLUSH));
	is(stored(), '0 0', 'SCRIPT FLUSH');
	is($greedy->call(qw(SCRIPT LOAD), script(110)), sha1_hex(script(110)), '... makes room');

	my ($from, $began) = ($node->log_size, Kvd::Test::now());
	$greedy->call('EVAL', 'for i = 1, 20000 do redis.log(redis.LOG_WARNING, "\194\1552J") end', 0);
	my @lines = $node->log($from) =~ /a script says: (.*)/g;
	my $seconds = 2 + int(Kvd::Test::now() - $began); # it may begin and end within a second
	my %lines_of; # a long script leaves its pool backend, and runs again in another process
	$lines_of{$_}++ for $node->log($from) =~ /\[(\d+)\].*a script says/g;
	cmp_ok(max(values %lines_of), '<=', 100 * $seconds, 'redis.log() writes 100 lines a second in each process');
	is($lines[0], '\xc2\x9b2J', '... and no control character');
	like($node->log($from), qr/the rest is left out/, '... and the log tells of the rest');
	my @others = map {"user$_"} 1 .. 7;    # with them, the last user gets the interpreter of the first
	$password{$_} = ($node->kvctl(qw(user add), $_, '--script')->{out} =~ /(\S+)/)[0] for @others;
	my $as = sub { my ($user, @texts) = @_; [ AUTH => $user, $password{$user} ], map { [ EVAL => $_, 0 ] } @texts };
	for my $between ([], \@others) {    # One connection stays in one process, and most turns stay in one second.
		$from = $node->log_size;
		$greedy->ask($as->(greedy => ('redis.log(3, "noise")') x 101), (map { $as->($_, 'return 1') } @$between),
			$as->(modest => 'redis.log(3, "alarm")')) for 1 .. 10;
		cmp_ok(scalar(() = $node->log($from) =~ /a script says: alarm/g), '>=', 10,
			'... but silences no other user, of ' . (2 + @$between));
	}

	my @digests = map { value_of($_) } $modest->ask(map { [ qw(SCRIPT LOAD), "return $_" ] } 1 .. 500);
	is_deeply([ map { value_of($_) } $modest->ask(map { [ 'EVALSHA', $_, 0 ] } @digests) ], [ 1 .. 500 ],
		'a connection goes through many scripts');
}

{
	my ($tracker, $receiver) = map { client('modest') } 1 .. 2;
	$tracker->call(qw(CLIENT TRACKING ON BCAST PREFIX t: REDIRECT), $receiver->call(qw(CLIENT ID)));
	$receiver->call(qw(SUBSCRIBE __redis__:invalidate));
	client('greedy')->call(qw(MSET t:a 1 t:b 2 t:c 3));
	is(($receiver->lines(1))[0], 'message __redis__:invalidate t:a t:b t:c',
		'a redirected invalidation is one message');
}

{
	my ($greedy, $modest) = map { client($_) } qw(greedy modest);
	my $unlock = 'if redis.call("get",KEYS[1]) ==  ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end';
	$node->kvctl(qw(user revoke), $_, '--script')->{code} == 0 or die "cannot change $_\n" for keys %password;
	my @digests = map { $modest->call(qw(SCRIPT LOAD), $unlock . ' ' x $_) } 1 .. 20;
	for my $indent (1 .. 64) {
		$greedy->ask(map { [ qw(SCRIPT LOAD), ' ' x $indent . $unlock . ' ' x $_ ] } 1 .. 160);
	}
	is_deeply([ map { $modest->call('EVALSHA', $_, qw(1 lock token)) } @digests ], [ (0) x 20 ],
		'digests of built-in scripts stay while another user loads 10,000');
}

{
	my %http = map { $_ => Kvd::Http->new($node->port) } keys %password;
	my $delete = sub {
		my $login = encode_base64("$_[0]:$password{ $_[0] }", '');
		return $http{ $_[0] }->ask(DELETE => "/v1/scan?prefix=$_[1]", fields => ["Authorization: Basic $login"]);
	};
	my $done = 0;
	$done++ while $done < 1100 && $delete->(greedy => "job$done:")->{code} < 300;
	my ($most) = $node->kvctl('stats')->{out} =~ /^ranges\.kept_max\s+(\d+)/m;
	is($done, int($most / 2), 'a user has half of the range deletions');
	like($delete->(greedy => 'job:')->{body}, qr/$done range deletions of this user/, '... and is told so');
	cmp_ok($delete->(modest => 'tmp:')->{code}, '<', 300, '... and another user deletes a range');
}

is($node->stop, 0, 'stop');
done_testing;
