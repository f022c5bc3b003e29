package Kvd::Compare;

=head1 NAME

Kvd::Compare - sends the same random commands to kvd and redis-server, and compares answers and keyspace events

=head1 SYNOPSIS

  my $compare = Kvd::Compare->new(redis => start_redis(), kvd => $node->port, version => 3);
  my $failure = $compare->run(10);              # rounds
  ok(!$failure, 'the same answers') or diag($failure);

=head1 DESCRIPTION

C<new> takes the two ports and the C<version> of the protocol. C<login> is the user and the password that send the
commands to kvd. The node must not require a login, and needs the settings C<%Kvd::Compare::EVENTS>.

C<peer> is the kind of the other server, if that is not Redis 7.0: C<redis74>, C<redis8> or C<valkey9>. The node
needs the setting that C<answering_as> of L<Kvd::Redis> gives for it.

C<reference> is the port of a node without shortcuts (L<Kvd::Paths>). It gets the same steps, and must agree with
redis-server, too. The steps are then drawn so that many of them take shortcuts. C<neighbours> are
L<Kvd::Neighbours> at kvd.

C<far> are prefixes of keys in other shards than the usual keys. Steps that span the shards are then drawn, too.

A round empties both servers, fills some keys, sends random steps, and reads all keys. Steps travel alone, in pipelines
and in MULTI. L<Kvd::Compare::Steps> draws them, and L<Kvd::Compare::Rules> says which answers agree. The events of each
key must be the same, in the same order. Last, kvd verifies its collections.

C<run> returns nothing, or a report of the first difference. It removes steps for as long as the difference remains, so
the report is usually a few commands long.

=cut

use strict;
use warnings;
use Kvd::Redis;
use Kvd::Compare::Rules;
use Kvd::Compare::Steps;

use constant { SHRINK_TRIES => 300, TRACE_LINES => 40, SHOWN_BYTES => 300 };

our %EVENTS = (notify_keyspace_events => 'keyspace,generic,string,list,set,hash,zset,stream');

# The reference comes first, so a difference of "kvd" is the fault of a shortcut.
sub nodes { my ($self) = @_; return grep { $self->{$_} } qw(reference kvd) }
sub servers { return ('redis', $_[0]->nodes) }

sub new
{
	my ($class, %options) = @_;
	my $self = bless { version => 2, %options }, $class;
	my @markers = $self->{far} ? map {"${_}marker"} 'k:', @{ $self->{far} } : ();
	$self->{$_} = { port => $self->{$_}, markers => \@markers } for $self->servers;
	$self->connect_all;
	$self->{redis}{admin}->call(qw(CONFIG SET notify-keyspace-events Kg$lshzt));
	return $self;
}

sub connect_all
{
	my ($self) = @_;
	for my $name ($self->servers) {
		my $server = $self->{$name};
		for my $role (qw(client admin listener)) {
			my $login = $name eq 'kvd' && $role eq 'client' && $self->{login};
			$server->{$role} = Kvd::Redis->new($server->{port});
			die "$login->[0] cannot log in\n" if $login && $server->{$role}->call('AUTH', @$login) ne 'OK';
		}
		$server->{client}->call('HELLO', $self->{version});
		ref $server->{listener}->call('PSUBSCRIBE', $_) or die "$name refuses PSUBSCRIBE\n" for '__keyspace@*', 'end';
	}
	return;
}

# The events since the last call: { channel => "event event ..." }.
sub events_of
{
	my ($server) = @_;
	my (%events, %awaited);
	for my $marker (@{ $server->{markers} }) { # the events of other shards may come after a message
		$server->{admin}->ask([ 'SET', $marker, 1 ], [ 'DEL', $marker ]);
		$awaited{"__keyspace\@0__:$marker del"} = 1;
	}
	$server->{admin}->call(qw(PUBLISH end now));
	for ($awaited{'end now'} = 1; %awaited;) {
		my (undef, undef, $channel, $event) = @{ value_of($server->{listener}->answer) };
		delete $awaited{"$channel $event"} or $events{$channel} .= " $event";
	}
	return \%events;
}

# --- one round --------------------------------------------------------------

sub cut { my ($text) = @_; return length $text > SHOWN_BYTES ? substr($text, 0, SHOWN_BYTES) . '...' : $text }

