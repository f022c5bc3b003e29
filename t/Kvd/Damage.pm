package Kvd::Damage;

=head1 NAME

Kvd::Damage - damages the data of a running node

=head1 DESCRIPTION

C<damage_table(NODE, PREFIX)> writes keys with this prefix, has the node write them to a table, and changes a byte among
them. Then it reads them on the node, and dies unless that fails. The damaged block has no keys of the system, so it is
not in the cache by then.
C<damage_largest_table(NODE, SHARE)> does the same to what the suite has written itself, and reads nothing. The byte is
behind this share of the table, by default a half.

C<damage_text(NODE, TEXT)> changes a byte of this text in the node's tables or value files. With C<undo =E<gt> 1> it
changes it back.

=cut

use strict;
use warnings;
use Digest::SHA qw(sha512_hex);
use Exporter 'import';
use Kvd::Test;

our @EXPORT = qw(damage_table damage_largest_table damage_text);

sub damage_table
{
	my ($node, $prefix) = @_;
	$node->kvctl({ stdin => join '', map { "$prefix$_\t" . sha512_hex($_) . "\n" } 1000 .. 1999 }, 'load');
	poll_until(sub { $node->kvctl('count', $prefix, '--local')->{out} =~ /\A1000\b/ }, 60, 'the keys to arrive');
	damage_largest_table($node);
	$node->kvctl('scan', $prefix, '--local')->{code} != 0 or die "the damaged keys can be read\n";
	return;
}

sub damage_largest_table
{
	my ($node, $share) = @_;
	$node->kvctl('checkpoint')->{code} == 0 or die "the checkpoint has failed\n";
	my ($table) = sort { -s $b <=> -s $a } glob $node->dir . '/tables/*.kvt';
	return flip_bit($table, int((-s $table) * ($share // 0.5)));
}

sub damage_text
{
	my ($node, $text, %o) = @_;
	my $wanted = $o{undo} ? $text ^ "\1" : $text;
	my @found = grep { $_->[1] >= 0 } map { [ $_, index slurp($_), $wanted ] }
		glob $node->dir . '/{tables,values}/*.kv[tv]';
	die "no table of ${\ $node->name} has the text $text\n" if !@found;
	flip_bit(@$_) for @found;
	return;
}

sub flip_bit
{
	my ($table, $at) = @_;
	open my $file, '+<:raw', $table or die "$table: $!\n";
	sysseek $file, $at, 0;
	sysread $file, my $byte, 1;
	sysseek $file, $at, 0;
	syswrite $file, chr(ord($byte) ^ 1);
	close $file;
	return;
}

1;
