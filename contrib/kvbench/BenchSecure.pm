package BenchSecure;

# Three nodes with TLS and a login, for bench_peers: as replicas or as shards, of kvd or of a server like Redis. Traffic
# between the nodes is encrypted, too, and each node syncs its log. Each function returns the nodes, the leader first.

use strict;
use warnings;
use Exporter qw(import);
use Bench;
use BenchRedis;

our @EXPORT = qw(start_kvd_replicas start_kvd_shards start_redis_replicas start_redis_shards secure_settings
	serve_redis_clients require_login start_kvd_gateway);

use constant { NODES => 3, SLOTS => 16_384, USER => 'app', PASSWORD => 'only-for-this-benchmark' };

sub with_login { return map { +{ %$_, tls => 1, login => [ USER, PASSWORD ] } } @_ }

sub wait_for_answer
{
	my ($s, $pattern, @command) = @_;
	return wait_until("the answer to @command", 60, sub { output_of(redis_cli($s, @command)) =~ $pattern });
}

# --- kvd --------------------------------------------------------------------------------------------

sub secure_settings
{
	output_of("$bin/kvd", '--make-secret', "$tmp/secret") if !-e "$tmp/secret";
	return (tls_settings('require'), "peer_secret_file=$tmp/secret");
}

sub require_login
{
	my (@nodes) = @_;
	my $file = "$tmp/password";
	open my $out, '>', $file or die "cannot write $file: $!\n";
	print $out PASSWORD, "\n";
	close $out and chmod 0600, $file or die "cannot write $file: $!\n";
	output_of("$bin/kvctl", '-q', '-D', $nodes[0]{dir}, @$_) for [qw(user add boss --admin)],
		[ qw(user add), USER, qw(=rw --script --monitor --password-file), $file ], [qw(auth required)];
	return with_login(@nodes);
}

sub start_kvd_replicas
{
	my @nodes = start_cluster(NODES, secure_settings(), @_);
	my $leader = find_leader(@nodes);
	return require_login($leader, grep { $_ != $leader } @nodes);
}

# It runs on the programs' machine, so only its links to the nodes have TLS.
sub start_kvd_gateway
{
	my (@nodes) = @_;
	my $gateway = { port => free_port(), dir => "$tmp/gateway", login => [ USER, PASSWORD ] };
	my $uri = 'kvs://' . join(',', map {"127.0.0.1:$_->{port}"} @nodes) . '/?sslrootcert=' . certificate() . '.pem';
	$gateway->{pid} = spawn_process("$tmp/gateway.log", $Bench::kvd, '--gateway', $uri, '-p', $gateway->{port});
	wait_until('the gateway', 60, sub { eval { output_of(redis_cli($gateway, 'DBSIZE')) =~ /\A\d/ } });
	return $gateway;
}

sub start_kvd_shards
{
	my @ports = map { free_port() } 1 .. NODES;
	my $shards = join ' ', map {"s$_=127.0.0.1:$ports[$_]"} 0 .. $#ports;
	my @nodes = map { start_kvd(undef, [ secure_settings(), "port=$ports[$_]", "shards=$shards", "shard=s$_" ]) }
		0 .. $#ports;
	wait_for_answer($_, qr/cluster_state:ok/, qw(CLUSTER INFO)) for @nodes;
	return require_login(@nodes);
}

# Makes kvd's shards one server, for 'plain' clients, or a Redis 'cluster'.
sub serve_redis_clients
{
	my ($kind, @nodes) = @_;
	output_of("$bin/kvctl", '-q', '-D', $nodes[0]{dir}, qw(config set --all redis_clients), $kind);
	for my $node (@nodes) {
		wait_until("redis_clients = $kind", 60,
			sub { output_of("$bin/kvctl", '-D', $node->{dir}, qw(config get redis_clients)) =~ /\b$kind\b/ });
	}
	return;
}

# --- Redis and Valkey -------------------------------------------------------------------------------

sub start_secure_redis
{
	my ($program, @options) = @_;
	return with_login(start_redis($program, 1, 1, '--tls-ca-cert-file', certificate() . '.pem',
		'--requirepass', PASSWORD, '--user', USER, 'on', '>' . PASSWORD, qw(~* &* +@all), @options));
}

# The primary does not wait for its replicas.
sub start_redis_replicas
{
	my ($program) = @_;
	my ($primary) = start_secure_redis($program, qw(--repl-diskless-sync-delay 0));
	my @replicas = map { start_secure_redis($program, qw(--tls-replication yes --masterauth), PASSWORD,
		qw(--replicaof 127.0.0.1), $primary->{port}) } 2 .. NODES;
	wait_for_answer($_, qr/master_link_status:up/, qw(INFO replication)) for @replicas;
	return ($primary, @replicas);
}

sub start_redis_shards
{
	my ($program) = @_;
	my @bus = map { free_port() } 1 .. NODES;
	my @nodes = map { start_secure_redis($program, qw(--cluster-enabled yes --tls-cluster yes --cluster-port), $_) }
		@bus;
	for my $i (0 .. $#nodes) {
		my @slots = (int($i * SLOTS / NODES), int(($i + 1) * SLOTS / NODES) - 1);
		output_of(redis_cli($nodes[$i], qw(CLUSTER ADDSLOTSRANGE), @slots));
		output_of(redis_cli($nodes[$i], qw(CLUSTER MEET 127.0.0.1), $nodes[0]{port}, $bus[0])) if $i > 0;
	}
	wait_for_answer($_, qr/cluster_state:ok/, qw(CLUSTER INFO)) for @nodes;
	return @nodes;
}

1;
