package Kvd::Cluster;

=head1 NAME

Kvd::Cluster - nodes of kvd that form a cluster, for tests of the shipped programs

=head1 SYNOPSIS

  my $cluster = Kvd::Cluster->new(nodes => 3)->start;
  my $leader = $cluster->wait_leader;                 # a Kvd::Test node
  $cluster->kill9($leader);                           # all of its processes at once
  $cluster->isolate($cluster->leader);                # nothing to or from it
  $cluster->heal;
  $cluster->wait_same;                                # equal positions, then equal contents
  my $r = $cluster->kvctl('cluster', 'status');       # asks the leader

=head1 DESCRIPTION

C<new> takes C<nodes> (3), C<election> (ms, 4000), C<settings> (a hash for all nodes), C<host> (127.0.0.1: how nodes
call each other's machines) and C<proxy =E<gt> 0> to have no proxies between the nodes. Nodes are called n1, n2 ...,
or by another letter if C<letter> says so.
Their ports are kept (C<keep_port> of L<Kvd::Test>), also while a node is down. C<$node-E<gt>{settings}> are settings
of this node alone. The first start forms the cluster by C<cluster_members>. With C<clocks>, a L<Kvd::Clocks>, each node
runs by the clocks of the machine that has its name.

A cluster is steady by default: a busy machine causes no election, and the first one takes no longer for that. Its
C<start> also calls C<wait_settled>, so the suite may ask any node once about the others. A suite that waits for
failovers asks for quick elections, such as C<election =E<gt> 500>. Then C<start> waits only until each node is ready,
unless the suite adds C<steady =E<gt> 1>.

Whatever waits dies after its time with the state of all nodes and the ends of their logs.

=head2 Nodes

C<node(NAME)>, C<nodes> (those that are members as far as the test knows), C<running>. C<start_node>,
C<stop_node>, C<kill9> (SIGKILL to the postmaster and all its children), C<stop> (SIGSTOP to all of them)
and C<cont>, C<wipe> (the data directory), C<blank(NAME)> (a new node that waits to be added with C<kvd
--join>). C<move(NODE, HOST)> gives one another address from its next start on.

=head2 Looking

C<stats(NODE)> are a node's figures (undef if it does not answer), C<term(NODE)> is its term, C<leader> is the node
that leads with the highest term, or undef; C<wait_leader(%o)> waits for one that all running nodes but those of C<not>
(or all of C<of>) follow in one term. C<by_leader(CODE, %o)> calls CODE with a connection to the leader (of those of
C<of>), whoever that is by then, until the answer is OK, and returns it: what is asked must do no harm when it is done
twice. C<followers> are the others. C<wait_settled> waits until there is a leader, all running nodes are connected to
each other, and each has applied the leader's log.

C<wait_same> waits until all running nodes have applied the same position; then it tests that their contents are equal,
key by key as C<kvctl dump> with local reads shows them and by their own C<cluster check>, and that no process crashed
but those that were killed. C<comparison> returns what C<kvctl cluster check> says of a round that has a result.

=head2 Links

C<partition([A, ...], [B, ...])> blocks both directions between the groups, C<one_way(FROM, TO)> one,
C<isolate(NODE)> all of a node's, C<bridge(NODE)> leaves only the links to and from NODE; C<heal> opens all.
C<proxy> is the L<Kvd::Proxy>. Its link C<< n1>n2 >> leads to a peer port. With C<all_links =E<gt> 1> there is also
C<<< n1>>n2 >>> to the port for clients, which carries copies and forwarded requests. C<distance(NODE, MS, RATE)> gives
all links of a node a round trip of MS, and each connection a rate in bytes a second (0: any).
A proxy accepts connections for a dead node, so followers notice a killed leader only after the election timeout.
After C<bypass_proxy>, each node connects directly from its next start on.

=head2 Load

C<record(NAME, @options)> starts a recorder (build/test/kvrecord) on all nodes; its C<finish> ends it, tests
that no call has outlasted its timeout, and returns its report;
C<check_history> has kvlin judge; C<journal(NAME, %options)> starts a L<Kvd::Acknowledged>.

=cut

use strict;
use warnings;
use Digest::MD5 qw(md5_hex);
use File::Path qw(remove_tree);
use Time::HiRes qw(time sleep);
use Test::More ();
use Kvd::Access;
use Kvd::Acknowledged;
use Kvd::Test;
use Kvd::Proxy;

use constant { LOG_TAIL => 12, ROLE_LEADER => 2, STEADY_ELECTION_MS => 4000 };

sub new
{
	my ($class, %o) = @_;
	my $self = bless { size => $o{nodes} || 3, settings => $o{settings} || {},
		steady => $o{steady} // !$o{election}, election => $o{election} || STEADY_ELECTION_MS,
		with_proxy => defined $o{proxy} ? $o{proxy} : 1, node => {}, members => [],
		all_links => $o{all_links},
		clocks => $o{clocks}, spare => $o{spare} || 0, host => $o{host} || '127.0.0.1' },
		$class;
	my @names = map { ($o{letter} || 'n') . $_ } 1 .. $self->{size} + $self->{spare};
	for my $name (@names) { $self->make_node($name) }
	$self->{members} = [ @names[ 0 .. $self->{size} - 1 ] ];
	if ($self->{with_proxy}) {
		my %links;
		for my $from (@names) {
			for my $to (grep { $_ ne $from } @names) {
				$links{"$from>$to"} = '127.0.0.1:' . $self->{node}{$to}{peer_port};
				$links{"$from>>$to"} = '127.0.0.1:' . $self->{node}{$to}{client_port} if $o{all_links};
			}
		}
		$self->{proxy} = Kvd::Proxy->start(%links);
	}
	return $self;
}

sub make_node
{
	my ($self, $name) = @_;
	my $node = Kvd::Test->new($name);
	$node->{port} = $node->{client_port} = keep_port();
	$node->{peer_port} = keep_port();
	return $self->{node}{$name} = $node;
}

sub election { return $_[0]{election} }
# Seconds after which what needs an election or two has come, or never will.
sub patience { return 60 + 20 * $_[0]{election} / 1000 }
sub proxy { return $_[0]{proxy} || die "this cluster has no proxies\n" }
sub node { my ($self, $name) = @_; return ref $name ? $name : $self->{node}{$name} || die "no node $name\n" }
sub nodes { my ($self) = @_; return map { $self->{node}{$_} } @{ $self->{members} } }
sub running { my ($self) = @_; return grep { $_->pid && !$_->{stopped} } $self->nodes }
sub names { return map { $_->name } @_ }

sub peer_address
{
	my ($self, $node) = @_;
	$node = $self->node($node);
	return ($node->{host} || $self->{host}) . ":$node->{peer_port}";
}

# It has another address for the others from its next start on: another port, and another machine if one is named.
sub move
{
	my ($self, $node, $host) = @_;
	$node = $self->node($node);
	$node->{peer_port} = keep_port();
	$node->{host} = $host if defined $host;
	return;
}

sub member_list
{
	my ($self) = @_;
	return join ',', map { $_ . '@' . $self->peer_address($_) } @{ $self->{members} };
}

# What kvd is started with, each time.
sub arguments
{
	my ($self, $node) = @_;
	my %all = (%Kvd::Test::SMALL, %Kvd::Test::OPEN, election_timeout => "$self->{election}ms", %{ $self->{settings} },
		%{ $node->{settings} || {} }, port => $node->{client_port}, peer_port => $node->{peer_port},
		node_name => $node->name, peer_advertise_address => $self->peer_address($node));
	delete @all{ grep { !defined $all{$_} } keys %all };
	$all{cluster_members} = $node->{list} || $self->member_list if !$node->{joins};
	$all{peer_listen_addresses} = $node->{host} if $node->{host};
	return [ (map { ('-c', "$_=$all{$_}") } sort keys %all), $node->{joins} && !$node->{was_started} ? '--join' : () ];
}

# Where this node finds the others, if it is not to be their own ports.
sub detours
{
	my ($self, $node) = @_;
	return '' if !$self->{proxy} || $self->{bypasses_proxy};
	my $from = $node->name;
	my %link = map { $self->peer_address($_) => "$from>$_" } $self->others($node);
	$link{"$self->{host}:$self->{node}{$_}{client_port}"} = "$from>>$_"
		for $self->{all_links} ? $self->others($node) : ();
	return join ' ', map { "$_=127.0.0.1:" . $self->proxy->port($link{$_}) } sort keys %link;
}

sub bypass_proxy { my ($self) = @_; $self->{bypasses_proxy} = 1; return }

sub delay_file { my ($node) = @_; return $node->dir . '.sync_delay' }

sub start_node
{
	my ($self, $node, %o) = @_;
	$node = $self->node($node);
	local $ENV{KVD_TEST_PEERS} = $self->detours($node);
	local $ENV{KVD_TEST_SYNC_DELAY} = delay_file($node);
	$o{under} = [ $self->{clocks}->under($node), @{ $o{under} || [] } ] if $self->{clocks};
	my $r = $node->start(args => $self->arguments($node), %o);
	$node->{was_started} = 1;
	return $r;
}

sub start
{
	my ($self) = @_;
	for my $node ($self->nodes) { $self->start_node($node, no_wait => 1) }
	eval { $_->wait_ready for $self->nodes; 1 } or $self->give_up($@);
	$self->wait_settled if $self->{steady};
	return $self;
}

# A new, empty node that waits to be added.
sub blank
{
	my ($self, $name, %o) = @_;
	my $node = $self->node($name);
	$node->{joins} = 1;
	$node->{was_started} = 0;
	my $before = $node->log_size;
	$self->start_node($node, %o, no_wait => 1);
	$self->wait_for(sub { $node->log($before) =~ /^waiting to be added/m }, 60, "$name to wait to be added");
	return $node;
}

sub joined { my ($self, $name) = @_; push @{ $self->{members} }, $name; return }
sub left { my ($self, $name) = @_; $self->{members} = [ grep { $_ ne $name } @{ $self->{members} } ]; return }

# Syncs of this node take so long from now on.
sub slow_disk
{
	my ($self, $node, $ms) = @_;
	spew(delay_file($self->node($node)) . '.new', "$ms\n");
	rename delay_file($self->node($node)) . '.new', delay_file($self->node($node)) or die "rename: $!\n";
	return;
}

sub stop_node { my ($self, $node, $mode) = @_; return $self->node($node)->stop($mode) }

# The postmaster first, stopped: it makes no new children while the others are dealt with.
sub all_pids
{
	my ($node) = @_;
	my $kids = $node->children;
	return map {@$_} values %$kids;
}

# A postmaster that is inside fork() still gets that child. So its children are known only when it has stopped.
sub stop_postmaster
{
	my ($node) = @_;
	my $pid = $node->pid;
	kill 'STOP', $pid;
	Kvd::Test::poll_until(sub { (eval { Kvd::Test::slurp("/proc/$pid/stat") } // ') Z ') =~ /\) [TtZ] / }, 60,
		'the postmaster of ' . $node->name . ' to stop');
	return;
}

sub kill9
{
	my ($self, $node) = @_;
	$node = $self->node($node);
	stop_postmaster($node);
	my @kids = all_pids($node);
	kill 'KILL', @kids, $node->pid;
	waitpid $node->pid, 0;
	$node->forget(-9);
	$node->{stopped} = 0;
	# Gone, not only doomed: one in a sync takes its time, and a start is refused after some seconds.
	Kvd::Test::poll_until(sub { my $all = Kvd::Test::processes(); !grep { $all->{$_} } @kids }, 60,
		'the end of the processes of ' . $node->name);
	return;
}

sub stop
{
	my ($self, $node) = @_;
	$node = $self->node($node);
	stop_postmaster($node);
	$node->{stopped} = 1;
	kill 'STOP', all_pids($node);
	return;
}

sub cont
{
	my ($self, $node) = @_;
	$node = $self->node($node);
	kill 'CONT', all_pids($node), $node->pid;
	$node->{stopped} = 0;
	return;
}

sub wipe
{
	my ($self, $node) = @_;
	remove_tree($self->node($node)->dir);
	return;
}

# --- looking ----------------------------------------------------------------------------------------

# A connection of the test to each node is kept; a node that does not answer has no figures.
sub stats
{
	my ($self, $node, $prefix) = @_;
	return undef if !$node->pid || $node->{stopped};
	my $key = $node->pid;
	my $c = $node->{watcher} && $node->{watcher_of} == $key ? $node->{watcher} : undef;
	my $s = eval {
		$c ||= Kvd::Client->new(port => $node->{client_port}, timeout => 5, admin => 1);
		$c->stats(defined $prefix ? $prefix : '');
	};
	@$node{qw(watcher watcher_of)} = ($s ? $c : undef, $key);
	return $s;
}

sub term
{
	my ($self, $node) = @_;
	my $term;
	$self->wait_for(sub { $term = ($self->stats($node) || {})->{'node.term'}; return defined $term }, 60,
		'the term of ' . $node->name);
	return $term;
}

sub leader
{
	my ($self) = @_;
	my ($best, $term) = (undef, 0);
	for my $node ($self->running) {
		my $s = $self->stats($node) or next;
		next if $s->{'replication.role'} != ROLE_LEADER || $s->{'node.term'} < $term;
		($best, $term) = ($node, $s->{'node.term'});
	}
	return $best;
}

sub wait_leader
{
	my ($self, %o) = @_;
	my %not = map { (ref $_ ? $_->name : $_) => 1 } @{ $o{not} || [] };
	my @asked = grep { !$not{ $_->name } } $o{of} ? map { $self->node($_) } @{ $o{of} } : $self->running;
	my $found;
	$self->wait_for(sub {
		my @s = map { [ $_, $self->stats($_) ] } @asked;
		return 0 if grep { !$_->[1] } @s;
		my ($l) = sort { $b->[1]{'node.term'} <=> $a->[1]{'node.term'} }
			grep { $_->[1]{'replication.role'} == ROLE_LEADER } @s;
		return 0 if !$l;
		return 0 if grep { $_->[1]{'node.term'} != $l->[1]{'node.term'} || !$_->[1]{'replication.leader_known'} } @s;
		$found = $l->[0];
		return 1;
	}, $o{seconds} || $self->patience, 'a leader that ' . join(', ', names(@asked)) . ' agree on');
	return $found;
}

sub wait_settled
{
	my ($self) = @_;
	$self->wait_for(sub {
		my $leader = $self->wait_leader;
		my $of_leader = $self->stats($leader) or return 0;
		for my $node ($self->running) {
			my $s = $self->stats($node) or return 0;
			return 0 if $s->{'log.applied'} < $of_leader->{'log.inserted'};
			return 0 if grep { $_ != $node && !$s->{ 'replication.peer.' . $_->name . '.up' } } $self->running;
			return 0 if $node != $leader && !$of_leader->{ 'replication.peer.' . $node->name . '.acked' };
		}
		return 1;
	}, $self->patience, 'all nodes to be connected and in step');
	return;
}

sub by_leader
{
	my ($self, $call, %o) = @_;
	my %of = map { (ref $_ ? $_->name : $_) => 1 } $o{of} ? @{ $o{of} } : $self->nodes;
	my $answer;
	my $met = 'no leader';
	eval {
		Kvd::Test::poll_until(sub {
			my $leader = $self->leader;
			return 0 if !$leader || !$of{ $leader->name };
			$answer = eval { $call->($leader->client(timeout => 20)) };
			$met = $answer ? "$answer->{status} of " . $leader->name : $@;
			return $answer && $answer->{code} == 0;
		}, $o{seconds} || $self->patience, 'an answer of the leader');
		1;
	} or $self->give_up("$@met last: $met\n");
	return $answer;
}

# Members as the leader sees them: { name => { role, voter... } }, undef when nobody says.
sub members
{
	my ($self) = @_;
	my $leader = $self->leader or return undef;
	my $r = $leader->kvctl('--format', 'json', 'cluster', 'status');
	return undef if $r->{code} != 0;
	my %members;
	for my $line (split /\n/, $r->{out}) {
		my %m = $line =~ /"(\w+)":"?((?:[^",}\\]|\\.)*)"?/g;
		$members{ $m{name} } = \%m;
	}
	return \%members;
}

