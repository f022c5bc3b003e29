#!/usr/bin/perl
#
# kubernetes.t - kube-apiserver on three nodes of kvd serves kubectl, also while the nodes are killed in turn.
#
# KUBE_BIN names the directory of kube-apiserver and kubectl. KUBE_SECONDS is how long nodes are killed (20).
#
# Why so: the API server answers from caches that it feeds by watches, so a lost event leaves it wrong without an error.
# Its own check compares these caches with the store, and ends the server if they differ. The test also compares them
# with what it has written. Everything listens on the loopback, and no container runs.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP;
use POSIX qw(WNOHANG);
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::Test;
use Kvd::Tls;

use constant { OBJECTS => 40, WRITES_PER_STAGE => 30 };

my $bin = $ENV{KUBE_BIN};
plan skip_all => 'KUBE_BIN does not name the directory of kube-apiserver and kubectl' if !$bin;
seed();
my $dir = $ENV{HOME} = test_dir();
$SIG{PIPE} = 'IGNORE';
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, election => 1000,
	settings => { history_retention => 'manual' })->start;
$cluster->wait_leader;
wait_for_etcd_api($cluster->nodes);

my $ca = Kvd::Tls->new('ca')->issue('api');
my ($port, $plain) = (keep_port(), keep_port());
run_command('openssl', 'genrsa', '-out', "$dir/accounts.key", 2048);
spew("$dir/tokens", "secret,admin,1,system:masters\n");
$ENV{KUBE_WATCHCACHE_CONSISTENCY_CHECKER} = 'true';
my $server = start_command({ out => "$dir/api.log", err => "$dir/api.log" }, "$bin/kube-apiserver",
	'--etcd-servers=' . join(',', map { 'http://127.0.0.1:' . $_->port } $cluster->nodes),
	'--etcd-compaction-interval=30s',
	'--bind-address=127.0.0.1', '--advertise-address=127.0.0.1', "--secure-port=$port", '--permit-address-sharing',
	'--endpoint-reconciler-type=none', '--service-cluster-ip-range=10.0.0.0/24', "--token-auth-file=$dir/tokens",
	"--tls-cert-file=$dir/api.pem", "--tls-private-key-file=$dir/api.key", '--authorization-mode=RBAC',
	'--service-account-issuer=https://localhost',
	map {"--service-account-$_-file=$dir/accounts.key"} qw(key signing-key));
my @kubectl = ("$bin/kubectl", "--server=https://127.0.0.1:$port", '--certificate-authority=' . $ca->pem,
	'--token=secret');

sub kubectl
{
	my @o = ref $_[0] ? shift : ();
	my $r = run_command(@o, @kubectl, @_);
	return $r->{code} == 0 ? $r->{out} : "failed: $r->{err}";
}

sub send_object
{
	my ($verb, $object) = @_;
	return kubectl({ stdin => encode_json($object) }, $verb, '--validate=false', '-f', '-');
}

sub config_map
{
	return { apiVersion => 'v1', kind => 'ConfigMap', metadata => { name => $_[0] }, data => { n => "$_[1]" } };
}

sub is_running { return waitpid($server, WNOHANG) == 0 }

# The load goes through "kubectl proxy", because a start of kubectl for each write would take most of the time.
my $proxy = start_command({ out => "$dir/proxy.log", err => "$dir/proxy.log" }, @kubectl, 'proxy',
	'--address=127.0.0.1', "--port=$plain");

