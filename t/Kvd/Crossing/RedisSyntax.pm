package Kvd::Crossing::RedisSyntax;

# Reads the commands of a server from COMMAND and COMMAND DOCS, and draws arguments from the syntax that they describe.
#
# A new command needs nothing here, unless it has an argument with a new name. Then %VALUES needs a row.

use strict;
use warnings;
use Kvd::Rdb qw(payload);
use Kvd::Shards;
use Kvd::Crossing::Binary;
use Kvd::Crossing::Data;
use Kvd::Crossing::Draw;
use Kvd::Crossing::Identities;
use Kvd::Crossing::Site;

# A script that releases a lock, and the digest that SCRIPT LOAD gives for it.
my $DIGEST = '68861aa8724846c4d49fb1b44ff4aa7d57e0fe5c';
my $SCRIPT = 'if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end';

my $NUMBER_OF_KEYS = 'draw() replaces this';
my $NUMBER_OF_FIELDS = 'draw() replaces this, too';

# The types of the keys that a command takes, by its name or its group. '' stands for a string.
my %TYPES_OF = (sort => [qw(list set zset)], sort_ro => [qw(list set zset)], geo => ['zset'], 'sorted-set' => ['zset'],
	generic => [ qw(hash list set stream zset), ('') x 3 ], map { ($_ => [$_]) } qw(hash json list set stream));

# Each of the other scripts reads its key first. Two go on to a hidden key that the request does not name.
my $READ = "redis.call('exists', KEYS[1])";
my @LUA = map {"$READ $_"} "return redis.pcall('get', KEYS[1])",
	"redis.call('set', KEYS[1], ARGV[1]) return {redis.pcall('incr', KEYS[1])}",
	"return {pcall(redis.call, 'get', '" . HIDDEN . "1')}", "return redis.pcall('set', '" . HIDDEN . "2', ARGV[1])";

# The same as the functions f0, f1 ... of a library, which every server has.
sub library
{
	return join "\n", '#!lua name=crossing',
		map {"redis.register_function('f$_', function(KEYS, ARGV) $LUA[$_] end)"} 0 .. $#LUA;
}

sub small { return pick(0, 1, 2, 5, -1, -3, 100) }
# Values with control characters make invalid JSON.
sub json_value
{
	my $value = $_[0]{value}->();
	return pick(qq("$value"), qq("$value"), qq({"n":1,"l":["$value"]}), 20);
}

sub guest { return Kvd::Crossing::Identities::GUEST }