# Until these, and nobody else, are members that vote, and each is in step.
sub wait_voters
{
	my ($self, @names) = @_;
	$self->wait_for(sub {
		my $m = $self->members or return 0;
		return join(' ', sort @names) eq join ' ', sort grep { $m->{$_}{role} =~ /\A(?:leader|follower)\z/ &&
				$m->{$_}{state} =~ /\A(?:up|streaming)\z/ } keys %$m;
	}, $self->patience, 'voters ' . join ', ', @names);
	return;
}

sub followers
{
	my ($self) = @_;
	my $leader = $self->wait_leader;
	return grep { $_ != $leader } $self->running;
}

sub wait_for
{
	my ($self, $code, $seconds, $what) = @_;
	eval { Kvd::Test::poll_until($code, $seconds, $what); 1 } or $self->give_up($@);
	return;
}

# Dies with what is known.
sub give_up
{
	my ($self, $why) = @_;
	my $text = $why;
	for my $node (map { $self->{node}{$_} } sort keys %{ $self->{node} }) {
		my $s = eval { $self->stats($node) };
		my $figures = $s ? join ' ', map {"$_=$s->{$_}"} grep { /\A(?:replication\.|log\.|node\.term)/ } sort keys %$s
			: $node->{stopped} ? 'stopped' : $node->pid ? 'does not answer' : 'not running';
		my @lines = split /^/, $node->log;
		splice @lines, 0, @lines - LOG_TAIL if @lines > LOG_TAIL;
		$text .= '--- ' . $node->name . ": $figures\n" . join '', @lines;
	}
	# Again at the end: of a long output often only the end is kept.
	die "$text--- $why";
}

