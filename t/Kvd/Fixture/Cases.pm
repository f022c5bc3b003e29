package Kvd::Fixture::Cases;

=head1 NAME

Kvd::Fixture::Cases - recipes for what only certain releases have left behind

=head1 DESCRIPTION

These are recipes as in L<Kvd::Fixture::Recipes>, which lists them. Their fixtures have no C<contents>: each is for one
case of F<t/upgrade/older_data.t>, F<t/104_dead_values.t> or F<t/launcher>, which knows what to expect.

=cut

use strict;
use warnings;
use Kvd::Fixture::Ports qw(stored_port stored_cluster);
use Kvd::Mix;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;
use Kvd::Volume;

sub must
{
	my ($r) = @_;
	die "a step of the recipe has failed: $r->{out}$r->{err}" if $r->{code} != 0;
	return $r->{out};
}

sub fill
{
	my ($node, $form, $bytes) = @_;
	my @answers = Kvd::Redis->new($node->port)->ask(map { [ 'SET', sprintf($form, $_), 'v' x $bytes ] } 1 .. 1000);
	die "SET: $_" for grep {/\A-/} @answers;
	return;
}

# Starts the shards a and b with ordered keys. `before` runs while a is still alone.
sub two_shards
{
	my ($before, @settings) = @_;
	my @nodes = map { Kvd::Test->new($_)->init(port => stored_port(), @settings)->start } qw(a b);
	$before->($nodes[0]);
	must($nodes[0]->kvctl(qw(shard add s2), '127.0.0.1:' . $nodes[1]->port));
	Kvd::Shards::wait_founded(@nodes);
	return @nodes;
}

sub stopped_shards
{
	my (@nodes) = @_;
	my %ports = map { $_->name => { client_port => $_->port } } @nodes;
	$_->stop for reverse @nodes;
	return (folders => [ sort keys %ports ], ports => \%ports);
}

# 0.4 does not store that a rule was forced. 0.5 does, and its rule here is not forced.
sub rule
{
	my ($level) = @_;
	my @nodes = two_shards(sub { fill(@_, 'rq:job:%d', 400) });
	must($nodes[0]->kvctl(qw(shard spread rq:), $level == 6 ? '--force' : ()));
	return stopped_shards(@nodes);
}

# The rule is in the log alone, and no shard has been added yet.
sub loggedrule
{
	my ($cluster, $ports) = stored_cluster();
	my $leader = $cluster->start->wait_leader;
	fill($leader, 'rq:job:%d', 400);
	must($leader->kvctl(qw(shard spread rq: --force)));
	$cluster->wait_settled;
	$_->stop('immediate') for $cluster->followers, $leader;
	return (folders => [ sort keys %$ports ], ports => $ports);
}

# Up to 0.3, a rebalance cuts the keys anywhere, also where no rule allows it.
sub scattered
{
	my @nodes = two_shards(sub { fill(@_, 'page:%d', 1000) });
	must($nodes[0]->kvctl(qw(shard rebalance)));
	Kvd::Shards::wait_moves($nodes[0]);
	return stopped_shards(@nodes);
}

# After the backup, the coordinator has removed a user and a cache, and the other shard has outgrown that cache.
sub outdated
{
	my $secret = test_dir() . '/secret';
	must(run_command(kvd_bin('kvd'), '--make-secret', $secret));
	my @nodes = my ($first, $second) =
		two_shards(sub { must($_[0]->kvctl(qw(put a 1))) }, peer_secret_file => '../secret');
	my $knows_eve = sub { scalar grep { $_ eq 'eve' } @{ Kvd::Redis->new($second->port)->call(qw(ACL USERS)) } };
	must($first->kvctl(split))
		for 'shard move s2 --prefix z: --force', 'limit set z: --cache 256kB', 'user add ann =r', 'user add eve =r';
	Kvd::Shards::wait_moves($first);
	poll_until($knows_eve, 60, 'the users');
	must($first->kvctl('backup', test_dir() . '/backup', '--secret-file', $secret));
	must($first->kvctl(split)) for 'limit remove z:', 'user del eve', 'shard spread r: --force';
	poll_until(sub { !$knows_eve->() }, 60, 'the changes');
	fill($second, 'z:%d', 1000);
	return (stopped_shards(@nodes), folders => [qw(a b backup secret)]);
}

# The bundles of 0.4 do not say which members are standbys. Nothing is started at these addresses.
sub bundles
{
	my ($dir, $port) = (test_dir() . '/bundles', stored_port());
	my @at = map {"127.0.0.$_:$port"} 1 .. 6;
	must(run_command(kvd_bin('kvctl'), 'setup', @$_))
		for [ 'new', $dir, @at[ 0 .. 2 ] ], [ qw(add --standby), $dir, $at[3] ], [ 'add', $dir, @at[ 4, 5 ] ];
	return (folders => [ map {"bundles/n$_.bundle"} 1, 3 ], time => time);
}

# 0.5 cannot free the space of overwritten values on a full volume. The values repeat, so the archive is small.
sub full
{
	my ($node, $volume_mb, $reserve_mb) = (Kvd::Test->new('store'), 128, 36);
	our $volume = Kvd::Volume->new($node->dir, $volume_mb);
	$node->init(table_size => '1MB', memtable_flush_size => '1MB', history_retention => 0, snapshot_retention => 0,
		disk_reserve => "${reserve_mb}MB", wal_segment_size => '1MB', wal_keep => 0)->start;
	my ($redis, $bytes) = (Kvd::Redis->new($node->port), 0.75 * ($volume_mb - $reserve_mb << 20));
	Kvd::Mix->new('4kB', $bytes, patience => 60)->load($redis) or die "the release refuses the load\n";
	die "the release takes the overwrites\n" if Kvd::Mix->new('4kB', $bytes, patience => 10)->overwrite($redis, 1);
	$node->stop;
	return (folders => ['store'], volume_mb => $volume_mb, bytes => $bytes);
}

# The launcher has taken over the files of a Redis, in which the key k is "first".
sub taken_over
{
	my (@directives) = @_;
	require Kvd::Launcher;
	my $redis = Kvd::Redis::redis_program('redis7') // die "redis-server 7.0 is not installed\n";
	my $server = Kvd::Launcher->new($redis, dir => test_dir() . '/launcher');
	mkdir $server->{dir} or die "cannot make $server->{dir}: $!\n";
	$server->start(@directives)->ask('SET k first');
	$server->stop;
	$server->{program} = kvd_bin('kvd-redis-server');
	$server->start(@directives)->stop;
	return (folders => ['launcher'], directives => \@directives);
}

sub from_dump { return taken_over() }
sub from_log { return taken_over(qw(--appendonly yes --save), '') }

1;
