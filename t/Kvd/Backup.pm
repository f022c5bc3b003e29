package Kvd::Backup;

=head1 NAME

Kvd::Backup - a folder of backups, and servers that are restored from it

=head1 SYNOPSIS

  my $repo = Kvd::Backup->new('repo');
  my $r = $repo->restore('--time', '2026-12-18 14:59:07');    # { node, code, out, err, position }
  $r->{node}->start;

=head1 DESCRIPTION

C<restore> makes a directory with the small buffers of a test and runs kvd --restore there. C<command> gives what it
runs, for who wants to interrupt it: the node, and the words. C<at> takes a whole name, such as that of a remote.

=cut

use strict;
use warnings;
use Kvd::Test;

my $restored = 0;

sub new
{
	my ($class, $name) = @_;
	return bless { dir => test_dir() . "/$name" }, $class;
}

sub at { return bless { dir => $_[1] }, $_[0] }

sub dir { return $_[0]{dir} }

sub command
{
	my ($self, @options) = @_;
	my $node = Kvd::Test->new('restored' . ++$restored);
	mkdir $node->dir or die "mkdir: $!\n";
	$node->append_conf(%Kvd::Test::SMALL);
	return ($node, kvd_bin('kvd'), '-D', $node->dir, '--restore', $self->{dir}, @options);
}

sub restore
{
	my ($self, @options) = @_;
	my ($node, @command) = $self->command(@options);
	my $r = run_command(@command);
	my ($position) = $r->{out} =~ /log position (\d+)/;
	return { %$r, node => $node, position => $position };
}

1;