# Contents as a node itself sees them: a hash of the dump.
sub contents
{
	my ($self, $node) = @_;
	my $r = run_command({ timeout => 120 }, kvd_bin('kvctl'), '-u', "kv://127.0.0.1:$node->{client_port}/?read=local",
		'--timeout', '60s', '-q', qw(dump --database 0 --strings-only --skip-leased));
	die 'kvctl dump of ' . $node->name . ": $r->{err}" if $r->{code} != 0;
	return md5_hex($r->{out});
}

# A node that crashed by itself is back in a moment, and nobody else might notice.
sub no_crashes
{
	my ($self) = @_;
	my @said;
	for my $node (map { $self->{node}{$_} } sort keys %{ $self->{node} }) {
		push @said, map { $node->name . ": $_" }
			grep {/PANIC|FATAL|Sanitizer|runtime error:|was ended by signal (?!9\b)/} split /\n/, $node->log;
	}
	Test::More::is(scalar @said, 0, 'no process crashed by itself') or Test::More::diag(join "\n", @said);
	return;
}

# A round whose leader is deposed has no result.
sub comparison
{
	my ($self) = @_;
	my $r;
	$self->wait_for(sub {
		$r = $self->kvctl({ timeout => 60 }, '--timeout', '30s', 'cluster', 'check');
		return $r->{code} == 0 || $r->{err} =~ /differ|no majority/i;
	}, $self->patience, 'a comparison of all');
	return $r;
}

