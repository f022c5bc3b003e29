package Kvd::Crossing::Draw;

# Random choices that depend on the seed alone. Perl's rand() is not used, because the clients call it, too.

use strict;
use warnings;
use Digest::MD5 qw(md5);
use Exporter 'import';

our @EXPORT = qw(below chance pick weighted shuffled deal);

my ($stream, $count, %decks);

# Each step begins a stream of its own. So a new command of one protocol leaves the steps of the others as they are.
sub start
{
	($stream, $count) = ($_[0], 0);
	return;
}

sub below { return unpack('V', md5("$stream " . $count++)) % $_[0] }
sub chance { return below(100) < $_[0] } # in percent
sub pick { return $_[ below(scalar @_) ] }

# One of these rows, each as often as its weight says.
sub weighted { return pick(map { ($_) x $_->{weight} } @_) }

sub shuffled
{
	my (@rest) = @_;
	return map { splice @rest, below(scalar @rest), 1 } 1 .. @rest;
}

# Like pick(), but every item comes once before any comes again. Each name has a deck of its own.
sub deal
{
	my ($name, @items) = @_;
	$decks{$name} = [ shuffled(@items) ] if !@{ $decks{$name} || [] };
	return shift @{ $decks{$name} };
}

1;
