package Kvd::Watch;

=head1 NAME

Kvd::Watch - the command WATCH (doc/dev/protocol-watch.md), for tests

=head1 SYNOPSIS

  my $w = Kvd::Watch->start($node->client, prefix => 'a/', previous => 1);   # a stream; its first page has come
  my $change = $w->change;                     # { revision, time, initial, events => [ { kind, key, value, ... } ] }
  is($w->text(2), 'put a/1=x; delete a/1');    # the next two changes
  my $error = $w->failure;                     # { status, detail, text }

=head1 DESCRIPTION

It is written from the document alone. C<page> reads one frame, and dies if that breaks the format or a promise: a
cursor that falls, a revision below a cursor, or a cursor inside a change. Whole changes gather in C<changes>.

C<new> only sends the request. Options: C<key>, C<prefix>, or C<ranges> (each C<[START, END, FROM]> with END undef for
no end, or a single key); C<cursor> or C<pieces> (each C<[START, VERSION, NO_INITIAL]>); C<deadline>, C<progress>,
C<page>, C<database>; and the flags C<stream>, C<keys_only>, C<previous>, C<expand>, C<initial>, C<allowed>,
C<no_expiry>, C<follows>.

=cut

use strict;
use warnings;
use Kvd::Proto qw(:all);

my @FLAGS = qw(stream keys_only previous expand initial allowed no_expiry follows);
my @KINDS = (undef, qw(put delete expire range), undef, 'previous');
my @STATES = qw(here handed_on earlier elsewhere coming);

