package Kvd::Sentinels;

=head1 NAME

Kvd::Sentinels - a real Redis with a replica and sentinels, which fail over only when they are told to

=head1 SYNOPSIS

  my $redis = Kvd::Sentinels->start(sentinels => 2);       # skips the suite without redis-server
  $redis->ask($redis->master, [qw(SET k v)]);
  $node->kvctl('import', $redis->url);
  $redis->fail_over->wait_replica;

=head1 DESCRIPTION

The servers are L<Kvd::Launcher>s. Master and replica have the password C<PASSWORD>, and the further C<arguments>. The
sentinels have no password, and call the master C<NAME>. C<url> has the address of the first sentinel that runs, and the
master's password. C<cut_replica> keeps all further commands from the replica, until the next failover.

=cut

use strict;
use warnings;
use Kvd::Launcher;
use Kvd::Rdb qw(must);
use Kvd::Test;
use Kvd::WayBack;

use constant { NAME => 'shop', PASSWORD => 'of-the-master', PATIENCE_S => 120, HOUR_MS => 3_600_000 };

sub start_sentinel
{
	my ($self, @lines) = @_;
	my $sentinel = Kvd::WayBack::redis_or_skip();
	$sentinel->{conf} = "$sentinel->{dir}/sentinel.conf";
	spew($sentinel->{conf}, join '', map {"$_\n"} @lines);
	$sentinel->spawn('--sentinel');
	poll_until(sub { eval { $sentinel->ask('PING') } }, PATIENCE_S, sub { $sentinel->log });
	return $sentinel;
}

sub known_to
{
	my ($sentinel, $field) = @_;
	return { @{ $sentinel->client->call(qw(SENTINEL MASTER), NAME) } }->{$field};
}

sub start
{
	my ($class, %o) = @_;
	my @arguments = ('--save', '', qw(--repl-diskless-sync-delay 0),
		(map { ("--$_", PASSWORD) } qw(requirepass masterauth)), @{ $o{arguments} // [] });
	my $self = bless { arguments => \@arguments, map { ($_ => Kvd::WayBack::redis_or_skip()) } qw(master replica) },
		$class;
	my $port = $self->master->start(@arguments)->{port};
	$self->start_replica;
	for (1 .. $o{sentinels}) {
		push @{ $self->{sentinels} }, $self->start_sentinel(map { 'sentinel ' . s/ / @{[ NAME ]} /r }
			"monitor 127.0.0.1 $port 1", 'auth-pass ' . PASSWORD, 'down-after-milliseconds ' . HOUR_MS);
		must($self->{sentinels}[-1]->client,
			[ qw(SENTINEL DEBUG info-period 500 publish-period 100 tilt-trigger), HOUR_MS ]);
	}
	for my $sentinel ($self->sentinels) {
		poll_until(sub { known_to($sentinel, 'num-other-sentinels') == $o{sentinels} - 1 }, PATIENCE_S, 'the others');
	}
	return $self->wait_replica;
}

sub start_replica
{
	my ($self) = @_;
	$self->replica->start(@{ $self->{arguments} }, qw(--replicaof 127.0.0.1), $self->master->{port});
	return $self;
}

sub master { my ($self) = @_; return $self->{master} }
sub replica { my ($self) = @_; return $self->{replica} }
sub sentinels { my ($self) = @_; return @{ $self->{sentinels} } }
sub url_of { my ($self, $server) = @_; return 'redis://:' . PASSWORD . "\@127.0.0.1:$server->{port}" }
sub url { my ($self) = @_; return $self->url_of($self->sentinels) }
sub kill_sentinel { my ($self) = @_; shift(@{ $self->{sentinels} })->stop('KILL'); return $self }

# The answer to the last of these requests, of which none may fail.
sub ask
{
	my ($self, $server, @requests) = @_;
	return (must($server->client, [ 'AUTH', PASSWORD ], @requests))[-1];
}

sub replication
{
	my ($self, $server) = @_;
	return { $self->ask($server, [qw(INFO replication)]) =~ /^(\w+):(.*)\r$/mg };
}

# Returns when the replica has all that the master has now.
sub wait_replica
{
	my ($self) = @_;
	my $offset = $self->replication($self->master)->{master_repl_offset};
	poll_until(sub {
		my $is = eval { $self->replication($self->replica) } // {};    # a sentinel closes the clients of an old master
		return ($is->{master_link_status} // '') eq 'up' && $is->{slave_repl_offset} >= $offset;
	}, PATIENCE_S, 'the replica');
	return $self;
}

sub cut_replica
{
	my ($self) = @_;
	$self->wait_replica->ask($self->replica, [qw(CONFIG SET masterauth wrong)], [qw(CLIENT KILL TYPE master)]);
	return $self;
}

# Returns when all sentinels name the replica as the master. A sentinel refuses or gives up while it knows too little.
sub fail_over
{
	my ($self) = @_;
	my ($old, $new) = @$self{qw(master replica)};
	my $has_switched = sub { $_[0]->client->call(qw(SENTINEL GET-MASTER-ADDR-BY-NAME), NAME)->[1] == $new->{port} };
	my ($first) = $self->sentinels;
	$self->ask($old, [qw(CONFIG SET replica-priority 0)]) if kill 0, $old->{pid};
	$self->ask($new, [qw(CONFIG SET replica-priority 100)]);
	poll_until(sub { $has_switched->($first) or $first->client->call(qw(SENTINEL FAILOVER), NAME) && 0 }, PATIENCE_S,
		sub { $first->log });
	# It would wait to reconfigure an import, which looks like a replica, until it takes that for dead.
	must($first->client, [ qw(SENTINEL SET), NAME, 'failover-timeout', 1 ]);
	poll_until(sub { !grep { known_to($_, 'port') != $new->{port} } $self->sentinels }, PATIENCE_S, 'the failover');
	must($first->client, [ qw(SENTINEL SET), NAME, 'failover-timeout', HOUR_MS ]);
	$self->ask($new, [ qw(CONFIG SET masterauth), PASSWORD ]);
	@$self{qw(master replica)} = ($new, $old);
	return $self;
}

1;
