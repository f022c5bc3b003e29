package Kvd::Kubernetes;

=head1 NAME

Kvd::Kubernetes - a Kubernetes whose one machine is a Kvd::Guest

=head1 SYNOPSIS

  my $kubernetes = Kvd::Kubernetes->start;      # sets PATH and KUBECONFIG for helm and kubectl
  $kubernetes->stop;

=head1 DESCRIPTION

The kubelet, kube-proxy and CoreDNS run in the guest, which has the image C<kvd>. The control plane runs on the host's
loopback, where it is much faster, and ssh carries the connections between them. Volumes are folders of the guest.

C<offer(PORT)> lets pods reach a port of the host's loopback at the address C<HOST>. C<spawn(NAME, COMMAND...)> starts a
program on the host, until C<stop>.

=cut

use strict;
use warnings;
use JSON::PP qw(encode_json);
use Kvd::Guest;
use Kvd::Test;

use constant { HOST => '10.0.2.15', DNS => '10.0.2.16', PODS => '10.244.0.0/24', VOLUMES => 12 };

my $BIN = "$CACHE/kubernetes/bin";
my ($YES, $NO) = (JSON::PP::true, JSON::PP::false);

sub spawn
{
	my ($self, $name, @command) = @_;
	my $log = test_dir() . "/$name.log";
	return push @{ $self->{pids} }, start_command({ out => $log, err => $log }, @command);
}

sub apply
{
	my ($self, @objects) = @_;
	spew(test_dir() . '/objects.json', encode_json({ apiVersion => 'v1', kind => 'List', items => \@objects }));
	return on_host(qw(kubectl apply -f), test_dir() . '/objects.json');
}

sub offer { my ($self, $port) = @_; return on_host($self->{guest}->ssh(qw(-O forward -R), "$port:127.0.0.1:$port")) }

sub start_control_plane
{
	my ($self) = @_;
	my ($dir, $token) = (test_dir(), on_host(qw(openssl rand -hex 16)) =~ /(\w+)/);
	my ($store, $peers) = map { 'http://127.0.0.1:' . keep_port() } 1, 2;
	on_host(qw(openssl genrsa -out), "$dir/accounts.key", 2048);
	spew("$dir/tokens", "$token,admin,1,system:masters\n");
	spew($ENV{KUBECONFIG} = "$dir/kubeconfig", encode_json({ apiVersion => 'v1', kind => 'Config',
		clusters => [ { name => 'test',
			cluster => { server => "https://127.0.0.1:$self->{port}", 'insecure-skip-tls-verify' => $YES } } ],
		users => [ { name => 'test', user => { token => $token } } ], 'current-context' => 'test',
		contexts => [ { name => 'test', context => { cluster => 'test', user => 'test' } } ] }) . "\n");
	chmod 0600, $ENV{KUBECONFIG}, "$dir/tokens";
	$self->spawn(etcd => 'etcd', "--data-dir=$dir/etcd", (map {"--$_-client-urls=$store"} qw(listen advertise)),
		(map {"--$_-peer-urls=$peers"} qw(listen initial-advertise)), "--initial-cluster=default=$peers");
	$self->spawn(api => 'kube-apiserver', "--etcd-servers=$store", "--secure-port=$self->{port}", "--cert-dir=$dir",
		qw(--bind-address=127.0.0.1 --advertise-address=127.0.0.1 --endpoint-reconciler-type=none),
		qw(--service-cluster-ip-range=10.96.0.0/24 --service-account-issuer=test --authorization-mode=RBAC),
		'--kubelet-preferred-address-types=Hostname', "--token-auth-file=$dir/tokens",
		map {"--service-account-$_-file=$dir/accounts.key"} qw(key signing-key));
	poll_until(sub { sleep 1; run_command(qw(kubectl get --raw /readyz))->{code} == 0 }, 300, 'the API server');
	my @common = ("--kubeconfig=$ENV{KUBECONFIG}", qw(--secure-port=0 --leader-elect=false));
	$self->spawn(controllers => 'kube-controller-manager', @common, '--node-monitor-grace-period=20m');
	return $self->spawn(scheduler => 'kube-scheduler', @common);
}

