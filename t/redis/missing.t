#!/usr/bin/perl
#
# missing.t - the manual's table has exactly those commands of Redis 8 and Valkey 9 that kvd lacks. The others have the
# key specifications and categories of the real servers.
#
# Why so: users decide by that table, and cluster clients route by the specifications. The names come from
# t/data/command_names.txt, so the table is checked also where neither server is installed. KVD_RECORD=1 writes that
# file anew, and needs both.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use Text::Wrap qw(wrap);
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;

my $NAMES = "$FindBin::Bin/../data/command_names.txt";
my $node = Kvd::Test->new('main')->init->start;

# { name => its COMMAND INFO }, also of subcommands. HELP and the commands of modules are left out.
sub commands_at
{
	my ($port) = @_;
	my @all = map { ($_, @{ $_->[9] }) } @{ Kvd::Redis->new($port)->call('COMMAND') };
	return { map { ($_->[0] => $_) } grep { $_->[0] !~ /\|help\z/ && !grep { $_ eq 'module' } @{ $_->[2] } } @all };
}

my $kvd = commands_at($node->port);
my %theirs = map { my $port = start_redis($_); $port ? ($_ => commands_at($port)) : () } 'redis7', @Kvd::Redis::NEWER;
if ($ENV{KVD_RECORD}) {
	my %all = map { %{ $theirs{$_} // die "$_ is not installed\n" } } @Kvd::Redis::NEWER;
	spew($NAMES, wrap('', '', sort keys %all) . "\n");
}
my @names = split ' ', slurp($NAMES);
my %is_named = map { ($_ => 1) } @names;

# A cell has lists that ";" separates: "A, B, C" or "PARENT with A, B, C". A parent alone stands for all of it.
sub names_in
{
	my ($list) = @_;
	my ($parent, $rest) = lc($list) =~ /\A(?:(\S+) with )?(.*)\z/;
	return map { $parent ? "$parent|$_" : $_ } split /, /, $rest;
}

sub is_missing { my ($name) = @_; return !$kvd->{$name} && ($name !~ /\A(.*)\|/ || $kvd->{$1}) }

my $manual = slurp("$FindBin::Bin/../../doc/reference/redis.md");
my ($table) = $manual =~ /^## Missing commands\n(.*?)^#/ms;
my @listed = map { names_in($_) } map { split /; / } $table =~ /^\| [^|]+ \| (.+) \|$/mg;
my %is_listed = map { ($_ => 1) } @listed;
is(join(' ', grep { is_missing($_) && !$is_listed{$_} } @names), '', 'the table has each command that kvd lacks');
is(join(' ', grep { !$is_named{$_} || !is_missing($_) } @listed), '', '... and no other');
my ($present) = $manual =~ /^## All commands\n(.*)/ms;
is(join(' ', grep { !/\||\Akvd\z/ && $present !~ /\[\Q\U$_\E\E[] ]/ } sort keys %$kvd), '',
	'the other table has each command of kvd');

sub text_of { my ($value) = @_; return ref $value ? '[' . join(' ', map { text_of($_) } @$value) . ']' : $value }

# Without the notes, which are for people.
sub key_specs { return text_of([ map { $_->[0] eq 'notes' ? [ @$_[ 2 .. $#$_ ] ] : $_ } @{ $_[0][8] } ]) }
sub categories { return join ' ', sort grep {/keyspace|connection|transaction|scripting/} @{ $_[0][6] } }

# Redis 7.0 calls the target of SINTERSTORE "RW", and that of its siblings "OW". kvd follows Redis where Valkey differs.
my $DIFFERING = qr/\A(?:redis7 sinterstore|valkey9 h[gs]etex)\z/;
for my $peer ('redis7', @Kvd::Redis::NEWER) {
SKIP: {
		my $real = $theirs{$peer} or skip "$peer is not installed", 3;
		my @shared = grep { $kvd->{$_} } sort keys %$real;
		is(join(' ', grep { !$is_named{$_} } sort keys %$real), '', "$peer has no command that the file lacks");
		is(join("\n", map {"$_: " . key_specs($kvd->{$_}) . ', not ' . key_specs($real->{$_})}
			grep { key_specs($kvd->{$_}) ne key_specs($real->{$_}) && "$peer $_" !~ $DIFFERING } @shared), '',
			'... the same key specifications');
		is(join(' ', grep { categories($kvd->{$_}) ne categories($real->{$_}) } @shared),
			'', '... and categories');
	}
}

my $client = Kvd::Redis->new($node->port);
$client->call(qw(HELLO 3));
is(shown(($client->ask([qw(COMMAND INFO msetex)]))[0]) =~ s/\\r\\n(?:\$\d+\\r\\n)?/ /gr =~ s/.* ~0 //r,
	'~1 %3 flags ~2 +OW +update begin_search %2 type index spec %1 index :1 '
		. 'find_keys %2 type keynum spec %3 keynumidx :0 firstkey :1 keystep :2 *0 ', 'a specification in RESP3');
my @categories = @{ $client->call(qw(ACL CAT)) };
is(scalar(grep { @{ $client->call(qw(ACL CAT), $_) } } @categories), 22,
	'ACL CAT has the categories of Redis 7, and json');
is_deeply([ sort @{ $client->call(qw(ACL CAT transaction)) } ], [qw(discard exec kvd|once multi unwatch watch)],
	'... and their commands');

is($node->stop, 0, 'the node stops');
done_testing;
