#!/usr/bin/perl
#
# redis_users.t - kvctl user import gives nobody more than Redis did, unless it has said so and was told to.
#
# Why so: only Redis knows what a line means. So a Redis has the users, and both servers answer ACL DRYRUN for each
# user, each command and several names. Every difference has to be one that the import has named.
# t/security/access.t shows that kvd's ACL DRYRUN agrees with what the commands do.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Test;

$ENV{HOME} = test_dir();    # no ~/.kvpass
my $port = start_redis() // plan skip_all => 'redis-server 7.0 is not installed';
my $node = Kvd::Test->new('main')->init->start;
my ($redis, $kvd) = map { Kvd::Redis->new($_) } $port, $node->port;

# The lines that kvd can express.
my %EQUAL = (
	admin => '~* &* +@all',
	words => 'allkeys allchannels allcommands',
	no_debug => '~* &* +@all -debug -replicaof',
	no_admin => '~* &* +@all -@admin',
	careful => '~* &* +@all -@dangerous',
	with_info => '~* &* +@all -@dangerous +info +keys',
	no_flush => '~* &* +@all -flushall -flushdb',
	no_keys => '~* &* +@all -keys -config -shutdown',
	no_lua => '~app:* &app:* +@all -@scripting',
	sessions => '~app:* &* +@all',
	tenant => '~app:* &news* +@all -@admin -@dangerous',
	two => '~app:* ~other:* resetchannels +@all -@dangerous',
	reader => '~* +@read +select',
	client => '~app:* +@read +@connection -@dangerous',
	read_only => '%R~* &* +@all -@dangerous',
	mixed => '%R~* ~app:* +@read +@write +@transaction +select',
	nested => '%R~app:* ~app:x* +@all -@admin',
	not_write => '~* &* +@all -@write -@admin -@scripting',
	bus => 'resetkeys &news* +@pubsub',
	events => '~app:* &__key* +@read +@pubsub +@connection -@admin',
	lua => '~app:* +@read +@write +@scripting +select -@dangerous',
	replica => '+psync +replconf +ping',
	again => '~* &* +@all reset on >again ~app:* +@read +select');
# The lines that need the operator's word.
my %WIDER = (
	first_db => '~* +@read',
	cache => '~app:* +get +set +del',
	hashes => '~* +@hash',
	writer => '~app:* +@write',
	blind => '%W~app:* +@all -@admin',
	halves => '%R~app:* %W~app:x* +@all -@admin',
	no_del => '~* &* +@all -@admin -del -unlink',
	pattern => '~app:*:cache +@all -@admin',
	one_key => '~app +@read',
	one_channel => '&news +@pubsub',
	publisher => '&* +publish',
	evaluates => '~app:* +@read +@write +eval +evalsha',
	exporter => '~* +@connection +info +config|get +slowlog +latency +cluster|info +scan +type',
	narrow_admin => '~* &news* +@all');
my %LINE = (%EQUAL, %WIDER);
my @users = sort keys %LINE;
$redis->call(qw(ACL SETUSER), $_, 'on', ">$_", split ' ', $LINE{$_}) eq 'OK' or die "Redis refuses $_" for @users;

sub import_users
{
	my $r = $node->kvctl(qw(user import), "redis://127.0.0.1:$port", @_);
	$r->{result} = { map { split /\t/ } split /\n/, $r->{out} };
	return $r;
}

my $r = import_users('--dry-run');
is_deeply($kvd->call(qw(ACL USERS)), ['default'], 'a dry run stores nobody');
is($r->{result}{admin}, 'would be imported', '... and says what would happen');
$r = import_users();
is_deeply($r->{result},
	{ default => 'not needed', (map { ($_ => 'imported') } keys %EQUAL), map { ($_ => 'left out') } keys %WIDER },
	'only the users that get no more are imported') or diag $r->{err};
is($r->{code}, 4, '... and the exit code tells of the others');
is_deeply([ sort grep { $_ ne 'default' } @{ $kvd->call(qw(ACL USERS)) } ], [ sort keys %EQUAL ],
	'... which kvd lacks');
