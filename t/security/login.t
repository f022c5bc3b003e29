#!/usr/bin/perl
#
# login.t - how clients of each protocol log in, what strangers get, and where a password ends up.
#
# Why so: a password is used in many places and must stay in none. So a canary goes in by every way there is; then
# memory, files, logs and figures are searched for it. And whoever has not logged in gets next to nothing of a server.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use IO::Socket::INET;
use Time::HiRes qw(time);
use MIME::Base64;
use POSIX ();
use Kvd::Test;
use Kvd::Proto qw(:all);
use Kvd::Redis;
use Kvd::Http;
use Kvd::Memory;

seed();
delete @ENV{ grep {/^KVD_(?:USER|PASSWORD)/} keys %ENV };
my $home = $ENV{HOME} = test_dir();
my $canary = 'Canary-' . join '', map { chr 97 + int rand 26 } 1 .. 20;
# Connections that have logged out are used again after failed logins, which take seconds: so login_timeout is long.
my $node = Kvd::Test->new('main')->init(max_connections => 200, log_level => 'debug', audit_log => 'audit.log',
	login_timeout => '10min',
	client_timeout => '10min')->start; # a busy disk holds up whoever waits for a line of audit.log
my $port = $node->port;

sub local_ctl { return run_command(kvd_bin('kvctl'), '-D', $node->dir, @_) }
sub ctl { return run_command(kvd_bin('kvctl'), '-p', $port, @_) }
sub redis_says { my ($c, @words) = @_; my ($a) = $c->ask(\@words); $a =~ s/\r\n\z//; return $a }

# --- nobody has to log in yet -------------------------------------------------------------------------------
my $redis = Kvd::Redis->new($port);
is(redis_says($redis, qw(AUTH default anything)), '+OK', 'a cluster without users: Redis clients as before');
like(redis_says($redis, qw(AUTH anything)), qr/\A-ERR AUTH <password> called without any password/, '... all of them');
like(redis_says($redis, qw(AUTH app x)), qr/\A-WRONGPASS /, '... and nobody has another name');
is(redis_says($redis, qw(ACL WHOAMI)), "\$7\r\ndefault", '... as ACL WHOAMI says');

# --- users --------------------------------------------------------------------------------------------------
spew("$home/password", "$canary\n");
is(local_ctl(qw(user add app app:=rw --password-file), "$home/password")->{code}, 0, 'a user with a known password');
is(local_ctl(qw(user add default =r --password-file), "$home/password")->{code}, 0,
	'... and the one of old Redis clients');
chomp(my $boss = local_ctl(qw(user add boss --admin))->{out});
is(local_ctl(qw(auth required))->{code}, 0, 'all have to log in');

# --- libkv and kvctl ----------------------------------------------------------------------------------------
is(ctl(qw(put app:1 v))->{code}, 4, 'without a password kvctl is refused');
{
	local $ENV{KVD_USER} = 'app';
	local $ENV{KVD_PASSWORD} = $canary;
	is(ctl(qw(put app:1 v))->{code}, 0, 'KVD_PASSWORD');
	$ENV{KVD_PASSWORD} = 'wrong';
	my $r = ctl(qw(get app:1));
	is($r->{code}, 4, '... a wrong one');
	like($r->{err}, qr/wrong user or password/, '... says so');
	delete $ENV{KVD_PASSWORD};
	local $ENV{KVD_PASSWORD_FILE} = "$home/password";
	is(ctl(qw(get app:1))->{out}, 'v', 'KVD_PASSWORD_FILE');
	$ENV{KVD_PASSWORD_FILE} = "$home/missing";
	is(ctl(qw(get app:1))->{code}, 2, '... that is missing');
	spew("$home/empty", "\n");
	$ENV{KVD_PASSWORD_FILE} = "$home/empty";
	like(ctl(qw(get app:1))->{err}, qr/first line of ".*empty" is empty/, '... or empty');
}
spew("$home/.kvpass",
	"# host:port:user:password\n127.0.0.1:1:app:wrong\n127.0.0.1:$port:app:$canary\n*:*:boss:$boss\n");
chmod 0644, "$home/.kvpass";
like(ctl(qw(get app:1))->{err}, qr/others may use it: chmod 600/, 'a file of passwords that others may read');
chmod 0600, "$home/.kvpass";
is(ctl(qw(get app:1))->{out}, 'v', '... and one that is in order');
like(ctl(qw(get b))->{err}, qr/user app may not read/, '... whose first line that fits tells the user');
{
	local $ENV{KVD_USER} = 'boss';
	is(ctl(qw(put b w))->{code}, 0, '... or the one for the user that was named');
}
unlike(run_command(kvd_bin('kvctl'), '-u', "kv://app:$canary\@127.0.0.1:$port/?no=1", 'ping')->{err}, qr/$canary/,
	'a mistake in a URI does not show the password');
unlink "$home/.kvpass";

# kvctl at a terminal of its own. talk: what it shows, and what is typed then. Its exit code, and all that was seen.
sub at_terminal
{
	my ($args, @talk) = @_;
	my ($tty, $name) = open_terminal() or return;
	my $pid = fork // die "cannot fork: $!\n";
	if ($pid == 0) {
		Kvd::Test::die_with_parent(getppid);
		POSIX::setsid();
		open my $side, '+<', $name or POSIX::_exit(126);
		POSIX::dup2(fileno $side, $_) for 0 .. 2;
		exec kvd_bin('kvctl'), @$args or POSIX::_exit(127);
	}
	my $seen = '';
	poll_until(sub { open my $try, '+<', $name }, 60, 'the terminal');
	while (my ($shown, $typed) = splice @talk, 0, 2) {
		sysread $tty, $seen, 1000, length $seen or select undef, undef, undef, 0.02 while index($seen, $shown) < 0;
		syswrite $tty, "$typed\n" if defined $typed;
	}
	return (Kvd::Test::wait_for($pid, 60), $seen);
}

SKIP: {
	my ($code, $seen) = at_terminal([ '-p', $port, 'get', 'app:1' ], 'User: ' => 'app', 'Password of app: ' => $canary,
		"\nv" => undef) or skip 'no pseudo terminal', 4;
	is($code, 0, 'kvctl asks a person, and takes the answer');
	unlike($seen, qr/$canary/, '... without showing it');
	($code, $seen) = at_terminal([ '-D', $node->dir, qw(user passwd app --password-file -) ],
		'New password: ' => $canary, 'Repeat it: ' => $canary, 'OK' => undef);
	is($code, 0, 'a new password is typed twice');
	unlike($seen, qr/$canary/, '... unseen, too');
}
SKIP: {
	skip 'no /proc here', 1 if !-r "/proc/$$/cmdline";
	my $pid = open my $in, '|-', kvd_bin('kvctl'), '-u', "kv://app:$canary\@127.0.0.1:$port/"
		or die "cannot run kvctl: $!\n";
	poll_until(sub { slurp("/proc/$pid/cmdline") =~ /app:xxx/ }, 60, 'a hidden password');
	unlike(slurp("/proc/$pid/cmdline"), qr/$canary/, 'ps does not show the password of a URI');
	close $in;
}

# --- a name that is nobody's --------------------------------------------------------------------------------
sub first_answer
{
	my ($user) = @_;
	my $a = $node->client->call($NODE_CMD{AUTH}, pack('CCx2', 1, 1) . "n,,n=$user,r=abc");
	return $a->{payload} =~ /\Ar=abc[^,]{24},s=([^,]{24}),i=(\d+)\z/ ? "$1 $2" : $a->{status};
}
my ($known, $unknown) = (first_answer('app'), first_answer('nobody'));
like($known, qr/ 15000\z/, 'a password that somebody has chosen takes more rounds');
like($unknown, qr/ (?:4096|15000)\z/, 'an unknown user gets a salt, too');
my %rounds = map { ((split / /, first_answer("nobody$_"))[1] => 1) } 1 .. 40;
is(join(' ', sort keys %rounds), '15000 4096', '... and rounds as any user may have them');
is(first_answer('nobody'), $unknown, '... always the same');
isnt(first_answer('nobody2'), $unknown, '... of its own');
my %error = map { my $name = $_; ($name => eval { $node->client(user => $name, password => 'wrong'); 1 } ? '' : $@) }
	qw(app nobody);
like($error{app}, qr/\ALOGIN_FAILED: /, 'a wrong password');
is($error{nobody}, $error{app}, '... is answered as an unknown name is');
my $working = $node->client(user => 'app', password => $canary);
my $began = time;
eval { $working->log_in('app', 'wrong') };
is($working->get('app:1')->{status}, 'OK', 'a failed login leaves a connection with its user');
cmp_ok(time - $began, '>=', 1, 'who goes on guessing waits');
ok($node->client(user => 'app', password => $canary), '... but the user is not locked out');

# --- Redis --------------------------------------------------------------------------------------------------
$redis = Kvd::Redis->new($port);
like(redis_says($redis, qw(GET app:1)), qr/\A-NOAUTH /, 'Redis: a stranger');
like(redis_says($redis, qw(HELLO 3)), qr/\A-NOAUTH HELLO must be called/, '... may not even say HELLO');
like(redis_says($redis, qw(AUTH app wrong)), qr/\A-WRONGPASS /, '... a wrong password');
is(redis_says($redis, 'AUTH', 'app', $canary), '+OK', '... the right one');
is(redis_says($redis, qw(GET app:1)), "\$1\r\nv", '... opens what the user may read');
like(redis_says($redis, qw(GET b)), qr/\A-NOPERM /, '... and nothing else');
is(redis_says($redis, qw(ACL WHOAMI)), "\$3\r\napp", '... and he is told who he is');
is(redis_says($redis, 'AUTH', $canary), '+OK', 'a password alone is that of the user default');
is(redis_says($redis, qw(GET b)), "\$1\r\nw", '... with his rights');
is(redis_says($redis, qw(RESET)), '+RESET', 'RESET');
like(redis_says($redis, qw(GET b)), qr/\A-NOAUTH /, '... logs out');
like(redis_says($redis, 'HELLO', 3, 'AUTH', 'app', $canary), qr/\A%7\r\n/, 'HELLO with a password');
is(redis_says($redis, qw(GET app:1)), "\$1\r\nv", '... does the same');

# --- HTTP ---------------------------------------------------------------------------------------------------
my $http = Kvd::Http->new($port);
sub http_says
{
	my ($path, @fields) = @_;
	return $http->ask(GET => $path, fields => \@fields);
}
my $basic = 'Authorization: Basic ' . encode_base64("app:$canary", '');
my $r = http_says('/v1/kv/app:1');
is($r->{code}, 401, 'HTTP: a stranger');
like($r->{field}{'www-authenticate'}, qr/\ABasic /, '... is told how to log in');
is(http_says('/v1/kv/app:1', $basic)->{body}, 'v', 'Basic');
is(http_says('/v1/kv/app:1', $basic)->{body}, 'v', '... again');
is(http_says('/v1/kv/b', $basic)->{code}, 403, '... with the rights of the user');
is(http_says('/v1/kv/app:1')->{code}, 401, 'the next request without it is nobody\'s');
is(http_says('/v1/kv/app:1', 'Authorization: Basic ' . encode_base64('app:wrong', ''))->{code}, 401,
	'a wrong password');
is(http_says('/v1/kv/app:1', 'Authorization: Digest x')->{code}, 401, 'another scheme');
is($http->ask(PUT => '/v1/kv/app:2', fields => [$basic], body => 'x')->{code}, 204, 'a write');

# --- tokens -------------------------------------------------------------------------------------------------
chomp(my $token = local_ctl(qw(token add app --valid 90d))->{out});
local_ctl(qw(token add boss));
is(http_says('/v1/kv/app:1', "Authorization: Bearer $token")->{body}, 'v', 'a token stands for its user');
is(http_says('/v1/kv/b', "Authorization: Bearer $token")->{code}, 403, '... who may do no more with it');
is(http_says('/v1/kv/app:1', "Authorization: Bearer ${token}0")->{code}, 401, '... and another one for nobody');
my $list = local_ctl(qw(token list))->{out};
like($list, qr/^\w{16}\tapp\t90 d$/m, 'the list says how long a token is valid');
like($list, qr/^\w{16}\tboss\talways$/m, '... or that it always is');
is(local_ctl(qw(token del app))->{code}, 0, 'a token is deleted');
is(http_says('/v1/kv/app:1', "Authorization: Bearer $token")->{code}, 401, '... and ends at once');

sub swap_name_and_password
{
	my ($by_redis, $by_http) = (Kvd::Redis->new($port), Kvd::Http->new($port));
	like(redis_says($by_redis, 'AUTH', $canary, 'app'), qr/\A-WRONGPASS /, 'name and password the wrong way round');
	my $field = 'Authorization: Basic ' . encode_base64("$canary:app", '');
	is($by_http->ask(GET => '/v1/kv/b', fields => [$field])->{code}, 401, '... by HTTP');
	eval { $node->client(user => $canary, password => 'app') };
	like($@, qr/\ALOGIN_FAILED: /, '... and by the protocol of kvd');
	return;
}
swap_name_and_password();
like(slurp($node->dir . '/audit.log'), qr/"object":"\(no user\)","result":"LOGIN_FAILED"/,
	'... are in the audit log, but not what stood for the name');

# --- strangers ----------------------------------------------------------------------------------------------

# Much is announced, and most of it sent: is any of it kept?
sub kept_mb
{
	my ($client, $head) = @_;
	$client->send_bytes($head . 'x' x 12_000_000);
	my ($server, $here) = map { sprintf ':%04X', $_ } $port, $client->socket->sockport;
	poll_until(sub { # each line has what is to be sent and what is to be read
		my $sockets = slurp('/proc/net/tcp');
		return $sockets =~ /$here \w+$server \w+ 0{8}:/ && $sockets =~ /$server \w+$here \w+ \w{8}:0{8} /;
	}, 60, 'the server to take all of it');
	my $pid = eval { $node->backend_of($client) } or return 0; # it was left
	return slurp("/proc/$pid/status") =~ /^RssAnon:\s+(\d+)/m ? $1 / 1024 : 0;
}
SKIP: {
	skip 'no /proc/net/tcp', 4 if !-r '/proc/net/tcp';
	skip 'sanitizers need memory of their own', 4 if ($ENV{KVD_BIN} || '') =~ /address|thread/;
	my $put = "PUT /v1/kv/k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 16000000\r\n";
	my $set = "*3\r\n\$3\r\nSET\r\n\$1\r\nk\r\n\$16000000\r\n";
	my $friend = Kvd::Redis->new($port);
	redis_says($friend, 'AUTH', 'app', $canary);
	cmp_ok(kept_mb(Kvd::Redis->new($port), $set), '<', 6, 'a large value of a stranger is not kept: Redis');
	cmp_ok(kept_mb(Kvd::Http->new($port), "$put\r\n"), '<', 6, '... HTTP');
	my $asks = Kvd::Http->new($port)->send_bytes("${put}Expect: 100-continue\r\n\r\n");
	is($asks->head->{code}, 401, '... who asks before sending it is told so');
	cmp_ok(kept_mb($friend, $set), '>', 10, 'a large value of somebody who has logged in is kept');
}
my $c = $node->client(name => 'x');
my $a = $c->call($CMD{PUT}, 'x' x 2000);
is($a->{status}, 'LOGIN_NEEDED', 'a stranger may not send much');
ok(!defined eval { $c->call($CMD{PING}, '') }, '... and is left');
my $setter = $node->client(user => 'boss', password => $boss);
kill 'STOP', $node->pid; # so no signal tells the waiting backends of the new setting
is($setter->config(set => 'login_timeout=1s')->{status}, 'OK', 'a short login_timeout');
$c = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $port) or die "connect: $!\n";
select undef, undef, undef, 0.2; # if no backend takes it meanwhile, a new one will
kill 'CONT', $node->pid;
ok(IO::Select->new($c)->can_read(scaled_timeout(60)) && !sysread($c, my $byte, 1),
	'... holds for the next client');
