#!/usr/bin/perl
#
# container_network.t - the nodes of the compose files, with their settings and names, each in a network of its own.
#
# Why so: where containers run, names lead to other machines, every client comes from outside, and a link may be cut
# while both ends live. Here each service of a file gets a network namespace, a link to a common bridge and a file of
# hosts, and kvd gets the environment that stands in the file.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;

my $home = $$; # a test forks
my $net = "kvd$$";
my @spaces;
END {
	my $code = $?;
	if ($$ == $home) {
		for my $space (@spaces) {
			system "ip netns pids $space 2>/dev/null | xargs -r kill -9";
			system "ip netns del $space 2>/dev/null; rm -rf /etc/netns/$space";
		}
		rmdir '/etc/netns';
	}
	$? = $code;
}

sub ip { return system("ip @_ >/dev/null 2>&1") == 0 }
sub space { return "$net-$_[0]" }

sub add_space
{
	my ($space) = @_;
	return 0 if !ip("netns add $space");
	push @spaces, $space;
	return ip("-n $space link set lo up");
}

plan(skip_all => 'no network namespaces can be made (ip netns, as root)')
	if $> != 0 || !add_space($net) || !ip("-n $net link add bridge type bridge") || !ip("-n $net link set bridge up");

# {service => {name => value}}: as much of YAML as our files use.
sub services
{
	my ($file) = @_;
	my $text = slurp("$FindBin::Bin/../../contrib/container/$file");
	my ($common) = $text =~ /^x-settings: &settings\n((?:  .*\n)+)/m or die "$file has no settings\n";
	my %common = $common =~ /^  (KVD_\w+): "?(.*?)"?$/mg;
	my %services;
	unlike($text, qr{"\w:/}, 'no volume looks like a drive of Windows to Docker');
	while ($text =~ /^  (\w+):\n    <<: \*node\n(?:(?!^  \w).*\n)*?    environment: \{ <<: \*settings, (.*) \}$/mg) {
		my ($name, $own) = ($1, $2);
		$services{$name} = { %common, $own =~ /(KVD_\w+): ([^, ]+)/g };
	}
	return \%services;
}

# A namespace for each service. They know each other by name.
sub connect_services
{
	my (@names) = @_;
	my $hosts = "127.0.0.1 localhost\n" . join '', map { '10.0.0.' . ($_ + 1) . " $names[$_]\n" } 0 .. $#names;
	mkdir '/etc/netns';
	for my $i (0 .. $#names) {
		my $space = space($names[$i]);
		add_space($space) && ip("-n $net link add to-$names[$i] type veth peer name eth0 netns $space")
			&& ip("-n $net link set to-$names[$i] master bridge up")
			&& ip("-n $space address add 10.0.0." . ($i + 1) . '/24 dev eth0') && ip("-n $space link set eth0 up")
			or die "cannot connect $names[$i]\n";
		mkdir "/etc/netns/$space";
		spew("/etc/netns/$space/hosts", $hosts);
	}
	return;
}

my ($kvd, $kvctl) = map { kvd_bin($_) } qw(kvd kvctl);
my ($services, %pid, %dir);
# The volume of secrets.
my %secret = map { $_ => test_dir() . "/$_" } qw(cluster.secret password);
for my $file (values %secret) {
	is(run_command($kvd, '--make-secret', $file)->{code}, 0, 'a secret');
}

# As in the container of this name.
sub in_container
{
	my ($name, $code) = @_;
	my %settings = %{ $services->{$name} };
	s{^/run/kvd/(.*)}{$secret{$1}} for values %settings;
	delete local @ENV{ grep { /^KVD_/ } keys %ENV };
	local @ENV{ keys %settings } = values %settings;
	return $code->(qw(ip netns exec), space($name));
}

sub start_service
{
	my ($name) = @_;
	my %small = (%Kvd::Test::SMALL, port => 7400);
	$dir{$name} ||= test_dir() . "/$name";
	my $log = test_dir() . "/$name.log";
	$pid{$name} = in_container($name, sub {
		return start_command({ out => $log, err => $log }, @_, $kvd, '-D', $dir{$name},
			map { ('-c', "$_=$small{$_}") } sort keys %small);
	});
	return;
}

sub stop_services
{
	kill 'INT', $pid{$_} for keys %pid;
	is(Kvd::Test::wait_for($pid{$_}, 60), 0, "$_ stops") for sort keys %pid;
	%pid = ();
	return;
}

# As with `compose exec`.
sub kvctl_in
{
	my ($name, @command) = @_;
	return in_container($name, sub { run_command({ timeout => 60 }, @_, $kvctl, '--timeout', '20s', @command) });
}

sub done_in
{
	my ($what, $name, @command) = @_;
	my $r = kvctl_in($name, @command);
	is($r->{code}, 0, $what) or diag $r->{err};
	return $r->{out};
}

# Starts the gateway of compose.yaml, and waits until its health check passes.
sub start_gateway
{
	my ($arguments, $check) = slurp("$FindBin::Bin/../../contrib/container/compose.yaml")
		=~ /entrypoint: \[kvd, (--gateway.*)\]\n(?:.*\n)*? +test: \[CMD, bash, -c, '(.*)'\]/;
	my @inside = (qw(ip netns exec), space('gateway'));
	my $log = test_dir() . '/gateway.log';
	isnt(run_command(@inside, 'bash', '-c', $check)->{code}, 0, 'the health check fails without a gateway');
	delete local @ENV{ grep { /^KVD_/ } keys %ENV };
	$pid{gateway} = start_command({ out => $log, err => $log }, @inside, $kvd, map {tr/"//dr} split /, /, $arguments);
	poll_until(sub { run_command(@inside, 'bash', '-c', $check)->{code} == 0 }, 60, sub { slurp($log) });
	return;
}

# Sends inline commands to the gateway's name, and returns the answers.
sub ask_gateway
{
	my (@commands) = @_;
	return run_command({ timeout => 60, stdin => join('', map {"$_\r\n"} @commands, 'QUIT') }, qw(ip netns exec),
		space('gateway'), 'bash', '-c', 'exec 3<>/dev/tcp/gateway/7400; cat >&3; cat <&3')->{out};
}

sub leader
{
	my ($asked) = @_;
	my ($leader) = kvctl_in($asked, qw(cluster --format tsv))->{out} =~ /^(\w+)\tleader\t/m;
	return $leader;
}

subtest 'three nodes' => sub {
	$services = services('compose.yaml');
	my @names = sort keys %$services;
	is("@names", 'n1 n2 n3', 'services of the file');
	connect_services(@names, 'gateway');
	start_service($_) for @names;
	poll_until(sub { leader('n1') }, 60, 'a leader');
	done_in('a write', 'n1', qw(put hello world));

	# From outside the container everybody has to log in.
	my $r = kvctl_in('n2', qw(-u kv://n1/ get hello));
	like($r->{err}, qr/log in/, 'another machine has to log in');
	done_in('a user', 'n1', qw(user add app =rw --password-file), $secret{password});
	$r = do {
		local $services->{n2} = { %{ $services->{n2} }, KVD_USER => 'app', KVD_PASSWORD_FILE => '/run/kvd/password' };
		kvctl_in('n2', qw(-u kv://n1/ get hello));
	};
	is($r->{out}, 'world', '... and then may read') or diag $r->{err};

	start_gateway();
	like(ask_gateway('GET hello'), qr/\A-NOAUTH/, "the gateway's clients have to log in, too");
	my $login = 'AUTH app ' . slurp($secret{password}) =~ s/\s+\z//r;
	like(ask_gateway($login, 'INCR n'), qr/^:1\r$/m, '... and then may write');

	my $cut = leader('n1');
	my ($near, $other) = grep { $_ ne $cut } @names;
	ok(ip("-n $net link set to-$cut down"), "the leader's link is cut");
	like(ask_gateway($login, 'INCR n'), qr/^:2\r$/m, 'the gateway finds the next leader');
	done_in('the others go on', $near, qw(put without it));
	is(done_in('... and read', $other, qw(get hello)), 'world', 'what was written before');
	ok(ip("-n $net link set to-$cut up"), 'the link is back');
	poll_until(sub { (kvctl_in($cut, qw(get without --local))->{out} // '') eq 'it' }, 60, 'the node to catch up');
	pass('the node catches up');

	# Its volume is lost: a new one takes its place under the same name.
	my ($lost) = grep { $_ ne leader($near) } $cut, $other;
	kill 'KILL', $pid{$lost};
	Kvd::Test::wait_for($pid{$lost}, 60);
	$dir{$lost} = test_dir() . "/$lost-new";
	start_service($lost);
	like(change_members(sub { kvctl_in($near, @_) }, qr/is a member already/, 'replace', $lost, "$lost:8400"),
		qr/$lost/, 'a node without its volume is replaced');
	poll_until(sub { (kvctl_in($lost, qw(get hello --local))->{out} // '') eq 'world' }, 60, 'the new node');
	pass('the new node has all');
	unlike(slurp(test_dir() . "/$lost.log"), qr/nobody has to log in/, '... and has not called itself open meanwhile');

	my $backups = test_dir() . '/backups';
	done_in('a backup', $near, '-D', $dir{$near}, 'backup', $backups);
	stop_services();
	$dir{$_} = test_dir() . "/$_-restored" for @names;
	is(in_container(n1 => sub { run_command(@_, $kvd, '-D', $dir{n1}, '--restore', $backups) })->{code},
		0, 'a restore');
	start_service($_) for qw(n1 n2);
	poll_until(sub { leader('n1') }, 60, 'the restored node');
	done_in('... takes another node', 'n1', qw(cluster add n2@n2:8400));
	poll_until(sub { kvctl_in('n2', qw(get hello --local))->{out} eq 'world' }, 60, 'the added node');
	stop_services();
};

# What Docker runs in a container of compose-shards.yaml. A file without a check has that of the image.
sub health_of
{
	my ($name) = @_;
	my ($script) = slurp("$FindBin::Bin/../../contrib/container/compose-shards.yaml") =~ /test: >-\n((?: {6}.*\n)+)/;
	my @check = defined $script ? (qw(sh -c), $script =~ s/\$\$/\$/gr) : ($kvctl, 'ping');
	return in_container($name, sub { run_command(@_, @check) });
}

subtest 'three shards' => sub {
	$services = services('compose-shards.yaml');
	my @names = sort keys %$services;
	is("@names", 'a b c', 'services of the file');
	connect_services(@names);
	start_service($_) for @names;
	poll_until(sub { kvctl_in('a', qw(put key-0 0))->{code} == 0 }, 60, 'the shards');
	done_in("key-$_ is written", 'a', 'put', "key-$_", $_) for 1 .. 8;
	is(done_in('all are read elsewhere', 'b', qw(count)), "9\n", '... none is missing');
	my @lines = grep { /^\s*[abc]\s/ } split /\n/, done_in('the map', 'c', 'shard');
	is(scalar @lines, 3, 'three shards');
	SKIP: {
		skip 'redis-cli is not installed', 1 if !grep { -x "$_/redis-cli" } split /:/, $ENV{PATH};
		local $ENV{REDISCLI_AUTH} = slurp($secret{password}) =~ s/\n//r;
		is(in_container(a => sub { run_command(@_, qw(redis-cli -h b -p 7400 --user admin dbsize)) })->{out}, "9\n",
			'a Redis client sees the keys of all shards');
	}
	is(health_of('b')->{code}, 0, 'a shard that serves is healthy');
	stop_services();

	$dir{b} = test_dir() . '/b-new';
	for ([ b => qr/is new, so it serves once all shards/, 'waits for the others' ],
		[ a => qr/has run before/, 'knows of its loss' ]) {
		my ($next, $refusal, $what) = @$_;
		start_service($next);
		poll_until(sub { kvctl_in('b', qw(get c --timeout 1s))->{err} =~ $refusal }, 60, "a shard that $what");
		my $health = health_of('b');
		is($health->{code}, 1, "a shard without its volume that $what is not healthy");
		like($health->{out}, qr/^\[-\]data /m, '... and the check says why');
	}
	stop_services();
};

subtest 'a server that is told to be open' => sub {
	$services = { a => { KVD_LISTEN_ADDRESSES => '*', KVD_FIRST_AUTH => 'open' }, b => {} };
	$dir{a} = test_dir() . '/open';
	start_service('a');
	poll_until(sub { kvctl_in('a', 'ping')->{code} == 0 }, 60, 'the server');
	is(kvctl_in('b', qw(-u kv://a/ put hello world))->{code}, 0, 'other machines need no login');
	like(slurp(test_dir() . '/a.log'), qr/nobody has to log in.*To prevent that: kvctl -D DIR auth local/,
		'... and the log says how to close it');
	is(kvctl_in('a', qw(-D), $dir{a}, qw(auth local))->{out}, "local\n", 'the command that it names');
	like(kvctl_in('b', qw(-u kv://a/ get hello))->{err}, qr/log in/, '... closes it');
	is(kvctl_in('a', qw(get hello))->{out}, 'world', '... but not for this machine');
	stop_services();
};

subtest 'one container' => sub {
	my ($image) = slurp("$FindBin::Bin/../../contrib/container/Containerfile") =~ /.*^ENV (\N*)/ms;
	$services = { a => { $image =~ /(KVD_\w+)=(\S+)/g }, b => {} };
	$dir{a} = test_dir() . '/one';
	my $log = test_dir() . '/a.log';
	my $before = -s $log;
	start_service('a');
	poll_until(sub { kvctl_in('a', qw(put hello world))->{code} == 0 }, 60, 'the server');
	like(kvctl_in('b', qw(-u kv://a/ get hello))->{err}, qr/log in/, 'other machines have to log in');
	stop_services();
	unlike(slurp($log, $before), qr/WARNING/, '... so its log warns of nothing');
};

done_testing();
