#!/usr/bin/perl
#
# identity.t - a pooled request runs as its own connection, which stays the same while it moves.
#
# Why so: a pool backend has one process for many users. Whatever a backend knows of its client has to move along.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Pool;
use Kvd::Redis;
use Kvd::StopPoint;
use Kvd::Test;

plan skip_all => 'finding the pool backend needs Linux' if $^O ne 'linux';
my $node = pool_node('main', audit_log => 'audit.log', audit_keys => 'a: b:');
my %login = (ann => add_user($node, qw(ann a:=rw)), bob => add_user($node, qw(bob a:=r b:=rw)));
my ($ann, $ann2, $bob) = map { member($node, $login{$_}) } qw(ann ann bob);

say_why('rule 2: permissions and audit lines');
together($node, [ $ann, [qw(SET a:1 ann)] ], [ $bob, [qw(SET a:1 bob)] ], [ $ann2, [qw(SET b:1 ann)] ]);
is(join(' ', map { $_->answer =~ /\A.(\w+)/ } $ann, $bob, $ann2), 'OK NOPERM NOPERM', 'each write has its own rights');
$bob->call(qw(SET b:1 bob));
together($node, [ $bob, [qw(GET b:1)] ], [ $ann, [qw(GET b:1)] ], [ $ann2, [qw(STRLEN a:1)] ]);
is(join(' ', map { ($_->lines(1))[0] =~ /\A(\w+)/ } $bob, $ann, $ann2), 'bob NOPERM 3', '... and each read');
my @lines = slurp($node->dir . '/audit.log') =~ /^(.*"user":"(?:ann|bob)".*)$/mg;
is(join(', ', sort map { /"user":"(\w+)".*"(\w+) key","object":"(.*?)".*"result":"OK"/ ? "$1 $2 $3" : () } @lines),
	'ann read a:, ann write a:, bob read b:, bob write b:', 'the audit log has a line for each access, with its user');
is(join(' ', sort map { /"user":"(\w+)".*"result":"DENIED"/ } @lines), 'ann ann bob', '... and for each refusal');

say_why('a revocation');
wait_pooled($node, $ann, $bob);
is($node->kvctl(qw(user revoke bob a:))->{code}, 0, 'a permission is revoked');
together($node, [ $ann, [qw(GET a:1)] ], [ $bob, [qw(GET a:1)] ]);
like(join(' ', map { $_->lines(1) } $ann, $bob), qr/\Aann NOPERM/, '... and the next request lacks it');
my $password = $node->kvctl(qw(user passwd ann))->{out} =~ s/\n\z//r;
my $new = member($node, [ qw(AUTH ann), $password ]);
together($node, [ $new, [qw(GET a:1)] ], [ $ann, [qw(GET a:1)] ]);
like(join(' ', map { $_->lines(1) } $new, $ann), qr/\Aann NOPERM/, 'a login with an old password has ended');

say_why('the id, the name, the database and the version of a connection');
my $admin = member($node);
my $c = member($node, [qw(HELLO 3 SETNAME mine)], [qw(SELECT 2)], [qw(SET where two)]);
my $id = $c->call(qw(CLIENT ID));
my $port = $c->socket->sockport;
for my $move (1 .. 2) {
	wait_pooled($node, $c);
	my @cards = grep {/name=mine /} split /\n/, $admin->call(qw(CLIENT LIST));
	like("@cards", qr/\Aid=$id addr=127\.0\.0\.1:$port name=mine [^\n]* db=2 .*resp=3\z/, 'CLIENT LIST shows it');
	is(join('', scalar @cards, $c->ask([qw(GET where)], [qw(GET absent)], [qw(CLIENT ID)], [qw(CLIENT GETNAME)])),
		"1\$3\r\ntwo\r\n_\r\n:$id\r\n\$4\r\nmine\r\n", "... once, and it is the same after move $move");
}
wait_pooled($node, $c, $bob);
is($admin->call(qw(CLIENT KILL ID), $id), 1, 'CLIENT KILL finds it');
ok(is_closed($c), '... and ends it');
is($bob->call(qw(GET b:1)), 'bob', '... but no neighbour');
ok(poll_until(sub { $admin->call(qw(CLIENT LIST)) !~ /name=mine/ }, 60), '... and it leaves the list');

say_why("a user's limit counts each connection once, also while its old backend is still busy with the move");
my $limited = add_user($node, qw(few a:=r --connections 2));
my $first = Kvd::Redis->new($node->port);
$first->ask($limited, [qw(WATCH a:1)]);
my $point = Kvd::StopPoint->new('backend-exit' => $node->backend_of($first));
$first->call('UNWATCH');
$point->wait_held;
my $second = Kvd::Redis->new($node->port);
is($second->call(@$limited), 'OK', 'the second connection logs in');
$point->release;
wait_pooled($node, $first, $second);
sub try_login { return Kvd::Redis->new($node->port)->call(@$limited) }
like(try_login(), qr/may have 2 connections/, 'a third one is refused while two are in the pool');
$first->call(qw(WATCH a:1));
like(try_login(), qr/may have 2 connections/, '... and after one has come back');
close $second->socket;
ok(poll_until(sub { try_login() eq 'OK' }), 'a pooled connection that ends makes room');

say_why('idle_timeout');
my ($silent, $talking) = map { member($node) } 1, 2;
is($node->kvctl(qw(config set idle_timeout 2s))->{code}, 0, 'it is set');
poll_until(sub { $talking->is_quiet && has_answer($silent) }, 60, 'the silent connection to end');
ok(is_closed($silent) && $talking->is_quiet, 'it ends a silent connection, and not its neighbour');

is($node->stop, 0, 'the node stops');
done_testing;
