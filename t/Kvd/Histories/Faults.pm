package Kvd::Histories::Faults;

=head1 NAME

Kvd::Histories::Faults - the production set-up, perhaps with two more shards, and what can go wrong with it

=head1 SYNOPSIS

  my $site = Kvd::Histories::Faults->start(sharded => 1);
  $site->inflict($_, $clients) for $site->faults;
  $site->stop;

=head1 DESCRIPTION

Each fault ends before C<inflict> returns. A majority of the nodes always has a right clock, and a sound disk with room.
The keys move between the shards C<three> and C<one>. C<front> never has them, so it forwards all that its clients send.
Without shards, one node has no pool, so that links and relays are both used. To add a fault, add a row to C<@FAULTS>.

C<inflict_and_recover> also waits until all clients have continued. If the fault is a plain C<failover>, it returns a
record for each node that was a healthy follower all that time, and was not long without a leader.

=cut

use strict;
use warnings;
use List::Util qw(shuffle);
use Time::HiRes qw(sleep);
use Kvd::Paths;
use Kvd::Preload;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

use constant {
	ELECTION_MS => 600,
	LEADER_IN_TIME_MS => 5000, # half of what a request waits
	HOUR_MS => 3_600_000,
	WRONG_CLOCK_LEADS_S => 6, # a log time that follows it is off by 0.6 s then
	SLOT => Kvd::Shards::slot('h'),
};

my $sites = 0;

my @POOL = (pool_backends => 7); # as on a machine with eight CPUs

