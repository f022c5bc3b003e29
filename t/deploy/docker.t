#!/usr/bin/perl
#
# docker.t - the manual's recipes for the image and for compose, from outside the containers.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Guest;
use Kvd::Test;

my $guest = Kvd::Guest->start;
$guest->prepare_docker;
$guest->ok('the image is built, and runs', recipe('doc/install.md', 'docker run -d'));
$guest->until('curl -f localhost:7400/readyz');
like($guest->ok('redis-cli and curl', recipe('doc/install.md', 'docker cp')), qr/OK\nworld\z/, '... write and read');
like($guest->must(qq{curl -f -H Accept:text/html --cacert localhost.pem }
		. qq{-u "admin:\$(cat admin.password)" https://localhost:7400$_->[0]}),
	$_->[1], "the console gets $_->[0]") for [ '/', qr/<html/ ], [ '/v1/status', qr/"version"/ ];
like($guest->must('redis-cli -p 7400 get hello'), qr/NOAUTH/, 'a client without a login gets nothing');
like($guest->must('docker run --rm kvd kvctl --version'), qr/\Akvctl /, 'the image runs other commands');
like($guest->run('docker run --rm -v /srv/new:/var/lib/kvd kvd')->{err}, qr/chown 970/, "root's folder is explained");

$guest->ok('a backup and its restore', recipe('doc/install.md', '--restore /backups'));
$guest->must('docker stop kvd', 'docker run -d --name restored -v restored:/var/lib/kvd kvd');
is($guest->until('docker exec restored kvctl get hello'), 'world', '... has the key');
$guest->must('docker rm -f restored');

my ($up, @others) = slurp("$TREE/contrib/container/compose.yaml") =~ /^#   (docker compose .*)/mg;
my $gateway_up = pop @others;
my $settings = join '', map {"\\n  KVD_\U$_\E: $Kvd::Guest::SETTINGS{$_}"} sort keys %Kvd::Guest::SETTINGS;
$guest->must("sed -i 's/^x-settings.*/&$settings/' contrib/container/compose*.yaml");
$guest->ok('compose', $up);
$guest->until(map {"curl -f localhost:$_/readyz"} 7400 .. 7402);
my ($password) = $guest->ok('... and its commands', @others) =~ /(\S+)\n\z/;
is($guest->must("REDISCLI_AUTH='$password' redis-cli -p 740$_ --user app incr n"), $_ + 1 . "\n", "port 740$_ writes")
	for 0 .. 2;
unlike($guest->must('docker ps -a'), qr/gateway|:7410/, 'without its profile, the gateway takes no port');
$guest->ok('the gateway starts', $gateway_up);
is($guest->until("REDISCLI_AUTH='$password' redis-cli -e -p 7410 --user app get n"), "3\n", 'the gateway reads');
like($guest->ok('a setting for all nodes', recipe('contrib/container/README.md', 'set --all')),
	qr/\An1\t1h\tcluster/, '... is stored for the cluster');
like($guest->until("docker exec kvd-$_-1 kvctl config get history_retention | grep 1h"), qr/\b1h\b/,
	"... and reaches $_") for qw(n2 n3);
$guest->ok("a node's backup is on a volume", recipe('contrib/container/README.md', 'user add backup'),
	'docker exec kvd-n2-1 kvctl backup /backups/1 --verify');
$guest->ok('... and is restored', 'export COMPOSE_FILE=contrib/container/compose.yaml COMPOSE_PROFILES=gateway',
	recipe('contrib/container/README.md', 'cluster add'));
is($guest->until('docker exec kvd-n3-1 kvctl get n'), 3, '... to all nodes');
$guest->must('docker compose -f contrib/container/compose.yaml --profile gateway down -v');

($up, @others) = slurp("$TREE/contrib/container/compose-shards.yaml") =~ /^#   (docker compose .*)/mg;
$guest->ok('compose with shards', $up, @others);
$guest->must(map {"docker exec kvd-shards-a-1 kvctl --timeout 60s $_"} 'put c in-b', 'backup /backups/1');
$guest->ok('... and a lost volume', recipe('contrib/container/README.md', 'kvd-shards_b'));
is($guest->until('docker exec kvd-shards-a-1 kvctl get c'), 'in-b', '... is restored');
$guest->stop;
done_testing;