undef $setter;
$c = $node->client;
ok(!defined $c->receive, 'who does not log in is left after login_timeout');
my $slow = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $port) or die "connect: $!\n";
my @rest = split //, frame(id => 1, type => $CMD{HELLO}, payload => 'x' x 900);
{
	local $SIG{PIPE} = 'IGNORE';
	select undef, undef, undef, 0.05 while @rest && !IO::Select->new($slow)->can_read(0) && syswrite $slow, shift @rest;
}
cmp_ok(scalar @rest, '>', 0, '... also who sends a byte now and then');
# On a busy machine, kvctl itself may need more than that second to log in.
poll_until(sub { local_ctl(qw(config set login_timeout 10min))->{code} == 0 }, 60, 'a long login_timeout');
my $user = $node->client(user => 'app', password => $canary);
is($user->call($CMD{PING}, 'still')->{payload}, 'still', 'who has logged in may stay');

# --- a server that does not know the user -------------------------------------------------------------------
my $fake = IO::Socket::INET->new(Listen => 5, LocalAddr => '127.0.0.1') or die "no socket: $!\n";
my $run = start_command({ err => "$home/fooled" },
	kvd_bin('kvctl'), '-u', "kv://app:$canary\@127.0.0.1:" . $fake->sockport . '/', 'put', 'a', 'b');
