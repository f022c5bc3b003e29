#!/usr/bin/perl
#
# outdated_password.t - a program with a wrong password keeps no other program of its address out, and guessing is slow.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use MIME::Base64;
use Time::HiRes ();
use Kvd::Redis;
use Kvd::Test;

use constant TURNS => 8;    # of one address, with 128 backends

$ENV{HOME} = test_dir();    # no ~/.kvpass
my $node = Kvd::Test->new('main')->init(max_backends => 128, login_timeout => '10min', audit_log => 'audit.log')->start;

sub kvctl { return run_command(kvd_bin('kvctl'), '-D', $node->dir, '--timeout', '60s', @_)->{out} =~ s/\n\z//r }
sub failures { return scalar(() = slurp($node->dir . '/audit.log') =~ /LOGIN_FAILED/g) }
sub log_in { return Kvd::Redis->new($node->port)->call('AUTH', @_) }

kvctl(qw(user add boss --admin));
my %password = map { ($_ => kvctl(qw(user add), $_, "$_:=rw")) } qw(app other);
kvctl(qw(auth required));

sub sent
{
	my ($bytes) = @_;
	my $c = Kvd::Redis->new($node->port);
	$c->send_bytes($bytes);
	return $c;
}

sub http { return "GET /v1/kv/app:1 HTTP/1.1\r\nHost: localhost\r\nAuthorization: $_[0]\r\n\r\n" }

my $authenticate = '{"name":"app","password":"etcd"}';
my %outdated = (
	AUTH => "AUTH app old\r\n",
	HELLO => "HELLO 3 AUTH app older\r\n",
	Basic => http('Basic ' . encode_base64('app:oldest', '')),
	'a token' => http('Bearer kvd_outdated'),
	'a ticket' => http('Bearer ticket.18446744073709551615.app.' . '0' x 64),
	"etcd's Authenticate" => "POST /v3/auth/authenticate HTTP/1.1\r\nHost: localhost\r\nContent-Length: "
		. length($authenticate) . "\r\n\r\n$authenticate");

# If each of them kept a turn, the last would wait for half a minute. So it would give up.
kvctl(qw(config set login_timeout 10s));
for my $way (sort keys %outdated) {
	my @attempts = map { sent($outdated{$way}) } 1 .. 15 * TURNS;
	select undef, undef, undef, 0.5;    # so that the next login may not overtake them
	is(eval { log_in('app', $password{app}) }, 'OK', "a neighbour logs in behind many repetitions of $way");
	is(scalar(grep { (eval { $_->line } // '') =~ m{\A(?:-WRONGPASS|HTTP/1.1 40[01])} } @attempts), scalar @attempts,
		'... each of which is told that it is wrong');
}
kvctl(qw(config set login_timeout 10min));

my $began = Time::HiRes::time();
like(log_in(qw(app old)), qr/\AWRONGPASS/, 'a repetition');
cmp_ok(Time::HiRes::time() - $began, '>', 1.9, '... is delayed like any failure');

$began = Time::HiRes::time();
my @guesses = map { my $guess = "AUTH app guess$_\r\n"; (sent($guess), sent($guess)) } 1 .. 2 * TURNS + 1;
$_->line for @guesses;
cmp_ok(Time::HiRes::time() - $began, '>', 5.9, 'each new guess keeps a turn for two seconds, also if it is sent twice');

kvctl(qw(user set other --disable));
like(log_in('other', $password{other}), qr/\AWRONGPASS/, 'a disabled user is refused');
kvctl(qw(user set other --enable));
is(log_in('other', $password{other}), 'OK', '... and logs in as soon as it is enabled');

my $before = failures();
my @programs = map {
	local @ENV{qw(KVD_USER KVD_PASSWORD)} = qw(app old);
	start_command({ out => '/dev/null', err => '/dev/null' }, kvd_bin('kvctl'), '-p', $node->port,
		qw(--timeout 10min get app:1));
} 1 .. 10 * TURNS;
poll_until(sub { failures() > $before + TURNS }, 120, 'the second round of logins by SCRAM');
is(log_in('app', $password{app}), 'OK', 'a Redis client logs in behind many wrong logins by SCRAM');
{
	local @ENV{qw(KVD_USER KVD_PASSWORD)} = ('other', $password{other});
	is(run_command(kvd_bin('kvctl'), '-p', $node->port, qw(--timeout 60s put other:1 v))->{code}, 0,
		'... and so does another user by SCRAM');
}
cmp_ok(failures() - $before, '<', 8 * TURNS, '... before those have had their turns');
kill 'KILL', @programs;
Kvd::Test::wait_for($_, 60) for @programs;
$node->stop;
done_testing;