sub range_bytes
{
	my ($range, $database) = @_;
	my ($start, $end, $from) = ref $range ? @$range : $range;
	my $flags = (!ref $range ? 1 : defined $end ? 0 : 4) | ($database // 0) << 8;
	return pack('VVVQ<', $flags, length $start, length($end // ''), $from // 0)
		. $start . ($end // '');
}

sub payload
{
	my (%o) = @_;
	my @ranges = $o{ranges} ? @{ $o{ranges} } : $o{key} // [ $o{prefix}, scalar prefix_end($o{prefix}) ];
	my @pieces = @{ $o{pieces} || [] };
	my $flags = 0;
	$flags |= 1 << $_ for grep { $o{ $FLAGS[$_] } } 0 .. $#FLAGS;
	return pack('V4Q<VV', $flags, (map { $_ // 0 } @o{qw(deadline progress page cursor)}), 0 + @ranges, 0 + @pieces)
		. join('', map { range_bytes($_, $o{database}) } @ranges)
		. join('', map { pack 'Q<CC/a*', $_->[1], $_->[2] ? 1 : 0, $_->[0] } @pieces);
}

sub take
{
	my ($bytes, $n) = @_;
	die "a page of WATCH ends too early\n" if length $$bytes < $n;
	return substr $$bytes, 0, $n, '';
}

sub parse_item
{
	my ($p) = @_;
	my (%item, $kind, $flags, $k, $v);
	($kind, $item{reason}, $flags, $item{type}, $k, $v, @item{qw(count version deadline)}) =
		unpack 'C4V3Q<2', take($p, 32);
	$item{kind} = $KINDS[$kind] // die "an item has the kind $kind\n";
	die "an item has unknown flags\n" if $flags & 12;
	$item{database} = $flags >> 4 if $flags >> 4;
	die "an item has the type $item{type}, $item{count} elements and $v bytes\n"
		if $item{type} > 5 || ($item{type} ? $v : $item{count});
	@item{qw(revision created counter lease)} = unpack 'Q<4', take($p, 32) if $flags & 2;
	return { %item, has_previous => $flags & 1, key => take($p, $k), value => take($p, $v) };
}

sub parse_piece
{
	my ($p) = @_;
	my ($version, $move, $shard, $state, $s, $n) = unpack 'Q<Q<vC3', take($p, 24);
	return { version => $version, move => $move, shard => $shard, state => $STATES[$state], start => take($p, $s),
		end => take($p, $n) };
}

sub parse_page
{
	my ($p) = @_;
	my (%page, $flags, $changes, $pieces);
	(@page{qw(cursor time lag)}, $flags, $changes, $pieces) = unpack 'Q<Q<VVVV', take(\$p, 32);
	die "a page has the flags $flags\n" if $flags > 15;
	@page{qw(fragment initial more sharded)} = map { $flags >> $_ & 1 } 0 .. 3;
	$page{changes} = [ map {
		my ($revision, $time, $items) = unpack 'Q<Q<V', take(\$p, 24);
		+{ revision => $revision, time => $time, items => [ map { parse_item(\$p) } 1 .. $items ] };
	} 1 .. $changes ];
	$page{pieces} = [ map { parse_piece(\$p) } 1 .. $pieces ];
	die 'a page has ' . length($p) . " bytes too many\n" if $p ne '';
	return \%page;
}

sub new
{
	my ($class, $client, %o) = @_;
	my $id = $client->{next_id}++;
	$client->write_all(frame(id => $id, type => $CMD{WATCH}, payload => $o{payload} // payload(%o)))
		or die "connection lost\n";
	return bless { client => $client, id => $id, cursor => $o{cursor} // 0, changes => [] }, $class;
}

sub start
{
	my ($class, $client, %o) = @_;
	my $self = $class->new($client, stream => 1, %o);
	$self->page or die "WATCH: $self->{error}{status}: $self->{error}{text}\n";
	return $self;
}

# Without a stream: reads the whole answer.
sub once
{
	my ($class, $client, %o) = @_;
	my $self = $class->new($client, %o);
	$self->page until $self->{ended};
	return $self;
}

sub close_change
{
	my ($self) = @_;
	my $change = delete $self->{open} or return;
	my @items = @{ delete $change->{items} };
	$change->{events} = [];
	while (my $event = shift @items) {
		$event->{previous} = shift @items if $event->{has_previous};
		die "a previous entry is missing, or has no event\n" if $event->{kind} eq 'previous'
			|| ($event->{has_previous} && ($event->{previous}{kind} // '') ne 'previous');
		push @{ $change->{events} }, $event;
	}
	push @{ $self->{changes} }, $change;
	return;
}

sub take_page
{
	my ($self, $page) = @_;
	$self->{open} ||= { revision => $page->{cursor} - 1, initial => 1, items => [] } if $page->{initial};
	for my $change (@{ $page->{changes} }) {
		if ($self->{open} && ($page->{initial} || $self->{open}{revision} == $change->{revision})) {
			push @{ $self->{open}{items} }, @{ $change->{items} };
			next;
		}
		die "revision $change->{revision} is not new\n" if $change->{revision} <= ($self->{revision} // 0)
			|| (!$page->{sharded} && $change->{revision} < $self->{cursor});
		$self->close_change;
		$self->{open} = { %$change, items => [ @{ $change->{items} } ] };
		$self->{revision} = $change->{revision};
	}
	$self->close_change if !$page->{fragment};
	die "the cursor falls to $page->{cursor}\n" if $page->{cursor} < $self->{cursor} && !$page->{sharded};
	die "the cursor lies inside a change\n"
		if $self->{open} && !$page->{initial} && $page->{cursor} > $self->{open}{revision};
	$self->{cursor} = $page->{cursor};
	return $self->{page} = $page;
}

# The next page. undef: an error has ended the answer.
sub page
{
	my ($self) = @_;
	my $c = $self->{client};
	die "the answer to WATCH has ended: " . ($self->{error}{text} // 'its last page has come') . "\n" if $self->{ended};
	$c->fill(16) && $c->fill(16 + header($c->{in})->{length}) or die "connection lost\n";
	my $h = header($c->{in});
	my $payload = substr substr($c->{in}, 0, 16 + $h->{length}, ''), 16;
	die "a frame of $h->{length} bytes has the id $h->{id}, the type $h->{type} and the flags $h->{flags}\n"
		if $h->{length} > Kvd::Client::FRAME_MAX() || $h->{id} != $self->{id} || $h->{type} != 128 + $CMD{WATCH}
		|| $h->{flags} > ($h->{status} == 0 ? 1 : 0);
	die "a page has a wrong CRC\n" if $h->{length} < 65536 && !frame_ok($h, $payload);
	$self->{ended} = !$h->{flags};
	$self->{pages}++;
	return $self->take_page(parse_page($payload)) if $h->{status} == 0;
	@{ $self->{error} }{qw(status detail text)} = ($CODE_NAME{ $h->{status} }, error_payload($payload));
	return undef;
}

# Progress pages keep coming, so the client's timeout alone would never end a wait.
sub read_until
{
	my ($self, $condition) = @_;
	my $until = time + $self->{client}{timeout};
	until ($condition->()) {
		die "WATCH has not delivered what is awaited\n" if time > $until;
		$self->page;
	}
	return $self;
}

sub change
{
	my ($self) = @_;
	return shift @{ $self->read_until(sub { @{ $self->{changes} } })->{changes} };
}

sub failure { my ($self) = @_; return $self->read_until(sub { $self->{ended} })->{error} // { status => 'OK' } }

sub event_text
{
	my ($e) = @_;
	return "$e->{kind} $e->{key}"
		. ($e->{kind} eq 'put' ? "=$e->{value}" : $e->{kind} eq 'range' ? "..$e->{value}" : '')
		. ($e->{previous} ? " was $e->{previous}{value}" : '');
}

sub text_of { return join '; ', map { join ', ', map { event_text($_) } @{ $_->{events} } } @_ }
sub text { my ($self, $n) = @_; return text_of(map { $self->change } 1 .. $n // 1) }

# The changes up to and including this revision, as text.
sub text_until
{
	my ($self, $revision) = @_;
	return text_of(splice @{ $self->read_until(sub { $self->{cursor} > $revision })->{changes} });
}

# Ends a stream with a PING, and returns the answer to that.
sub stop
{
	my ($self) = @_;
	my $id = $self->{client}->request($CMD{PING}, 'next');
	$self->page until $self->{ended};
	return $self->{client}->answer($id, $CMD{PING});
}

1;
