#!/usr/bin/perl
#
# manifest.t - the commands at the top of kubernetes.yaml on a real kubelet, and a restart while a client writes.
#
# Why so: only settings and the request for memory are changed, for the small guest.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use File::Basename qw(dirname);
use Kvd::Guest;
use Kvd::Kubernetes;
use Kvd::Test;

my ($dir, $file) = (test_dir(), 'contrib/container/kubernetes.yaml');
my $kubernetes = Kvd::Kubernetes->start;
@ENV{qw(HOME PATH)} = ($dir, dirname(kvd_bin('kvd')) . ":$ENV{PATH}");

sub shell { my (@lines) = @_; return on_host('sh', '-ec', join "\n", "cd '$dir'", @lines) }
sub answers { return split /\n/, shell('kubectl -n shop logs writer') }

sub wait_for_writer
{
	my $before = answers();
	return poll_until(sub { answers() > $before or !sleep 2 }, 600, 'the writer');
}

shell('mkdir -p contrib/container', 'kubectl create namespace shop',
	'kubectl label namespace default pod-security.kubernetes.io/enforce=restricted');
my $manifest = slurp("$TREE/$file");
my $settings = join '', map { ' ' x 12 . "- { name: KVD_\U$_\E, value: '$Kvd::Guest::SETTINGS{$_}' }\n" }
	sort keys %Kvd::Guest::SETTINGS;
spew("$dir/$file", $manifest =~ s/^ +env:\n\K/$settings/mr =~ s/requests: \{ memory: \K\w+/256Mi/r);
my ($password) = shell($manifest =~ /^#   (.*)/mg) =~ /(\S+)\n\z/;
like(shell('kubectl exec kvd-0 -- kvctl user list'), qr/^app\b/m, 'the commands make a cluster with a user');

my $uri = ($manifest =~ m{(kv://\S+/)})[0] =~ s/\.kvd\K/.default.svc/gr;
shell("kubectl -n shop run writer --image=kvd --image-pull-policy=Never --env='KVD_PASSWORD=$password' "
		. q{--overrides='{"spec":{"automountServiceAccountToken":false}}' -- }
		. "sh -c 'for i in `seq 2000`; do kvctl -u $uri --timeout 60s incr n; sleep 1; done'",
	'kubectl -n shop wait --timeout=10m --for=condition=Ready pod/writer');
wait_for_writer();
like(shell('kubectl -n shop exec writer -- kvctl -h kvd.default.svc get n 2>&1 || true'), qr/log in/,
	'a client needs a login');

shell('kubectl rollout restart statefulset/kvd', 'kubectl rollout status --timeout=20m statefulset/kvd');
wait_for_writer();
my @answers = answers();
is_deeply(\@answers, [ 1 .. @answers ], 'a client in another namespace counts through a restart, to ' . @answers);
$kubernetes->stop;
done_testing;
