package Kvd::Damage;

=head1 NAME

Kvd::Damage - damages the data of a running node

=head1 DESCRIPTION

C<damage_table(NODE)> has the node write its keys to a table, and changes a byte in the first block. The node notices
that when it reads the first key. A compaction would stop the node, so the suite must not write much afterwards.

=cut

use strict;
use warnings;
use Exporter 'import';

our @EXPORT = qw(damage_table);

sub damage_table
{
	my ($node) = @_;
	$node->kvctl('checkpoint')->{code} == 0 or die "the checkpoint has failed\n";
	my ($table) = sort { -s $b <=> -s $a } glob $node->dir . '/tables/*.kvt';
	open my $file, '+<:raw', $table or die "$table: $!\n";
	sysseek $file, 10, 0;
	sysread $file, my $byte, 1;
	sysseek $file, 10, 0;
	syswrite $file, chr(ord($byte) ^ 1);
	return close $file;
}

1;
