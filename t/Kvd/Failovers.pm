package Kvd::Failovers;

=head1 NAME

Kvd::Failovers - the production set-up, in which one node survives while its leaders and its links to them fail

=head1 SYNOPSIS

  my $site = Kvd::Failovers->start(election => 600, sharded => 0);
  ... clients connect to $site->entry->port ...
  $site->inflict($_, sub { ... wait until the clients have continued ... }) for Kvd::Failovers->faults;
  $site->stop;

=head1 DESCRIPTION

No fault hits the C<survivor>, which is one of the three nodes. It may win an election, and then hands over before the
next fault. The C<entry> is the node that forwards: the survivor, or with C<sharded> the only node of a second shard.
All keys belong to the three nodes.

C<inflict> calls its function while the failed leader is still away, and repairs everything before it returns.
To add a fault, add a row to C<@FAULTS>.

=cut

use strict;
use warnings;
use List::Util qw(pairkeys);
use Time::HiRes qw(sleep);
use Kvd::Production;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

my @SETTINGS = (pool_backends => 7, wal_keep => '64MB'); # the defaults on a machine with eight CPUs

sub start
{
	my ($class, %o) = @_;
	my $cluster = Kvd::Production->new(election => $o{election}, steady => 1,
		settings => { @SETTINGS, %{ $o{settings} // {} } });
	my $self = bless { cluster => $cluster, map { ($_ => $cluster->node('n3')) } qw(survivor entry) }, $class;
	$self->{entry} = new_front($cluster) if $o{sharded};
	$self->{links} = Kvd::Shards::links($self->nodes);
	$cluster->start;
	wait_for_channels($cluster->nodes);
	if ($o{sharded}) {
		$cluster->administer(qr/already/, qw(shard add front), '127.0.0.1:' . $self->entry->start->port);
		Kvd::Shards::wait_founded($self->nodes);
	}
	poll_until(sub { eval { Kvd::Redis->new($self->entry->port) } }, $cluster->patience, sub {"a login: $@"});
	wait_for_channels($self->entry);
	$self->other_leader;
	return $self;
}

sub new_front
{
	my ($cluster) = @_;
	my $port = keep_port();
	my $node = Kvd::Test->new('front')->init($cluster->admit($port), @SETTINGS, port => $port);
	$node->{client_port} = $port;
	return $node;
}

sub cluster { my ($self) = @_; return $self->{cluster} }
sub survivor { my ($self) = @_; return $self->{survivor} }
sub entry { my ($self) = @_; return $self->{entry} }
sub nodes { my ($self) = @_; return ($self->cluster->nodes, grep { $_ != $self->survivor } $self->entry) }

# How many outcomes the entry has 'found', has 'repeated' or has left 'unknown'.
sub outcomes
{
	my ($self, $kind) = @_;
	return $self->entry->client(admin => 1)->stats('')->{"forward.outcomes_$kind"};
}

# Returns the leader, once that is not the survivor.
sub other_leader
{
	my ($self) = @_;
	my ($cluster, $leader) = ($self->cluster);
	$cluster->wait_for(sub {
		return 1 if ($leader = $cluster->wait_leader) != $self->survivor;
		$leader->kvctl(qw(cluster transfer));
		return 0;
	}, $cluster->patience, 'the survivor to hand over');
	return $leader;
}

sub stop
{
	my ($self) = @_;
	$self->cluster->no_crashes;
	Test::More::is($self->entry->client(admin => 1)->stats('')->{'node.restarts'}, 0, 'the entry has never restarted');
	$_->stop for $self->nodes;
	return;
}

# --- links ------------------------------------------------------------------------------------------

sub links_of { my ($self, $node) = @_; my $name = $node->name; return grep {/\b$name\b/} $self->{links}->links }
sub forwarding { my ($self) = @_; my $name = $self->entry->name; return grep {/\A$name>/} $self->{links}->links }

# Holds the entry's requests ('there') or their answers ('back'), for so long that most clients wait for one.
sub hold
{
	my ($self, $direction) = @_;
	$self->{links}->set([ $self->forwarding ], hold => $direction);
	sleep 0.1 + rand 0.2;
	return;
}

# Loses what was held. The method 'strand' of the proxy keeps the requests for later.
sub break_links
{
	my ($self, $method) = @_;
	$method //= 'cut';
	$self->{links}->$method($self->forwarding);
	return $self->{links}->set([ $self->forwarding ], hold => '-');
}

# --- faults: each gets the leader, and returns a function that repairs it if that is needed ---------

sub kill_leader
{
	my ($self, $leader) = @_;
	$self->cluster->kill9($leader);
	return sub { $self->cluster->start_node($leader) };
}

sub stop_leader
{
	my ($self, $leader) = @_;
	$self->cluster->stop_node($leader);
	return sub { $self->cluster->start_node($leader) };
}

sub pause_leader
{
	my ($self, $leader) = @_;
	$self->cluster->stop($leader);
	return sub { $self->cluster->cont($leader) };
}

# The leader still gets forwarded writes, and logs them in vain.
sub cut_replication
{
	my ($self, $leader) = @_;
	$self->cluster->isolate($leader);
	return sub { $self->cluster->heal };
}

sub cut_off_leader
{
	my ($self, $leader) = @_;
	$self->{links}->set([ $self->links_of($leader) ], state => 'blocked');
	$self->cluster->isolate($leader);
	return sub { $self->cluster->heal; $self->{links}->set([ $self->links_of($leader) ], state => 'open') };
}

sub lose
{
	my ($self, $direction) = @_;
	$self->hold($direction);
	$self->break_links;
	return;
}

# The old attempts reach a leader that still leads, after the clients have got their answers.
sub delay_requests
{
	my ($self) = @_;
	$self->hold('there');
	$self->break_links('strand');
	return sub { $self->{links}->deliver($self->forwarding) };
}

sub kill_before_answers
{
	my ($self, $leader) = @_;
	$self->hold('back');
	my $repair = $self->kill_leader($leader);
	$self->break_links;
	return $repair;
}

# No answer of either leader arrives. The survivor lacks the end of the first one's log, so the third node is elected.
sub two_in_a_row
{
	my ($self, $leader) = @_;
	my $cluster = $self->cluster;
	my $first = (\&pause_leader, \&cut_off_leader)[ rand 2 ];
	my $second = (\&kill_leader, \&pause_leader, \&cut_off_leader)[ rand 3 ];
	$cluster->one_way($leader, $self->survivor);
	$self->hold('back');
	my $repair = $self->$first($leader);
	$cluster->wait_leader(not => [$leader]);
	$repair->();
	$cluster->heal;
	$repair = $self->$second($self->other_leader);
	$self->break_links;
	return $repair;
}

my @FAULTS = (
	'answers are lost' => sub { $_[0]->lose('back') },
	'requests are lost' => sub { $_[0]->lose('there') },
	'requests arrive after their link broke' => \&delay_requests,
	'the leader is killed' => \&kill_leader,
	'the leader is killed, and its last answers are lost' => \&kill_before_answers,
	'the leader is paused' => \&pause_leader,
	'the leader is cut off' => \&cut_off_leader,
	'the leader cannot replicate' => \&cut_replication,
	'the leader stops in order' => \&stop_leader,
	'two leaders fail in a row' => \&two_in_a_row,
);

sub faults { return pairkeys @FAULTS }

sub inflict
{
	my ($self, $name, $wait_for_clients) = @_;
	my $fault = {@FAULTS}->{$name} // die "there is no fault '$name'\n";
	my $repair = $self->$fault($self->other_leader);
	$wait_for_clients->();
	$repair->() if $repair;
	$self->cluster->wait_settled;
	$self->other_leader;
	return;
}

1;
