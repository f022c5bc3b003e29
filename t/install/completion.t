#!/usr/bin/perl
#
# completion.t - TAB in a shell: kvctl --complete, and what bash and zsh make of it.
#
# Why so: a shell calls these files with words cut in its own way (for bash a colon begins a new word), and a mistake
# there shows only as a TAB that does nothing. So the functions run in the shells themselves, with a server behind them.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;

my $files = "$FindBin::Bin/../../contrib/completion";
my $kvctl = kvd_bin('kvctl');
my $node = Kvd::Test->new('main')->init->start;
my $port = $node->port;
$node->kvctl('put', $_, 'v') for qw(user:alice:name user:bob:name user:bob:mail session/1 plain), 'two words';

sub candidates
{
	my @words = @_;
	my $r = run_command($kvctl, '--complete', '-p', $port, @words);
	is($r->{code}, 0, "an answer for: @words") or diag $r->{err};
	return [ split /\n/, $r->{out} ];
}

# 1. What kvctl offers.
my @commands = run_command($kvctl, 'help')->{out} =~ /^  (\w+) {2,}\w/mg;
cmp_ok(scalar @commands, '>', 15, 'there are commands');
is_deeply(candidates(''), \@commands, 'every command');
is_deeply(candidates('help', 'st'), [ grep {/^st/} @commands ], '... behind help, too');
is_deeply(candidates('config', 'set', 'wal_b'), ['wal_buffers'], 'settings');
is_deeply(candidates('start', '-c', 'wal_b'), ['wal_buffers='], '... with = behind -c');
is_deeply(candidates('put', 'k', '--keep'), [ '--keep-ttl', '--keep-going' ], 'options of the command, and of all');
is_deeply(candidates('--format', 't'), [qw(table tsv)], 'values of an option');
is_deeply(candidates('stop', '-m', ''), [qw(smart fast immediate)], '... of a command');
is_deeply(candidates('get', ''), [qw(plain session/ user:)], 'keys, part by part; those that need quotes are left out');
is_deeply(candidates('get', 'plain', 'user:b'), ['user:bob:'], 'the next part');
is_deeply(candidates('scan', '--start', 'user:bob:'), [qw(user:bob:mail user:bob:name)], 'whole keys');
$node->kvctl('put', 'user:bob:', 'v');
is_deeply(candidates('get', 'user:bob:'), [qw(user:bob: user:bob:mail user:bob:name)], '... behind one of them');
$node->kvctl('del', 'user:bob:');
is_deeply(candidates('put', 'k', ''), [], 'nothing for a value');
is_deeply(candidates('cluster', 'tr'), ['transfer'], 'what can be done with a cluster');
is_deeply(candidates('cluster', 'transfer', ''), ['node1'], 'its nodes');
is(run_command($kvctl, '--complete', 'load', '')->{code}, 1, 'files are the shell\'s');
is(run_command($kvctl, '--complete', '-p', keep_port(), 'get', '')->{out}, '', 'without a server there are no keys');

# 2. bash: the line up to the cursor, and what would stand there after TAB.
my $in_bash = <<'END';
source "$1"
shift
compopt() { echo "[$*]"; }
COMP_LINE=$1
COMP_POINT=${#COMP_LINE}
_kvctl "$2"
printf '%s\n' "${COMPREPLY[@]}"
END
SKIP: {
	skip 'bash is not installed', 5 if run_command('bash', '-c', 'mapfile </dev/null')->{code} != 0;
	my $tab = sub {
		my ($words) = @_;
		my $r = run_command('bash', '-c', $in_bash, 'bash', "$files/kvctl.bash", "$kvctl -p $port $words", $kvctl);
		diag $r->{err} if $r->{err} ne '';
		return $r->{out};
	};
	is($tab->('chec'), "checkpoint\n", 'bash: a command');
	is($tab->('get user:b'), "[-o nospace]\nbob:\n", '... a key: what stands behind the colon');
	is($tab->('get user:'), "alice:\nbob:\n", '... right behind it');
	is($tab->('load '), "[-o default]\n\n", '... a file');
	is($tab->('put k '), "\n", '... nothing');
}

# 3. zsh.
my $in_zsh = <<'END';
file=$1 PREFIX=$2
shift 2
compadd() { print -rl -- "$@"; }
_files() { print files; }
words=("$@" "$PREFIX") CURRENT=$(($# + 1))
source "$file"
END
SKIP: {
	skip 'zsh is not installed', 4 if run_command('zsh', '-fc', 'true')->{code} != 0;
	my $tab = sub {
		my ($prefix, @words) = @_;
		my $r = run_command('zsh', '-fc', $in_zsh, 'zsh', "$files/_kvctl", $prefix, $kvctl, '-p', $port, @words);
		diag $r->{err} if $r->{err} ne '';
		return $r->{out};
	};
	is($tab->('chec'), "--\ncheckpoint\n", 'zsh: a command');
	is($tab->('user:b', 'get'), "-S\n\n--\nuser:bob:\n", '... a key that goes on');
	is($tab->('user:', 'get'), "--\nuser:alice:\nuser:bob:\n", '... two');
	is($tab->('', 'load'), "files\n", '... a file');
}

$node->stop;
done_testing;
