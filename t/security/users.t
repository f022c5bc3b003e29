#!/usr/bin/perl
#
# users.t - users, what they may do, and who has to log in.
#
# t/security/access.t tries every command with every right. This one follows users as kvctl makes and changes them.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Proto qw(:all);
use Kvd::Redis;
use Kvd::Shards;

seed();
$ENV{HOME} = test_dir(); # no ~/.kvpass
my $node = Kvd::Test->new('main')->init(audit_log => 'audit.log')->start;
my $port = $node->port;

sub local_ctl { return run_command(kvd_bin('kvctl'), '-D', $node->dir, '--timeout', '50s', @_) }
sub as_user
{
	my ($user, $password, @args) = @_;
	return run_command(kvd_bin('kvctl'), '-u', "kv://$user:$password\@127.0.0.1:$port/?timeout=50s", @args);
}

# --- users as kvctl makes them ------------------------------------------------------------------------------
my %password;
sub add
{
	my ($name, @rights) = @_;
	my $r = local_ctl('user', 'add', $name, @rights);
	is($r->{code}, 0, "user $name is made") or diag $r->{err};
	chomp($password{$name} = $r->{out});
	like($password{$name}, qr/\A[\w-]{24}\z/, '... with a random password');
	return;
}

is(local_ctl('auth')->{out}, "open\n", 'a cluster of before is open');
$node->client->put($_, 'v') for qw(app:1 app:secret:1 b r w);
add('reader', '--grant', '=r');
add('writer', '=w');
add('both', '=rw');
add('app', 'app:=rw', 'app:secret:=');
add('monitor', '--monitor');
add('backup', '--backup');
add('nobody');
add('boss', '--admin');
my $r = local_ctl('user', 'add', 'boss');
is($r->{code}, 4, 'a name is one user');
like($r->{err}, qr/there is a user boss already/, '... and it says so');
isnt(local_ctl('user', 'add', 'a b')->{code}, 0, 'a name without blanks');
is($node->kvctl('get', 'b')->{out}, 'v', 'whoever does not log in may do everything, as before');
is(local_ctl('auth', 'required')->{out}, "required\n", 'now everybody has to log in');
$r = $node->kvctl('get', 'b');
is($r->{code}, 4, '... and is refused');
like($r->{err}, qr/kvctl -D DIR user add NAME --admin.*kvctl -D DIR auth open/, '... with both ways out');
is(as_user('boss', $password{boss}, 'get', 'b')->{out}, 'v', 'who logs in is served');
isnt(as_user('boss', 'x' x 24, 'get', 'b')->{code}, 0, '... with the right password');

# --- the longest prefix decides -----------------------------------------------------------------------------
my @app = ('app', $password{app});
is(as_user(@app, 'get', 'app:1')->{out}, 'v', 'a key of the prefix is read');
is(as_user(@app, 'put', 'app:2', 'x')->{code}, 0, '... and written');
$r = as_user(@app, 'get', 'app:secret:1');
like($r->{err}, qr/user app may not read this key: the grant for "app:secret:" is -/, 'a longer one takes some out');
like(as_user(@app, 'get', 'b')->{err}, qr/no grant has its prefix/, 'other keys are not there for it');
$r = as_user(@app, 'scan', '--keys');
like("$r->{code} $r->{out}$r->{err}", qr/\A2 kvctl: .*what you may not read is left out.*--yes/, 'a scan is refused');
$r = as_user(@app, qw(scan --keys --yes));
is(join(' ', $r->{out} =~ /^(\S+)/mg), 'app:1 app:2', 'with --yes, it gives what may be read ...');
$r = as_user(@app, qw(scan --keys --reverse --yes));
is(join(' ', $r->{out} =~ /^(\S+)/mg), 'app:2 app:1', '... in reverse, too');
is(as_user(@app, qw(count --yes))->{out}, "2\n", '... and so does count');
{
	my $c = $node->client(user => 'app', password => $app[1]);
	my @ranges = (['app:', 'app:s'], ['app:', 'app:t'], ['app:', 'app;'], ['app:', undef], ['a', 'app:s'],
		['app:t', 'b']);
	my @read = map { $c->scan(start => $_->[0], end => $_->[1])->{status} } @ranges;
	is("@read", 'OK' . ' DENIED' x 5, 'who asks for a range without more words needs the right to all of it');
	my @deleted = map { $c->drop_range($_->[0] . '9', $_->[1])->{status} } @ranges;
	is("@deleted", 'OK' . ' DENIED' x 5, '... who deletes one, too');
}

