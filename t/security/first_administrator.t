#!/usr/bin/perl
#
# first_administrator.t - how a cluster gets its first administrator, and never loses its last one.
#
# Why so: who has to log in is decided when a directory is made, before anybody could have changed anything. A setting
# that comes later must not lock people out of a cluster that they use. And two administrators who remove each other at
# the same moment must not both succeed.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;

seed();
$ENV{HOME} = test_dir(); # no ~/.kvpass
my $password = 'correct horse battery';
my $file = test_dir() . '/password';
spew($file, "$password\nnot this line\n");

sub ctl { my ($node, @args) = @_; return run_command(kvd_bin('kvctl'), '-D', $node->dir, @args) }
sub as_root
{
	my ($node, @args) = @_;
	local $ENV{KVD_USER} = 'root';
	local $ENV{KVD_PASSWORD} = $password;
	return $node->kvctl(@args);
}

say_why('settings that cannot be meant are refused before anything is made');
for my $case ([ [qw(first_user=root)], qr/go together/ ], [ [qw(first_auth=required)], qr/needs an administrator/ ],
	[ [ 'first_user=a b', "first_password_file=$file" ], qr/first_user is a name/ ],
	[ [ 'first_user=root', 'first_password_file=/nowhere' ], qr/nowhere/ ])
{
	my ($settings, $why) = @$case;
	my $r = run_command(kvd_bin('kvd'), '-D', test_dir() . '/never', '--init-only', map { ('-c', $_) } @$settings);
	isnt($r->{code}, 0, "@$settings is refused");
	like($r->{err} . $r->{out}, $why, '... and it says why');
}

my $node = Kvd::Test->new('new')
	->init(first_auth => 'required', first_user => 'root', first_password_file => $file)->start;
is($node->kvctl('get', 'a')->{code}, 4, 'the first client has to log in already');
is(as_root($node, 'put', 'a', 'b')->{code}, 0, 'the first user may do everything');
is(as_root($node, 'auth')->{out}, "required\n", '... and sees who has to log in');
unlink $file;
$node->restart;
is(as_root($node, 'get', 'a')->{out}, 'b', 'the file is not needed again');
is((stat $node->dir . '/admin.key')[2] & 0777, 0600, 'the key of the directory is for its owner alone');
is(ctl($node, 'get', 'a')->{out}, 'b', '... who may do everything');

say_why('two administrators remove each other at once: the log decides who was first');
is(ctl($node, 'user', 'add', 'other', '--admin')->{code}, 0, 'another administrator');
for my $round (1 .. 5) {
	my @pids = map {
		start_command({ out => '/dev/null', err => '/dev/null' }, kvd_bin('kvctl'), '-D', $node->dir, 'user', 'revoke',
			$_, '--admin')
	} qw(root other);
	my $done = grep { Kvd::Test::wait_for($_, 60) == 0 } @pids;
	my @left = ctl($node, 'user')->{out} =~ /^(\w+)\tadmin\t/mg;
	is("$done " . @left, '1 1', "round $round: one of them stays");
	ctl($node, 'user', 'grant', $_, '--admin') for qw(root other);
}
is($node->stop, 0, 'stop');

say_why('a directory that has served already stays as it was');
my $old = Kvd::Test->new('old')->init->start;
$old->stop;
$old->append_conf(first_auth => 'local');
$old->start;
is($old->kvctl('put', 'a', 'b')->{code}, 0, 'nobody has to log in');
like($old->log, qr/first_auth and first_user have no effect: .* kvctl auth shows/, '... which the log says');
unlike($node->log, qr/have no effect/, '... but not where they counted');
is(ctl($old, 'auth')->{out}, "open\n", '... as before');

say_why('a full disk keeps neither a server from starting nor an administrator out');
mkdir $old->dir . '/admin.key.tmp' or die "mkdir: $!\n"; # as if there was no room for the new one
my $key = slurp($old->dir . '/admin.key');
$old->restart;
is(slurp($old->dir . '/admin.key'), $key, 'the key cannot be written anew');
like($old->log, qr/WARNING: +admin\.key could not be renewed at this start/, '... which the log says');
is(ctl($old, 'auth', 'local')->{code}, 0, 'the one of before stays good');
spew($old->dir . '/admin.key', '0' x 64 . "\n");
is(ctl($old, 'get', 'a')->{out}, 'b', 'with a wrong one kvctl may do what anybody may');
is($old->stop, 0, 'stop');
done_testing;
