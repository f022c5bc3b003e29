#!/usr/bin/perl
#
# config_all.t - kvctl config --all reaches every node of every shard. t/cluster/settings.t has more.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Production;
use Kvd::Story::Set;
use Kvd::Test;

Kvd::Production->or_skip;
my $set = Kvd::Story::Set->new(1, 1);
my ($s1, $s2) = map { $set->{shard}{$_} = $set->new_shard($_) } qw(s1 s2);
$set->start_shards($s1, $s2);
$set->must($s1, qw(shard add s2), Kvd::Story::Set::address($s2->{voters}[0]));
$set->add_standby($s2);
my @nodes = map { Kvd::Story::Set::members($_) } $s1, $s2;

sub config { return $nodes[1]->kvctl('config', @_) }
sub values_of { my ($name) = @_; return join ' ', map { $_->kvctl(qw(config get),
	$name)->{out} =~ s/\n//r } @_[ 1 .. $#_ ] }

poll_until(sub { config(qw(get --all script_timeout))->{code} == 0 }, 60, 'all nodes to know each other');
my $r = config(qw(set --all script_timeout 7s));
is(join(' ', $r->{code}, sort $r->{out} =~ /^(\S+)\t7s\t/mg), '0 s1/n0 s1/n1 s1/n2 s2/n0 s2/n1 s2/n2 s2/n3',
	'a row for each node');
is(values_of('script_timeout', @nodes), join(' ', ('7s') x @nodes), 'each has the value, also the standby');
is(config(qw(reset --all script_timeout))->{code}, 0, 'reset --all');
config(qw(set script_timeout 8s));
is(values_of('script_timeout', @nodes[ 0, 1, 4 ]), '5s 8s 5s', 'without --all, one node changes');
config(qw(reset --all script_timeout));
is(values_of('script_timeout', @nodes[ 0, 1 ]), '5s 5s', "reset --all also removes a node's own value");
like(config(qw(set --all availability_zone z))->{err}, qr/may describe a single node/,
	'--all doubts such a setting');
config(qw(set --all availability_zone z --yes));
like(config(qw(set --all spare_backends 3 --format json))->{out}, qr/\A\{"node":"s1\/n\d","value":"3",/, 'JSON');
like(config(qw(set --all reserved_connections 4))->{out}, qr/\tpending$/m, 'a setting that needs a restart says so');

$r = config(qw(set --all script_timeout soon));
like("$r->{code} $r->{out}$r->{err}", qr/\A4 kvctl: config: [^\n]*script_timeout[^\n]*\n\z/,
	'a wrong value is refused once');
is(config(qw(list --all))->{code}, 2, 'list has no --all');

$s2->{standby}->stop;
$r = config(qw(set --all script_timeout 9s));
like("$r->{code} $r->{out}", qr/\A0 .*^s2\/n3\t\tnot reached/ms, 'a node that is down is named');
is(values_of('script_timeout', @nodes[ 0, 5 ]), '9s 9s', '... and the others have the value');
$r = config(qw(reset --all script_timeout));
like("$r->{code} $r->{err}", qr/\A3 .*s2\/n3: .*may keep one of its own/s, 'a reset cannot finish there, and says so');
$r = config(qw(set --all leader_priority 0 --yes));
like("$r->{code} $r->{err}", qr/\A3 .*s2\/n3: /s, 'a setting that each node stores for itself fails there');
$_->stop('immediate') for @{ $s2->{voters} };
like(config(qw(reload --all --timeout 2s))->{err}, qr/config: s2: /, 'so does a reload, at a whole shard');

# A sentence of the manual names its setting, or stands in that setting's entry.
my $manual = join '', map { slurp($_) } glob "$FindBin::Bin/../../doc/{,reference/}*.md";
my %advised = map { ($_ => 1) } $manual =~ /^### (\w+)\n\n.*config set --all/mg,
	map { /`(\w+)[` ]/g, /--all (\w+)/ } grep {/config set --all/} split /\.\s|\n\n/, $manual;
my @advised = grep { $advised{$_} } config('list')->{out} =~ /^(\w+)\t/mg;
cmp_ok(scalar @advised, '>', 30, 'the manual advises --all for many settings');
is(join(' ', grep { config('reset', $_)->{err} =~ /\A(?!.*the cluster's value)./s } @advised), '',
	'... and clients may change each of them');
$set->end;
done_testing;