my $victim = $fake->accept;
my ($in, @seen) = '';
# Answers HELLO and both steps as a server would, but can only guess the last text.
while (sysread $victim, $in, 65536, length $in) {
	while (length $in >= 16 && length $in >= 16 + unpack 'V', $in) {
		my ($len, $id, $type) = (unpack 'VVVC', $in)[ 0, 2, 3 ];
		my $payload = substr $in, 16, $len;
		substr $in, 0, 16 + $len, '';
		push @seen, $type;
		my $said = $type == $CMD{HELLO}
			? pack('vvVVVVCCx2Q<x16Q<v/a', 1, 1, 65536, 1 << 24, 1 << 24, 65536, 1, 2, 1, 1, '0.8.0')
			: $payload =~ /,r=([^,]+)\z/ ? "r=$1more,s=" . encode_base64('s' x 16, '') . ',i=4096'
			: 'v=' . encode_base64('v' x 32, '');
		syswrite $victim, frame(type => $type + 128, id => $id, payload => $said);
	}
}
is(Kvd::Test::wait_for($run, 60), 3, 'a server that proves nothing is none');
is("@seen", "$CMD{HELLO} $NODE_CMD{AUTH} $NODE_CMD{AUTH}", '... and is told nothing else');
like(slurp("$home/fooled"), qr/does not prove that it knows this user/, '... and kvctl says why');

