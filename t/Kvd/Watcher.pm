package Kvd::Watcher;

=head1 NAME

Kvd::Watcher - C<kvctl watch> in the background, and checks of what it has printed

=head1 SYNOPSIS

  my $watcher = Kvd::Watcher->start('w', $cluster->uri, '--prefix', 'h');
  ... recorders write, nodes fail ...
  $watcher->check_at_cursor('in the middle');
  $watcher->check('at the end', $history, $journal);
  $watcher->stop;

=head1 DESCRIPTION

C<start> returns when the watch runs. It begins with C<--initial> and keeps a copy of the keys. Values must not be
empty. A leading hash has options: C<shards =E<gt> 1> says that versions rise only for each key, and that a move changes
them without an event.

Each event is checked when it is read: its version must rise, and its previous value must be the one in the copy. So a
gap or a repeat shows at the key's next event.

C<check(TEXT, RECORDERS)> is for when nobody writes any more. It waits until the copy equals a scan, and until each
acknowledged put of the recorders (L<Kvd::Cluster>) has its event. No refused put may have one.
C<check_at_cursor(TEXT)> compares the copy with a scan at the saved cursor while others write; it needs a single shard.

C<events> are the rows so far, each [ version, event, key, value, previous ]. C<cursor> is the saved one. C<stop> ends
the process, and C<resume> starts it again with the same cursor file.

=cut

use strict;
use warnings;
use Test::More ();
use Kvd::Test;

use constant PATIENCE_S => 60;

sub start
{
	my ($class, @args) = @_;
	my %o = ref $args[0] ? %{ shift @args } : ();
	my ($name, $uri, @keys) = @args;
	my $self = bless { %o, name => $name, uri => $uri, keys => \@keys, path => test_dir() . "/watcher-$name", read => 0,
		events => [], copy => {}, newest => {}, wrong => [] }, $class;
	spew("$self->{path}.$_", '') for qw(out err);
	$self->resume;
	poll_until(sub { $self->check_alive; -s "$self->{path}.cursor" }, PATIENCE_S, "watcher $name to begin");
	$self->read_events;
	$self->{initial} = 0;
	return $self;
}

sub kvctl { my $self = shift; return (kvd_bin('kvctl'), '-u', $self->{uri}, qw(--format tsv), meaning_empty(@_)) }

sub resume
{
	my ($self) = @_;
	$self->{initial} //= 1;
	$self->{pid} = start_command({ out => "$self->{path}.out", err => "$self->{path}.err" },
		$self->kvctl('watch', @{ $self->{keys} }, '--initial', '--prev', '--cursor-file', "$self->{path}.cursor"));
	return;
}

sub stop
{
	my ($self) = @_;
	$self->check_alive;
	kill 'TERM', $self->{pid};
	defined Kvd::Test::wait_for($self->{pid}, PATIENCE_S) or die "watcher $self->{name} does not end\n";
	return;
}

