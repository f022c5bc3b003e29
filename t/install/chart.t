#!/usr/bin/perl
#
# chart.t - Helm lints and renders the chart with each option. t/deploy/kubernetes.t runs it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Socket::INET;
use MIME::Base64 qw(decode_base64);
use Kvd::Guest qw($CACHE $TREE);
use Kvd::Test;

my ($helm) = grep {-x} map {"$_/helm"} split(/:/, $ENV{PATH}), "$CACHE/kubernetes/bin";
plan skip_all => 'Helm is not installed: make test-deps' if !$helm;
$ENV{HOME} = test_dir();

sub helm { my ($verb, @values) = @_; return run_command($helm, @$verb, "$TREE/contrib/helm", map {"--set=$_"} @values) }
sub render { return helm([qw(template db --namespace data)], @_) }
sub kinds { my ($r) = @_; return join(' ', sort $r->{out} =~ /^kind: (\w+)/mg) || $r->{err} }

my @ALL = qw(backup.to=rclone:s3:new restore.from=rclone:s3:old backup.rcloneSecret=rclone monitoring.enabled=true
	networkPolicy.enabled=true existingSecret=ours nodes=5 settings.release_memory=false);
for my $values ([], \@ALL) {
	my $r = helm([qw(lint --strict)], @$values);
	is($r->{code}, 0, 'helm lint with ' . @$values . ' options') or diag $r->{out}, $r->{err};
}
is(kinds(render()), 'ConfigMap PodDisruptionBudget Secret Secret Service Service StatefulSet', 'the defaults');
my $all = render(@ALL);
is(kinds($all), 'ConfigMap CronJob NetworkPolicy PodDisruptionBudget PodMonitor Service Service StatefulSet',
	'all options');
unlike($all->{out}, qr{helm\.sh/hook}, '... without a hook, which a tool might delete');
like($all->{out}, qr/,db-4\@db-4\.db-nodes:8400"/, '... with five members');
like($all->{out}, qr/KVD_RELEASE_MEMORY, value: "off"/, '... and a setting');
like($all->{out}, qr{readinessProbe:\s.*/readyz\?exclude=space}, 'nodes with full disks stay in the Service');
my $changed = render(qw(settings.history_retention=null settings.follower_requests=auto settings.tls=null))->{out};
is(join(' ', $changed =~ /KVD_(?:HISTORY_RETENTION|FOLLOWER_REQUESTS|TLS), value: (.*) \}/g), 'require "auto"',
	'null removes a setting, and no variable comes twice');
my ($certificate) = render('tls.names={kvd.example.org,192.0.2.7}')->{out} =~ /ca\.crt: \S+\n +tls\.crt: (\S+)/;
like(run_command({ stdin => decode_base64($certificate) }, qw(openssl x509 -noout -text))->{out},
	qr/DNS:kvd\.example\.org,.*IP Address:192\.0\.2\.7/, "the certificate has a load balancer's name and address");
like(render('backup.to=/backups')->{err}, qr/is written rclone:/, 'backups inside a pod are refused');
like(render(qw(backup.to=rclone:s3:a restore.from=rclone:s3:a))->{err}, qr/another folder/, '... or to the source');
like(slurp("$TREE/contrib/helm/Chart.yaml"), qr/^appVersion: \Q$_\E$/m, 'the chart has the version of kvd')
	for run_command(kvd_bin('kvd'), '--version')->{out} =~ /\Akvd (\S+)/;
like(render("$_=1")->{err}, qr/\Q$_\E: .* no such/, "$_ is refused") for qw(settings.history_retenton backup.too node);

say_why('names');
sub services { my ($r) = @_; return join(' ', sort $r->{out} =~ /^kind: Service\n.*\n  name: (.*)/mg) || $r->{err} }
is(services(render()), 'db db-nodes', 'those of the release');
is(services(render('nameOverride=kv')), 'db-kv db-kv-nodes', 'nameOverride');
unlike(render(@ALL, qw(fullnameOverride=kv confirmName=kv))->{out} || 'db', qr/\bdb\b/,
	'fullnameOverride replaces each one');
my @ARGO = qw(template db --api-versions apps/v1/StatefulSet);
is(services(helm(\@ARGO, qw(fullnameOverride=kv confirmName=kv))), 'kv kv-nodes', 'confirmName says what is meant');
like(services(helm(\@ARGO, "$_=kv")), qr/set fullnameOverride=db\b/, "Argo CD does not rename by $_")
	for qw(nameOverride fullnameOverride);