# Until all have applied all that the leader has committed, with nobody writing; then their contents, as one text each.
sub wait_same
{
	my ($self, $seconds) = @_;
	$self->wait_leader(seconds => $seconds);
	$self->wait_for(sub {
		my (%seen, $led);
		for my $node ($self->running) {
			my $s = $self->stats($node) or return 0;
			$seen{ $s->{'log.applied'} } = 1;
			next if $s->{'replication.role'} != ROLE_LEADER;
			return 0 if $s->{'log.applied'} != $s->{'log.inserted'};
			$led = 1; # without one, what is behind what is applied may still be committed
		}
		return $led && keys %seen == 1;
	}, $seconds || $self->patience, 'all nodes to apply the same');
	my %contents = map { $_->name => $self->contents($_) } $self->running;
	my %values = map { $_ => 1 } values %contents;
	$self->no_crashes;
	Test::More::is(scalar keys %values, 1, 'equal contents of ' . join ', ', sort keys %contents)
		or Test::More::diag(join "\n", map {"$_ $contents{$_}"} sort keys %contents);
	my $n = keys %contents;
	return if $n < $self->nodes;
	my $r = $self->comparison;
	Test::More::like($r->{out}, qr/ $n of $n nodes hold the same /, '... and equal hashes, say the nodes')
		or Test::More::diag($r->{err});
	return;
}

