#!/usr/bin/perl
#
# neighbours.t - a user's limits and permissions apply through a gateway, so that it cannot keep other users out.
#
# Why so: a gateway's clients share its memory, its connections and one link, and the gateway knows no users.
#
use strict;
use warnings;
use Test::More;
use Cwd qw(getcwd);
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Gateway;
use Kvd::GatewayLink;
use Kvd::Redis;
use Kvd::Test;

use constant { NOBODY => "\1" };

# The links that send only logins are never vouched for, and must outlast a slow machine.
my $node = Kvd::Test->new('main')->init->append_conf(login_timeout => '10min')->start;
my %password;

sub administer
{
	my $r = run_command(kvd_bin('kvctl'), '-D', $node->dir, @_);
	return $r->{code} == 0 ? $r->{out} =~ s/\n\z//r : die "kvctl @_: $r->{err}";
}

for my $user ([qw(boss --admin)], [qw(red red:=rw)], [qw(blue blue:=rw)], [qw(few few:=rw --connections 2)]) {
	administer(qw(user add), @$user);
	$password{ $user->[0] } = administer(qw(user passwd), $user->[0]);
}
administer(qw(auth required));
my $gateway = Kvd::Gateway->new('gw', $node)->start(qw(-c user_memory=16MB))->wait_ready;

sub log_in
{
	my ($user) = @_;
	my $redis = Kvd::Redis->new($gateway->port);
	return ($redis, $redis->ask([ AUTH => $user, $password{$user} ]));
}

sub client { my ($redis, $answer) = log_in(@_); return $answer eq "+OK\r\n" ? $redis : die "no login: $answer" }
sub slow_requests { return Kvd::Redis::as_line(($_[0]->ask([qw(SLOWLOG GET 20)]))[0]) }
sub new_link { return Kvd::GatewayLink->new($node->port) }