# A request as the lists of t/data write it.
sub text_of
{
	my ($words) = @_;
	return join ' ', map { /\A(\w)\1{30,}\z/ ? "`$1*" . length() . '`' : /\A[!#-~]+\z/ ? $_ : '"' . shown($_) . '"' }
		@$words;
}

# Replaces the answer to each EXEC by the answers in it: [ request, answer of Redis, answer of kvd ] ...
sub outcomes
{
	my ($requests, $redis, $kvd) = @_;
	my (@outcomes, @queued);
	for my $i (0 .. $#$requests) {
		my @all = ($requests->[$i], $redis->[$i], $kvd->[$i]);
		my @results = $all[0][0] eq 'EXEC' ? map { [ elements($_) ] } @all[ 1, 2 ] : ();
		if ($all[1] eq "+QUEUED\r\n" && $all[2] eq $all[1]) {
			push @queued, $all[0];
		} elsif (@results && @queued && !grep { @$_ != @queued } @results) {
			push @outcomes, map { [ $queued[$_], $results[0][$_], $results[1][$_] ] } 0 .. $#queued;
		} else {
			push @outcomes, \@all;
		}
		@queued = () if $all[0][0] =~ /\A(?:EXEC|DISCARD)\z/;
	}
	return @outcomes;
}

# Sends one pipeline to a node. Returns { name, text } if an answer differs from that of Redis.
sub play_pipeline
{
	my ($self, $node, $requests, $wanted) = @_;
	my $ask = sub { $self->{$node}{client}->ask(@$requests) };
	my @kvd = eval { $node eq 'kvd' && $self->{neighbours} ? $self->{neighbours}->beside($ask) : $ask->() }
		or return { name => 'connection', text => "$node: $@" };
	my $before;
	for (outcomes($requests, $wanted, \@kvd)) {
		my ($words, $redis, $kvd) = @$_;
		return { name => $words->[0], text => join "\n", cut(text_of($words)), '  redis: ' . cut(shown($redis)),
			sprintf('  %-6s ', "$node:") . cut(shown($kvd)) }
			if !Kvd::Compare::Rules::agree({ words => $words, redis => $redis, kvd => $kvd, before => $before });
		$before = $redis;
	}
	return;
}

sub compare_events
{
	my ($self, $node, $redis) = @_;
	my $kvd = events_of($self->{$node});
	my ($channel) = grep { ($redis->{$_} // '') ne ($kvd->{$_} // '') } sort keys %$redis, keys %$kvd or return;
	return { name => 'events', text => join "\n", 'the events of ' . shown($channel),
		'  redis:' . cut($redis->{$channel} // ''), sprintf('  %-6s', "$node:") . cut($kvd->{$channel} // '') };
}

# Answers do not show all that may be wrong in kvd's structures.
sub verify
{
	my ($self, $node) = @_;
	my $admin = $self->{$node}{admin};
	my @keys = @{ $admin->call(qw(KEYS *)) } or return;
	my @answers = $admin->ask(map { [ 'KVD', 'VERIFY', $_ ] } @keys);
	my ($i) = grep { $answers[$_] =~ /\A-(?!WRONGTYPE)/ } 0 .. $#keys or return;
	return { name => 'verify', text => "$node: KVD VERIFY " . text_of([ $keys[$i] ]) . ': ' . shown($answers[$i]) };
}

# Plays the steps from empty servers on. Returns { name, text } for the first difference.
sub play
{
	my ($self, @steps) = @_;
	for my $server (@$self{ $self->servers }) {
		$server->{admin}->call('FLUSHALL');
		$server->{client}->call('SELECT', 0);
		events_of($server);
	}
	for my $requests (Kvd::Compare::Steps::pipelines(@steps)) {
		my @wanted = $self->{redis}{client}->ask(@$requests);
		my ($difference) = map { $self->play_pipeline($_, $requests, \@wanted) } $self->nodes;
		return $difference if $difference;
	}
	my $events = events_of($self->{redis});
	my ($difference) = map { ($self->compare_events($_, $events), $self->verify($_)) } $self->nodes;
	return $difference;
}

# --- reports ----------------------------------------------------------------

# Removes ever smaller pieces of the steps while the same command still differs.
sub shrink
{
	my ($self, $difference, @steps) = @_;
	my $tries = 0;
	for (my $size = int(@steps / 2); $size > 0; $size = int($size / 2)) {
		for (my $at = @steps - $size; $at > -$size && $tries++ < SHRINK_TRIES; $at -= $size) {
			my @fewer = @steps[ grep { $_ < $at || $_ >= $at + $size } 0 .. $#steps ];
			my $still = $self->play(@fewer);
			return ($still, @fewer) if $still && $still->{name} eq 'connection';
			($difference, @steps) = ($still, @fewer) if $still && $still->{name} eq $difference->{name};
		}
	}
	return ($difference, @steps);
}

sub report
{
	my ($difference, @steps) = @_;
	my @lines = map { ((map { '  ' . cut(text_of($_)) } @$_), '  --') } Kvd::Compare::Steps::pipelines(@steps);
	@lines = ('  ...', @lines[ -TRACE_LINES .. -1 ]) if @lines > TRACE_LINES;
	return join "\n", 'After these requests ("--" ends a pipeline):', @lines, "this differs: $difference->{text}", '';
}

sub run
{
	my ($self, $rounds) = @_;
	local $Kvd::Compare::Draw::PEER = $self->{peer} // 'redis7';
	for (1 .. $rounds) {
		my @steps = Kvd::Compare::Steps::draw_round(!!$self->{reference});
		@steps = Kvd::Compare::Steps::with_spanning($self->{far}, @steps);
		my $difference = $self->play(@steps) or next;
		return report($difference, @steps) if $difference->{name} eq 'connection'; # kvd may be restarting
		return report($self->shrink($difference, @steps));
	}
	return;
}

1;
