#!/usr/bin/perl
#
# chart.t - Helm lints and renders the chart with each option. t/deploy/kubernetes.t runs it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use MIME::Base64 qw(decode_base64);
use Kvd::Guest qw($CACHE $TREE);
use Kvd::Test;

my ($helm) = grep {-x} map {"$_/helm"} split(/:/, $ENV{PATH}), "$CACHE/kubernetes/bin";
plan skip_all => 'Helm is not installed: src/tools/test_deps world' if !$helm;
$ENV{HOME} = test_dir();

sub helm { my ($verb, @values) = @_; return run_command($helm, @$verb, "$TREE/contrib/helm", map {"--set=$_"} @values) }
sub render { return helm([qw(template db --namespace data)], @_) }
sub kinds { my ($r) = @_; return join(' ', sort $r->{out} =~ /^kind: (\w+)/mg) || $r->{err} }

my @ALL = qw(backup.to=rclone:s3:new restore.from=rclone:s3:old backup.rcloneSecret=rclone monitoring.enabled=true
	networkPolicy.enabled=true existingSecret=ours nodes=5 settings.lease_reads=false);
for my $values ([], \@ALL) {
	my $r = helm([qw(lint --strict)], @$values);
	is($r->{code}, 0, 'helm lint with ' . @$values . ' options') or diag $r->{out}, $r->{err};
}
is(kinds(render()), 'ConfigMap PodDisruptionBudget Secret Secret Service Service StatefulSet', 'the defaults');
my $all = render(@ALL);
is(kinds($all), 'ConfigMap CronJob Job NetworkPolicy PersistentVolumeClaim PodDisruptionBudget PodMonitor Service '
	. 'Service StatefulSet', 'all options');
like($all->{out}, qr/,db-4\@db-4\.db-nodes:8400"/, '... with five members');
like($all->{out}, qr/KVD_LEASE_READS, value: "off"/, '... and a setting');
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
done_testing;