sub messages { my ($self) = @_; return slurp("$self->{path}.err") }
sub cursor { my ($self) = @_; return slurp("$self->{path}.cursor") =~ s/\n//r }
sub events { my ($self) = @_; $self->read_events; return @{ $self->{events} } }

sub check_alive
{
	my ($self) = @_;
	my $code = Kvd::Test::wait_for($self->{pid}, 0) // return;
	die "watcher $self->{name} has ended with $code: " . $self->messages;
}

sub apply
{
	my ($copy, $version, $event, $key, $value) = @_;
	if ($event eq 'put') {
		$copy->{$key} = [ $value, $version ];
	} elsif ($event eq 'range') {
		delete @$copy{ grep { $_ ge $key && ($value eq '' || $_ lt $value) } keys %$copy };
	} else {
		delete $copy->{$key};
	}
	return;
}

sub check_event
{
	my ($self, $version, $event, $key, undef, $previous) = @_;
	my $newest = \$self->{newest}{ $self->{shards} ? $key : '' };
	my $had = $self->{copy}{$key} ? $self->{copy}{$key}[0] : '';
	# An expiry has the version of the next write, and the keys of a deleted range share one.
	push @{ $self->{wrong} }, "$event $key: version $version after $$newest"
		if !$self->{initial} && $version < ($$newest // 0) + ($event eq 'put' ? 1 : 0);
	push @{ $self->{wrong} }, "$event $key at $version: the previous value is '$previous', but the copy has '$had'"
		if $event ne 'range' && $previous ne $had;
	push @{ $self->{wrong} }, "$event $key at $version: there is no such key"
		if $event =~ /delete|expire/ && $had eq '';
	$$newest = $version if $version > ($$newest // 0) && $event ne 'expire';
	return;
}

sub read_events
{
	my ($self) = @_;
	my $text = slurp("$self->{path}.out", $self->{read});
	$text = substr $text, 0, rindex($text, "\n") + 1;
	$self->{read} += length $text;
	for my $line (split /\n/, $text) {
		my @event = split /\t/, $line, -1;
		$self->check_event(@event);
		apply($self->{copy}, @event);
		push @{ $self->{events} }, \@event;
	}
	return;
}

# How a copy differs from a scan with these options.
sub differences
{
	my ($self, $copy, @options) = @_;
	my @keys = @{ $self->{keys} };
	my @range = $keys[0] eq '--range' ? ('--start', $keys[1], '--end', $keys[2]) : @keys;
	my $r = run_command($self->kvctl('scan', @range, '--with-version', @options));
	return "scan: $r->{err}" if $r->{code} != 0;
	my %stored = map { my ($key, @rest) = split /\t/, $_; $key => \@rest } split /\n/, $r->{out};
	my %all = (%stored, %$copy);
	my $shown = sub { !$_[0] ? 'absent' : $self->{shards} ? $_[0][0] : "$_[0][0] of version $_[0][1]" };
	return map { "$_ is " . $shown->($stored{$_}) . ', but in the copy ' . $shown->($copy->{$_}) }
		grep { $shown->($stored{$_}) ne $shown->($copy->{$_}) } sort keys %all;
}

# The puts of a recorder, as "KEY VALUE", or "KEY VALUE VERSION" if that is known. Only counters repeat a value.
sub recorded_puts
{
	my ($recorder, $done, $refused) = @_;
	my %asked;
	if ($recorder->isa('Kvd::Acknowledged')) {
		$done->{"$_ $_"} = 1 for $recorder->acknowledged_keys;
		return;
	}
	for my $line (split /\n/, slurp($recorder->path)) {
		my (undef, $process, $outcome, $op, $key, @rest) = split ' ', $line;
		next if $op !~ /\A(?:put|casv?|incr)\z/;
		if ($outcome eq 'invoke') {
			$asked{$process} = "$key $rest[-1]";
		} elsif ($op eq 'incr') {
			$done->{"$key @rest"} = 1 if $outcome eq 'ok';
		} elsif ($outcome eq 'fail' || $outcome eq 'ok' && $rest[0] eq 'no') {
			$refused->{ $asked{$process} } = 1;
		} elsif ($outcome eq 'ok') {
			$done->{"$asked{$process} $rest[-1]"} = 1;
		}
	}
	return;
}

sub mismatches
{
	my ($self, $done, $refused) = @_;
	my %seen;
	$seen{$_}++ for map { ("@$_[2, 3]", "@$_[2, 3, 0]") } grep { $_->[1] eq 'put' } @{ $self->{events} };
	return (map({"the refused put $_ has an event"} grep { $seen{$_} } sort keys %$refused),
		map { "the put $_ has " . ($seen{$_} // 0) . ' events' } grep { ($seen{$_} // 0) != 1 } sort keys %$done);
}

sub report
{
	my ($self, $text, @found) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 2;
	Test::More::ok(!@found, "watcher $self->{name}, $text") and return 1;
	Test::More::diag(substr $_, 0, 300) for @found[ 0 .. ($#found < 9 ? $#found : 9) ], $self->messages;
	return 0;
}

sub check
{
	my ($self, $text, @recorders) = @_;
	my (%done, %refused, @found);
	recorded_puts($_, \%done, \%refused) for @recorders;
	my $settled = eval {
		poll_until(sub {
			$self->check_alive;
			$self->read_events;
			@found = $self->mismatches(\%done, \%refused);
			@found = $self->differences($self->{copy}) if !@found;
			return !@found || @{ $self->{wrong} };
		}, PATIENCE_S, 'the watcher to catch up');
	};
	my $counts = @{ $self->{events} } . ' events' . (@recorders ? ' for ' . keys(%done) . ' acknowledged puts' : '');
	return $self->report("$text: $counts", $settled ? () : $@, splice(@{ $self->{wrong} }), @found);
}

sub check_at_cursor
{
	my ($self, $text) = @_;
	my @found;
	# The leader may have got its data as tables, and then has no history from before that.
	my $settled = eval {
		poll_until(sub {
			$self->check_alive;
			my ($cursor, %copy) = $self->cursor;
			apply(\%copy, @$_) for grep { $_->[0] < $cursor } $self->events;
			@found = $self->differences(\%copy, '--at', $cursor - 1);
			return !@found || $found[0] !~ /\Ascan: /;
		}, PATIENCE_S, 'a scan at the cursor');
	};
	return $self->report("$text: the copy equals a scan at its cursor", $settled ? () : $@, @found);
}

1;
