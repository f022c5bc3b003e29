package Kvd::Shards;

=head1 NAME

Kvd::Shards - several shards of kvd, one node each, for tests of the shipped programs

=head1 SYNOPSIS

  my $shards = Kvd::Shards->new(3)->start;
  my $node = $shards->node('a');                # a Kvd::Test node
  my $owner = $shards->owner('some key');       # the node whose shard has it by the even assignment
  my $key = $shards->key_of('b');               # a key of this shard, another one each time

=head1 DESCRIPTION

Shards are called a, b, c ... Their ports are kept. C<slot(KEY)> computes the slot as Redis Cluster does, written from
the documents alone. C<list> is the setting C<shards>. C<wait_founded(NODES)> waits until these nodes know their shard.
C<step(CLIENT, KIND, ...)> has a shard log a step of moving slots from one to the other, and tells what it is then:

  my $coming = Kvd::Shards::step($client, 'COMING', move => 1, other => 1, slots => [ 1000, 3000 ]);
  # state move attempt freeze keep fence position version time; more for some steps: attempt position version time

C<wait_moves(NODE)> waits until the coordinator lists no move. Other shards get that map later, and the target may not
have logged the end yet.

C<hold(NODE, KIND)> stops the node's process of this kind with SIGSTOP, and returns its pid. It waits until the process
sleeps, because one that runs may have a lock. C<without_movers(NODES)> holds the processes that would carry on a move
which a test takes step by step, until C<stop(NODES)>.

C<links(NODES)> puts a L<Kvd::Proxy> between nodes that are not started yet: C<xE<gt>y> carries what node x asks of node
y at its port for clients, and the answers. What clients ask does not go there.

C<clusters(NAME =E<gt> SIZE, ...)> starts shards of so many nodes with such links; it returns the proxy, and the names
with their L<Kvd::Cluster>. Nodes are called a1, a2 ... The clusters are C<steady>. A leading hash has more options for
them, such as a shorter C<election> for a suite that waits for a failover.

C<record(NAME, @options)> starts a recorder on all shards, as that of L<Kvd::Cluster>. C<of(NODES)> are shards that the
test has made itself; they only have C<record> and C<journal>.

=cut

use strict;
use warnings;
use Kvd::Proto qw(%CMD %NODE_CMD);
use Kvd::Cluster;
use Kvd::Proxy;
use Kvd::Test;
use Test::More ();

use constant SLOTS => 16384;

my %STEP = (COMING => 1, OUT => 2, WIPE => 3, NEWBASE => 5, BASE => 6, KEEP => 7, FREEZE => 8, BACK => 9, GONE => 10,
	OWN => 11, DROP => 12, END => 13, FORGET => 14, LOSE => 15, PASSED => 16, PACE => 17);
my @STATE = qw(NONE OWNED LEAVING GONE COMING);

sub new
{
	my ($class, $n, %settings) = @_;
	my @names = map { chr(ord('a') + $_) } 0 .. $n - 1;
	my %port = map { $_ => keep_port() } @names;
	my $list = join ' ', map {"$_=127.0.0.1:$port{$_}"} @names;
	my %node = map {
		$_ => Kvd::Test->new($_)->init(port => $port{$_}, shards => $list, shard => $_, %settings)
	} @names;
	$node{$_}{client_port} = $port{$_} for @names;
	return bless { names => \@names, node => \%node, list => $list, next => 0 }, $class;
}

sub start
{
	my ($self) = @_;
	$_->start for $self->nodes;
	wait_founded($self->nodes);
	return $self;
}

# The first client has a shard founded, which may take a moment.
sub wait_founded
{
	for my $node (@_) {
		poll_until(sub { (unpack 'v', $node->client->call($CMD{SHARDS}, '')->{payload} || '') || 0 }, 60,
			$node->name . ' to know its shard');
	}
	return;
}

sub map_version { my ($node) = @_; return unpack 'x8 Q<', $node->client->call($CMD{SHARDS}, '')->{payload} }

sub wait_same_map
{
	my ($one, @others) = @_;
	return poll_until(sub { !grep { map_version($_) != map_version($one) } @others }, 60, 'the same map');
}