sub api
{
	my ($method, $path, $object) = @_;
	my $s = IO::Socket::INET->new("127.0.0.1:$plain") or return (0, '');
	my $body = $object ? encode_json($object) : '';
	print {$s} "$method $path HTTP/1.0\r\nHost: localhost\r\nContent-Type: application/json\r\n",
		"Content-Length: " . length($body) . "\r\n\r\n$body";
	return Kvd::Http::patiently(sub { local $/; readline($s) // '' }) =~ m{\AHTTP/\S+ (\d+).*?\r\n\r\n(.*)}s ? ($1, $2)
		: (0, '');
}

my $MAPS = '/api/v1/namespaces/default/configmaps';
poll_until(sub { is_running() or die slurp("$dir/api.log"); sleep 1; (api(GET => '/readyz'))[0] == 200 }, 240,
	'the API server');

# --- kubectl ----------------------------------------------------------------------------------------
my $watch = start_command({ out => "$dir/watch" }, @kubectl, qw(get configmaps --watch --output-watch-events -o),
	'jsonpath={.type} {.object.metadata.name} {.object.data.n}{"\n"}');
is(kubectl(qw(create configmap first --from-literal=n=1)), "configmap/first created\n", 'create');
poll_until(sub { -s "$dir/watch" }, 60, 'the watch');
like(send_object(create => config_map('first', 0)), qr/AlreadyExists/, '... but not twice');
my $read = decode_json(kubectl(qw(get configmap first -o json)));
is(send_object(replace => { %$read, data => { n => '2' } }), "configmap/first replaced\n", 'replace');
like(send_object(replace => { %$read, data => { n => '3' } }), qr/Conflict/, '... but not from an old version');
like(kubectl(qw(delete configmap first)), qr/"first" deleted/, 'delete');
poll_until(sub { slurp("$dir/watch") =~ /DELETED/ }, 60, 'the watch');
is(slurp("$dir/watch"), "ADDED first 1\nMODIFIED first 2\nDELETED first 2\n", 'watch');
kill 'TERM', $watch;
waitpid $watch, 0;

# Events are not cached, so their pages are kvd's. They are on leases.
for my $n (1 .. OBJECTS) {
	api(POST => $MAPS, config_map("m$n", 0));
	api(POST => '/api/v1/namespaces/default/events',
		{ metadata => { name => "e$n" }, involvedObject => { namespace => 'default' } });
}
is(scalar(() = kubectl('get', $_, qw(--chunk-size=7 -o name)) =~ m{/[me]\d+$}mg), OBJECTS, "a list of $_ in pages")
	for qw(configmaps events);
ok(Kvd::Etcd->new($cluster->wait_leader->port)->get('/registry/events/default/e1')->{lease}, 'an event is on a lease');

like(send_object(create => { apiVersion => 'apiextensions.k8s.io/v1', kind => 'CustomResourceDefinition',
	metadata => { name => 'gadgets.kvd.test' }, spec => { group => 'kvd.test', scope => 'Cluster',
		names => { plural => 'gadgets', kind => 'Gadget' }, versions => [ { name => 'v1', served => \1, storage => \1,
			schema => { openAPIV3Schema => { type => 'object' } } } ] } }), qr/created/,
			'a custom resource is defined');
kubectl(qw(wait --for=condition=established --timeout=60s crd/gadgets.kvd.test));
poll_until(sub { send_object(create => { apiVersion => 'kvd.test/v1', kind => 'Gadget',
	metadata => { name => 'g' } }) =~ /created/ },
	60, 'a gadget');
is(kubectl(qw(get gadgets -o name)), "gadget.kvd.test/g\n", '... created and listed');

# --- nodes are killed in turn -----------------------------------------------------------------------
my %wanted = map { ("m$_" => 0) } 1 .. OBJECTS;
my ($writes, $kills, $differences) = (0, 0, 0);

# A write whose answer is lost is repeated, so each one is known to be done. A late copy fails on its old version.
sub write_one
{
	my $name = 'm' . (1 + int rand OBJECTS);
	my $value = rand() < 0.2 ? undef : ++$writes;
	poll_until(sub {
		my ($code, $body) = api(GET => "$MAPS/$name");
		return !defined $value || (api(POST => $MAPS, config_map($name, $value)))[0] == 201 if $code == 404;
		my $old = $code == 200 ? decode_json($body) : return 0;
		return (api(PUT => "$MAPS/$name", { %$old, data => { n => "$value" } }))[0] == 200 if defined $value;
		my $version = { resourceVersion => $old->{metadata}{resourceVersion} };
		return (api(DELETE => "$MAPS/$name", { preconditions => $version }))[0] == 200;
	}, 120, "a write of $name");
	defined $value ? $wanted{$name} = $value : delete $wanted{$name};
	return;
}

# The API server answers this list from its cache, once progress has told it that the cache is up to date.
sub compare_list
{
	my $list = poll_until(sub { my ($code, $body) = api(GET => $MAPS); $code == 200 && decode_json($body) }, 120,
		'a list');
	my %got = map { ($_->{metadata}{name} => $_->{data}{n}) } @{ $list->{items} };
	return if eq_hash(\%got, \%wanted);
	diag explain { got => \%got, wanted => \%wanted } if !$differences++;
	return;
}

my $until = time + ($ENV{KUBE_SECONDS} // 20);
while ((time < $until || $kills < 3) && is_running()) {
	my $node = ($cluster->nodes)[ $kills++ % 3 ];
	for my $stage (qw(kill9 start_node)) {
		$cluster->$stage($node);
		write_one() for 1 .. WRITES_PER_STAGE;
		compare_list();
	}
	$cluster->wait_leader;
}
is($differences, 0, "after each of $kills kills, with $writes writes, the list is what was written");
ok(is_running(), 'the API server still runs');
my $metrics = kubectl(qw(get --raw /metrics));
my %checks;
$checks{$1} += $2 while $metrics =~ /^apiserver_storage_consistency_checks_total\{.*status="(\w+)".*\} (\d+)/mg;
note "the API server's checks of its caches: ", join(', ', map {"$checks{$_} $_"} sort keys %checks) || 'none yet';
ok(!$checks{failure} && slurp("$dir/api.log") !~ /Cache consistency check failed/, 'its own check has found nothing');
ok($checks{success}, '... and it has run') if ($ENV{KUBE_SECONDS} // 0) > 400; # it runs every five minutes
like($metrics,
	qr/^apiserver_watch_cache_consistent_read_total\{.*fallback="false".*resource="configmaps".*success="true"/m,
	'lists were answered from the cache');
kill 'KILL', $server, $proxy;
waitpid $_, 0 for $server, $proxy;
$cluster->wait_same;
done_testing;