# The base image also stands in for the image that holds a pod's namespaces.
sub load_images
{
	my ($guest) = @_;
	$guest->prepare_docker;
	$guest->must(grep {/docker build/} split /\n/, recipe('doc/install.md', 'docker run -d'));
	$guest->must(q{docker commit $(docker create debian:stable-slim /usr/bin/sleep infinity) pause},
		'docker save kvd pause | ctr -n k8s.io images import --local -', 'systemctl stop docker docker.socket');
	return $guest->write_file('/etc/containerd/config.toml', <<'END');
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "pause"
cni.bin_dir = "/usr/lib/cni"
END
}

# The machine is called localhost, so the API server finds its kubelet at the near end of a tunnel.
sub start_machine
{
	my ($self) = @_;
	my ($guest, $port) = ($self->{guest}, keep_port());
	$self->offer($self->{port});
	on_host($guest->ssh(qw(-O forward -L), "127.0.0.1:$port:127.0.0.1:$port"));
	$guest->must('mkdir -p /etc/cni/net.d', 'mkdir -p -m 777 /volumes/{1..' . VOLUMES . '}');
	$guest->write_file('/kubeconfig', slurp($ENV{KUBECONFIG}));
	$guest->write_file('/Corefile', ". {\nbind " . DNS
		. "\nkubernetes cluster.local {\nkubeconfig /kubeconfig test\n}\n"
		. "template ANY ANY {\nmatch ^(?:[^.]+\\.){1,4}\$\nrcode NXDOMAIN\nfallthrough\n}\n}\n");
	$guest->write_file('/etc/cni/net.d/pods.conf', encode_json({ cniVersion => '0.4.0', name => 'pods',
		type => 'bridge', isDefaultGateway => $YES, hairpinMode => $YES,
		ipam => { type => 'host-local', subnet => PODS } }) . "\n");
	$guest->write_file('/kubelet.json', encode_json({ apiVersion => 'kubelet.config.k8s.io/v1beta1',
		kind => 'KubeletConfiguration', port => 0 + $port, clusterDNS => [DNS], clusterDomain => 'cluster.local',
		authentication => { anonymous => { enabled => $YES }, webhook => { enabled => $NO } },
		authorization => { mode => 'AlwaysAllow' }, runtimeRequestTimeout => '10m' }) . "\n");
	my @node = qw(--kubeconfig=/kubeconfig --hostname-override=localhost);
	return $guest->must('modprobe br_netfilter', 'iptables -P FORWARD ACCEPT', 'ip address add ' . DNS . ' dev lo',
		'sysctl -q net.ipv4.conf.all.route_localnet=1', 'systemctl restart containerd',
		'iptables -t nat -A PREROUTING -i cni0 -d ' . HOST . ' -j DNAT --to 127.0.0.1',
		map {"systemd-run -q -E GOGC=400 -u " . s/ .*//r . " /input/$_"} 'coredns -conf /Corefile',
		"kube-proxy @node --iptables-localhost-nodeports=false --iptables-sync-period=1h",
		"kubelet @node --config=/kubelet.json --housekeeping-interval=5m --node-ip=" . HOST);
}

sub start
{
	my ($class) = @_;
	$ENV{PATH} = "$BIN:$ENV{PATH}";
	my $guest = Kvd::Guest->start(files => [ map {"$BIN/$_"} qw(kubelet kube-proxy coredns) ]);
	my $self = bless { guest => $guest, port => keep_port() }, $class;
	load_images($guest);
	$self->start_control_plane;
	$self->start_machine;
	my $anywhere = { matchExpressions => [ { key => 'kubernetes.io/hostname', operator => 'Exists' } ] };
	$self->apply({ apiVersion => 'storage.k8s.io/v1', kind => 'StorageClass',
		provisioner => 'kubernetes.io/no-provisioner', volumeBindingMode => 'WaitForFirstConsumer',
		metadata => { name => 'local', annotations => { 'storageclass.kubernetes.io/is-default-class' => 'true' } } },
		map { { apiVersion => 'v1', kind => 'PersistentVolume', metadata => { name => "volume$_" },
			spec => { storageClassName => 'local', capacity => { storage => '20Gi' }, accessModes => ['ReadWriteOnce'],
				local => { path => "/volumes/$_" },
				nodeAffinity => { required => { nodeSelectorTerms => [$anywhere] } } },
		} } 1 .. VOLUMES);
	on_host(qw(kubectl wait --timeout=10m node/localhost), "--for=$_") for qw(create condition=Ready);
	return $self;
}

sub stop
{
	my ($self) = @_;
	kill 'KILL', @{ $self->{pids} };
	waitpid $_, 0 for @{ $self->{pids} };
	return $self->{guest}->stop;
}

1;