sub start
{
	my ($class, %o) = @_;
	my $letter = chr(ord('a') + $sites % 26) x (1 + $sites++ / 26);
	# Values stay in the tables, uncompressed, so that a block can be found by its contents.
	my $cluster = Kvd::Production->new(spare => $o{sharded} ? 0 : 1, letter => $letter, election => ELECTION_MS,
		settings => { blob_threshold => 0, compression => 'none', stuck_timeout => '600s', @POOL,
			%{ $o{settings} // {} } });
	my $self = bless { cluster => $cluster, preload => [ preload('full_disk') ] }, $class;
	if ($o{sharded}) {
		my %port = map { ($_ => keep_port()) } qw(front one);
		my %shards = (@POOL, redis_clients => 'plain', shards => join ' ',
			'three=' . join(',', map {"127.0.0.1:$_->{client_port}"} $cluster->nodes),
			map {"$_=127.0.0.1:$port{$_}"} qw(front one));
		$_->{settings} = { %shards, shard => 'three' } for $cluster->nodes;
		@$self{qw(front single)} = map {
			Kvd::Test->new("$letter-$_")->init($cluster->admit($port{$_}), port => $port{$_}, %shards, shard => $_)
		} qw(front one);
		$_->start for @$self{qw(front single)};
		$self->{owner} = 'one'; # SLOT is in the last third
	}
	@{ $self->{paths} }{ map { $_->name } $cluster->nodes } =
		shuffle '', Kvd::Paths::words($Kvd::Paths::FORCED), $o{sharded} ? '' : 'no-pool';
	$self->start_node($_, no_wait => 1) for $cluster->nodes;
	$_->wait_ready for $cluster->nodes;
	$cluster->wait_settled;
	Kvd::Shards::wait_founded($cluster->wait_leader, $self->nodes) if $o{sharded};
	$cluster->add_app->add_user('guest');
	wait_for_channels($self->nodes);
	return $self;
}

sub cluster { my ($self) = @_; return $self->{cluster} }
sub nodes { my ($self) = @_; return ($self->{cluster}->nodes, grep {defined} @$self{qw(single front)}) }
sub ports { my ($self) = @_; return map { $_->port } $self->nodes }
sub leader { my ($self) = @_; return $self->{cluster}->wait_leader }
sub follower { my ($self) = @_; return (shuffle $self->{cluster}->followers)[0] }
sub any_node { my ($self) = @_; return rand() < 0.5 ? $self->leader : $self->follower }
sub full_flag { my ($node) = @_; return $node->dir . '.full' }

sub environment
{
	my ($self, $node, $clock_offset) = @_;
	return [ @{ $self->{preload} }, $self->{paths} ? "KVD_TEST_PATHS=$self->{paths}{ $node->name }" : (),
		'KVD_TEST_FULL_DISK=' . full_flag($node), 'KVD_TEST_CLOCK_OFFSET_MS=' . ($clock_offset // 0) ];
}

sub start_node
{
	my ($self, $node, %o) = @_;
	return $self->{cluster}->start_node($node, %o, under => $self->environment($node, $o{clock_offset}));
}

sub restart_node
{
	my ($self, $node, %o) = @_;
	$self->{cluster}->stop_node($node);
	return $self->start_node($node, %o);
}

sub make_leader
{
	my ($self, $node) = @_;
	my $cluster = $self->{cluster};
	$cluster->wait_for(sub { $self->leader == $node or $self->leader->kvctl(qw(cluster transfer), $node->name) && 0 },
		$cluster->patience, $node->name . ' to lead');
	return;
}

# Long enough for an election, or not quite.
sub last_a_while { sleep ELECTION_MS / 1000 * (0.5 + rand 3); return }

# --- faults -----------------------------------------------------------------------------------------

sub cut_links
{
	my ($self, undef, $node) = @_;
	$self->{cluster}->isolate($node // $self->leader);
	last_a_while();
	return $self->{cluster}->heal;
}

sub one_way_links
{
	my ($self) = @_;
	my ($cluster, $node) = ($self->{cluster}, $self->any_node);
	$cluster->one_way(shuffle [$node], [ $cluster->others($node) ]);
	last_a_while();
	return $cluster->heal;
}

sub kill_node
{
	my ($self) = @_;
	my $node = $self->leader;
	$self->{cluster}->kill9($node);
	last_a_while();
	return $self->start_node($node);
}

# The node takes no new clients, and waits for one that stays. So another node has to lead meanwhile.
sub smart_stop
{
	my ($self) = @_;
	my ($cluster, $node) = ($self->{cluster}, $self->leader);
	my $stays = $node->client;
	$stays->stats;
	$node->signal('TERM');
	$cluster->wait_leader(not => [$node]);
	last_a_while();
	return $self->restart_node($node);
}

sub kill_process
{
	my ($self) = @_;
	return $self->any_node->kill9((shuffle qw(backend walwriter consensus replay notifier reaper))[0]);
}

sub kill_pool
{
	my ($self) = @_;
	my ($node) = grep { $self->{paths}{ $_->name } eq '' } $self->nodes;
	return poll_until(sub { $node->kill9('pool') }, 120, 'a pool backend');
}

sub pause_node
{
	my ($self, $node) = @_;
	$self->{cluster}->stop($node);
	last_a_while();
	return $self->{cluster}->cont($node);
}

# With a single writer, the followers commit and apply a write while the leader is still in its sync.
sub slow_disk
{
	my ($self, $clients) = @_;
	my $node = $self->leader;
	$self->{cluster}->slow_disk($node, 100);
	sleep 1;
	$clients->alone($_, 1.5) for 'counter', $self->{single} ? () : 'publisher';
	return $self->{cluster}->slow_disk($node, 0);
}

sub wrong_clock
{
	my ($self, $offset) = @_;
	my $node = $self->follower;
	$self->restart_node($node, clock_offset => $offset);
	$self->make_leader($node);
	sleep WRONG_CLOCK_LEADS_S;
	$self->make_leader($self->follower);
	return $self->restart_node($node);
}

# The follower's memory fills up. Then it applies nothing, but still hears the leader.
sub full_disk
{
	my ($self, $clients) = @_;
	my $node = $self->follower;
	spew(full_flag($node), '');
	$clients->insist('SET', '{h}filler', 'x' x 4_000_000) for 1 .. 20;
	$clients->wait_for_waiter($node->port);
	unlink full_flag($node) or die 'cannot remove ' . full_flag($node) . ": $!\n";
	return;
}

# Changes a byte of each copy of an old value. Returns whether the tables had one.
sub damage_tables
{
	my ($node) = @_;
	my $value = Kvd::Histories::Clients::old_value(int rand Kvd::Histories::Clients::OLD_KEYS());
	my $found = 0;
	for my $path (glob $node->dir . '/tables/*.kvt') {
		my $bytes = slurp($path);
		$found += $bytes =~ s/\Q$value\E/substr($value, 0, -1) . '!'/ge or next;
		spew($path, $bytes);
	}
	return $found;
}

sub damaged_block
{
	my ($self) = @_;
	my ($cluster, $node) = ($self->{cluster}, $self->follower);
	$cluster->wait_for(sub { $node->kvctl('checkpoint')->{code} == 0 }, $cluster->patience, 'a checkpoint');
	$cluster->stop_node($node);
	damage_tables($node) or die 'no table of ' . $node->name . " has the value\n";
	my $from = $node->log_size;
	$self->start_node($node);
	last_a_while();
	$cluster->wait_for(sub {
		my $leader = $self->leader;
		$leader->kvctl(qw(cluster transfer)) if $leader == $node;
		$leader->kvctl(qw(--timeout 30s cluster check));
		$leader->kvctl(qw(cluster repair), $node->name)->{code} == 0 || $node->log($from) =~ /installed the tables/;
	}, $cluster->patience, 'the repair to begin');
	$cluster->wait_for(sub { $node->log($from) =~ /installed the tables/ }, $cluster->patience, 'new tables');
	$node->wait_ready;
	return $cluster->wait_for(sub { (($cluster->stats($node) || {})->{'replication.recovering'} // 1) == 0 },
		$cluster->patience, 'the node to recover');
}

sub alter_members
{
	my ($self, $done, @command) = @_;
	return change_members(sub { $self->{cluster}->kvctl(@_) }, $done, @command);
}

sub wait_voters { my ($cluster) = @_; return $cluster->wait_voters(map { $_->name } $cluster->nodes) }

# The new node replays all earlier changes of users while clients connect to it.
sub lost_disk
{
	my ($self) = @_;
	my ($cluster, $node) = ($self->{cluster}, $self->any_node);
	$cluster->kill9($node);
	$cluster->wipe($node);
	$cluster->blank($node->name, under => $self->environment($node));
	$self->alter_members(qr/belongs to a cluster already/, 'replace', $node->name, $cluster->peer_address($node));
	$node->wait_ready;
	return wait_voters($cluster);
}

sub fourth_node
{
	my ($self) = @_;
	my $cluster = $self->{cluster};
	my $name = ($cluster->nodes)[0]->name =~ s/1\z/4/r;
	my $node = $cluster->blank($name);
	$self->alter_members(qr/is a member already/, 'add', "$name\@" . $cluster->peer_address($node));
	$cluster->joined($name);
	$node->wait_ready;
	wait_voters($cluster);
	$self->make_leader($node);
	last_a_while();
	$self->alter_members(qr/no member has the name/, 'remove', $name);
	$cluster->left($name);
	$cluster->stop_node($node);
	return $cluster->wipe($node);
}

# The keys of all clients go to the other shard, while another fault happens.
sub move_during
{
	my ($self, $clients, $fault) = @_;
	my $single = $self->{single};
	my $to = $self->{owner} = $self->{owner} eq 'one' ? 'three' : 'one';
	my $r;
	poll_until(sub { ($r = $single->kvctl(qw(shard move), $to, SLOT))->{code} == 0 }, 120, sub {"a move: $r->{err}"});
	$fault->($self, $clients);
	return Kvd::Shards::wait_moves($single);
}

my @FAULTS = (
	{ name => 'the leader is cut off', run => \&cut_links, failover => 1 },
	{ name => 'links work in one direction', run => \&one_way_links },
	{ name => 'the leader is killed', run => \&kill_node, failover => 1 },
	{ name => 'the leader waits for its clients to leave', run => \&smart_stop, failover => 1 },
	{ name => 'a process is killed', run => \&kill_process },
	{ name => 'a pool backend is killed', run => \&kill_pool },
	{ name => 'the leader is paused', run => sub { pause_node($_[0], $_[0]->leader) }, failover => 1 },
	{ name => 'a follower is paused', run => sub { pause_node($_[0], $_[0]->follower) } },
	{ name => 'a follower is cut off from the log', run => sub { cut_links(@_, $_[0]->follower) } },
	{ name => "the leader's disk is slow", run => \&slow_disk },
	{ name => 'a clock is an hour behind', run => sub { wrong_clock($_[0], -(HOUR_MS)) } },
	{ name => 'a clock is an hour ahead', run => sub { wrong_clock($_[0], HOUR_MS) } },
	{ name => "a follower's disk is full", run => \&full_disk },
	{ name => 'a block is damaged', run => \&damaged_block },
	{ name => 'a node loses its disk and is replaced', run => \&lost_disk },
	{ name => 'a fourth node joins, leads and is removed', run => \&fourth_node },
	{ name => "the clients' password is replaced", run => sub { $_[0]{cluster}->rotate_password('app') } },
	{ name => 'keys move', run => sub { move_during(@_, sub { }) }, sharded => 1 },
	{ name => 'keys move, and a leader is killed', run => sub { move_during(@_, \&kill_node) }, sharded => 1 },
	{ name => 'keys move, and a leader is cut off', run => sub { move_during(@_, \&cut_links) }, sharded => 1 },
	{ name => 'keys move, and a disk is slow', run => sub { move_during(@_, \&slow_disk) }, sharded => 1 },
);

# Each fault of this kind of site once, in a random order.
sub faults { my ($self) = @_; return shuffle map { $_->{name} } grep { !$_->{sharded} == !$self->{single} } @FAULTS }

sub inflict
{
	my ($self, $name, $clients) = @_;
	$self->{confirmed} ||= grep { ($self->{cluster}->stats($_) // {})->{'follower_reads.served.confirmed'} }
		$self->{cluster}->nodes;
	$_->{run}->($self, $clients) for grep { $_->{name} eq $name } @FAULTS;
	return;
}

# Returns nothing unless the node is a healthy follower. Its `past` changes if it leads, restarts or copies tables.
sub follower_state
{
	my ($self, $node) = @_;
	my $stats = $self->{cluster}->stats($node) or return;
	return if !$stats->{'replication.leader_known'};
	return if grep { $stats->{"replication.$_"} } qw(role behind fetching recovering damaged);
	my $copies = () = $node->log =~ /installed the tables/g;
	return { node => $node, leaderless_ms => $stats->{'replication.leaderless_ms'},
		past => join ' ', $node->pid, $copies, @$stats{qw(node.restarts replication.terms_led)} };
}

sub has_survived
{
	my ($self, $before) = @_;
	my $after = $self->follower_state($before->{node}) or return 0;
	return $after->{past} eq $before->{past} && $after->{leaderless_ms} - $before->{leaderless_ms} < LEADER_IN_TIME_MS;
}

sub inflict_and_recover
{
	my ($self, $name, $clients) = @_;
	my $is_failover = grep { $_->{name} eq $name && $_->{failover} } @FAULTS;
	my $recalls = !grep { $_ eq 'no-pool' } values %{ $self->{paths} }; # a link needs a pool at both ends
	my @followers = $is_failover && $recalls ? map { $self->follower_state($_) } $self->{cluster}->nodes : ();
	my %span = (fault => $name, start => Kvd::Test::now());
	$self->inflict($name, $clients);
	$clients->wait_progress;
	$span{end} = Kvd::Test::now();
	return map { +{ %span, port => $_->{node}->port } } grep { $self->has_survived($_) } @followers;
}

# Tests that the replicas agree and that no process has crashed.
sub stop
{
	my ($self) = @_;
	my $cluster = $self->{cluster};
	my $r;
	$cluster->wait_settled;
	$cluster->wait_for(sub {
		$r = $self->leader->kvctl(qw(--timeout 30s cluster check));
		return $r->{out} =~ / 3 of 3 / || $r->{err} =~ /differ/;
	}, $cluster->patience, 'a comparison of all nodes');
	Test::More::is($r->{code}, 0, 'all replicas hold the same') or Test::More::diag($r->{err});
	Test::More::ok($self->{confirmed}, 'the pools of followers have served reads');
	return $self->end;
}

sub end
{
	my ($self) = @_;
	$self->{cluster}->no_crashes;
	$_->stop for $self->nodes;
	return $self->{cluster}->proxy->stop;
}

1;