like(services(render('confirmName=kv')), qr/confirmName is kv, but/, '... nor by an override that was removed');
my $dir = test_dir();
run_command($helm, 'create', "$dir/shop");
run_command('cp', '-R', "$TREE/contrib/helm", "$dir/shop/charts/kvd");
sub parent { return services(run_command($helm, qw(template shop -n data), "$dir/shop", map {"--set=$_"} @_)) }
my $QUESTION = qr/set fullnameOverride=shop\b.* confirmName=/;
like(parent('kvd.existingSecret=ours'), $QUESTION, '... nor does a tool that renders a dependency');
is(parent(), 'shop shop-kvd shop-kvd-nodes', 'a dependency does not collide with its parent');
unlink "$dir/shop/templates/service.yaml";
is(parent('kvd.fullnameOverride=shop,kvd.existingSecret=ours'), 'shop shop-nodes',
	'the name of the release needs no confirmation');

say_why('the sidecar');
my ($by_hand, $included) = slurp("$TREE/contrib/helm/README.md") =~ /^```yaml\n(initContainers:.*?)^```/msg;
spew("$dir/shop/templates/pod.yaml", "kind: Pod\nspec:\n  template:\n    spec:\n" . $included =~ s/^/      /mgr);
my $pod = run_command($helm, qw(template kvd -n default --set kvd.fullnameOverride=kvd -s templates/pod.yaml),
	"$dir/shop");
is_deeply([ grep { index($pod->{out}, $_) < 0 } map { s/^ *//r =~ s/kvd-login/kvd/r } grep { !/resources/ }
	split /\n/, $by_hand ], [], "the templates give a parent's pod each line of the README's sidecar")
	or diag $pod->{out}, $pod->{err};
for my $sidecar ($by_hand, $pod->{out}) {
	like($sidecar, qr/resources:.*requests"?: ?\{ ?"?cpu"?: ?"?\d+m"?, ?"?memory/, 'it requests CPU and memory');
	is_deeply([ grep { index($sidecar, $_) < 0 } 'runAsNonRoot: true', 'allowPrivilegeEscalation: false',
		'drop: [ALL]', 'seccompProfile: { type: RuntimeDefault }' ], [], '... and passes the restricted standard');
}
unlink "$dir/shop/templates/pod.yaml";

say_why('names where Helm sees a cluster. In this copy of the chart, global values stand in for its objects.');
my $helpers = "$dir/shop/charts/kvd/templates/_helpers.tpl";
spew($helpers, slurp($helpers) =~ s/\(lookup [^()]* ""\)/true/gr
	=~ s/\(lookup "v1" (.*?)\)/(dig $1 dict \$.Values.global)/gr);
my ($old, $new) = map {"global.PersistentVolumeClaim.data.data-$_-0.metadata.labels.app\\.kubernetes\\.io/name=kvd"}
	qw(shop shop-kvd);
is(parent(), 'shop-kvd shop-kvd-nodes', 'a new installation needs no confirmation');
is(parent($new), 'shop-kvd shop-kvd-nodes', '... nor does its upgrade');
is(parent($old, 'kvd.fullnameOverride=kv'), 'shop shop-nodes', 'volumes with the name of the release are kept');
like(parent($old, $new), $QUESTION, 'volumes of both names need a choice');
spew("$dir/shop/Chart.yaml",
	slurp("$dir/shop/Chart.yaml") . "dependencies: [{ name: kvd, version: '*', alias: cache }]\n");
is(parent($old), 'shop shop-nodes', 'an alias keeps its volumes');
like(parent($old, 'cache.fullnameOverride=kv'), $QUESTION, '... but with a name of its own it may be a second kvd');
is(parent($old, 'cache.fullnameOverride=kv,cache.confirmName=kv'), 'kv kv-nodes', '... which confirmName says');

say_why('restore.sh. Its ninth pause fails, so that it never waits for ever.');
mkdir "$dir/bin";
spew("$dir/bin/kvd", "#!/bin/sh\necho restored\n");
spew("$dir/bin/sleep", "#!/bin/sh\necho >>$dir/pauses\n[ \$(wc -l <$dir/pauses) -lt 9 ]\n");
chmod 0755, glob "$dir/bin/*";
my $listener = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 50) or die "cannot listen: $!\n";
my ($open, $closed) = ($listener->sockport, keep_port());

sub restores
{
	my ($node, $port, $peer_port) = @_;
	spew("$dir/pauses", '');
	spew("$dir/members", "db-0\@127.0.0.1:$closed,db-1\@127.0.0.1:$peer_port");
	local @ENV{qw(PATH KVD_NODE_NAME KVD_PORT)} = ("$dir/bin:$ENV{PATH}", $node, $port);
	my $r = run_command('bash', "$TREE/contrib/helm/restore.sh", $dir, "$dir/members");
	return $r->{out} =~ /^restored/m ? 'restores' : $r->{code} == 0 ? 'starts' : 'waits';
}
is(restores('db-0', $closed, $open), 'restores', 'the first node restores while the others wait');
is(restores('db-1', $closed, $open), 'starts', '... but no other node');
is(restores('db-0', $open, $open), 'starts', '... nor beside a cluster');
is(restores('db-0', $closed, $closed), 'waits', '... nor while a node is down');
spew("$dir/kvd.control", '');
is(restores('db-0', $closed, $open), 'starts', '... nor over data');
done_testing;