sub uri
{
	my ($self, $options) = @_;
	# all there ever will be, so that clients outlive the first members
	my $hosts = join ',', map {"127.0.0.1:$self->{node}{$_}{client_port}"} sort keys %{ $self->{node} };
	return "kv://$hosts/" . (defined $options && $options ne '' ? "?$options" : '');
}

# On all nodes: kvctl finds the leader.
sub kvctl
{
	my ($self, @args) = @_;
	my @o = ref $args[0] ? shift @args : ();
	return run_command(@o, Kvd::Access::under(($self->nodes)[0]{client_port}), kvd_bin('kvctl'), '-u', $self->uri,
		Kvd::Test::meaning_empty(@args));
}

# --- links ------------------------------------------------------------------------------------------

sub between
{
	my ($self, $a, $b) = @_;
	my @links;
	for my $x (map { ref $_ ? $_->name : $_ } @$a) {
		push @links, map {"$x>$_"} grep { $_ ne $x } map { ref $_ ? $_->name : $_ } @$b;
	}
	return @links;
}

sub partition
{
	my ($self, $a, $b) = @_;
	$self->proxy->set([ $self->between($a, $b), $self->between($b, $a) ], state => 'blocked');
	return;
}

sub one_way
{
	my ($self, $from, $to) = @_;
	$self->proxy->set([ $self->between(ref $from eq 'ARRAY' ? $from : [$from], ref $to eq 'ARRAY' ? $to : [$to]) ],
		state => 'blocked');
	return;
}

