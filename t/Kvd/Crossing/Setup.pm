package Kvd::Crossing::Setup;

# Starts the sites (Site.pm) that the ways name. All require a login, and speak TLS where that is available.

use strict;
use warnings;
use Kvd::Cluster;
use Kvd::Locks;
use Kvd::Paths;
use Kvd::Shards;
use Kvd::Test;
use Kvd::Tls;
use Kvd::Crossing::Data;
use Kvd::Crossing::Site;

use constant ELECTION_MS => 3000; # so long that a busy machine seldom causes an election

sub common_settings
{
	my $secret = test_dir() . '/secret';
	my $admin = Kvd::Crossing::Site::ADMIN;
	my $has_tls = !defined tls_missing();
	die "cannot make $secret\n" if run_command(kvd_bin('kvd'), '--make-secret', $secret)->{code} != 0;
	Kvd::Tls->new('ca')->issue('node') if $has_tls;
	return { first_auth => 'required', first_user => $admin, peer_secret_file => $secret,
		first_password_file => Kvd::Crossing::Site::password_file(Kvd::Crossing::Site::first_password($admin)),
		login_timeout => '5min', stuck_timeout => '40s', snapshot_retention => '2s',
		$has_tls ? tls_settings('node') : () };
}

# %shards has for each shard the setting follower_requests of each of its nodes. It does not wait for them.
sub clusters
{
	my ($settings, %shards) = @_;
	my %cluster = map {
		$_ => Kvd::Cluster->new(nodes => scalar @{ $shards{$_} }, letter => $_, proxy => 0, election => ELECTION_MS,
			settings => $settings)
	} keys %shards;
	my %nodes = map { ($_ => [ $cluster{$_}->nodes ]) } keys %shards;
	my $list = join ' ', map { "$_=" . join ',', map { '127.0.0.1:' . $_->port } @{ $nodes{$_} } } sort keys %shards;
	for my $name (keys %shards) {
		my @modes = @{ $shards{$name} };
		for my $node (@{ $nodes{$name} }) {
			$node->{settings} =
				{ follower_requests => shift @modes, keys %shards > 1 ? (shards => $list, shard => $name) : () };
			$cluster{$name}->start_node($node, no_wait => 1);
		}
	}
	return Kvd::Crossing::Site->new(nodes => \%nodes, has_tls => $settings->{tls});
}

sub pooled_cluster
{
	my ($settings) = @_;
	local $ENV{KVD_TEST_PATHS} = Kvd::Paths::words($Kvd::Paths::FORCED);
	local $ENV{KVD_TEST_TYPE_LIMITS} = Kvd::Paths::tiny_strings();
	my $site = clusters($settings, p => [qw(forward forward)]);
	$site->{path} = { %$Kvd::Paths::FORCED, name => 'cluster that pools' };
	return $site;
}

sub single
{
	my ($settings, $name, $path) = @_;
	my %all = (%Kvd::Test::SMALL, %Kvd::Test::OPEN, %$settings, port => keep_port(), follower_requests => 'forward');
	my @options = (args => [ map { ('-c', "$_=$all{$_}") } sort keys %all ]);
	my $node = Kvd::Test->new($name);
	$path ? Kvd::Paths::start($path, $node, @options) : $node->start(@options);
	return Kvd::Crossing::Site->new(nodes => { $name => [$node] }, has_tls => $settings->{tls}, path => $path);
}

# Two shards with ordered keys, of which the second takes this path. A server keeps the order if it has keys when the
# first shard is added.
sub ordered
{
	my ($settings, $path) = @_;
	$path //= $Kvd::Paths::BUSY;
	my ($first, $second) = map { single($settings, @$_)->settle } ["s1-$path->{id}"], [ "s2-$path->{id}", $path ];
	$first->contents->replace(Kvd::Crossing::Data::initial());
	$first->kvctl('shard', 'add', 's2', '127.0.0.1:' . $second->leader->port);
	my $site = Kvd::Crossing::Site->new(nodes => { s1 => [ $first->nodes ], s2 => [ $second->nodes ] },
		has_tls => $settings->{tls}, is_ordered => 1)->settle;
	return $site->finish_change($site->start_move);
}

sub grant_lease
{
	my ($site) = @_;
	for my $leader (map { $site->leader($_) } @{ $site->{names} }) {
		poll_until(sub { lease($site->admin($leader), 'grant', id => LEASE, ttl => 1000 * 86_400_000)->{code} == 0 },
			60,
			'a lease at ' . $leader->name);
	}
	return;
}

# These limits are never reached. So they change no answer, but all requests take the ways that limits need.
# Only a site whose leaders stay may answer before the sync.
sub set_limits
{
	my ($sites) = @_;
	my %options = (hashed => '--cache 10GB', 'pooled cluster' => '--quota 10GB', ordered => '--cache 10GB --no-sync');
	$sites->{$_}->kvctl(qw(limit set --database 0), split ' ', $options{$_}) for sort keys %options;
	return;
}

# The feature level rises only while all members run.
sub stop_follower
{
	my ($site) = @_;
	my ($follower) = $site->followers;
	poll_until(sub { eval { $site->kvctl(qw(limit set --database 0 --quota 10GB)); 1 } }, 60, 'the feature level');
	$follower->stop;
	@$_ = grep { $_ != $follower } @$_ for values %{ $site->{nodes} };
	return $site->settle;
}

sub start_sites
{
	my $settings = { %{ common_settings() }, @_ };
	my %sites = (
		cluster => clusters($settings, n => [qw(forward forward redirect)]),
		'pooled cluster' => pooled_cluster($settings),
		'cluster without a follower' => clusters($settings, d => [qw(forward forward forward)]),
		hashed => clusters($settings, a => [qw(forward forward)], b => [qw(forward forward)]),
		single => single($settings, 'single', $Kvd::Paths::REFERENCE),
		(map { ($_->{id} => single($settings, $_->{id}, $_)) } @Kvd::Paths::SHORT),
		ordered => ordered($settings),
		'ordered and forced' => ordered($settings, $Kvd::Paths::FORCED),
	);
	$_->wait_ready for map { $_->nodes } values %sites;
	grant_lease($_->settle) for values %sites;
	set_limits(\%sites);
	stop_follower($sites{'cluster without a follower'});
	return \%sites;
}

1;
