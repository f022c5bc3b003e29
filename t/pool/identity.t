#!/usr/bin/perl
#
# identity.t - a pooled request runs as its own connection, and its login delays no neighbour.
#
# Why so: a pool backend has one process for many users. Nothing of one client may count for the next.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Pool;
use Kvd::Redis;
use Kvd::Test;
use Kvd::Tls;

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
is($node->kvctl(qw(user revoke bob a:))->{code}, 0, 'a permission is revoked');
together($node, [ $ann, [qw(GET a:1)] ], [ $bob, [qw(GET a:1)] ]);
like(join(' ', map { $_->lines(1) } $ann, $bob), qr/\Aann NOPERM/, '... and the next request lacks it');
my $password = $node->kvctl(qw(user passwd ann))->{out} =~ s/\n\z//r;
my $new = member($node, [ qw(AUTH ann), $password ]);
together($node, [ $new, [qw(GET a:1)] ], [ $ann, [qw(GET a:1)] ]);
is(($new->lines(1))[0], 'ann', 'a new password logs in');
ok(is_closed($ann), '... and a connection with the old one is closed');
is(join('', $ann2->ask([ qw(AUTH ann), $password ], [qw(STRLEN a:1)])), "+OK\r\n:3\r\n", '... unless it logs in again');

say_why('a failed login parks');
my $guesser = member($node);
together($node, [ $guesser, [qw(AUTH bob wrong)], $login{bob}, [qw(ACL WHOAMI)] ], [ $bob, [qw(GET b:1)] ]);
like(join(' ', $bob->lines(1), $guesser->lines(3)), qr/\Abob WRONGPASS .* OK bob\z/, 'its pipeline continues');
is(scalar(() = slurp($node->dir . '/audit.log') =~ /LOGIN_FAILED/g), 1, '... it has one line in the audit log');
is(figure($node, 'pool.sleeps'), 0, '... and the pool has not slept');

SKIP: {
	skip 'built without Lua', 1 if !has_lua();
	my %as = map { $_ => add_user($node, $_, '--script') } qw(lu mo);
	member($node, [ qw(FUNCTION LOAD), "#!lua name=last\nlocal last = 'none'\nredis.register_function('swap', "
		. 'function(_, args) local was = last; last = args[1]; return was end)' ]);
	# A busy machine may send a call to a borrowed backend, which has another interpreter.
	ok(poll_until(sub {
		my $saw = join ' ', map { member($node, $as{$_})->call(qw(FCALL swap 0), $_) } qw(lu mo);
		die "users share an interpreter: $saw\n" if $saw =~ /\Amo|lu\z/;
		return $saw eq 'lu mo';
	}, 60), "each user's interpreter outlives its connections, and the other user's calls");
}

say_why('the id, the name, the database and the version of a connection');
my $admin = member($node);
my $c = member($node, [qw(HELLO 3 SETNAME mine)], [qw(SELECT 2)], [qw(SET where two)]);
my $id = $c->call(qw(CLIENT ID));
my $port = $c->socket->sockport;
my @cards = grep {/name=mine /} split /\n/, $admin->call(qw(CLIENT LIST));
like("@cards", qr/\Aid=$id addr=127\.0\.0\.1:$port name=mine [^\n]* db=2 .*resp=3\z/, 'CLIENT LIST shows it');
is(join('', scalar @cards, $c->ask([qw(GET where)], [qw(GET absent)], [qw(CLIENT ID)], [qw(CLIENT GETNAME)])),
	"1\$3\r\ntwo\r\n_\r\n:$id\r\n\$4\r\nmine\r\n", '... once, and it keeps its state');
is($admin->call(qw(CLIENT KILL ID), $id), 1, 'CLIENT KILL finds it');
ok(is_closed($c), '... and ends it');
is($bob->call(qw(GET b:1)), 'bob', '... but no neighbour');
ok(poll_until(sub { $admin->call(qw(CLIENT LIST)) !~ /name=mine/ }, 60), '... and it leaves the list');

say_why("a user's limit counts connections of all kinds");
my $limited = add_user($node, qw(few a:=r --connections 2));
my $first = $node->client(user => 'few', password => $limited->[2]);
my $second = Kvd::Redis->new($node->port);
is(join('', $second->ask($limited, $limited)), "+OK\r\n" x 2, 'the second connection logs in, also twice');
sub try_login { return Kvd::Redis->new($node->port)->call(@$limited) }
like(try_login(), qr/may have 2 connections/, 'a third one is refused');
close $second->socket;
ok(poll_until(sub { try_login() eq 'OK' }), 'a pooled connection that ends makes room');

say_why('a link that proves nothing');
my $no_node = Kvd::Redis->new($node->port);
is($no_node->call(qw(KVD LINK)), 'LINK', 'anybody can ask for one');
$no_node->send_bytes(pack('V C x8', 0, 2) x 100); # FRAME_HELLO
shutdown $no_node->socket, 1;
ok(is_closed($no_node), '... and it ends');
is($no_node->{in}, pack('V C x8', 0, 4) x 8, '... after a few refusals, so that none pile up');

say_why('idle_timeout');
my ($silent, $talking) = map { member($node) } 1, 2;
is($node->kvctl(qw(config set idle_timeout 2s))->{code}, 0, 'it is set');
poll_until(sub { $talking->is_quiet && has_answer($silent) }, 60, 'the silent connection to end');
ok(is_closed($silent) && $talking->is_quiet, 'it ends a silent connection, and not its neighbour');

is($node->stop, 0, 'the node stops');

SKIP: {
	skip tls_missing(), 1 if defined tls_missing();
	my $ca = Kvd::Tls->new('ca');
	$ca->issue('n1');
	$node = pool_node('reloads');
	my @readers = map { member($node, [qw(GET k)]) } 1, 2;
	$node->append_conf(tls_settings('n1'), tls => 'certificate', tls_ca_file => $ca->pem)->signal('HUP');
	poll_until(sub { defined $readers[0]->call(qw(GET k)) }, 60, 'the pool to ask for certificates');
	like($readers[1]->call(qw(GET k)), qr/\ANOAUTH/, 'a reload reaches the permissions of every client');
	$node->stop;
}
done_testing;