$r = import_users(map { ('--accept-more', $_) } keys %WIDER);
is_deeply($r->{result},
	{ default => 'not needed', (map { ($_ => 'exists') } keys %EQUAL), map { ($_ => 'imported') } keys %WIDER },
	'--accept-more takes the others');
is($r->{code}, 0, '... with success');
like($r->{err}, qr/every user of kvd may send the commands that touch no data/, 'the common commands are named');
like($r->{err}, qr/: events: it hears keyspace notifications only for the keys that it may read/,
	'a listener is told what it misses');

sub said
{
	my ($user, $what) = @_;
	return $r->{err} =~ /warning: $user: (?:more than in Redis: )?$what(.*)/ ? "$1 " : '';
}

sub commands_of
{
	my ($server) = @_;
	return map { @{ $_->[9] } ? @{ $_->[9] } : $_ } @{ $server->call('COMMAND') };
}
my %of_redis = map { ($_->[0] => $_) } commands_of($redis);
my @of_kvd = grep { !/\Akvd\|/ } map { $_->[0] } commands_of($kvd);
my $table = slurp("$FindBin::Bin/../../src/fe_utils/acl/commands.c");
is_deeply([ grep { my $parent = s/\|.*//r; $table !~ /[" ](?:\Q$_\E|\Q$parent\E)[" ]/ } @of_kvd ], [],
	'the translation knows each command of kvd');

# Every user may send these. Those of the last row tell or change only what is the user's own.
my %COMMON = map { ($_ => 1) } qw(asking discard echo exec info multi ping readonly readwrite role select time unwatch
	wait watch unsubscribe punsubscribe sunsubscribe acl|cat acl|genpass acl|whoami script|debug
	acl|dryrun acl|getuser script|exists script|flush function|flush);

sub is_common
{
	my ($c) = @_;
	return $COMMON{$c} || $c =~ /\A(?:cluster|command|pubsub)\||\Aclient\|(?!.*pause|unblock|no-evict)/;
}

# N stands for the name. Other commands have it as each argument.
my %ARGUMENTS = (
	(map { ($_ => '1 N') } qw(sintercard zdiff zinter zintercard zunion)),
	(map { ($_ => 'N 1 N') } qw(zdiffstore zinterstore zunionstore)),
	(map { ($_ => '1 N MIN') } qw(lmpop zmpop)), (map { ($_ => '0 1 N MIN') } qw(blmpop bzmpop)),
	(map { ($_ => 'x 0') } qw(eval eval_ro evalsha evalsha_ro fcall fcall_ro)),
	xread => 'STREAMS N 0', xreadgroup => 'GROUP g c STREAMS N >', georadius => 'N 0 0 1 m STORE N',
	georadiusbymember => 'N a 1 m STORE N', sort => 'N STORE N', pfmerge => 'N N', bitfield => 'N SET u8 0 1',
	'config|get' => 'dir');

sub request
{
	my ($command, $name) = @_;
	my @words = split /\|/, $command;
	my $arguments = $ARGUMENTS{$command} // 'N ' x (abs($of_redis{$command}[1]) - @words);
	return [ @words, map { $_ eq 'N' ? $name : $_ } split ' ', $arguments ];
}

my @NAMES = qw(app:1 app:x1 other:1 newsletter);
my @commands = grep { $of_redis{$_} && !is_common($_) } @of_kvd;
my @requests = map { my $c = $_; map { [ $c, $_, request($c, $_) ] } @NAMES } @commands;
cmp_ok(scalar @commands, '>', 200, 'most commands are compared');

for my $user (@users) {
	my @asked = map { [ qw(ACL DRYRUN), $user, @{ $_->[2] } ] } @requests;
	my ($there, $here) = map { [ map { $_ eq "+OK\r\n" } $_->ask(@asked) ] } $redis, $kvd;
	my $widens = said($user, '(?:as an administrator )?it could (?:read|write|use)');
	my (%more, %less);
	for my $i (0 .. $#requests) {
		my ($command, $name, $words) = @{ $requests[$i] };
		next if $here->[$i] == $there->[$i];
		if ($there->[$i]) {
			next if $command =~ /\A(?:keys|scan|dbsize|randomkey)\z/ && said($user, 'it can list');
			next if $command eq 'xreadgroup' && said($user, 'it cannot use xreadgroup');
			# Without any key, a user of Redis can still list them.
			next if $command =~ /\A(?:keys|scan|dbsize|randomkey)\z/ && $LINE{$user} !~ /~/;
			$less{"@$words"} = 1 if index(said($user, 'it cannot send'), " $command ") < 0;
		} elsif (index(said($user, 'it could also send'), " $command ") < 0) {
			next if $widens && $name =~ /\Aapp|\Anews/ || $widens =~ /all channels $/;
			# Redis takes only the very pattern of the line, and kvd each one that matches no other channels.
			next if $command eq 'psubscribe' && $redis->call(qw(ACL DRYRUN), $user, 'SUBSCRIBE', $name) eq 'OK';
			$more{"@$words"} = 1;
		}
	}
	is(join(', ', sort keys %more), '', "$LINE{$user}: nothing more than was said");
	is(join(', ', sort keys %less), '', "$LINE{$user}: nothing less than was said");
}

sub as
{
	my ($user, @requests) = @_;
	return (Kvd::Redis->new($node->port)->ask([ AUTH => $user, $user ], @requests))[-1];
}

$kvd->call(qw(RPUSH l 1));
for my $request ('KEYS *', 'SORT l', 'SORT_RO l', 'RESTORE k 0 x', 'RESTORE-ASKING k 0 x', 'FLUSHALL') {
	my @words = split ' ', $request;
	like(as(careful => \@words), qr/\A-NOPERM/, "-\@dangerous denies $request");
	like(as(careful => ['MULTI'], \@words, ['EXEC']), qr/NOPERM/, '... also in a transaction');
	like(as(careful => [ 'EVAL', 'return redis.call(unpack(ARGV))', 0, @words ]),
		qr/\A-.*may not/, '... and in a script')
		if has_lua();
}
is(as(with_info => [qw(KEYS l)]), "*1\r\n\$1\r\nl\r\n", 'a later rule allows one of them again');
if (has_lua()) {
	$kvd->call(qw(FUNCTION LOAD), "#!lua name=kept\nredis.register_function('f', function() return 1 end)");
	as($_ => [qw(FUNCTION FLUSH)]) for qw(reader careful);
	is($kvd->call(qw(FCALL f 0)), 1, 'FUNCTION FLUSH, which checks by itself, removes nothing');
}

is_deeply(value_of(as(bus => [qw(CONFIG GET databases)])), [ databases => 16 ], 'every user reads a harmless setting');
like(as(bus => [ qw(CONFIG GET), $_ ]), qr/\A\*2\r\n/, "... such as $_")
	for qw(notify-keyspace-events maxmemory-policy);
like(as(bus => [ qw(CONFIG GET), split ' ' ]), qr/\A-NOPERM .*monitor/, "... but not $_")
	for 'dir', '*', 'databases bind';

$redis->call(qw(ACL SETUSER reader +@write));
$redis->call(qw(ACL SETUSER sessions resetpass >newer));
$redis->call(qw(ACL SETUSER bus >second));
$redis->call(qw(ACL SETUSER one_database on >x ~* +@all -@admin -select));
$redis->call(qw(ACL SETUSER selects on >x ~a:* +@read), '(~b:* +@write)');
$redis->call(qw(ACL SETUSER anybody on nopass ~* +@read));
$r = import_users('--accept-more', 'selects', '--accept-more', 'anybody');
like($r->{err}, qr/reader: left out: kvd has a user of this name with other permissions/, 'an existing user stays');
like($r->{err}, qr/sessions: left out: kvd has this user already, with other passwords/,
	'a changed password is noticed');
is("@{ $r->{result} }{qw(bus lua)}", 'left out exists', '... and so is a further one');
like(as(reader => [qw(SET k v)]), qr/\A-NOPERM/, 'a user that is left out stays as it was');
like($r->{err}, qr/one_database: more than in Redis: .*all databases/,
	'a user that is kept from SELECT needs the word');
like($r->{err}, qr/selects: left out: it has a selector/, 'no word takes a selector');
like($r->{err}, qr/anybody: left out: it has nopass/, '... or a user without a password');
done_testing;