# --- connections know their users ---------------------------------------------------------------------------
my %client = map { $_ => Kvd::Redis->new($port) } qw(boss reader writer);
is($client{$_}->call('AUTH', $_, $password{$_}), 'OK', "$_ logs in by the Redis protocol") for sort keys %client;
my %listed = map { /\buser=(\S+)/ => 1 } split /\n/, $client{boss}->call('CLIENT', 'LIST');
is_deeply([ sort keys %listed ], [qw(boss reader writer)], 'CLIENT LIST names the user of each connection');
like($client{boss}->call('CLIENT', 'INFO'), qr/ user=boss /, '... and so does CLIENT INFO');
is($client{boss}->call('CLIENT', 'KILL', 'USER', 'reader'), 1, 'who is sent away by name');
ok(!eval { $client{reader}->call('PING') }, '... is gone');
is($client{writer}->call('PING'), 'PONG', '... and nobody else');
%client = ();

# --- rights change at once, on connections that are open ----------------------------------------------------
my $c = $node->client(user => 'both', password => $password{both});
is($c->put('x', 1)->{status}, 'OK', 'a client writes');
is(local_ctl('user', 'revoke', 'both', '')->{code}, 0, 'its right is taken away');
is($c->put('x', 2)->{status}, 'DENIED', '... which its next request meets');
is($c->get('x')->{status}, 'DENIED', '... reading, too');
is(local_ctl('user', 'grant', 'both', 'x=r')->{code}, 0, 'it gets another one');
is($c->get('x')->{value}, '1', '... and uses it');
is(local_ctl('user', 'set', 'both', '--disable')->{code}, 0, 'it is switched off');
is($c->get('x')->{status}, 'DENIED', '... which ends its rights');
isnt(as_user('both', $password{both}, 'get', 'x')->{code}, 0, '... and logins');

# --- so many connections at a time --------------------------------------------------------------------------
add('few', '--grant', '=r', '--connections', '2');
my @few = ('few', $password{few});
my @open = map { $node->client(user => 'few', password => $password{few}) } 1 .. 2;
my $third = as_user(@few, 'get', 'b');
isnt($third->{code}, 0, 'a third connection of a user who may have two');
like($third->{err}, qr/user few may have 2 connections to this node.*user set few --connections N/, '... and why not');
like(local_ctl('user', 'show', 'few')->{out}, qr/\t2\t[^\t]*$/m, 'the limit is shown');
is(as_user('boss', $password{boss}, 'get', 'b')->{out}, 'v', 'others come in');
pop @open;
poll_until(sub { as_user(@few, 'get', 'b')->{code} == 0 }, 60, 'a connection to be over');
is(local_ctl('user', 'set', 'few', '--connections', '0')->{code}, 0, 'no limit any more');
push @open, map { $node->client(user => 'few', password => $password{few}) } 1 .. 4;
is($open[-1]->get('b')->{value}, 'v', '... and many come in');
@open = ();

# --- groups, networks, times, second passwords --------------------------------------------------------------
is(local_ctl('user', 'add', 'staff', 'g:=rw', '--no-password')->{code}, 0, 'a group is a user without a password');
is(local_ctl('user', 'grant', 'nobody', '--group', 'staff')->{code}, 0, '... that others are in');
is(as_user('nobody', $password{nobody}, 'put', 'g:1', 'x')->{code}, 0, 'who may do what it may');
$r = local_ctl('user', 'set', 'nobody', '--group', 'stuff');
like($r->{err}, qr/there is no group stuff\. Groups are: staff/, 'there has to be such a group');
is(local_ctl('user', 'revoke', 'nobody', '--group', 'staff')->{code}, 0, 'who leaves it');
isnt(as_user('nobody', $password{nobody}, 'put', 'g:1', 'x')->{code}, 0, '... may not any more');
is(local_ctl('user', 'set', 'app', '--from', '192.0.2.0/24')->{code}, 0, 'a user for another network');
isnt(as_user(@app, 'get', 'app:1')->{code}, 0, '... does not come in from here');
is(local_ctl('user', 'set', 'app', '--from', 'anywhere')->{code}, 0, '... but from anywhere');
is(as_user(@app, 'get', 'app:1')->{out}, 'v', '... it does');
$r = local_ctl('user', 'passwd', 'app', '--add');
chomp(my $new = $r->{out});
is(as_user('app', $new, 'get', 'app:1')->{out}, 'v', 'a second password works');
is(as_user(@app, 'get', 'app:1')->{out}, 'v', '... and so does the first');
is(local_ctl('user', 'passwd', 'app', '--drop-old')->{code}, 0, 'until it is dropped');
isnt(as_user(@app, 'get', 'app:1')->{code}, 0, '... then only the second one does');
is(as_user('app', $new, 'get', 'app:1')->{out}, 'v', '... as before');

