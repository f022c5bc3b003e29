#!/usr/bin/perl
#
# findings.t - a shard that is replaced or silent is a problem in the doctor, in /v1/status and in the metrics.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Http;
use Kvd::Metrics;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';

sub new_node { return Kvd::Test->new($_[0])->init(port => $_[1] // keep_port())->start }
sub status { return Kvd::Http->new($_[0]->port)->ask(GET => '/v1/status')->{body} }
sub problems { return join "\n", grep {/^problem\t/} split /\n/, $_[0]->kvctl('doctor')->{out} }
sub count { return metrics($_[0]->port)->{kvd_shard_problems} }

sub comes_to_show
{
	my ($node, $like, $name) = @_;
	eval { poll_until(sub { status($node) =~ $like }, 90) };
	return like(status($node), $like, $name);
}

sub pair
{
	my ($one, $two) = map { new_node($_) } @_;
	$one->kvctl(qw(shard add s2), '127.0.0.1:' . $two->port)->{code} == 0 or die "shard add failed\n";
	return ($one, $two);
}

# These take 15 s to count, so they begin first.
my ($source, $target) = pair(qw(source target));
Kvd::Shards::hold($target, 'mover');
$source->kvctl(qw(shard move s2 0-99));
poll_until(sub { metrics($target->port)->{'kvd_shard_moves{state="running"}'} }, 60, 'the move to begin');
my $source_port = $source->port;
$source->stop;
kill 'CONT', @{ $target->children->{mover} };
my ($alone, $silent) = pair(qw(alone silent));
$silent->stop;
my ($returning, $waiting) = pair(qw(returning waiting));
$returning->append_conf(port => $returning->port)->stop;

my ($one, $two) = pair(qw(one two));
is(problems($one) . count($one), '0', 'healthy shards have no problem');
my $port = $two->port;
$two->stop;
my $empty = new_node('empty', $port);
my $REPLACED = qr/shard s2 is missing: the server at its address is empty/;
like(problems($one), qr/$REPLACED.*shard remove NAME --force/, 'the doctor finds an empty server, and names the cure');
my $r = $one->kvctl('shard');
like($r->{out}, qr/^s2\t1\t0\t\t/m, 'kvctl shard does not count it as up');
like($r->{err}, $REPLACED, '... and says why');
comes_to_show($one, qr/"warning":"$REPLACED/, 'it is the headline of /v1/status');
is(count($one), 1, '... and the metric counts it');
is(scalar(() = problems($one) =~ /$REPLACED/g), 1, 'the doctor tells it once');
comes_to_show($empty, qr/a shard reports to this server/, 'the coordinator tells the empty server');
like((Kvd::Redis->new($port)->ask([qw(SET k v)]))[0], qr/\A-.*takes no writes/, '... which then refuses writes');
$empty->stop;
$two->append_conf(port => $port)->start;
comes_to_show($one, qr/"warning":null/, 'the finding ends when the shard is back');

comes_to_show($alone, qr/shard s2 does not report/, 'a shard that stays silent');
like(problems($alone), qr/shard s2 does not report[^\t]*\tkvctl start -D/, '... is a problem for the doctor');
my @failed = $alone->kvctl('doctor')->{out} =~ /^(?:problem|warning)\t(\w+)/mg;
my @others = map { ('--skip', $_) } grep { $_ ne 'shards' } @failed;
is($alone->kvctl('doctor', @others)->{code}, 4, '... whose exit code says that a shard was not checked');
comes_to_show($target, $_, 'a lasting failure') for qr/cannot be brought up to date/, qr/move 1 makes no progress/;
my $stray = new_node('stray', $source_port);
like(problems($target), qr/s1 is missing.*--restore.*cannot be brought up to date/s, 'the doctor shows them');
comes_to_show($stray, qr/a shard reports to this server, which is no shard/, 'an empty coordinator knows it');
like(problems($stray), qr/which is no shard/, '... and tells the doctor');
comes_to_show($waiting, qr/cannot be brought up to date/, 'a shard misses its coordinator');
is(problems($returning->start), '', '... which is no problem right after that has started');
$_->stop for $one, $two, $alone, $target, $stray, $returning, $waiting;
done_testing();
