#!/usr/bin/perl
#
# audit_admin.t - the audit log has what administrators do through Redis, and a useless setting is reported.
#
# Why so: a library runs with the permissions of each caller, so whoever changes it can act as any of them.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP;
use Kvd::Redis;
use Kvd::Test;

$ENV{HOME} = test_dir();
my $node = Kvd::Test->new('main')->init(audit_log => 'audit.log')->start;
my $password = run_command(kvd_bin('kvctl'), '-D', $node->dir, qw(user add boss --admin))->{out} =~ s/\n//r;
my $c = Kvd::Redis->new($node->port);
$c->call('AUTH', 'boss', $password);
my $seen = 0;

# The lines since the last look.
sub lines
{
	my $text = substr slurp($node->dir . '/audit.log'), $seen;
	$seen += length $text;
	return join ', ', map { join ' ', grep {defined} @{ decode_json($_) }{qw(user action object result)} }
		split /\n/, $text;
}

sub load { return [ qw(FUNCTION LOAD REPLACE), "#!lua name=$_[0]\nredis.register_function('$_[0]', function() end)" ] }

lines();
SKIP: {
	skip 'kvd was built without Lua', 4 if ($c->ask([ EVAL => 'return 1', 0 ]))[0] ne ":1\r\n";
	$c->ask(load('one'));
	is(lines(), 'boss function load one OK', 'FUNCTION LOAD');
	$c->ask(['MULTI'], load('two'), [qw(FUNCTION DELETE one)], ['EXEC']);
	is(lines(), 'boss function load two OK, boss function delete one OK', 'changes in a transaction');
	$c->ask([ qw(FUNCTION LOAD), 'nonsense' ], [qw(FCALL two 0)], [qw(SET k v)]);
	is(lines(), '', 'what changes no library has no line');
	$c->ask([qw(FUNCTION FLUSH)]);
	is(lines(), 'boss function delete two OK', 'FUNCTION FLUSH');
}
my $other = Kvd::Redis->new($node->port);
$c->ask([ qw(CLIENT KILL ID), $other->call(qw(CLIENT ID)) ]);
like(lines(), qr/\Aboss client kill 127\.0\.0\.1:\d+ OK\z/, 'CLIENT KILL');
$c->ask(['SHUTDOWN']);
is(lines(), 'boss shutdown default BAD_REQUEST', 'a SHUTDOWN that is refused');

my $conf = slurp($node->dir . '/kvd.conf');

sub refusal_of
{
	spew($node->dir . '/kvd.conf', $conf);
	$node->append_conf(@_);
	return $node->pid ? run_command(kvd_bin('kvctl'), '-D', $node->dir, qw(config reload))->{err}
		: $node->start(fails => 1)->{out};
}

for my $when (qw(reload start)) {
	like(refusal_of(audit_keys => '* plain: salary:*'), qr/salary:\* is no pattern/, "a $when refuses a star");
	like(refusal_of(audit_keys => join ' ', 1 .. 65), qr/more than 64 prefixes/, '... too many prefixes');
	like(refusal_of(audit_keys => 'a', audit_log => ''), qr/audit_log is not/, '... and keys without a file');
	$node->stop if $node->pid;
}
like(refusal_of(audit_log => 'absent/audit'), qr/audit_log: cannot write/,
	'a start refuses a file that it cannot write');
spew($node->dir . '/kvd.conf', $conf);
for my $name (qw(KVD_AUDIT_LOGS KVD_TLSS KVD_FIRST_AUHT)) {
	local $ENV{$name} = 'on';
	like($node->start(fails => 1)->{out}, qr/$name names no setting: write/, "... and the mistyped guard $name");
}
done_testing;
