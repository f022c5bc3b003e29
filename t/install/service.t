#!/usr/bin/perl
#
# service.t - kvd under systemd: it says when it is ready, and its unit is what the manager understands.
#
# Why so: a unit of Type=notify whose message never comes is killed after a while, and one with a mistyped line runs
# without what that line protects. There is no systemd in a test; a socket takes its place.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use IO::Socket::UNIX;
use Socket qw(SOCK_DGRAM);
use Kvd::Test;

my $dir = test_dir();
my $unit_file = "$FindBin::Bin/../../contrib/systemd/kvd.service";

# The next message, as { NAME => value }.
sub message
{
	my ($socket) = @_;
	my $text = '';
	ok(IO::Select->new($socket)->can_read(scaled_timeout(60)), 'a message comes') or return {};
	$socket->recv($text, 4096);
	return { map { split /=/, $_, 2 } split /\n/, $text };
}

# 1. Each state is told once, in both kinds of address.
my $name = "kvd-test-$$";
for my $address ("$dir/notify", $^O eq 'linux' ? "\@$name" : ()) {
	SKIP: {
		skip 'the path is too long for a socket', 1 if length $address > 100;
		my $socket = IO::Socket::UNIX->new(Type => SOCK_DGRAM, Local => $address =~ s/^@/\0/r) or die "no socket: $!\n";
		local $ENV{NOTIFY_SOCKET} = $address;
		my $node = Kvd::Test->new($address =~ /^@/ ? 'abstract' : 'path')->init->start;
		like(message($socket)->{STATUS}, qr/^starting/, 'it starts');
		my $ready = message($socket);
		is($ready->{READY}, 1, 'it is ready');
		is($node->client->put('k', 'v')->{status}, 'OK', '... and is');
		if ($address !~ /^@/) {
			$node->kill9('walwriter');
			$node->wait_restart(1);
			my $m = message($socket);
			ok(!$m->{STOPPING} && $m->{STATUS} =~ /^starting/, 'a crash of a process is no stop') or diag explain $m;
			is(message($socket)->{READY}, 1, 'ready again');
		}
		my $r = run_command(kvd_bin('kvctl'), 'restart', '-D', $node->dir);
		like("$r->{code} $r->{err}", qr/^4 .*use systemctl restart kvd/, 'kvctl does not restart a service');
		is($node->state, 'ready', '... nor stop it');
		$node->kvctl(qw(config set max_connections 77));
		like($node->kvctl('doctor')->{out}, qr/sudo systemctl restart kvd/, 'the doctor knows that it is a service');
		$node->stop;
		is(message($socket)->{STOPPING}, 1, 'it stops');
	}
}

# 2. A node that waits for its cluster has started, or a restart of the service would hang. Its status says more.
{
	my $socket = IO::Socket::UNIX->new(Type => SOCK_DGRAM, Local => "\0$name-2") or last;
	local $ENV{NOTIFY_SOCKET} = "\@$name-2";
	my $pid = start_command({ out => "$dir/blank.log", err => "$dir/blank.log" }, kvd_bin('kvd'), '-D', "$dir/blank",
		'--join', '-c', 'node_name=n2', '-p', keep_port(), '-c', 'peer_port=' . keep_port());
	my $m = message($socket);
	ok($m->{READY} && $m->{STATUS} =~ /^waiting/, 'a blank node waits') or diag explain($m), slurp("$dir/blank.log");
	kill 'INT', $pid;
	waitpid $pid, 0;
}

# 3. A manager that is gone costs a warning, not the server.
{
	local $ENV{NOTIFY_SOCKET} = "$dir/nobody";
	my $node = Kvd::Test->new('alone')->init->start;
	like($node->log, qr/the service manager does not know that this server is ready/, 'it says so');
	is($node->stop, 0, '... and works');
}

