package Kvd::Crossing::Site;

# The servers that hold one set of keys: a single node, a cluster, or several shards. An administrator's connections
# look at them and change them from outside of the steps.

use strict;
use warnings;
use Kvd::Gateway;
use Kvd::Neighbours;
use Kvd::Paths;
use Kvd::Proto qw(:all);
use Kvd::Shards;
use Kvd::Test;
use Kvd::Tls;
use Kvd::Crossing::Contents;
use Kvd::Crossing::Data;

use constant { ADMIN => 'boss', ROLE_LEADER => 1, PATIENCE_S => 120 };
use constant { CLUSTER_TRANSFER => 4, MAP_STATUS => 0, MAP_MOVE => 4, USER_SHOW => 1 };

sub first_password { return "password-of-$_[0]" }

sub password_file
{
	my ($password) = @_;
	my $path = test_dir() . "/$password";
	return $path if -e $path; # a node may be reading it
	spew($path, "$password\n");
	chmod 0600, $path;
	return $path;
}

# Takes nodes (a list for each shard), has_tls, is_ordered and path (Kvd::Paths).
sub new
{
	my ($class, %site) = @_;
	return bless { %site, names => [ sort keys %{ $site{nodes} } ] }, $class;
}

sub is_sharded { return @{ $_[0]{names} } > 1 }
sub nodes { my ($self) = @_; return map { @{ $self->{nodes}{$_} } } @{ $self->{names} } }
sub redirects { return ($_[0]{settings}{follower_requests} // '') eq 'redirect' }

# --- who leads, and who has the keys ----------------------------------------------------------------

sub other { my ($self) = @_; return (grep { $_ ne $self->{owner} } @{ $self->{names} })[0] }
sub leader { my ($self, $shard) = @_; return $self->{leader}{ $shard // $self->{owner} } }

sub followers
{
	my ($self, $shard) = @_;
	return grep { $_ != $self->leader($shard) } @{ $self->{nodes}{ $shard // $self->{owner} } };
}

sub admin
{
	my ($self, $node) = @_;
	return $self->{admin}{ $node->name } //= $node->client(user => ADMIN, password => first_password(ADMIN));
}

sub figure { my ($self, $node, $name) = @_; return $self->admin($node)->stats($name)->{$name} }
sub terms { my ($self) = @_; return join ' ', map { $self->figure($_, 'node.term') } $self->nodes }

sub shortcuts
{
	my ($self) = @_;
	my %sum;
	for my $counters (map { Kvd::Paths::counters($self->admin($_)) } $self->nodes) {
		$sum{$_} += $counters->{$_} for keys %$counters;
	}
	return \%sum;
}

# Runs the code, among neighbours if the node pools.
sub among_neighbours
{
	my ($self, $node, $code) = @_;
	return $code->() if !$self->{path} || !$self->{path}{pools};
	$self->{neighbours}{ $node->name } //= Kvd::Neighbours->new(port => $node->port, key => OWN . 'nobody',
		writer => [ ADMIN, first_password(ADMIN) ], reader => [ 'reader', first_password('reader') ]);
	return $self->{neighbours}{ $node->name }->beside($code);
}

# The leader of a shard, if all its nodes follow it and it is one that forwards.
sub find_leader
{
	my ($self, $shard) = @_;
	my @nodes = @{ $self->{nodes}{$shard} };
	my ($leader) = grep { $_->client->{role} == ROLE_LEADER } @nodes or return undef;
	my $term = $self->figure($leader, 'node.term');
	return undef if grep { $self->figure($_, 'node.term') != $term } @nodes;
	return undef if @nodes > 1 && grep { !$self->figure($_, 'replication.leader_known') } @nodes;
	return $leader if !redirects($leader);
	$self->admin($leader)->call(transfer_request(grep { !redirects($_) } @nodes));
	return undef;
}

# At first each shard has an administrator of its own. Logins with it end when the shard gets the home's users.
sub have_same_users
{
	my ($self) = @_;
	my @request = ($CMD{USER}, pack 'Cx3Vv', USER_SHOW, 0, 0);
	my %shown = map { ($self->admin($self->leader($_))->call(@request)->{payload} => 1) } @{ $self->{names} };
	return keys %shown == 1;
}

sub moves_are_over
{
	my ($self) = @_;
	my $status = $self->admin($self->leader($self->{names}[0]))->call(map_request(MAP_STATUS));
	die "SHARD_MAP: $status->{text}\n" if $status->{code} != 0;
	return $status->{payload} !~ /\t(?:waiting|moving|ending)\t/;
}

# The shard that has the keys, if all leaders agree.
sub find_owner
{
	my ($self) = @_;
	return $self->{names}[0] if !$self->is_sharded;
	return undef if !$self->moves_are_over;
	my @have = grep {
		$self->leader($_)->client(user => ADMIN, password => first_password(ADMIN), forwarded => 1)->get(OWN)->{status}
			eq 'NOT_FOUND'
	} @{ $self->{names} };
	return @have == 1 ? $have[0] : undef;
}

# Waits until nothing changes any more: after the start, a restart, a move or an election.
sub settle
{
	my ($self) = @_;
	my $trouble = '';
	poll_until(sub {
		my $settled = eval {
			($self->{leader}{$_} = $self->find_leader($_)) or return 0 for @{ $self->{names} };
			$self->have_same_users or die "the shards have different users\n";
			$self->{owner} = $self->find_owner or return 0;
			$self->{terms} = $self->terms;
			$self->wait_applied;
			1;
		};
		($trouble, $self->{admin}, $self->{contents}) = ($@, {}, {}) if $@;
		return $settled;
	}, PATIENCE_S, sub {"the nodes of @{ $self->{names} } to settle: $trouble"});
	return $self;
}

# After a failure, the administrator's connections may be lost or out of step.
sub recover
{
	my ($self) = @_;
	@$self{qw(admin contents)} = ({}, {});
	return $self->settle;
}

sub had_election { my ($self) = @_; return $self->terms ne $self->{terms} }

# Followers judge some requests by their own copy of the users.
sub wait_applied
{
	my ($self) = @_;
	for my $shard (@{ $self->{names} }) {
		my $position = $self->figure($self->leader($shard), 'log.applied');
		poll_until(sub { $self->figure($_, 'log.applied') >= $position }, PATIENCE_S, 'a follower to catch up')
			for $self->followers($shard);
	}
	return;
}

sub contents
{
	my ($self) = @_;
	return $self->{contents}{ $self->leader->name } //= Kvd::Crossing::Contents->new($self->leader->port,
		$self->is_sharded && !$self->{is_ordered} ? 1 : DATABASES, ADMIN, first_password(ADMIN));
}

# --- changes ----------------------------------------------------------------------------------------

sub transfer_request { return ($CMD{CLUSTER}, pack 'Cx3V(v/a*)2', CLUSTER_TRANSFER, 0, $_[0]->name, '') }
sub map_request { return ($NODE_CMD{SHARD_MAP}, pack 'Cx3V(v/a*)3', $_[0], 0, map { $_ // '' } @_[ 1 .. 3 ]) }

# Like start_move(), it returns a function that tells whether the change is still under way.
sub start_transfer
{
	my ($self) = @_;
	my $client = $self->leader->client(user => ADMIN, password => first_password(ADMIN));
	$client->request(transfer_request(grep { !redirects($_) } $self->followers));
	return sub {
		vec(my $readable = '', fileno $client->socket, 1) = 1;
		return select($readable, undef, undef, 0) == 0;
	};
}

sub start_move
{
	my ($self) = @_;
	my @range = $self->{is_ordered} ? (TAG, prefix_end(TAG)) : Kvd::Shards::slot(TAG);
	my @request = map_request(MAP_MOVE, $self->other, @range);
	my $answer;
	poll_until(sub { ($answer = $self->admin($self->leader($self->{names}[0]))->call(@request))->{code} == 0 },
		PATIENCE_S, sub {"a move to be accepted: $answer->{text}"});
	return sub { !$self->moves_are_over };
}

sub finish_change
{
	my ($self, $is_under_way) = @_;
	poll_until(sub { !$is_under_way->() }, PATIENCE_S, 'a move or a change of leader to end');
	return $self->settle;
}

sub kvctl
{
	my ($self, @arguments) = @_;
	my $uri = sprintf 'kv://%s:%s@127.0.0.1:%d/?timeout=60s', ADMIN, first_password(ADMIN), $self->leader->port;
	my $result = run_command(kvd_bin('kvctl'), '-u', $uri, @arguments);
	die "kvctl @arguments: $result->{err}" if $result->{code} != 0;
	return;
}

# A user who is added again gets another password.
sub add_user
{
	my ($self, $user, @options) = @_;
	my $was_first = ($self->{password}{$user} // '') eq first_password($user);
	$self->{password}{$user} = first_password($user) . ($was_first ? '-again' : '');
	$self->kvctl('user', 'add', $user, @options, '--password-file', password_file($self->{password}{$user}));
	return;
}

# { user, password }, or undef for the identity without a login.
sub login_of
{
	my ($self, $identity) = @_;
	my $user = $identity->{user} // return undef;
	return { user => $user, password => $self->{password}{$user} // first_password($user) };
}

sub port_of
{
	my ($self, $node, $tls) = @_;
	return $tls && $self->{has_tls} ? $node->{tunnel} //= tunnel($node->port, 'ca') : $node->port;
}

sub gateway
{
	my ($self) = @_;
	return $self->{gateway} //= Kvd::Gateway->new("gateway-$self->{names}[0]",
		'kv://' . join ',', map { '127.0.0.1:' . $_->port } $self->nodes)->start->wait_ready;
}

# The lines about crashes that the nodes have logged since the last call.
sub crashes
{
	my ($self) = @_;
	my @lines;
	for my $node ($self->nodes) {
		my $new = $node->log($node->{log_read} // 0);
		$node->{log_read} += length $new;
		push @lines, map { $node->name . ": $_" }
			grep {/PANIC|FATAL|Sanitizer|runtime error:|was ended by signal|holding a pin/} split /\n/, $new;
	}
	return @lines;
}

1;
