#!/usr/bin/perl
#
# systemd.t - doc/setup.md from the packages to a program and its backups, and then a reboot.
#
# Why so: db1 is the guest itself, with the real service. db2 and db3 are network namespaces in it, and use -D.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Guest;
use Kvd::Test;

sub step { my ($text) = @_; return recipe('doc/setup.md', $text) }

# In a copy of the built tree, so that nothing is compiled again.
sub build_packages
{
	on_host('sh', '-ec', 'mkdir "$1/tree"; tar -C "$0" -c --format=posix --exclude=./build/t --exclude="./build-*" '
		. '--exclude=./.git . | tar -C "$1/tree" -x; cd "$1/tree"; '
		. 'DEB_BUILD_OPTIONS="nocheck noautodbgsym" CC=gcc dpkg-buildpackage -b -d -us -uc -nc', $TREE, test_dir());
	return glob test_dir() . '/kvd{,-client}_*.deb';
}

my @MACHINES = ('ip link add lan up type bridge', 'ip address add 10.9.0.1/24 dev lan', map {
	("ip netns add db$_", "ip link add to$_ up master lan type veth peer eth0 netns db$_",
		"ip -n db$_ address add 10.9.0.$_/24 dev eth0", "ip -n db$_ link set eth0 up", "ip -n db$_ link set lo up")
} 2, 3);
my @LOGIN = grep { !/\Akvctl/ } split /\n/, step('export KVD_HOST');
my ($RESTORE) = slurp("$TREE/doc/recovery.md") =~ /`(sudo [^`]* --restore BACKUPS)`/ or die "no recipe for a restore\n";
my $SETTINGS = join '', map {" -c $_=$Kvd::Guest::SETTINGS{$_}"} sort keys %Kvd::Guest::SETTINGS;

my $guest = Kvd::Guest->start(files => [ build_packages() ]);
$guest->must(@MACHINES, (map {"echo 10.9.0.$_ db$_ >>/etc/hosts"} 1 .. 3), 'cp /input/*.deb .',
	"ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519", 'cat .ssh/*.pub >>.ssh/authorized_keys',
	'echo StrictHostKeyChecking no >.ssh/config');
$guest->ok('the packages start a server', step('apt install'), 'kvctl ping');
is($guest->run('systemctl is-enabled kvd-export')->{out}, "disabled\n", '... but no export');
$guest->ok('... and have a script that can be run', 'test -x /usr/share/doc/kvd/contrib/etcd-export');

$guest->must('ln -s /usr/bin/redis-check-rdb redis-server', './redis-server --port 7000 --save "" --daemonize yes');
$guest->write_file('/etc/kvd/export.env', "TARGET=redis://localhost:7000\nOPTIONS=--replace\n");
$guest->must('systemctl start kvd-export');
is($guest->until('systemctl is-failed kvd-export'), "failed\n", 'the export refuses --replace, and is not repeated');
$guest->must('sed -i "s/--replace/--timeout 60s/" /etc/kvd/export.env', 'systemctl start kvd-export');
ok($guest->until('redis-cli -p 7000 exists kvd:export | grep 1'), '... and runs without it');
$guest->must('systemctl stop kvd-export', 'redis-cli -p 7000 shutdown');

$guest->ok('the bundles', step('setup new prod db1') =~ s/\n/$SETTINGS/r);
like($guest->run('kvctl setup install prod/n2.bundle')->{err}, qr/not this machine/, "another machine's is refused");
$guest->ok('the first node', step('scp prod'), 'systemctl is-active kvd');
$guest->ok("node $_", "ip netns exec db$_ kvctl setup install prod/n$_.bundle -D /srv/n$_") for 2, 3;
$guest->until(map {"curl -f db$_:7400/readyz"} 1 .. 3);
like($guest->until(step('export KVD_HOST')), qr/leader/, 'kvctl connects');
like($guest->run('ip netns exec db2 redis-cli -h db1 -p 7400 get k 2>&1')->{out}, qr/only encrypted/,
	'the service requires TLS');
like($guest->must('redis-cli -p 7400 get k'), qr/NOAUTH/, '... and a login');

$guest->write_file('program.py', step('import Sentinel'));
is($guest->ok('the program', @LOGIN, step('user add app'), 'python3 ~/program.py'), "1\n", '... counts');
$guest->write_file('/etc/haproxy/haproxy.cfg', recipe('doc/reference/haproxy.md', 'listen kvd'));
is($guest->ok('HAProxy', 'systemctl start haproxy', @LOGIN,
	'redis-cli --cacert ca.pem -u "rediss://app:$(cat app.password)@localhost:6379" incr visits'), "2\n", '... counts');
$guest->ok('the backups', @LOGIN, step('cron.daily'), 'kvctl backup /srv/kvd-backups --verify');
my $pid = $guest->must('systemctl show -p MainPID kvd');
$guest->ok('new certificates', 'kvctl setup renew prod', 'kvctl setup install prod/n1.bundle', 'systemctl reload kvd');
is($guest->must('systemctl show -p MainPID kvd'), $pid, '... need no restart');
like($guest->run(@LOGIN, 'kvctl --format table doctor')->{out}, qr/^3 nodes checked: 0 problems/m,
	'the doctor finds no problem');
like($guest->ok('an upgrade of the package', 'dpkg -i kvd_*.deb'), qr/downgrade stays possible/, '... holds the level');

my $CONF = '/var/lib/kvd/kvd.conf';
isnt($guest->run("echo max_conections = 9 >>$CONF", 'systemctl reload kvd')->{code}, 0, 'a typo fails a reload');
is($guest->run('! systemctl restart kvd', 'systemctl is-failed kvd')->{out}, "failed\n", '... and a start');
like($guest->must('journalctl --sync', 'journalctl -u kvd -p err'), qr/max_conections/, '... as the journal says');
$guest->must("sed -i /max_conections/d $CONF",
	map {qq{echo "$_" >>$CONF}} "unix_socket = '/run/kvd/kvd.sock'", "audit_log = '/var/log/kvd/audit.log'");

$guest->reboot;
$guest->until('systemctl is-active kvd');
$guest->must(@MACHINES, 'ip netns exec db2 kvctl start -D /srv/n2');
is($guest->until(@LOGIN, 'kvctl get visits'), 2, 'after a reboot, the service is part of the majority');
like($guest->must('redis-cli -s /run/kvd/kvd.sock auth app wrong'), qr/WRONGPASS/, 'the service has a Unix socket');
like($guest->until('grep app /var/log/kvd/audit.log'), qr/login/, '... and an audit log');

$guest->must('kvctl stop -D /srv/n2', 'systemctl stop kvd', 'mv /var/lib/kvd /var/lib/kvd.lost', 'cp prod/n1.bundle .');
$guest->ok('the service is restored', $RESTORE =~ s{BACKUPS}{/srv/kvd-backups}r);
is($guest->until(@LOGIN, 'kvctl get visits'), 2, '... with its data, TLS and users');
$guest->stop;
done_testing;