sub of
{
	my ($class, @nodes) = @_;
	return bless { names => [ 0 .. $#nodes ], node => { map { $_ => $nodes[$_] } 0 .. $#nodes } }, $class;
}

sub uri
{
	my ($self, $options) = @_;
	my $hosts = join ',', map { '127.0.0.1:' . $_->port } $self->nodes;
	return "kv://$hosts/" . (defined $options && $options ne '' ? "?$options" : '');
}

sub record { return Kvd::Cluster::record(@_) }
sub journal { return Kvd::Cluster::journal(@_) }
sub patience { return 60 }
sub wait_for { my (undef, @args) = @_; return poll_until(@args) }
sub give_up { my (undef, $why) = @_; die $why }

sub node { return $_[0]{node}{ $_[1] } }
sub names { return @{ $_[0]{names} } }
sub nodes { my ($self) = @_; return map { $self->{node}{$_} } $self->names }
sub list { return $_[0]{list} }

sub links
{
	my (@nodes) = @_;
	my @pairs = map { my $from = $_; map { [ $from, $_ ] } grep { $_ != $from } @nodes } @nodes;
	my $name = sub { join '>', map { $_->name } @{ $_[0] } };
	my $proxy = Kvd::Proxy->start(map { $name->($_) => "127.0.0.1:$_->[1]{client_port}" } @pairs);
	for my $pair (@pairs) {
		my ($from, $to) = @$pair;
		$from->{detours} = join ' ', grep {defined} $from->{detours},
			"127.0.0.1:$to->{client_port}=127.0.0.1:" . $proxy->port($name->($pair));
	}
	return $proxy;
}

sub clusters
{
	my %options = ref $_[0] ? %{ +shift } : ();
	my (%size) = @_;
	my %cluster = map { $_ => Kvd::Cluster->new(nodes => $size{$_}, letter => $_, steady => 1, %options) } keys %size;
	my $list = join ' ', map { my $name = $_;
		"$name=" . join ',', map {"127.0.0.1:$_->{client_port}"} $cluster{$name}->nodes } sort keys %cluster;
	for my $name (keys %cluster) {
		$_->{settings} = { shards => $list, shard => $name } for $cluster{$name}->nodes;
	}
	my $links = links(map { $_->nodes } values %cluster);
	$_->start for values %cluster;
	wait_founded($_->wait_leader, $_->nodes) for values %cluster;
	return ($links, %cluster);
}

# A kvctl that fails prints no moves either.
sub wait_moves
{
	my ($node) = @_;
	my $r;
	poll_until(sub { $r = $node->kvctl(qw(shard moves)); $r->{code} == 0 && $r->{out} eq '' }, 120,
		sub {"the moves to end: $r->{out}$r->{err}"});
	return;
}

sub process_state { my ($pid) = @_; return (eval { slurp("/proc/$pid/stat") } // '') =~ /.*\) (\S)/s ? $1 : '' }

sub hold
{
	my ($node, $kind) = @_;
	my $pid;
	poll_until(sub { ($pid) = grep { process_state($_) eq 'S' } @{ $node->children->{$kind} || [] } }, 60,
		"the $kind of " . $node->name . ' to sleep');
	kill 'STOP', $pid;
	poll_until(sub { process_state($pid) eq 'T' }, 60, "the $kind of " . $node->name . ' to stop');
	return $pid;
}

my @held;

sub without_movers
{
	push @held, map { hold($_, 'mover') } @_;
	return;
}

sub stop
{
	kill 'CONT', splice @held;
	Test::More::is($_->stop, 0, $_->name . ' stops') for @_;
	return;
}

sub step
{
	my ($client, $kind, %o) = @_;
	my @numbers = map { $_ || 0 } @o{qw(move attempt position version time)};
	my $cuts = join '', map { "\2" . pack 'n', $_ } @{ $o{slots} };
	my $r = $client->call($NODE_CMD{SHARD_STEP},
		pack('Cx3V', 1, 0) . pack('CCvQ<5', $STEP{$kind}, 0, $o{other}, @numbers) . $cuts);
	die "step $kind: $r->{status} $r->{text}\n" if $r->{status} ne 'OK';
	my %is;
	@is{qw(position version time state flags other move attempt freeze keep fence)} =
		unpack 'Q<Q<Q<CCvx4Q<5', $r->{payload};
	$is{state} = $STATE[ $is{state} ];
	return \%is;
}

sub slot
{
	my ($key) = @_;
	$key = $1 if $key =~ /\A[^{]*\{([^}]+)\}/s;
	my $crc = 0;
	for my $byte (unpack 'C*', $key) {
		$crc ^= $byte << 8;
		$crc = ($crc << 1 ^ ($crc & 0x8000 ? 0x1021 : 0)) & 0xffff for 1 .. 8;
	}
	return $crc % SLOTS;
}

sub name_of
{
	my ($self, $key) = @_;
	my $n = $self->names;
	my ($i) = grep { slot($key) >= int($_ * SLOTS / $n) } reverse 0 .. $n - 1;
	return ($self->names)[$i];
}

sub owner { my ($self, $key) = @_; return $self->node($self->name_of($key)) }

sub key_of
{
	my ($self, $name) = @_;
	my $key;
	do { $key = 'key' . ++$self->{next} } while $self->name_of($key) ne $name;
	return $key;
}

1;