# --- the canary ---------------------------------------------------------------------------------------------
# A value is in the tables and in the memory of who serves it, but nowhere else.
my $value = 'Value-' . reverse $canary;

# These texts are in no core, figure, log or file of a server, which ends with this. known: what its memory does hold.
sub nowhere
{
	my ($server, $known, $admin, $password, @secrets) = @_;
	my $any = join '|', map {quotemeta} @secrets;
	SKIP: {
		my @pids = ($server->pid, map {@$_} values %{ $server->children });
		my @found;
		for (1 .. 100) { # a backend may not have seen yet that its client has left
			@found = grep {defined} map { scalar in_core($_, @secrets) } @pids;
			last if !grep {$_} @found;
			select undef, undef, undef, 0.2;
		}
		skip 'the memory of processes cannot be read here', 2 if !@found; # one may have ended
		is(scalar(grep {$_} @found), 0, 'no core of ' . @found . ' processes would hold it');
		is(in_core($server->pid, $known), 1, '... though this would find what is there');
	}
	my $client = $server->client(user => $admin, password => $password);
	unlike($client->call($CMD{STATS}, '')->{payload}, qr/$any|$value/, 'nor do figures');
	my $login = 'Authorization: Basic ' . encode_base64("$admin:$password", '');
	my $page = Kvd::Http->new($server->port)->ask(GET => '/metrics', fields => [$login]);
	like($page->{body}, qr/^kvd_/m, 'metrics');
	unlike($page->{body}, qr/$any|$value/, '... do not, either');
	undef $client;
	$server->stop;
	my $dir = $server->dir;
	my @files = grep {-f} ($server->log_file, glob "$dir/* $dir/*/*");
	is(join(' ', grep { slurp($_) =~ /$any/ } @files), '', 'no log and no file of ' . @files . ' holds it');
	unlike($server->log . slurp("$dir/audit.log"), qr/$value/, '... and no log a value');
	return;
}

