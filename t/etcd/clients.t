#!/usr/bin/perl
#
# clients.t - etcdctl, python3-etcd3 and npm's etcd3 do their work on kvd.
#
# Why so: locks, elections and mirrors are code of the clients, and rest on details that no single call shows.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Etcd;
use Kvd::Redis;
use Kvd::Test;

my $dir = test_dir();
my $node = Kvd::Test->new('main')->init->start;
my $port = $node->port;
my $e = Kvd::Etcd->new($port);

sub ctl
{
	my $r = etcdctl(ref $_[0] ? shift : (), $port, @_);
	return $r->{code} == 0 ? $r->{out} . $r->{err} : "failed: $r->{err}";
}

sub in_background
{
	my ($name, @rest) = @_;
	spew("$dir/$name", '');
	return start_command({ out => "$dir/$name", err => "$dir/$name" }, @rest);
}

sub prints
{
	my ($name, $pattern, $what) = @_;
	return ok(poll_until(sub { slurp("$dir/$name") =~ $pattern }, 60, $what), $what);
}

sub interrupt { kill 'INT', @_; waitpid $_, 0 for @_; return }

sub in_line
{
	my ($n, $prefix) = @_;
	return poll_until(sub { ($e->range(prefix($prefix))->{count} // 0) == $n }, 60, "$n keys");
}

subtest etcdctl => sub {
	plan skip_all => 'etcdctl is not installed' if !program_path('etcdctl');
	my $watch = in_background('watch', etcdctl_command($port, qw(watch --prefix a/ --rev), $e->revision));
	is(ctl(qw(put a/1 one)), "OK\n", 'put');
	is(ctl({ stdin => qq(value("a/1") = "one"\n\nput a/2 two\n\nget a/1\n\n) }, 'txn'), "SUCCESS\n\nOK\n", 'txn');
	is(ctl(qw(get --prefix a/ --order DESCEND)), "a/2\ntwo\na/1\none\n", 'get');
	is(ctl(qw(del a/1)), "1\n", 'del');
	prints('watch', qr{\APUT\na/1\none\nPUT\na/2\ntwo\nDELETE\na/1\n}, 'watch');
	my ($lease) = ctl(qw(lease grant 600)) =~ /lease (\w+) granted/;
	like(ctl(qw(lease keep-alive --once), $lease), qr/keepalived with TTL\(600\)/, 'lease');
	like(ctl(qw(endpoint status)), qr/, 3\.6\.\d+, .*, true, false, /, 'endpoint status');
	like(ctl(qw(endpoint health)), qr/is healthy/, 'endpoint health');
	like(ctl(qw(member list)), qr{started, .*http://\S+:$port}, 'member list');
	like(ctl(qw(user get a)), qr/\Afailed: .*kvctl user show/s, 'what kvd does not have names the command of kvctl');

	my $holder = in_background('holder', etcdctl_command($port, qw(lock door)));
	prints('holder', qr{\Adoor/}, 'lock');
	my $waiter = in_background('waiter', etcdctl_command($port, qw(lock door echo inside)));
	in_line(2, 'door/');
	my $at_server = $e->stream('lock/lock', { name => 'door', lease => hex_id($lease) });
	in_line(3, 'door/');
	is(slurp("$dir/waiter"), '', '... a second one waits');
	interrupt($holder);
	is($at_server->next->{key}, 'door/' . ($lease =~ s/\A0+//r), "... and the server's own Lock comes last");
	is(slurp("$dir/waiter"), "inside\n", '... after the second one');
	waitpid $waiter, 0;

	my $first = in_background('first', etcdctl_command($port, qw(elect chair first)));
	prints('first', qr/^first$/m, 'elect');
	my @others = map { in_background($_->[0], etcdctl_command($port, 'elect', @$_[ 1, 2 ])) } [qw(second chair second)],
		[qw(observer -l chair)];
	prints('observer', qr/^first$/m, '... is observed');
	in_line(2, 'chair/');
	interrupt($first);
	prints($_, qr/^second$/m, "... and the $_ learns who follows") for qw(second observer);
	interrupt($watch, @others);

	my $copy = Kvd::Test->new('copy')->init->start;
	my $c = Kvd::Etcd->new($copy->port);
	$e->put_all(map { ("m/$_" => $_) } 1 .. 1100);
	my $mirror = in_background('mirror', etcdctl_command($port, qw(make-mirror --prefix m/),
		'127.0.0.1:' . $copy->port));
	poll_until(sub { $c->get('m/1') }, 60, 'the mirror');
	$e->del('m/1');
	$e->put('m/last', 1);
	poll_until(sub { $c->get('m/last') }, 120, 'the mirror');
	is_deeply(map({ [ map {"$_->{key} $_->{value}"} @{ $_->range(prefix('m/'))->{kvs} } ] } $c, $e), 'make-mirror');
	interrupt($mirror);
	is($copy->stop, 0, '... and its server stops');
};

sub hex_id { return unpack 'q>', pack 'H16', $_[0] }

subtest 'python3-etcd3' => sub {
	plan skip_all => 'python3-etcd3 is not installed' if !has_grpc();
	my $r = run_command(PYTHON, '-c', <<'END', $port);
import os, sys, etcd3
c = etcd3.client('127.0.0.1', int(sys.argv[1]), timeout=60, grpc_options=[('grpc.enable_http_proxy', 0)])
t = c.transactions
events, cancel = c.watch_prefix('py/')
lease = c.lease(600)
c.put('py/a', 'one', lease=lease)
print(c.replace('py/a', 'wrong', 'two'), c.put_if_not_exists('py/b', 'bee'), [k.decode() for k in lease.keys])
inner = t.txn([t.value('py/b') == 'no'], [], [t.put('py/c', 'sea')])
print(c.transaction([t.version('py/', 'py0') > 0], [inner], [])[0])
print([v.decode() for v, _ in c.get_prefix('py/', sort_order='descend')], lease.refresh()[0].TTL)
lease.revoke()
print([(type(e).__name__, e.key.decode()) for e, _ in zip(events, range(4))] if c.put('py/d', '') else None)
cancel()
with c.lock('py') as lock:
    print(lock.is_acquired(), c.lock('py').acquire(timeout=0))
print(c.status().leader.id == next(c.members).id, list(c.list_alarms()), flush=True)
os._exit(0)
END
	is($r->{out}, <<'END', 'transactions, leases, a watch, a lock and the status') or diag $r->{err};
False True ['py/a']
True
['sea', 'bee', 'one'] 600
[('PutEvent', 'py/a'), ('PutEvent', 'py/b'), ('PutEvent', 'py/c'), ('DeleteEvent', 'py/a')]
True False
True []
END
};

subtest "npm's etcd3" => sub {
	my @node = node_with('etcd3') or plan skip_all => 'etcd3 of npm is not installed';
	my $r = run_command(@node, '-e', <<'END', $port);
const { Etcd3 } = require('etcd3');
const { once } = require('events');
const client = new Etcd3({ hosts: '127.0.0.1:' + process.argv[1], grpcOptions: { 'grpc.enable_http_proxy': 0 } });
const c = client.namespace('js/');
(async () => {
	const watcher = await c.watch().key('a').withPreviousKV().create();
	const deleted = once(watcher, 'delete');
	const lease = c.lease(600);
	await lease.put('a').value('one');
	console.log((await c.if('a', 'Value', '==', 'one').then(c.put('n').value(0)).commit()).succeeded);
	await lease.revoke();
	console.log((await deleted)[1].value.toString());
	const add = () => c.stm({ retries: 50 }).transact(async tx => tx.put('n').value(await tx.get('n').number() + 1));
	await Promise.all([add(), add(), add(), add()]);
	console.log(await c.getAll().strings());
	console.log(await c.lock('lock').do(() => c.lock('lock').acquire().catch(error => error.constructor.name)));
	const election = c.election('chair');
	await election.campaign('me').wait();
	console.log((await election.observe()).leader());
	process.exit(0);
})();
END
	is($r->{out}, "true\none\n{ n: '4' }\nEtcdLockFailedError\nme\n",
		'a watch, a lease, transactions, a lock and an election')
		or diag $r->{err};
};
is($node->stop, 0, 'the node stops');
done_testing;
