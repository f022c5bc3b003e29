#!/usr/bin/perl
#
# acl.t - the reading part of ACL tells what users may do and what was refused, and only to those who may know it.
#
# t/security/access.t compares ACL DRYRUN with what each command does.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;

$ENV{HOME} = test_dir(); # no ~/.kvpass
my $node = Kvd::Test->new('main')->init->start;

sub kvctl
{
	my (@words) = @_;
	my $r = run_command(kvd_bin('kvctl'), '-D', $node->dir, @words);
	die "kvctl @words: $r->{err}" if $r->{code} != 0;
	return $r->{out} =~ s/\n\z//r;
}

my $anybody = Kvd::Redis->new($node->port);
is_deeply($anybody->call(qw(ACL LIST)), ['user default on nopass ~* &* +@all'], 'without users, anybody may do all');
like($anybody->call(qw(ACL GENPASS)), qr/\A[0-9a-f]{64}\z/, 'GENPASS gives 256 bits');
isnt($anybody->call(qw(ACL GENPASS)), $anybody->call(qw(ACL GENPASS)), '... new ones each time');
is(length $anybody->call(qw(ACL GENPASS 5)), 2, '... or as many as asked for');
like($anybody->call(qw(ACL GENPASS 4097)), qr/up to 4096/, '... up to a limit');

my %password = map { ($_->[0] => kvctl(qw(user add), @$_)) } [qw(boss --admin)], [ 'team', 'sh[a]red =r' ],
	[qw(app app:=rw app:ro:=r app:secret= log:=w --group team)], [qw(far far:=rw --from 192.0.2.0/24)], ['gone'],
	[qw(careful =rw --no-flush)];
kvctl(qw(user set gone --disable));
kvctl(qw(auth required));
my ($boss, $app) = map { my $c = Kvd::Redis->new($node->port); $c->call('AUTH', $_, $password{$_}); $c } qw(boss app);

is_deeply($boss->call(qw(ACL USERS)), [qw(app boss careful far gone team)], 'USERS');
my %app = @{ $boss->call(qw(ACL GETUSER app)) };
is($app{keys}, '~app:* %R~app:ro:* %~app:secret* %W~log:* %R~sh\[a\]red\x20*',
	"GETUSER has the grants, also a group's");
is_deeply([ @app{qw(flags passwords)} ], [ ['on'], [] ], '... and nothing of the password');
like($app{commands}, qr/\A\+\@all .*-config\|set/, '... and takes away the commands of administrators');
my %line = map { (/\Auser (\S+)/ => $_) } @{ $boss->call(qw(ACL LIST)) };
is($line{app}, "user app on @app{qw(keys channels commands)}", 'LIST says the same');
is($line{boss}, 'user boss on ~* &* +@all', '... of an administrator');
is($line{gone}, 'user gone off resetchannels -@all', '... of a disabled user');
like($line{careful}, qr/ -flushall -flushdb /, '... of a user that may not flush');
like($line{far}, qr/\Auser far on ~far:\* /, '... of a user from another network');
is($boss->call(qw(ACL WHOAMI)) . $boss->call(qw(SET any 1)), 'bossOK', 'the administrator is itself afterwards');
is($boss->call(qw(ACL GETUSER), $_), undef, "there is no user '$_'") for 'default', 'x' x 300;

for my $request ('COPY app:ro:1 app:1', 'RENAME app:ro:1 app:1', 'SET log:1 v', 'SET log:1 v NX', 'GET app:secret',
	'KEYS app:ro:*', 'KEYS app:*', 'ZUNIONSTORE app:z 1 app:ro:z', 'ZUNIONSTORE app:ro:z 1 app:z',
	'PUBLISH app:ro: m') {
	$boss->call(qw(SET app:ro:1 v));
	my @words = split / /, $request;
	my ($verdict) = $boss->ask([ qw(ACL DRYRUN app), @words ]);
	is($verdict eq "+OK\r\n", ($app->ask(\@words))[0] !~ /\A-NOPERM/, "DRYRUN is right about $request");
}
like($boss->call(qw(ACL DRYRUN app GET x)), qr/\Auser app may not read this key/, 'DRYRUN says what is missing');
like($boss->call(qw(ACL DRYRUN nobody GET x)), qr/ERR User 'nobody' not found/, '... and knows who exists');

is_deeply({ @{ $app->call(qw(ACL GETUSER app)) } }, \%app, 'a user may ask about itself');
is($app->call(qw(ACL DRYRUN app GET app:1)), 'OK', '... with DRYRUN, too');
my ($refusal) = $app->ask([qw(ACL GETUSER boss)]);
like($refusal, qr/\A-NOPERM/, '... but not about others');
is(($app->ask([ 'ACL', split / / ]))[0], $refusal, "$_ does not tell who exists")
	for 'GETUSER nobody', 'DRYRUN boss PING', 'DRYRUN nobody PING';
like(($app->ask([ 'ACL', $_ ]))[0], qr/\A-NOPERM/, "$_ is for administrators") for qw(USERS LIST LOG);

sub log_lines
{
	my (@count) = @_;
	return [ map { my %e = @$_; "@e{qw(count reason object username)}" } @{ $boss->call(qw(ACL LOG), @count) } ];
}

is($boss->call(qw(ACL LOG RESET)), 'OK', 'LOG RESET');
$app->call(@$_) for [qw(GET hidden)], [qw(GET hidden)], [qw(PUBLISH news m)], ['SAVE'], [qw(PUBSUB CHANNELS)];
Kvd::Redis->new($node->port)->call('AUTH', $_, 'wrong') for qw(app typed-password);
is_deeply(log_lines(), [ '1 auth AUTH (no user)', '1 auth AUTH app', '1 command save app', '1 channel news app',
	'2 key hidden app' ], 'LOG has the refusals, and no name that may be a password');
is_deeply(log_lines(1), ['1 auth AUTH (no user)'], '... as many as asked for');
my $entry = $boss->call(qw(ACL LOG 1))->[0];
is("@$entry[ grep { $_ % 2 == 0 } 0 .. $#$entry ]",
	'count reason context object username age-seconds client-info entry-id timestamp-created timestamp-last-updated',
	'... with the fields of Redis in their places');
$node->client(user => 'app', password => $password{app})->get('binary');
is(log_lines()->[0], '1 key binary app', '... also of other protocols');
$app->ask(map { [ 'GET', "hidden$_" ] } 1 .. 200);
is(scalar @{ log_lines(1000) }, 128, '... and keeps 128');

is($node->stop, 0, 'the node stops');
done_testing;