chomp($token = local_ctl(qw(token add app))->{out});
($http, $redis) = (Kvd::Http->new($port), Kvd::Redis->new($port));
is(http_says('/v1/kv/app:1', "Authorization: Bearer $token")->{body}, 'v', 'a token and ...');
is(redis_says($redis, 'AUTH', 'app', $canary), '+OK', '... a password have just been sent');
undef $_ for $user, $redis, $http;
swap_name_and_password(); # no later client writes over what these leave
nowhere($node, 'login_timeout', boss => $boss, $canary, encode_base64("app:$canary", ''), $token);

# The first user's password is in a file that the server reads itself.
spew("$home/first", "$canary\n");
my $new = Kvd::Test->new('new')->init(log_level => 'debug', first_auth => 'required', first_user => 'chief',
	first_password_file => "$home/first", audit_log => 'audit.log')->start;
ok(eval { $new->client(user => 'chief', password => $canary) }, 'the first user') or diag $@;
chomp(my $other = run_command(kvd_bin('kvctl'), '-D', $new->dir, qw(user add other --admin))->{out});
{
	my @login = ("Authorization: Basic " . encode_base64("other:$other", ''));
	my $c = $new->client(user => 'other', password => $other);
	is($c->put('k', $value)->{status}, 'OK', 'a value by each protocol');
	isnt($c->put('k', $value, if => 'absent')->{status}, 'OK', '... also by requests that fail');
	$http = Kvd::Http->new($new->port);
	is($http->ask(PUT => '/v1/kv/h', fields => \@login, body => $value)->{code}, 204, '... HTTP');
	is($http->ask(PUT => '/h', fields => \@login, body => $value)->{code}, 400, '... which does not take it as JSON');
	$redis = Kvd::Redis->new($new->port);
	redis_says($redis, 'AUTH', 'other', $other);
	is(redis_says($redis, 'SET', 'r', $value), '+OK', '... Redis');
	like(redis_says($redis, 'INCR', 'r'), qr/\A-ERR/, '... where it is no number');
	undef $_ for $http, $redis;
}
nowhere($new, 'chief', other => $other, $canary);

# All connections are taken. Anybody can say that he is an administrator; who is none leaves when he logs in.
my $small = Kvd::Test->new('small')->init(max_connections => 1, reserved_connections => 1, first_auth => 'required',
	first_user => 'chief', first_password_file => "$home/first")->start;
my $someone = run_command(kvd_bin('kvctl'), '-D', $small->dir, qw(user add someone =rw))->{out};
chomp $someone;
my $first = poll_until(sub { eval { $small->client(user => 'someone', password => $someone) } }, 60, 'the only place');
ok(!eval { $small->client(admin => 1, user => 'someone', password => $someone) },
	'a reserved connection is not for all');
like($@, qr/TOO_MANY_CONNECTIONS: .*the last ones are for administrators/, '... as they are told');
ok(poll_until(sub { eval { $small->client(admin => 1, user => 'chief', password => $canary) } }, 60, 'a place'),
	'... but for an administrator');
done_testing();