# Values by the name of the argument, or by "COMMAND NAME". Each function gets the context of draw().
my @VALUES = (
	[ qr/\A(?:key\d?|destkey|newkey|source|destination)\z/, sub { $_[0]{key}->() } ],
	[ 'internal-key', sub { "\1" . $_[0]{key}->() } ],
	[ qr/\Ajson\.num\w+ value\z/, \&small ],
	[ qr/\Ajson\.\w+ value\z/, \&json_value ],
	[ qr/\Ajson\.\w+ index\z/, \&small ],
	[ 'path', sub { pick(qw($ $ . .n .l .t $.* $..n $.l $.l[-1] $.new $.on $.l[?(@>1)] $.l[)) } ],
	[ qr/\A(?:indent|newline|space)\z/, sub {' '} ],
	[ 'setbit value', sub { pick(0, 1) } ],
	[ 'bitfield value', \&small ],
	[ 'client|setinfo value', sub {'crossing'} ],
	[ 'config|set value', sub {0} ],
	[ 'config|get parameter', sub {'tcp-keepalive'} ], # not every user may read this one
	[ qr/\A(?:value|arg|message|field|member|element)\z/, sub { $_[0]{value}->() } ],
	[ qr/\A(?:start|end|increment|decrement|min-match-len)\z/, \&small ],
	[ 'offset', sub { pick(0, 1, 7, 30, 200) } ],
	[ qr/\Akvd\|changes (?:skip|behind|question)\z/, \&small ],
	[ qr/\Akvd\|(?:programs|anonymous) argument\z/, sub {0} ],
	[ 'bit', sub { pick(0, 1) } ],
	[ qr/\Abitfield(?:_ro)? type\z/, sub { pick(qw(u8 i5 u1 i64)) } ],
	[ 'scan type', sub { pick(qw(string list)) } ],
	[ 'client|list type', sub {'normal'} ],
	[ 'seconds', sub { chance(10) ? -1 : draw_seconds() } ],
	[ 'milliseconds', sub { chance(10) ? 0 : 1000 * draw_seconds() } ],
	[ 'unix-time-seconds', sub { chance(10) ? 1 : draw_time() } ],
	[ 'unix-time-milliseconds', sub { chance(10) ? 1 : 1000 * draw_time() } ],
	[ qr/\A(?:db|destination-db|index\d?)\z/, sub { chance(10) ? 99 : below(DATABASES) } ],
	[ 'channel', sub { chance(30) ? '+switch-master' : $_[0]{key}->() } ],
	[ 'shardchannel', sub { $_[0]{key}->() } ],
	[ 'kind', sub { below(3) } ],
	[ 'prefix', sub { draw_prefix() } ],
	[ qr/\Ap(?:un)?subscribe pattern\z/, sub { chance(50) ? '+switch-*' : draw_prefix() . '*' } ],
	[ 'pattern', sub { draw_prefix() . pick('*', '*', '?', '[12]') } ],
	[ 'count', sub { pick(100, 1000) } ],
	[ qr/\A(?:cursor|numreplicas|id)\z/, sub {0} ],
	[ 'timeout', sub {1} ],
	[ 'numkeys', sub {$NUMBER_OF_KEYS} ],
	[ qr/\Anum(?:fields|ids)\z/, sub {$NUMBER_OF_FIELDS} ],
	[ 'bits', sub { pick(8, 5000) } ],
	[ 'numlocal', sub { pick(0, 1) } ],
	[ 'digest', sub { pick(qw(65cd25028f98f158 short)) } ],
	[ 'limit', sub { pick(0, 1, 2) } ],
	[ 'by-pattern', sub { pick(OWN . '*', HIDDEN . '*', OWN . 'hash*->one') } ],
	[ 'get-pattern', sub { pick('#', OWN . '*', HIDDEN . '*') } ],
	[ 'version', sub { pick(0, 1) } ],
	[ 'slot', sub { pick(0, Kvd::Shards::slot(TAG)) } ],
	[ qr/\A(?:script|kvd\|scripts arg)\z/, sub { pick($SCRIPT, @LUA) } ],
	[ 'function', sub { 'f' . below(@LUA + 1) } ],
	[ qr/\A(?:function-code|library-name|serialized-libraries)\z/, \&library ],
	[ qr/\Akvd\|(?:part|batch) (?:place|arg)\z/, sub { $_[0]{key}->() } ],
	[ 'kvd|changes scope', sub { $_[0]{key}->() } ],
	[ 'kvd|changes channels', sub { $_[0]{key}->() } ],
	[ 'kvd|may subcommand', sub {'GET'} ],
	[ 'kvd|scripts command', sub {'SCRIPT'} ],
	[ 'kvd|scripts subcommand', sub {'LOAD'} ],
	[ 'sha1', sub {$DIGEST} ],
	[ 'protover', sub { pick(2, 3, 4) } ],
	[ 'username', \&guest ],
	[ 'password', sub { chance(10) ? 'wrong' : Kvd::Crossing::Site::first_password(guest()) } ],
	[ 'payload', sub { Kvd::Crossing::Binary::node_auth_payload() } ],
	[ qr/\A(?:connection-name|clientname|module-name|event)\z/, sub {'crossing'} ],
	[ qr/client-id/, sub {999_999_999} ],
	[ 'ip:port', sub {'127.0.0.1:1'} ],
	[ 'master-name', sub { pick(qw(mymaster mymaster other)) } ],
	[ qr/\A(?:command|command-name)\z/, sub { pick(qw(get mset nothing)) } ],
	[ qr/\Ab\w+(?:pop\w*|move) timeout\z/, sub {0.002} ],
	[ qr/\A(?:xread|xreadgroup|kvd\|await) milliseconds\z/, sub {2} ],
	[ qr/\A(?:lindex index|lset index|lrem count|stop|rank|num-matches|len|threshold|entries-\w+)\z/, \&small ],
	[ qr/\Akvd\|(?:try|recall|await) command\z/, sub { ('BLPOP', draw_key('list')) } ],
	[ qr/\Akvd\|(?:try|recall|await) arg\z/, sub {0} ],
	[ 'pivot', sub { $_[0]{value}->() } ],
	[ 'xadd id', sub { pick(qw(1-* 2-* 3)) } ],
	[ 'xreadgroup id', sub { pick(qw(> > 0)) } ],
	[ qr/\A(?:x\S+ (?:id|start)|last-id|max-deleted-id)\z/, sub { pick(qw(0 1-1 2)) } ],
	[ qr/\Ax\w+ end\z/, sub { pick(qw(+ + 1)) } ],
	[ 'operator', sub {'='} ],
	[ qr/\A(?:group|consumer)\z/, sub { pick(qw(one one one two)) } ],
	[ qr/\A(?:min-idle-time|ms)\z/, sub {0} ],
	[ qr/\Az\w*lex\w* min\z/, sub {'-'} ], # other ranges of members need equal scores
	[ qr/\Az\w*lex\w* max\z/, sub {'+'} ],
	[ qr/\A(?:score|min|max)\z/, \&small ],
	[ 'weight', sub { pick(1, 2, 0.5) } ],
	[ qr/\Amember[12]\z/, sub { $_[0]{value}->() } ],
	[ qr/\A(?:longitude|latitude)\z/, sub { pick(13.4, 13.5, 38) } ],
	[ qr/\A(?:radius|width|height)\z/, sub { pick(20, 5000) } ],
	[ 'unit', sub { pick(qw(km mi)) } ],
	[ qr/\Arestore\S* serialized-value\z/,
		sub { payload(pick("\0\3one", "\1\2\1a\1b", "\4\1\1f\1v", "\1\5")) } ],
	[ qr/\Arestore\S* (?:ttl|seconds|frequency)\z/, sub {0} ],
	[ 'ticket', sub { sprintf '%024x%024x', below(2**30), below(2**30) } ],
	[ qr/\Akvd\|revert (?:moment|shard)\z/, sub {'none'} ], # each server has another history: see t/undo
	[ 'kvd|revert cursor', sub { $_[0]{key}->() } ],
	[ 'kvd|fill type', sub {'list'} ],
	[ 'kvd|fill count', sub { pick(qw(NEW ABSENT 4)) } ],
	[ 'items', sub { pick("\1\1a\1\1b", "\2") } ],
	[ 'kvd|limit bytes', sub {100_000} ],
	[ 'kvd|setting name', sub {'slow_log_length'} ],
	[ 'kvd|setting value', sub {128} ],
	[ 'category', sub {'read'} ],
	[ 'parameter', sub {'timeout'} ],
	[ 'section', sub { pick(qw(server keyspace replication all)) } ],
);

# Arguments that are sent exactly once. AUTH and EVAL would mostly fail otherwise, and each channel has its own answer.
# With its count, SPOP takes all members, so that no server chooses among them.
my $SENT_ONCE =
	qr/\A(?:auth username|spop count|kvd\S+ arg|(?:eval|fcall|xread)\w* (?:key|arg|id)|[ps]?(?:un)?subscribe \w+)\z/;

sub value_for
{
	my ($command, $name) = @_;
	for my $wanted ("$command $name", $name) {
		ref $_->[0] ? $wanted =~ $_->[0] : $wanted eq $_->[0] and return $_->[1] for @VALUES;
	}
	die "the crossing test cannot draw the argument '$name' of $command: add a row to \@VALUES in " . __FILE__ . "\n";
}

sub argument_of
{
	my ($command, $fields) = @_;
	my %argument = @$fields;
	$argument{$_} = 1 for @{ $argument{flags} || [] };
	delete $argument{optional} if "$command $argument{name}" eq 'client|kill client-id'; # else it may end others
	delete @argument{qw(optional multiple)} if "$command $argument{name}" =~ $SENT_ONCE;
	if ($argument{arguments}) {
		$argument{arguments} = [ map { argument_of($command, $_) } @{ $argument{arguments} } ];
	} elsif ($argument{type} ne 'pure-token') {
		$argument{draw} = value_for($command, $argument{name});
	}
	return \%argument;
}

sub commands_of
{
	my ($info, $all_docs) = @_;
	my ($name, $arity, $flags, $first, $last, $step, @rest) = @$info;
	my %docs = @{ $all_docs->{$name} };
	my $command = { name => $name, first => $first, last => $last, step => $step, group => $docs{group},
		(map { ($_ => 1) } @$flags), arguments => [ map { argument_of($name, $_) } @{ $docs{arguments} || [] } ] };
	$command->{write} = 1 if $name =~ /\A(?:eval|evalsha|fcall|s?publish|script\|(?:flush|load))\z/;
	$command->{readonly} = 1
		if $name =~ /\A(?:cluster\|countkeysinslot|function\|(?:dump|list|stats)|script\|exists)\z/;
	my @children = map { commands_of($_, { @{ $docs{subcommands} } }) } @{ $rest[3] };
	return (@children && $arity < -1 ? () : $command), @children;
}

# All commands and subcommands: { name, group, first, last, step, arguments, and each flag such as write }.
# Here the commands on scripts and messages have write or readonly too, because they need the leader.
sub read_commands
{
	my ($client) = @_;
	my %docs = @{ $client->call('COMMAND', 'DOCS') };
	return map { commands_of($_, \%docs) } @{ $client->call('COMMAND') };
}

sub words_of
{
	my ($argument, $context) = @_;
	my $is_wide = $argument->{multiple} && $context->{width};
	return if $argument->{optional} && !$is_wide && chance(55);
	my $times = $is_wide ? $context->{width} : $argument->{multiple} ? pick(1, 2, 2, 3) : 1;
	my @parts = @{ $argument->{arguments} || [] };
	return map {
		($argument->{token} // (), $argument->{draw} ? $argument->{draw}->($context) : (),
			map { words_of($_, $context) } $argument->{type} eq 'oneof' ? pick(@parts) : @parts)
	} 1 .. $times;
}

# The words of a request. Context: key and value (functions that give the next one), width (how often an argument is
# repeated that may be).
sub draw
{
	my ($command, %context) = @_;
	my $types = $TYPES_OF{ $command->{name} } // $TYPES_OF{ $command->{group} };
	%context = (key => sub { draw_key($types && pick(@$types)) }, value => \&draw_value, %context);
	my @words = (split(/\|/, uc $command->{name}), map { words_of($_, \%context) } @{ $command->{arguments} });
	my $step = $command->{name} =~ /\A[hm]setex\z/ ? 2 : 1; # from one key or field to the next
	for my $at (grep { $words[$_] eq $NUMBER_OF_KEYS } 0 .. $#words) {
		$words[$at] = 0;
		$words[$at]++ while is_key($words[ $at + $step * $words[$at] + 1 ] // '');
	}
	$words[$_] = ($#words - $_) / $step for grep { $words[$_] eq $NUMBER_OF_FIELDS } 0 .. $#words;
	return @words;
}

sub is_key { return index($_[0], TAG) == 0 }

sub keys_in
{
	my ($command, @words) = @_;
	return grep { is_key($_) } @words if $command->{movablekeys};
	return if !$command->{first};
	my $last = $command->{last} < 0 ? @words + $command->{last} : $command->{last};
	my ($first, $step) = @$command{qw(first step)};
	return map { $words[$_] // () } grep { ($_ - $first) % $step == 0 } $first .. $last;
}

1;