is(local_ctl('user', 'grant', 'nobody', '--group', 'staff')->{code}, 0, 'a member again');
is(local_ctl('user', 'del', 'staff')->{code}, 0, 'a group is deleted');
is(local_ctl('user', 'add', 'staff', '--admin', '--no-password')->{code}, 0, '... and another one gets its name');
isnt(as_user('nobody', $password{nobody}, 'config', 'list')->{code}, 0, '... which has no members yet');
like(local_ctl('user', 'add', 'x', '--group', 'x')->{err}, qr/cannot be its own group/, 'nobody is in himself');

# --- one's own password -------------------------------------------------------------------------------------
spew(test_dir() . '/new', "my own choice\n");
my @change = ('user', 'passwd', '--password-file', test_dir() . '/new');
$c = $node->client(user => 'nobody', password => $password{nobody});
is(as_user('nobody', $password{nobody}, @change)->{code}, 0, 'a user without any right changes his password');
$password{nobody} = 'my%20own%20choice';
$r = as_user('nobody', $password{nobody}, 'user', 'show');
like($r->{out}, qr/^nobody\t/m, '... logs in with it, and sees himself') or diag $r->{err};
for my $more ([ '--admin' ], [ '--grant', '=rw' ], [ '--valid', '0' ]) {
	$r = as_user('nobody', $password{nobody}, @change, @$more);
	like($r->{err}, qr/needs the permission admin/, "... but cannot add @$more");
}
like(as_user('nobody', $password{nobody}, qw(user passwd --no-password))->{err}, qr/needs the permission admin/,
	'... or do without a password');
$r = as_user('nobody', $password{nobody}, 'user', 'passwd', 'boss');
like($r->{err}, qr/needs the permission admin/, '... nor change others');
is(local_ctl('user', 'set', 'nobody', '--disable')->{code}, 0, 'who is switched off');
isnt($c->call($CMD{USER}, pack('C x3 V v', 3, 0, 0) . pack('v/a', 'passwords=1'))->{status}, 'OK',
	'... changes nothing by a connection that he has');
like(local_ctl(@change)->{err}, qr/you have not logged in as a user: name the user/, 'the directory\'s key is no user');

# --- nobody is locked out -----------------------------------------------------------------------------------
for my $last ([qw(user del boss)], [qw(user revoke boss --admin)], [qw(user set boss --disable)]) {
	$r = local_ctl(@$last);
	like($r->{err}, qr/this is the last administrator/, "@$last is refused");
}
is(local_ctl('user', 'passwd', 'boss')->{code}, 0, 'a forgotten password is replaced from the directory');
is(local_ctl('auth', 'open')->{out}, "open\n", '... and the door opened');
is(local_ctl('user', 'del', 'boss')->{code}, 0, 'then the last administrator may go');
like(local_ctl('auth', 'required')->{err}, qr/no administrator who can log in/, '... but the door not be closed');

# --- the log of it ------------------------------------------------------------------------------------------
my $audit = slurp($node->dir . '/audit.log');
like($audit, qr/"user":"#local","login":"admin\.key".*"user add","object":"app grant=app:=rw/, 'changes are noted');
like($audit, qr/"user":"app".*"action":"refused".*"result":"DENIED"/, '... and refusals');
my $all = join '', $node->log, map { slurp($_) } grep {-f} glob $node->dir . '/* ' . $node->dir . '/{wal,tables}/*';
my @found = grep { index($all, $_) >= 0 } values %password, $new;
is_deeply(\@found, [], 'no file has a password');
is($node->stop, 0, 'stop');

# --- several shards have the same users ------------------------------------------------------------------------------
my $house = test_dir() . '/secret';
is(run_command(kvd_bin('kvd'), '--make-secret', $house)->{code}, 0, 'a secret');
my $shards = Kvd::Shards->new(2, peer_secret_file => $house)->start;
my ($one, $two) = $shards->nodes;
$r = run_command(kvd_bin('kvctl'), '-D', $one->dir, 'user', 'add', 'all', 'x=rw');
is($r->{code}, 0, 'a user is made on all shards') or diag $r->{err};
chomp(my $secret = $r->{out});
for my $shard ($one, $two) {
	my $there = eval { $shard->client(user => 'all', password => $secret) };
	is(ref $there, 'Kvd::Client', 'it logs in to ' . $shard->name) or diag $@;
}
is($_->stop, 0, 'stop') for $shards->nodes;
done_testing;