sub others { my ($self, $node) = @_; return grep { $_ ne $self->node($node)->name } sort keys %{ $self->{node} } }

sub isolate
{
	my ($self, $node) = @_;
	$self->partition([ $self->node($node) ], [ $self->others($node) ]);
	return;
}

sub bridge
{
	my ($self, $node) = @_;
	my @others = $self->others($node);
	$self->proxy->set([ $self->between(\@others, \@others) ], state => 'blocked');
	return;
}

sub distance
{
	my ($self, $node, $round_trip_ms, $rate) = @_;
	my $name = $self->node($node)->name;
	$self->proxy->set([ grep {/\A$name>|>$name\z/} $self->proxy->links ], delay => $round_trip_ms / 2, rate => $rate,
		window => $rate ? 65536 + $rate * $round_trip_ms / 1000 : 64 << 20);
	return;
}

sub heal { my ($self) = @_; $self->proxy->heal; return }

# --- load -------------------------------------------------------------------------------------------

sub test_program { my ($name) = @_; return kvd_bin("../test/$name") }

sub record
{
	my ($self, $name, @options) = @_;
	my %o = ref $options[-1] ? %{ pop @options } : ();
	my $path = test_dir() . "/$name";
	my ($timeout_s) = ($o{uri} // '') =~ /timeout=(\d+)s/;
	my $pid = start_command({ out => "$path.report", err => "$path.report" }, test_program('kvrecord'), '-o', $path,
		'-n', 0, '-s', 1 + int rand 1e9, '-p', "$name-", @options, $self->uri($o{uri}));
	return bless { pid => $pid, path => $path, cluster => $self, name => $name, timeout_s => $timeout_s // 5 },
		'Kvd::Cluster::Recorder';
}

sub journal { return Kvd::Acknowledged->start(@_) }

package Kvd::Cluster::Recorder;

use strict;
use warnings;

use constant GRACE_S => 5; # for a busy machine

sub path { return $_[0]{path} }

# How much there is by now: a place to wait from.
sub mark { my ($self) = @_; return -s $self->{path} || 0 }

# Was a write acknowledged that had been asked for behind the mark?
sub acknowledged_since
{
	my ($self, $mark) = @_;
	open my $in, '<', $self->{path} or return 0;
	seek $in, $mark, 0;
	my $half = readline $in;
	my %asked;
	while (my $line = <$in>) {
		my ($process, $event, $op) = $line =~ /\A\d+ (\d+) (\w+) (\w+)/ or next;
		$asked{$process} = 1 if $event eq 'invoke';
		return 1 if $event eq 'ok' && $op !~ /get/ && $asked{$process};
	}
	return 0;
}

sub wait_progress
{
	my ($self, %o) = @_;
	my $mark = defined $o{mark} ? $o{mark} : $self->mark;
	$self->{cluster}->wait_for(sub { return $self->mark > $mark && $self->acknowledged_since($mark) },
		$o{seconds} || $self->{cluster}->patience, "acknowledged writes of recorder $self->{name}");
	return;
}

# Its exit code once it has ended by itself.
sub ended
{
	my ($self) = @_;
	$self->{code} = Kvd::Test::wait_for($self->{pid}, 0) if !defined $self->{code};
	return $self->{code};
}

# Ends it (or waits until it has ended by itself); its report as a hash.
sub finish
{
	my ($self, %o) = @_;
	kill 'TERM', $self->{pid} if !$o{wait} && !defined $self->{code};
	my $code = defined $self->{code} ? $self->{code} : Kvd::Test::wait_for($self->{pid}, $o{seconds} || 120);
	if (!defined $code) {
		kill 'KILL', $self->{pid};
		waitpid $self->{pid}, 0;
		$self->{cluster}->give_up("recorder $self->{name} does not end\n");
	}
	my $text = Kvd::Test::slurp("$self->{path}.report");
	die "recorder $self->{name} ended with $code: $text\n" if $code != 0;
	my %report = map { /\A(\S+) ([\d.]+)\z/ ? ($1, $2) : () } split /\n/, $text;
	Test::More::note("$self->{name}: " . join ' ', map {"$_=$report{$_}"} sort keys %report);
	Test::More::cmp_ok($report{slowest_ms} / 1000, '<=', $self->{timeout_s} + Kvd::Test::scaled_timeout(GRACE_S),
		"$self->{name}: each call has ended by its deadline");
	return \%report;
}

# kvlin's word on it, as a test.
sub check_history
{
	my ($self, $text, @options) = @_;
	my $seconds = $ENV{KVD_SOAK} ? 1800 : 120;
	my $r = Kvd::Test::run_command({ timeout => $seconds + 60 }, Kvd::Cluster::test_program('kvlin'), '-t', $seconds,
		@options, $self->{path});
	Test::More::is($r->{code}, 0, $text || "$self->{name}: linearizable");
	$r->{code} == 0 ? Test::More::note($r->{out}) : Test::More::diag($r->{out} . $r->{err});
	return $r->{code} == 0;
}

1;
