#!/usr/bin/perl
#
# commands.t - kvd has all commands of Redis 7.0 for data, and COMMAND describes them as Redis does.
#
# Why so: cluster clients route a request by what COMMAND says of its keys, and send those to replicas that it calls
# read-only. The list comes from redis-server, so no command is forgotten.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;
use Kvd::Compare::Steps;

my $port = start_redis();
plan skip_all => 'redis-server 7.0 is not installed' if !$port;
my $node = Kvd::Test->new('main')->init->start;
my ($redis, $kvd) = map { Kvd::Redis->new($_) } $port, $node->port;
seed();

my $GROUPS = qr/\A(?:hash|list|set|sorted-set|stream|geo|hyperloglog)\z/;
my %IS_FOR_TESTS_OF_REDIS = (pfdebug => 1, pfselftest => 1);

# { name => { group, arity, keys, flags, categories } }, also of subcommands.
sub described
{
	my ($infos, $all_docs) = @_;
	my %docs_of = @$all_docs;
	return map {
		my ($name, $arity, $flags, $first, $last, $step, $categories, undef, undef, $children) = @$_;
		my %docs = @{ $docs_of{$name} };
		my $command = { group => $docs{group}, arity => $arity, keys => "$first $last $step",
			flags => join(' ', sort grep {/\A(?:readonly|write|fast|blocking|movablekeys)\z/} @$flags),
			categories => join(' ', sort grep { $_ ne '@dangerous' } @$categories) };
		@$children ? described($children, $docs{subcommands}) : ($name => $command);
	} @$infos;
}

my ($wanted, $got) = map { +{ described($_->call('COMMAND'), $_->call(qw(COMMAND DOCS))) } } $redis, $kvd;
my @names = grep { ($wanted->{$_}{group} =~ $GROUPS || /\Asort/) && !/\|help\z/ && !$IS_FOR_TESTS_OF_REDIS{$_} }
	sort keys %$wanted;
cmp_ok(scalar @names, '>', 120, 'Redis names its commands');
is(join(' ', grep { !$got->{$_} } @names), '', 'none is missing');
my @others = grep { $wanted->{$_}{group} =~ /\A(?:scripting|generic)\z/ && !/\|help\z/ } sort keys %$wanted;
is(join(' ', grep { !$got->{$_} } @others), 'migrate',
	'of those for scripts and keys, only the documented ones are');

# Redis puts SORT into the categories of three types. It calls the keys of SORT_RO movable, but names only the first.
$wanted->{$_}{categories} =~ s/\@(?:list|set|sortedset) ?//g for qw(sort sort_ro);
$wanted->{sort_ro}{categories} =~ s/ \z//;
$wanted->{sort_ro}{flags} =~ s/movablekeys //;
$wanted->{$_}{arity} = -3 for qw(zrank zrevrank); # WITHSCORE came with Redis 7.2
for my $field (qw(group arity keys flags categories)) {
	is(join("\n", map {"$_: $got->{$_}{$field}, not $wanted->{$_}{$field}"}
		grep { $got->{$_} && $got->{$_}{$field} ne $wanted->{$_}{$field} } @names), '', "the same $field");
}

my @NEWER = (qw(hgetdel hgetex hsetex hpersist), map { ("h$_", "hp$_") } qw(expire expireat expiretime ttl));
for my $category (qw(hash geo)) {
	my ($ours, $theirs) = map { $_->call(qw(COMMAND LIST FILTERBY ACLCAT), $category) } $kvd, $redis;
	is_deeply([ sort @$ours ], [ sort @$theirs, $category eq 'hash' ? @NEWER : () ], "the commands of \@$category");
}

# Redis finds keys in some requests that it refuses. In MULTI, none of them blocks.
sub is_refused { return grep {/\A(?:\*1\r\n)?-ERR/} $redis->ask(['MULTI'], $_[0], ['EXEC']) }

my %is_checked = map { ($_ => 1) } @names;
my @requests = grep { $is_checked{ lc $_->[0] } }
	map { @{ $_->{requests} } } map { Kvd::Compare::Steps::draw_round() } 1 .. 12;
my ($of_redis, $of_kvd) = map { [ $_->ask(map { [ qw(COMMAND GETKEYSANDFLAGS), @$_ ] } @requests) ] } $redis, $kvd;
s/\+RW\r\n(?=\+update)/+OW\r\n/ for @$of_redis[ grep { $requests[$_][0] eq 'SINTERSTORE' } 0 .. $#requests ];
my %wrong = map { ($requests[$_][0] => shown("@{ $requests[$_] }: $of_kvd->[$_], not $of_redis->[$_]")) }
	grep { $of_redis->[$_] ne $of_kvd->[$_] && $of_redis->[$_] !~ /\A-/ && !is_refused($requests[$_]) }
	0 .. $#requests;
is(join("\n", values %wrong), '', 'the same keys and flags in ' . @requests . ' random requests');

is($node->stop, 0, 'the node stops');
done_testing;
