#!/usr/bin/perl
#
# history_clients.t - the past through HTTP, kvctl and libkv, and who may read it.
#
# Why so: each client has to carry the moment through all pages of a scan, or later pages show the present. Deleted
# values are data like any other, so today's permissions must guard them.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP;
use Kvd::Test;
use Kvd::Http;

$ENV{HOME} = test_dir(); # no ~/.kvpass
my $node = Kvd::Test->new('main')->init(snapshot_retention => 0)->start;
my $c = $node->client;
my $http = Kvd::Http->new($node->port);

sub ask { return $http->ask(GET => $_[0]) }
sub lines { return map { decode_json($_) } split /\n/, ask($_[0])->{body} }
sub ctl { return run_command(kvd_bin('kvctl'), '-D', $node->dir, @_) }

my $red = $c->put('a/color', 'red')->{version};
my $full = (map { $c->put("big$_", $_ x 200_000)->{version} } 1 .. 4)[-1]; # more than one page
my $time = $c->history('big4')->{events}[0]{time};
my $unix = sprintf '@%d.%03d', $time / 1000, $time % 1000;
is($c->get('big4', at_time => $time)->{status}, 'OK', 'log time has passed that moment');
my $green = $c->put('a/color', 'green', ttl => 600_000)->{version};
my $deleted = $c->delete('a/color')->{version};
$c->drop_range('big', 'bih');
poll_until(sub { $c->stats->{'snapshot.floor'} > $deleted }, 60, 'snapshots to end');

subtest 'HTTP' => sub {
	my $r = ask("/v1/kv/a/color?at=$red");
	is("$r->{code} $r->{body} $r->{field}{etag}", qq{200 red "$red"}, 'a key at a version');
	is(ask("/v1/kv?key=a/color&at=$unix")->{body}, 'red', '... at a time');
	is(ask("/v1/kv/a/color?at=$deleted")->{code}, 404, '... after its deletion');
	is(ask("/v1/kv/a/color?at=$_")->{code}, 410, "$_ is too old") for '1h+ago', '1h%20ago', '2020-01-01T00:00:00Z';
	is(ask("/v1/kv/a/color?at=$_")->{code}, 400, "at=$_ is refused") for '', 0, 'soon', '5+ago', '1%002', 1 << 50;
	is($http->ask(PUT => "/v1/kv/a?at=$red", body => 1)->{code}, 400, 'the past cannot be written');
	for my $at ($full, $unix) {
		is(join(' ', map { $_->{key} // 'end' } lines("/v1/scan?prefix=big&at=$at")), 'big1 big2 big3 big4 end',
			"a range at $at");
		my @first = lines("/v1/scan?prefix=big&keys&limit=3&at=$at");
		is((lines('/v1/scan?cursor=' . $first[-1]{next} =~ s/\+/%2B/gr))[0]{key}, 'big4', '... its cursor stays there');
	}
	my @all = lines('/v1/history/a/color');
	is(join(' ', map { $_->{event} ? "$_->{version}:" . ($_->{value} // $_->{event}) : 'end' } @all),
		"$deleted:delete $green:green $red:red end", 'the events of a key');
	is($all[1]{expires_ms} - $all[1]{time_ms}, 600_000, '... with times');
	my @page = lines('/v1/history?key=a/color&limit=2&preview=2');
	is("$page[1]{size} $page[1]{value}", '5 gr', 'a preview');
	is((lines("/v1/history/a/color?below=$page[-1]{next}"))[0]{value}, 'red', 'the next page');
	is(ask("/v1/history$_")->{code}, 400, "/v1/history$_ is refused") for '', '/', '/a?key=b', '/a?limit=0', '/a?at=1';
};

subtest 'kvctl' => sub {
	is(ctl('get', 'a/color', '--at', $_)->{out}, 'red', "get --at $_") for $red, $unix;
	is(ctl('get', 'a/color', 'big1', '--at', $red)->{out}, "a/color\tred\n", 'several keys');
	is(join(' ', ctl('scan', 'big', '--at', $_)->{out} =~ /^(big\d)\t/mg), 'big1 big2 big3 big4', "scan --at $_")
		for $full, $unix;
	is(ctl('count', 'big', '--at', $full)->{out}, "4\n", 'count');
	is(ctl('get', 'a/color', '--at', '0s ago')->{code}, 1, 'a moment ago the key was deleted');
	my $r = ctl('scan', '--at', '5min ago');
	like("$r->{code} $r->{err}", qr/^4 .*history reaches back only to version \d+.*choose a later moment/, 'too old');
	like(ctl('get', 'a', '--at', 'noon')->{err}, qr/is no version and no time/, 'not a moment');
	like(ctl('history', 'a/color')->{out},
		qr/\A$deleted\t\d+\tdelete\t\t\n$green\t\d+\tput\t\d+\tgreen\n$red\t\d+\tput\t\tred\n\z/, 'history');
	like(ctl('history', 'big1', '--sizes')->{out}, qr/\A\d+\t\d+\tdelete\t\t\n\d+\t\d+\tput\t\t200000\n\z/, '--sizes');
	is(ctl('history', 'a/color', '--limit', 1)->{out} =~ tr/\n//, 1, '--limit');
	ctl(qw(redis MSET first 1 second 2 third 3));
	ctl(qw(redis DEL first second));
	my @revisions = ctl(qw(history second --revisions))->{out} =~ /\t(\d+)$/mg;
	is(join(' ', map { ctl(qw(watch second --count 1 --from), $_)->{out} =~ /\t(\w+)\tsecond/ } @revisions),
		'delete put', 'a watch from the revision of an event delivers it, also for a later key of a write');
	is_deeply([ ctl(qw(--format json history second))->{out} =~ /"revision":"?(\d+)/g ], \@revisions,
		'... JSON has it');
	like(ctl(qw(--format table history second))->{out}, qr/\| revision\n.*\n.*\| +$revisions[0]\n/, '... a table');
	is_deeply([ map { $_->{revision} // () } lines('/v1/history/second') ], \@revisions, '... and HTTP');
	is(ctl('history', 'never')->{code}, 1, 'a key that never was');
	is(ctl('history', @$_)->{code}, 2, "history @$_") for [], [qw(a --compact now)], [qw(--compact 0)];
	$c->put('often', $_ x 100_000) for 1 .. 7;
	is(join('', ctl('history', 'often')->{out} =~ /(\d)$/mg), '7654321', 'several pages');
};

subtest 'permissions' => sub {
	chomp(my $password = ctl('user', 'add', 'app')->{out});
	my $app = $node->client(user => 'app', password => $password);
	my $asked = sub { join ' ', map { $_->{status} } $app->get('a/color', at => $red), $app->history('a/color'),
		$app->scan(start => 'a/', end => 'a0', at => $red), $app->compact($red) };
	is($asked->(), 'DENIED DENIED DENIED DENIED', 'a user without permissions');
	ctl('user', 'grant', 'app', 'a/=rw');
	is($asked->(), 'OK OK OK DENIED', 'a new permission covers the past, but not COMPACT');
	is(ctl('history', '--compact', $green)->{out}, "$green\n", 'an administrator compacts');
	is(ctl('get', 'a/color', '--at', $red)->{code}, 4, '... and the older value is gone');
	is(ctl('history', '--compact', 'now')->{code}, 0, '--compact now');
	is(ctl('history', 'a/color')->{code}, 1, '... leaves nothing of a deleted key');
};

done_testing;
