#!/usr/bin/perl
#
# month.t - a month passes for servers and their clients, nodes restart in turn, and nobody may notice.
#
# The clients (Kvd::Month::Clients) use the production set-up, and a plain single node that moves each connection to the
# pool. That node never serves etcd's API, so its history expires by age. Time passes in two ways. In twelve quiet
# minutes it goes in strides that are shorter than an election timeout, so all connections must stay. Then all clocks
# jump by days, as after a pause of all machines.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Clocks;
use Kvd::Month::Clients;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Test;

Kvd::Production->or_skip;

use constant { DAY_S => 86400, QUIET_S => 720, STRIDE_S => 15, ELECTION_MS => 60_000, MEGABYTES_A_ROUND => 6 };

seed();
$SIG{PIPE} = 'IGNORE';
my $until = time + ($ENV{KVD_SOAK} ? $ENV{KVD_SOAK_SECONDS} // 7200 : 0);
my $clocks = Kvd::Clocks->new;
# With fast clocks the usual stuck_timeout lasts a third of a second, which is too short on a busy machine.
my %patient = (stuck_timeout => '10min');
my $cluster = Kvd::Production->new(clocks => $clocks, steady => 1, election => ELECTION_MS, proxy => 0,
	settings => \%patient)->start;
my @under = (under => [ $clocks->under ]);
my $single = Kvd::Test->new('single')->init(port => keep_port(), %patient)->start(@under);
wait_for_channels($cluster->nodes, $single);

# Has each follower answered the leader within the last stride?
sub in_contact
{
	my $leader = $cluster->leader or return 0;
	my $s = $cluster->stats($leader) or return 0;
	my @heard = map { $s->{ 'replication.peer.' . $_->name . '.heard_ms' } } grep { $_ != $leader } $cluster->nodes;
	return !grep { !defined || $_ >= 1000 * STRIDE_S } @heard;
}

sub stride
{
	$clocks->jump(STRIDE_S);
	$cluster->wait_for(\&in_contact, $cluster->patience, 'heartbeats');
	return;
}

# Runs CODE while the clocks are fast, so that the long timeouts of the cluster pass.
sub quickly
{
	my ($code) = @_;
	$clocks->speed(30);
	$code->();
	$clocks->speed(1);
	return;
}

my @sites = map { +{ %$_, clocks => $clocks, stride => \&stride } }
	{ name => 'cluster', nodes => [ $cluster->nodes ] }, { name => 'single', nodes => [$single] };

# Both archives come last. Time passes while the suite waits for them, so each watcher has to resume before that.
my @clients;
for my $kind (@Kvd::Month::Clients::CLIENTS) {
	for my $site (grep { !$kind->{cluster} || $_->{name} eq 'cluster' } @sites) {
		my $missing = $kind->{missing} && $kind->{missing}->();
		SKIP: { skip "$kind->{name}: $missing", 1 if $missing }
		push @clients, { %$kind, site => $site, node => $site->{nodes}[ rand @{ $site->{nodes} } ] } if !$missing;
	}
}

# A client that has noticed something drops out, and the others go on.
sub all_clients
{
	my ($action, $when) = @_;
	CORE::state $marks = 0;
	note sprintf 'day %.2f: %s %s', $clocks->passed / DAY_S, $action, $when;
	for my $c (grep { $_->{$action} && !$_->{noticed} } @clients) {
		local $Kvd::Access::USER = $c->{user} // $Kvd::Access::USER;
		next if eval { $c->{$action}->($c, 'mark' . ++$marks . '.'); 1 };
		$c->{noticed} = sprintf 'on day %d, %s: %s', $clocks->passed / DAY_S, $when, $@;
	}
	return;
}

sub quiet_minutes
{
	my $term = $cluster->term($cluster->leader);
	stride() for 1 .. QUIET_S / STRIDE_S;
	die "the cluster had an election while it was quiet\n" if $cluster->term($cluster->leader) != $term;
	return;
}

my $pooled = 0; # requests

sub restart
{
	my ($node) = @_;
	$cluster->wait_settled;
	$pooled += $single->client->stats('pool')->{'pool.requests'};
	$cluster->stop_node($node);
	$cluster->start_node($node);
	$single->stop;
	$single->start(@under);
	$cluster->wait_settled;
	return;
}

sub pause_for
{
	my ($seconds) = @_;
	my $term = $cluster->term($cluster->leader);
	$clocks->jump($seconds);
	quickly(sub { $cluster->wait_for(sub { $cluster->term($cluster->wait_leader) > $term }, 60, 'an election') });
	$cluster->wait_settled;
	return;
}

# The archive gets a little in each of its rounds, until its file is full.
sub write_slowly
{
	for (1 .. 2 * MEGABYTES_A_ROUND) {
		for my $node ($cluster->leader, $single) {
			my $value = pack 'L*', map { rand 2**32 } 1 .. 131_072;
			die "a write has failed\n" if Kvd::Redis->new($node->port)->call('SET', 'ballast', $value) ne 'OK';
		}
		stride();
	}
	return;
}

all_clients(start => 'at the start');
my @nodes = $cluster->nodes;
my $round = int rand @nodes;
for (my $rounds = 0; $rounds < @nodes || time < $until; $rounds++) {
	quiet_minutes();
	all_clients(try => 'after a quiet time');
	write_slowly();
	all_clients(try => 'after other writes');
	quiet_minutes();
	restart($nodes[ $round++ % @nodes ]);
	all_clients(resume => 'after a restart');
	all_clients(try => 'after a restart');
	pause_for((10 + rand 2) * DAY_S);
	all_clients($_ => 'after a pause') for qw(resume wake);
	all_clients(try => 'after a pause');
	last if grep({ $_->{noticed} } @clients) && $rounds >= $#nodes;
}
all_clients(finish => 'at the end');

cmp_ok($clocks->passed, '>', 30 * DAY_S, 'a month has passed');
cmp_ok($pooled, '>', 0, 'the pool has served requests');
is($_->{noticed}, undef, "$_->{site}{name}: $_->{name} has noticed nothing") for @clients;
Kvd::Month::Clients::end_programs($_) for @clients;
is(join('', $_->log =~ /^(.* (?:WARNING|ERROR|FATAL|PANIC):.*\n)/m), '', $_->name . ' has had no complaint')
	for $cluster->nodes, $single;

done_testing;
