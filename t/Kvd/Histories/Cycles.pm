package Kvd::Histories::Cycles;

=head1 NAME

Kvd::Histories::Cycles - are transactions that append to lists strictly serializable?

=head1 SYNOPSIS

  my @findings = check_appends({ start => 1, end => 2, outcome => 'ok', ops => 'append:x:7;read:y:1,2' }, ...);

=head1 DESCRIPTION

Each element is appended once, so the longest read of a list gives the order of its writes. That orders the
transactions: a writer comes before the next writer and before its readers, and a reader comes before the next writer. A
transaction also comes before all that start after its end. The history is strictly serializable if this graph has no
cycle. The method is that of Kingsbury and Alvaro, "Elle: Inferring Isolation Anomalies from Experimental Observations".

An outcome is C<ok>, C<refused> or C<unknown>. Only transactions with C<ok> have reads, and an end that counts.

=cut

use strict;
use warnings;
use Exporter 'import';

our @EXPORT = qw(check_appends);

sub check_appends
{
	my (@txns) = @_;
	my (%writer, %order, @reads, @findings);
	for my $i (0 .. $#txns) {
		my %own;
		for (split /;/, $txns[$i]{ops}) {
			my ($kind, $key, $what) = split /:/, $_, 3;
			if ($kind eq 'append') {
				$writer{$key}{$what} = $i;
				$own{$key} .= ",$what";
				next;
			}
			push @findings, "a transaction misses its own appends: $txns[$i]{ops}"
				if $own{$key} && ",$what" !~ /\Q$own{$key}\E\z/;
			push @reads, [ $i, $key, $what ];
			$order{$key} = $what if length $what >= length($order{$key} // '');
		}
	}
	push @findings, map {"two reads of $_->[1] disagree: $_->[2] and $order{ $_->[1] }"}
		grep { $_->[2] ne '' && index("$order{ $_->[1] },", "$_->[2],") != 0 } @reads;
	$order{$_} = [ split /,/, $order{$_} // '' ] for keys %{ { %order, %writer } };
	push @findings, map { check_elements($_, $order{$_}, $writer{$_} || {}, \@txns) } sort keys %order;
	return @findings if @findings;
	return describe_cycle(graph_of(\@txns, \%writer, \%order, \@reads), \@txns);
}

sub check_elements
{
	my ($key, $order, $writer, $txns) = @_;
	my %seen;
	return map {
		$seen{$_}++ ? "$key has $_ twice"
			: !defined $writer->{$_} ? "$key has $_, which nobody appended"
			: $txns->[ $writer->{$_} ]{outcome} eq 'refused' ? "$key has $_, whose transaction was refused"
			: ()
	} @$order;
}

# { node => { next node => reason } }. Nodes are numbers of transactions, and "tN" for the moment of the Nth end.
sub graph_of
{
	my ($txns, $writer, $order, $reads) = @_;
	my (%next, %unread);
	my $edge = sub { my ($from, $to, $why) = @_; $next{$from}{$to} //= $why if $from ne $to };
	for my $key (keys %$order) {
		my @writers = @{ $writer->{$key} }{ @{ $order->{$key} } };
		my %read = map { $_ => 1 } @{ $order->{$key} };
		$edge->($writers[ $_ - 1 ], $writers[$_], "appends to $key before") for 1 .. $#writers;
		$unread{$key} = [ grep { $txns->[$_]{outcome} eq 'ok' }
			map { $writer->{$key}{$_} } grep { !$read{$_} } keys %{ $writer->{$key} } ];
		$edge->($writers[-1], $_, "appends to $key before") for @writers ? @{ $unread{$key} } : ();
	}
	for (@$reads) {
		my ($i, $key, $list) = @$_;
		my $n = () = $list =~ /[^,]+/g;
		my $all = $order->{$key};
		$edge->($writer->{$key}{ $all->[ $n - 1 ] }, $i, "appends to $key for") if $n > 0;
		$edge->($i, $_, "reads $key before") for $n < @$all ? $writer->{$key}{ $all->[$n] } : @{ $unread{$key} };
	}
	# Real time needs few edges if it runs along a chain of the ends.
	my @moments = sort { $a->[0] <=> $b->[0] || $a->[1] <=> $b->[1] } map {
		([ $txns->[$_]{start}, 0, $_ ], $txns->[$_]{outcome} eq 'ok' ? [ $txns->[$_]{end}, 1, $_ ] : ())
	} 0 .. $#$txns;
	my $ends = 0;
	for (@moments) {
		my (undef, $is_end, $i) = @$_;
		$edge->("t$ends", $is_end ? 't' . ($ends + 1) : $i, '');
		$edge->($i, 't' . ++$ends, 'ends before the start of') if $is_end;
	}
	return \%next;
}

sub describe_cycle
{
	my ($next, $txns) = @_;
	my (%waits, %before);
	for my $from (keys %$next) {
		$waits{$from} //= 0;
		for my $to (keys %{ $next->{$from} }) {
			$waits{$to}++;
			push @{ $before{$to} }, $from;
		}
	}
	my @free = grep { !$waits{$_} } keys %waits;
	while (defined(my $node = pop @free)) {
		delete $waits{$node};
		push @free, grep { !--$waits{$_} } keys %{ $next->{$node} || {} };
	}
	return if !%waits;
	# Each node that is left has a predecessor that is left, so a walk backwards meets itself.
	my ($node) = sort keys %waits;
	my (@path, %place);
	until (defined $place{$node}) {
		$place{$node} = @path;
		push @path, $node;
		($node) = sort grep { $waits{$_} } @{ $before{$node} };
	}
	my @cycle = reverse @path[ $place{$node} .. $#path ];
	return join "\n    ", 'a cycle of transactions:', map {
		$cycle[$_] =~ /\At/ ? () : "[$txns->[ $cycle[$_] ]{ops}] $next->{ $cycle[$_] }{ $cycle[ ($_ + 1) % @cycle ] }"
	} 0 .. $#cycle;
}

1;
