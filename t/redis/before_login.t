#!/usr/bin/perl
#
# before_login.t - a Redis client that has not logged in gets NOAUTH for all but a few commands.
#
# Why so: each command that such a client reaches is a way to take memory or to meet a fault. The list here is written
# from doc/users.md, and all other commands of the server's table have to be refused.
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
sub ctl { return run_command(kvd_bin('kvctl'), '-D', $node->dir, @_) }
sub connection { return Kvd::Redis->new($node->port) }
sub words { return map { /\A[-+](\w+)/ ? $1 : shown($_) } @_ }

my @commands = map { @{ $_->[9] } ? @{ $_->[9] } : $_ } @{ connection()->call('COMMAND') };
my $password = ctl(qw(user add boss --admin))->{out} =~ s/\n//r;
my $early = connection();
$early->ask(['MULTI'], [qw(SET early 1)]);
is(ctl(qw(auth required))->{code}, 0, 'all have to log in');

my $allowed = qr/\A(?:auth|hello|quit|reset|ping|role|client\|set(?:info|name)|cluster\|(?:nodes|shards|slots)
	|sentinel\|.*|p?(?:un)?subscribe|kvd\|(?:anonymous|auth|login|passed|shard))\z/x;
my @served;
for my $command (@commands) {
	my ($name, $arity) = @$command;
	my @request = split /\|/, $name;
	push @request, 1 while @request < abs $arity;
	push @served, $name if $name !~ $allowed && connection()->call(@request) !~ /\ANOAUTH /;
}
cmp_ok(scalar @commands, '>', 100, 'the server lists its commands');
is("@served", '', 'all but a few are refused');
is(connection()->call('PING'), 'PONG', 'a probe is answered');
is(connection()->call('ROLE')->[0], 'master', '... and so is the question for the leader');
like(connection()->call(qw(CONFIG HELP)), qr/\ANOAUTH /, 'help needs a login');

say_why('a login inside of a transaction ended the read of that transaction, and with it the node');
my @gets = ([qw(GET a)]) x 256;
is_deeply([ words(connection()->ask(['MULTI'], [qw(AUTH nobody wrong)], @gets, ['EXEC'])) ],
	[ 'NOAUTH', 'WRONGPASS', ('NOAUTH') x 257 ], 'no transaction begins without a login');
my @login = ('AUTH', 'boss', $password);
is_deeply([ words(connection()->ask(\@login, ['MULTI'], [qw(AUTH nobody wrong)], @gets, ['EXEC'])) ],
	[ 'OK', 'OK', 'ERR', ('QUEUED') x 256, 'EXECABORT' ], 'no login happens inside of one');
is_deeply([ words($early->ask(['EXEC'], [ 'AUTH', 'boss', $password ], [qw(EXISTS early)])) ],
	[ 'NOAUTH', 'OK', ':0\r\n' ], 'a transaction that began before a login was required does nothing');

say_why('login_timeout also counts while the server waits for the client to read');
is(ctl(qw(config set login_timeout 1s))->{code}, 0, 'a short login_timeout');
local $SIG{PIPE} = 'IGNORE';
my $deaf = connection();
my $pings = Kvd::Redis::encoded('PING', 'x' x 900) x 1000;
local $SIG{ALRM} = sub { die "still open\n" };
alarm 45; # less than client_timeout
eval { $deaf->send_bytes($pings) for 1 .. 100 };
alarm 0;
like($@, qr/\Acannot send/, 'a client that sends and never reads is closed');
unlike($node->log, qr/PANIC/, 'the node has not restarted');

done_testing;