subtest 'a cache is emptied when its user loses a permission' => sub {
	my ($boss, $blue) = map { client($_) } qw(boss blue);
	administer(qw(user grant blue shared:=r));
	$blue->ask([qw(HELLO 3)], [qw(CLIENT TRACKING on)], [qw(GET shared:k)]);
	administer(qw(user revoke blue shared:));
	$boss->call(qw(SET shared:k 1));
	is(eval { $blue->answer } // $@, ">2\r\n\$10\r\ninvalidate\r\n_\r\n", 'it would hear of no further change');
};

subtest 'subscribers that do not read count for user_memory' => sub {
	my ($red, $blue, $reader, @deaf) = map { client($_) } qw(red blue), ('red') x 5;
	$_->ask([qw(SUBSCRIBE red:news)]) for $reader, @deaf;
	$blue->ask([qw(SUBSCRIBE blue:news)]);
	my $heard = grep { $red->call(PUBLISH => 'red:news', 'x' x 600_000); $reader->answer =~ /\A\*3/ } 1 .. 50;
	is($heard, 50, 'a subscriber that reads gets all messages');
	my $is_cut = sub { (eval { $_[0]->answer } // '') =~ /\A\*3/ or return 1 for 1 .. 50; return 0 };
	ok((grep { $is_cut->($_) } @deaf), 'the gateway does not keep them for the others');
	client('blue')->call(qw(PUBLISH blue:news hello));
	like($blue->answer, qr/hello/, "another user's subscriber stays");
};

subtest "a subscriber holds no copy of the messages for others" => sub {
	my ($red, $reader, $slow) = map { client('red') } 1 .. 3;
	$reader->ask([qw(SUBSCRIBE red:busy)]);
	$slow->ask($_) for [qw(SUBSCRIBE red:all)], [qw(SUBSCRIBE red:own)], [qw(PSUBSCRIBE red:*:own)];
	$red->call(PUBLISH => 'red:own', 'x' x 500_000) for 1 .. 20;    # This fills its socket.
	$red->call(PUBLISH => 'red:busy', 'x' x 500_000), $reader->answer for 1 .. 80;
	$red->call(qw(PUBLISH red:last:own hello));
	my @heard = map { eval { $slow->answer } // '' } 0 .. 20;
	is(scalar(grep {/\A\*3.*red:own/s} @heard), 20, 'so a slow one stays within user_memory, and gets its own');
	like($heard[-1], qr/pmessage.*hello/s, '... also by a pattern');
};

subtest 'connections without a login make room' => sub {
	my $small = Kvd::Gateway->new('small', $node)->start(qw(-c max_connections=40 -c login_timeout=10min))->wait_ready;
	my @silent = map { Kvd::Redis->new($small->port) } 1 .. 50;
	my $blue = Kvd::Redis->new($small->port);
	local $SIG{PIPE} = 'IGNORE';
	is(eval { ($blue->ask([ AUTH => blue => $password{blue} ]))[0] } // $@, "+OK\r\n", 'for a client that logs in');

	@silent = ();
	my ($answer, @busy);
	do {
		push @busy, Kvd::Redis->new($small->port);
		$busy[-1]->send_bytes(Kvd::Redis::encoded(AUTH => red => $password{red}));
	} while (($answer = $busy[-1]->answer) eq "+OK\r\n" && @busy < 50);
	like($answer, qr/max number of clients/, 'but those with a login do not');
	like(Kvd::Redis->new($small->port)->answer, qr/max number of clients/, 'a silent client is told so, too');
	poll_until(sub { eval { $small->page('/livez')->{code} == 200 } }, 30, 'a full gateway to pass /livez');
	is($small->page('/readyz')->{code}, 503, 'a full gateway is alive, but not ready');
	$small->stop;
};

subtest "a temporary file is never somebody else's" => sub {
	my ($before, $shared) = (getcwd(), test_dir() . '/shared');
	mkdir $shared and chdir $shared or die "cannot enter $shared: $!\n";
	spew('foreign', 'unchanged');
	link 'foreign', "kvd.temp.$_" or die "cannot link: $!\n" for 0 .. 63;
	local $ENV{KVD_TEST_MEMORY} = 64 << 20;
	my $tight = Kvd::Gateway->new('tight', $node)->start->wait_ready;
	chdir $before or die "cannot return to $before: $!\n";
	Kvd::Redis->new($tight->port)->ask([ AUTH => red => $password{red} ], [ SET => 'red:large', 'x' x 15_000_000 ]);
	is(scalar(() = glob "$shared/kvd.temp.*"), 63, 'a large request has used one of these names');
	ok(slurp("$shared/foreign") eq 'unchanged', '... but not the file that had it');
	$tight->stop;
};

subtest "the gateway's own statistics" => sub {
	my ($boss, $red) = map { client($_) } qw(boss red);
	like(($red->ask($_))[0], qr/\A-NOPERM/, "@$_ needs its permission")
		for [qw(SLOWLOG GET)], [qw(SLOWLOG RESET)], [qw(LATENCY HISTOGRAM)], [qw(CONFIG RESETSTAT)];
	$boss->call(qw(CONFIG SET slowlog-log-slower-than 0));
	poll_until(sub { $red->call('PING'); slow_requests($boss) =~ /PING/ }, 30, 'the setting');
	$boss->ask([qw(CONFIG RESETSTAT)], [qw(SLOWLOG RESET)]);
	$red->call(@$_) for [qw(CLIENT ID)], [qw(BRPOP red:none 0.01)], [qw(GET red:k)];
	$boss->call(qw(GET own:k));
	like(slow_requests($boss), qr/GET own:k.*GET \(hidden\).*CLIENT ID/, "SLOWLOG, without other users' keys");
	like($boss->call(qw(INFO commandstats)), qr/^cmdstat_\Q$_\E:calls=1,/m, "INFO counts $_") for qw(client|id brpop);
	is($boss->call(qw(LATENCY HISTOGRAM client))->[0], 'client|id', 'so does LATENCY');
	$boss->call(qw(CONFIG SET slowlog-log-slower-than 10000));
};

subtest "a user's limit on connections" => sub {
	my @few = map { client('few') } 1, 2;
	like((log_in('few'))[1], qr/user few may have 2 connections/, 'applies at the gateway');
	shift @few;
	poll_until(sub { (log_in('few'))[1] eq "+OK\r\n" }, 30, 'a closed connection to make room');

	my $few = new_link()->log_in(few => $password{few});
	my @links = map { new_link() } 1 .. 12;
	my @answers = map { $_->ask($few, [ SET => 'few:large', 'x' x 100_000 ])->{answers} } @links;
	is($answers[0], "+OK\r\n", 'its login lifts the limits of some links');
	like($answers[-1], qr/user few uses too many gateways/, '... but not of any number');
};

subtest 'recalls' => sub {
	my $link = new_link();
	my @recall = ([qw(INCR few:n)], try => 'one request id', recall => 1);
	is($link->ask(NOBODY, @recall, since => 1)->{end}, 'closes', 'the log is not searched without a login');
	my $few = $link->log_in(few => $password{few});
	# The stand-ins of closed links may still count, so that some of these waits are refused, or may go meanwhile.
	my $end;
	my $is_refused = sub {
		$link->send_request($few, [qw(KVD AWAIT 5000 BLPOP few:none 0)]) for 1 .. 10;
		my $answer = $link->ask($few, @recall);
		$answer = $link->next_answer while $answer->{id} != $link->{ids};
		return ($end = $answer->{end}) =~ /\A(?:busy|denied)\z/;
	};
	poll_until($is_refused, 60, 'the limit to be reached');
	is($end, 'busy', "a user's limit delays a recall, because its write may be done");
};

subtest 'an outdated password keeps no other login out' => sub {
	my $link = new_link();
	my @outdated = qw(KVD LOGIN red outdated);
	$link->ask(NOBODY, \@outdated);
	my %ends;
	for my $id (101 .. 200) {
		$link->send_request(NOBODY, \@outdated, id => $id);
		$link->send_request(NOBODY, ['PING'], id => $id + 1000);
		my $answer;
		do { $answer = $link->next_answer; $ends{ $answer->{end} }++ } while $answer->{id} != $id + 1000;
	}
	is($ends{busy}, undef, 'its failures leave room on the link');
	ok($link->log_in(blue => $password{blue}), 'another user logs in');
};
subtest "guesses at one user's password keep no other user out" => sub {
	my ($link, %ends) = new_link();
	for my $id (1 .. 100) {
		$link->send_request(NOBODY, [ qw(KVD LOGIN red), "guess $id" ], id => $id);
		$link->send_request(NOBODY, [ qw(KVD LOGIN blue), $password{blue} ], id => $id + 1000);
		my $answer;
		do { $answer = $link->next_answer } while $answer->{id} != $id + 1000;
		$ends{ $answer->{answers} =~ /\A\$/ ? 'logged in' : $answer->{end} }++;
	}
	is_deeply(\%ends, { 'logged in' => 100 }, 'the link has room for its logins');

	my @guessers = map { client('blue') } 1 .. 40;    # With a login, they have no login_timeout.
	$guessers[$_]->send_bytes(Kvd::Redis::encoded(qw(AUTH red), "other guess $_")) for 0 .. $#guessers;
	is(scalar(grep { $_->answer =~ /\A-WRONGPASS/ } @guessers), 40, 'the gateway sends a deferred login again');
};
is($gateway->stop, 0, 'the gateway stops');
$node->stop;
done_testing;