# 4. The unit.
my ($runtime) = slurp("$FindBin::Bin/../../doc/connecting.md") =~ m{unix_socket = '/run/(\w+)/};
like(slurp($unit_file), qr/^RuntimeDirectory=$runtime$/m, "the unit makes the folder of the manual's Unix socket");
SKIP: {
	skip 'systemd-analyze is not installed', 3 if run_command('sh', '-c', 'command -v systemd-analyze')->{code} != 0;
	my $program = kvd_bin('kvd');
	spew("$dir/kvd.service", slurp($unit_file) =~ s{/usr/bin/kvd}{$program}gr);
	my $r = run_command('systemd-analyze', 'verify', '--man=no', "$dir/kvd.service");
	unlike($r->{out} . $r->{err}, qr/kvd\.service/, 'systemd understands every line');
	spew("$dir/kvd-export.service",
		slurp($unit_file =~ s/kvd(?=\.service)/kvd-export/r) =~ s{/usr/bin/kvctl}{kvd_bin('kvctl')}ger);
	$r = run_command('systemd-analyze', 'verify', '--man=no', "$dir/kvd-export.service");
	unlike($r->{out} . $r->{err}, qr/kvd-export\.service/, '... also of the unit for export --follow');
	$r = run_command('systemd-analyze', 'security', '--offline=yes', '--threshold=20', "$dir/kvd.service");
	skip 'this systemd-analyze reads no files', 1 if $r->{err} =~ /unrecognized option|Unknown/;
	is($r->{code}, 0, 'and finds it closed (at most 2.0 of 10)') or diag $r->{out}, $r->{err};
}

# The gateway's unit: systemd understands it, and its command says when it is ready, although no node answers.
my $gateway_unit = slurp($unit_file =~ s/kvd(?=\.service)/kvd-gateway/r) =~ s{/usr/bin/kvd}{kvd_bin('kvd')}ger;
SKIP: {
	skip 'systemd-analyze is not installed', 1 if run_command('sh', '-c', 'command -v systemd-analyze')->{code} != 0;
	spew("$dir/kvd-gateway.service", $gateway_unit);
	my $r = run_command('systemd-analyze', 'verify', '--man=no', "$dir/kvd-gateway.service");
	unlike($r->{out} . $r->{err}, qr/kvd-gateway\.service/, "systemd understands the gateway's unit");
}
{
	my $socket = IO::Socket::UNIX->new(Type => SOCK_DGRAM, Local => "\0$name-3") or last;
	my @command = ('sh', '-c', 'exec ' . ($gateway_unit =~ /^ExecStart=(.*)$/m)[0]);
	local @ENV{qw(NOTIFY_SOCKET URI KVD_PORT)} = ("\@$name-3", 'kv://127.0.0.1:' . keep_port(), keep_port());
	my $pid = start_command({ out => "$dir/gateway.log", err => "$dir/gateway.log" }, @command);
	is(message($socket)->{READY}, 1, 'a gateway is ready without its nodes') or diag slurp("$dir/gateway.log");
	kill 'TERM', $pid;
	is(Kvd::Test::wait_for($pid, 60), 0, '... and stops');
	is(run_command('env', $_, @command)->{code}, 2, "with $_, it is not started again")
		for 'URI=', 'OPTIONS=-c idle_timeout=soon';
}

# kvctl's messages advise --replace, and a service starts again at each boot.
my ($guard) = slurp($unit_file =~ s/kvd(?=\.service)/kvd-export/r) =~ s/\\\n/ /gr =~ /^ExecStart=(.*)$/m;
my @guard = ('sh', '-c', ($guard // '') =~ s/\$\$/\$/gr =~ s{/usr/bin/kvctl}{echo}r);
is(run_command('env', 'TARGET=there', 'OPTIONS=-u kv://db1/', @guard)->{out}, "export there --follow -u kv://db1/\n",
	'the unit for export --follow takes options');
is(run_command('env', 'OPTIONS=-u kv://db1/ --replace', @guard)->{code}, 4, '... but not --replace');

# 5. The unit's settings apply to a directory that was prepared by hand.
spew("$dir/password", "long enough\n");
my %of_unit = slurp($unit_file) =~ /^Environment=(\w+)=(.*)$/mg;
for my $case ([ cluster => 'local', '--cluster-init', '-p', keep_port(), '-c', 'peer_port=' . keep_port() ],
	[ user => 'local', qw(-c first_user=boss -c), "first_password_file=$dir/password" ],
	[ open => 'open', qw(-c first_auth=open) ])
{
	my ($what, $mode, @options) = @$case;
	my $node = Kvd::Test->new($what);
	run_command(kvd_bin('kvd'), '-D', $node->dir, '--init-only', @options);
	$node->append_conf(%Kvd::Test::SMALL);
	local @ENV{ keys %of_unit } = values %of_unit;
	is($node->start->kvctl('auth')->{out}, "$mode\n", "prepared by hand ($what): auth is $mode");
	ok(poll_until(sub { $node->kvctl('user')->{out} =~ /^boss/m }), '... with its first user') if $what eq 'user';
	$node->stop;
}

# 6. Root leaves no file that the service's user cannot open.
SKIP: {
	skip 'only root can use the directory of another user', 12 if $> != 0;
	my $node = Kvd::Test->new('owned');
	my $data = $node->dir;
	my $of_root = sub { [ grep { (lstat)[4] == 0 } glob "$data/{*,*/*}" ] };
	mkdir $data and chown 12345, 12345, $data or die "$data: $!\n";
	$node->init;
	is_deeply($of_root->(), [], '--init-only gives its files to the owner');
	for my $command (['kvd'], [qw(kvctl start)], [qw(kvctl restart)]) {
		my ($program, @words) = @$command;
		like(run_command({ timeout => 60 }, kvd_bin($program), @words, '-D', $data)->{err},
			qr/belongs to user 12345.*systemctl/, "@$command is refused");
	}
	is_deeply($of_root->(), [], '... and leaves nothing');
	chown 0, 0, glob "$data/*";
	is($node->start->kvctl('ping')->{code}, 0, "root's own server runs in a folder of another user");
	chown 12345, 12345, "$data/admin.key";
	like(run_command(kvd_bin('kvctl'), 'restart', '-D', $data)->{err}, qr/belongs to user 12345/,
		"the restart of another user's server is refused");
	is($node->state, 'ready', '... before the stop');
	$node->stop;
	my $volume = "$dir/volume";
	mkdir $volume and chown 12345, 12345, $volume or die "$volume: $!\n";
	is(run_command(kvd_bin('kvctl'), $_, '-D', $volume, qw(-p 0 -c memory=256MB))->{code}, 0,
		"root's kvctl $_ in a folder of another user that was empty") for qw(start restart);
	run_command(kvd_bin('kvctl'), qw(stop -D), $volume);
	my $member = "$dir/cluster";
	chown 12345, 12345, $member, glob "$member/{*,*/*}";
	is(run_command(kvd_bin('kvd'), '-D', $data = $member, qw(--recover-alone --yes))->{code}, 0, '--recover-alone');
	is_deeply($of_root->(), [], '... gives its files to the owner');
}

# 7. The manager is told of trouble.
{
	my $node = Kvd::Test->new('typo')->init->start;
	my $conf = $node->dir . '/kvd.conf';
	my $good = slurp($conf);
	my @kvd = (kvd_bin('kvd'), '-D', $node->dir);
	my ($check) = slurp($unit_file) =~ m{^ExecReload=/usr/bin/kvd -D \S+ (\S+)$}m;
	is(run_command(@kvd, $check)->{code}, 0, 'good settings may be reloaded');
	$node->stop;
	for my $line ('memry = 1GB', 'tls = require', 'peer_secret_file = absent', "log_file = 'absent/log'") {
		spew($conf, "$good\n$line\n");
		is(run_command(@kvd, $check)->{code}, 1, "$line: the reload fails");
		is(run_command({ timeout => 60 }, @kvd)->{code}, 1, '... and so does a start');
		local $ENV{NOTIFY_SOCKET} = "$dir/nobody";
		is(run_command({ timeout => 60 }, @kvd)->{code}, 2, '... which the unit does not repeat');
	}
	spew($conf, "$good\naudit_log = 'absent/audit'\n");
	like(run_command(@kvd, $check)->{err}, qr/audit_log: cannot write/, 'the reload checks the audit log');

	spew($conf, "$good\nlease_reads = on\ntls = require\n");
	spew("$dir/journal", '');
	local $ENV{JOURNAL_STREAM} = join ':', (stat "$dir/journal")[ 0, 1 ];
	waitpid start_command({ err => "$dir/journal" }, @kvd), 0;
	like(slurp("$dir/journal"), qr/^<4>\d.* WARNING: .*^<2>kvd: tls/ms, 'lines in the journal have priorities');
	unlike(run_command(@kvd)->{err}, qr/^</m, '... and other lines have none');
}

done_testing;
