#!/usr/bin/perl
#
# kubernetes.t - the recipes of the Helm chart on a real kubelet, while a client in another namespace writes.
#
# Why so: only the chart's default settings and requests are changed, for the small guest.
# The object store is a WebDAV server.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP qw(decode_json encode_json);
use Kvd::Guest;
use Kvd::Kubernetes;
use Kvd::Test;

my $dir = test_dir();
my $kubernetes = Kvd::Kubernetes->start;
$ENV{HOME} = $dir;

sub shell { my (@lines) = @_; return on_host('sh', '-ec', join "\n", "cd '$dir'", @lines) }
sub secrets { return decode_json(shell('kubectl get secret kvd -o json'))->{data} }
sub acknowledged { return shell('kubectl -n shop logs writer') =~ /^ok (\S+)/mg }

sub step
{
	my ($text) = @_;
	my $began = time;
	my $done = eval { shell(recipe('contrib/helm/README.md', $text)); 1 };
	return ok($done, "$text (" . (time - $began) . ' s)') || BAIL_OUT($@ . shell('kubectl get pods -A'));
}

sub wait_until
{
	my ($what, $done) = @_;
	return poll_until(sub { eval { $done->() } or !sleep 5 }, 600, sub {"$what: $@"});
}

sub check_cluster
{
	my ($release, $nodes) = @_;
	my $kvctl = "kubectl exec $release-0 -- kvctl --timeout 60s";
	return ok(wait_until("$nodes voters", sub {
		$nodes == (() = shell("$kvctl cluster") =~ /\t(?:leader|follower)\t/g)
			&& shell("$kvctl cluster check") =~ / $nodes of $nodes /;
	}), "... $nodes voters agree");
}

sub check_writes
{
	my ($pod, @keys) = @_;
	my %stored = map { ($_ => 1) } split /\n/, shell("kubectl exec $pod -- kvctl --timeout 60s scan --keys");
	return is(join(' ', grep { !$stored{$_} } @keys), '', '... and all ' . @keys . ' acknowledged writes are there');
}

sub wait_for_writer
{
	my $before = () = acknowledged();
	wait_until('the writer', sub { (() = acknowledged()) > $before });
	return acknowledged();
}

sub start_writer
{
	my %variables = (KVD_HOST => 'kvd.default.svc', KVD_USER => 'app', KVD_SSLROOTCERT => '/login/ca.crt');
	my $loop = 'export KVD_PASSWORD=`cat /login/password`; '
		. 'for i in `seq 2000`; do kvctl --timeout 60s put k$i v && echo ok k$i; sleep 2; done';
	$kubernetes->apply({ apiVersion => 'v1', kind => 'Pod', metadata => { name => 'writer', namespace => 'shop' },
		spec => { automountServiceAccountToken => JSON::PP::false, terminationGracePeriodSeconds => 1,
			volumes => [ { name => 'login', secret => { secretName => 'kvd-login' } } ],
			containers => [ { name => 'writer', image => 'kvd', imagePullPolicy => 'Never',
				command => [ 'sh', '-c', $loop ],
				env => [ map { { name => $_, value => $variables{$_} } } keys %variables ],
				volumeMounts => [ { name => 'login', mountPath => '/login' } ] } ] } });
	return shell('kubectl -n shop wait --timeout=10m --for=condition=Ready pod/writer');
}

shell('mkdir -p contrib store/bucket', "cp -r '$TREE/contrib/helm' contrib/", 'kubectl create namespace shop',
	'kubectl label namespace default pod-security.kubernetes.io/enforce=restricted');
my $values = "$dir/contrib/helm/values.yaml";
spew($values, slurp($values) =~ s/^settings: \K.*/encode_json(\%Kvd::Guest::SETTINGS)/mer
	=~ s/^  requests: \K.*/{ cpu: 50m, memory: 256Mi }/mr);

step('helm install kvd');
step('user add app');
start_writer();
wait_for_writer();
my $from_shop = 'kubectl -n shop exec writer -- env';
like(shell("$from_shop env -u KVD_USER kvctl get k1 2>&1 || true"), qr/log in/, 'a client needs a login');
like(shell("$from_shop env -u KVD_USER KVD_SSLROOTCERT= kvctl get k1 2>&1 || true"), qr/only encrypted/, '... and TLS');

my $secrets = secrets();
step('history_retention');
like(shell('kubectl exec kvd-0 -- kvctl config get history_retention'), qr/\A1h/, '... has restarted the nodes');
is_deeply(secrets(), $secrets, '... with the same secrets');
check_writes('kvd-0', wait_for_writer());
step('tls.generation');
my $renewed = secrets();
is(join(' ', grep { $secrets->{$_} ne $renewed->{$_} } sort keys %$secrets), 'tls-order tls.crt tls.key',
	'... replaces only the certificate');

step('delete pvc');
check_cluster(kvd => 3);
step('nodes=5');
check_cluster(kvd => 5);
like(shell('helm upgrade kvd contrib/helm --reuse-values --set nodes=3 2>&1 || true'), qr/kvd-3 is still a member/,
	'the chart does not stop pods that are members');
check_writes('kvd-4', my @backed_up = wait_for_writer());

my $store = keep_port();
$kubernetes->spawn(store => qw(rclone serve webdav), "$dir/store", "--addr=127.0.0.1:$store");
$kubernetes->offer($store);
spew("$dir/rclone.conf", "[s3]\ntype = webdav\nurl = http://" . Kvd::Kubernetes::HOST . ":$store\n");
shell('kubectl -n shop delete pod writer --wait=false');
step('first-backup');
shell('kubectl wait --timeout=20m --for=condition=Complete job/first-backup', 'helm uninstall kvd');
step('restore.from');
check_cluster(restored => 3);
check_writes('restored-1', @backed_up);
$kubernetes->stop;
done_testing;
